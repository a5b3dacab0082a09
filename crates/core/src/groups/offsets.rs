//! Which groups were seen, and where each of them was on each cluster.
//!
//! A (group, partition) pair is seen when an OffsetCommit succeeds or an OffsetFetch finds an offset. On a cluster where such a
//! group has committed nothing yet it begins at the switch point; a group that was never seen begins by its own policy. For pairs that
//! are read before their first commit, see `uncommitted.rs`, and `beginnings.rs` with one log.

mod beginnings;
mod fetched;
mod former;
mod positions;
mod rebalances;
mod report;
mod saved;
mod sharing;
#[cfg(test)]
mod tests;
mod uncommitted;

use crate::{
    Now,
    cluster::LogOffsets,
    failover::SwitchPoint,
    fleet::facts::{Fact, Journal},
    limits,
    support::table::{self, Kind, Usage},
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub use fetched::Fetched;
pub use former::FormerCommit;
pub use positions::GroupPosition;
pub use report::{FirstUnread, Unread};
pub use saved::SavedGroups;

/// A group that has been inactive for so long is not waited for when its cluster is drained.
const LIVES: Duration = limits::LIVE_MEMBERS.unused;
/// For so long the copy of a commit may still be in flight between clusters that hold the same logs.
const LATELY: Duration = Duration::from_secs(60);
/// Groups that are worked on at a time while sessions wait.
const CHUNK: usize = 256;
/// Beginnings are kept, stored and shared as the switch points of a cluster whose name is this and the incarnation of the topic. They are
/// numbers of the log. If they hold on one cluster only, `@` and its name follow.
const LOG: &str = "log #";
/// A beginning under this name marks a topic that its group commits in transactions.
const PENDING: &str = "log #pending";

/// Where the groups of one virtual cluster are. Bounded by [`limits::GROUP_POSITIONS`]; beyond it those without any commit are forgotten,
/// and then those that were not seen for longest.
#[derive(Debug, Default)]
pub struct Groups {
    table: Mutex<Table>,
}

#[derive(Debug)]
struct Table {
    groups: table::Table<Box<str>, Group>,
    /// Members of classic groups that were recently active.
    members: table::Table<(Box<str>, Box<str>), ()>,
    /// Until when each group that is between two assignments is waited for.
    rebalances: BTreeMap<Box<str>, Now>,
    /// Client ids that look for their first offset in a partition.
    starts: table::Table<beginnings::Key, beginnings::Start>,
    /// The newest generation of the logs, and when it was first seen; `None`: no switch has changed a log.
    generation: Option<(u64, Now)>,
    /// (group, partition) pairs that were first seen in a stay of traffic on a cluster.
    sightings: u64,
    /// Beginnings that were new or lower, and that no other instance keeps.
    beginnings: u64,
    now: Now,
    /// Only in a fleet.
    journal: Option<Arc<Journal>>,
}

impl Default for Table {
    fn default() -> Self {
        // A group is inserted without topics, and must stay until it gets its first position.
        let groups = table::Table::new(Usage::of(Kind::GroupPositions))
            .preferring(|group: &Group| group.topics.is_empty() || group.has_commits());
        let members = table::Table::new(Usage::of(Kind::LiveMembers));
        let starts =
            table::Table::new(Usage::of(Kind::StartingClients)).preferring(beginnings::Start::has_groups);
        Self {
            groups,
            members,
            starts,
            rebalances: BTreeMap::new(),
            generation: None,
            sightings: 0,
            beginnings: 0,
            now: Now::ZERO,
            journal: None,
        }
    }
}

#[derive(Debug, Default)]
struct Group {
    seen: Now,
    /// When a member was last heard of, or a position changed. A tool that asks for the offsets counts only for `seen`.
    ran: Option<Now>,
    /// In a fleet: no [`Fact::Running`] is due before this time.
    share_at: Now,
    topics: HashMap<Arc<str>, Vec<OnCluster>>,
}

#[derive(Debug)]
struct OnCluster {
    cluster: Arc<str>,
    /// By partition.
    spots: Vec<Spot>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Spot {
    /// −1: none.
    offset: i64,
    /// Generation of the switch that had made the cluster active; 0: the group has not committed there, a switch point is
    /// kept for it.
    since: u64,
    /// When it was noted, in seconds from 1 on; 0: before a restart, or it is a switch point.
    noted: u32,
}

const NOWHERE: Spot = Spot { offset: -1, since: 0, noted: 0 };

/// What is known of a group at a partition, for a cluster on which it has no committed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Nothing: it is new.
    New,
    /// It was on other clusters only.
    Elsewhere,
    /// On this cluster it was, or should have begun, at this offset, in an earlier stay.
    Here(i64),
    /// It committed there since the cluster became active: then that offset expired or was deleted.
    Gone,
}

/// What a group has left unread of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backlog {
    /// Topic.
    pub topic: Arc<str>,
    /// The group that has most left.
    pub group: Box<str>,
    /// Records, by its committed offsets: an estimate.
    pub records: u64,
}

