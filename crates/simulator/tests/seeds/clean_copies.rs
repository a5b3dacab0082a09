//! Clean copies amid crashes, switches, losses and cancellations.

use super::simulate;

#[test]
fn a_group_skips_nothing_of_a_table_whose_clean_copy_goes_on_after_a_forced_switch() {
    simulate("--case clean-copy-and-a-forced-switch --seed 85");
}

#[test]
#[ignore = "needs minutes"]
fn no_crash_cancellation_or_planned_switch_lets_a_clean_copy_lose_or_double_a_record() {
    simulate("--case clean-copy --seeds 0..200");
}
