//! Which partitions count as unavailable, and as in use.

use super::*;
use crate::cluster::{
    complaints::{coordinator_partition, lacking_coordinator},
    topology::Topic,
};

/// A cluster with one partition of three replicas.
#[derive(Default)]
struct World {
    leader: NodeId,
    epoch: i32,
    end: i64,
    unreachable: BTreeSet<NodeId>,
    replicas: Replicas,
    judge: Availability,
    now: Now,
}

fn key() -> TopicPartition {
    ("orders".into(), 0)
}

impl World {
    fn with_replicas(in_sync: usize, minimum: Option<usize>) -> Self {
        let in_sync = BTreeMap::from_iter((in_sync < 3).then(|| (key(), in_sync)));
        Self { replicas: Replicas { in_sync, topics: [(key().0, (minimum, 3))].into() }, ..Self::default() }
    }

    /// Lets seconds pass, each with this complaint. Returns the cause, and the seconds for which clients are stuck.
    fn pass(&mut self, seconds: u64, complaint: Option<Complaint>) -> Option<(Cause, Option<u64>)> {
        let (mut topology, mut ends) =
            (Topology { revision: self.now.as_secs(), ..Topology::default() }, LogOffsets::default());
        let partitions = vec![Partition { leader: self.leader, epoch: self.epoch }];
        topology
            .topics
            .insert_mut(key().0, Arc::new(Topic { name: key().0, id: uuid::Uuid::nil(), partitions }));
        ends.set(&key().0, 0, self.end);
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            let evidence = Evidence {
                topology: &topology,
                unreachable: &self.unreachable,
                replicas: &self.replicas,
                ends: &ends,
            };
            self.judge.update(
                evidence,
                BTreeMap::from_iter(complaint.map(|complaint| (key(), complaint))),
                self.now,
            );
        }
        self.judge
            .troubles()
            .get(&key())
            .map(|trouble| (trouble.cause, trouble.stuck.map(|time| time.as_secs())))
    }
}

#[test]
fn clients_are_stuck_from_the_death_of_a_leader_on_and_only_while_they_try() {
    let mut world = World { unreachable: [0].into(), ..World::default() };
    assert_eq!(world.pass(10, Some(Complaint::Wanted)), Some((Cause::OutOfReach, Some(9))));

    world.leader = -1;

    assert_eq!(world.pass(10, Some(Complaint::Wanted)), Some((Cause::Leaderless, Some(19))));
    assert_eq!(world.pass(5, None), Some((Cause::Leaderless, Some(19))));
    assert_eq!(world.pass(10, None), Some((Cause::Leaderless, None)));
    assert_eq!(world.pass(2, Some(Complaint::Wanted)), Some((Cause::Leaderless, Some(1))));
}

#[test]
fn too_few_replicas_count_only_if_a_healthy_cluster_would_have_enough() {
    let below = Some((Cause::BelowMinimum, Some(4)));
    for (in_sync, minimum, expected) in
        [(1, Some(2), below), (1, None, below), (2, Some(2), None), (2, Some(4), None), (3, None, None)]
    {
        let found = World::with_replicas(in_sync, minimum).pass(5, Some(Complaint::Replicas));

        assert_eq!(found, expected, "{in_sync} of {minimum:?}");
    }
}

#[test]
fn failures_count_until_a_write_succeeds_or_the_leader_changes() {
    for (end, epoch) in [(1, 0), (0, 1)] {
        let mut world = World::default();
        assert_eq!(world.pass(2, Some(Complaint::Failed)), None);
        assert_eq!(world.pass(8, Some(Complaint::Failed)), Some((Cause::Failing, Some(9))));

        (world.end, world.epoch) = (end, epoch);

        assert_eq!(world.pass(1, Some(Complaint::Failed)), None);
    }
}

#[test]
fn errors_that_a_client_causes_are_no_complaint() {
    assert_eq!([-1, 0, 2, 3, 10, 29, 45, 87].map(Complaint::of_produce), [None; 8]);
    assert_eq!([8, 44].map(Complaint::of_produce), [Some(Complaint::Failed); 2]);
    assert_eq!(World::default().pass(60, Some(Complaint::Wanted)), None);
}

#[test]
fn a_failed_lookup_blames_a_partition_without_a_leader() {
    let blamed = |leaderless: &[i32]| {
        let partition =
            |index| Partition { leader: if leaderless.contains(&index) { -1 } else { 1 }, epoch: 0 };
        lacking_coordinator("test", &Vec::from_iter((0..50).map(partition)))
    };

    assert_eq!([&[][..], &[3, 48], &[3]].map(blamed), [Some(48), Some(48), Some(3)]);
}

#[test]
fn a_key_has_the_coordinator_that_kafka_gives_it() {
    // Java's hash codes are 3556498, -1008770331 and the lowest integer.
    let found = ["test", "orders", "polygenelubricants"].map(|key| coordinator_partition(key, 50));

    assert_eq!((found, coordinator_partition("test", 0)), ([Some(48), Some(31), Some(0)], None));
}
