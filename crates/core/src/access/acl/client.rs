//! The client that asks for an operation.

use super::{ANONYMOUS, USER};
use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

/// A client, as the entries name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    /// The principal with its type: `User:alice`.
    pub principal: Arc<str>,
    /// The address that it connects from.
    pub host: IpAddr,
}

impl Default for Client {
    fn default() -> Self {
        Self { principal: format!("{USER}{ANONYMOUS}").into(), host: Ipv4Addr::UNSPECIFIED.into() }
    }
}
