//! Committed offsets, metadata and deletion of migrated topics. This edits what the other rules of a mesh get and answer.

use super::{
    Answers, Asked, Call, Next, Then, keep, migrated_settings as settings,
    table::{Begin, answered},
    uncommitted,
};
use crate::{
    log::{
        ClusterId, Position,
        migration::{Committed, Placement},
    },
    rules::commits::{self, ONE_GROUP, groups, is_all},
    snapshot::Migrated,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{collections::BTreeSet, sync::Arc};

const DELETE_TOPICS: ApiKey = ApiKey(20);
const DESCRIBE_TOPIC_PARTITIONS: ApiKey = ApiKey(75);
const POLICY_VIOLATION: i16 = 44;
const NOT_RETIRED: &str =
    "a topic of this request is still on a former cluster too: run `pointsman migrate retire` first";

/// Serves a request by its rule.
pub(super) fn serve(begin: Begin, asked: &Asked, request: Struct) -> Next {
    let Some(migrated) = asked.virtual_cluster.migrated().cloned() else { return begin(asked, request) };
    let has_former = |topic: Arc<str>| migrated.get(&topic).is_some_and(|of| of.former().next().is_some());
    let of = asked.clone();
    match asked.key {
        ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT if asked.names_migrated(&request) => {
            commit(begin, of, migrated, request)
        }
        ApiKey::OFFSET_FETCH
            if groups(&request).any(|group| is_all(group) || asked.names_migrated(group)) =>
        {
            // The control plane notes a migration only at its next tick.
            asked.state().note_placements(&migrated.placements, asked.now);
            let fallback = unavailable(asked, &request);
            let first = answered(begin, asked, request.clone(), fallback);
            first.and_then(move |answer| ask_former(of, migrated, request, answer))
        }
        ApiKey::METADATA | DESCRIBE_TOPIC_PARTITIONS => {
            begin(asked, request).map_answer(move |answer| of.with_shifted_epochs(answer))
        }
        settings::ALTER_CONFIGS | settings::INCREMENTAL_ALTER_CONFIGS
            if settings::reaches_former(&migrated, &request) =>
        {
            settings::alter(begin, of, migrated, request)
        }
        // What a former cluster has would come back.
        ApiKey::OFFSET_DELETE if names(asked, &request).any(has_former) => {
            Next::Answer(commits::refusal(request.array("Topics"), POLICY_VIOLATION))
        }
        DELETE_TOPICS if names(asked, &request).any(has_former) => {
            let named =
                request.array("TopicNames").iter().map(|name| Struct::new().with("Name", name.clone()));
            let topics = request.structs("Topics").cloned().chain(named);
            let refused = topics
                .map(|topic| topic.with("ErrorCode", POLICY_VIOLATION).with("ErrorMessage", NOT_RETIRED));
            Next::Answer(Struct::new().with("Responses", refused.collect::<Vec<_>>()))
        }
        _ => begin(asked, request),
    }
}

fn names<'a>(asked: &'a Asked, of: &'a Struct) -> impl Iterator<Item = Arc<str>> {
    let plain = of.array("TopicNames").iter().filter_map(Value::as_str).map(Arc::from);
    of.structs("Topics").filter_map(|topic| asked.name_of(topic, "Name")).chain(plain)
}

fn commit(begin: Begin, asked: Asked, migrated: Arc<Migrated>, mut request: Struct) -> Next {
    let (mut numbers, mut has_closed_siding) = (Vec::new(), false);
    let former: Vec<_> = request.structs("Topics").map(|topic| asked.releases_on(&request, topic)).collect();
    for (topic, former) in request.structs_mut("Topics").zip(former) {
        let Some(name) = asked.name_of(topic, "Name") else { continue };
        let Some(placement) = migrated.get(&name) else { continue };
        // A commit on a former cluster counts as one from before the migration.
        let earlier = former.map(|(on, _)| Placement {
            on,
            moves: placement.moves.saturating_sub(1),
            ..placement.clone()
        });
        let placement = earlier.as_ref().unwrap_or(placement);
        for partition in topic.structs_mut("Partitions") {
            let (index, number) = (partition.i32("PartitionIndex"), partition.int("CommittedOffset"));
            let log = migrated.placements.logs.get(&name, index).filter(|_| number >= 0);
            let metadata = placement.stamped(number, partition.str("CommittedMetadata"));
            let at = Position::from_client(number);
            has_closed_siding |= at.siding && log.is_some_and(|log| at.number < log.open().first);
            partition.set(
                "CommittedOffset",
                log.and_then(|log| log.committed_on(placement.on, at)).unwrap_or(number),
            );
            partition.set("CommittedMetadata", metadata);
            partition.set("CommittedLeaderEpoch", -1);
            numbers.push((name.clone(), index, number));
        }
    }
    let group = request.str("GroupId").to_owned();
    let home = asked.virtual_cluster.chain(asked.home_of(&group));
    if let Some(term) = home.active.as_ref().filter(|_| has_closed_siding) {
        // The chain of that siding gets no commits any more, so nobody would tell the member where to go on at its end.
        home.members.recall(&term.cluster.name, &group, request.str("MemberId"));
    }
    let fallback = commits::retry(request.array("Topics"));
    answered(begin, &asked, request, fallback).map_answer(move |answer| {
        if commits::partitions(&answer).all(|(_, partition)| partition.int("ErrorCode") == 0) {
            numbers
                .iter()
                .for_each(|(topic, index, number)| note(&asked, &migrated, &group, (topic, *index), *number));
        }
        answer
    })
}

