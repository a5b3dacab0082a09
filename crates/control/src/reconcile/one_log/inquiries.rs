//! On the leader: turns overdue waits into the decision that a standby is behind, if the [decider](Inquiry) blames it for them.

use super::{
    super::{chain::Chain, chain_logs::complaints::Complaint, context::Context, membership::Fleet},
    synchronous::NO_QUORUM,
};
use crate::replication::Overdue;
use pointsman_core::{
    cluster::health::Standing,
    fleet::{Case, Checker, Inquiry, Verdict},
    log::ClusterId,
};
use std::sync::Arc;

impl Chain {
    /// In each round in which the set may change.
    pub(super) fn hear_complaints(&mut self, cx: &Context<'_>) {
        let (Some(active), Some(logs)) = (self.serving().cloned(), &self.one_log) else { return };
        for standby in logs.sync.members.decision().standbys.into_keys() {
            self.watch_standby(cx, &active, standby);
        }
        let Some(logs) = &mut self.one_log else { return };
        let (mut open, term) = (std::mem::take(&mut logs.sync.complaints.open), self.machine.term());
        open.retain(|(_, own), _| *own == term);
        for (key @ (standby, _), mut complaint) in open {
            let verdict = self.judge(cx, &active, standby, &mut complaint);
            let Some(logs) = &mut self.one_log else { return };
            match verdict {
                Some(Verdict::Open) => drop(logs.sync.complaints.open.insert(key, complaint)),
                Some(verdict) if !verdict.is_upheld() => {
                    let (virtual_cluster, cluster) = (self.id.name(), &*logs.name(standby));
                    tracing::debug!(virtual_cluster, cluster, ?verdict, "the standby keeps its place");
                }
                Some(_) | None => logs.sync.uphold(key, complaint),
            }
        }
    }

    /// Notes who copies to a standby that answers wait for, and complains if it has lost quorum and none of them reaches it.
    fn watch_standby(&mut self, cx: &Context<'_>, active: &str, standby: ClusterId) {
        let Some(name) = self.one_log.as_ref().map(|logs| logs.name(standby)) else { return };
        let copiers = self.assigned_copiers(cx, &name);
        let Self { machine, one_log: Some(logs), .. } = self else { return };
        let is_copied = || cx.reach().is_some_and(|reach| reach.can_copy(&copiers, [active, &name]));
        if machine.standing(&name) == Standing::Lost && !is_copied() {
            logs.sync.complaints.add(standby, machine.term(), Overdue::Standby(NO_QUORUM.into()));
        }
        if let Some(leading) = cx.fleet.and_then(|fleet| fleet.leading.as_ref()) {
            logs.sync.complaints.assignments.entry(standby).or_default().update(
                leading.election,
                copiers,
                cx.now(),
            );
        }
    }

    /// Begins the inquiry of a complaint if it has none. `None`: nobody else can be asked, or the standby has no place to lose.
    fn judge(
        &mut self,
        cx: &Context<'_>,
        active: &Arc<str>,
        standby: ClusterId,
        complaint: &mut Complaint,
    ) -> Option<Verdict> {
        let (fleet, reach) = cx.fleet.zip(cx.reach())?;
        let logs =
            self.one_log.as_mut().filter(|logs| logs.sync.members.awaited().any(|id| id == standby))?;
        let inquiry = complaint.inquiry.get_or_insert_with(|| Inquiry {
            active: fleet.next_check(active.clone()),
            standby: fleet.next_check(logs.name(standby)),
        });
        let assignment = logs.sync.complaints.assignments.get_mut(&standby)?;
        let had_time = assignment.had_time(self.copy.synchronous.timeout, cx.now());
        let verdict = inquiry.verdict(reach, Case { copiers: assignment.copiers(), had_time });
        if verdict == Verdict::WorkMoves {
            assignment.note_excuse();
        }
        Some(verdict)
    }
}

impl Fleet {
    /// A cluster, with the number of its first check that begins after now.
    fn next_check(&self, cluster: Arc<str>) -> (Arc<str>, u64) {
        let check = self.checkers.get(&cluster).map_or(0, Checker::next_check);
        (cluster, check)
    }
}
