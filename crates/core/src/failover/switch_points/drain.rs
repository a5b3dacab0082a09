//! The consumers' half of a planned move: produces have left a cluster, and consumers stay on it until they have read what it
//! took, for `consumer_drain` at most.
//!
//! ```text
//!            planned move                all is read, or half the time is over         all is committed, or time is over,
//!  Together ─────────────▶ Draining ────────────────────────────────────▶ (leaving) ──── or the cluster lost quorum ─┐
//!     ▲                    publish: consumers stay       publish: groups are asked to leave                          │
//!     │                                                                                                              ▼
//!     └────────────────────────────────────────────────────────────────────────────────────────────────────────── Moving
//!              fence passed or its deadline; publish: consumers follow, higher epoch base        publish: consumers wait
//! ```
//!
//! Produces are never held up by any of it. If they have to move again, consumers move with them.

use crate::{
    Now,
    cluster::health::Standing,
    failover::{Action, Drained, Ended, Input, Machine, Moment, PendingSwitch, Phase, Reason, next},
    limits::FENCE_WAIT,
};
use std::sync::Arc;

/// One stay of the chain on a cluster.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Term {
    /// The cluster.
    pub cluster: Arc<str>,
    /// Generation of the switch that made it active.
    pub since: u64,
    /// Added to its real leader epochs.
    pub epoch_base: i32,
    /// Its number among the terms of the chain.
    pub number: u32,
}

/// Which cluster serves consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consumers<'a> {
    /// The active one.
    Together,
    /// The one that produces have left. `leaving`: groups are asked to commit and to join again.
    Stay {
        /// The cluster, as it was when it was active.
        on: &'a Term,
        /// Whether groups are asked to leave.
        leaving: bool,
    },
    /// None, for a moment.
    Wait,
}

/// What consumers do while a cluster is active.
#[derive(Debug, Clone, Default)]
pub(in crate::failover) enum ConsumerPhase {
    #[default]
    Together,
    Draining(Drain),
    /// Older snapshots may still be in use.
    Moving {
        generation: u64,
        deadline: Now,
        epoch_base: i32,
    },
}

#[derive(Debug, Clone)]
pub(in crate::failover) struct Drain {
    on: Term,
    begun: Now,
    until: Now,
    /// Epoch base that is reserved for when consumers follow: a restart may come right after that.
    epoch_base: i32,
    pub(in crate::failover) leaving: bool,
    /// What the control plane reported.
    read: bool,
    committed: bool,
}

