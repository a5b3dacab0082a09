//! OffsetFetch of migrated topics: a group that has not committed since the migration has its position on another chain.
//!
//! This is one step between the answers of the chain's own clusters and [`fetch`](super::fetch). It asks the other chains if it has to, and
//! edits those answers. Afterwards they look as if the group had always committed on this chain.

use super::{
    Next, Then, call, entries, has_only_copies, name_of,
    remembered::{self, Remembered},
};
use crate::{
    TopicPartition,
    limits::STANDBY_TIMEOUT,
    log::{
        ClusterId, Entry, Generation, Log, Position, Stamp,
        migration::{ChainCommits, Offsets},
    },
    rules::{
        Context,
        commits::{self, is_all},
        round::Answers,
    },
    snapshot::{Migrated, OneLog},
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The migrated topics of an OffsetFetch.
pub(super) struct Lookup {
    migrated: Arc<Migrated>,
    logs: Arc<OneLog>,
    /// The chain's own clusters that are asked, the active one first.
    own: Vec<ClusterId>,
    groups: Vec<Group>,
    requires_stable: bool,
}

/// A group of the request, and what clusters have of it.
struct Group {
    id: String,
    is_all: bool,
    topics: BTreeSet<Arc<str>>,
    /// The partitions of these topics on each cluster that has answered.
    stored: BTreeMap<ClusterId, BTreeMap<TopicPartition, Struct>>,
}

/// The entries of a partition on one chain, and what the client wrote with the newest.
#[derive(Default)]
struct Entries {
    all: Vec<(ClusterId, Entry)>,
    metadata: String,
    /// A shared cluster has an entry of the topic's present chain, which is another one.
    is_replaced: bool,
}

/// A cluster that may have the newest commit has not answered.
struct Unknown;

/// The migrated topics of a commit, or of one group of an OffsetFetch.
pub(super) fn topics(of: &Struct, logs: &OneLog, cx: &Context<'_>) -> BTreeSet<Arc<str>> {
    let all = logs.migrated.topics().take_while(|_| is_all(of)).map(|(topic, _)| topic.clone());
    let named = of.structs("Topics").filter_map(|topic| name_of(topic, cx));
    named.filter(|topic| logs.migrated.get(topic).is_some()).chain(all).collect()
}

/// The reachable clusters of the other chains of these topics.
pub(super) fn clusters<'a>(topics: impl Iterator<Item = &'a Arc<str>>, logs: &OneLog) -> BTreeSet<ClusterId> {
    let placements = topics.filter_map(|topic| logs.migrated.get(topic));
    let all = placements.flat_map(|of| of.holders.keys().chain(of.standbys.keys()));
    all.map(|cluster| cluster.foreign()).filter(|cluster| logs.is_reachable(*cluster)).collect()
}

/// Notes how far a group at this offset has read the other chains of a migrated topic, for its lag.
pub(super) fn note(own: &OneLog, pair: (&str, &str, i32), offset: i64, cx: &Context<'_>) {
    if let Some(migrated) = cx.virtual_cluster.migrated() {
        note_on(migrated, pair, offset, |holder| holder != own.migrated.id);
    }
}

fn note_on(
    migrated: &Migrated,
    (group, topic, index): (&str, &str, i32),
    offset: i64,
    counts: impl Fn(ClusterId) -> bool,
) {
    let holders = migrated.get(topic).filter(|_| offset >= 0).into_iter().flat_map(|of| of.holders.keys());
    for (chain, logs) in
        holders.filter(|holder| counts(**holder)).filter_map(|holder| migrated.holder(*holder))
    {
        let Some(log) = logs.logs.get(topic, index) else { continue };
        for cluster in logs.clusters.live().chain(logs.readable.iter().copied()) {
            if let Some(unread) = log.unread_on(cluster, Position::from_client(offset).number) {
                logs.note(&chain.groups, group, (topic, index), cluster, unread);
            }
        }
    }
}

