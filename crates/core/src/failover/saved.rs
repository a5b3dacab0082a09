//! What of a machine survives a restart.

use super::{Holds, Machine, PendingSwitch, Phase, Reason, Term};
use crate::{Now, TopicPartition, config::FailoverConfig};
use std::sync::Arc;

/// What the state store keeps of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Saved {
    /// The active cluster.
    pub active: Option<Arc<str>>,
    /// Generation of the newest fence or activation; 0: there was none yet.
    pub since: u64,
    /// Epoch base of the active cluster, or the one reserved for the next, or for when consumers follow.
    pub epoch_base: i32,
    /// How often the chain has moved to another cluster than the one that served last.
    #[serde(default)]
    pub term: u32,
    /// An operator chose the active cluster.
    #[serde(default)]
    pub pinned: bool,
    /// An operator chose it without quorum, and it has had none since.
    #[serde(default)]
    pub forced: bool,
    /// Consumers have not followed to the active cluster yet.
    #[serde(default)]
    pub trailing: bool,
    /// An older release would ignore them, so they need a state format of their own.
    #[serde(default, skip_serializing_if = "Holds::is_empty")]
    pub holds: Holds,
    /// Only in a fleet: how far a switch is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phases: Option<Box<Phases>>,
    /// Those of the last planned switch, while they are in their groups. The machine does not use them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub placeholders: SavedPlaceholders,
    /// Only of a single instance. The machine does not use them either.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renewals: Vec<SavedRenewal>,
}

/// How the cluster of one term knows a transactional producer of another.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SavedRenewal {
    /// As it stands in producer ids.
    pub term: i64,
    /// The id and epoch that the client has.
    pub client: (i64, i16),
    /// Those on the cluster.
    pub producer: (i64, i16),
    /// By partition: the client's sequence number that is 0 there.
    pub begun: Vec<(TopicPartition, i32)>,
}

/// A member without topics, in one generation of its group.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Placeholder {
    /// Its member id.
    pub member: String,
    /// The only generation that it takes part in.
    pub generation: i32,
}

/// Placeholders with their cluster and group, for the state store.
pub type SavedPlaceholders = Vec<((Arc<str>, Box<str>), Placeholder)>;

/// What a follower needs beyond what a restart needs. It has no times, because instances share no clock.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Phases {
    pub(super) last: Option<Arc<str>>,
    /// The epoch base in use. [`Saved`] has the one that is reserved.
    pub(super) epoch_base: i32,
    /// A planned switch that waits for transactions.
    pub(super) parting: Option<(Arc<str>, Reason)>,
    /// As [`Machine::is_forming`]. A release without it holds transactions back meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) forming: bool,
    /// As [`Machine::settling`].
    #[serde(default)]
    pub(super) settling: Option<u64>,
    /// The switch that has begun.
    pub(super) pending: Option<PendingSwitch>,
    /// As [`Machine::fence`].
    pub(super) fence: Option<u64>,
    /// The term that consumers stay in, and whether groups are asked to leave it.
    pub(super) drain: Option<(Term, bool)>,
    /// With `scope: broker`: the machine of each slot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) slots: Vec<Saved>,
}

impl Machine {
    /// What to store now.
    pub fn saved(&self) -> Saved {
        Saved {
            active: self.active().cloned(),
            since: self.since,
            epoch_base: self.consumer_phase.reserved().unwrap_or(self.epoch_base),
            term: self.term,
            pinned: self.pinned,
            forced: self.forced,
            trailing: self.trailing(),
            holds: self.holds.clone(),
            ..Saved::default()
        }
    }

    /// A machine that goes on where a process before this one ended. An active cluster that the chain no longer has
    /// is left: its place is taken as if it had lost quorum.
    pub fn restore(saved: &Saved, chain: Vec<Arc<str>>, rules: FailoverConfig, now: Now) -> Self {
        let mut machine = Machine::new(chain, rules);
        machine.since = saved.since;
        machine.epoch_base = saved.epoch_base;
        machine.term = saved.term;
        machine.last = saved.active.clone();
        if saved.active.is_none() && saved.since > 0 {
            // Between the two phases: some cluster may have served the next term, and nobody knows which.
            machine.term = saved.term.saturating_add(2);
        }
        machine.pinned = saved.pinned;
        machine.forced = saved.forced;
        machine.holds = saved.holds.clone();
        machine.activated = now;
        if let Some(active) = saved.active.as_ref().filter(|a| machine.chain.contains(a)) {
            // Consumers who had not followed do so now, because nobody knows what they have read. The epoch base is the one that was reserved
            // for that: above all that they have seen.
            machine.phase = Phase::Serving(active.clone());
        }
        machine
    }
}
