//! What should be active: the rules of the machine, without its phases.

use super::{Failback, Machine, Reason, Refusal, Standing};
use crate::{Now, limits::RETURN_WAIT};
use std::sync::Arc;

/// What a planned move to a cluster lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unready {
    /// Some end offsets. An automatic failback waits for `hold` plus [`RETURN_WAIT`].
    Ends,
    /// The end of a compacted log. No planned move goes there: the last records of that log would follow newer ones.
    TableEnds,
    /// Its copy has not caught up, or it has not been healthy for long enough. An automatic failback waits for that.
    Copy,
    /// A move there could not be stored, so no planned one begins.
    State,
}

impl Machine {
    /// The standing of a cluster, as the machine knows it.
    pub fn standing(&self, cluster: &str) -> Standing {
        self.seen.get(cluster).map_or(Standing::Unknown, |s| s.standing)
    }

    /// The cluster to activate while none is: the first that has quorum, once those before it are known to have none.
    /// Without automatic failover only the first of the chain. The source of copies comes before all. A held chain waits for its last cluster.
    pub(super) fn first_eligible(&self) -> Option<Arc<str>> {
        let last = self.source.as_ref().or(self.last.as_ref());
        if let Some(last) = last.filter(|last| !self.holds.is_empty() && self.chain.contains(last)) {
            return (self.standing(last) == Standing::Quorum).then(|| last.clone());
        }
        let candidates = if self.fails_over() { self.chain.len() } else { 1 };
        let source = self.source.iter().filter(|source| self.chain.contains(source));
        let decided = source
            .chain(self.chain.iter().take(candidates))
            .find(|c| self.standing(c) != Standing::Lost && !self.out_of_sync.contains(c))?;
        (self.standing(decided) == Standing::Quorum).then(|| decided.clone())
    }

    /// Whether a failback can leave the active cluster at some time. `automatic: false` does not prevent one.
    pub fn may_fail_back(&self) -> bool {
        let is_free = !self.pinned && self.holds.is_empty();
        self.rules.failback == Failback::Automatic && is_free && self.active() != self.chain.first()
    }

    /// Where a failover from this cluster would go.
    pub fn fallback(&self, from: &Arc<str>) -> Option<&Arc<str>> {
        self.chain
            .iter()
            .find(|c| *c != from && self.standing(c) == Standing::Quorum && !self.out_of_sync.contains(c))
    }

    /// Whether to leave the active cluster now, what for, and why.
    pub(super) fn reason_to_leave(&self, active: &Arc<str>, now: Now) -> Option<(Option<Arc<str>>, Reason)> {
        if self.standing(active) == Standing::Lost {
            if self.forced {
                return None;
            }
            return self.fails_over().then(|| (self.fallback(active).cloned(), Reason::QuorumLost));
        }
        let (at, to) = self.failback_at(active)?;
        (now >= at).then_some((Some(to), Reason::Failback))
    }

    /// Sets the clusters that planned moves wait for. They may still be lost.
    pub fn set_unready(&mut self, clusters: Vec<(Arc<str>, Unready)>) {
        self.unready = clusters;
    }

    /// Sets the clusters that may not answer during a fence. No automatic failback leaves one of them or goes there.
    pub fn set_unsteady(&mut self, clusters: Vec<Arc<str>>) {
        self.unsteady = clusters;
    }

    /// Whether both clusters of a failback are likely to answer.
    pub(super) fn are_steady(&self, from: &str, to: &str) -> bool {
        !self.unsteady.iter().any(|name| **name == *from || **name == *to)
    }

    /// Sets the cluster that the standbys copy. Any other would take over as at a failover, without the last records.
    pub fn set_source(&mut self, cluster: Option<Arc<str>>) {
        self.source = cluster;
    }

    /// Sets the standbys that may lack acknowledged records. Only a planned or a forced switch goes there.
    pub fn set_out_of_sync(&mut self, clusters: Vec<Arc<str>>) {
        self.out_of_sync = clusters;
    }

    fn unready(&self, cluster: &str) -> Option<Unready> {
        self.unready.iter().find(|(name, _)| **name == *cluster).map(|(_, why)| *why)
    }

