//! Errors of connections to brokers.

use crate::{
    race::Lost,
    shortage::{is_shortage, no_descriptors},
};
use pointsman_core::access::auth::{Mechanism, Refusal};
use rustix::io::Errno;
use std::io;

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// This process or its host is out of resources, such as descriptors. The broker may be healthy.
    #[error("this host is out of resources: {0}")]
    Shortage(io::Error),
    /// The host name has no address.
    #[error("the name does not resolve: {0}")]
    Unresolved(io::Error),
    /// At least one address refused the connection, and none accepted it.
    #[error("connection refused")]
    Refused,
    /// The broker accepts connections, but refuses Pointsman.
    #[error(transparent)]
    Denied(AccessError),
    /// Another error.
    #[error(transparent)]
    Failed(io::Error),
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            _ if is_shortage(&error) => Self::Shortage(error),
            io::ErrorKind::ConnectionRefused => Self::Refused,
            _ => Self::Failed(error),
        }
    }
}

impl From<AccessError> for DialError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Io(error) => error.into(),
            denied => Self::Denied(denied),
        }
    }
}

impl From<Lost> for DialError {
    fn from(lost: Lost) -> Self {
        match lost {
            Lost::Failed(error) => error.into(),
            Lost::Unresolved(error) if is_shortage(&error) || no_descriptors() => Self::Shortage(error),
            Lost::Unresolved(error) => Self::Unresolved(error),
        }
    }
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Shortage(error) if is_shortage(&error) => error,
            // Resolvers report missing descriptors in other ways.
            DialError::Shortage(_) => Errno::MFILE.into(),
            DialError::Refused => io::ErrorKind::ConnectionRefused.into(),
            DialError::Failed(error) => error,
            DialError::Denied(error) => Self::new(io::ErrorKind::PermissionDenied, error),
            unresolved @ DialError::Unresolved(_) => Self::other(unresolved),
        }
    }
}

/// Why a broker refuses Pointsman.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// TLS failed. The message says what to change.
    #[error("TLS: {0}")]
    Tls(String),
    /// The broker does not support the mechanism.
    #[error("{}", self.message(Some("sasl")))]
    Mechanism {
        /// The configured mechanism.
        wanted: Mechanism,
        /// The mechanisms of the broker.
        offered: String,
    },
    /// The broker refuses the credentials.
    #[error("{}", self.message(Some("sasl")))]
    Credentials(Mechanism, Refusal),
    /// The secret cannot be read.
    #[error("SASL: {0}")]
    Secret(String),
    /// The broker violates the protocol.
    #[error("SASL: {0}")]
    Protocol(String),
    /// A login with the credentials of one client failed; others may work. The key names the configuration of the
    /// credentials; `None`: the client has sent them.
    #[error("{}", .0.message(*.1))]
    OfClient(Box<AccessError>, Option<&'static str>),
}

impl AccessError {
    /// An I/O error does not depend on the credentials.
    pub(crate) fn of_client(self, key: Option<&'static str>) -> Self {
        if let Self::Io(_) = self { self } else { Self::OfClient(Box::new(self), key) }
    }

    /// The message with its advice. `key`: the configuration of the credentials.
    fn message(&self, key: Option<&str>) -> String {
        match self {
            Self::Mechanism { wanted, offered } => {
                let advice =
                    key.map(|key| format!(": change the `mechanism` of `{key}`")).unwrap_or_default();
                format!("SASL: the broker does not offer {wanted}; it has {offered}{advice}")
            }
            Self::Credentials(mechanism, Refusal::Credentials) => {
                let advice =
                    key.map(|key| format!(": compare `{key}` with the cluster's users")).unwrap_or_default();
                format!("SASL: the broker refuses the {mechanism} credentials{advice}")
            }
            Self::Credentials(mechanism, refusal) => format!("SASL: {mechanism}: {refusal}"),
            other => other.to_string(),
        }
    }
}
