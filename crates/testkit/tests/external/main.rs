//! Tests with real Kafka, client libraries and linters, without Pointsman. They are one program, so they are linked once.

mod idempotent_drivers;
mod kafkajs_rejoin;
mod kafkajs_sequences;
mod python;
mod real_clients;
mod real_kafka;
mod rust_clients;
