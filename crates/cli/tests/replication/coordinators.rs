//! A standby has quorum, but its group coordinator has failed.

use super::{client::*, readiness::alter, world::*};
use pointsman_core::support::error::NOT_COORDINATOR;
use pointsman_wire::{ApiKey, Struct};

const GROUP: &str = "billing";
const REWIND: &str = "reset-offsets billing --topic orders --to earliest";

/// The result repairs it.
fn fail_coordinator(world: &World, cluster: usize) -> impl Fn() + use<> {
    let (cluster, fail) = (&world.clusters[cluster], |of: &mut Struct| of.set("ErrorCode", NOT_COORDINATOR));
    let fetches = alter(cluster, ApiKey::OFFSET_FETCH, move |answer| match answer.has("Groups") {
        true => answer.structs_mut("Groups").for_each(fail),
        false => fail(answer),
    });
    let commits = alter(cluster, ApiKey::OFFSET_COMMIT, move |answer| {
        answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")).for_each(fail);
    });
    move || {
        fetches();
        commits();
    }
}

#[test]
fn a_reset_does_not_need_a_standby_with_only_copies() {
    let world = World::copied(2, "a b c");
    world.client.commit(GROUP, ORDERS, 2);
    world.switch(SECONDARY);
    until(|| world.command(&format!("{REWIND} --dry-run")));
    let _repair = fail_coordinator(&world, PRIMARY);

    world.command(&format!("{REWIND} --id once")).expect("a reset");

    assert_eq!(world.client.committed(GROUP, ORDERS), 0);
    assert!(!world.instances[0].log().contains("consumers pass over this standby"));
    assert_eq!(world.client.committed("new", ORDERS), -1);
}

#[test]
fn a_deletion_does_not_need_a_standby_with_only_copies() {
    let world = World::copied(2, "a b c");
    world.client.commit(GROUP, ORDERS, 2);
    until_eq(|| world.direct[SECONDARY].committed(GROUP, ORDERS), &2);
    let repair = fail_coordinator(&world, SECONDARY);

    world.client.delete_group(GROUP);

    world.fail_over();
    repair();
    assert_eq!(world.client.committed(GROUP, ORDERS), -1);
}

/// The topic has moved to another chain, where the group has not committed.
fn migrated() -> World {
    let mut world = World::new(4);
    world.main = world.main.replace(r#", "tertiary", "quaternary""#, "");
    world.main += ", routes: [{ topics: 'new-*', chain: [tertiary, quaternary] }]";
    let world = world.start();
    world.client.write(ORDERS, "a b c");
    world.direct[SECONDARY].until_read(ORDERS, "a b c");
    world.client.commit(GROUP, ORDERS, 2);
    until(|| world.command("migrate orders --to tertiary --create"));
    until(|| world.command(&format!("{REWIND} --dry-run")));
    world
}

#[test]
fn a_reset_does_not_need_the_copies_of_a_former_chain() {
    let world = migrated();
    let _repairs = [SECONDARY, QUATERNARY].map(|standby| fail_coordinator(&world, standby));

    world.command(REWIND).expect("a reset");

    assert_eq!(world.client.committed(GROUP, ORDERS), 0);
}

#[test]
fn a_reset_needs_a_standby_that_has_served_an_uncopied_topic() {
    let world = World::new(2);
    world.create_uncopyable(TABLE);
    world.direct[PRIMARY].write(TABLE, "a=1");
    let world = world.start();
    world.write_copied(ORDERS, "a b c");
    world.client.commit(GROUP, ORDERS, 2);
    world.switch(SECONDARY);
    until(|| world.command(&format!("{REWIND} --dry-run")));
    let _repair = fail_coordinator(&world, PRIMARY);

    let refusal = world.command(REWIND).expect_err("that standby may have further commits");

    assert!(refusal.contains("on the active cluster or on a standby"), "{refusal}");
}

#[test]
fn a_former_chain_is_not_retired_without_the_commits_on_its_standby() {
    let world = migrated();
    world.direct[..2].iter().for_each(|cluster| cluster.delete_before(ORDERS, 3));
    until(|| world.command("migrate retire orders --dry-run"));
    let repair = fail_coordinator(&world, SECONDARY);

    let refusal = world.command("migrate retire orders").expect_err("it may have a newer commit");

    assert!(refusal.contains("OffsetFetch"), "{refusal}");
    repair();
    until(|| world.command("migrate retire orders"));
}