impl Lookup {
    /// `None`: the request is about no migrated topic.
    pub(super) fn new(
        logs: &Arc<OneLog>,
        own: &[ClusterId],
        groups: &[Struct],
        request: &Struct,
        cx: &Context<'_>,
    ) -> Option<Self> {
        let migrated = cx.virtual_cluster.migrated()?.clone();
        let group = |of: &Struct| Group {
            id: of.str("GroupId").into(),
            is_all: is_all(of),
            topics: topics(of, logs, cx),
            stored: BTreeMap::new(),
        };
        let groups: Vec<Group> = groups.iter().map(group).collect();
        let (logs, own, requires_stable) = (logs.clone(), own.to_vec(), request.bool("RequireStable"));
        groups.iter().any(|group| !group.topics.is_empty()).then_some(Self {
            migrated,
            logs,
            own,
            groups,
            requires_stable,
        })
    }

    /// Takes the answers of the own clusters, by group and cluster, and passes them on.
    pub(super) fn before(self, next: Then) -> Then {
        Then::new(move |answers| self.ask(answers, next))
    }

    fn ask(mut self, mut own: Answers, next: Then) -> Next {
        for (group, answers) in self.groups.iter_mut().zip(own.chunks_mut(self.own.len())) {
            self.own.iter().zip(answers).for_each(|(cluster, answer)| group.take(*cluster, answer));
        }
        let (mut calls, mut called) = (Vec::new(), Vec::new());
        for (number, group) in self.groups.iter().enumerate() {
            let body = commits::of_groups(vec![commits::fetch_all(&group.id, self.requires_stable)]);
            for cluster in self.needed(group) {
                calls.push(call(cluster, &group.id, ApiKey::OFFSET_FETCH, body.clone(), STANDBY_TIMEOUT));
                called.push((number, cluster));
            }
        }
        let then = move |answers: Answers| {
            for ((number, cluster), mut answer) in called.into_iter().zip(answers) {
                self.groups[number].take(cluster, &mut answer);
            }
            for (group, answers) in self.groups.iter().zip(own.chunks_mut(self.own.len())) {
                if self.complete(group, answers).is_err()
                    && let Some(answer) = answered(&mut answers[0])
                {
                    answer.set("ErrorCode", error::COORDINATOR_LOAD_IN_PROGRESS);
                }
            }
            next.run(own)
        };
        Next::Ask(calls, Then::new(then))
    }

    /// The foreign clusters that may have a newer commit of a group.
    fn needed(&self, group: &Group) -> BTreeSet<ClusterId> {
        let own = self.own.iter().filter_map(|cluster| group.stored.get(cluster)).flat_map(BTreeMap::keys);
        let old =
            own.filter(|place| self.own_entries(group, place).is_ok_and(|own| !self.is_current(place, &own)));
        let unlisted = group.topics.iter().filter(|topic| self.lists_all(group, topic));
        clusters(old.map(|(topic, _)| topic).chain(unlisted), &self.logs)
    }

    /// Whether the answer has to list the partitions of a topic that only other chains know.
    fn lists_all(&self, group: &Group, topic: &str) -> bool {
        group.is_all && !self.logs.logs.has_left(topic)
    }

    /// Whether a cluster of another chain is silent that has more than a copy of this topic.
    fn lacks_answer(&self, group: &Group, topic: &str) -> bool {
        let Some(placement) = self.logs.migrated.get(topic) else { return false };
        let is_silent = |id: ClusterId| self.logs.is_reachable(id) && !group.stored.contains_key(&id);
        let is_copy = |cluster: ClusterId| {
            let (chain, _) = self.migrated.holder(placement.holder_of(cluster))?;
            let (logs, own, _) = self.migrated.place(topic, cluster)?;
            Some(!self.migrated.awaits_copies && has_only_copies(chain, own, logs.logs.of(topic)?.iter()))
        };
        let mut all = placement.holders.keys().chain(placement.standbys.keys());
        all.any(|cluster| is_silent(cluster.foreign()) && is_copy(*cluster) != Some(true))
    }

