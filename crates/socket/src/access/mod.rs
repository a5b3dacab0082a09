//! TLS and the login on a new connection to a broker.
//!
//! ```text
//!  TCP ─▶ [TLS handshake] ─▶ [SaslHandshake ─▶ SaslAuthenticate …] ─▶ requests
//! ```
//!
//! Probes, polls and requests of clients all use this. So a cluster that refuses Pointsman's credentials is unhealthy,
//! with that reason.

mod login;
mod provider;
mod spares;
mod tokens;

pub use spares::Spares;

use crate::{connect::Connector, encrypt::encrypt, error::AccessError, tls::Watched, transport::Transport};
use login::{Login, Version};
use pointsman_core::{
    access::auth::{client::OnBehalf, scram},
    config::{ClientTls, ClusterAccess, ClusterSasl},
    routes::Renaming,
};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::net::TcpStream;

/// TLS and credentials for one cluster.
#[derive(Debug, Default)]
pub struct Access {
    tls: Option<Watched<ClientTls>>,
    login: Option<Login>,
    /// The logins of principals that have their own credentials.
    credentials: HashMap<Arc<str>, Login>,
    /// The API version of the cluster's brokers, once it is known.
    version: Version,
    pub(crate) renaming: Option<Arc<Renaming>>,
    /// Connections that wait for a client.
    pub spares: Spares,
}

/// A connection that accepts requests.
#[derive(Debug)]
pub struct Opened {
    /// The connection.
    pub transport: Transport,
    /// The broker expects another login after this time; `None`: never.
    pub lifetime: Option<Duration>,
    /// The renaming that the owner of the connection has to apply to every request and response.
    pub renaming: Option<Arc<Renaming>>,
}

impl Opened {
    /// Time until the next login. A broker closes a connection if it reads a request after the login has expired, and a
    /// busy broker reads requests seconds after they were sent.
    pub fn renews_after(&self) -> Option<Duration> {
        self.lifetime.map(|lifetime| lifetime / 2)
    }
}

impl Access {
    /// With the configuration of a cluster. `connector` connects to identity providers.
    pub fn new(rules: &ClusterAccess, connector: &Connector) -> Self {
        let login = |rules: &ClusterSasl| Login::new(rules.clone(), connector);
        Self {
            tls: rules.tls.clone().map(Watched::from),
            login: rules.sasl.as_ref().map(login),
            credentials: rules.credentials.iter().map(|(name, rules)| (name.clone(), login(rules))).collect(),
            version: Version::default(),
            renaming: rules.renaming.clone(),
            spares: Spares::default(),
        }
    }

    /// Only TLS, for other services of a cluster.
    pub fn encrypted(rules: &ClientTls) -> Self {
        Self { tls: Some(rules.clone().into()), ..Self::default() }
    }

    /// Whether a new TCP connection accepts requests without TLS and login.
    pub fn is_open(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// Whether connections for somebody have Pointsman's own credentials.
    pub(crate) fn has_own_login_for(&self, who: &OnBehalf) -> bool {
        match who {
            OnBehalf::Pointsman => true,
            OnBehalf::Principal(name) => !self.credentials.contains_key(name),
            OnBehalf::Client(_) => false,
        }
    }

    /// The mechanism and the user of the login for a principal; `None`: there is no login.
    pub fn describe_login(&self, who: &OnBehalf) -> Option<String> {
        let own = match who {
            OnBehalf::Pointsman => None,
            OnBehalf::Principal(name) => self.credentials.get(name),
            OnBehalf::Client(credentials) => return Some(format!("{}, forwarded", credentials.mechanism())),
        };
        own.or(self.login.as_ref()).map(Login::describe)
    }

    /// Starts TLS and logs in on a new TCP connection to `host`.
    ///
    /// # Errors
    /// The broker refuses Pointsman.
    pub async fn enter(&self, socket: TcpStream, host: &str, who: &OnBehalf) -> Result<Opened, AccessError> {
        let transport = match &self.tls {
            None => Transport::from(socket),
            Some(files) => encrypt(files, socket, host).await?.into(),
        };
        self.log_in(transport, who).await
    }

    /// Logs in, for the first time or again. No request may be in flight on the connection.
    ///
    /// # Errors
    /// The broker refuses the credentials.
    pub async fn log_in(&self, mut transport: Transport, who: &OnBehalf) -> Result<Opened, AccessError> {
        let own = match who {
            OnBehalf::Pointsman => None,
            OnBehalf::Principal(name) => self.credentials.get(name),
            OnBehalf::Client(credentials) => {
                let cache = scram::Cache::default();
                let shown = login::authenticate(credentials, &cache, &self.version, &mut transport).await;
                let lifetime = shown.map_err(|error| error.of_client(None))?;
                return Ok(Opened { transport, lifetime, renaming: self.renaming.clone() });
            }
        };
        let lifetime = match (own, &self.login) {
            (Some(own), _) => own
                .run(&self.version, &mut transport)
                .await
                .map_err(|error| error.of_client(Some("credentials")))?,
            (None, Some(login)) => login.run(&self.version, &mut transport).await?,
            (None, None) => None,
        };
        Ok(Opened { transport, lifetime, renaming: self.renaming.clone() })
    }
}

#[cfg(test)]
mod tests;
