//! Who a client is, and what it may do.

mod audit;
pub(super) mod authentication;
pub(super) mod authorization;
pub(super) mod forward;
mod users;

use authentication::Authentication;
use authorization::Granted;
use std::net::IpAddr;

/// The state of the stages that check logins and rights.
#[derive(Debug)]
pub(crate) struct Access {
    authentication: Authentication,
    /// What the client may do, where there are rules for it.
    granted: Option<Granted>,
    /// The client is Pointsman itself.
    is_own: bool,
}

impl Access {
    pub(super) fn new(host: IpAddr) -> Self {
        Self { authentication: Authentication::new(host), granted: None, is_own: false }
    }
}
