//! `replication: asynchronous` on clusters of the sandbox. `world.rs` starts them, and `client.rs` reads and writes.

mod adaptations;
mod amendments;
pub(crate) mod client;
mod combinations;
mod commits;
mod coordinators;
mod damage;
mod fleet;
mod former_chains;
mod identity;
mod idle_ends;
mod late;
mod migrated_tables;
mod mirrored_migrations;
mod placeholders;
mod readiness;
mod records;
mod returns;
mod routes;
mod scattered;
mod settings;
mod shared_clusters;
mod switches;
mod synchronous;
mod topics;
mod unstored;
mod world;
