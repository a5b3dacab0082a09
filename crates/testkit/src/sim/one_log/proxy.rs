//! Pointsman: its rules are those of `pointsman_core::log`; here is what the session and the control plane add.

use super::{
    Without,
    cluster::{Cluster, Partition},
};
use pointsman_core::limits::TABLE_ROOM;
use pointsman_core::log::{
    BrokerOffset, ClusterId, Clusters, Entry, Generation, Log, Member, Passed, Position, Returned, Switch,
};
use std::{collections::BTreeMap, sync::Arc};

/// What is stored before a switch takes effect.
#[derive(Debug, Clone)]
pub(super) struct Saved {
    pub(super) generation: Generation,
    pub(super) clusters: Clusters,
    pub(super) logs: Vec<String>,
}

pub(super) struct Proxy {
    pub(super) without: Without,
    /// Whether the topic is compacted.
    pub(super) is_table: bool,
    pub(super) generation: Generation,
    pub(super) clusters: Clusters,
    pub(super) logs: Vec<Log>,
    /// Ends as last polled, by cluster and partition.
    pub(super) known: Vec<Vec<i64>>,
    pub(super) passed: Passed,
    /// The last commit of each group on each cluster. One that expired while its cluster was down is written again.
    pub(super) received: BTreeMap<(usize, ClusterId), Entry>,
    /// Where each group began.
    pub(super) born: BTreeMap<usize, i64>,
    /// The generation in which each group was last told a position.
    pub(super) reported: BTreeMap<usize, Generation>,
    /// How much of a returned cluster's logs is the old one.
    pub(super) kept: BTreeMap<ClusterId, Vec<i64>>,
    pub(super) files: Vec<Saved>,
    /// The copies on the clusters.
    pub(super) copies: Vec<Option<Saved>>,
}

/// How a switch takes the end of the old span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Planned,
    Failover,
    /// A start at which a cluster cannot be asked.
    Doubt,
}

pub(super) fn topic() -> Arc<str> {
    "t".into()
}

pub(super) fn index(cluster: ClusterId) -> usize {
    usize::from(cluster.0)
}

pub(super) fn number(partition: usize) -> i32 {
    i32::try_from(partition).unwrap_or(0)
}

impl Proxy {
    pub(super) fn new(without: Without, clusters: usize, partitions: usize) -> Self {
        let ids = || (0..).take(clusters).map(ClusterId);
        Self {
            without,
            is_table: false,
            generation: 1,
            clusters: Clusters::new(ClusterId(0), ids()),
            logs: vec![Log::new(ClusterId(0)); partitions],
            known: vec![vec![0; partitions]; clusters],
            passed: Passed::default(),
            received: BTreeMap::new(),
            born: BTreeMap::new(),
            reported: BTreeMap::new(),
            kept: BTreeMap::new(),
            files: Vec::new(),
            copies: vec![None; clusters],
        }
    }

    /// Stores the spans in the file and on every live cluster.
    pub(super) fn store(&mut self) {
        let logs = self.logs.iter().map(ToString::to_string).collect();
        let saved = Saved { generation: self.generation, clusters: self.clusters.clone(), logs };
        for cluster in self.clusters.live() {
            self.copies[index(cluster)] = Some(saved.clone());
        }
        self.files.push(saved);
    }

    pub(super) fn latest(&self, partition: usize, clusters: &[Cluster]) -> i64 {
        let log = &self.logs[partition];
        let end = clusters[index(log.open().cluster)].partitions[partition].end();
        if self.without == Without::Mark { log.open().number(end) } else { log.latest(end) }
    }

    /// The group's entries on the live clusters; `None`: one of them does not answer.
    pub(super) fn entries(
        &self,
        group: usize,
        clusters: &[Cluster],
        flaky: bool,
    ) -> Option<Vec<(ClusterId, Entry)>> {
        let mut asked: Vec<ClusterId> = self.clusters.live().collect();
        if flaky && asked.len() > 1 {
            if self.without != Without::All {
                return None;
            }
            asked.retain(|cluster| *cluster == self.clusters.home);
        }
        let found =
            asked.into_iter().filter_map(|c| Some((c, clusters[index(c)].commits.get(&group)?.entry)));
        Some(found.collect())
    }

    /// Where a member goes on, what is remembered of it, and the entries that are written before it is told; `None`: the group has no commit.
    #[allow(clippy::type_complexity, reason = "it is taken apart at once")]
    pub(super) fn resume(
        &self,
        (group, partition): (usize, usize),
        entries: &[(ClusterId, Entry)],
        born: Option<i64>,
        clusters: &[Cluster],
    ) -> Option<(Position, Member, Vec<(ClusterId, Entry)>)> {
        let log = &self.logs[partition];
        let lost = self.received.iter().filter(|((of, on), _)| *of == group && !self.clusters.is_live(*on));
        let known: Vec<_> =
            lost.map(|((_, on), entry)| (*on, *entry)).chain(entries.iter().copied()).collect();
        let last = log.last_commit(&known).filter(|_| self.is_table && self.without != Without::Forward);
        let standing = last.map(|number| log.standing_since(&self.clusters, number));
        let standing = standing.or_else(|| log.standing(&self.clusters, entries));
        let standing = standing.or_else(|| Some(log.standing_since(&self.clusters, born?)))?;
        let start = |cluster| clusters[index(cluster)].partitions[partition].start;
        let mut at = log.resume(&standing, self.latest(partition, clusters), start);
        at.number = at.number.max(last.unwrap_or(0));
        if self.without == Without::Sidings {
            at.siding = false;
        }
        let member = self.member(standing.on(self.clusters.home).unwrap_or(0), standing.began);
        let repairs = log.repairs(&standing, at, &member, entries, &self.clusters);
        Some((at, member, repairs))
    }

