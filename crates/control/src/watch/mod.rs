//! Tasks that observe a cluster: health, metadata, offsets and replication. They report to the reconcile loop, and decide nothing.

pub(crate) mod availability;
pub(crate) mod checkpoints;
pub mod discovery;
pub(crate) mod metadata;
pub(crate) mod offsets;
pub(crate) mod probe;
pub mod replication;
pub(crate) mod spares;
