//! Large frames over real sockets: memory use does not depend on their size, nor on slow peers.
//!
//! The tests count all allocations of the process, so their clients and brokers hold only a few KiB at a time.

#![allow(unsafe_code, reason = "a counting allocator cannot be written without")]

#[path = "../common/bad_response.rs"]
mod bad_response;
mod fence;
mod fetch;
mod half_close;
mod harness;
mod hostile;
mod login_thread;
mod logins;
mod memory;
mod moves;
mod produce;
mod timeouts;

#[global_allocator]
static ALLOCATOR: memory::Counting = memory::Counting;
