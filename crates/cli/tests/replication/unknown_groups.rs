//! Brokers that answer OffsetFetch with GROUP_ID_NOT_FOUND for a group without commits.

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Injected};
use pointsman_wire::{Struct, Value};
use std::sync::Arc;

const OFFSET_FETCH: i16 = 9;
const GROUP_ID_NOT_FOUND: i16 = 69;

fn partitions(group: &Struct) -> impl Iterator<Item = &Struct> {
    group.structs("Topics").flat_map(|topic| topic.structs("Partitions"))
}

fn refuse_if_unknown(group: &mut Struct) {
    let is_empty =
        |partition: &Struct| partition.int("CommittedOffset") < 0 && partition.i16("ErrorCode") == 0;
    if group.i16("ErrorCode") == 0 && partitions(group).all(is_empty) {
        group.set("ErrorCode", GROUP_ID_NOT_FOUND);
        group.remove("Topics");
    }
}

fn refusing_world() -> World {
    let world = World::new(2);
    let action = Action::Alter(Arc::new(|answer| match answer.has("Groups") {
        true => answer.structs_mut("Groups").for_each(refuse_if_unknown),
        false => refuse_if_unknown(answer),
    }));
    for cluster in &world.clusters {
        cluster.inject(Injected {
            api: OFFSET_FETCH,
            broker: None,
            times: usize::MAX,
            action: action.clone(),
        });
    }
    world
}

/// The offsets that each version of OffsetFetch gives for the only partition. Coordinators may be loading, but must know the group.
#[track_caller]
pub(super) fn assert_position(client: &Client, group: &str, expected: i64) {
    let topic = Struct::new().with("Name", ORDERS.0).with("PartitionIndexes", vec![Value::from(ORDERS.1)]);
    let asked = |topic| Struct::new().with("GroupId", group).with("Topics", vec![topic]);
    let listed = asked(topic.clone().with("TopicId", client.topic_id(ORDERS.0)));
    let request = asked(topic).with("Groups", vec![listed]);
    for version in 1..=10 {
        let answer = until(|| {
            let answer = client.try_call((OFFSET_FETCH, version), &request);
            let is_unknown = answer.as_ref().is_err_and(|why| why.contains("Int(69)"));
            assert!(!is_unknown, "version {version}: {answer:?}");
            answer
        });
        let found = partitions(answer.structs("Groups").next().unwrap_or(&answer));
        let offsets = Vec::from_iter(found.map(|partition| partition.int("CommittedOffset")));
        assert_eq!(offsets, [expected], "version {version}: {answer:?}");
    }
}

#[test]
fn a_new_group_has_no_commit_in_any_version_and_then_keeps_its_position() {
    let world = refusing_world().start();
    world.write_copied(ORDERS, "a b c");
    world.until_ready(SECONDARY);

    assert_position(&world.client, "new", -1);

    world.client.commit("new", ORDERS, 2);
    assert_position(&world.client, "new", 2);
    world.switch(SECONDARY);
    assert_position(&world.client, "new", 2);
}

#[test]
fn a_group_begins_at_the_switch_point_of_a_cluster_that_does_not_know_it() {
    let mut world = refusing_world();
    world.main = world.main.replace("replication: asynchronous", "positions: switch_point");
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.direct[SECONDARY].write(ORDERS, "v w x y z");
    let world = world.start();
    world.client.write(ORDERS, "a b c");
    assert_position(&world.client, "new", -1);
    world.client.commit("new", ORDERS, 3);

    world.switch(SECONDARY);

    assert_position(&world.client, "new", 5);
}

#[test]
fn commits_are_copied_to_a_standby_that_does_not_know_their_group() {
    let world = refusing_world();
    world.direct[PRIMARY].write(ORDERS, "a b c");
    world.direct[PRIMARY].commit("earlier", ORDERS, 2);

    let world = world.start();

    until_eq(|| world.direct[SECONDARY].committed("earlier", ORDERS), &2);
}
