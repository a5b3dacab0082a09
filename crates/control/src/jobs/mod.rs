//! Long commands of operators that act on clusters: migrations, offset resets, and the placeholders of a switch. And the reports of failovers.

pub(crate) mod direct_members;
pub mod migration;
pub(crate) mod placeholders;
pub(crate) mod reports;
pub mod reset;
