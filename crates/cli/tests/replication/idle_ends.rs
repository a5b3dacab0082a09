//! A failover among many idle partitions reads only the ends of the topics that some instance has copied to.

use super::{client::*, fleet::join, world::*};
use pointsman_testkit::{etcd::etcd_or_skip, fleet::Instance};

const IDLE: Partition<'_> = ("wide", 7);
/// So many that each instance copies some.
const WOKEN: [&str; 8] = ["t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7"];
/// After a slow poll or a lapse of a permit, all ends are rightly read. Each attempt checks the records.
const ATTEMPTS: usize = 3;

/// All topics have a copied record, and none is in use any more.
fn idle(start: impl FnOnce(&mut World)) -> World {
    let mut world = World::new(2);
    world.direct[PRIMARY].create(IDLE.0, 1_001, &[]);
    WOKEN.iter().for_each(|topic| world.direct[PRIMARY].create(topic, 1, &[]));
    start(&mut world);
    world.client.write(IDLE, "a b");
    copy(&world, "a", "a");
    world.direct[SECONDARY].until_read(IDLE, "a b");
    until_eq(|| world.instances.iter().all(has_become_idle), &true);
    world
}

/// A copier also begins with no topic in use, and counts again only after a second.
fn has_become_idle(instance: &Instance) -> bool {
    let log = instance.log();
    let counts = log.lines().filter(|line| line.contains("topics in use"));
    let is_zero = Vec::from_iter(counts.map(|line| line.contains("has 0 ")));
    is_zero.ends_with(&[false, true])
}

fn copy(world: &World, word: &str, all: &str) {
    WOKEN.iter().for_each(|topic| _ = world.client.write((topic, 0), word));
    WOKEN.iter().for_each(|topic| world.direct[SECONDARY].until_read((topic, 0), all));
}

/// Fails over just after a copy. Returns how many ends were not read for it.
fn fail_over(world: &World) -> usize {
    copy(world, "b", "a b");
    world.fail_over();
    for partition in WOKEN.map(|topic| (topic, 0)).into_iter().chain([IDLE]) {
        let next = world.client.write(partition, "c");
        assert_eq!(world.client.numbered(partition), format!("0:a 1:b {next}:c"), "{partition:?}");
    }
    let logs = String::from_iter(world.instances.iter().map(Instance::log));
    let count =
        logs.split_once(" idle partitions are known").and_then(|(before, _)| before.rsplit(' ').next());
    count.map_or(0, |count| count.parse().expect("a number"))
}

#[test]
fn a_failover_among_many_idle_partitions_repeats_and_hides_no_record() {
    let skipped = || fail_over(&idle(|world| world.add_instance("{ file: state.json }")));

    assert!((0..ATTEMPTS).any(|_| skipped() > 1_000));
}

#[test]
#[ignore = "needs etcd"]
fn the_leader_reads_the_ends_of_what_followers_have_just_copied() {
    let skipped = || {
        let etcd = etcd_or_skip("the_leader_reads_the_ends_of_what_followers_have_just_copied")?;
        Some(fail_over(&idle(|world| (0..3).for_each(|_| join(world, &etcd)))))
    };

    assert!((0..ATTEMPTS).any(|_| skipped().is_none_or(|count| count > 1_000)));
}
