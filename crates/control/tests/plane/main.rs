//! The control plane in front of small clusters. These tests are one program, so they are linked once.

mod commands;
mod configuration;
mod drain;
mod etcd;
mod failover;
mod identity;
mod mesh;
mod metadata;
mod offsets;
mod one_log;
mod passthrough;
#[path = "../support/mod.rs"]
mod support;
mod versions;
