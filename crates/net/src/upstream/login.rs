//! When the login at a broker is renewed, and which requests may be sent before that (KIP-368).
//!
//! A broker reads a request only when it has answered the one before it, and closes the connection if the login has
//! expired by then. So a request waits here unless the broker is likely to read it in time.

use pointsman_core::limits::{LONG_POLL_ALLOWANCE, REQUEST_ALLOWANCE};
use pointsman_socket::Opened;
use pointsman_wire::ApiKey;
use std::time::Duration;
use tokio::time::Instant;

/// Requests that a healthy broker holds for as long as the client wants.
const LONG_POLLS: [ApiKey; 4] = [ApiKey::FETCH, ApiKey::SHARE_FETCH, ApiKey::JOIN_GROUP, ApiKey::SYNC_GROUP];

/// The login on one connection.
#[derive(Default)]
pub(super) struct Login {
    /// The login has the credentials of the client, so only the client can renew it.
    is_clients: bool,
    expires_at: Option<Instant>,
    renews_at: Option<Instant>,
    /// The client has sent new credentials since this login began.
    outdated: bool,
    /// The session waits for the result.
    awaited: bool,
    /// One of the requests in flight may be a long poll.
    polling: bool,
}

impl Login {
    pub(super) fn new(is_clients: bool) -> Self {
        Self { is_clients, ..Self::default() }
    }

    /// Another login begins, with the present credentials.
    pub(super) fn begin(&mut self) {
        self.outdated = false;
    }

    /// The broker has accepted the login.
    pub(super) fn accepted(&mut self, opened: &Opened) {
        let after = |time| Instant::now().checked_add(time);
        self.expires_at = opened.lifetime.and_then(after);
        self.renews_at = opened.renews_after().filter(|_| !self.is_clients).and_then(after);
    }

    pub(super) fn outdate(&mut self) {
        self.outdated = true;
    }

    pub(super) fn await_result(&mut self) {
        self.awaited = true;
    }

    /// The remaining lifetime, if the session waits for this login. The inner `None`: it does not expire.
    pub(super) fn take_result(&mut self) -> Option<Option<Duration>> {
        let is_wanted = !self.outdated && std::mem::take(&mut self.awaited);
        is_wanted.then(|| self.expires_at.map(|at| at - Instant::now()))
    }

    /// Whether it has to be renewed at some time.
    pub(super) fn has_renewal(&self) -> bool {
        self.expires_at.is_some() || (self.outdated && self.awaited)
    }

    /// Whether it has to be renewed now. Without a request it may expire: brokers accept a renewal after that too.
    pub(super) fn is_due(&self, has_request: bool, now: Instant) -> bool {
        self.outdated || (has_request && self.renews_at.is_some_and(|at| at <= now))
    }

    /// Whether it lasts until the broker has answered so many requests.
    pub(super) fn outlasts(&self, in_flight: usize, now: Instant) -> bool {
        let each = if self.polling { LONG_POLL_ALLOWANCE } else { REQUEST_ALLOWANCE };
        let needed = each.saturating_mul(u32::try_from(in_flight).unwrap_or(u32::MAX));
        self.expires_at.is_none_or(|at| needed <= at.saturating_duration_since(now))
    }

    /// Notes a request that is sent behind `in_flight` others.
    pub(super) fn note_request(&mut self, key: ApiKey, in_flight: usize) {
        self.polling = LONG_POLLS.contains(&key) || (self.polling && in_flight > 0);
    }
}
