//! The offsets of groups. Each topic's offsets are on its own cluster, because a broker takes none for topics that it does not have.
//!
//! A member of a KIP-848 group commits on each chain with its epoch there. Members of a classic group are on the group's home chain only:
//!
//! ```text
//!  OffsetCommit ─▶ the home chain: its own topics, or a Heartbeat ─▶ other chains, as of nobody ─▶ a Heartbeat ─▶ answer
//!  OffsetFetch  ─▶ every chain that has one of the topics ─▶ answer
//!  OffsetDelete ─▶ the home chain: does the group have members? ─▶ every chain that has one of the topics ─▶ answer
//! ```
//!
//! Other chains do not know the members, so the home chain says whether a member may commit, before and after. A commit of a member that is
//! replaced meanwhile is answered with an error, though it is written: the group can go back by that, but never skips anything.

use super::{
    Answers, Asked, Call, Next, Then, groups::is_dead, is_retriable, join, keep, renewal,
    repeated::GroupEntries,
};
use crate::{
    groups::{
        cross_chain::member::{self, Committer},
        reset::UnfencedCommit,
        signature::Signature,
    },
    observe::signal::Signal,
    rules::{
        Side,
        commits::{self, ONE_GROUP, failed, is_all, refusal, retry, without_member},
        round::Target,
    },
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{collections::BTreeMap, sync::Arc};

/// Topics of a request by chain, and those without a route.
struct Shares {
    /// The home chain of the group.
    home_chain: ChainIndex,
    home: Vec<Value>,
    others: BTreeMap<usize, Vec<Value>>,
    unknown: Vec<Value>,
}

impl Shares {
    fn of(asked: &Asked, request: &Struct) -> Self {
        let home_chain = asked.home_of(request.str("GroupId"));
        let mut shares = Self { home_chain, home: Vec::new(), others: BTreeMap::new(), unknown: Vec::new() };
        for topic in request.array("Topics") {
            let chain = topic.as_struct().and_then(|topic| {
                asked.releases_on(request, topic).or_else(|| asked.chain_of(topic, "Name"))
            });
            match chain {
                Some(chain) if chain == home_chain => shares.home.push(topic.clone()),
                Some(chain) => shares.others.entry(chain.0).or_default().push(topic.clone()),
                None => shares.unknown.push(topic.clone()),
            }
        }
        shares
    }

    fn on(&self, chain: ChainIndex) -> &[Value] {
        if chain == self.home_chain {
            &self.home
        } else {
            self.others.get(&chain.0).map_or(&[], Vec::as_slice)
        }
    }

    fn is_home(&self) -> bool {
        self.others.is_empty() && self.unknown.is_empty()
    }
}

fn unknown(topics: &[Value]) -> Vec<Value> {
    let by_id = topics.iter().filter_map(Value::as_struct).any(|topic| topic.uuid("TopicId") != [0; 16]);
    failed(topics, if by_id { error::UNKNOWN_TOPIC_ID } else { error::UNKNOWN_TOPIC_OR_PARTITION })
}

/// The first error that is about the member, not about a partition.
fn member_error(answer: &Struct) -> Option<i16> {
    commits::partitions(answer)
        .map(|(_, partition)| partition.i16("ErrorCode"))
        .find(|code| is_about_member(*code))
}

fn is_about_member(code: i16) -> bool {
    matches!(
        code,
        error::COORDINATOR_LOAD_IN_PROGRESS
            | error::COORDINATOR_NOT_AVAILABLE
            | error::NOT_COORDINATOR
            | error::ILLEGAL_GENERATION
            | error::UNKNOWN_MEMBER_ID
            | error::REBALANCE_IN_PROGRESS
            | error::GROUP_AUTHORIZATION_FAILED
            | error::FENCED_INSTANCE_ID
            | error::FENCED_MEMBER_EPOCH
            | error::STALE_MEMBER_EPOCH
            | error::GROUP_ID_NOT_FOUND
    )
}

/// What a chain says of the topics that it was given, with errors that do not touch the membership.
fn softened(answer: Option<Struct>, topics: &[Value], as_member: bool) -> Struct {
    softened_to(
        answer,
        topics,
        if as_member { error::UNKNOWN_MEMBER_ID } else { error::INCONSISTENT_GROUP_PROTOCOL },
    )
}

/// The same with this error in the place of UNKNOWN_MEMBER_ID.
fn softened_to(answer: Option<Struct>, topics: &[Value], unknown_member: i16) -> Struct {
    let mut answer = answer.unwrap_or_else(|| retry(topics));
    for partition in answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")) {
        let code = match partition.i16("ErrorCode") {
            // Clients would look for another coordinator of their group.
            error::COORDINATOR_NOT_AVAILABLE | error::NOT_COORDINATOR => error::COORDINATOR_LOAD_IN_PROGRESS,
            error::UNKNOWN_MEMBER_ID => unknown_member,
            code => code,
        };
        partition.set("ErrorCode", code);
    }
    answer
}