impl Groups {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says what time it is: old knowledge is given up by it.
    pub fn set_time(&self, now: Now) {
        let mut table = self.table();
        table.now = now;
        table.groups.at(now);
        table.members.at(now);
        table.starts.at(now);
        table.rebalances.retain(|_, until| now < *until);
    }

    /// How much is remembered of groups, of members, and of clients that start to read.
    pub fn usages(&self) -> [Arc<Usage>; 3] {
        let table = self.table();
        [table.groups.usage().clone(), table.members.usage().clone(), table.starts.usage().clone()]
    }

    /// A group committed this offset on a cluster, or was found to have. `since`: generation of the switch that made it active.
    pub fn saw(&self, group: &str, topic: &str, partition: i32, cluster: &Arc<str>, since: u64, offset: i64) {
        let mut table = self.table();
        table.share_commit((group, topic, partition), cluster, since, offset);
        table.set(group, topic, partition, cluster, since, offset);
    }

    /// A group has a pending offset in a transaction, which may yet be aborted. The first one of a pair says no more than that the
    /// group is there; from the second one on there is a commit near it.
    pub fn saw_pending(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        cluster: &Arc<str>,
        since: u64,
        offset: i64,
    ) {
        self.began((group, topic, 0), PENDING, 0);
        match self.place(group, topic, partition, cluster, since) {
            Place::Gone => self.saw(group, topic, partition, cluster, since, offset),
            // What it had committed there in an earlier stay is safe.
            Place::Here(_) if self.has_committed((group, topic, partition)) => {}
            Place::New | Place::Elsewhere | Place::Here(_) => {
                self.saw(group, topic, partition, cluster, since, 0);
            }
        }
    }

    /// Whether the offsets of a group may include [pending](Self::saw_pending) ones.
    pub(crate) fn has_had_pending(&self, group: &str, topic: &str) -> bool {
        let table = self.table();
        let clusters = table.groups.peek(group).and_then(|group| group.topics.get(topic));
        clusters.is_some_and(|all| all.iter().any(|on| *on.cluster == *PENDING))
    }

    /// A group, or a member of it that is known, shows signs of life.
    pub fn mark_seen(&self, group: &str, member: Option<&str>) {
        let mut table = self.table();
        let now = table.now;
        if let Some(known) = table.groups.get(group) {
            (known.seen, known.ran) = (now, Some(now));
        }
        table.share_running(group);
        if let Some(member) = member {
            table.members.get(&(group.into(), member.into()));
        }
    }

    /// A broker knows this member, which can be asked to join again.
    pub fn member_lives(&self, group: &str, member: &str) {
        self.table().members.insert((group.into(), member.into()), (), group.len() + member.len());
    }

    /// Whether this member of a classic group was recently active.
    pub fn has_member(&self, group: &str, member: &str) -> bool {
        let key: (Box<str>, Box<str>) = (group.into(), member.into());
        self.table().members.peek(&key).is_some()
    }

    /// A member has left, or waits to join again.
    pub fn member_gone(&self, group: &str, member: &str) {
        self.table().members.remove(&(group.into(), member.into()));
    }

    /// Members that were recently active and have not left.
    pub fn members(&self) -> usize {
        self.table().members.iter().count()
    }

    /// What is known of a group on a cluster that has no committed offset of it. `since`: as in [`saw`](Self::saw).
    pub fn place(&self, group: &str, topic: &str, partition: i32, cluster: &str, since: u64) -> Place {
        let Ok(index) = usize::try_from(partition) else { return Place::New };
        let table = self.table();
        let Some(clusters) = table.groups.peek(group).and_then(|g| g.topics.get(topic)) else {
            return Place::New;
        };
        let spot = |c: &OnCluster| c.spots.get(index).copied().filter(|s| s.offset >= 0);
        let here = clusters.iter().find(|c| *c.cluster == *cluster).and_then(spot);
        match here {
            Some(spot) if spot.since == since => Place::Gone,
            Some(spot) => Place::Here(spot.offset),
            None if clusters.iter().any(|c| c.is_cluster() && spot(c).is_some()) => Place::Elsewhere,
            None => Place::New,
        }
    }

