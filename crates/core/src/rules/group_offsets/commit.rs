//! OffsetCommit: written first on the cluster whose coordinator knows the member, then on the others, where no member writes. For offsets in
//! transactions see [`transaction`](super::transaction).
//!
//! After a planned switch a member commits on the cluster that it comes from, until it has joined on the new one. So what it has read counts.

mod committer;

use super::{
    Call, Next, Request, Then, answered, call, claim::Check, entries, former, is_unavailable, name_of,
    orphan::Orphan, standbys,
};
use crate::{
    Now,
    groups::reported::Reported,
    limits::STANDBY_TIMEOUT,
    log::{self, ClusterId, Generation, Member},
    producers::{
        holders::Identity,
        pending::{Offset, Pending},
    },
    rules::{Context, commits},
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::{
    iter::{from_fn, once},
    sync::Arc,
    time::Duration,
};

/// Entries that do not change are written again after this time: brokers delete those of groups without members after 7 days by default.
const REFRESH: Duration = Duration::from_secs(86_400);

/// An OffsetCommit that is being carried out.
#[derive(Debug)]
pub(super) struct Commit {
    version: i16,
    request: Struct,
    pub(super) one_log: Arc<OneLog>,
    by: Committer,
    parts: Vec<Part>,
    /// The clusters that are written on in the second round.
    others: Vec<ClusterId>,
}

/// Who commits.
#[derive(Debug)]
struct Committer {
    group: Box<str>,
    /// `None`: somebody who has not joined the group.
    member: Option<Box<str>>,
    /// The cluster whose coordinator is asked, and its name.
    home: (ClusterId, Arc<str>),
    /// When the member joined there, if that is known.
    joined: Option<Generation>,
    /// The producer of a transactional commit. Its transaction is on the active cluster.
    producer: Option<Identity>,
    /// The copier cannot bring this commit to the standbys: it [is signed](Request::is_signed), or one of them lists stale members.
    bypasses_copier: bool,
    /// For the member of a transactional commit.
    check: Option<Check>,
    orphan: Option<Orphan>,
}

/// A partition of the request.
#[derive(Debug)]
pub(super) struct Part {
    /// Index into the topics of the request.
    topic: usize,
    pub(super) name: Arc<str>,
    pub(super) index: i32,
    pub(super) metadata: String,
    /// The leader epoch of its position on the active cluster, or −1.
    epoch: i32,
    /// For the client.
    code: i16,
    /// It succeeds, and nothing is written.
    is_ignored: bool,
    /// It goes back while a placeholder may be joining on a standby. The client retries until that standby has it too.
    needs_all: bool,
    /// If it goes back in a replicated log: the standbys that have not taken it.
    missed_by: Vec<ClusterId>,
    /// What is written on the member's cluster.
    pub(super) home: Struct,
    /// `None`: it is written on the active cluster alone.
    pub(super) plan: Option<Plan>,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) commit: log::Commit,
    pub(super) reported: Reported,
    /// All other clusters have taken their entries.
    is_whole: bool,
}