/// Notes how far a group has read each cluster, for its lag.
fn note(asked: &Asked, migrated: &Migrated, group: &str, (topic, index): (&str, i32), number: i64) {
    let Some((placement, log)) = migrated.get(topic).zip(migrated.placements.logs.get(topic, index)) else {
        return;
    };
    let at = Position::from_client(number);
    for cluster in placement.holders.keys() {
        let chain = migrated.chain_of(*cluster).map(|chain| asked.virtual_cluster.chain(chain));
        let Some((chain, offset)) = chain.zip(log.unread_on(*cluster, at.number)) else { continue };
        if let Some((inner, own)) = migrated.one_log.inner_log(*cluster, topic, index) {
            // The present chain takes its own notes.
            for on in inner.clusters.live().filter(|_| *cluster != placement.on) {
                if let Some(offset) = own.unread_on(on, offset) {
                    inner.note(&chain.groups, group, (topic, index), on, offset);
                }
            }
        } else if let Some(term) = &chain.last {
            chain.groups.saw(group, topic, index, &term.cluster.name, term.since, offset);
        }
    }
}

/// An answer to OffsetFetch that clients retry.
fn unavailable(asked: &Asked, request: &Struct) -> Struct {
    let code = error::COORDINATOR_LOAD_IN_PROGRESS;
    let group =
        |of: &Struct| commits::failed_group(of.str("GroupId"), of.array("Topics"), code, asked.version);
    commits::of_groups(groups(request).map(group).collect())
}

/// Whether no former cluster can have a newer commit than this one of the present cluster.
fn is_newest(placement: &Placement, partition: &Struct) -> bool {
    let commit =
        placement.committed(placement.on, partition.int("CommittedOffset"), partition.str("Metadata"));
    partition.int("ErrorCode") != 0 || commit.is_some_and(|c| c.moves >= placement.moves)
}

/// What the request asks of the group with this number in the answer. Both have their groups in the same order.
fn asked_of(request: &Struct, number: usize) -> &Struct {
    request.array("Groups").get(number).and_then(Value::as_struct).unwrap_or(request)
}

/// Completes the answer of the present clusters with the commits that groups have made before a migration.
fn ask_former(asked: Asked, migrated: Arc<Migrated>, request: Struct, mut answer: Struct) -> Next {
    let (mut calls, mut called): (Vec<Call>, Vec<(usize, ClusterId)>) = (Vec::new(), Vec::new());
    for (number, reported) in
        groups(&answer).enumerate().filter(|(_, reported)| reported.int("ErrorCode") == 0)
    {
        let group = asked_of(&request, number);
        let in_doubt = reported.structs("Topics").filter_map(|topic| {
            let placement = migrated.get(&asked.name_of(topic, "Name")?)?;
            topic.structs("Partitions").any(|partition| !is_newest(placement, partition)).then_some(placement)
        });
        let all = migrated.placements.topics.values().take_while(|_| is_all(group));
        for cluster in in_doubt.chain(all).flat_map(Placement::former).collect::<BTreeSet<_>>() {
            let Some(chain) = migrated.chain_of(cluster) else { continue };
            let body = commits::fetch_all(group.str("GroupId"), request.bool("RequireStable"));
            calls.push(asked.call_api(chain, ApiKey::OFFSET_FETCH, ONE_GROUP, body));
            called.push((number, cluster));
        }
    }
    let then = move |answers: Answers| {
        let reported: Vec<&mut Struct> =
            if answer.has("Groups") { answer.structs_mut("Groups").collect() } else { vec![&mut answer] };
        for (number, reported) in
            reported.into_iter().enumerate().filter(|(_, reported)| reported.int("ErrorCode") == 0)
        {
            let from = called.partition_point(|(of, _)| *of < number);
            let former = called[from..].iter().zip(&answers[from..]).take_while(|((of, _), _)| *of == number);
            let former = former.filter_map(|((_, cluster), answer)| Some((*cluster, answer.as_ref()?)));
            let former =
                former.filter(|(_, answer)| matches!(answer.i16("ErrorCode"), 0 | error::GROUP_ID_NOT_FOUND));
            let merge = Merge {
                asked: &asked,
                migrated: &migrated,
                group: asked_of(&request, number),
                former: former.collect(),
            };
            if merge.complete(reported).is_none() {
                return Next::Answer(unavailable(&asked, &request));
            }
        }
        Next::Answer(answer)
    };
    Next::Ask(calls, Then::new(then))
}

/// The offsets of one group on former clusters.
struct Merge<'a> {
    asked: &'a Asked,
    migrated: &'a Migrated,
    /// In the request.
    group: &'a Struct,
    /// Those that have answered.
    former: Vec<(ClusterId, &'a Struct)>,
}

