//! The identity of a broker over switches.

use super::NodeId;
use std::fmt;

/// A broker in one term of a chain. A node id alone is ambiguous, because two clusters serve during a consumer drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Generation of the switch that made its cluster active.
    pub since: u64,
    /// Its node id.
    pub node: NodeId,
    /// Which chain of a mesh its cluster is in: two of them may have switched in the same generation. 0 without a mesh.
    pub chain: u32,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.node.fmt(f)
    }
}
