//! Pointsman as a client of a broker: whichever mechanism, one conversation.

use super::{
    Mechanism, Refusal,
    oauthbearer::{self, Extensions},
    plain, scram,
};
use crate::support::secret::Secret;
use std::sync::Arc;

/// In whose name a connection to a broker is made.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum OnBehalf {
    /// Pointsman's own: that of probes and polls, and of clients that did not say who they are.
    #[default]
    Pointsman,
    /// That of a client which has proved to be this principal; its name without `User:`. The cluster may have credentials for it.
    Principal(Arc<str>),
    /// That of a client whose credentials are shown as they are.
    Client(Arc<Credentials>),
}

/// Who Pointsman is towards a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A user with a password, for PLAIN and SCRAM.
    Password {
        /// PLAIN or one of SCRAM.
        mechanism: Mechanism,
        /// The name.
        user: String,
        /// The password.
        password: Secret,
    },
    /// A bearer token.
    Token {
        /// The token.
        token: Secret,
        /// The SASL extensions that are sent with it.
        extensions: Extensions,
    },
}

impl Credentials {
    /// What SaslHandshake asks for.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Self::Password { mechanism, .. } => *mechanism,
            Self::Token { .. } => Mechanism::OAuthBearer,
        }
    }
}

/// A conversation with a broker.
#[derive(Debug)]
pub struct Client(State);

#[derive(Debug)]
enum State {
    Scram(scram::Client),
    Proved(scram::Proved),
    /// The first message contained everything.
    Sent,
}

/// What follows a broker's message.
#[derive(Debug)]
pub enum Next {
    /// Another message.
    Send(Client, Vec<u8>),
    /// The client is authenticated.
    Done,
}

impl Client {
    /// Begins, with the first message. `nonce` is new for each conversation.
    pub fn begin(credentials: &Credentials, nonce: &str) -> (Self, Vec<u8>) {
        let (user, password, hash) = match credentials {
            Credentials::Token { token, extensions } => {
                return (Self(State::Sent), oauthbearer::message(token, extensions));
            }
            Credentials::Password { mechanism, user, password } => {
                let hash = scram::Hash::ALL.into_iter().find(|h| h.mechanism() == *mechanism);
                (user, password, hash)
            }
        };
        let Some(hash) = hash else { return (Self(State::Sent), plain::message(user, password)) };
        let (client, message) = scram::Client::begin(hash, user, password.clone(), nonce);
        (Self(State::Scram(client)), message)
    }

    /// Takes the broker's answer to the last message.
    pub fn next(self, message: &[u8], cache: &scram::Cache) -> Result<Next, Refusal> {
        match self.0 {
            State::Scram(client) => {
                let (proved, message) = client.prove(message, cache)?;
                Ok(Next::Send(Self(State::Proved(proved)), message))
            }
            State::Proved(proved) => proved.verify(message).map(|()| Next::Done),
            // A broker that accepts a password or a token answers with nothing; one that refuses a token says why.
            State::Sent if message.is_empty() => Ok(Next::Done),
            State::Sent => Err(Refusal::Credentials),
        }
    }
}
