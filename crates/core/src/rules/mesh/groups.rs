//! Administration of groups. A group exists on each cluster whose topics it reads, and tools see it once.

use super::{Answers, Asked, NO_ROUTE, Next, Then, is_retriable, keep, lists, repeated::GroupEntries};
use crate::{snapshot::ChainIndex, support::error};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::collections::{BTreeMap, BTreeSet};

/// What each chain says of one group.
type Entries = Vec<(ChainIndex, Struct)>;

/// Filters apply after the merge: a group with members on one cluster is empty on those that only have its offsets.
pub(super) fn list(asked: &Asked, request: Struct) -> Next {
    lists::of_all_brokers(asked, Struct::new(), "Groups", move |mut answer| {
        let rank = |group: &Struct| (state_rank(group), group.str("ProtocolType").is_empty());
        if let Some(groups) = answer.array_mut("Groups") {
            groups.sort_by_key(|group| group.as_struct().map(rank));
        }
        lists::unique(&mut answer, "Groups", |group| group.str("GroupId").to_owned());
        for (filter, field) in [("StatesFilter", "GroupState"), ("TypesFilter", "GroupType")] {
            let words = request.array(filter).iter().filter_map(Value::as_str);
            let wanted: BTreeSet<String> = words.map(|word| word.trim().to_ascii_lowercase()).collect();
            let fits = |group: &Struct| wanted.contains(&group.str(field).to_ascii_lowercase());
            keep(&mut answer, "Groups", |group| wanted.is_empty() || fits(group));
        }
        answer
    })
}

/// The state with the lowest rank is that of the whole group.
fn state_rank(group: &Struct) -> u8 {
    match group.str("GroupState") {
        "Stable" => 1,
        "Empty" => 2,
        "Dead" => 3,
        _ => 0,
    }
}

/// Up to version 5 of DescribeGroups a group that does not exist has no error.
pub(super) fn is_dead(group: &Struct) -> bool {
    let code = group.i16("ErrorCode");
    code == error::GROUP_ID_NOT_FOUND || (code == 0 && group.str("GroupState") == "Dead")
}

fn failed(group: &str, code: i16) -> Struct {
    Struct::new().with("GroupId", group).with("ErrorCode", code)
}

fn names(request: &Struct, array: &str) -> Vec<String> {
    request.array(array).iter().filter_map(Value::as_str).map(Into::into).collect()
}

/// Sends each chain its request, and goes on with the elements of `array` in the answers, by group.
fn gather(
    asked: &Asked,
    requests: Vec<(ChainIndex, Struct)>,
    array: &'static str,
    then: impl FnOnce(&Asked, BTreeMap<String, Entries>) -> Next + Send + 'static,
) -> Next {
    let chains: Vec<ChainIndex> = requests.iter().map(|(chain, _)| *chain).collect();
    let calls = requests.into_iter().map(|(chain, request)| asked.call(chain, request)).collect();
    let asked = asked.clone();
    Next::Ask(calls, Then::new(move |answers| then(&asked, by_group(&chains, &answers, array))))
}

fn by_group(chains: &[ChainIndex], answers: &Answers, array: &str) -> BTreeMap<String, Entries> {
    let mut groups: BTreeMap<String, Entries> = BTreeMap::new();
    for (chain, answer) in chains.iter().zip(answers) {
        for group in answer.iter().flat_map(|answer| answer.structs(array)) {
            let entries = groups.entry(group.str("GroupId").into()).or_default();
            // A request may name a group twice.
            if entries.last().is_none_or(|(last, _)| last != chain) {
                entries.push((*chain, group.clone()));
            }
        }
    }
    groups
}