    fn check_ends(&self, to: Arc<str>) -> Result<Arc<str>, Refusal> {
        let is_planned = self.active().is_some_and(|active| self.standing(active) != Standing::Lost);
        if !is_planned && self.out_of_sync.contains(&to) {
            return Err(Refusal::NotInSync(to));
        }
        match self.unready(&to).filter(|_| is_planned) {
            Some(Unready::TableEnds) => Err(Refusal::EndsUnknown(to)),
            Some(Unready::State) => Err(Refusal::StateNotStored),
            Some(Unready::Ends | Unready::Copy) | None => Ok(to),
        }
    }

    /// Sets the topic whose logs have no room for more spans. While there is one, only a failover or a forced switch moves the chain.
    pub fn set_full_topic(&mut self, topic: Option<Arc<str>>) {
        self.full_topic = topic;
    }

    /// When to fail back, and to which cluster, if everything stays as it is.
    pub(super) fn failback_at(&self, active: &str) -> Option<(Now, Arc<str>)> {
        let unwanted = self.rules.failback == Failback::Manual || self.pinned || self.full_topic.is_some();
        if unwanted || !self.holds.is_empty() || self.trailing() || self.standing(active) == Standing::Lost {
            return None;
        }
        let preferred = self.chain.iter().take_while(|c| &***c != active);
        let ripe = preferred.filter(|c| self.are_steady(active, c)).filter_map(|c| {
            let seen = self.seen.get(c).filter(|s| s.standing == Standing::Quorum)?;
            let ready = match self.unready(c) {
                None => seen.since,
                Some(Unready::Ends) => seen.since + RETURN_WAIT,
                Some(Unready::TableEnds | Unready::Copy | Unready::State) => return None,
            };
            Some((ready.max(self.activated) + self.rules.hold, c.clone()))
        });
        ripe.min_by_key(|(at, _)| *at)
    }

    /// Whether a switch by command would be refused now; returns the cluster.
    ///
    /// # Errors
    /// It would, for this reason.
    pub fn check_switch(&self, to: Arc<str>, seen: Option<u64>, force: bool) -> Result<Arc<str>, Refusal> {
        let waits = self.parting().is_some();
        if !(force && waits) {
            self.check_phase()?;
        }
        if !self.chain.contains(&to) {
            return Err(Refusal::NotInChain(to));
        }
        if self.active() == Some(&to) {
            return Err(Refusal::AlreadyActive(to));
        }
        if let Some(seen) = seen.filter(|seen| *seen < self.since) {
            return Err(Refusal::Outdated { seen, since: self.since });
        }
        if self.standing(&to) != Standing::Quorum && !force {
            return Err(Refusal::NoQuorum(to));
        }
        if force { Ok(to) } else { self.check_move(to) }
    }

    pub(super) fn check_failback(&self) -> Result<Arc<str>, Refusal> {
        self.check_phase()?;
        let preferred = self.chain.iter().take_while(|c| Some(*c) != self.active());
        let mut with_quorum = preferred.filter(|c| self.standing(c) == Standing::Quorum);
        let to = with_quorum.next().cloned().ok_or(Refusal::NothingPreferred)?;
        self.check_move(to)
    }

    fn check_move(&self, to: Arc<str>) -> Result<Arc<str>, Refusal> {
        if let Some(topic) = self.clean_copy() {
            return Err(Refusal::CleanCopy(topic.clone()));
        }
        self.check_spans()?;
        self.check_ends(to)
    }

    /// A command that leaves a lost cluster is a failover, so it needs no room.
    fn check_spans(&self) -> Result<(), Refusal> {
        let is_planned = self.active().is_some_and(|active| self.standing(active) != Standing::Lost);
        self.full_topic
            .clone()
            .filter(|_| is_planned)
            .map_or(Ok(()), |topic| Err(Refusal::TooManySpans(topic)))
    }

    pub(super) fn unpin(&mut self) -> Result<(), Refusal> {
        self.check_phase()?;
        if !self.pinned() {
            return Err(Refusal::NotPinned);
        }
        self.pinned = false;
        Ok(())
    }

    pub(super) fn check_phase(&self) -> Result<(), Refusal> {
        let waits = self.parting().is_some();
        let switching = matches!(self.phase, super::Phase::Closing(..)) || self.trailing() || waits;
        if switching { Err(Refusal::Switching) } else { Ok(()) }
    }
}
