//! The client of one real cluster. It finds leaders and coordinators, keeps connections, and gives each request a deadline.
//!
//! | type | what it keeps |
//! | --- | --- |
//! | [`Side`] | what is known of the cluster. All tasks share it |
//! | [`Brokers`] | the connections of one task |
//! | [`Coordinators`] | those, and the coordinator of each group |
//!
//! It never resends a write. A [`Fault`] tells the caller which cluster has failed, why, and whether a retry can help.

pub(crate) mod asker;
mod brokers;
mod coordinators;
mod fault;
mod hidden;
mod reads;
mod side;
#[cfg(test)]
mod tests;

pub(crate) use asker::Asker;
pub(crate) use brokers::{ACKS_MS, Brokers};
pub(crate) use coordinators::{ByGroup, Call, Coordinators, PIPELINED};
pub(crate) use fault::{Cause, Fault, THROTTLED};
pub(crate) use side::{Side, within};