    /// The offset that a group committed last, if that was lately, on another cluster and before the present stay: where clusters hold the
    /// same logs, the one that serves now may not have a copy of that commit yet. `since`: as in [`saw`](Self::saw).
    pub fn committed_lately(
        &self,
        group: &str,
        topic: &str,
        partition: i32,
        cluster: &str,
        since: u64,
    ) -> Option<i64> {
        let index = usize::try_from(partition).ok()?;
        let table = self.table();
        let clusters = table.groups.peek(group)?.topics.get(topic)?;
        let spots = clusters.iter().filter_map(|c| Some((&*c.cluster, c.spots.get(index)?)));
        let (at, last) = spots.filter(|(_, s)| s.offset >= 0).max_by_key(|(_, s)| s.since)?;
        let fresh = last.noted > 0 && Duration::from_secs(last.noted.into()) + LATELY >= table.now;
        (fresh && at != cluster && (1..since).contains(&last.since)).then_some(last.offset)
    }

    /// Keeps a switch point for every pair that was never on its cluster, so that one that comes only after a later switch
    /// still begins at the first. Sessions are served in between; this may take a while with many groups.
    pub fn keep(&self, point: &SwitchPoint) {
        let names: Vec<Box<str>> = self.table().groups.iter().map(|(name, _)| name.clone()).collect();
        for chunk in names.chunks(CHUNK) {
            let mut table = self.table();
            for name in chunk {
                table.keep(name, point);
            }
        }
    }

    /// Whether a group was seen.
    pub fn knows(&self, group: &str) -> bool {
        self.table().groups.peek(group).is_some()
    }

    /// A group was deleted: should it come again, it is new.
    pub fn forget(&self, group: &str) {
        let mut table = self.table();
        table.share(|| Fact::GroupDeleted(group.into()));
        table.groups.remove(group);
    }

    /// A group's offset of a partition was deleted.
    pub fn forget_partition(&self, group: &str, topic: &str, partition: i32) {
        let mut table = self.table();
        table.share(|| Fact::OffsetDeleted((group.into(), topic.into(), partition)));
        table.forget_partition(group, topic, partition);
    }

    /// What groups have left unread on a cluster before `ends`: by topic, of the group that has most. A group counts from its last commit
    /// there, one that never came from the switch point that is kept for it. A topic that no group was seen with is not there.
    pub fn backlog(&self, cluster: &str, ends: &LogOffsets, log: Option<FirstUnread<'_>>) -> Vec<Backlog> {
        let mut worst: BTreeMap<Arc<str>, Backlog> = BTreeMap::new();
        for chunk in self.names().chunks(CHUNK) {
            let table = self.table();
            for name in chunk {
                let Some(group) = table.groups.peek(name) else { continue };
                for topic in group.topics.keys() {
                    let Some(records) = table.unread((group, topic), cluster, ends, log) else { continue };
                    if worst.get(topic).is_none_or(|w| w.records < records) {
                        let found = Backlog { topic: topic.clone(), group: name.clone(), records };
                        worst.insert(topic.clone(), found);
                    }
                }
            }
        }
        worst.into_values().collect()
    }

    /// Records before `ends` that groups which were on a cluster since generation `since`, and have shown signs of life lately, have not
    /// committed.
    pub fn uncommitted(&self, cluster: &str, since: u64, ends: &LogOffsets) -> u64 {
        let mut records = 0;
        for chunk in self.names().chunks(CHUNK) {
            let table = self.table();
            let lives = |g: &&Group| g.seen + LIVES >= table.now;
            let groups = chunk.iter().filter_map(|name| table.groups.peek(name)).filter(lives);
            for (topic, clusters) in groups.flat_map(|g| &g.topics) {
                let here = clusters.iter().find(|c| *c.cluster == *cluster && c.was_here(since));
                records += here.and_then(|c| c.left(clusters, topic, ends)).unwrap_or(0);
            }
        }
        records
    }

    /// Rises when a group is seen at a partition for the first time in a stay of traffic on a cluster.
    pub fn sightings(&self) -> u64 {
        self.table().sightings
    }

    /// Rises when a group without a commit gets a beginning or a lower one. It stays 0 in a fleet, whose instances share beginnings.
    pub fn beginnings(&self) -> u64 {
        self.table().beginnings
    }

    /// Groups that are known.
    pub fn len(&self) -> usize {
        self.table().groups.len()
    }

    /// Whether no group is known.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Group {
    fn has_commits(&self) -> bool {
        self.topics.values().flatten().flat_map(|on| &on.spots).any(|spot| spot.is_commit())
    }
}

impl OnCluster {
    /// Whether it has offsets of a cluster, and not the beginnings in one log.
    fn is_cluster(&self) -> bool {
        !is_log(&self.cluster)
    }

    /// Whether the group itself was there since that generation.
    fn was_here(&self, since: u64) -> bool {
        self.spots.iter().any(|s| s.offset >= 0 && s.since >= since)
    }

    /// Records before `ends`; `None`: nothing is known of the group there. `clusters`: all of the topic.
    fn left(&self, clusters: &[Self], topic: &str, ends: &LogOffsets) -> Option<u64> {
        let of = |(partition, offset): (i32, i64)| {
            ends.get(topic, partition).and_then(|end| u64::try_from(end - offset).ok()).unwrap_or(0)
        };
        self.positions(clusters).map(of).reduce(u64::saturating_add)
    }
}