/// For each chain a request with those groups in `array` whose home it is, or is not.
fn requests(
    asked: &Asked,
    request: &Struct,
    array: &'static str,
    groups: &[String],
    at_home: bool,
) -> Vec<(ChainIndex, Struct)> {
    let of_chain = |chain: ChainIndex| {
        let own = groups.iter().filter(|group| (asked.home_of(group) == chain) == at_home);
        let own: Vec<Value> = own.map(|group| Value::from(&**group)).collect();
        (!own.is_empty()).then(|| (chain, request.clone().with(array, own)))
    };
    asked.chains().filter_map(of_chain).collect()
}

/// How an API asks the home chain of each group first, and then perhaps the others.
#[derive(Clone, Copy)]
struct HomeFirst {
    /// The arrays of the request and of the response.
    arrays: [&'static str; 2],
    /// Whether the other chains are asked after this entry of the home chain.
    goes_on: fn(&Struct) -> bool,
    /// Whether the second entry replaces the first.
    replaces: fn(&Struct, &Struct) -> bool,
}

impl HomeFirst {
    /// `refused`: entries of groups that are not in `groups`.
    fn ask(self, asked: &Asked, request: Struct, groups: Vec<String>, refused: Vec<Struct>) -> Next {
        let [named, results] = self.arrays;
        gather(asked, requests(asked, &request, named, &groups, true), results, move |asked, at_home| {
            let entry = |group: &String| match at_home.get(group).and_then(|entries| entries.first()) {
                Some((_, entry)) => entry.clone(),
                None => failed(group, error::COORDINATOR_NOT_AVAILABLE),
            };
            let mut entries: Vec<Struct> = groups.iter().map(entry).chain(refused).collect();
            let open = entries.iter().filter(|entry| (self.goes_on)(entry));
            let open: Vec<String> = open.map(|entry| entry.str("GroupId").into()).collect();
            gather(asked, requests(asked, &request, named, &open, false), results, move |_, elsewhere| {
                for entry in &mut entries {
                    for (_, other) in elsewhere.get(entry.str("GroupId")).into_iter().flatten() {
                        if (self.replaces)(entry, other) {
                            *entry = other.clone();
                        }
                    }
                }
                Next::Answer(Struct::new().with(results, entries))
            })
        })
    }
}

/// DescribeGroups and StreamsGroupDescribe. Other chains than its home know a group that has nothing but offsets.
pub(super) fn describe(asked: &Asked, request: Struct) -> Next {
    let named = if request.has("Groups") { "Groups" } else { "GroupIds" };
    let replaces =
        |entry: &Struct, other: &Struct| is_dead(entry) && other.int("ErrorCode") == 0 && !is_dead(other);
    let groups = names(&request, named);
    HomeFirst { arrays: [named, "Groups"], goes_on: is_dead, replaces }.ask(
        asked,
        request,
        groups,
        Vec::new(),
    )
}

/// Nothing is deleted until all coordinators answer: a client that retries a partial deletion would get the error that the group does not
/// exist.
pub(super) fn delete(asked: &Asked, request: Struct) -> Next {
    let describe = Struct::new().with("Groups", request.get("GroupsNames").clone());
    let chains: Vec<ChainIndex> = asked.chains().collect();
    let calls =
        chains.iter().map(|chain| asked.call_api(*chain, ApiKey(15), i16::MAX, describe.clone())).collect();
    let asked = asked.clone();
    Next::Ask(
        calls,
        Then::new(move |answers| delete_described(&asked, request, &by_group(&chains, &answers, "Groups"))),
    )
}

/// Offsets on other chains are deleted only if the home chain finds no members. A group is gone if some chain had it and none refuses.
fn delete_described(asked: &Asked, request: Struct, described: &BTreeMap<String, Entries>) -> Next {
    fn is_gone(group: &Struct) -> bool {
        matches!(group.i16("ErrorCode"), 0 | error::GROUP_ID_NOT_FOUND)
    }
    let (mut groups, mut refused) = (Vec::new(), Vec::new());
    for group in names(&request, "GroupsNames") {
        let is_unavailable = described
            .get(&group)
            .into_iter()
            .flatten()
            .any(|(_, entry)| is_retriable(entry.i16("ErrorCode")));
        if asked.state().members.has_live_member(&group, asked.now) {
            refused.push(failed(&group, error::NON_EMPTY_GROUP));
        } else if is_unavailable {
            refused.push(failed(&group, error::COORDINATOR_LOAD_IN_PROGRESS));
        } else {
            asked.note_outside_change(&group);
            groups.push(group);
        }
    }
    let replaces = |entry: &Struct, other: &Struct| is_gone(entry) && !is_dead(other);
    HomeFirst { arrays: ["GroupsNames", "Results"], goes_on: is_gone, replaces }
        .ask(asked, request, groups, refused)
}

/// The entries of the chains that have a group, or the entry with the error for the client.
fn existing(group: &str, entries: Option<&Entries>) -> Result<Entries, Struct> {
    let entries = entries.map_or(&[][..], Vec::as_slice);
    let found: Entries = entries.iter().filter(|(_, entry)| !is_dead(entry)).cloned().collect();
    match found.iter().find(|(_, entry)| entry.int("ErrorCode") != 0) {
        Some((_, entry)) if is_retriable(entry.i16("ErrorCode")) => {
            Err(failed(group, error::COORDINATOR_LOAD_IN_PROGRESS))
        }
        Some((_, entry)) => Err(entry.clone()),
        None if !found.is_empty() => Ok(found),
        None => Err(entries
            .first()
            .map_or_else(|| failed(group, error::COORDINATOR_NOT_AVAILABLE), |(_, dead)| dead.clone())),
    }
}

/// ConsumerGroupDescribe and ShareGroupDescribe: each member with what it has on all chains.
pub(super) fn describe_members(asked: &Asked, request: Struct) -> Next {
    let requests = asked.live_chains().map(|chain| (chain, request.clone())).collect();
    gather(asked, requests, "Groups", move |asked, found| {
        let describe = |group: &String| {
            existing(group, found.get(group)).map_or_else(|error| error, |entries| united(asked, entries))
        };
        let groups: Vec<Struct> = names(&request, "GroupIds").iter().map(describe).collect();
        Next::Answer(Struct::new().with("Groups", groups))
    })
}

fn united(asked: &Asked, mut entries: Entries) -> Struct {
    entries.sort_by_key(|(_, entry)| state_rank(entry));
    let mut members: BTreeMap<String, Struct> = BTreeMap::new();
    for (chain, entry) in &mut entries {
        for member in entry.structs_mut("Members") {
            hide_unrouted(asked, *chain, member);
            let known = members.entry(member.str("MemberId").into());
            known.and_modify(|known| add_member(known, member)).or_insert_with(|| member.clone());
        }
    }
    let mut entries = entries.into_iter().map(|(_, entry)| entry);
    let mut group = entries.next().unwrap_or_default();
    for entry in entries {
        add_epoch(&mut group, &entry, "GroupEpoch");
        add_epoch(&mut group, &entry, "AssignmentEpoch");
    }
    for (id, member) in &mut members {
        let known = asked.state().members.get(group.str("GroupId"), id);
        if let Some(known) = &known {
            member.set("MemberEpoch", known.epoch);
        }
        if let Some(subscription) =
            known.as_ref().map(|known| &known.subscription).filter(|s| s.regex().is_some())
        {
            let names: Vec<Value> = subscription.names.iter().map(|name| Value::from(&**name)).collect();
            member.set("SubscribedTopicNames", names);
            member.set("SubscribedTopicRegex", subscription.regex());
        }
    }
    group.with("Members", members.into_values().collect::<Vec<_>>())
}

const ASSIGNMENTS: [&str; 2] = ["Assignment", "TargetAssignment"];

/// Members that connect to a cluster directly may read any of its topics.
fn hide_unrouted(asked: &Asked, chain: ChainIndex, member: &mut Struct) {
    if let Some(names) = member.array_mut("SubscribedTopicNames") {
        names.retain(|name| name.as_str().is_some_and(|name| asked.virtual_cluster.serves(chain, name)));
    }
    for name in ASSIGNMENTS {
        if let Some(assignment) = member.get_mut(name).and_then(Value::as_struct_mut) {
            keep(assignment, "TopicPartitions", |topic| {
                asked.virtual_cluster.serves(chain, topic.str("TopicName"))
            });
        }
    }
}

fn add_member(member: &mut Struct, other: &Struct) {
    add_epoch(member, other, "MemberEpoch");
    append(member, other, "SubscribedTopicNames");
    for name in ASSIGNMENTS {
        if let Some((own, other)) =
            member.get_mut(name).and_then(Value::as_struct_mut).zip(other.nested(name))
        {
            append(own, other, "TopicPartitions");
        }
    }
}

/// A negative epoch is no count: a static member has left.
fn add_epoch(to: &mut Struct, from: &Struct, name: &'static str) {
    let (one, other) = (to.i32(name), from.i32(name));
    to.set(name, if one.min(other) < 0 { one.min(other) } else { one.saturating_add(other) });
}

fn append(to: &mut Struct, from: &Struct, array: &str) {
    if let Some(elements) = to.array_mut(array) {
        elements.extend_from_slice(from.array(array));
    }
}

/// DescribeShareGroupOffsets.
pub(super) fn share_offsets(asked: &Asked, request: Struct) -> Next {
    let of_chain = |chain: ChainIndex| {
        let mut request = request.clone();
        for group in request.structs_mut("Groups") {
            keep(group, "Topics", |topic| asked.shows(chain, topic.str("TopicName")));
        }
        asked.call(chain, request)
    };
    let (calls, asked) = (asked.live_chains().map(of_chain).collect(), asked.clone());
    let then = move |answers: Answers| {
        let entries = answers.iter().map(|answer| GroupEntries::of(answer.as_ref()));
        let mut entries: Vec<_> = asked.live_chains().zip(entries).collect();
        let mut describe = |wanted: &Struct| {
            let id = wanted.str("GroupId");
            let found: Entries =
                entries.iter_mut().filter_map(|(chain, of)| Some((*chain, of.take(id)?.clone()))).collect();
            let mut topics: Vec<Struct> =
                wanted.structs("Topics").filter_map(|topic| unserved(&asked, topic)).collect();
            for (chain, entry) in existing(id, Some(&found))? {
                topics.extend(
                    entry.structs("Topics").filter(|t| asked.shows(chain, t.str("TopicName"))).cloned(),
                );
            }
            Ok(failed(id, 0).with("Topics", topics))
        };
        let groups: Vec<Struct> =
            request.structs("Groups").map(|group| describe(group).unwrap_or_else(|error| error)).collect();
        Next::Answer(Struct::new().with("Groups", groups))
    };
    Next::Ask(calls, Then::new(then))
}

/// The entry of a topic that no chain was asked for.
fn unserved(asked: &Asked, topic: &Struct) -> Option<Struct> {
    let (code, text) = match asked.chain_of(topic, "TopicName") {
        None => (error::UNKNOWN_TOPIC_OR_PARTITION, NO_ROUTE),
        Some(chain) if asked.virtual_cluster.chain(chain).is_live() => return None,
        Some(_) => (error::COORDINATOR_NOT_AVAILABLE, super::NO_CLUSTER),
    };
    let entry = Struct::new()
        .with("StartOffset", -1)
        .with("LeaderEpoch", -1)
        .with("ErrorCode", code)
        .with("ErrorMessage", text);
    let partitions =
        topic.array("Partitions").iter().map(|index| entry.clone().with("PartitionIndex", index.clone()));
    Some(topic.clone().with("Partitions", partitions.collect::<Vec<_>>()))
}
