//! Heartbeats of KIP-848 groups and share groups. The member joins the group on every chain that has a subscribed topic, under the same ids.
//! Each coordinator assigns its own partitions, and the client sees the union.
//!
//! | a coordinator answers | the client sees |
//! | --- | --- |
//! | nothing, or that it is loading or has moved | no change |
//! | that the member is unknown or fenced | an assignment without this chain's partitions. When it has released them, the member joins again. If no other chain knows it either: that it is fenced |
//! | another error | that error |
//!
//! Coordinators always get full requests, so a lost request or response needs no recovery.

use super::{Answers, Asked, Call, Next, Then, by_topic_id, is_retriable, partitions_by_id};
use crate::{
    access::acl::Operation,
    groups::{
        cross_chain::{
            member::{Member, Partitions},
            subscription::{SearchError, Source},
        },
        members::Place,
    },
    limits,
    rules::Side,
    snapshot::ChainIndex,
    support::{error, work::Work},
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use uuid::Uuid;

const JOIN: i32 = 0;
const LEAVE: i32 = -1;
/// A static member leaves, and its partitions wait for it.
const LEAVE_STATIC: i32 = -2;
/// The heartbeat interval while a membership is missing or in doubt.
const RETRY_MS: i32 = 500;
/// The heartbeat interval if no coordinator gives one: Kafka's default.
const DEFAULT_MS: i32 = 5_000;

/// One heartbeat of a client. The member is stored when the heartbeat is answered.
struct Heartbeat {
    asked: Asked,
    request: Struct,
    member: Member,
    /// The client joins, or may have missed a response.
    needs_assignment: bool,
    /// The client may be validating positions, which its commits omit (`session/groups/reconciliation.rs`).
    may_validate: bool,
    interval_ms: Option<i32>,
    throttle_ms: i64,
    /// An error for the client.
    failure: Option<Struct>,
}

pub(super) fn heartbeat(asked: &Asked, mut request: Struct) -> Next {
    let epoch = request.i32("MemberEpoch");
    if epoch == JOIN && asked.version == 0 && request.str("MemberId").is_empty() {
        // Before KIP-1082 each coordinator would choose another id.
        let unique = format!("{} {}", asked.connection, asked.now.as_nanos());
        request.set("MemberId", Uuid::new_v5(&Uuid::NAMESPACE_OID, unique.as_bytes()).to_string());
    }
    if request.str("GroupId").is_empty() || request.str("MemberId").is_empty() {
        return refused(error::INVALID_REQUEST, "GroupId and MemberId must not be empty");
    }
    if epoch == JOIN && asked.state().idle_offsets.has_live_member(request.str("GroupId"), asked.now) {
        return refused(
            error::COORDINATOR_LOAD_IN_PROGRESS,
            "the group has classic members: in a mesh they have to stop first",
        );
    }
    if let Some(refusal) = refusal_if_full(asked, &request) {
        return Next::Answer(refusal);
    }
    let known = asked.member(&request);
    let member = match known {
        _ if epoch < JOIN => return leave(asked, request, known.as_deref()),
        _ if epoch == JOIN && known.as_deref().is_none_or(Member::has_lost_all) => {
            // It has released everything, so other members need not wait for it.
            asked.state().members.set(request.str("GroupId"), request.str("MemberId"), None, asked.now);
            Member::default()
        }
        _ if epoch == JOIN => Member::default(),
        Some(member) if member.accepts(epoch) => Member::clone(&member),
        _ => {
            return refused(
                error::FENCED_MEMBER_EPOCH,
                "Pointsman does not know this member epoch: join again",
            );
        }
    };
    let is_full =
        ["SubscribedTopicNames", "SubscribedTopicRegex"].iter().any(|name| !request.get(name).is_null());
    let needs_assignment = is_full || epoch == JOIN || epoch != member.epoch;
    let asked = asked.clone();
    Heartbeat {
        asked,
        request,
        member,
        needs_assignment,
        may_validate: false,
        interval_ms: None,
        throttle_ms: 0,
        failure: None,
    }
    .begin()
}

/// A chain that misses the request removes the member when its session times out.
fn leave(asked: &Asked, request: Struct, member: Option<&Member>) -> Next {
    let request = ["SubscribedTopicNames", "SubscribedTopicRegex", "TopicPartitions"]
        .into_iter()
        .fold(request, |request, name| request.with(name, Value::Null));
    let chains =
        asked.live_chains().filter(|chain| member.is_none_or(|member| member.chains.contains_key(chain)));
    let (calls, asked) = (chains.map(|chain| asked.call(chain, request.clone())).collect(), asked.clone());
    let then = move |answers: Answers| {
        let is_refusal =
            |answer: &Struct| answer.int("ErrorCode") != 0 && !is_retriable(answer.i16("ErrorCode"));
        if let Some(refusal) = answers.into_iter().flatten().find(is_refusal) {
            return Next::Answer(refusal);
        }
        let id = request.str("MemberId");
        asked.state().members.set(request.str("GroupId"), id, None, asked.now);
        Next::Answer(Struct::new().with("MemberId", id).with("MemberEpoch", request.i32("MemberEpoch")))
    };
    Next::Ask(calls, Then::new(then))
}

/// Each coordinator limits only the members that it knows.
fn refusal_if_full(asked: &Asked, request: &Struct) -> Option<Struct> {
    let is_full = request.i32("MemberEpoch") == JOIN
        && asked.state().members.is_full(request.str("GroupId"), request.str("MemberId"), asked.now);
    is_full.then(|| {
        let text = format!("a group in a mesh may have {} members at most", limits::MESH_GROUP_MEMBERS);
        Struct::new().with("ErrorCode", error::GROUP_MAX_SIZE_REACHED).with("ErrorMessage", text)
    })
}

fn refused(code: i16, text: &str) -> Next {
    Next::Answer(Struct::new().with("ErrorCode", code).with("ErrorMessage", text))
}

impl Heartbeat {
    fn begin(mut self) -> Next {
        self.read_request();
        let asked = &self.asked;
        let source = |index: ChainIndex| {
            let chain = asked.virtual_cluster.chain(index);
            let term = chain.serving(Side::Consume).or(chain.last.as_ref())?;
            Some((index, term.since, term.cluster.topology.load()))
        };
        let sources: Vec<Source> = asked.chains().filter_map(source).collect();
        if !self.member.subscription.needs_search(&sources) {
            return self.subscribe();
        }
        Next::Work(Work::new(move |is_overdue| {
            let searched = self.member.subscription.search(&sources, is_overdue);
            Then::new(move |_| match searched {
                Ok(()) => self.subscribe(),
                Err(why @ SearchError::Invalid(_)) => {
                    refused(error::INVALID_REGULAR_EXPRESSION, &why.to_string())
                }
                // A busy host may be the cause, so the client retries.
                Err(why @ SearchError::Overdue) => {
                    refused(error::COORDINATOR_LOAD_IN_PROGRESS, &why.to_string())
                }
            })
        }))
    }

    fn subscribe(mut self) -> Next {
        let mut topics = self.topics();
        self.may_validate = self.has_new_epochs(&topics);
        self.await_release(&mut topics);
        self.member.subscribe(topics);
        if self.member.is_overdue(self.asked.now) {
            return refused(
                error::FENCED_MEMBER_EPOCH,
                "the member did not release revoked partitions in time",
            );
        }
        let chains: Vec<ChainIndex> = self.member.chains.keys().copied().collect();
        let calls = chains.into_iter().filter_map(|chain| self.plan(chain)).collect();
        self.send(calls, true)
    }

    /// Null and -1 mean that a field is unchanged.
    fn read_request(&mut self) {
        let Self { asked, request, member, .. } = self;
        (member.confirmed_epoch, member.last_heartbeat) = (request.i32("MemberEpoch"), asked.now);
        member.rack = request.opt_str("RackId").map(Into::into).or(member.rack.take());
        member.assignor = request.opt_str("ServerAssignor").map(Into::into).or(member.assignor.take());
        if request.get("RebalanceTimeoutMs").as_int().is_some_and(|ms| ms != -1) {
            member.rebalance_timeout_ms = Some(request.i32("RebalanceTimeoutMs"));
        }
        if let Value::Array(names) = request.get("SubscribedTopicNames") {
            member.subscription.names = names.iter().filter_map(Value::as_str).map(Into::into).collect();
        }
        if let Some(regex) = request.opt_str("SubscribedTopicRegex") {
            member.subscription.set_regex(regex);
        }
        // Share consumers own no partitions, and so report none.
        if asked.key != ApiKey::CONSUMER_GROUP_HEARTBEAT || !request.get("TopicPartitions").is_null() {
            member.report(&partitions_by_id(request, "TopicPartitions"));
        }
    }

    /// The subscribed topics that have a route, by chain.
    fn topics(&self) -> BTreeMap<ChainIndex, BTreeSet<Arc<str>>> {
        let (asked, subscription) = (&self.asked, &self.member.subscription);
        let mut topics: BTreeMap<ChainIndex, BTreeSet<Arc<str>>> = BTreeMap::new();
        for name in &subscription.names {
            if let Some(chain) = asked.virtual_cluster.chain_of(name) {
                topics.entry(chain).or_default().insert(name.clone());
            }
        }
        for (chain, name) in subscription.matches() {
            if asked.shows(*chain, name) && asked.may(Operation::Describe, name) {
                topics.entry(*chain).or_default().insert(name.clone());
            }
        }
        topics
    }

    /// Whether a migration or a switch with one log has just raised the leader epochs of these topics, or may be about to.
    fn has_new_epochs(&self, topics: &BTreeMap<ChainIndex, BTreeSet<Arc<str>>>) -> bool {
        let (of, state, now) = (&self.asked.virtual_cluster, self.asked.state(), self.asked.now);
        let mut is_settling = of.chains.iter().any(|chain| chain.settling);
        if let Some(migrated) = of.migrated() {
            // The control plane notes a migration only at its next tick.
            state.note_placements(&migrated.placements, now);
            is_settling |= migrated.barrier.is_some();
        }
        let is_new = |(chain, names): (&ChainIndex, &BTreeSet<Arc<str>>)| {
            let chain = of.chain(*chain);
            let switched = chain.one_log.is_some().then(|| chain.members.switched_at(now));
            let last = names.iter().filter_map(|name| state.migrated_at(name)).chain(switched).max();
            last.is_some_and(|at| is_settling || chain.switching || now < at + limits::REJOIN_DELAY)
        };
        self.asked.key == ApiKey::CONSUMER_GROUP_HEARTBEAT && topics.iter().any(is_new)
    }

    /// Leaves out a migrated topic until the whole group has released it on its former chain. Two coordinators would assign it otherwise.
    fn await_release(&mut self, topics: &mut BTreeMap<ChainIndex, BTreeSet<Arc<str>>>) {
        let Asked { virtual_cluster, now, .. } = &self.asked;
        let Some(migrated) = virtual_cluster.migrated() else { return };
        let (members, group, mut waits) = (&self.asked.state().members, self.request.str("GroupId"), false);
        topics.retain(|chain, names| {
            names.retain(|name| {
                let Some(placement) = migrated.get(name) else { return true };
                let id = virtual_cluster.topic_ids.to_virtual(
                    &migrated.placements.name(placement.on),
                    name,
                    Uuid::nil(),
                );
                let is_held = members.any_live(group, *now, &|_, member| {
                    member.reads_elsewhere(*chain, name, id.into_bytes())
                });
                waits |= is_held;
                !is_held
            });
            !names.is_empty()
        });
        if waits {
            self.limit_interval(RETRY_MS);
        }
    }

    /// The request for a chain, if it gets one now.
    fn plan(&mut self, chain: ChainIndex) -> Option<Call> {
        let (term, now) = (self.asked.consumers_since(chain), self.asked.now);
        let membership = self.member.chains.get_mut(&chain)?;
        let epoch = membership.epoch();
        if membership.unsubscribed && membership.held.is_empty() {
            self.member.chains.remove(&chain);
            return (epoch != JOIN).then(|| self.call(chain, LEAVE));
        }
        let (group, id) = (self.request.str("GroupId"), self.request.str("MemberId"));
        let is_exclusive = self.asked.key == ApiKey::CONSUMER_GROUP_HEARTBEAT;
        let waits = epoch == JOIN
            && is_exclusive
            && self.asked.state().members.holds_older(group, id, chain, term, now);
        match term {
            _ if waits || membership.is_lost() => {}
            // Other chains do not wait for the end of its switch.
            0 => membership.unanswered(now),
            _ => return Some(self.call(chain, epoch)),
        }
        self.limit_interval(RETRY_MS);
        None
    }

    fn call(&self, chain: ChainIndex, epoch: i32) -> Call {
        let mut body = Struct::new().with("MemberEpoch", epoch);
        for name in ["GroupId", "MemberId", "InstanceId"] {
            body.set(name, self.request.get(name).clone());
        }
        if let Some(membership) = self.member.chains.get(&chain).filter(|_| epoch >= JOIN) {
            let names: Vec<Value> = membership.topics.iter().map(|name| Value::from(&**name)).collect();
            body = body
                .with("RackId", self.member.rack.as_deref())
                .with("ServerAssignor", self.member.assignor.as_deref())
                .with("RebalanceTimeoutMs", self.member.rebalance_timeout_ms.unwrap_or(-1))
                .with("SubscribedTopicNames", names)
                .with("TopicPartitions", encoded(&membership.held));
        }
        self.asked.call(chain, body)
    }

    /// Ends a membership. A static member keeps its place.
    fn leave_call(&self, chain: ChainIndex) -> Call {
        self.call(chain, if self.request.get("InstanceId").is_null() { LEAVE } else { LEAVE_STATIC })
    }

    fn send(mut self, calls: Vec<Call>, may_retry: bool) -> Next {
        let sent: Vec<(ChainIndex, i32)> =
            calls.iter().map(|call| (call.chain(), call.body.i32("MemberEpoch"))).collect();
        let then = move |answers: Answers| {
            let mut retries = Vec::new();
            for ((chain, epoch), answer) in
                sent.into_iter().zip(answers).filter(|((_, epoch), _)| *epoch >= JOIN)
            {
                let answer =
                    answer.unwrap_or_else(|| Struct::new().with("ErrorCode", error::NOT_COORDINATOR));
                match answer.i16("ErrorCode") {
                    // The coordinator may still list this member, after a failback or a restart of Pointsman.
                    error::FENCED_MEMBER_EPOCH | error::UNRELEASED_INSTANCE_ID
                        if epoch == JOIN && may_retry =>
                    {
                        retries.extend([self.leave_call(chain), self.call(chain, JOIN)]);
                    }
                    _ => self.read_answer(chain, answer),
                }
            }
            if retries.is_empty() { self.finish() } else { self.send(retries, false) }
        };
        Next::Ask(calls, Then::new(then))
    }

    fn read_answer(&mut self, chain: ChainIndex, answer: Struct) {
        self.throttle_ms = self.throttle_ms.max(answer.int("ThrottleTimeMs"));
        let Some(membership) = self.member.chains.get_mut(&chain) else { return };
        match answer.i16("ErrorCode") {
            0 => {
                let assigned =
                    answer.nested("Assignment").map(|new| partitions_by_id(new, "TopicPartitions"));
                // With `positions: one_log` Pointsman itself answers a member of the former cluster, until that has committed.
                let of = self.asked.virtual_cluster.chain(chain);
                let (group, id) = (self.request.str("GroupId"), self.request.str("MemberId"));
                let term = of
                    .serving(Side::Consume)
                    .filter(|term| of.members.place(&term.cluster.name, group, id) != Place::Elsewhere);
                let term = term.map_or(membership.term, |term| term.since);
                self.member.accepted(chain, term, answer.i32("MemberEpoch"), assigned);
                return self.limit_interval(answer.i32("HeartbeatIntervalMs"));
            }
            error::UNKNOWN_MEMBER_ID | error::FENCED_MEMBER_EPOCH => membership.lose(self.asked.now),
            code if is_retriable(code) => membership.unanswered(self.asked.now),
            _ => _ = self.failure.get_or_insert(answer),
        }
        self.limit_interval(RETRY_MS);
    }

    fn limit_interval(&mut self, ms: i32) {
        self.interval_ms = Some(self.interval_ms.map_or(ms, |shortest| shortest.min(ms)));
    }

    fn finish(mut self) -> Next {
        let joins = self.request.i32("MemberEpoch") == JOIN;
        // One chain may have missed that the static member's predecessor has left. It accepts the member when that session times out.
        let has_joined = self.member.chains.values().any(|membership| membership.epoch() != JOIN);
        self.failure
            .take_if(|failure| has_joined && failure.i16("ErrorCode") == error::UNRELEASED_INSTANCE_ID);
        // Others may have filled the group meanwhile.
        let answer = match self.failure.take().or_else(|| refusal_if_full(&self.asked, &self.request)) {
            // The client takes itself for no member, and will not leave the chains that have accepted it.
            Some(failure) if joins => {
                let joined = self.member.chains.iter().filter(|(_, membership)| membership.epoch() != JOIN);
                let calls = joined.map(|(chain, _)| self.leave_call(*chain)).collect();
                return Next::Ask(calls, Then::new(|_| Next::Answer(failure)));
            }
            // Nothing is stored, because the client may have no right to the group.
            Some(failure) => return Next::Answer(failure),
            None if self.member.epoch == JOIN && !self.member.chains.is_empty() => {
                return refused(
                    error::COORDINATOR_LOAD_IN_PROGRESS,
                    "no coordinator has accepted the member yet",
                );
            }
            None if self.member.has_lost_all() => Struct::new().with("ErrorCode", error::FENCED_MEMBER_EPOCH),
            None => self.response(),
        };
        let (group, id) = (self.request.str("GroupId"), self.request.str("MemberId"));
        let members = &self.asked.state().members;
        // It may have left meanwhile.
        if joins || self.asked.recovered.is_some() || members.get(group, id).is_some() {
            members.set(group, id, Some(self.member), self.asked.now);
        }
        Next::Answer(answer)
    }

    fn response(&mut self) -> Struct {
        let waits = self.member.postpone(self.may_validate, self.asked.now);
        if waits {
            self.limit_interval(RETRY_MS);
        }
        let has_changed = !waits && self.member.announce();
        let assignment = || Struct::new().with("TopicPartitions", encoded(&self.member.announced));
        Struct::new()
            .with("ThrottleTimeMs", self.throttle_ms)
            .with("MemberId", self.request.str("MemberId"))
            .with("MemberEpoch", self.member.epoch)
            .with("HeartbeatIntervalMs", self.interval_ms.unwrap_or(DEFAULT_MS))
            .with("Assignment", (has_changed || self.needs_assignment).then(assignment))
    }
}

fn encoded(partitions: &Partitions) -> Vec<Struct> {
    by_topic_id(partitions.iter().map(|(topic, index)| (*topic, Value::from(*index))).collect())
}
