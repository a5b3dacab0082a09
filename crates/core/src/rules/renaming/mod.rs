//! Renaming (`as:` on a route): topics, groups and transactional ids have other names on a cluster than clients use.
//!
//! Names change on each connection to a broker, for clients and for Pointsman's own requests. So everything else in Pointsman knows only the
//! names of clients, and nothing outside the prefix (docs/decisions/0025-renaming.md). What is not a name is up to the mesh: it refuses unknown
//! topic ids and fetch sessions, and expands patterns and requests that would change "everything".

mod acls;
mod consumer_protocol;
mod fields;
mod frames;

pub use frames::Renamer;
