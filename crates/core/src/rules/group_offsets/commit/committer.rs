//! Who commits, and what that means for each partition of the request.

use super::{Committer, Part, Plan, REFRESH};
use crate::{
    Now,
    config::Replication,
    groups::{members::inherited::SavedMember, reported::Reported},
    log::{Generation, Log, Member, Position, Rule, migration::Placement},
    producers::holders::Identity,
    rules::{
        Context,
        group_offsets::{changed, claim::Check, entries, generation},
    },
    snapshot::OneLog,
    support::error,
};
use pointsman_wire::value::Struct;
use std::sync::Arc;

impl Committer {
    pub(super) fn of(
        request: &Struct,
        producer: Option<Identity>,
        one_log: &OneLog,
        cx: &Context<'_>,
    ) -> Self {
        let (group, id) = (request.str("GroupId"), request.str("MemberId"));
        let is_member = !id.is_empty();
        let active = (one_log.clusters.home, cx.active.cluster.name.clone());
        let known = cx.chain.members.joined_on(&active.1, group, id).filter(|_| is_member);
        let (home, joined) = match known {
            Some((name, joined)) => (one_log.named(&name).map(|id| (id, name)), Some(joined)),
            None => (None, None),
        };
        let member = is_member.then(|| id.into());
        Self {
            group: group.into(),
            member,
            home: home.unwrap_or(active),
            joined,
            producer,
            bypasses_copier: false,
            check: None,
            orphan: None,
        }
    }

    /// Whether the group is still listed on a standby that has returned. A commit there removes those members.
    pub(super) fn has_stale_members(&self, one_log: &OneLog, cx: &Context<'_>) -> bool {
        let mut live = one_log.clusters.live().filter_map(|cluster| one_log.term(cluster));
        self.home.0 == one_log.clusters.home
            && live.any(|term| cx.chain.members.has_stale(&term.cluster.name, &self.group))
    }

    pub(super) fn part(
        &self,
        topic: usize,
        name: Option<&Arc<str>>,
        asked: &Struct,
        one_log: &OneLog,
        cx: &Context<'_>,
        now: Now,
    ) -> Part {
        let (index, offset) = (asked.i32("PartitionIndex"), asked.int("CommittedOffset"));
        let metadata = asked.str("CommittedMetadata").to_owned();
        let mut part = Part {
            topic,
            name: name.cloned().unwrap_or_default(),
            index,
            metadata,
            epoch: -1,
            code: if name.is_none() { error::UNKNOWN_TOPIC_ID } else { 0 },
            is_ignored: false,
            needs_all: false,
            missed_by: Vec::new(),
            home: asked.clone(),
            plan: None,
        };
        if let Some(code) = self.orphan.and_then(|orphan| orphan.refusal(one_log, (&part.name, index))) {
            return Part { code, ..part };
        }
        if self.producer.is_some() && self.home.0 != one_log.clusters.home {
            // The coordinator on the transaction's cluster does not know it yet.
            part.code = error::UNKNOWN_MEMBER_ID;
            return part;
        }
        let Some(log) = changed(one_log, &part.name, index).filter(|_| offset >= 0) else {
            // The coordinator of another cluster would take it for one of its own offsets.
            if part.code == 0 && self.home.0 != one_log.clusters.home {
                part.code = error::UNKNOWN_MEMBER_ID;
            }
            if let Some(commits) = one_log.commits(&part.name, index) {
                let (offset, metadata) = commits.short(self.home.0, offset, &part.metadata);
                part.home = part
                    .home
                    .with("CommittedOffset", offset)
                    .with("CommittedMetadata", metadata)
                    .with("CommittedLeaderEpoch", -1);
            }
            return part;
        };
        // aiokafka commits once more without a member when it has lost its membership. Its old position must not replace the synced offset.
        let is_former = cx.chain.replication == Replication::MirrorMaker2 && log.is_before_replica(offset);
        if is_former && self.member.is_none() && self.producer.is_none() {
            return Part { is_ignored: true, ..part };
        }
        let at = Position::from_client(offset);
        // A siding does not outlast a migration.
        let at = Position { siding: at.siding && !log.is_foreign_at(at.number), ..at };
        let reported = self.reported(at, log, (&part.name, index), one_log, cx, now);
        let before = reported.and_then(|reported| reported.at);
        let at = before.map_or(at, |before| log.on_siding(at, before));
        // The copier brings later commits to the standbys. A failover must not undo one that goes back.
        let is_reset = log.is_replicated() && self.is_reset(at, before, log, &part, cx);
        let goes_back = is_reset || before.is_none_or(|before| at.number < before.number);
        if is_reset && self.home.0 == one_log.clusters.home && Rule::Rewind.holds() {
            part.missed_by = one_log.standbys().collect();
        }
        let reaches_all = log.is_replicated() && (goes_back || self.bypasses_copier) && Rule::Rewind.holds();
        part.needs_all = goes_back && before.is_some() && cx.chain.members.is_forming();
        let entering = |of: Reported| Reported { member: Member { entered: None, ..of.member }, ..of };
        let planned = reported
            .map(|reported| if reaches_all { entering(reported) } else { reported })
            .and_then(|reported| Some((log.commit(at, &reported.member, &one_log.clusters).ok()?, reported)));
        let Some((commit, reported)) =
            planned.filter(|(_, reported)| !self.is_in_doubt(at, reported, log, &part, one_log, cx))
        else {
            self.dismiss(cx);
            part.code = error::UNKNOWN_MEMBER_ID;
            return part;
        };
        if entries::has_epoch(log, at) {
            part.epoch =
                entries::epoch(asked).saturating_sub(entries::epoch_shift(one_log, &part.name)).max(-1);
        }
        part.home = part.entry_on(self.home.0, &commit.home, one_log);
        part.plan = Some(Plan { commit, reported, is_whole: true });
        part
    }

