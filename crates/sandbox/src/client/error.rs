//! Why a client could not do what it was asked.

use super::codes;

/// Why a request failed. Says which broker and, where there is one, which api.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// No connection: refused, unreachable, or not accepted in time.
    #[error("no connection to {address}: {why}")]
    Connect {
        /// The address that was tried.
        address: String,
        /// What happened.
        why: String,
    },
    /// The connection ended before the answer: nobody knows whether the request was carried out.
    #[error("connection to {address} ended: {why}")]
    Closed {
        /// The broker's address.
        address: String,
        /// What happened.
        why: String,
    },
    /// No answer in time: nobody knows whether the request was carried out.
    #[error("{address} did not answer {api} in time")]
    TimedOut {
        /// The broker's address.
        address: String,
        /// The api that was not answered.
        api: &'static str,
    },
    /// What came is not what the protocol says.
    #[error("unexpected answer of {address}: {what}")]
    Protocol {
        /// The broker's address.
        address: String,
        /// What was expected and what came.
        what: String,
    },
    /// The broker and this client have no version of the api in common.
    #[error("{address} has no version of {api} in common with us")]
    Unsupported {
        /// The broker's address.
        address: String,
        /// The api.
        api: &'static str,
    },
    /// As many requests as allowed already wait for answers on this connection.
    #[error("too many requests wait for {address}")]
    Busy {
        /// The broker's address.
        address: String,
    },
    /// The broker answered with an error code.
    #[error("{api}: {} ({code}){}{message}", codes::name(*code), if message.is_empty() { "" } else { ": " })]
    Code {
        /// The api.
        api: &'static str,
        /// The code of the protocol.
        code: i16,
        /// The broker's words, or nothing.
        message: String,
    },
    /// Metadata does not know where to ask: no leader, no coordinator, no such node.
    #[error("metadata knows no {what}")]
    Nowhere {
        /// What was looked for.
        what: String,
    },
}

impl ClientError {
    pub(crate) fn code(api: &'static str, code: i16) -> Self {
        Self::Code { api, code, message: String::new() }
    }

    /// `Ok` for code 0, else the error.
    pub(crate) fn check(api: &'static str, code: i16) -> Result<(), Self> {
        if code == codes::NONE { Ok(()) } else { Err(Self::code(api, code)) }
    }

    /// May the same work a little later?
    #[must_use]
    pub const fn is_retriable(&self) -> bool {
        match self {
            Self::Unsupported { .. } => false,
            Self::Code { code, .. } => codes::retriable(*code),
            _ => true,
        }
    }

    /// The code of the protocol, if the broker answered with one.
    #[must_use]
    pub const fn protocol_code(&self) -> Option<i16> {
        if let Self::Code { code, .. } = self { Some(*code) } else { None }
    }
}
