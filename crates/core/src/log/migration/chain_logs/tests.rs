//! A model of one partition on two chains of two independent clusters, with migrations, planned switches, failovers and clusters that return.
//! It runs the real rules, and each can be switched off. Its group commits without a member, as classic groups do beside their home chain.

use super::*;
use crate::{
    cluster::LogOffsets,
    log::{Back, ChainSwitch, Clusters, Entry, Holding, Member},
    support::seeded::Seeded,
};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

const TOPIC: &str = "orders";
/// The chains, and also the clusters of each.
const BOTH: [ClusterId; 2] = [ClusterId(0), ClusterId(1)];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    CutOnlyWholeChains,
    CloseAtTheCut,
    LeaveRoom,
    SwitchesKeepSealedSpans,
    WaitForSealedSpans,
    StampCountsBeforeTheOpenSpan,
    CommitOnAllClusters,
}

#[derive(Default)]
struct Cluster {
    /// Values count from 0.
    records: Vec<usize>,
    commit: Option<(Entry, String)>,
    passed: Option<i64>,
}

#[derive(Default)]
struct Chain {
    members: [Cluster; 2],
    clusters: Clusters,
    logs: Logs,
    migrated: MigratedTopics,
    entered: Option<i64>,
}

#[derive(Default)]
struct World {
    without: Option<Rule>,
    chains: [Chain; 2],
    placements: Placements,
    generation: u64,
    has_failed: bool,
    sent: usize,
    position: i64,
    /// The values that the group has got, and those of them that it has committed.
    got: BTreeSet<usize>,
    committed: BTreeSet<usize>,
    /// The last commit, if it is in the span before the first migration and all clusters could take it.
    before_first_cut: Option<i64>,
    meanings: BTreeMap<i64, usize>,
}

type Verdict = Result<(), &'static str>;

fn ensure(holds: bool, fault: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(fault) }
}

fn index(id: ClusterId) -> usize {
    usize::from(id.0)
}

fn other(id: ClusterId) -> ClusterId {
    ClusterId(1 - id.0)
}

fn offsets(offset: i64) -> LogOffsets {
    let mut offsets = LogOffsets::default();
    offsets.set(&TOPIC.into(), 0, offset);
    offsets
}

impl Chain {
    fn log(&self) -> Log {
        self.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(self.clusters.home))
    }

    fn end(&self, cluster: ClusterId) -> i64 {
        self.members[index(cluster)].records.len().try_into().unwrap()
    }

    fn start(&self) -> i64 {
        self.log().earliest(|_| 0)
    }

    fn latest(&self) -> i64 {
        self.log().latest(self.end(self.clusters.home))
    }

    fn is_whole(&self) -> bool {
        self.clusters.live().count() == 2
    }

    fn is_sealed(&self) -> bool {
        self.migrated.sealed.contains(TOPIC)
    }

    fn note_passed(&mut self, passed: &[(ClusterId, i64)]) {
        for (cluster, offset) in passed {
            let known = &mut self.members[index(*cluster)].passed;
            *known = Some(known.unwrap_or(*offset).min(*offset));
        }
    }

    /// Its answer to OffsetFetch.
    fn committed(&self) -> Option<(i64, &str)> {
        let stored = |cluster| Some((cluster, self.members[index(cluster)].commit.as_ref()?));
        let all: Vec<(ClusterId, &(Entry, String))> = self.clusters.live().filter_map(stored).collect();
        let (_, newest) = *all
            .iter()
            .max_by_key(|(_, commit)| commit.0.stamp.map(|stamp| (stamp.generation, stamp.home)))?;
        let entries: Vec<(ClusterId, Entry)> =
            all.iter().map(|(cluster, commit)| (*cluster, commit.0)).collect();
        let log = self.log();
        let number = if self.is_sealed() {
            log.resume(&log.standing(&self.clusters, &entries)?, self.latest(), |_| 0).number
        } else {
            log.last_commit(&entries)?
        };
        Some((number, newest.1.as_str()))
    }
}

impl World {
    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn on(&self) -> ClusterId {
        self.placements.topics.get(TOPIC).map_or(BOTH[0], |placement| placement.on)
    }

    fn moves(&self) -> u32 {
        self.placements.topics.get(TOPIC).map_or(0, |placement| placement.moves)
    }

    fn log(&self) -> Log {
        self.placements.logs.get(TOPIC, 0).cloned().unwrap_or_else(|| Log::new(self.on()))
    }

    fn send(&mut self) {
        let on = self.on();
        let chain = &mut self.chains[index(on)];
        chain.members[index(chain.clusters.home)].records.push(self.sent);
        self.sent += 1;
    }