impl Machine {
    /// Which cluster serves consumers.
    pub fn consumers(&self) -> Consumers<'_> {
        match (&self.phase, &self.consumer_phase) {
            (Phase::Closing(PendingSwitch { drained: Some(on), .. }, _), _) => {
                Consumers::Stay { on, leaving: false }
            }
            (Phase::Serving(_), ConsumerPhase::Draining(drain)) => {
                Consumers::Stay { on: &drain.on, leaving: drain.leaving }
            }
            (Phase::Serving(_), ConsumerPhase::Moving { .. }) => Consumers::Wait,
            _ => Consumers::Together,
        }
    }

    /// Whether consumers are not where produces are.
    pub fn trailing(&self) -> bool {
        !matches!(self.consumer_phase, ConsumerPhase::Together)
    }

    /// The term that consumers may stay in when produces leave now: at a planned move, from a cluster that is well.
    pub(in crate::failover) fn term_to_drain(
        &self,
        wanted: Option<&Arc<str>>,
        reason: Reason,
    ) -> Option<Term> {
        let from = self.active()?;
        let planned = matches!(reason, Reason::Command | Reason::Failback);
        let well = self.standing(from) == Standing::Quorum && wanted.is_some_and(|to| to != from);
        (planned && well && !self.rules.consumer_drain.is_zero()).then(|| Term {
            cluster: from.clone(),
            since: self.since,
            epoch_base: self.epoch_base,
            number: self.term,
        })
    }

    pub(in crate::failover) fn begin_drain(&mut self, on: Term, epoch_base: i32, now: Now) {
        let until = now + self.rules.consumer_drain;
        let (leaving, read, committed) = (false, false, false);
        self.consumer_phase =
            ConsumerPhase::Draining(Drain { on, begun: now, until, epoch_base, leaving, read, committed });
    }

    /// Takes in what the control plane found out about the drain of this switch.
    pub(in crate::failover) fn note_drain(&mut self, input: &Input) {
        let ConsumerPhase::Draining(drain) = &mut self.consumer_phase else { return };
        match input {
            Input::Read { switch } if *switch == self.since => drain.read = true,
            Input::Committed { switch } if *switch == self.since => {
                (drain.read, drain.committed) = (true, true);
            }
            _ => {}
        }
    }

    /// When consumers' half wants a step, if nothing happens before.
    pub(in crate::failover) fn consumer_deadline(&self) -> Option<Now> {
        match &self.consumer_phase {
            ConsumerPhase::Together => None,
            // It may have been lost while produces were moved.
            ConsumerPhase::Draining(drain) if self.is_lost(drain) => Some(drain.begun),
            ConsumerPhase::Draining(drain) if drain.leaving => Some(drain.until),
            ConsumerPhase::Draining(drain) => Some(drain.ask_at()),
            ConsumerPhase::Moving { deadline, .. } => Some(*deadline),
        }
    }

    /// Produces have to move again: consumers go with them.
    pub(in crate::failover) fn interrupt_drain(&mut self, now: Now) -> Option<Action> {
        let ConsumerPhase::Draining(drain) = std::mem::take(&mut self.consumer_phase) else { return None };
        Some(self.over(&drain, Ended::Interrupted, now))
    }

    /// The next step of consumers, while a cluster is active.
    pub(in crate::failover) fn follow(&mut self, moment: &mut Moment<'_>) -> Vec<Action> {
        let now = moment.now;
        let mut drain = match &self.consumer_phase {
            ConsumerPhase::Draining(drain) => drain.clone(),
            ConsumerPhase::Moving { deadline, epoch_base, .. } if now >= *deadline => {
                return self.move_consumers(*epoch_base, moment);
            }
            ConsumerPhase::Moving { .. } | ConsumerPhase::Together => return Vec::new(),
        };
        if let Some(ended) = self.end_of(&drain, now) {
            return self.end_drain(&drain, ended, moment);
        }
        if drain.leaving || !(drain.read || now >= drain.ask_at()) {
            return Vec::new();
        }
        drain.leaving = true;
        self.consumer_phase = ConsumerPhase::Draining(drain);
        vec![Action::Announce { generation: next(moment.generation) }]
    }

    fn end_of(&self, drain: &Drain, now: Now) -> Option<Ended> {
        if self.is_lost(drain) {
            return Some(Ended::Lost);
        }
        if drain.committed {
            return Some(Ended::Complete);
        }
        (now >= drain.until).then_some(Ended::Deadline)
    }

    fn is_lost(&self, drain: &Drain) -> bool {
        let cluster = &drain.on.cluster;
        self.standing(cluster) == Standing::Lost || !self.chain.contains(cluster)
    }

    fn end_drain(&mut self, drain: &Drain, ended: Ended, moment: &mut Moment<'_>) -> Vec<Action> {
        let over = self.over(drain, ended, moment.now);
        let generation = next(moment.generation);
        let epoch_base = drain.epoch_base;
        self.consumer_phase =
            ConsumerPhase::Moving { generation, deadline: moment.now + FENCE_WAIT, epoch_base };
        vec![Action::FenceConsumers { generation }, over]
    }

    fn over(&self, drain: &Drain, ended: Ended, now: Now) -> Action {
        let took = now.saturating_sub(drain.begun);
        Action::Drained(Drained { switch: self.since, cluster: drain.on.cluster.clone(), took, ended })
    }

    /// Nothing uses the drained cluster any more.
    pub(in crate::failover) fn pass_consumers_fence(&mut self, passed: u64, now: Now) {
        if let ConsumerPhase::Moving { generation, deadline, .. } = &mut self.consumer_phase
            && *generation == passed
        {
            *deadline = now;
        }
    }

    /// Consumers follow. They may have been shown epochs of the active cluster already, so these rise once more: what a consumer
    /// brings from the other log is older.
    fn move_consumers(&mut self, epoch_base: i32, moment: &mut Moment<'_>) -> Vec<Action> {
        self.consumer_phase = ConsumerPhase::Together;
        self.epoch_base = epoch_base;
        let generation = next(moment.generation);
        vec![Action::MoveConsumers { generation, epoch_base }]
    }
}

impl ConsumerPhase {
    /// The epoch base that is reserved for when consumers follow.
    pub(in crate::failover) fn reserved(&self) -> Option<i32> {
        match self {
            ConsumerPhase::Together => None,
            ConsumerPhase::Draining(Drain { epoch_base, .. }) | ConsumerPhase::Moving { epoch_base, .. } => {
                Some(*epoch_base)
            }
        }
    }
}

impl Drain {
    /// When groups are asked to leave at the latest: half of the time is for reading, half for committing.
    fn ask_at(&self) -> Now {
        self.begun + (self.until - self.begun) / 2
    }
}
