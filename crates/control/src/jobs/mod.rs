//! Long commands of operators that act on clusters: migrations and offset resets.

pub(crate) mod direct_members;
pub mod migration;
pub mod reset;
