//! Who a client is, and what it may do.

mod audit;
pub(super) mod authentication;
pub(super) mod authorization;
pub(super) mod forward;
mod users;
