//! SASL authentication, both sides of each mechanism, without sockets: messages go in and out as bytes.
//!
//! ```text
//!  client ─▶ ApiVersions, SaslHandshake(mechanism) ─▶ SaslAuthenticate(message) … ─▶ principal ─▶ any other request
//!            [`login::Login`] is this conversation as a server; [`client::Client`] is it as a client of a broker.
//! ```
//!
//! Random numbers and the time are arguments. Nothing here may log a message or put one into an error: messages contain secrets.

pub mod admins;
mod attempts;
pub mod aws;
pub mod client;
pub mod grant;
pub mod jwt;
pub mod keys;
pub mod login;
pub mod manage;
pub mod oauthbearer;
pub mod plain;
pub mod principal;
pub mod scram;
pub mod users;

pub use attempts::Attempts;

use std::fmt;

/// A SASL mechanism, with the name that Kafka gives it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// User name and password in clear text (RFC 4616): only to be used over TLS.
    Plain,
    /// Salted challenge and response (RFC 5802) with SHA-256 (RFC 7677).
    ScramSha256,
    /// Salted challenge and response (RFC 5802) with SHA-512.
    ScramSha512,
    /// A bearer token (RFC 7628), as a rule a JWT.
    OAuthBearer,
}

impl Mechanism {
    /// All of them, in the order in which they are offered.
    pub const ALL: [Self; 4] = [Self::ScramSha512, Self::ScramSha256, Self::Plain, Self::OAuthBearer];

    /// Its name in SaslHandshake and in configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// The mechanism of that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|m| m.name() == name)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Why an authentication failed. It names what was wrong with the conversation, never its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The message does not have the form that the mechanism asks for.
    #[error("malformed SASL message: {0}")]
    Malformed(&'static str),
    /// Unknown user or wrong password: deliberately the same for both.
    #[error("invalid credentials")]
    Credentials,
    /// A token is not accepted. Only the log has the reason: the response is that for a wrong password.
    #[error("{0}")]
    Token(jwt::TokenFault),
    /// Too many wrong passwords have come from the client's address, so this one was not looked at. The response is that for a wrong one.
    #[error("not checked, because too many wrong passwords came from this address")]
    TooOften,
    /// The other side did not prove that it knows the password.
    #[error("the server did not prove that it knows the password")]
    ServerProof,
}
