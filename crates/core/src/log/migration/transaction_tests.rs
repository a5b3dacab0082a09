//! A model of one partition on three clusters, with a transactional producer and a `read_committed` consumer. Markers are written some time
//! after a transaction has ended. It runs the real logs, and each rule of the cut can be switched off.

use super::{Extent, Placements};
use crate::{
    log::{ClusterId, Clusters, Log, Position},
    support::seeded::Seeded,
};
use uuid::Uuid;

const TOPIC: &str = "orders";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    AwaitEnd,
    AwaitMarkers,
}

#[derive(Clone, Copy)]
enum Entry {
    /// Its transaction has no marker yet. The first of these is the last stable offset.
    Open(usize),
    Committed(usize),
    /// An aborted record, or a marker.
    Hidden,
}

#[derive(Default)]
struct World {
    without: Option<Rule>,
    clusters: [Vec<Entry>; 3],
    placements: Placements,
    sent: usize,
    /// The values of the open transaction.
    open: Vec<usize>,
    /// The cluster whose coordinator has ended a transaction that has no markers yet, and whether it has committed.
    ended: Option<(ClusterId, bool)>,
    committed: Vec<usize>,
    position: i64,
    read: Vec<usize>,
}

impl World {
    fn on(&self) -> ClusterId {
        self.placements.topics.get(TOPIC).map_or(ClusterId(0), |placement| placement.on)
    }

    fn extent(&self, id: ClusterId) -> Extent {
        let end = i64::try_from(self.clusters[usize::from(id.0)].len()).unwrap();
        let partitions = std::iter::once(0..end).collect();
        Extent { cluster: id.0.to_string().into(), chain: Vec::new(), id: Uuid::max(), epoch: 0, partitions }
    }

    fn send(&mut self) {
        self.write_markers();
        let on = usize::from(self.on().0);
        self.clusters[on].push(Entry::Open(self.sent));
        self.open.push(self.sent);
        self.sent += 1;
    }

    fn end(&mut self, commits: bool) {
        if !self.open.is_empty() {
            self.ended = Some((self.on(), commits));
            let values = std::mem::take(&mut self.open);
            self.committed.extend(values.into_iter().filter(|_| commits));
        }
    }

    /// A coordinator knows only its own cluster. On another one the transaction times out.
    fn write_markers(&mut self) {
        let Some((coordinator, commits)) = self.ended.take() else { return };
        for (id, entries) in (0..3).map(ClusterId).zip(&mut self.clusters) {
            let needs_marker = entries.iter().any(|entry| matches!(entry, Entry::Open(_)));
            for entry in &mut *entries {
                if let Entry::Open(value) = *entry {
                    *entry =
                        if commits && id == coordinator { Entry::Committed(value) } else { Entry::Hidden };
                }
            }
            entries.extend(needs_marker.then_some(Entry::Hidden));
        }
    }

    fn fetch(&mut self) {
        let log = self.placements.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(self.on()));
        let all = Clusters::new(self.on(), [0, 1, 2].map(ClusterId));
        let Some(section) = log.read(Position::main(self.position), &all, |_: ClusterId| 0).section else {
            return;
        };
        let entries = (0..).zip(&self.clusters[usize::from(section.cluster().0)]);
        let rest = entries.skip_while(|(offset, _)| *offset < section.offset);
        for (offset, entry) in rest.take_while(|(offset, _)| section.has(*offset)) {
            match entry {
                Entry::Open(_) => return,
                Entry::Committed(value) => self.read.push(*value),
                Entry::Hidden => {}
            }
            self.position = section.base(offset) + 1;
        }
    }

    fn migrate(&mut self, to: ClusterId, commits: bool) {
        if self.without != Some(Rule::AwaitEnd) {
            self.end(commits);
        }
        if self.without != Some(Rule::AwaitMarkers) {
            self.write_markers();
        }
        let (from, to) = (self.extent(self.on()), self.extent(to));
        self.placements.migrate(&TOPIC.into(), &from, &to).unwrap();
    }

    fn has_strays(&self) -> bool {
        let mut former = self.placements.topics.values().flat_map(super::Placement::former);
        former.any(|id| self.placements.remains(TOPIC, 0, id, &self.extent(id).partitions[0]).1 > 0)
    }
}

fn play(seed: u64, without: Option<Rule>) -> Result<(), &'static str> {
    let mut random = Seeded(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mut world = World { without, ..World::default() };
    world.placements.clusters = (0..3).map(|id| (ClusterId(id), id.to_string().into())).collect();
    for _ in 0..40 {
        let (id, commits) = (ClusterId(random.pick(&[0, 1, 2])), random.below(3) > 0);
        match random.below(8) {
            0..=2 => world.send(),
            3 => world.end(commits),
            4 => world.write_markers(),
            5 if id != world.on() => world.migrate(id, commits),
            _ => world.fetch(),
        }
    }
    world.end(true);
    world.write_markers();
    (0..world.sent + 2).for_each(|_| world.fetch());
    if world.read != world.committed {
        Err("the committed records were not read once and in order")
    } else if world.has_strays() {
        Err("a marker lies behind its span")
    } else {
        Ok(())
    }
}

#[test]
fn exactly_the_committed_records_are_read_in_10_000_histories() {
    (1..=10_000).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn the_model_finds_a_fault_if_the_cut_does_not_wait_for_transactions() {
    for (rule, fault) in [
        (Rule::AwaitEnd, "the committed records were not read once and in order"),
        (Rule::AwaitMarkers, "a marker lies behind its span"),
    ] {
        assert!((1..=10_000).any(|seed| play(seed, Some(rule)) == Err(fault)), "{rule:?}");
    }
}