/// The member of a request, to be asked for at the home chain. `None`: it is of nobody.
#[derive(Clone)]
pub(super) struct Member(Call);

impl Member {
    pub(super) fn of(asked: &Asked, request: &Struct) -> Option<Self> {
        let generation = "GenerationIdOrMemberEpoch";
        // Old versions have no generation.
        let has_generation = request.has(generation) && request.i32(generation) >= 0;
        let is_member = !request.str("MemberId").is_empty() || has_generation;
        let heartbeat = Struct::new()
            .with("GroupId", request.str("GroupId"))
            .with("GenerationId", request.i32(generation))
            .with("MemberId", request.str("MemberId"))
            .with("GroupInstanceId", request.get("GroupInstanceId").clone());
        let home = asked.home_of(request.str("GroupId"));
        is_member.then(|| Self(asked.call_api(home, ApiKey::HEARTBEAT, i16::MAX, heartbeat)))
    }

    /// Asks whether it is still a member of this generation, and continues with the error if not. During a rebalance members still commit.
    pub(super) fn check(self, next: impl FnOnce(Option<i16>) -> Next + Send + 'static) -> Next {
        self.0.then(|answer| {
            let code = answer.map_or(error::COORDINATOR_NOT_AVAILABLE, |answer| answer.i16("ErrorCode"));
            next(Some(code).filter(|code| !matches!(*code, 0 | error::REBALANCE_IN_PROGRESS)))
        })
    }
}

/// Whether this generation is marked (`session/groups/generation.rs`). The refusal of its heartbeat would look like a plain rebalance.
pub(super) fn is_marked(generation: i32) -> bool {
    generation < -1
}

/// Whether a member may have offsets of a former cluster: it has read topics of another chain before their consumers were moved, or it is
/// giving its partitions up. A heartbeat cannot tell, because Pointsman may answer it with REBALANCE_IN_PROGRESS.
pub(super) fn has_moved(asked: &Asked, request: &Struct) -> bool {
    let (group, member) = (request.str("GroupId"), request.str("MemberId"));
    let home_chain = asked.home_of(group);
    let home = asked.virtual_cluster.branch(home_chain);
    // After a crash a chain may not know that the group reads its topics.
    let since = request
        .structs("Topics")
        .filter_map(|topic| asked.chain_of(topic, "Name"))
        .filter(|chain| *chain != home_chain)
        .map(|chain| asked.virtual_cluster.chain(chain))
        .filter(|chain| !chain.keeps_positions())
        .map(|chain| chain.members.last_switch())
        .fold(home.moved_elsewhere(Some(group)), u64::max);
    let chain = home.home();
    // The home chain may be switching too.
    let Some(term) = chain.serving(Side::Consume).or(chain.last.as_ref()) else { return false };
    let (members, cluster) = (&chain.members, &term.cluster.name);
    (since > 0 && members.recall_older(cluster, group, member, since))
        || members.has_former_positions(cluster, group, member, since)
}

pub(super) fn commit(asked: &Asked, request: Struct) -> Next {
    let shares = Shares::of(asked, &request);
    if let Some(member) = asked.member(&request) {
        return commit_with_epochs(asked, &request, &shares, &member);
    }
    if request.str("MemberId").is_empty() {
        asked.note_outside_change(request.str("GroupId"));
    }
    // The home chain refuses all of it to a member that has to join again.
    if shares.is_home() || has_moved(asked, &request) {
        return Next::Pass(shares.home_chain);
    }
    if !renewal::admits(asked, &request) {
        return Next::Answer(retry(request.array("Topics")));
    }
    let Shares { home_chain, home, others, unknown: lacking } = shares;
    let (member, unrouted) = (Member::of(asked, &request), Struct::new().with("Topics", unknown(&lacking)));
    let in_flight = member.is_some().then(|| asked.state().unfenced.begin(request.str("GroupId")));
    let rest = Elsewhere { asked: asked.clone(), request, others, member, _in_flight: in_flight };
    if !home.is_empty() {
        return asked.call(home_chain, rest.request.clone().with("Topics", home.clone())).then(
            move |answer| {
                let code = answer.as_ref().map_or(Some(error::COORDINATOR_LOAD_IN_PROGRESS), member_error);
                rest.commit(code, vec![answer.unwrap_or_else(|| retry(&home)), unrouted])
            },
        );
    }
    let Some(member) = rest.member.clone().filter(|_| !rest.others.is_empty()) else {
        return rest.commit(None, vec![unrouted]);
    };
    let is_marked = is_marked(rest.request.i32("GenerationIdOrMemberEpoch"));
    member.check(move |code| {
        rest.commit(is_marked.then_some(error::REBALANCE_IN_PROGRESS).or(code), vec![unrouted])
    })
}