    fn fetch(&mut self) -> Verdict {
        let (all, waits) = (Clusters::new(self.on(), BOTH), self.has(Rule::WaitForSealedSpans));
        let reading =
            self.log().read(Position::main(self.position), &all, |id| self.chains[index(id)].start());
        let Some(outer) = reading.section else { return Ok(()) };
        let chain = &mut self.chains[index(outer.cluster())];
        let reading = chain.log().read(Position::main(outer.offset), &chain.clusters, |_| 0);
        if waits && chain.is_sealed() && !reading.passed.is_empty() {
            return Ok(());
        }
        chain.note_passed(&reading.passed);
        let Some(inner) = reading.section else { return Ok(()) };
        let records = &chain.members[index(inner.cluster())].records;
        let Some(&value) = records.get(usize::try_from(inner.offset).unwrap()) else { return Ok(()) };
        let number = inner.base(inner.offset);
        if !outer.has(number) {
            self.position = outer.end();
            return Ok(());
        }
        let number = outer.base(number);
        self.position = number + 1;
        ensure(*self.meanings.entry(number).or_insert(value) == value, "a number stands for two records")?;
        ensure(self.got.insert(value) || self.has_failed, "a record was repeated without a failover")
    }

    fn commit(&mut self) -> Verdict {
        let (on, outer, position) = (self.on(), self.log(), self.position);
        let metadata =
            self.placements.topics.get(TOPIC).map(|of| of.stamped(position, "")).unwrap_or_default();
        let at = Position::main(outer.committed_on(on, Position::main(position)).ok_or("no span")?);
        let (everywhere, is_before) =
            (self.has(Rule::CommitOnAllClusters), self.moves() == 1 && position < outer.open().first);
        let chain = &mut self.chains[index(on)];
        let (log, home) = (chain.log(), chain.clusters.home);
        self.before_first_cut = (is_before && chain.is_whole()).then_some(position);
        self.committed = self.got.clone();
        if chain.logs.get(TOPIC, 0).is_none() {
            chain.members[index(home)].commit = Some((Entry { offset: at.number, stamp: None }, metadata));
            return Ok(());
        }
        let entered = chain.entered.filter(|_| !everywhere);
        let member = Member { generation: self.generation, home, read_at_home: 0, began: at.number, entered };
        let commit = log.commit(at, &member, &chain.clusters).map_err(|_| "a commit was refused")?;
        let reading = log.read(at, &chain.clusters, |_| 0);
        chain.note_passed(&reading.passed);
        chain.entered = commit.entered;
        for (cluster, entry) in commit.others.into_iter().chain([(home, commit.home)]) {
            chain.members[index(cluster)].commit = Some((entry, metadata.clone()));
        }
        Ok(())
    }

    /// The number of migrations before the group's commit on a chain, and its position.
    fn committed_on(&self, id: ClusterId) -> Option<(u32, i64)> {
        let chain = &self.chains[index(id)];
        let (offset, metadata) = chain.committed()?;
        if self.placements.is_empty() {
            return Some((0, offset));
        }
        let commit = self.placements.committed_on_log((TOPIC, 0), id, (offset, chain.start()), metadata)?;
        let by_offset = self.log().read_at_least(id, offset);
        Some((
            commit.moves,
            if self.has(Rule::StampCountsBeforeTheOpenSpan) { commit.number } else { by_offset },
        ))
    }

    fn rejoin(&mut self) -> Verdict {
        let (present, former) = (self.committed_on(self.on()), other(self.on()));
        let mut newest = present;
        if self.moves() > 0 && present.is_none_or(|(moves, _)| moves < self.moves()) {
            let chain = &self.chains[index(former)];
            if chain.log().holders().any(|cluster| !chain.clusters.is_live(cluster)) {
                return Ok(());
            }
            newest = newest.max(self.committed_on(former));
        }
        (self.position, self.got) = (newest.map_or(0, |(_, number)| number), self.committed.clone());
        let expected = self.before_first_cut.filter(|_| self.moves() == 1);
        ensure(
            expected.is_none_or(|number| number == self.position),
            "a position on the former chain was lost",
        )
    }

