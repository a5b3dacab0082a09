//! Applications that come to Pointsman and leave it again: who still connects directly, and what a direct client needs.

pub(crate) mod direct;
pub mod leave;
