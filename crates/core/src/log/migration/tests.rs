//! A model of one partition on three clusters, with a producer, a group, retention, restarts, migrations and drops. It runs the real rules, and each
//! can be switched off. Requests are instant here, except a produce and a poll that are in flight at a migration.

use super::*;
use crate::{
    log::{Clusters, Position, Section},
    producers::producer_ids::ProducerIds,
    support::seeded::Seeded,
};

const TOPIC: &str = "orders";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    AwaitProduces,
    AwaitFetches,
    StoreFirst,
    CutAtSpanEnd,
    NewProducerId,
    ShiftEpochs,
    StampCommits,
    AskFormerClusters,
    RetireOnlyEmpty,
    CopyCommits,
    DropOnlyEmpty,
}

#[derive(Default)]
struct Cluster {
    /// Values count from 0, and are the producer's sequence numbers too.
    records: Vec<usize>,
    start: i64,
    epoch: i32,
    sequences: BTreeMap<i64, usize>,
    commit: Option<(i64, String)>,
}

#[derive(Default)]
struct World {
    without: Option<Rule>,
    clusters: [Cluster; 3],
    placements: Placements,
    stored: Placements,
    sent: usize,
    /// Its cluster and its producer id.
    produce: Option<(ClusterId, i64)>,
    poll: Option<Section>,
    /// The consumer's position, and the value that it must get next.
    position: (i64, usize),
    committed: (i64, usize),
    epoch: i32,
}

type Verdict = Result<(), &'static str>;

fn ensure(holds: bool, fault: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(fault) }
}

impl World {
    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn placement(&self) -> Option<&Placement> {
        self.placements.topics.get(TOPIC)
    }

    fn on(&self) -> ClusterId {
        self.placement().map_or(ClusterId(0), |placement| placement.on)
    }

