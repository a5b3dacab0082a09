//! `replication: asynchronous` on clusters of the sandbox. `world.rs` starts them, and `client.rs` reads and writes.

mod client;
mod combinations;
mod commits;
mod fleet;
mod late;
mod migrated_tables;
mod records;
mod switches;
mod topics;
mod world;