    pub(super) fn member(&self, read_at_home: i64, began: i64) -> Member {
        Member { generation: self.generation, home: self.clusters.home, read_at_home, began, entered: None }
    }

    /// Producers go to another cluster, or (to the same one) clusters that are back are taken in.
    pub(super) fn switch(&mut self, to: ClusterId, kind: Kind, now: usize, clusters: &[Cluster]) {
        let from = self.clusters.home;
        let up: Vec<ClusterId> =
            (0..).take(clusters.len()).map(ClusterId).filter(|c| clusters[index(*c)].up).collect();
        let returned: Vec<ClusterId> = up.iter().copied().filter(|c| !self.clusters.is_live(*c)).collect();
        self.generation = (self.generation + 1).max(10 * now as u64);
        let passed: BTreeMap<_, _> =
            returned.iter().map(|cluster| (*cluster, self.passed.take(*cluster))).collect();
        for partition in 0..self.logs.len() {
            let end_of = |cluster| clusters[index(cluster)].partitions[partition].end();
            let keeps_places = self.is_table && self.without != Without::InPlace;
            let resizing = up.iter().filter(|_| keeps_places);
            let log = &resizing.fold(self.logs[partition].clone(), |log, on| log.resized(*on, end_of(*on)));
            let anew =
                |cluster| self.kept.get(&cluster).map(|kept| kept[partition]).filter(|kept| *kept < i64::MAX);
            // The old end of a topic that was made anew cannot be asked for any more.
            let kind = if kind == Kind::Planned && anew(from).is_some() { Kind::Failover } else { kind };
            let exact = kind == Kind::Planned && self.without != Without::Hold;
            let end = BrokerOffset(if exact { end_of(from) } else { self.known[index(from)][partition] });
            let first = match (kind, self.without) {
                (Kind::Planned, _) | (Kind::Failover, Without::Room) => log.behind(end),
                (Kind::Doubt, rule) if rule != Without::Doubt => {
                    log.in_doubt(end, u32::try_from(3 * now).unwrap_or(u32::MAX))
                }
                _ => log.with_room(end),
            };
            let first =
                if keeps_places { first.max(log.behind(end).saturating_add(TABLE_ROOM)) } else { first };
            let mut rest = Vec::new();
            for cluster in &up {
                if !keeps_places && (passed.contains_key(cluster) || anew(*cluster).is_some()) {
                    let passed = passed.get(cluster).and_then(|passed| passed.get("t", number(partition)));
                    let passed = passed.filter(|_| self.without != Without::Passed);
                    let kept = anew(*cluster).filter(|_| self.without != Without::Anew);
                    let returned = Returned { end: end_of(*cluster), passed, kept };
                    rest.extend(log.late(*cluster, &returned, self.generation));
                } else {
                    let mut live = log.rest(*cluster, end_of(*cluster));
                    if self.without == Without::Rest {
                        live.from = live.end;
                    }
                    rest.push(live);
                }
            }
            let start = |cluster| clusters[index(cluster)].partitions[partition].start;
            let log = log.switched(&Switch { to, end, first, rest });
            self.logs[partition] = log.without_deleted(start);
        }
        for cluster in returned {
            self.clusters.take_in(cluster, self.generation);
        }
        if self.without == Without::Waiting {
            self.clusters.joining = None;
        }
        self.kept.retain(|cluster, _| !up.contains(cluster));
        self.clusters.home = to;
        self.store();
    }

    /// A cluster answers again. Its copy knows its own spans best; what is behind its present end will be other records.
    pub(super) fn returned(&mut self, cluster: ClusterId, clusters: &[Cluster]) {
        let ends: Vec<i64> = clusters[index(cluster)].partitions.iter().map(Partition::end).collect();
        if let Some(copy) = self.copies[index(cluster)].clone().filter(|_| self.without != Without::Copies) {
            for (partition, text) in copy.logs.iter().enumerate() {
                let Ok(copy) = text.parse::<Log>() else { continue };
                self.logs[partition] = self.logs[partition].merged(&copy, cluster, ends[partition]);
            }
        }
        self.known[index(cluster)].clone_from(&ends);
        let kept = self.kept.entry(cluster).or_insert_with(|| ends.clone());
        kept.iter_mut().zip(ends).for_each(|(kept, end)| *kept = end.min(*kept));
    }

    /// The topic was made anew on a cluster.
    pub(super) fn made_anew(&mut self, cluster: ClusterId, partition: usize) {
        let partitions = self.logs.len();
        self.kept.entry(cluster).or_insert_with(|| vec![i64::MAX; partitions])[partition] = 0;
    }
}
