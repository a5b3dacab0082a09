//! What an operator may want, and why it may be refused.

use super::HoldChange;
use std::sync::Arc;

/// What an operator wants.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Make this cluster active, and stay there until it loses quorum: no automatic failback before
    /// [`Command::Automatic`].
    Switch {
        /// The cluster.
        to: Arc<str>,
        /// The generation the operator looked at; another switch since then voids the command.
        seen: Option<u64>,
        /// Also without quorum. It is then left when it loses a quorum that it has had since.
        force: bool,
    },
    /// Go back to the most preferred cluster that has quorum, without waiting for `hold`.
    Failback,
    /// Give the decision back to the policy: a preferred cluster that has had quorum for `hold` takes over again, at once
    /// if it already has.
    Automatic,
    /// Begin or end a hold. All instances of a fleet must know this command.
    Holds(HoldChange),
}

impl std::fmt::Display for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Switch { to, force: false, .. } => write!(f, "switch to {to}"),
            Self::Switch { to, force: true, .. } => write!(f, "switch to {to}, by force"),
            Self::Failback => f.write_str("fail back"),
            Self::Automatic => f.write_str("automatic again"),
            Self::Holds(change) => change.fmt(f),
        }
    }
}

/// Why a command was refused.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The chain has no such cluster.
    #[error("the chain has no cluster {0}")]
    NotInChain(Arc<str>),
    /// It is the active one.
    #[error("{0} is active already")]
    AlreadyActive(Arc<str>),
    /// It has no quorum.
    #[error("{0} has no quorum")]
    NoQuorum(Arc<str>),
    /// It was lost, and has not reported since where a compacted log ends.
    #[error("{0} has not reported the end offsets of its compacted topics since its return")]
    EndsUnknown(Arc<str>),
    /// The active cluster is lost, and has acknowledged records without this standby.
    #[error("{0} is not in sync: it may lack acknowledged records and commits")]
    NotInSync(Arc<str>),
    /// There was another switch since the generation that the operator looked at.
    #[error("decided for generation {seen}, but generation {since} switched")]
    Outdated {
        /// What the operator saw.
        seen: u64,
        /// Generation of the newest switch.
        since: u64,
    },
    /// No cluster that is preferred to the active one has quorum.
    #[error("no cluster preferred to the active one has quorum")]
    NothingPreferred,
    /// A switch is in progress.
    #[error("a switch is under way")]
    Switching,
    /// No command holds the active cluster.
    #[error("no command holds the active cluster")]
    NotPinned,
    /// With `scope: broker` there is no cluster to switch to.
    #[error("with `scope: broker` each slot follows its own brokers")]
    EachSlotAlone,
    /// The logs have reached a limit on spans, most of all those of this topic.
    #[error("the logs have too many spans, most of all in topic {0}")]
    TooManySpans(Arc<str>),
    /// This topic has records twice until its clean copy is finished.
    #[error("the clean copy of topic {0} is unfinished")]
    CleanCopy(Arc<str>),
    /// An instance of the fleet would ignore a hold.
    #[error("an instance runs a release without holds")]
    OlderRelease,
    /// It is not known yet whether one would.
    #[error("an instance is starting")]
    InstanceStarting,
    /// A single instance could not store the switch of a replicated chain.
    #[error("the state cannot be stored")]
    StateNotStored,
    /// No leader of the fleet can take the command.
    #[error("no leader of the fleet can take the command")]
    NoLeader,
    /// The leader of the fleet did not answer. It may have carried the command out.
    #[error("the leader of the fleet did not answer")]
    NoAnswer,
}

impl Refusal {
    /// As programs read it.
    pub fn word(&self) -> &'static str {
        match self {
            Self::NotInChain(_) => "not_in_chain",
            Self::AlreadyActive(_) => "already_active",
            Self::NoQuorum(_) => "no_quorum",
            Self::EndsUnknown(_) => "ends_unknown",
            Self::NotInSync(_) => "not_in_sync",
            Self::Outdated { .. } => "outdated",
            Self::NothingPreferred => "nothing_preferred",
            Self::Switching => "switching",
            Self::NotPinned => "not_pinned",
            Self::EachSlotAlone => "each_slot_alone",
            Self::TooManySpans(_) => "too_many_spans",
            Self::CleanCopy(_) => "clean_copy",
            Self::OlderRelease => "older_release",
            Self::InstanceStarting => "instance_starting",
            Self::StateNotStored => "state_not_stored",
            Self::NoLeader => "no_leader",
            Self::NoAnswer => "no_answer",
        }
    }

    /// What to do about it.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::NotInChain(_) => "name a cluster of its chain; the status lists them",
            Self::AlreadyActive(_) => "nothing to do",
            Self::NoQuorum(_) => {
                "see its brokers in the status; `force` switches to it, and can lose acknowledged records"
            }
            Self::EndsUnknown(_) => {
                "ask again when their partitions have leaders; `force` can put old values last"
            }
            Self::NotInSync(_) => {
                "bring the lost cluster back, or use `force` and give up those acknowledged records; the status shows the lag"
            }
            Self::Outdated { .. } => "look at the status again, and decide anew",
            Self::NothingPreferred => "see the brokers of the preferred clusters in the status",
            Self::Switching | Self::InstanceStarting => "ask again in a moment",
            Self::NotPinned => "nothing to do: the policy decides already",
            Self::EachSlotAlone => "use `scope: cluster` to switch by command",
            Self::TooManySpans(_) => "wait for the retention of that topic, or delete its oldest records",
            Self::CleanCopy(_) => {
                "wait for it, or end it sooner with `pointsman leave --cancel`; after `force` it goes on on the other cluster"
            }
            Self::OlderRelease => "upgrade all instances first",
            Self::StateNotStored => "repair the state file's disk, or etcd; the status has the error",
            Self::NoLeader => "see the fleet in the status, and check etcd",
            Self::NoAnswer => "see in the status whether the command was carried out",
        }
    }
}
