//! Connections to the brokers of a cluster, which accept requests: after TLS and a login, if the cluster has them.

use crate::{
    access::{Access, Opened},
    connect::Connector,
    error::DialError,
    links::Links,
    transport::Transport,
    unfinished::Unfinished,
};
use pointsman_core::{
    access::auth::client::OnBehalf,
    config::{Address, ClusterAccess},
    routes::Renaming,
};
use std::{
    collections::HashMap,
    io,
    net::IpAddr,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};

/// How often a caller that waits for its turn with a slow broker asks again.
const TURN_POLL: Duration = Duration::from_millis(25);

/// Connects to brokers. Clones share known addresses and the credentials of each cluster.
#[derive(Debug, Clone, Default)]
pub struct Dialer {
    connector: Connector,
    /// By cluster. A cluster without an entry has neither TLS nor logins.
    accesses: Arc<RwLock<HashMap<Arc<str>, Arc<Access>>>>,
    /// Logins that took longer than their caller could wait.
    unfinished: Arc<Unfinished>,
    /// The cluster of the brokers.
    cluster: Option<Arc<str>>,
    /// Whose credentials are used.
    who: OnBehalf,
    /// Only in a rehearsal.
    links: Option<Arc<Links>>,
}

impl Dialer {
    /// A dialer that resolves names with `resolve`, on a thread where that may block.
    pub fn with_resolver(resolve: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static) -> Self {
        Self { connector: Connector::with_resolver(resolve), ..Self::default() }
    }

    /// A dialer whose connections to brokers can be cut.
    #[must_use]
    pub fn over(self, links: Arc<Links>) -> Self {
        Self { links: Some(links), ..self }
    }

    /// Opens TCP connections without TLS and login.
    pub fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Opens a TCP connection. The caller ends the attempt after `patience`, within which every address gets its turn.
    ///
    /// # Errors
    /// No address accepts the connection.
    pub async fn dial(&self, address: &Address, patience: Duration) -> Result<TcpStream, DialError> {
        let connect = self.connector.connect(address, patience);
        match self.links.as_ref().zip(self.cluster.as_ref()) {
            Some((links, cluster)) => Box::pin(links.relay(cluster, connect)).await,
            None => connect.await,
        }
    }

    /// Sets TLS and credentials of a cluster, for new connections.
    pub fn set_access(&self, cluster: Arc<str>, rules: &ClusterAccess) {
        let access = Access::new(rules, &self.connector);
        let mut accesses = self.accesses.write().unwrap_or_else(PoisonError::into_inner);
        accesses.insert(cluster, Arc::new(access));
    }

    /// A dialer for the brokers of one cluster.
    #[must_use]
    pub fn of(&self, cluster: &Arc<str>) -> Self {
        Self { cluster: Some(cluster.clone()), ..self.clone() }
    }

    /// A dialer with the credentials of a client.
    #[must_use]
    pub fn on_behalf(self, who: OnBehalf) -> Self {
        Self { who, ..self }
    }

    /// TLS and credentials of the cluster; `None`: it has neither.
    pub fn access(&self) -> Option<Arc<Access>> {
        let accesses = self.accesses.read().unwrap_or_else(PoisonError::into_inner);
        accesses.get(self.cluster.as_ref()?).cloned()
    }

    /// The prefixes that `as` gives the cluster, if it has any. They hide its internal topics.
    pub fn renaming(&self) -> Option<Arc<Renaming>> {
        self.frame_renaming().filter(|renaming| renaming.is_of_tenant())
    }

    /// How names change on connections to the cluster, if they do: by `as`, or for a rehearsal.
    pub fn frame_renaming(&self) -> Option<Arc<Renaming>> {
        self.access()?.renaming.clone()
    }

    /// Takes a connection that was opened in advance, if there is one with the right credentials.
    pub fn take_spare(&self, address: &Address) -> Option<Opened> {
        self.access().filter(|access| access.has_own_login_for(&self.who))?.spares.take(address)
    }

    /// Connects to a broker and logs in. The caller ends the attempt after `patience`. If the login is still in progress then, the next call
    /// resumes it. While the broker's logins take longer than `patience`, callers take turns.
    ///
    /// # Errors
    /// No address accepts the connection, or the broker refuses Pointsman.
    pub async fn open(&self, address: &Address, patience: Duration) -> Result<Opened, DialError> {
        let (OnBehalf::Pointsman, Some(name), Some(access)) = (&self.who, &self.cluster, self.access())
        else {
            return self.enter(self.dial(address, patience).await?, address).await;
        };
        let broker = (name.clone(), address.clone());
        if let Some(opened) = self.unfinished.resume(&broker).await {
            return Ok(opened);
        }
        let (socket, host) = (self.dial(address, patience).await?, address.host.clone());
        while !self.unfinished.backoff.admits(address, patience, Instant::now()) {
            if let Some(opened) = self.unfinished.resume(&broker).await {
                return Ok(opened);
            }
            // No broker speaks first, so it has closed the connection. The login then fails at once.
            if timeout(TURN_POLL, socket.readable()).await.is_ok() {
                break;
            }
        }
        let login =
            async move { access.enter(socket, &host, &OnBehalf::Pointsman).await.map_err(DialError::from) };
        self.unfinished.start(broker, Box::pin(login)).await
    }

    /// Starts TLS and logs in on a new TCP connection. The caller sets the deadline.
    ///
    /// # Errors
    /// The broker refuses Pointsman.
    pub async fn enter(&self, socket: TcpStream, address: &Address) -> Result<Opened, DialError> {
        match self.access() {
            Some(access) => access.enter(socket, &address.host, &self.who).await.map_err(DialError::from),
            None => Ok(Opened { transport: socket.into(), lifetime: None, renaming: None }),
        }
    }

    /// Logs in again on a connection without requests in flight.
    ///
    /// # Errors
    /// The broker refuses the credentials now.
    pub async fn renew(&self, transport: Transport) -> Result<Opened, DialError> {
        match self.access() {
            Some(access) => Ok(access.log_in(transport, &self.who).await?),
            None => Ok(Opened { transport, lifetime: None, renaming: None }),
        }
    }
}
