//! Which settings a copied topic gets on which cluster (`docs/decisions/0047-topic-settings.md`). Nothing here sends a request.
//!
//! Kafka does not say who has set an override, so a stored [`Ledger`] tells the intent of users from Pointsman's adaptations. [`decide`]
//! updates it from what the clusters report, and gives a [`Verdict`] for each setting on each of them.

mod catalog;
mod ledger;
mod observed;
mod refused;
#[cfg(test)]
mod tests;
mod verdict;

pub use catalog::{
    APPEND_TIME, CLEANUP_POLICY, LIFTED, MIN_IN_SYNC, POLICY_STEP, RETENTION_BYTES, RETENTION_MS,
    TIMESTAMP_TYPE, TOMBSTONES_MS, UNCLEAN_ELECTION, is_harmless, is_reached_by_step, is_same, is_vital,
};
pub use ledger::{Ledger, Note};
pub use observed::{Observed, Value};
pub use refused::Refused;
pub use verdict::{Decision, Verdict, Verdicts, decide};