    /// Takes a lost cluster in. If there is none, producers go to the other cluster: by a failover if `polled` says how old its end is.
    fn switch(&mut self, id: ClusterId, polled: Option<i64>) {
        self.generation += 1;
        let (generation, keeps) = (self.generation, self.has(Rule::SwitchesKeepSealedSpans));
        let chain = &mut self.chains[index(id)];
        let (from, standby) = (chain.clusters.home, other(chain.clusters.home));
        let end = chain.end(from);
        let holding = |end| Holding { ends: offsets(end), ..Holding::default() };
        // The poll of a standby can be old too. On a present chain that only repeats records.
        let standby_end = if chain.is_sealed() && chain.is_whole() { 0 } else { chain.end(standby) };
        let mut switch = ChainSwitch {
            generation,
            from,
            to: standby,
            topics: Some([(Arc::from(TOPIC), 1)].into()),
            exact: offsets(end),
            live: [(from, holding(end)), (standby, holding(standby_end))].into(),
            sealed: if keeps { chain.migrated.sealed.clone() } else { BTreeSet::new() },
            ..ChainSwitch::default()
        };
        if !chain.is_whole() {
            let passed = chain.members[index(standby)].passed.take().map(offsets).unwrap_or_default();
            let returned = Some(Back { passed, kept: offsets(standby_end) });
            switch.live.insert(standby, Holding { returned, ..holding(standby_end) });
            switch.to = from;
            chain.clusters.take_in(standby, generation);
            chain.clusters.joining = None;
        } else if let Some(age) = polled {
            (switch.exact, switch.polled) = (LogOffsets::default(), offsets((end - age).max(0)));
            switch.live.remove(&from);
            chain.clusters.leave_out(from);
            self.has_failed = true;
        }
        chain.clusters.home = switch.to;
        chain.logs = chain.logs.switched(&switch);
    }

    fn migrate(&mut self) -> Verdict {
        if self.has(Rule::CutOnlyWholeChains) && !self.chains.iter().all(Chain::is_whole) {
            return Ok(());
        }
        let (topic, source) = (Arc::<str>::from(TOPIC), self.on());
        let [from, to] = [source, other(source)].map(|id| {
            let chain = &self.chains[index(id)];
            let partitions = std::iter::once(chain.start()..chain.latest().max(chain.start())).collect();
            Extent { cluster: id.0.to_string().into(), id: Uuid::max(), epoch: 0, partitions }
        });
        self.placements.migrate(&topic, &from, &to).map_err(|_| "a migration was refused")?;
        if self.has(Rule::LeaveRoom) {
            self.placements
                .leave_room(&topic, &from, &self.chains[index(source)].logs)
                .map_err(|_| "no room")?;
        }
        let closes = self.has(Rule::CloseAtTheCut);
        for (id, chain) in BOTH.into_iter().zip(&mut self.chains) {
            let (before, home) = (chain.log(), chain.clusters.home);
            chain.migrated = MigratedTopics::default();
            self.placements.prepare_logs(id, (home, true), &mut chain.logs, &mut chain.migrated);
            if !closes {
                chain.logs.set(topic.clone(), [before].into());
            }
        }
        Ok(())
    }

    fn step(&mut self, random: &mut Seeded, may_fail: bool) -> Verdict {
        let id = random.pick(&BOTH);
        match random.below(16) {
            0..=2 => self.send(),
            3 | 4 => self.migrate()?,
            5 | 6 => self.commit()?,
            7 | 8 => self.rejoin()?,
            9 | 10 => self.switch(id, None),
            11 if may_fail => self.switch(id, Some(random.pick(&[0, 0, 2]))),
            _ => self.fetch()?,
        }
        Ok(())
    }
}

fn play(seed: u64, without: Option<Rule>) -> Verdict {
    let (mut world, mut random) =
        (World { without, ..World::default() }, Seeded(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    world.placements.clusters = BOTH.into_iter().map(|id| (id, id.0.to_string().into())).collect();
    world.chains.iter_mut().for_each(|chain| chain.clusters = Clusters::new(BOTH[0], BOTH));
    (0..60).try_for_each(|_| world.step(&mut random, seed & 3 != 0))?;
    for id in BOTH {
        if !world.chains[index(id)].is_whole() {
            world.switch(id, None);
        }
    }
    (0..world.sent + 60).try_for_each(|_| world.fetch())?;
    ensure(world.got.len() == world.sent, "records were never read")
}

#[test]
fn no_record_is_skipped_and_only_failovers_repeat_any_in_10_000_histories() {
    (1..=10_000).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn the_model_finds_a_fault_without_any_one_rule() {
    use Rule::*;
    let of_records =
        [CutOnlyWholeChains, CloseAtTheCut, LeaveRoom, SwitchesKeepSealedSpans, WaitForSealedSpans];
    for rule in of_records.into_iter().chain([StampCountsBeforeTheOpenSpan, CommitOnAllClusters]) {
        assert!((1..=10_000).any(|seed| play(seed, Some(rule)).is_err()), "{rule:?}");
    }
}
