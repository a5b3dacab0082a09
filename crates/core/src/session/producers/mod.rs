//! Producers over a switch: the order of their batches, their slots, and their transactions.

mod order;
pub(super) mod redirect;
pub(super) mod transactions;
