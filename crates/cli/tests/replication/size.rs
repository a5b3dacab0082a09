//! More partitions, groups and late records than one lane, one request or one pass takes.

use super::{client::*, world::*};
use pointsman_core::limits::{COPY_LANE_PARTITIONS, COPY_LATE_BYTES};
use pointsman_sandbox::{Action, Injected};
use pointsman_wire::{ApiKey, Struct};
use std::sync::{Arc, Mutex};

/// The number of partitions in each of the primary's further Fetch responses with records.
fn fetch_widths(world: &World) -> Arc<Mutex<Vec<usize>>> {
    let widths = Arc::<Mutex<Vec<usize>>>::default();
    let noted = widths.clone();
    let note = move |answer: &mut Struct| {
        let all = Vec::from_iter(answer.structs("Responses").flat_map(|topic| topic.structs("Partitions")));
        if all.iter().any(|partition| partition.bytes("Records").is_some_and(|records| !records.is_empty())) {
            noted.lock().expect("a lock").push(all.len());
        }
    };
    let action = Action::Alter(Arc::new(note));
    world.clusters[PRIMARY].inject(Injected {
        api: ApiKey::FETCH.0,
        broker: None,
        times: usize::MAX,
        action,
    });
    widths
}

#[test]
fn a_synchronous_answer_waits_for_no_fetch_of_all_partitions() {
    let world = World::new(2).synchronous("timeout: 20s, without_standby: refuse").start();
    until_eq(|| world.status()["virtual_clusters"][0]["one_log"]["synchronous"]["protected"].clone(), &true);
    let all = || (0..100).map(|index| ("wide", index));
    world.client.create("wide", 100, &[]);
    all().for_each(|partition| _ = world.client.write(partition, "a"));
    let widths = fetch_widths(&world);

    all().for_each(|partition| _ = world.client.write(partition, "b"));

    let widths = widths.lock().expect("a lock").clone();
    assert!(widths.iter().filter(|width| **width <= COPY_LANE_PARTITIONS).count() >= 100, "{widths:?}");
    assert!(world.clusters[SECONDARY].ends("wide").values().eq([&2; 100]));
}

#[test]
fn the_commits_of_many_groups_follow_beside_one_that_the_standby_refuses() {
    let (world, groups) =
        (World::copied(2, "a b c"), Vec::from_iter((0..300).map(|at| format!("group-{at}"))));
    let copied = |group: &String| world.direct[SECONDARY].committed(group, ORDERS);
    world.direct[SECONDARY].join("group-150-occupied");
    world.client.commit("group-150-occupied", ORDERS, 1);

    for offset in [1, 3] {
        groups.iter().for_each(|group| world.client.commit(group, ORDERS, offset));

        until_eq(|| groups.iter().filter(|group| copied(group) == offset).count(), &groups.len());
    }
}

#[test]
fn late_records_of_several_passes_come_once_and_never_over_a_newer_value() {
    const VALUE: usize = 512 << 10;
    let keys = Vec::from_iter((0..COPY_LATE_BYTES / VALUE * 9 / 4).map(|at| format!("late-{at}")));
    let world = World::new(2).start();
    world.client.create(TABLE.0, 1, COMPACTED);
    world.write_copied(TABLE, "newer=0");
    world.stall(SECONDARY, TABLE);
    keys.iter().for_each(|key| _ = world.client.write(TABLE, &format!("{key}={}", "x".repeat(VALUE))));
    world.client.write(TABLE, "newer=1 last=1");
    world.fail_over();
    world.client.write(TABLE, "newer=2");

    world.revive(PRIMARY);

    until_eq(|| world.instances[0].log().matches("late records were delivered").count(), &3);
    let expected = format!("newer=0 newer=2 {}= last=1", keys.join("= "));
    assert_eq!(world.direct[SECONDARY].read(TABLE).replace('x', ""), expected);
}
