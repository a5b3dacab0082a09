//! Open transactions at a switch. A planned one waits for them, and meanwhile no new transaction begins. With replication
//! it then replays those that are left.

use super::super::{chain::Chain, reconciler::Reconciler};
use crate::{
    clock::Clock,
    replication::{Producers, Replayed},
};
use pointsman_core::{
    Now,
    failover::Input,
    log::{Replay, ReplayStage},
    observe::status::{Interrupted, WaitStatus},
    producers::{holders::Holders, producer_ids::ProducerIds},
};

impl Chain {
    /// The table of transactional producers, which the home chain keeps for all chains, and this chain's number in it.
    pub(in super::super) fn holders<'a>(&'a self, all: &'a [Self]) -> (&'a Holders, usize) {
        let own = || all.iter().filter(|chain| chain.is_of(self.id.virtual_cluster()));
        let number = own().position(|chain| chain.id == self.id).unwrap_or(0);
        (&own().next().unwrap_or(self).handover.commits.holders, number)
    }

    /// Number of open transactions of connected clients. `all`: the chains of this instance.
    pub(crate) fn open_transactions(&self, all: &[Self], now: Now) -> usize {
        let (holders, number) = self.holders(all);
        holders.open(number, now)
    }

    /// What a switch has left open, before it enters the history. Transactions go on if the same cluster serves again.
    pub(in super::super) fn interrupted(&self, all: &[Self], now: Now) -> Option<Interrupted> {
        let active = self.machine.active().filter(|_| self.wants_copies())?;
        let left =
            self.switches.iter().find_map(|switch| switch.to.as_deref()).filter(|left| **left != **active)?;
        let (holders, number) = self.holders(all);
        let ids = ProducerIds::new(self.id.virtual_cluster(), self.machine.term().checked_sub(1)?);
        let mut all = holders.interrupted(ids.on_chain(number), now, Clock::unix_ms());
        let replayed = self.accepted_replay().map(|replay| replay.transactions).unwrap_or_default();
        for open in &mut all {
            open.continued = replayed.iter().any(|replayed| replayed.name == open.transactional_id);
            open.records.retain(|_| !open.continued);
        }
        Interrupted::new(left, all)
    }

    /// The replay with which the present term has begun.
    pub(in super::super) fn accepted_replay(&self) -> Option<Replay> {
        let (logs, active) = self.one_log.as_ref().zip(self.machine.active())?;
        let replay = logs.topics.replay(ReplayStage::Accepted)?;
        (replay.term.checked_add(1) == Some(self.machine.term()) && logs.id(active) == Some(replay.to))
            .then_some(replay)
    }

    /// A cluster has become active. Each state that says so has to say too whether its replay counts.
    pub(in super::super) fn accept_replay(&mut self, active: &str) {
        let Some(logs) = &mut self.one_log else { return };
        let Some(replay) = logs.copiers.replayed.take().and_then(|replayed| replayed.accept(active)) else {
            return;
        };
        std::sync::Arc::make_mut(&mut logs.topics).set_replay(ReplayStage::Accepted, Some(&replay));
        if let Some(waited) = &mut self.waited {
            waited.aborted = waited.aborted.saturating_sub(replay.transactions.len());
        }
    }
}

impl Reconciler {
    /// `None`: an instance of an older release would refuse their requests after a replay. So would a chain that needs a
    /// standby in sync and has no journal, because the old cluster is not before they end.
    pub(super) fn resumable_producers(&self, at: usize) -> Option<Producers> {
        let (chain, synchronous) = (&self.chains[at], &self.chains[at].copy.synchronous);
        let needs_standby =
            chain.synchronous_scope().is_some() && synchronous.refuses && !chain.has_synchronous_journal();
        let all_resume = self.others().all(|(_, report)| report.resumes_transactions);
        self.producers(at, chain.machine.term()).filter(|_| !needs_standby && all_resume)
    }

    pub(in super::super) fn producers(&self, at: usize, term: u32) -> Option<Producers> {
        let (chain, name) = (&self.chains[at], self.chains[at].id.virtual_cluster());
        let commits = self.chains.iter().find(|home| home.is_of(name))?.handover.commits.clone();
        let ids = ProducerIds::new(name, term).on_chain(chain.holders(&self.chains).1);
        Some(Producers { commits, term, ids })
    }

    /// The fence of a switch has passed with a replay, which is undone unless its target becomes active next.
    pub(in super::super) fn on_replayed(&mut self, at: usize, generation: u64, replayed: Replayed) {
        let Chain { machine, one_log: Some(logs), .. } = &mut self.chains[at] else { return };
        if machine.since() == generation && machine.planned().is_some() {
            logs.copiers.replayed = Some(replayed);
            self.on_fenced(at, generation);
        }
    }

    /// Notes how long a planned switch has waited for transactions, when it begins.
    pub(in super::super) fn stop_waiting(&mut self, at: usize, now: Now) {
        let Some(since) = self.chains[at].waits_since.take() else { return };
        let (took, open) = (now.saturating_sub(since), self.chains[at].open_transactions(&self.chains, now));
        if open > 0 && self.chains[at].wants_copies() {
            tracing::info!(
                virtual_cluster = self.chains[at].id.name(),
                "{open} transactions are still open after {took:?}"
            );
        } else if open > 0 {
            tracing::warn!(
                virtual_cluster = self.chains[at].id.name(),
                "the switch aborts {open} transactions that are still open after {took:?}"
            );
        }
        let took_ms = (took.as_secs_f64() * 1e3).round();
        self.chains[at].waited =
            Some(WaitStatus { took_ms, aborted: open }).filter(|w| w.took_ms > 0.0 || open > 0);
    }

    /// Holds new transactions back during a planned switch, and steps the machine when no transaction is open any more.
    pub(in super::super) fn check_transactions(&mut self, at: usize) {
        let now = self.around.clock.now();
        let chain = &self.chains[at];
        let waits = chain.machine.holds_transactions();
        let (holders, number) = chain.holders(&self.chains);
        holders.hold(number, waits || chain.machine.switching());
        if !waits || chain.machine.settling().is_some() {
            return;
        }
        let open = holders.open(number, now);
        if chain.waits_since.is_none() && open > 0 {
            tracing::info!(
                virtual_cluster = chain.id.name(),
                "the switch waits for {open} open transactions"
            );
        }
        self.chains[at].waits_since.get_or_insert(now);
        if open == 0 && self.reports_on(at).all(|report| report.transactions_ended) {
            self.step(at, Input::TransactionsEnded);
        }
    }
}
