//! A model of one compacted partition on two clusters, with a producer, a reader, cleaners, and a copy that crashes. It runs the real rules.
//! The reader keeps Kafka's own rule with the margin that a copy needs: it reaches the end once in half of the tombstones' retention.

use super::*;
use crate::{
    log::{ClusterId, Clusters, Position},
    support::seeded::Seeded,
};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const TOPIC: &str = "table";
/// `delete.retention.ms`, in ticks.
const RETENTION: u64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    CopyInTime,
    ServeInTime,
    CountRepeated,
}

#[derive(Clone, Copy)]
struct Record {
    /// Counts the writes of the producer from 1. It is the value too.
    id: usize,
    key: usize,
    is_tombstone: bool,
    /// When a tombstone may be dropped.
    horizon: Option<u64>,
}

#[derive(Default)]
struct Cluster {
    records: BTreeMap<i64, Record>,
    end: i64,
}

#[derive(Default)]
struct Reader {
    position: i64,
    table: BTreeMap<usize, usize>,
    seen: BTreeSet<usize>,
    /// When it began, or last reached the end.
    since: u64,
}

#[derive(Default)]
struct World {
    without: Option<Rule>,
    now: u64,
    clusters: [Cluster; 2],
    placements: Placements,
    /// The checkpoint of a copy: its next offset, its deadline, and the records that crashes have left behind checkpoints.
    copy: Option<(i64, u64, i64)>,
    written: usize,
    table: BTreeMap<usize, usize>,
    /// Records that a cleaner has removed somewhere.
    cleaned: BTreeSet<usize>,
    /// The newest record when a copy last began to serve. Only those up to it may be read twice.
    renumbered: usize,
    reader: Reader,
}

type Verdict = Result<(), &'static str>;

fn ensure(holds: bool, fault: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(fault) }
}

fn apply(table: &mut BTreeMap<usize, usize>, record: Record) {
    if record.is_tombstone {
        table.remove(&record.key);
    } else {
        table.insert(record.key, record.id);
    }
}

fn start(cluster: ClusterId) -> i64 {
    if cluster == ClusterId::RETIRED { i64::MAX } else { 0 }
}

fn extent(cluster: usize, end: i64) -> Extent {
    let partitions = std::iter::once(0..end).collect();
    Extent { cluster: cluster.to_string().into(), chain: Vec::new(), id: Uuid::max(), epoch: 0, partitions }
}

fn two_clusters() -> Placements {
    let clusters = (0..2).map(|id| (ClusterId(id), id.to_string().into())).collect();
    Placements { clusters, ..Placements::default() }
}

impl Cluster {
    fn append(&mut self, record: Record) {
        self.records.insert(self.end, Record { horizon: None, ..record });
        self.end += 1;
    }
}

impl World {
    fn on(&self) -> ClusterId {
        self.placements.topics.get(TOPIC).map_or(ClusterId(0), |placement| placement.on)
    }

