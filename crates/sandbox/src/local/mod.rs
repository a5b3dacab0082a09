//! Real Apache Kafka, etcd and instances of Pointsman as processes on this machine, and the check of what their clients saw.
//!
//! `pointsman demo --kafka` and `--fleet` run on them, and so do tests and drills.

pub mod bad_response;
pub mod cache;
pub mod etcd;
pub mod fleet;
pub mod history;
pub mod kafka;
pub mod log;
pub mod process;
pub mod security;
