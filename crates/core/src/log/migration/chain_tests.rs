//! A model of one partition on two chains of two independent clusters, with migrations, planned switches, failovers and clusters that return.
//! It runs the real rules, and each can be switched off. Its group commits without a member, as classic groups do beside their home chain.

use super::*;
use crate::{
    cluster::LogOffsets,
    log::{Back, ChainSwitch, Clusters, Entry, Holding, Member, Position, Stamp},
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
    TakeLogsAtTheCut,
    WaitForForeignSpans,
    AskFormerChain,
    CommitOnAllClusters,
}

#[derive(Default)]
struct Cluster {
    /// Values count from 0.
    records: Vec<usize>,
    commit: Option<(i64, String)>,
    passed: Option<i64>,
}

#[derive(Default)]
struct Chain {
    members: [Cluster; 2],
    clusters: Clusters,
    logs: Logs,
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
    last_commit: i64,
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

    fn is_whole(&self) -> bool {
        self.clusters.live().count() == 2
    }

    fn note_passed(&mut self, passed: &[(ClusterId, i64)]) {
        for (cluster, offset) in passed {
            let known = &mut self.members[index(*cluster)].passed;
            *known = Some(known.unwrap_or(*offset).min(*offset));
        }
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

    fn names(&self, chain: ClusterId) -> [(ClusterId, Arc<str>); 2] {
        BOTH.map(|own| (own, self.placements.name(ClusterId(chain.0 + 2 * own.0))))
    }

    /// Gives the placements the log of the present chain.
    fn take_logs(&mut self) {
        if let Some(logs) = self.chains[index(self.on())].logs.of(TOPIC) {
            self.placements.take_logs(&TOPIC.into(), logs, &self.names(self.on()));
        }
    }

    fn lend(&mut self) {
        for (holder, chain) in BOTH.into_iter().zip(&mut self.chains) {
            chain.logs = self.placements.lend(holder, |name| ClusterId(name.parse::<u16>().unwrap() / 2));
        }
    }

    fn send(&mut self) {
        let on = self.on();
        let chain = &mut self.chains[index(on)];
        chain.members[index(chain.clusters.home)].records.push(self.sent);
        self.sent += 1;
    }

    fn fetch(&mut self) -> Verdict {
        let on = self.on();
        let chain = &mut self.chains[index(on)];
        let reading = chain.log().read(Position::main(self.position), &chain.clusters, |_| 0);
        chain.note_passed(&reading.passed);
        let Some(section) = reading.section else { return Ok(()) };
        let (chain, cluster) = match section.cluster() {
            cluster if cluster.is_foreign() => (other(on), ClusterId(cluster.in_placements().0 / 2)),
            cluster => (on, cluster),
        };
        let chain = &self.chains[index(chain)];
        if !chain.clusters.is_live(cluster) {
            if !self.has(Rule::WaitForForeignSpans) {
                self.position = section.end();
            }
            return Ok(());
        }
        let records = &chain.members[index(cluster)].records;
        let Some(&value) = records.get(usize::try_from(section.offset).unwrap()) else { return Ok(()) };
        let number = section.base(section.offset);
        self.position = number + 1;
        ensure(*self.meanings.entry(number).or_insert(value) == value, "a number stands for two records")?;
        ensure(self.got.insert(value) || self.has_failed, "a record was repeated without a failover")
    }

    fn commit(&mut self) -> Verdict {
        let (on, position, at) = (self.on(), self.position, Position::main(self.position));
        let (moves, everywhere) =
            (Some(self.moves()).filter(|moves| *moves > 0), self.has(Rule::CommitOnAllClusters));
        let chain = &mut self.chains[index(on)];
        let (log, home) = (chain.log(), chain.clusters.home);
        self.before_first_cut =
            (moves == Some(1) && log.is_foreign_at(position) && chain.is_whole()).then_some(position);
        (self.committed, self.last_commit) = (self.got.clone(), position);
        if chain.logs.get(TOPIC, 0).is_none() {
            chain.members[index(home)].commit = Some((position, String::new()));
            return Ok(());
        }
        let entered = chain.entered;
        let member = Member { generation: self.generation, home, read_at_home: 0, began: at.number, entered };
        let commit = log.commit(at, &member, &chain.clusters).map_err(|_| "a commit was refused")?;
        let reading = log.read(at, &chain.clusters, |_| 0);
        chain.note_passed(&reading.passed);
        chain.entered = commit.entered;
        let others = commit
            .others
            .into_iter()
            .filter(|_| everywhere || entered != commit.entered || !log.is_foreign_at(position));
        for (cluster, entry) in others.chain([(home, commit.home)]) {
            let mut metadata = String::new();
            Stamp { moves, ..entry.stamp.unwrap() }.write(&mut metadata);
            chain.members[index(cluster)].commit = Some((entry.offset, metadata));
        }
        Ok(())
    }

    /// The number of migrations before the group's commit on a chain, and its position.
    fn committed_on(&self, id: ClusterId) -> Option<(u32, i64)> {
        let chain = &self.chains[index(id)];
        let log = chain.log();
        let placement = self.placements.topics.get(TOPIC);
        let commits = placement.map(|placement| ChainCommits {
            placement,
            holder: id,
            offsets: Offsets::Independent,
            log: Some(&log),
        });
        let entry = |cluster| {
            let (offset, mut metadata) = chain.members[index(cluster)].commit.clone()?;
            let Some(commits) = commits else {
                return Some((cluster, Entry { offset, stamp: Stamp::take(&mut metadata) }));
            };
            Some((cluster, commits.read(cluster, offset, &mut metadata)?))
        };
        let mut entries: Vec<_> = chain.clusters.live().filter_map(entry).collect();
        ChainCommits::rank(&mut entries);
        match commits {
            None => Some((0, log.last_commit(&entries)?)),
            Some(commits) if id == self.on() => commits.last(&entries),
            Some(commits) => commits.first_unread(&entries, &chain.clusters, |_| 0),
        }
    }

    fn rejoin(&mut self) -> Verdict {
        let (present, former) = (self.committed_on(self.on()), other(self.on()));
        let mut newest = present;
        if self.has(Rule::AskFormerChain)
            && self.moves() > 0
            && present.is_none_or(|(moves, _)| moves < self.moves())
        {
            let chain = &self.chains[index(former)];
            if chain.log().holders().any(|cluster| !chain.clusters.is_live(cluster)) {
                return Ok(());
            }
            newest = newest.max(self.committed_on(former));
        }
        (self.position, self.got) = (newest.map_or(0, |(_, number)| number), self.committed.clone());
        // All numbers of a gap mean the same position.
        let between = self.position.min(self.last_commit)..self.position.max(self.last_commit);
        let records = self.chains[index(self.on())].log().records(between, |_| 0);
        ensure(self.has_failed || records == 0, "a commit was lost")?;
        let expected = self.before_first_cut.filter(|_| self.moves() == 1);
        ensure(expected.is_none() || records == 0, "a position on the former chain was lost")
    }

    /// Takes a lost cluster in. If there is none, producers go to the other cluster: by a failover if `polled` says how old its end is.
    fn switch(&mut self, id: ClusterId, polled: Option<i64>) {
        self.generation += 1;
        let generation = self.generation;
        let chain = &mut self.chains[index(id)];
        let (from, standby) = (chain.clusters.home, other(chain.clusters.home));
        let end = chain.end(from);
        let holding = |end| Holding { ends: offsets(end), ..Holding::default() };
        // The poll of a standby can be old too. On a present chain that only repeats records.
        let standby_end = if chain.logs.has_left(TOPIC) && chain.is_whole() { 0 } else { chain.end(standby) };
        let mut switch = ChainSwitch {
            generation,
            from,
            to: standby,
            topics: Some([(Arc::from(TOPIC), 1)].into()),
            exact: offsets(end),
            live: [(from, holding(end)), (standby, holding(standby_end))].into(),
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
        if self.moves() > 0 {
            self.take_logs();
            self.lend();
        }
    }

    fn migrate(&mut self) -> Verdict {
        if self.has(Rule::CutOnlyWholeChains) && !self.chains.iter().all(Chain::is_whole) {
            return Ok(());
        }
        let (topic, source) = (Arc::<str>::from(TOPIC), self.on());
        let [from, to] = [source, other(source)].map(|id| {
            let chain = &self.chains[index(id)];
            let home = chain.clusters.home;
            let partitions = std::iter::once(0..chain.end(home)).collect();
            let chain = [home, other(home)].map(|own| self.names(id)[index(own)].1.clone()).into();
            Extent { cluster: id.0.to_string().into(), chain, id: Uuid::max(), epoch: 0, partitions }
        });
        if self.has(Rule::TakeLogsAtTheCut) {
            self.take_logs();
        }
        self.placements.migrate(&topic, &from, &to).map_err(|_| "a migration was refused")?;
        self.lend();
        ensure(!self.chains[index(self.on())].log().awaits_end(), "the log is closed")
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
    let (mut world, mut random) = (
        World { without, generation: 2, ..World::default() },
        Seeded(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
    );
    // Clusters 0 and 2 are the first chain.
    world.placements.clusters = (0..4).map(ClusterId).map(|id| (id, id.0.to_string().into())).collect();
    world.chains.iter_mut().for_each(|chain| chain.clusters = Clusters::new(BOTH[0], BOTH));
    (0..60).try_for_each(|_| world.step(&mut random, seed & 3 != 0))?;
    for id in BOTH {
        if !world.chains[index(id)].is_whole() {
            world.switch(id, None);
        }
    }
    (0..world.sent + 60).try_for_each(|_| world.fetch())?;
    let text = serde_json::to_string(&world.placements).unwrap();
    assert_eq!(serde_json::from_str::<Placements>(&text).unwrap(), world.placements);
    ensure(world.got.len() == world.sent, "records were never read")
}

#[test]
#[ignore = "needs minutes"]
fn no_record_is_skipped_and_only_failovers_repeat_any_in_10_000_histories() {
    (1..=10_000).for_each(|seed| assert_eq!(play(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn the_model_finds_a_fault_without_any_one_rule() {
    use Rule::*;
    for rule in
        [CutOnlyWholeChains, TakeLogsAtTheCut, WaitForForeignSpans, AskFormerChain, CommitOnAllClusters]
    {
        assert!((1..=10_000).any(|seed| play(seed, Some(rule)).is_err()), "{rule:?}");
    }
}
