//! The data plane: client connections, and their connections to brokers.
//!
//! It moves bytes and decides nothing. Snapshots of the control plane say which cluster serves, and the session in
//! `core` says what becomes of each frame. Every queue has a limit, and every task ends with its parent. This crate
//! never imports the control plane.

mod acceptor;
mod backlog;
mod connection;
mod dial;
pub mod fence;
mod heaps;
mod hello;
mod input;
mod jobs;
mod listener;
mod memory;
mod passthrough;
mod pipes;
mod proxy_header;
mod queue;
mod shared;
mod signals;
mod splice;
mod spread;
mod sys;
mod timer;
mod upstream;
mod wake_list;
mod workers;

pub use heaps::{limit_heaps, return_free_memory};
pub use listener::{BindError, DataPlane, VirtualListener};