impl Merge<'_> {
    /// Puts the newest commit of each partition into an answer. `None`: one is not known.
    fn complete(&self, reported: &mut Struct) -> Option<()> {
        let all = is_all(self.group);
        if all {
            self.add_partitions(reported);
        }
        for topic in reported.structs_mut("Topics") {
            let Some(name) = self.asked.name_of(topic, "Name") else { continue };
            let Some(placement) = self.migrated.get(&name) else { continue };
            for partition in topic.structs_mut("Partitions").filter(|p| p.int("ErrorCode") == 0) {
                let newest = self.newest(&name, placement, partition)?;
                let (mut number, metadata) =
                    newest.map_or((-1, String::new()), |c| (c.number, c.metadata.to_owned()));
                let place = (&*name, partition.i32("PartitionIndex"));
                if !all {
                    self.forget_on_former(placement, place);
                }
                if number >= 0 {
                    note(self.asked, self.migrated, self.group.str("GroupId"), place, number);
                } else if !all {
                    number =
                        uncommitted::beginning(self.asked, self.migrated, self.group, place).unwrap_or(-1);
                }
                partition.set("CommittedOffset", number);
                partition.set("CommittedLeaderEpoch", -1);
                partition.set("Metadata", metadata);
            }
            keep(topic, "Partitions", |p| !all || p.int("CommittedOffset") >= 0 || p.int("ErrorCode") != 0);
        }
        keep(reported, "Topics", |topic| !all || !topic.array("Partitions").is_empty());
        Some(())
    }

    /// The group gets its position from the present chain. A classic member keeps it if the topic returns to a former one. Its commits there
    /// must not have the generation of a position that it received before, or an older commit on another cluster would count as the newest.
    fn forget_on_former(&self, placement: &Placement, place: (&str, i32)) {
        let former = placement.former().filter_map(|cluster| self.migrated.chain_of(cluster));
        for chain in former.map(|chain| self.asked.virtual_cluster.chain(chain)) {
            if chain.one_log.is_some() {
                chain.members.forget_positions(self.group.str("GroupId"), Some(place));
            }
        }
    }

    /// `None`: it is not known.
    fn newest<'a>(
        &'a self,
        topic: &str,
        placement: &Placement,
        present: &'a Struct,
    ) -> Option<Option<Committed<'a>>> {
        let mut newest = self.committed(topic, placement.on, present);
        for cluster in placement.former().filter(|_| !is_newest(placement, present)) {
            let (_, answer) = self.former.iter().find(|(of, _)| *of == cluster)?;
            let mut partitions =
                commits::partitions(answer).filter(|(name, _)| *name == topic).map(|(_, p)| p);
            match partitions.find(|p| p.int("PartitionIndex") == present.int("PartitionIndex")) {
                Some(found) if found.int("ErrorCode") != 0 => return None,
                Some(found) => {
                    newest = self
                        .committed(topic, cluster, found)
                        .into_iter()
                        .chain(newest)
                        .max_by_key(|c| (c.moves, c.number));
                }
                None => {}
            }
        }
        Some(newest)
    }

    fn committed<'a>(&self, topic: &str, cluster: ClusterId, found: &'a Struct) -> Option<Committed<'a>> {
        let (place, offset) = ((topic, found.i32("PartitionIndex")), found.int("CommittedOffset"));
        self.migrated.committed(place, cluster, offset, found.str("Metadata"))
    }

    /// Adds empty entries for partitions that only former clusters know.
    fn add_partitions(&self, reported: &mut Struct) {
        let of = &self.asked.virtual_cluster;
        let mut topics: Vec<Struct> = reported.structs("Topics").cloned().collect();
        for old in self.former.iter().flat_map(|(_, answer)| answer.structs("Topics")) {
            let name = old.str("Name");
            let chain = self.migrated.get(name).and_then(|placement| self.migrated.chain_of(placement.on));
            let Some(term) = chain.and_then(|chain| of.chain(chain).active.as_ref()) else { continue };
            let known =
                topics.iter().position(|topic| self.asked.name_of(topic, "Name").as_deref() == Some(name));
            let id = of.topic_ids.to_virtual(&term.cluster.name, name, uuid::Uuid::nil());
            let topic = known.map_or_else(
                || Struct::new().with("Name", name).with("TopicId", id.into_bytes()),
                |at| topics.remove(at),
            );
            let has: BTreeSet<i32> = commits::indexes(&topic).collect();
            let missing = old
                .structs("Partitions")
                // A chain that lacks a cluster says so for every partition, whether the group has committed it or not.
                .filter(|p| p.i16("ErrorCode") != error::COORDINATOR_LOAD_IN_PROGRESS)
                .map(|p| p.i32("PartitionIndex"))
                .filter(|index| !has.contains(index));
            let empty = missing.map(|index| commits::fetched(index, -1, ""));
            let partitions: Vec<Struct> = topic.structs("Partitions").cloned().chain(empty).collect();
            topics.push(topic.with("Partitions", partitions));
        }
        reported.set("Topics", topics);
    }
}