    fn is_current(&self, (topic, _): &TopicPartition, own: &Entries) -> bool {
        let moves = self.migrated.get(topic).map_or(0, |placement| placement.moves);
        own.all.iter().any(|(_, entry)| entry.moves() >= moves)
    }

    /// Puts the partitions of migrated topics back into the answers of the own clusters.
    fn complete(&self, group: &Group, answers: &mut [Option<Struct>]) -> Result<(), Unknown> {
        if group.topics.iter().any(|topic| self.lists_all(group, topic) && self.lacks_answer(group, topic)) {
            return Err(Unknown);
        }
        let places = group.stored.iter().flat_map(|(cluster, all)| {
            all.keys().filter(|(topic, _)| !cluster.is_foreign() || self.lists_all(group, topic))
        });
        for place in places.collect::<BTreeSet<_>>() {
            let newest = match self.own_entries(group, place).map(|own| self.newest(group, place, own)) {
                Ok(Err(Unknown)) if group.is_all && self.logs.logs.has_left(&place.0) => continue,
                Ok(newest) => Some(newest?),
                Err(Unknown) => None,
            };
            for (cluster, answer) in self.own.iter().zip(&mut *answers) {
                let partition = match &newest {
                    Some(newest) if group.is_all && newest.all.is_empty() => None,
                    Some(newest) => {
                        // An entry that stays as it is keeps its leader epoch.
                        let right = newest.partition(*cluster, place.1);
                        let same = group
                            .get(*cluster, place)
                            .filter(|stored| entries::read(stored) == entries::read(&right));
                        Some(right.with("CommittedLeaderEpoch", same.map_or(-1, entries::epoch)))
                    }
                    // The client gets the cluster's own error.
                    None => group.get(*cluster, place).cloned(),
                };
                if let Some((topics, partition)) =
                    answered(answer).and_then(|of| of.array_mut("Topics")).zip(partition)
                {
                    topics.push(
                        Struct::new().with("Name", &*place.0).with("Partitions", vec![partition]).into(),
                    );
                }
            }
        }
        Ok(())
    }

    fn own_entries(&self, group: &Group, place: &TopicPartition) -> Result<Entries, Unknown> {
        Entries::read(
            &self.logs,
            &group.id,
            place,
            self.own.iter().filter_map(|id| Some((*id, group.get(*id, place)?))),
        )
    }

    /// The entries that this chain would have if it had got the group's newest commit.
    fn newest(&self, group: &Group, place: &TopicPartition, mut found: Entries) -> Result<Entries, Unknown> {
        let ((topic, index), home) = ((&*place.0, place.1), self.logs.clusters.home);
        let commits = self.logs.commits(topic, index).ok_or(Unknown)?;
        let (is_current, mut last) = (self.is_current(place, &found), commits.last(&found.all));
        if !is_current && self.has_unsynced_commit(group, place, &commits) {
            return Ok(Entries::default());
        }
        let mut is_inherited = false;
        for holder in commits.placement.holders.keys().filter(|holder| **holder != commits.holder) {
            if let Some((chain, _)) = self.migrated.holder(*holder).filter(|_| !group.is_all) {
                // A classic member keeps its position if the topic returns there. It must not count as one of an old generation then.
                chain.members.forget_positions(&group.id, Some((topic, index)));
            }
            let other = if is_current { None } else { self.on_chain(group, place, *holder)? };
            if let Some(((moves, number), metadata)) = other.filter(|(other, _)| Some(*other) > last) {
                let entry = commits.exact(home, number, moves);
                // Nobody has passed over a cluster of this chain from there, so it speaks of all of them.
                let stamp = entry.stamp.map(|stamp| Stamp { generation: Generation::MAX, ..stamp });
                found = Entries { all: vec![(home, Entry { stamp, ..entry })], metadata, is_replaced: false };
                (last, is_inherited) = (Some((moves, number)), true);
            }
        }
        let Some((_, number @ 0..)) = last else { return Ok(Entries::default()) };
        note_on(&self.migrated, (&group.id, topic, index), number, |holder| {
            is_inherited || holder != commits.holder
        });
        Ok(found)
    }