/// The part of a classic group's commit that is for other chains than its own.
struct Elsewhere {
    asked: Asked,
    request: Struct,
    others: BTreeMap<usize, Vec<Value>>,
    member: Option<Member>,
    _in_flight: Option<UnfencedCommit>,
}

impl Elsewhere {
    /// Commits as somebody who is no member, unless the home chain has refused the member. `done`: the answers for the other topics.
    fn commit(mut self, refused: Option<i16>, done: Vec<Struct>) -> Next {
        if refused.is_some() || self.others.is_empty() {
            return self.answer(refused, done, Vec::new());
        }
        let body = without_member(self.request.clone());
        let call = |(chain, topics): (&usize, &Vec<Value>)| {
            let mut call = self.asked.call(ChainIndex(*chain), body.clone().with("Topics", topics.clone()));
            if let Target::Branch(chain, hints) = &mut call.to {
                hints.signature = self.signature(*chain);
            }
            call
        };
        let calls = self.others.iter().map(call).collect();
        let then = move |written: Answers| match self.member.take() {
            Some(member) => member.check(move |refused| self.answer(refused, done, written)),
            None => self.answer(None, done, written),
        };
        Next::Ask(calls, Then::new(then))
    }

    /// `None`: the commit has no member, or that has joined on no cluster of this chain.
    fn signature(&self, chain: ChainIndex) -> Option<Arc<Signature>> {
        let (of, group) = (&self.asked.virtual_cluster, self.request.str("GroupId"));
        let home = of.chain(self.asked.home_of(group));
        let serving =
            home.serving(Side::Consume).filter(|_| self.member.is_some() && self.shares_cluster(chain))?;
        let joined = home.members.joined_on(&serving.cluster.name, group, self.request.str("MemberId"));
        let cluster = joined.map_or_else(|| serving.cluster.name.clone(), |(cluster, _)| cluster);
        of.chain(chain).has(&cluster).then(|| Arc::new(Signature::new(&cluster, &self.request)))
    }

    fn shares_cluster(&self, chain: ChainIndex) -> bool {
        let of = &self.asked.virtual_cluster;
        let home = of.chain(self.asked.home_of(self.request.str("GroupId")));
        home.clusters.iter().any(|cluster| of.chain(chain).has(&cluster.name))
    }

    /// The error for a commit that a chain has refused because the group has members there.
    fn occupied(&self, chain: ChainIndex) -> i16 {
        match (self.shares_cluster(chain), self.request.str("MemberId")) {
            (false, _) => error::INCONSISTENT_GROUP_PROTOCOL,
            (true, "") => error::UNKNOWN_MEMBER_ID,
            // They are stale, and time out.
            (true, _) => error::COORDINATOR_LOAD_IN_PROGRESS,
        }
    }

    fn answer(&self, refused: Option<i16>, mut done: Vec<Struct>, written: Answers) -> Next {
        let others = self.others.values();
        match refused {
            Some(code) => done.extend(others.map(|topics| refusal(topics, code))),
            None => done.extend(self.others.iter().zip(written).map(|((chain, topics), answer)| {
                softened_to(answer, topics, self.occupied(ChainIndex(*chain)))
            })),
        }
        Next::Answer(join(done, "Topics"))
    }
}

