//! What is remembered of a chain of clusters over all client connections: producers, transactions, group members.

pub mod commits;
pub mod holders;
pub mod members;
pub mod openings;
pub mod order_guard;
pub mod pending;
pub mod producer_ids;
pub(crate) mod reported;

pub use crate::cluster::Peer;
