//! The session from the outside: what a client sends, what brokers get, what they answer, what the client gets.

#![allow(unsafe_code, reason = "a counting allocator cannot be written without")]

mod allocations;
mod answered;
mod as_kafka;
mod authentication;
mod authorization;
mod bodies;
mod bound;
mod coordinators;
#[path = "../../../wire/tests/common/counting.rs"]
mod counting;
mod deferral;
mod drain;
mod fetch;
mod fetch_sessions;
mod group_offsets;
mod harness;
mod heartbeat_groups;
mod heartbeats;
mod hostile;
mod identical;
mod ids;
mod links;
mod markers;
mod members;
mod mesh;
mod nodes;
mod offset_fields;
mod one_log;
mod order;
mod order_guard;
mod outage;
mod peak;
mod positions;
mod produce_failures;
mod produce_settings;
mod produce_stream;
mod producer_ids;
mod redirects;
mod rejoin;
mod renewal;
mod reset;
mod restart;
mod seek;
mod settling;
mod share;
mod split;
mod standby;
mod stream;
mod switch;
mod traffic;
mod transaction_offsets;
mod transactions;
mod uncommitted;
mod zones;
