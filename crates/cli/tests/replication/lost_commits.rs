//! Commits that the active cluster loses in an election come back from their copy. Deleted ones do not.

use super::{client::*, world::*};
use pointsman_sandbox::client::batch::Stamp;

const GROUP: &str = "billing";
const GROUP_LOG: &str = "__consumer_offsets";
const GROUP_LOG_PARTITIONS: i32 = 4;

/// The group has committed the offset 3, and the copier has read its coordinator's log since.
fn committed() -> World {
    let world = World::new(2);
    ["a", "b", "c", "d"].into_iter().for_each(|word| _ = world.direct[PRIMARY].write(ORDERS, word));
    world.direct[PRIMARY].commit(GROUP, ORDERS, 3);
    for index in 0..GROUP_LOG_PARTITIONS {
        world.clusters[PRIMARY].restore(GROUP_LOG, index, &batch("commit", Stamp::NONE)).expect("a leader");
    }
    let world = world.start();
    until_eq(|| world.direct[SECONDARY].committed(GROUP, ORDERS), &3);
    world.client.commit("witness", ORDERS, 1);
    pass_a_round(&world, 2);
    world
}

fn pass_a_round(world: &World, offset: i64) {
    world.direct[PRIMARY].commit("witness", ORDERS, offset);
    until_eq(|| world.direct[SECONDARY].committed("witness", ORDERS), &offset);
}

#[test]
fn a_commit_that_is_lost_or_goes_back_is_restored() {
    for kept in [None, Some(1)] {
        let world = committed();

        world.clusters[PRIMARY].lose_commits(GROUP, kept);

        world.until_logged("commits that an election has lost are restored");
        pass_a_round(&world, 3);
        assert_eq!([&world.client, &world.direct[SECONDARY]].map(|of| of.committed(GROUP, ORDERS)), [3, 3]);
    }
}

#[test]
fn it_is_restored_when_the_standby_returns() {
    let world = committed();
    world.kill(SECONDARY);
    world.clusters[PRIMARY].lose_commits(GROUP, None);

    world.revive(SECONDARY);

    until_eq(|| world.direct[PRIMARY].committed(GROUP, ORDERS), &3);
}

#[test]
fn it_skips_no_record_that_has_taken_the_place_of_a_lost_one() {
    let world = committed();
    world.kill(SECONDARY);
    world.clusters[PRIMARY].truncate(ORDERS.0, ORDERS.1, 2);
    world.direct[PRIMARY].write(ORDERS, "x y");

    world.clusters[PRIMARY].lose_commits(GROUP, None);
    world.revive(SECONDARY);

    until_eq(|| world.direct[PRIMARY].committed(GROUP, ORDERS), &2);
}

#[test]
fn a_direct_deletion_beside_a_clean_election_is_copied() {
    let world = committed();
    (0..GROUP_LOG_PARTITIONS).for_each(|index| world.clusters[PRIMARY].truncate(GROUP_LOG, index, 1));

    world.direct[PRIMARY].delete_group(GROUP);

    until_eq(|| world.direct[SECONDARY].committed(GROUP, ORDERS), &-1);
    assert_eq!(world.direct[PRIMARY].committed(GROUP, ORDERS), -1);
}