    /// Whether a group has read records of this chain before it switched to a replica. Its checkpoint is newer than any other chain's commit.
    fn has_unsynced_commit(
        &self,
        group: &Group,
        (topic, index): &TopicPartition,
        commits: &ChainCommits<'_>,
    ) -> bool {
        let is_replica = commits.offsets == Offsets::Mirrored
            && commits.log.is_some_and(|log| log.own_spans().eq([log.open()]));
        let commit = || {
            let ((chain, _), active) =
                (self.migrated.holder(commits.holder)?, self.logs.term(self.logs.clusters.home)?);
            chain.groups.former_commit(&group.id, topic, *index, &active.cluster.name)
        };
        is_replica && commit().is_some_and(|commit| commit.offset > 0)
    }

    /// The group's commit on another chain: its moves and its number, and what the client wrote.
    fn on_chain(
        &self,
        group: &Group,
        place: &TopicPartition,
        holder: ClusterId,
    ) -> Result<Option<Found>, Unknown> {
        let ((topic, index), (chain, logs)) =
            ((&*place.0, place.1), self.migrated.holder(holder).ok_or(Unknown)?);
        let commits = logs.commits(topic, index).ok_or(Unknown)?;
        let stored = |cluster: ClusterId| {
            let (_, own, _) = self.migrated.place(topic, cluster)?;
            let found = group.stored.get(&cluster.foreign())?.get(place).cloned();
            let found = found.unwrap_or_else(|| commits::fetched(index, -1, ""));
            let copied = found.int("CommittedOffset");
            let replica = logs.term(own).filter(|_| commits.offsets == Offsets::Identical);
            let uncopied =
                replica.and_then(|term| chain.uncopied_commit(term, (&group.id, topic, index), copied));
            Some((own, found.with("CommittedOffset", uncopied.unwrap_or(copied))))
        };
        let answers: BTreeMap<ClusterId, Struct> =
            commits.placement.clusters_of(holder).filter_map(stored).collect();
        let Entries { all, metadata, is_replaced } =
            Entries::read(logs, &group.id, place, answers.iter().map(|(id, of)| (*id, of)))?;
        if is_replaced {
            return Err(Unknown);
        }
        let configured =
            commits.placement.clusters_of(holder).filter_map(|cluster| self.migrated.place(topic, cluster));
        let seen = (!all.is_empty(), configured.count() == answers.len());
        if commits.log.is_some_and(|log| !suffice(log, logs, &answers, seen)) {
            let is_left_out = !chain.is_live()
                || (!logs.is_whole() && logs.clusters.live().all(|id| answers.contains_key(&id)));
            if !matches!(commits.offsets, Offsets::Independent | Offsets::Mirrored) || !is_left_out {
                return Err(Unknown);
            }
            return match remembered::position(
                &self.migrated,
                (&group.id, topic, index),
                logs.topics.is_table(topic),
            ) {
                Remembered::AtLeast(number) => Ok(Some(((commits.moves(), number), metadata))),
                Remembered::NoCommit if all.is_empty() => Ok(None),
                Remembered::NoCommit | Remembered::InDoubt => Err(Unknown),
            };
        }
        let found = match logs.topics.is_table(topic) {
            // No group goes back in a compacted topic.
            true => commits.last(&all),
            false => commits.first_unread(&all, &logs.clusters, |cluster| logs.start(cluster, topic, index)),
        };
        Ok(found.map(|found| (found, metadata)))
    }
}

type Found = ((u32, i64), String);