/// Whether a name stands for beginnings, and not for a cluster.
fn is_log(name: &str) -> bool {
    name.starts_with(LOG)
}

fn seconds(now: Now) -> u32 {
    u32::try_from(now.as_secs()).unwrap_or(u32::MAX)
}

/// What an entry of a topic on a cluster takes beside its spots.
const TOPIC_BYTES: usize = 200;

/// Bytes that the entry of a group points to.
fn heap(name: &str, group: &Group) -> usize {
    let on_cluster = |c: &OnCluster| TOPIC_BYTES + c.spots.len() * size_of::<Spot>();
    let topic = |(topic, clusters): (&Arc<str>, &Vec<OnCluster>)| {
        topic.len() + clusters.iter().map(on_cluster).sum::<usize>()
    };
    name.len() + group.topics.iter().map(topic).sum::<usize>()
}

impl Table {
    fn set(&mut self, group: &str, topic: &str, partition: i32, cluster: &Arc<str>, since: u64, offset: i64) {
        let noted = seconds(self.now).saturating_add(1);
        self.put(group, topic, partition, cluster, Spot { offset, since, noted });
    }

    fn put(&mut self, group: &str, topic: &str, partition: i32, cluster: &Arc<str>, spot: Spot) {
        let Ok(index) = usize::try_from(partition) else { return };
        if index >= limits::GROUP_PARTITIONS {
            return;
        }
        let now = self.now;
        if self.groups.get(group).is_none() {
            self.groups.insert(group.into(), Group::default(), group.len());
        }
        let Some(entry) = self.groups.get(group) else { return };
        entry.seen = now;
        if !entry.topics.contains_key(topic) {
            entry.topics.insert(topic.into(), Vec::new());
        }
        let Some(clusters) = entry.topics.get_mut(topic) else { return };
        let at = clusters.iter().position(|c| c.cluster == *cluster).unwrap_or_else(|| {
            clusters.push(OnCluster { cluster: cluster.clone(), spots: Vec::new() });
            clusters.len() - 1
        });
        let spots = &mut clusters[at].spots;
        let grows = spots.len() <= index;
        if grows {
            spots.resize(index + 1, NOWHERE);
        }
        let before = std::mem::replace(&mut spots[index], spot);
        if before.offset != spot.offset {
            entry.ran = Some(now);
        }
        let heap = grows.then(|| heap(group, entry));
        // An instance that starts later would keep the higher commit, and trust a checkpoint from before the reset.
        let is_reset = self.journal.is_some() && spot.offset < before.offset;
        self.sightings += u64::from(before.since != spot.since || before.offset < 0 || is_reset);
        if let Some(heap) = heap {
            self.groups.weigh(group, heap);
        }
    }

    fn forget_partition(&mut self, group: &str, topic: &str, partition: i32) {
        let Ok(index) = usize::try_from(partition) else { return };
        let Some(clusters) = self.groups.peek_mut(group).and_then(|g| g.topics.get_mut(topic)) else {
            return;
        };
        clusters.iter_mut().filter_map(|c| c.spots.get_mut(index)).for_each(|spot| *spot = NOWHERE);
    }

    fn keep(&mut self, name: &str, point: &SwitchPoint) {
        // A switch must not push out groups that nobody has seen since: what has no room begins at the newest switch point.
        let Some(known) = self.groups.peek(name).map(|group| heap(name, group)) else { return };
        if !self.groups.has_room(known) {
            return;
        }
        let Some(group) = self.groups.peek_mut(name) else { return };
        for (topic, clusters) in &mut group.topics {
            let partitions = clusters.iter().map(|c| c.spots.len()).max().unwrap_or(0);
            let seen = |index: usize| {
                clusters.iter().any(|c| c.is_cluster() && c.spots.get(index).is_some_and(|s| s.offset >= 0))
            };
            let here = clusters.iter().position(|c| c.cluster == point.cluster);
            let spot_here = |index: usize| here.and_then(|at| clusters[at].spots.get(index)).copied();
            let kept: Vec<Spot> = (0..partitions)
                .map(|index| match spot_here(index).filter(|s| s.offset >= 0) {
                    Some(spot) => spot,
                    None if seen(index) => {
                        let partition = i32::try_from(index).unwrap_or(i32::MAX);
                        Spot { offset: point.ends.get(topic, partition).unwrap_or(0), ..NOWHERE }
                    }
                    None => NOWHERE,
                })
                .collect();
            match here {
                Some(at) => clusters[at].spots = kept,
                None => clusters.push(OnCluster { cluster: point.cluster.clone(), spots: kept }),
            }
        }
        let heap = heap(name, group);
        self.groups.weigh(name, heap);
    }
}