    fn log(&self) -> Log {
        self.placements.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(self.on()))
    }

    fn produce(&mut self, key: usize, is_tombstone: bool) {
        self.written += 1;
        let (record, on) = (Record { id: self.written, key, is_tombstone, horizon: None }, self.on());
        self.clusters[usize::from(on.0)].append(record);
        apply(&mut self.table, record);
    }

    fn clean(&mut self, cluster: usize) {
        let (now, cleaned, records) = (self.now, &mut self.cleaned, &mut self.clusters[cluster].records);
        let last: BTreeMap<usize, i64> =
            records.iter().map(|(offset, record)| (record.key, *offset)).collect();
        records.retain(|offset, record| {
            let has_expired = record.is_tombstone && *record.horizon.get_or_insert(now + RETENTION) <= now;
            let is_kept = last[&record.key] == *offset && !has_expired;
            cleaned.extend((!is_kept).then_some(record.id));
            is_kept
        });
    }

    /// Reads one record. Returns whether the reader has moved.
    fn read(&mut self) -> Result<bool, &'static str> {
        let all = Clusters::new(self.on(), [ClusterId(0), ClusterId(1), ClusterId::RETIRED]);
        let reading = self.log().read(Position::main(self.reader.position), &all, start);
        let section = reading.section.ok_or("nothing can be read")?;
        let mut records = self.clusters[usize::from(section.cluster().0)].records.range(section.offset..);
        let reader = &mut self.reader;
        let Some((offset, record)) = records.next().filter(|(offset, _)| section.has(**offset)) else {
            if section.is_open() {
                reader.since = self.now;
                ensure(reader.table == self.table, "a key has a wrong final value")?;
                let has_all =
                    (1..=self.written).all(|id| reader.seen.contains(&id) || self.cleaned.contains(&id));
                return ensure(has_all, "a record was skipped").map(|()| false);
            }
            reader.position = section.end();
            return Ok(true);
        };
        let is_newest = reader.seen.last().is_none_or(|newest| *newest < record.id);
        ensure(is_newest || record.id <= self.renumbered, "a record was repeated, or came late")?;
        apply(&mut reader.table, *record);
        reader.seen.insert(record.id);
        reader.position = section.base(*offset) + 1;
        Ok(true)
    }

    fn read_all(&mut self) -> Verdict {
        while self.read()? {}
        Ok(())
    }

    /// Copies some records. A crash loses the checkpoint, and a copy that has reached the end is cut.
    fn copy(&mut self, count: usize, crashes: bool) -> Verdict {
        let source = usize::from(self.on().0);
        let (target, from) = (1 - source, extent(source, self.clusters[source].end));
        let Ok(starts) = self.placements.copy_starts(TOPIC, &from, &target.to_string()) else {
            return Ok(());
        };
        let until = self.placements.copied(TOPIC).map_or(self.now + RETENTION / 2, |copied| copied.until_ms);
        let (next, until, repeated) = *self.copy.get_or_insert((starts[0].source, until, 0));
        if self.now >= until && self.without != Some(Rule::CopyInTime) {
            return Ok(());
        }
        let rest = self.clusters[source].records.range(next..);
        let rest: Vec<(i64, Record)> = rest.map(|(offset, record)| (*offset, *record)).collect();
        rest.iter().take(count).for_each(|(_, record)| self.clusters[target].append(*record));
        match rest.get(count) {
            _ if crashes => {
                self.copy = Some((next, until, repeated + i64::try_from(rest.len().min(count)).unwrap()));
            }
            Some((offset, _)) => self.copy = Some((*offset, until, repeated)),
            None => {
                let to = extent(target, self.clusters[target].end);
                let repeated = if self.without == Some(Rule::CountRepeated) { 0 } else { repeated };
                let cut = self.placements.migrate_copied(&TOPIC.into(), &from, &to, &[repeated], until);
                self.copy = None;
                ensure(cut.is_ok(), "a migration was refused")?;
            }
        }
        Ok(())
    }

    /// The operator retires the topic, and deletes it on the other cluster. That also ends a copy.
    fn retire(&mut self) {
        if self.placements.has_hidden_copy(TOPIC) {
            self.renumbered = self.written;
        }
        self.placements.retire(&TOPIC.into());
        let other = 1 - usize::from(self.on().0);
        (self.clusters[other], self.copy) = (Cluster::default(), None);
    }

    fn tick(&mut self) -> Verdict {
        if self.now + 1 >= self.reader.since + RETENTION / 2 {
            self.read_all()?;
        }
        self.now += 1;
        Ok(())
    }

    fn step(&mut self, random: &mut Seeded) -> Verdict {
        match random.below(32) {
            0..=5 => self.produce(random.below(3), random.below(3) == 0),
            6..=9 => self.clean(random.below(2)),
            10..=13 => self.copy(1 + random.below(3), random.below(4) == 0)?,
            14..=21 => self.tick()?,
            22 => self.retire(),
            23 | 24 => self.reader = Reader { since: self.now, ..Reader::default() },
            _ => self.read().map(drop)?,
        }
        let due = self.placements.with_due_copies(self.now);
        if let Some(placements) = due.filter(|_| self.without != Some(Rule::ServeInTime)) {
            (self.placements, self.renumbered) = (placements, self.written);
        }
        let (log, end) = (self.log(), self.clusters[usize::from(self.on().0)].end);
        ensure(log.earliest(start) == 0, "a position lies before the start")?;
        ensure(log.latest(end) >= self.reader.position, "the lag is negative")
    }
}

fn play(seed: u64, without: Option<Rule>) -> Verdict {
    let mut world = World { without, placements: two_clusters(), ..World::default() };
    let mut random = Seeded(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (0..80).try_for_each(|_| world.step(&mut random))?;
    let text = serde_json::to_string(&world.placements).unwrap();
    assert_eq!(serde_json::from_str::<Placements>(&text).unwrap(), world.placements);
    world.read_all()?;
    world.reader = Reader::default();
    world.read_all()
}

#[test]
fn readers_skip_nothing_and_end_with_the_right_values_in_10_000_histories() {
    (1..=10_000).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn without_any_one_rule_a_key_gets_a_wrong_final_value() {
    for rule in [Rule::CopyInTime, Rule::ServeInTime, Rule::CountRepeated] {
        let is_wrong = |seed: u64| play(seed, Some(rule)) == Err("a key has a wrong final value");
        assert!((1..=10_000).any(is_wrong), "{rule:?}");
    }
}

#[test]
fn a_copy_ends_where_the_original_ended_unless_it_repeats_records() {
    for (copied, repeated, hidden, serving, latest) in [
        (4, 0, "0:0:0:10;10:1:4:", "0:65535:0:6:1;6:1:0:", 10),
        (0, 0, "0:0:0:10;10:1:0:", "0:65535:0:10:1;10:1:0:", 10),
        (10, 0, "0:0:0:10;10:1:10:", "0:1:0:", 10),
        (12, 2, "0:0:0:10;12:1:12:", "0:1:0:", 12),
        (6, 2, "0:0:0:10;12:1:6:", "0:65535:0:6:1;6:1:0:", 12),
    ] {
        let mut placements = two_clusters();
        placements.migrate_copied(&TOPIC.into(), &extent(0, 10), &extent(1, copied), &[repeated], 7).unwrap();
        assert_eq!(placements.logs.get(TOPIC, 0).unwrap().to_string(), hidden);
        assert_eq!(placements.remains(TOPIC, 0, ClusterId(0), &(0..11)), (10, 1));
        assert_eq!(placements.with_due_copies(6), None);

        let placements = placements.with_due_copies(7).unwrap();

        let log = placements.logs.get(TOPIC, 0).unwrap();
        assert_eq!((&*log.to_string(), log.earliest(start), log.latest(copied)), (serving, 0, latest));
        assert_eq!(placements.remains(TOPIC, 0, ClusterId(0), &(0..11)), (0, 1));
        assert!(placements.copy_starts(TOPIC, &extent(1, copied), "0").is_err());
    }
}
