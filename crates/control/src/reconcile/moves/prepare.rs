//! The wait for open transactions before a planned switch. Meanwhile no new transaction begins.

use super::super::{chain::Chain, reconciler::Reconciler};
use pointsman_core::{Now, failover::Input, observe::status::WaitStatus};

impl Chain {
    /// Number of open transactions of connected clients.
    pub(crate) fn open_transactions(&self, now: Now) -> usize {
        self.handover.commits.holders.open(now)
    }

    /// Notes how long a planned switch has waited for transactions, when it begins.
    pub(in super::super) fn stop_waiting(&mut self, now: Now) {
        let Some(since) = self.waits_since.take() else { return };
        let (took, open) = (now.saturating_sub(since), self.open_transactions(now));
        if open > 0 {
            tracing::warn!(
                virtual_cluster = self.id.name(),
                "the switch aborts {open} transactions that are still open after {took:?}"
            );
        }
        let took_ms = (took.as_secs_f64() * 1e3).round();
        self.waited = Some(WaitStatus { took_ms, aborted: open }).filter(|w| w.took_ms > 0.0 || open > 0);
    }
}

impl Reconciler {
    /// Holds new transactions back during a planned switch, and steps the machine when no transaction is open any more.
    pub(in super::super) fn check_transactions(&mut self, at: usize) {
        let now = self.around.clock.now();
        let chain = &mut self.chains[at];
        let waits = chain.machine.parting().is_some();
        chain.handover.commits.holders.hold(waits || chain.machine.switching());
        if !waits || chain.machine.settling().is_some() {
            return;
        }
        let open = chain.open_transactions(now);
        if chain.waits_since.is_none() && open > 0 {
            tracing::info!(
                virtual_cluster = chain.id.name(),
                "the switch waits for {open} open transactions"
            );
        }
        chain.waits_since.get_or_insert(now);
        if open == 0 && self.reports_on(at).all(|report| report.transactions_ended) {
            self.step(at, Input::TransactionsEnded);
        }
    }
}
