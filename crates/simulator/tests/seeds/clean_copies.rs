//! Clean copies amid crashes, switches, losses and cancellations.

use super::simulate;

#[test]
fn a_clean_copy_goes_on_after_a_forced_switch() {
    simulate("--case clean-copy --seed 4");
}

#[test]
#[ignore = "needs minutes"]
fn no_event_at_any_step_of_a_clean_copy_loses_or_doubles_a_record() {
    simulate("--case clean-copy --seeds 0..200");
}