    fn log(&self) -> Log {
        self.placements.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(self.on()))
    }

    fn commits(&self, holder: ClusterId) -> Option<ChainCommits<'_>> {
        let log = self.placements.logs.get(TOPIC, 0);
        Some(ChainCommits { placement: self.placement()?, holder, offsets: Offsets::Single, log })
    }

    fn start(&self, id: ClusterId) -> i64 {
        self.clusters.get(usize::from(id.0)).map_or(i64::MAX, |of| of.start)
    }

    fn extent(&self, id: ClusterId) -> Extent {
        let of = &self.clusters[usize::from(id.0)];
        let partitions = std::iter::once(of.start..i64::try_from(of.records.len()).unwrap()).collect();
        Extent {
            cluster: id.0.to_string().into(),
            chain: Vec::new(),
            id: Uuid::max(),
            epoch: of.epoch,
            partitions,
        }
    }

    fn send(&mut self) -> Verdict {
        self.arrive()?;
        let moves = self.placement().filter(|_| self.has(Rule::NewProducerId)).map(|of| of.moves);
        self.produce =
            Some((self.on(), moves.map_or(7, |moves| ProducerIds::default().after_moves(7, moves))));
        Ok(())
    }

    fn arrive(&mut self) -> Verdict {
        let Some((cluster, producer)) = self.produce.take() else { return Ok(()) };
        let (cluster, value) = (&mut self.clusters[usize::from(cluster.0)], self.sent);
        cluster.records.push(value);
        self.sent += 1;
        ensure(
            cluster.sequences.insert(producer, value).is_none_or(|last| last + 1 == value),
            "a gap in sequence numbers",
        )
    }

    /// Answers the poll in flight, and sends the next one.
    fn fetch(&mut self) -> Verdict {
        if let Some(section) = self.poll {
            let records = (0..).zip(&self.clusters[usize::from(section.cluster().0)].records);
            for (offset, value) in records.skip_while(|(offset, _)| *offset < section.offset).take(2) {
                if section.has(offset) || !self.has(Rule::CutAtSpanEnd) {
                    ensure(*value == self.position.1, "a record was skipped or repeated")?;
                    self.position = (section.base(offset) + 1, value + 1);
                }
            }
        }
        let all = Clusters::new(self.on(), [0, 1, 2, u16::MAX].map(ClusterId));
        let log = self.log();
        self.poll = log
            .read(Position::main(self.position.0), &all, |id| self.start(id).max(log.dropped_before(id)))
            .section;
        Ok(())
    }

    fn commit(&mut self, position: (i64, usize)) {
        let stamp = self
            .commits(self.on())
            .filter(|_| self.has(Rule::StampCommits))
            .map(|of| of.short(self.on(), position.0, "").1);
        let offset = self.log().unread_on(self.on(), position.0).unwrap();
        self.clusters[usize::from(self.on().0)].commit = Some((offset, stamp.unwrap_or_default()));
        self.committed = position;
    }

    fn rejoin(&mut self) -> Verdict {
        let Some(placement) = self.placement() else { return Ok(()) };
        let asked =
            placement.holders.keys().filter(|id| **id == placement.on || self.has(Rule::AskFormerClusters));
        let found = asked.filter_map(|id| {
            let (offset, metadata) = self.clusters[usize::from(id.0)].commit.as_ref()?;
            self.commits(*id)?.read(*id, *offset, &mut metadata.clone())?.stamp
        });
        let number = found.max_by_key(|commit| commit.moves).map_or(0, |commit| commit.at.number);
        (self.position, self.poll) = (self.committed, None);
        ensure(number == self.committed.0, "a commit was lost")
    }

    fn migrate(&mut self, to: ClusterId) -> Verdict {
        if self.has(Rule::AwaitFetches) && self.poll.is_some_and(|poll| poll.cluster() == to) {
            self.fetch()?;
        }
        if self.has(Rule::AwaitProduces) {
            self.arrive()?;
        }
        let (from, to) = (self.extent(self.on()), self.extent(to));
        self.placements.migrate(&TOPIC.into(), &from, &to).map_err(|_| "a migration was refused")?;
        if self.has(Rule::StoreFirst) {
            self.stored = self.placements.clone();
        }
        Ok(())
    }

    fn retire(&mut self) {
        let is_empty =
            self.placement().is_some_and(|of| of.former().all(|id| self.extent(id).partitions[0].is_empty()));
        if is_empty || !self.has(Rule::RetireOnlyEmpty) {
            if self.has(Rule::CopyCommits) {
                self.commit(self.committed);
            }
            self.placements.retire(&TOPIC.into());
            self.stored = self.placements.clone();
        }
    }

    fn drop_spans(&mut self, id: ClusterId) -> Verdict {
        let (before, mut found) = (self.log(), self.extent(id));
        if !self.has(Rule::DropOnlyEmpty) {
            found.partitions[0].start = found.partitions[0].end;
        }
        self.placements.drop_emptied(&TOPIC.into(), id, &found);
        self.stored = self.placements.clone();
        let after = self.log();
        let mut asked = after.spans().iter().filter(|span| span.cluster == id && span.is_read());
        ensure(asked.all(|span| self.start(id) < span.end), "an empty span is still read")?;
        let bounds = |log: &Log| (log.earliest(|id| self.start(id)), log.latest(0));
        ensure(bounds(&after) == bounds(&before), "the log has another start or end")?;
        let (earliest, number) = (bounds(&before).0, self.committed.0);
        let meaning = |log: &Log| {
            let unstamped =
                log.unread_on(id, number).map(|offset| log.read_at_least(id, offset).max(earliest));
            (log.end_on(id), unstamped)
        };
        ensure(meaning(&after) == meaning(&before), "an offset of the cluster has another meaning")
    }

    fn step(&mut self, random: &mut Seeded) -> Verdict {
        let id = ClusterId(random.pick(&[0, 1, 2]));
        let (is_elsewhere, cluster) = (id != self.on(), &mut self.clusters[usize::from(id.0)]);
        match random.below(18) {
            0..=2 => self.send()?,
            3 | 4 if is_elsewhere => self.migrate(id)?,
            5 => self.commit(self.position),
            6 => self.rejoin()?,
            7 | 8 => {
                cluster.start =
                    cluster.records.partition_point(|value| *value < self.committed.1).try_into().unwrap();
            }
            9 => cluster.epoch += 700,
            10 => self.retire(),
            11 => (self.placements, self.poll) = (self.stored.clone(), None),
            12 | 13 => self.drop_spans(id)?,
            _ => self.fetch()?,
        }
        let Extent { epoch, partitions, .. } = self.extent(self.on());
        let epoch =
            epoch + self.placement().filter(|_| self.has(Rule::ShiftEpochs)).map_or(0, |of| of.epoch_shift);
        ensure(std::mem::replace(&mut self.epoch, epoch) <= epoch, "the leader epoch went back")?;
        ensure(self.log().latest(partitions[0].end) >= self.position.0, "the lag is negative")
    }
}

fn play(seed: u64, without: Option<Rule>) -> Verdict {
    let (mut world, mut random) =
        (World { without, ..World::default() }, Seeded(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    world.placements.clusters = (0..3).map(|id| (ClusterId(id), id.to_string().into())).collect();
    world.stored = world.placements.clone();
    (0..60).try_for_each(|_| world.step(&mut random))?;
    world.arrive()?;
    (0..world.sent + 2).try_for_each(|_| world.fetch())?;
    let text = serde_json::to_string(&world.placements).unwrap();
    assert_eq!(serde_json::from_str::<Placements>(&text).unwrap(), world.placements);
    ensure(world.position.1 == world.sent, "records were never read")
}

#[test]
#[ignore = "needs minutes"]
fn every_record_is_read_once_and_in_order_in_10_000_histories() {
    (1..=10_000).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn the_model_finds_a_fault_without_any_one_rule() {
    use Rule::*;
    let of_records = [AwaitProduces, AwaitFetches, StoreFirst, CutAtSpanEnd, NewProducerId, ShiftEpochs];
    let others = [StampCommits, AskFormerClusters, RetireOnlyEmpty, CopyCommits, DropOnlyEmpty];
    for rule in of_records.into_iter().chain(others) {
        assert!((1..=10_000).any(|seed| play(seed, Some(rule)).is_err()), "{rule:?}");
    }
}
