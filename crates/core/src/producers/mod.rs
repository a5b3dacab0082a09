//! What is remembered of producers over all client connections: their ids, the order of their batches, and their transactions.

pub mod commits;
pub mod committers;
pub mod holders;
pub mod openings;
pub mod order_guard;
pub mod pending;
pub mod producer_ids;
