//! More partitions, groups and late records than one lane, one request or one pass takes.

use super::{client::*, readiness::alter, world::*};
use pointsman_core::{
    limits::{COPY_LANE_PARTITIONS, COPY_LATE_BYTES},
    support::error::COORDINATOR_NOT_AVAILABLE,
};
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
fn a_first_copy_logs_one_line_for_all_its_topics() {
    let (world, topics) = (World::new(2), Vec::from_iter((10..30).map(|at| format!("many-{at}"))));
    topics.iter().for_each(|topic| world.direct[PRIMARY].create(topic, 1, &[]));

    let world = world.start();

    world.until_logged("21 topics were created for their copies, from many-10 to orders");
    assert!(!world.instances[0].log().contains("many-20"));
}

#[test]
fn a_lane_with_a_backlog_divides_if_there_is_a_further_core() {
    let world = World::new(2);
    world.direct[PRIMARY].create("wide", 4, &[]);
    for index in (0..4).cycle().take(32) {
        world.direct[PRIMARY].write(("wide", index), &"x".repeat(600 << 10));
    }
    let widths = fetch_widths(&world);

    let world = world.start();

    until_eq(|| Vec::from_iter(world.clusters[SECONDARY].ends("wide").into_values()), &[8; 4]);
    let widths = widths.lock().expect("a lock").clone();
    let has_cores = std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 1);
    assert!(!has_cores || widths.iter().filter(|width| (2..4).contains(*width)).count() >= 6, "{widths:?}");
}

#[test]
fn the_commits_of_many_groups_follow_and_have_no_age_while_the_standby_refuses_one() {
    let (world, groups) = (World::new(2), Vec::from_iter((0..150).map(|at| format!("group-{at}"))));
    world.direct[PRIMARY].write(ORDERS, "a b c");
    groups.iter().for_each(|group| world.direct[PRIMARY].commit(group, ORDERS, 1));
    world.direct[SECONDARY].join(&groups[100]);
    let world = world.start();
    let copied = |offset: i64| {
        groups.iter().filter(|group| world.direct[SECONDARY].committed(group, ORDERS) == offset).count()
    };

    until_eq(|| progress(&world.instances[0], SECONDARY)["commits_age_seconds"].is_u64(), &true);

    assert_eq!(copied(1), groups.len());
    groups.iter().for_each(|group| world.client.commit(group, ORDERS, 3));
    until_eq(|| copied(3), &groups.len());
}

#[test]
fn commits_have_no_age_until_the_old_ones_of_a_newly_copied_topic_have_followed() {
    let (world, late) = (World::new(2), ("late", 0));
    let groups = Vec::from_iter((0..250).map(|at| format!("group-{at}")));
    world.create_uncopyable(late);
    world.direct[PRIMARY].write(late, "a b");
    groups.iter().for_each(|group| world.direct[PRIMARY].commit(group, late, 1));
    let world = world.start();
    let has_age = || progress(&world.instances[0], SECONDARY)["commits_age_seconds"].is_u64();
    until_eq(has_age, &true);
    let answer_again = alter(&world.clusters[SECONDARY], ApiKey::OFFSET_FETCH, |answer| {
        answer.set("ErrorCode", COORDINATOR_NOT_AVAILABLE);
        answer.structs_mut("Groups").for_each(|group| group.set("ErrorCode", COORDINATOR_NOT_AVAILABLE));
    });

    world.direct[SECONDARY].delete(late.0);

    until_eq(has_age, &false);
    answer_again();
    until_eq(has_age, &true);
    assert!(groups.iter().all(|group| world.direct[SECONDARY].committed(group, late) != -1));
}

/// Writes so much that a delivery needs three passes, and returns the keys with empty values.
fn write_three_passes(world: &World, to: Partition<'_>) -> String {
    const VALUE: usize = 512 << 10;
    let keys = Vec::from_iter((0..COPY_LATE_BYTES / VALUE * 9 / 4).map(|at| format!("late-{at}=")));
    keys.iter().for_each(|key| _ = world.client.write(to, &format!("{key}{}", "x".repeat(VALUE))));
    keys.join(" ")
}

/// The records on the secondary after those passes, without the long values.
fn after_three_passes(world: &World, of: Partition<'_>) -> String {
    until_eq(|| world.instances[0].log().matches("late records were delivered").count(), &3);
    world.direct[SECONDARY].read(of).replace('x', "")
}

#[test]
fn the_last_pass_of_late_records_still_spares_a_newer_value() {
    let world = World::new(2).start();
    world.client.create(TABLE.0, 1, COMPACTED);
    world.write_copied(TABLE, "newer=0");
    world.stall(SECONDARY, TABLE);
    let late = write_three_passes(&world, TABLE);
    world.client.write(TABLE, "newer=1 last=1");
    world.fail_over();
    world.client.write(TABLE, "newer=2");

    world.revive(PRIMARY);

    assert_eq!(after_three_passes(&world, TABLE), format!("newer=0 newer=2 {late} last=1"));
}

#[test]
fn the_last_pass_of_late_records_still_leaves_out_a_resent_batch() {
    let world = World::copied(2, "a");
    world.stall(SECONDARY, ORDERS);
    let late = write_three_passes(&world, ORDERS);
    let resent = batch("resent", world.client.producer(None));
    world.client.produce(ORDERS, resent.clone(), None);
    world.client.write(ORDERS, "last");
    world.fail_over();
    world.client.write(ORDERS, "b");
    world.client.produce(ORDERS, resent, None);
    world.client.write(ORDERS, "c");

    world.revive(PRIMARY);

    assert_eq!(after_three_passes(&world, ORDERS), format!("a b resent c {late} last"));
}
