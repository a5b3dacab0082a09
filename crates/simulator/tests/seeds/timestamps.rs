//! Clocks that differ, and records with old timestamps.

use super::simulate;

#[test]
fn records_that_live_on_by_the_time_of_their_markers_do_so_in_every_copy() {
    simulate("--case old-records-in-transactions --seeds 0..4");
}

#[test]
fn a_late_value_replaces_no_newer_one_although_its_clock_is_ahead() {
    simulate("--case producer-clock-is-ahead --seeds 0..2");
}

#[test]
fn a_stray_write_is_recognised_although_the_clock_is_slow() {
    simulate("--case stray-write-and-a-slow-clock --seeds 0..4");
}

#[test]
fn an_interrupted_transaction_is_aborted_although_the_clock_is_slow() {
    let text = simulate("--case switch-amid-a-transaction-and-a-slow-clock --seed 0 --log info");

    assert!(text.contains("an interrupted transaction is being aborted"), "{text}");
}
