//! Chains with `replication: synchronous`: the inputs of their [machine](pointsman_core::log::synchronous::Membership), and its decisions.

use super::super::{
    calls::SyncCall,
    chain::Chain,
    chain_logs::votes::{Ballot, DISAGREEMENT, VoteEffect},
    context::{Context, Local},
    effects::{Effect, Effects},
};
use crate::{
    clock::Clock,
    replication::{Copier, Vote},
};
use pointsman_core::{
    cluster::health::Standing,
    log::{
        ClusterId, Rule, SyncScope,
        standby::Flaw,
        synchronous::{Input, Synchronous, Transition},
    },
    observe::replication::{Protection, SyncStandby, not_covered},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

pub(super) const NO_QUORUM: &str = "it has no quorum";

impl SyncCall {
    pub(in super::super) fn run(self, chain: &mut Chain, cx: &Context<'_>) -> Effects {
        match self {
            Self::Check => chain.check_in_sync(cx),
            Self::Shrink => chain.shrink_set(cx),
            Self::TakeBehind => {
                let behind = chain.take_behind(cx).into_iter();
                Effects::NONE.then_each(behind.map(|(standby, why)| Self::Leave { standby, why }))
            }
            Self::Leave { standby, why } => chain.leave_set(cx, standby, why),
            Self::ConfirmVote(generation) => {
                if let (Some(reply), Some(logs)) = (chain.replies.vote.take(), &mut chain.one_log) {
                    logs.sync.confirming.push((generation, reply));
                }
                Effects::NONE
            }
        }
    }
}

impl Chain {
    /// `None`: it has no `replication: synchronous`, or no standby.
    pub(in super::super) fn configured_scope(&self) -> Option<u32> {
        self.copy.synchronous_scope(&self.clusters).filter(|_| self.wants_copies())
    }

    /// The same as it is stored.
    pub(in super::super) fn synchronous_scope(&self) -> Option<u32> {
        let configured = self.configured_scope()?;
        Some(SyncScope { configured, has_journal: self.has_synchronous_journal() }.encode())
    }

    pub(in super::super) fn wants_journal(&self) -> bool {
        self.wants_copies() && self.copy.has_journal()
    }

    /// The stored scope says that while answers wait for a standby.
    pub(in super::super) fn has_synchronous_journal(&self) -> bool {
        let both = self.one_log.as_ref().zip(self.configured_scope()).filter(|_| self.wants_journal());
        both.is_some_and(|(logs, scope)| match logs.sync.members.awaited().next() {
            Some(_) => SyncScope::decode(logs.sync.members.scope(), scope).has_journal,
            None => !logs.sync.lacks_journal,
        })
    }

    pub(in super::super) fn synchronous(&self) -> Option<Arc<Synchronous>> {
        let logs = self.one_log.as_ref()?;
        let clusters = self.clusters.iter().filter_map(|name| logs.id(name));
        logs.sync
            .view(
                (self.machine.term(), self.synchronous_scope(), self.has_synchronous_journal()),
                &self.copy,
                clusters,
            )
            .map(Arc::new)
    }

    /// Since when a standby has had all that was acknowledged or read.
    pub(in super::super) fn in_sync_since(&self, standby: &str) -> Option<u64> {
        let logs = self.one_log.as_ref()?;
        logs.sync.members.since(logs.id(standby)?, self.synchronous_scope())
    }

    /// An operator who removes the cluster with the logs from the chain has given it up.
    fn out_of_sync(&self) -> Vec<Arc<str>> {
        let logs = self.one_log.as_ref().filter(|_| self.synchronous_scope().is_some());
        let Some(home) = logs.and_then(|logs| self.clusters.iter().find(|name| logs.is_home(name))) else {
            return Vec::new();
        };
        self.clusters
            .iter()
            .filter(|name| *name != home && self.in_sync_since(name).is_none())
            .cloned()
            .collect()
    }

    pub(super) fn note_out_of_sync(&mut self) {
        if self.awaited_source().is_some() {
            return self.machine.set_out_of_sync(self.clusters[1..].to_vec());
        }
        let is_allowed = self.copy.synchronous.unclean_failover || !Rule::Eligibility.holds();
        self.machine.set_out_of_sync(if is_allowed && !self.has_clean_target() {
            Vec::new()
        } else {
            self.out_of_sync()
        });
    }

    /// An unclean failover is the last resort.
    fn has_clean_target(&self) -> bool {
        self.clusters
            .iter()
            .any(|name| self.in_sync_since(name).is_some() && self.machine.standing(name) != Standing::Lost)
    }

    /// What a failover to this cluster leaves behind, or why there is none; `None`: nothing.
    pub(in super::super) fn loss_words(&self, to: Option<&Arc<str>>) -> Option<String> {
        let Some(standby) = self.out_of_sync().into_iter().find(|name| to.is_none_or(|to| to == name)) else {
            return to.and_then(|_| self.unprotected_words());
        };
        let progress = self.one_log.as_ref()?.copiers.to(&standby).map(|copier| copier.progress().topics);
        let lag: u64 = progress.iter().flat_map(|all| all.iter()).map(|topic| topic.lag_records).sum();
        let what = if lag > 0 {
            format!("lacks about {lag} records")
        } else {
            "may lack acknowledged records".into()
        };
        Some(match to {
            Some(_) => {
                format!("{standby} is not in sync and {what}, which are lost unless their cluster returns")
            }
            None => format!(
                "{standby} is not in sync and {what}, so it takes over only by force, which gives those up"
            ),
        })
    }

    /// In a fleet, with each snapshot: at the fence of a failover the others learn which batches this instance has copied.
    ///
    /// `catches_up`: during a rescue it still copies.
    pub(in super::super) fn share_copied_batches(&self, catches_up: bool, now: pointsman_core::Now) {
        let Some(logs) = &self.one_log else { return };
        if self.machine.active().is_some()
            || self.machine.planned().is_some()
            || (catches_up && self.machine.rescuing().is_some())
        {
            return logs.sync.recent.unseal();
        }
        self.machine.last().inspect(|_| logs.sync.recent.expect_resends(now));
        let Some(journal) = logs.journal() else { return };
        logs.sync.recent.seal(self.machine.term()).into_iter().for_each(|fact| journal.note(fact));
    }

    /// `started_ms`: when this process began.
    pub(in super::super) fn protection(&self, started_ms: u64) -> Option<Protection> {
        let logs = self.one_log.as_ref().filter(|_| self.synchronous_scope().is_some())?;
        let standby = |name: &Arc<str>| {
            let in_sync = self.in_sync_since(name).is_some();
            let reason = match logs.id(name).and_then(|id| logs.sync.reasons.get(&id)) {
                _ if self.machine.standing(name) == Standing::Lost => NO_QUORUM,
                Some(reason) => reason,
                None => "it has not caught up",
            };
            SyncStandby { cluster: name.clone(), in_sync, reason: (!in_sync).then(|| reason.into()) }
        };
        let (since, waits) =
            (self.clusters.iter().filter_map(|name| self.in_sync_since(name)).min(), &logs.sync.waits);
        let is_flawed = |copier: &Copier| {
            let lasting = [Some(Flaw::Settings), Some(Flaw::Stopped)];
            copier
                .progress()
                .topics
                .iter()
                .any(|copy| lasting.contains(&copy.flaw) && self.copy.is_synchronous(&copy.topic))
        };
        let protects = |name: &Arc<str>| {
            let both = self.in_sync_since(name).zip(logs.copiers.to(name));
            let has_objection = logs.id(name).is_some_and(|standby| logs.sync.objections.has(standby));
            !has_objection
                && both.is_some_and(|(since, copier)| copier.vouches_since(since) && !is_flawed(copier))
        };
        Some(Protection {
            protected: self.clusters.iter().any(protects) && logs.sync.members.unprotected().next().is_none(),
            unprotected_topics: logs
                .sync
                .members
                .unprotected()
                .filter(|_| since.is_some())
                .cloned()
                .collect(),
            waiting_topics: logs.topics.waiting().map(|(topic, _)| topic.clone()).collect(),
            since_ms: since.or(logs.sync.left_ms).unwrap_or(started_ms),
            refusing: since.is_none() && self.copy.synchronous.refuses,
            failover_blocked: since.is_none() && !self.copy.synchronous.unclean_failover,
            standbys: self.clusters.iter().filter(|name| !logs.is_home(name)).map(standby).collect(),
            wait_ms: waits.recent().map(|wait| wait.as_secs_f64() * 1e3),
            waits_total: waits.count.value(),
            wait_seconds_total: Duration::from_micros(waits.sum_us.value()).as_secs_f64(),
            not_covered: not_covered(self.has_synchronous_journal()).into(),
        })
    }

    /// The set stays as it is from the loss of the active cluster on, because it says who may take over.
    fn may_change_set(&self) -> bool {
        self.serving().is_some_and(|active| self.machine.standing(active) != Standing::Lost)
    }

    /// Takes what the copier of a term says about its standby.
    pub(super) fn on_vote(&mut self, cx: &Context<'_>, term: u32, standby: ClusterId, vote: Vote) -> Effects {
        if matches!(vote, Vote::Overdue(_))
            && cx.fleet.is_some_and(|fleet| fleet.is_replaceable && fleet.follows())
        {
            return Effects::NONE;
        }
        let follows = cx.follows();
        let agree = self.agree_on_scope(cx) && cx.others().all(|(_, report)| report.synchronous.is_some());
        let scope = self
            .synchronous_scope()
            .filter(|_| !follows && self.may_change_set() && self.machine.term() == term);
        let Self { id, machine, one_log: Some(logs), .. } = self else { return Effects::NONE };
        let (journal, name) = (logs.journal().filter(|_| follows), logs.name(standby));
        let (vote, generation) = (logs.without_uncopied(vote), cx.decisions.generation + 1);
        let members = &logs.sync.members;
        if let Some(since) = members.since(standby, Some(members.scope())).filter(|_| machine.term() == term)
        {
            logs.sync.objections.note(standby, (term, since), &vote, cx.now());
        }
        let ballot = Ballot {
            names: [id.name(), &*name],
            standby,
            term,
            generation,
            scope,
            is_agreed: agree,
            knows_partial_outages: cx.others().all(|(_, report)| report.knows_partial_outages),
            has_decider: cx.reach().is_some(),
            follows: journal.is_some(),
            now_ms: Clock::unix_ms(),
        };
        match logs.sync.on_vote(&ballot, vote) {
            VoteEffect::None => Effects::NONE,
            VoteEffect::Report(facts) => {
                if let Some(journal) = journal {
                    facts.into_iter().for_each(|fact| journal.note(fact));
                }
                Effects::NONE
            }
            VoteEffect::Decide => Effects::of([Effect::Decide]),
            VoteEffect::DecideAndConfirm(reply) => {
                self.replies.vote = Some(reply);
                Effects::of([Effect::Decide]).then(SyncCall::ConfirmVote(generation))
            }
        }
    }

    /// In each round: lets standbys leave, and carries out what has been stored.
    pub(in super::super) fn check_in_sync(&mut self, cx: &Context<'_>) -> Effects {
        self.note_out_of_sync();
        self.repeat_objections(cx);
        if let Some(logs) = &self.one_log {
            cx.others().for_each(|(_, report)| logs.sync.transactional.learn(&report.transactional));
        }
        let can = self.configured_scope().and_then(|_| self.can_have_journal(cx));
        let Some(logs) = &mut self.one_log else { return Effects::NONE };
        let has_changed = can.is_some_and(|can| std::mem::replace(&mut logs.sync.lacks_journal, !can) == can);
        let has_left = logs.sync.members.note_stored(cx.decisions.stored);
        logs.sync.confirm(|generation| cx.is_confirmed(generation));
        Effects::when(has_left || has_changed, [Effect::PublishNext]).then(SyncCall::Shrink)
    }

    fn repeat_objections(&mut self, cx: &Context<'_>) {
        let (term, Some(logs)) = (self.machine.term(), &mut self.one_log) else { return };
        for (standby, vote) in logs.sync.objections.review(&logs.sync.members, term, cx.now()) {
            // Such a vote has its effects only when the set shrinks.
            let _ = self.on_vote(cx, term, standby, vote);
        }
    }

    /// On the leader: takes the topics and then the standbys that are behind out of sync.
    fn shrink_set(&mut self, cx: &Context<'_>) -> Effects {
        if cx.follows() || !self.may_change_set() {
            // An inquiry that is left open would later be judged by old answers.
            self.one_log.iter_mut().for_each(|logs| logs.sync.complaints.open.clear());
            return Effects::NONE;
        }
        self.hear_complaints(cx);
        self.except_topics(cx).then(SyncCall::TakeBehind)
    }

    fn take_behind(&mut self, cx: &Context<'_>) -> Vec<(ClusterId, String)> {
        let Some(logs) = &mut self.one_log else { return Vec::new() };
        let mut behind = logs.sync.take_reported(self.machine.term());
        let Some(logs) = &self.one_log else { return behind };
        behind.extend(logs.sync.members.decision().standbys.keys().filter_map(|standby| {
            let why = match () {
                () if self.synchronous_scope() != Some(logs.sync.members.scope()) => {
                    "the configuration has changed"
                }
                () if !self.agree_on_scope(cx) => DISAGREEMENT,
                () => match self.can_have_journal(cx).filter(|can| *can != self.has_synchronous_journal())? {
                    true => "it joins again with a journal",
                    false => "it joins again without a journal",
                },
            };
            Some((*standby, why.into()))
        }));
        behind
    }

    fn leave_set(&mut self, cx: &Context<'_>, standby: ClusterId, why: String) -> Effects {
        let Self { id, one_log: Some(logs), .. } = self else { return Effects::NONE };
        let input = Input::Behind { publishes_first: cx.fleet.is_none() };
        let transition = logs.sync.members.step(standby, input, cx.decisions.generation + 1);
        if transition == Some(Transition::Left) {
            tracing::warn!(
                virtual_cluster = id.name(),
                cluster = &*logs.name(standby),
                "the standby is no longer in sync: {why}"
            );
            logs.sync.left_ms = Some(Clock::unix_ms());
        }
        logs.sync.reasons.insert(standby, why);
        Effects::when(transition.is_some(), [Effect::Hurry(cx.now()), Effect::Decide])
    }

    /// Whether all instances that serve a chain have `copy.journal`.
    pub(super) fn agree_on_journal(&self, cx: &Context<'_>) -> bool {
        let mut serving = cx.others().filter(|(_, report)| report.chains.contains_key(self.id.name()));
        self.wants_journal()
            && serving.all(|(_, report)| report.journals.iter().any(|name| **name == *self.id.name()))
    }

    /// For all instances and standbys; `None`: that is not known yet.
    fn can_have_journal(&self, cx: &Context<'_>) -> Option<bool> {
        let copiers = &self.one_log.as_ref()?.copiers.running;
        // One that has it does not lose its place for another's sake.
        let has_one = |copier: &Copier| {
            self.has_synchronous_journal()
                && copier.can_have_journal() != Some(false)
                && self.in_sync_since(&copier.clusters()[1].name).is_some()
        };
        let all = Vec::from_iter(copiers.iter().map(Copier::can_have_journal));
        match () {
            () if !self.agree_on_journal(cx) => Some(false),
            () if cx.follows() || copiers.iter().any(has_one) => Some(true),
            () if all.contains(&Some(false)) => Some(false),
            () => all.into_iter().min()?,
        }
    }

    fn agree_on_scope(&self, cx: &Context<'_>) -> bool {
        let (name, own) = (self.id.name(), self.configured_scope());
        let mut serving = cx.others().filter(|(_, report)| report.chains.contains_key(name));
        serving.all(|(_, report)| report.synchronous.as_ref().and_then(|all| all.get(name).copied()) == own)
    }
}

/// For the report of this instance.
pub(in super::super) fn transactional_topics(local: &Local<'_>) -> BTreeSet<u32> {
    local
        .chains
        .iter()
        .flat_map(|chain| &chain.one_log)
        .flat_map(|logs| logs.sync.transactional.hashes())
        .collect()
}