/// The commit of a member of a KIP-848 group. Each coordinator checks the epoch itself.
fn commit_with_epochs(asked: &Asked, request: &Struct, shares: &Shares, member: &member::Member) -> Next {
    let (mut calls, mut called, mut answered) = (Vec::new(), Vec::new(), unknown(&shares.unknown));
    let mut dropped = None;
    for chain in asked.chains().filter(|chain| !shares.on(*chain).is_empty()) {
        let (topics, committer) =
            (shares.on(chain), member.committer(chain, request.i32("GenerationIdOrMemberEpoch")));
        match as_committer(request, committer) {
            Ok(body) => {
                calls.push(asked.call(chain, body.with("Topics", topics.to_vec())));
                called.push((topics.to_vec(), committer != Committer::Outsider));
            }
            // These offsets are dropped. The client takes its lost partitions for revoked ones, and if the commit in its
            // `onPartitionsRevoked` failed, the Java client would never release them.
            Err(_) if committer == Committer::Releasing => {
                answered.extend(failed(topics, 0));
                let (virtual_cluster, group) =
                    (asked.virtual_cluster.name.clone(), request.str("GroupId").into());
                dropped = Some(Box::new(Signal::CommitDropped { virtual_cluster, group }));
            }
            Err(code) => answered.extend(failed(topics, code)),
        }
    }
    let then = move |answers: Answers| {
        let written = answers
            .into_iter()
            .zip(called)
            .map(|(answer, (topics, as_member))| softened(answer, &topics, as_member));
        let answer = join(written.chain([Struct::new().with("Topics", answered)]), "Topics");
        match dropped {
            Some(why) => Next::Refuse(answer, why),
            None => Next::Answer(answer),
        }
    };
    Next::Ask(calls, Then::new(then))
}

