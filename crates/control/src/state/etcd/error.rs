//! Why a state in etcd is not used.

use std::fmt;

/// What is wrong with the state at this place.
#[derive(Debug)]
pub struct EtcdError {
    /// The configured prefix.
    pub prefix: String,
    /// What is wrong.
    pub problem: EtcdProblem,
}

/// What is wrong with a state in etcd. Nothing has been overwritten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EtcdProblem {
    /// etcd does not answer, or refuses.
    Unreadable(String),
    /// A value is not what Pointsman wrote.
    Damaged(String),
    /// A newer version has written it.
    Newer(u64),
    /// It is the state of another fleet, which differs in this.
    OtherFleet(String),
    /// Another process uses it, as it describes itself.
    InUse(String),
    /// Another instance of the fleet has this name.
    NameTaken(String),
    /// The instance with this name serves without etcd, and has a newer state or roster.
    Outdated(String),
}

impl fmt::Display for EtcdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { prefix, problem } = self;
        match problem {
            EtcdProblem::Unreadable(why) => {
                write!(f, "the state in etcd under {prefix} cannot be read: {why}")
            }
            EtcdProblem::Damaged(what) => write!(
                f,
                "the state in etcd under {prefix} is damaged: {what}. It says which cluster is active, so Pointsman does not start \
                 with a guess. Restore etcd from a backup; or delete the keys that begin with {prefix}/, then Pointsman starts as \
                 for the first time: it activates the first cluster of each chain that has quorum, and clients that were connected \
                 before must be restarted"
            ),
            EtcdProblem::Newer(layout) => write!(
                f,
                "the state in etcd under {prefix} has format {layout}, which this version does not read: start the newer version again"
            ),
            EtcdProblem::OtherFleet(difference) => write!(
                f,
                "the state in etcd under {prefix} is that of another fleet: {difference}. Give this one another \
                 `state.etcd.prefix`; or delete the keys that begin with {prefix}/, if nobody needs them"
            ),
            EtcdProblem::NameTaken(name) => write!(
                f,
                "the fleet in etcd under {prefix} already has an instance with the name {name}. End that one first, or give this one \
                 another `state.fleet.instance`"
            ),
            EtcdProblem::Outdated(name) => write!(
                f,
                "the state in etcd under {prefix} is older than the one with which instance {name:?} serves without etcd, so two \
                 clusters could take writes. Let the running instances reach this etcd, or stop them first"
            ),
            EtcdProblem::InUse(holder) => write!(
                f,
                "the state in etcd under {prefix} is in use by {holder}: two instances that decide could serve clients from two \
                 clusters. End the other one first, or give this one another `state.etcd.prefix`. To run several instances, set \
                 `state.fleet` on all of them"
            ),
        }
    }
}
