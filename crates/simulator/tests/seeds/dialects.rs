//! Days on other brokers than Apache Kafka.

use super::simulate;

/// These seeds have two whole days with each kind of replication.
#[test]
#[ignore = "needs minutes"]
fn a_day_passes_on_each_pair_of_dialects() {
    const DIALECTS: [&str; 5] = ["kafka", "redpanda", "confluent-cloud", "msk", "msk-express"];
    for (first, second) in DIALECTS.into_iter().flat_map(|first| DIALECTS.map(|second| (first, second))) {
        simulate(&format!("--seeds 9000000..9000013 --dialects {first},{second}"));
    }
}

#[test]
#[ignore = "needs minutes"]
fn seeds_that_draw_dialects_have_no_violation() {
    simulate("--seeds 9000000..9000100");
}

#[test]
fn a_resent_commit_fails_if_an_asynchronous_failover_has_lost_it() {
    simulate("--seed 9000906");
}

#[test]
#[ignore = "needs minutes"]
fn a_migrated_topic_keeps_its_id_when_a_new_copy_on_its_former_chain_takes_over() {
    simulate("--seed 9000832");
}

#[test]
#[ignore = "needs minutes"]
fn a_renumbered_copy_replaces_no_late_value() {
    simulate("--seed 9001384");
}

#[test]
fn a_resent_commit_from_before_the_journal_succeeds_after_a_failover_in_sync() {
    simulate("--seed 9001913");
}

#[test]
fn clients_follow_a_cluster_with_lower_leader_epochs_after_a_time_without_any() {
    simulate("--seed 9003280");
    simulate("--seed 9003712");
}

#[test]
fn an_open_transaction_keeps_its_partitions_although_the_clocks_of_instances_differ() {
    simulate("--seed 9003308");
}

#[test]
#[ignore = "needs minutes"]
fn a_restarted_instance_lets_no_removed_member_undo_a_reset() {
    simulate("--seed 9003996");
}

#[test]
fn the_offsets_of_an_older_barrier_undo_no_reset() {
    simulate("--seed 9001476");
}

#[test]
fn the_held_join_of_a_cut_connection_fences_no_static_member() {
    simulate("--seed 9000244");
}

#[test]
fn a_mesh_drops_the_held_join_of_a_cut_connection_too() {
    simulate("--seed 9002204");
}
