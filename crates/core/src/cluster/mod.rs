//! What is observed of a real cluster: its brokers and topics, where its logs end, which API versions it speaks.
//!
//! All of it steers routing; it decides nothing.

pub mod api_versions;
pub mod availability;
pub mod broker_ordinals;
pub mod complaints;
mod ends;
pub mod forwarded;
mod growth;
pub mod health;
mod landmark;
mod log_offsets;
mod peer;
mod policies;
pub mod topology;

pub use ends::{CopyTarget, LogEndOffsets};
pub use growth::Growth;
pub use landmark::Landmark;
pub use log_offsets::LogOffsets;
pub use peer::Peer;
pub use policies::CleanupPolicies;

use crate::config::Address;
use std::sync::Arc;
use topology::TopologyCell;

/// A real node id.
pub type NodeId = i32;

/// A real cluster.
#[derive(Debug, Default)]
pub struct Cluster {
    /// Name in the configuration.
    pub name: Arc<str>,
    /// Bootstrap servers as last resolved from their source (static list, SRV record or file).
    pub bootstrap: Vec<Address>,
    /// Brokers, leaders and coordinators as last observed. Shared between snapshots.
    pub topology: Arc<TopologyCell>,
    /// Where its logs begin and end, as last polled. Shared between snapshots.
    pub ends: Arc<LogEndOffsets>,
}
