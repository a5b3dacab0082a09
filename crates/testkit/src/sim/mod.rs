//! Seeded models for what `crates/simulator` does not draw. Each runs the rules of `pointsman-core` between models of clients and clusters.
//!
//! | model | what only it has |
//! | --- | --- |
//! | [`fleet`] | clocks that differ and drift |
//! | [`one_log`] | commits that expire or are made in transactions, lost records, topics that are created again, starts with an old state or none |
//! | [`producers`] | the retry rules of four client libraries |
//! | [`transactions`] | transactions of both protocol versions |
//!
//! `cargo xtask test sim::` runs them.

pub mod fleet;
pub mod one_log;
pub mod producers;
pub mod transactions;