impl Commit {
    pub(super) fn begin(request: Request, one_log: Arc<OneLog>, cx: &Context<'_>, now: Now) -> Next {
        let Request { version, body: mut request, producer, is_signed, .. } = request;
        let key = if producer.is_some() { ApiKey::TXN_OFFSET_COMMIT } else { ApiKey::OFFSET_COMMIT };
        let check = producer.and_then(|_| Check::begin(&mut request, &one_log, cx));
        let orphan = producer.is_none().then(|| Orphan::begin(&mut request, &one_log, cx, now)).flatten();
        let mut by = Committer { check, orphan, ..Committer::of(&request, producer, &one_log, cx) };
        if by.member.is_some() && by.joined.is_none() && cx.chain.members.predates(cx.active.since) {
            // The cluster may list its former self, and would answer with the fatal FENCED_INSTANCE_ID.
            request.remove("GroupInstanceId");
        }
        by.bypasses_copier = is_signed || by.has_stale_members(&one_log, cx);
        let mut parts = Vec::new();
        for (topic, asked) in request.structs("Topics").enumerate() {
            let name = name_of(asked, cx);
            for partition in asked.structs("Partitions") {
                parts.push(by.part(topic, name.as_ref(), partition, &one_log, cx, now));
            }
        }
        let refused = parts.iter().map(|part| part.code).find(|code| producer.is_some() && *code != 0);
        if let Some(code) = refused {
            // A transaction is committed whole or not at all.
            parts.iter_mut().for_each(|part| part.code = code);
        }
        let mut commit = Self { version, request, one_log, by, parts, others: Vec::new() };
        let Some(home) = commits::by_topic(commit.accepted().map(|part| (&*part.name, part.home.clone())))
        else {
            return Next::Answer(commit.answer(cx));
        };
        let mut body = commit.request.clone().with("Topics", home.get("Topics").clone());
        if commit.by.orphan.is_some() {
            body = entries::as_placeholder(body, commit.by.home.0, &commit.by.group, cx);
        }
        let mut call = call(commit.by.home.0, &commit.by.group, key, body, STANDBY_TIMEOUT);
        if key == ApiKey::TXN_OFFSET_COMMIT {
            // It says whether the request may begin the transaction.
            call.version = version;
        }
        // Nobody else can have the group on the cluster of its members.
        let inspected = if is_signed { Vec::new() } else { commit.written_copies() };
        let calls = once(call)
            .chain(inspected.iter().map(|standby| standbys::inspect(*standby, commit.group())))
            .collect();
        let then = Then::in_chain(move |answers, cx, now| {
            for (standby, answer) in inspected.into_iter().zip(answers.iter().skip(1)) {
                commit.spare_direct_readers(standby, answer.as_ref());
            }
            commit.spread(answers, cx, now)
        });
        Next::Ask(calls, then)
    }

    /// The settled standbys that get an entry.
    fn written_copies(&self) -> Vec<ClusterId> {
        let is_written = |standby: &ClusterId| {
            self.accepted().any(|part| part.is_written_on_copy(*standby, &self.one_log))
        };
        self.one_log.standbys().filter(is_written).collect()
    }

    /// Writes nothing over the commits of a standby's own consumers. If it has not shown them, the copier decides.
    fn spare_direct_readers(&mut self, standby: ClusterId, answer: Option<&Struct>) {
        let foreign = standbys::foreign(&self.one_log, standby, answer);
        for part in self.parts.iter_mut().filter(|part| part.is_written_on_copy(standby, &self.one_log)) {
            let is_spared = foreign.as_ref().is_none_or(|all| all.contains(&(&*part.name, part.index)));
            if let Some(plan) = part.plan.as_mut().filter(|_| is_spared) {
                plan.commit.others.retain(|(on, _)| *on != standby);
                plan.is_whole &= foreign.is_some();
            }
        }
    }

    /// The transaction of these offsets has been committed: what is left is to write them on other clusters.
    pub(super) fn after(pending: Pending, one_log: &Arc<OneLog>, cx: &Context<'_>) -> Self {
        let Pending { group, member, offsets, .. } = pending;
        let home = (one_log.clusters.home, cx.active.cluster.name.clone());
        let by = Committer {
            group,
            member,
            home,
            joined: None,
            producer: None,
            bypasses_copier: false,
            check: None,
            orphan: None,
        };
        let part = |offset: Offset| Part {
            topic: 0,
            name: offset.topic,
            index: offset.partition,
            metadata: offset.metadata,
            epoch: -1,
            code: 0,
            is_ignored: false,
            needs_all: false,
            missed_by: Vec::new(),
            home: Struct::new().with("CommittedOffset", offset.commit.home.offset),
            plan: Some(Plan { commit: offset.commit, reported: offset.reported, is_whole: true }),
        };
        let parts = offsets.into_iter().map(part).collect();
        let (version, request, others) = (0, Struct::new(), Vec::new());
        Self { version, request, one_log: one_log.clone(), by, parts, others }
    }

