//! Cases in which a switch meets a restart, or a cluster that still knows what has left it.

use super::simulate;

#[test]
fn an_engine_with_small_steps_gets_over_a_switch_that_loses_the_only_instance() {
    let text = simulate("--case lone-instance-dies-in-a-switch --seed 0 --log info");

    let (_, restarted) = text.rsplit_once("the state is in").expect("a start");
    assert!(restarted.contains("the logs go on on a2") && !text.contains("offsets jump"), "{text}");
}

#[test]
fn a_member_is_not_held_up_by_its_former_self() {
    simulate("--case member-returns-to-its-former-self --seeds 4..8");
}

#[test]
fn a_member_commits_at_a_switch_back_after_a_restart() {
    simulate("--case switch-back-after-a-restart --seeds 0..2");
}

#[test]
fn a_member_keeps_its_partitions_over_a_restart_while_another_chain_hangs() {
    simulate("--case restart-while-the-other-chain-hangs --seed 0");
}

#[test]
fn a_chain_takes_no_copy_of_another_chain_for_late_records() {
    let text = simulate("--case return-on-crossed-chains --seed 0 --log info");

    assert!(!text.contains("still grows") && !text.contains("may have passed over"), "{text}");
}

#[test]
fn a_topic_returns_to_its_former_chain_after_a_shared_cluster_is_replaced() {
    simulate("--case migration-back-to-a-replaced-shared-cluster --seed 0");
}
