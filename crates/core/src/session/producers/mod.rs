//! Producers over a switch: their first batches, the order of the others, their slots, and their transactions.

pub(super) mod first;
pub(super) mod opening;
mod order;
pub(super) mod redirect;
pub(super) mod transactions;
