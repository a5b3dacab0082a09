//! The errors of Pointsman's own requests.

use pointsman_core::support::error::LEADER_NOT_AVAILABLE;
use pointsman_socket::{AccessError, DialError, is_shortage};
use pointsman_wire::{ApiKey, tables};
use std::{io, time::Duration};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// This process or its host is out of resources. The broker may be healthy.
    #[error("this host is out of resources: {0}")]
    Shortage(io::Error),
    /// The port is closed.
    #[error("connection refused")]
    Refused,
    /// The host name cannot be resolved.
    #[error("the name does not resolve: {0}")]
    Resolve(io::Error),
    /// The connection failed or ended.
    #[error(
        "{}",
        if .0.kind() == io::ErrorKind::UnexpectedEof { "connection closed".to_owned() } else { .0.to_string() }
    )]
    Io(io::Error),
    /// TLS failed. The message says what to change.
    #[error("TLS: {0}")]
    Tls(String),
    /// The broker refuses Pointsman.
    #[error("{0}")]
    Denied(AccessError),
    /// The response violates the protocol.
    #[error("unexpected answer: {0}")]
    Protocol(String),
    /// The broker answered with an error code.
    #[error("error code {code}")]
    Code {
        /// The code.
        code: i16,
        /// The name of the API.
        api: &'static str,
        /// The broker's error message.
        text: Option<String>,
    },
    /// The virtual cluster offers none of the versions that a request of this API needs.
    #[error("the clusters offer no suitable version of {0}")]
    Unsupported(&'static str),
    /// There is no answer, or it lacks a part.
    #[error("{0}")]
    Unanswered(String),
    /// The broker refuses a new topic with this error code and text.
    #[error("it cannot be created (error code {0}): {1}")]
    NotCreated(i16, String),
}

impl CallError {
    pub(crate) fn code(key: ApiKey, code: i16) -> Self {
        Self::Code { code, api: api_name(key), text: None }
    }

    /// A deadline has passed.
    pub(crate) fn late(deadline: Duration) -> Self {
        Self::Unanswered(format!("no answer within {deadline:?}"))
    }

    /// The message, for a reader who does not know which request has failed.
    pub fn with_api(&self) -> String {
        if let Self::Code { api, .. } = self { format!("{api} gets {self}") } else { self.to_string() }
    }

    /// No broker is known to lead a partition.
    pub(crate) fn no_leader() -> Self {
        Self::code(ApiKey::METADATA, LEADER_NOT_AVAILABLE)
    }
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            _ if is_shortage(&error) => Self::Shortage(error),
            io::ErrorKind::ConnectionRefused => Self::Refused,
            _ => Self::Io(error),
        }
    }
}

impl From<DialError> for CallError {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Shortage(e) => Self::Shortage(e),
            DialError::Unresolved(e) => Self::Resolve(e),
            DialError::Refused => Self::Refused,
            DialError::Failed(e) => Self::Io(e),
            DialError::Denied(AccessError::Tls(why)) => Self::Tls(why),
            DialError::Denied(e) => Self::Denied(e),
        }
    }
}

pub(super) fn api_name(key: ApiKey) -> &'static str {
    tables::api(key.0).map_or("a request", |api| api.name)
}
