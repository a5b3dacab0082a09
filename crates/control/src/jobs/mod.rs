//! Long commands of operators that act on clusters: migrations, offset resets, and the placeholders of a switch.

pub(crate) mod direct_members;
pub mod migration;
pub(crate) mod placeholders;
pub mod reset;
