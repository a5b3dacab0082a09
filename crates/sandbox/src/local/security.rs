//! How clients get into a cluster: over which transport, and with which login.
//!
//! One set of words for brokers, for Pointsman and for client libraries, so that every method can be tested on either side.

use serde::Serialize;

/// What carries the bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Transport {
    /// TCP.
    Plain,
    /// TLS; the client trusts the server's CA.
    Tls,
    /// TLS in which the client shows a certificate too.
    Mutual,
}

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Mechanism {
    /// PLAIN.
    Plain,
    /// SCRAM-SHA-256.
    Scram256,
    /// SCRAM-SHA-512.
    Scram512,
    /// OAUTHBEARER with a signed JWT.
    OAuthBearer,
}

/// How a client gets in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Method {
    /// What carries the bytes.
    pub transport: Transport,
    /// How it logs in; `None`: not at all.
    pub login: Option<Mechanism>,
}

impl Transport {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Plain, Self::Tls, Self::Mutual];

    const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Tls => "TLS",
            Self::Mutual => "mTLS",
        }
    }
}

impl Mechanism {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Plain, Self::Scram256, Self::Scram512, Self::OAuthBearer];

    /// Kafka's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram256 => "SCRAM-SHA-256",
            Self::Scram512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }
}

impl Method {
    /// With TLS and this login: what `SASL_SSL` stands for.
    pub const fn sasl_ssl(login: Mechanism) -> Self {
        Self { transport: Transport::Tls, login: Some(login) }
    }

    /// Every combination.
    pub fn all() -> Vec<Self> {
        let logins = || [None].into_iter().chain(Mechanism::ALL.map(Some));
        let of = |transport| logins().map(move |login| Self { transport, login });
        Transport::ALL.into_iter().flat_map(of).collect()
    }

    /// Kafka's `security.protocol`.
    pub const fn protocol(self) -> &'static str {
        match (self.transport, self.login) {
            (Transport::Plain, None) => "PLAINTEXT",
            (Transport::Plain, Some(_)) => "SASL_PLAINTEXT",
            (_, None) => "SSL",
            (_, Some(_)) => "SASL_SSL",
        }
    }

    /// For tables.
    pub fn title(self) -> String {
        format!("{}, {}", self.transport.name(), self.login.map_or("no login", Mechanism::name))
    }

    /// For names of listeners and clusters: lower-case letters, digits and dashes.
    pub fn word(self) -> String {
        format!("{}-{}", self.transport.name(), self.login.map_or("none", Mechanism::name)).to_lowercase()
    }
}