    /// A member of a former process drops its id at a refusal. Unless the next join removes that, its group waits for a session.
    fn dismiss(&self, cx: &Context<'_>) {
        let members = &cx.chain.members;
        if let Some(id) = self.member.as_deref().filter(|_| self.producer.is_none() && members.may_inherit())
        {
            let stale = SavedMember { id: id.into(), since: 0, api: None, owns: false };
            members.inherit(&self.home.1, &self.group, &stale);
            members.recall(&self.home.1, &self.group, id);
        }
    }

    /// Whether a commit lies before the group's last one. Another instance may have seen a later one than `before`.
    fn is_reset(
        &self,
        at: Position,
        before: Option<Position>,
        log: &Log,
        part: &Part,
        cx: &Context<'_>,
    ) -> bool {
        let known = || cx.chain.groups.committed_on((&self.group, &part.name, part.index), &self.home.1);
        let is_lower = |(offset, _): (i64, u64)| {
            at.number < log.read_at_least(self.home.0, offset)
                || (before.is_none() && log.is_foreign_at(at.number))
        };
        before.is_some_and(|before| at.number < before.number)
            || (self.member.is_none() && known().is_some_and(is_lower))
    }

    /// Whether the output of a transaction may come from records that the group will get again. The next transaction begins behind them.
    fn is_in_doubt(
        &self,
        at: Position,
        reported: &Reported,
        log: &Log,
        part: &Part,
        one_log: &OneLog,
        cx: &Context<'_>,
    ) -> bool {
        let from = match reported.at {
            Some(before) => before.number,
            None if reported.is_new => reported.member.began,
            None => at.number,
        };
        let next = self.producer.and_then(|_| log.doubtful(from, at, &reported.member, &one_log.clusters));
        if let Some(number) = next {
            let reported = Reported { at: Some(Position { number, ..at }), ..*reported };
            cx.chain.members.set_reported(&self.home.1, &self.group, &part.name, part.index, reported);
        }
        next.is_some()
    }

    /// The generation that counts as that of the member's join. The spans that another chain has handed over can have a newer one than this
    /// chain, for which nobody rejoins. A commit must speak of their cluster, because the entry there belongs to that other chain.
    fn joined_for(&self, topic: &str, newest: Generation, one_log: &OneLog) -> Option<Generation> {
        let joined = self.joined?;
        let is_shared = || one_log.migrated.get(topic).is_some_and(Placement::shares_clusters);
        Some(if (one_log.generation()..newest).contains(&joined) && is_shared() { newest } else { joined })
    }

    /// The position that the committer received for the partition; `None`: it has to join again.
    fn reported(
        &self,
        at: Position,
        log: &Log,
        (topic, index): (&str, i32),
        one_log: &OneLog,
        cx: &Context<'_>,
        now: Now,
    ) -> Option<Reported> {
        let known = |cluster| cx.chain.members.reported(cluster, &self.group, topic, index);
        let (here, newest) = (known(&self.home.1), generation(one_log, log));
        let new = |generation, began| {
            let member = Member { generation, home: self.home.0, read_at_home: 0, began, entered: None };
            Reported { member, is_new: false, written: now, at: None }
        };
        if let Some(Check::Table(_)) = self.check {
            return (!at.siding).then(|| new(newest, 0));
        }
        // In a transaction older clients do not say who commits, although they have joined.
        if self.member.is_none() && self.producer.is_none() {
            // The committed position counts, whatever the member received before.
            let same = here.filter(|reported| reported.member.generation == newest && !reported.is_new);
            return Some(same.unwrap_or_else(|| new(newest, at.number)));
        }
        let joined = self.joined_for(topic, newest, one_log);
        let is_over = joined.is_some_and(|joined| {
            // The partition has another owner since.
            let reported = [here, known(&cx.active.cluster.name)].into_iter().flatten();
            joined < one_log.generation()
                && reported.map(|reported| reported.member.generation).max() > Some(joined)
        });
        if is_over {
            return None;
        }
        let back = one_log
            .clusters
            .live()
            .map(|cluster| log.anew(cluster))
            .fold(one_log.clusters.newest(), Generation::max);
        // With the generation of a position from before it joined, its commit would lose against those made since. That generation is needed
        // only if it must keep the member from speaking of a cluster.
        let is_outdated = |reported: &Reported| {
            !at.siding && joined.is_some_and(|joined| (back..joined).contains(&reported.member.generation))
        };
        let Some(mut reported) = here.filter(|reported| !is_outdated(reported)) else {
            // It received its position before the first switch, from a former process, or after it had to join again.
            // A standby in sync has changed no position.
            let is_unchanged = self.producer.is_some()
                && log.is_replicated()
                && one_log
                    .synchronous
                    .as_ref()
                    .is_some_and(|synchronous| synchronous.has_journal() && synchronous.covers(topic));
            let is_known = joined.is_some() || one_log.clusters.joining.is_none() || is_unchanged;
            return (is_known && !at.siding).then(|| new(joined.unwrap_or(newest), 0));
        };
        if reported.is_new && at.number < reported.member.began {
            // It did not begin at the end.
            reported.member.began = 0;
        }
        if now >= reported.written + REFRESH {
            reported.member.entered = None;
        }
        Some(reported)
    }
}
