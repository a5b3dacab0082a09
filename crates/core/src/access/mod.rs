//! Who a client is and what it may do: logins, ACLs, reserved names, and the events of the audit log.
//!
//! `rules::admission` applies the rights to requests.

pub mod acl;
pub mod audit;
pub mod auth;
pub mod foreign;
pub mod proxy_protocol;
pub mod reserved;