    pub(super) fn group(&self) -> &str {
        &self.by.group
    }

    pub(super) fn member(&self) -> Option<&str> {
        self.by.member.as_deref()
    }

    /// The partitions that no cluster has refused.
    pub(super) fn accepted(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| part.code == 0 && !part.is_ignored)
    }

    /// How many calls there are in the second round.
    pub(super) fn calls(&self) -> usize {
        self.others.len()
    }

    /// Takes the answer of the member's cluster, and writes on the others.
    fn spread(mut self, answers: &[Option<Struct>], cx: &Context<'_>, now: Now) -> Next {
        self.take_home(answers.first().and_then(Option::as_ref));
        let best = self.parts.iter().map(|part| part.code).min_by_key(|code| *code != 0);
        if self.by.check.as_ref().zip(best).is_some_and(|(check, code)| !check.end(code, cx)) {
            self.parts.iter_mut().for_each(|part| part.code = error::UNKNOWN_MEMBER_ID);
        }
        for (part, (_, asked)) in
            self.parts.iter().zip(commits::partitions(&self.request)).filter(|(part, _)| part.code == 0)
        {
            former::note(
                &self.one_log,
                (&self.by.group, &part.name, part.index),
                asked.int("CommittedOffset"),
                cx,
            );
        }
        if let Some(producer) = self.by.producer {
            self.pend(producer, cx, now);
            return Next::Answer(self.answer(cx));
        }
        let calls = self.write_others(cx);
        let then = Then::in_chain(move |answers, cx, now| {
            self.take_others(answers);
            self.remember(cx, now);
            Next::Answer(self.answer(cx))
        });
        Next::Ask(calls, then)
    }

    fn take_home(&mut self, answer: Option<&Struct>) {
        let codes = answer.map(commits::codes).unwrap_or_default();
        for part in self.parts.iter_mut().filter(|part| part.code == 0 && !part.is_ignored) {
            part.code = match codes.get(&(&*part.name, part.index)) {
                // To clients this is the end of the group; it only has to be joined again.
                Some(&error::GROUP_ID_NOT_FOUND) => error::UNKNOWN_MEMBER_ID,
                Some(code) => self.by.orphan.map_or(*code, |orphan| orphan.code(*code)),
                None => error::NOT_COORDINATOR,
            };
        }
    }

    pub(super) fn write_others(&mut self, cx: &Context<'_>) -> Vec<Call> {
        let (mut calls, mut others) = (Vec::new(), Vec::new());
        for cluster in self.one_log.clusters.live() {
            let entry = |part: &Part| {
                let (_, entry) = part.plan.as_ref()?.commit.others.iter().find(|(on, _)| *on == cluster)?;
                Some(part.entry_on(cluster, entry, &self.one_log))
            };
            let written = self.accepted().filter_map(|part| Some((&*part.name, entry(part)?)));
            if let Some(call) = entries::write(cluster, &self.by.group, written, cx) {
                calls.push(call);
                others.push(cluster);
            }
        }
        self.others = others;
        calls
    }

    pub(super) fn take_others(&mut self, answers: &[Option<Struct>]) {
        for (cluster, answer) in self.others.iter().zip(answers) {
            let codes = answer.as_ref().map(commits::codes).unwrap_or_default();
            for part in self.parts.iter_mut().filter(|part| part.code == 0) {
                let Some(plan) = &mut part.plan else { continue };
                if !plan.commit.others.iter().any(|(on, _)| on == cluster) {
                    continue;
                }
                match codes.get(&(&*part.name, part.index)) {
                    Some(0) => part.missed_by.retain(|standby| standby != cluster),
                    Some(code) if !is_transient(*code) => part.code = *code,
                    Some(&error::UNKNOWN_MEMBER_ID) if part.needs_all => {
                        part.code = error::COORDINATOR_LOAD_IN_PROGRESS;
                    }
                    // The entry on the member's cluster says the same as this one would, and the next commit tries again.
                    _ => plan.is_whole = false,
                }
            }
        }
    }

    /// Takes note of what was committed.
    pub(super) fn remember(&self, cx: &Context<'_>, now: Now) {
        let (group, (home, name)) = (&*self.by.group, &self.by.home);
        let mut finished = false;
        for part in self.accepted() {
            let saw =
                |on, offset| self.one_log.note(&cx.chain.groups, group, (&part.name, part.index), on, offset);
            let offset = part.home.int("CommittedOffset");
            if cx.chain.one_log.is_none() && offset < 0 {
                continue;
            } else if cx.chain.one_log.is_none() && self.by.member.is_none() {
                cx.chain.groups.share_reset((group, &part.name, part.index), name, cx.active.since, offset);
            }
            saw(*home, offset);
            let Some(Plan { commit, reported, is_whole }) = &part.plan else { continue };
            commit.others.iter().for_each(|(cluster, entry)| saw(*cluster, entry.offset));
            finished |= commit.join_again;
            for standby in &part.missed_by {
                let number = commit.home.stamp.map(|stamp| stamp.at.number);
                self.one_log.note_missed(*standby, group, Some((part.name.clone(), part.index)), number);
            }
            let all = commit.entered.filter(|_| *is_whole);
            let written = if reported.member.entered == all { reported.written } else { now };
            let member = Member { entered: all, ..reported.member };
            let reported =
                Reported { member, is_new: false, written, at: commit.home.stamp.map(|stamp| stamp.at) };
            cx.chain.members.set_reported(name, group, &part.name, part.index, reported);
        }
        if let Some(member) = self.by.member.as_ref().filter(|_| finished) {
            cx.chain.members.recall(name, group, member);
        }
    }

    fn answer(&self, cx: &Context<'_>) -> Struct {
        // In the order of the request.
        let mut parts = self.parts.iter().peekable();
        let topics = self.request.structs("Topics").enumerate().map(|(number, asked)| {
            let partitions = from_fn(|| parts.next_if(|part| part.topic == number));
            let partitions = partitions
                .map(|part| Struct::new().with("PartitionIndex", part.index).with("ErrorCode", part.code));
            let topic = match name_of(asked, cx) {
                Some(name) => answered(&name, self.version, cx),
                None => Struct::new().with("TopicId", asked.get("TopicId").clone()),
            };
            topic.with("Partitions", partitions.collect::<Vec<_>>())
        });
        Struct::new().with("Topics", topics.collect::<Vec<_>>())
    }
}

/// Whether a cluster has no coordinator now, lists members that have left it, has dropped a placeholder's group, or lacks the topic.
fn is_transient(code: i16) -> bool {
    is_unavailable(code)
        || matches!(
            code,
            error::UNKNOWN_MEMBER_ID
                | error::ILLEGAL_GENERATION
                | error::GROUP_ID_NOT_FOUND
                | error::UNKNOWN_TOPIC_OR_PARTITION
        )
}

impl Part {
    /// The cluster that a member comes from gets the epoch too, because stale members can make the active one refuse its entry.
    fn entry_on(&self, cluster: ClusterId, entry: &log::Entry, one_log: &OneLog) -> Struct {
        let epoch = if cluster == one_log.clusters.home || entry.is_original() { self.epoch } else { -1 };
        entries::new(one_log, (&self.name, self.index), entry, &self.metadata)
            .with("CommittedLeaderEpoch", epoch)
    }

    fn is_written_on_copy(&self, standby: ClusterId, one_log: &OneLog) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.commit.others.iter().any(|(on, _)| *on == standby))
            && one_log.commit_copy((&self.name, self.index), standby).is_some_and(|copy| copy.is_settled)
    }
}