/// An OffsetCommit or TxnOffsetCommit as a chain gets it, or the error for the client.
pub(super) fn as_committer(request: &Struct, committer: Committer) -> Result<Struct, i16> {
    match committer {
        Committer::Member(epoch) => Ok(request.clone().with("GenerationIdOrMemberEpoch", epoch)),
        Committer::Outsider => Ok(without_member(request.clone())),
        Committer::Stale => Err(error::STALE_MEMBER_EPOCH),
        Committer::Releasing | Committer::Unknown => Err(error::UNKNOWN_MEMBER_ID),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the table has one type of functions")]
pub(super) fn fetch(asked: &Asked, request: Struct) -> Next {
    let groups: Vec<Struct> = commits::groups(&request).cloned().collect();
    let shares: Vec<Shares> = groups.iter().map(|group| Shares::of(asked, group)).collect();
    if let ([group], [shares]) = (&groups[..], &shares[..])
        && shares.is_home()
        && !is_all(group)
        && group.str("MemberId").is_empty()
    {
        return Next::Pass(shares.home_chain);
    }
    let (mut calls, mut called) = (Vec::new(), Vec::new());
    for chain in asked.chains() {
        let mut wanted = Vec::new();
        for (group, shares) in groups.iter().zip(&shares) {
            let topics = match shares.on(chain) {
                _ if is_all(group) => Value::Null,
                [] => continue,
                topics => Value::from(topics.to_vec()),
            };
            // A virtual epoch means nothing to a coordinator, and reading needs no fence.
            wanted.push(
                group.clone().with("Topics", topics).with("MemberId", Value::Null).with("MemberEpoch", -1),
            );
        }
        if wanted.is_empty() {
            continue;
        }
        let body = match asked.version {
            ..=ONE_GROUP => wanted.swap_remove(0),
            _ => request.clone().with("Groups", wanted),
        };
        calls.push(asked.call(chain, body));
        called.push(chain);
    }
    let asked = asked.clone();
    let then = move |answers: Answers| {
        let mut answers: Vec<(ChainIndex, Option<Struct>)> = called.into_iter().zip(answers).collect();
        for (chain, answer) in &mut answers {
            let shown = |topic: &Struct| asked.chain_of(topic, "Name") == Some(*chain);
            if let Some(answer) = answer {
                keep(answer, "Topics", shown);
                answer.structs_mut("Groups").for_each(|group| keep(group, "Topics", shown));
            }
        }
        Next::Answer(fetched(&asked, &groups, &shares, &answers))
    };
    if calls.is_empty() { then(Vec::new()) } else { Next::Ask(calls, Then::new(then)) }
}

/// One answer for each group. It waits for all chains that it names topics of.
fn fetched(
    asked: &Asked,
    groups: &[Struct],
    shares: &[Shares],
    answers: &[(ChainIndex, Option<Struct>)],
) -> Struct {
    let mut entries: Vec<_> = answers.iter().map(|(_, answer)| GroupEntries::of(answer.as_ref())).collect();
    let mut one = |group: &Struct, shares: &Shares| {
        let (id, all) = (group.str("GroupId"), is_all(group));
        let (mut topics, mut code) = (unknown(&shares.unknown), 0);
        for ((chain, answer), entries) in answers.iter().zip(&mut entries) {
            if !all && shares.on(*chain).is_empty() {
                continue;
            }
            // A list of all offsets leaves out chains without a cluster.
            let is_needed = !all || asked.virtual_cluster.chain(*chain).is_live();
            let reported = if asked.version <= ONE_GROUP { answer.as_ref() } else { entries.take(id) };
            match reported {
                Some(reported) if reported.int("ErrorCode") == 0 => {
                    topics.extend_from_slice(reported.array("Topics"));
                }
                // The group has committed nothing there.
                Some(reported) if reported.i16("ErrorCode") == error::GROUP_ID_NOT_FOUND && all => {}
                _ if !is_needed => {}
                Some(reported) if !is_retriable(reported.i16("ErrorCode")) => {
                    code = reported.i16("ErrorCode");
                }
                _ => code = error::COORDINATOR_LOAD_IN_PROGRESS,
            }
        }
        if code != 0 {
            return commits::failed_group(id, group.array("Topics"), code, asked.version);
        }
        Struct::new().with("GroupId", id).with("Topics", topics).with("ErrorCode", code)
    };
    let mut reported: Vec<Struct> =
        groups.iter().zip(shares).map(|(group, shares)| one(group, shares)).collect();
    match asked.version {
        ..=ONE_GROUP => reported.swap_remove(0),
        _ => Struct::new().with("Groups", reported),
    }
}

pub(super) fn delete(asked: &Asked, request: Struct) -> Next {
    let shares = Shares::of(asked, &request);
    if shares.is_home() {
        return Next::Pass(shares.home_chain);
    }
    asked.note_outside_change(request.str("GroupId"));
    let describe = Struct::new().with("Groups", vec![Value::from(request.str("GroupId"))]);
    let call = asked.call_api(shares.home_chain, ApiKey(15), i16::MAX, describe);
    let asked = asked.clone();
    call.then(move |answer| delete_offsets(&asked, &request, shares, answer.as_ref()))
}

fn delete_offsets(asked: &Asked, request: &Struct, shares: Shares, described: Option<&Struct>) -> Next {
    let group = described.and_then(|answer| answer.structs("Groups").next());
    let Some(group) = group.filter(|group| group.int("ErrorCode") == 0 || is_dead(group)) else {
        let code = group.map_or(error::COORDINATOR_NOT_AVAILABLE, |group| group.i16("ErrorCode"));
        return Next::Answer(Struct::new().with("ErrorCode", code));
    };
    let is_at_home = !is_dead(group);
    let mut topics = unknown(&shares.unknown);
    let mut wanted: Vec<(ChainIndex, Vec<Value>)> = Vec::new();
    if !shares.home.is_empty() {
        wanted.push((shares.home_chain, shares.home));
    }
    for (chain, theirs) in shares.others {
        let is_read = |topic: &Value| topic.as_struct().is_some_and(|topic| reads(group, topic.str("Name")));
        let (read, theirs): (Vec<Value>, _) = theirs.into_iter().partition(is_read);
        topics.extend(failed(&read, error::GROUP_SUBSCRIBED_TO_TOPIC));
        if !theirs.is_empty() {
            wanted.push((ChainIndex(chain), theirs));
        }
    }
    if wanted.is_empty() {
        return Next::Answer(Struct::new().with("Topics", topics));
    }
    let call = |(chain, theirs): &(ChainIndex, Vec<Value>)| {
        asked.call(*chain, request.clone().with("Topics", theirs.clone()))
    };
    let calls = wanted.iter().map(call).collect();
    Next::Ask(
        calls,
        Then::new(move |answers| {
            let mut found = is_at_home;
            for (answer, (_, theirs)) in answers.into_iter().zip(&wanted) {
                let code = answer.as_ref().map_or(error::COORDINATOR_NOT_AVAILABLE, |a| a.i16("ErrorCode"));
                found |= code != error::GROUP_ID_NOT_FOUND;
                match answer {
                    _ if is_retriable(code) => return Next::Answer(Struct::new().with("ErrorCode", code)),
                    Some(answer) if code == 0 => topics.extend_from_slice(answer.array("Topics")),
                    // There is nothing to delete.
                    _ if code == error::GROUP_ID_NOT_FOUND => topics.extend(failed(theirs, 0)),
                    _ => topics.extend(failed(theirs, code)),
                }
            }
            let code = if found { 0 } else { error::GROUP_ID_NOT_FOUND };
            Next::Answer(Struct::new().with("ErrorCode", code).with("Topics", topics))
        }),
    )
}

/// Whether a member of a described classic group may subscribe to a topic. A subscription has each name behind its length; during a
/// rebalance none is described.
fn reads(group: &Struct, topic: &str) -> bool {
    let name = [&u16::try_from(topic.len()).unwrap_or(0).to_be_bytes(), topic.as_bytes()].concat();
    group.structs("Members").any(|member| {
        let subscription = member.bytes("MemberMetadata").filter(|bytes| !bytes.is_empty());
        subscription.is_none_or(|bytes| bytes.windows(name.len()).any(|window| window == name))
    })
}