/// Whether the clusters of a former chain that have `answered` are enough to know a group's commit. One that was active without a record is needed
/// while it is live, or if no other one knows the group. `are_all`: no cluster is missing.
fn suffice(
    log: &Log,
    logs: &OneLog,
    answered: &BTreeMap<ClusterId, Struct>,
    (is_known, are_all): (bool, bool),
) -> bool {
    let active = logs.terms.iter().map(|(id, _)| *id).filter(|id| log.end_on(*id).is_some());
    // A migration replaces a first span without records, so any cluster may have had it.
    if active.clone().next().is_none() && !is_known && !are_all {
        return false;
    }
    let needed = active.filter(|id| !is_known || logs.clusters.is_live(*id));
    log.holders().chain(needed).all(|cluster| answered.contains_key(&cluster))
}

/// The group in an answer, unless it has an error.
fn answered(answer: &mut Option<Struct>) -> Option<&mut Struct> {
    let answer = answer.as_mut()?;
    let group = if answer.has("Groups") { answer.structs_mut("Groups").next()? } else { answer };
    matches!(group.i16("ErrorCode"), 0 | error::GROUP_ID_NOT_FOUND).then_some(group)
}

impl Group {
    /// Takes its migrated topics out of the answer of a cluster.
    fn take(&mut self, cluster: ClusterId, answer: &mut Option<Struct>) {
        let Some(answer) = answered(answer) else { return };
        let stored = |(topic, partition): (&str, &Struct)| {
            Some(((self.topics.get(topic)?.clone(), partition.i32("PartitionIndex")), partition.clone()))
        };
        self.stored.insert(cluster, commits::partitions(answer).filter_map(stored).collect());
        let others = answer.structs("Topics").filter(|topic| !self.topics.contains(topic.str("Name")));
        answer.set("Topics", others.cloned().collect::<Vec<_>>());
    }

    fn get(&self, cluster: ClusterId, place: &TopicPartition) -> Option<&Struct> {
        self.stored.get(&cluster)?.get(place)
    }
}

impl Entries {
    /// Reads what the clusters of the chain with these `logs` have stored.
    fn read<'a>(
        logs: &OneLog,
        group: &str,
        (topic, index): &TopicPartition,
        stored: impl Iterator<Item = (ClusterId, &'a Struct)>,
    ) -> Result<Self, Unknown> {
        let (commits, mut found) = (logs.commits(topic, *index).ok_or(Unknown)?, Vec::new());
        let (corrections, mut is_replaced) = (logs.topics.corrections(group), false);
        for (cluster, partition) in stored {
            if partition.i16("ErrorCode") != 0 {
                return Err(Unknown);
            }
            let mut metadata = partition.str("Metadata").to_owned();
            let entry = commits.read(cluster, partition.int("CommittedOffset"), &mut metadata);
            let entry = entry.filter(|entry| !logs.topics.is_stale(topic, cluster, entry));
            match entry.and_then(|entry| logs.corrected(&corrections, (topic, *index), cluster, entry)) {
                Some(entry) if commits.placement.was_on(commits.holder, entry.moves()) => {
                    found.push(((cluster, entry), metadata));
                }
                Some(entry) => {
                    let is_shared = logs
                        .term(cluster)
                        .is_some_and(|on| logs.migrated.has_handed_over(topic, &on.cluster.name));
                    is_replaced |= is_shared && entry.moves() >= commits.placement.moves;
                }
                None => {}
            }
        }
        found.sort_by_key(|((_, entry), _)| {
            (entry.moves(), entry.stamp.map(|stamp| (stamp.generation, stamp.home)))
        });
        let (mut all, mut texts): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        ChainCommits::rank(&mut all);
        Ok(Self { all, metadata: texts.pop().unwrap_or_default(), is_replaced })
    }

    /// What a cluster would answer.
    fn partition(&self, cluster: ClusterId, index: i32) -> Struct {
        let Some((_, entry)) = self.all.iter().find(|(on, _)| *on == cluster) else {
            return commits::fetched(index, -1, "");
        };
        let mut metadata = self.metadata.clone();
        entry.stamp.inspect(|stamp| stamp.write(&mut metadata));
        commits::fetched(index, entry.offset, &metadata)
    }
}
