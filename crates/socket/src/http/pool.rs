//! The open connections of an HTTP client, and when they are replaced.

use crate::{connect::Connector, encrypt::encrypt, error::DialError, tls::Watched, transport::Transport};
use bytes::Bytes;
use http_body_util::Full;
use hyper::Uri;
use hyper_util::{
    client::legacy::{
        self,
        connect::{Connected, Connection},
    },
    rt::{TokioExecutor, TokioIo, TokioTimer},
};
use pointsman_core::{
    config::{Address, ClientTls, Endpoint},
    limits::{ETCD_RENEWAL, HTTP_AGE, HTTP_IDLE, HTTP_IDLE_CONNECTIONS, PROVIDER_TIMEOUT},
};
use rustls::ClientConfig;
use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
};
use tokio::time::{Instant, timeout};
use tower_service::Service;

pub(super) type Client = legacy::Client<Opener, Full<Bytes>>;

#[derive(Debug)]
pub(super) struct Pool {
    opener: Opener,
    open: Mutex<Option<Open>>,
}

#[derive(Debug)]
struct Open {
    client: Arc<Client>,
    since: Instant,
    /// The certificates with which the connections were made.
    tls: Option<Arc<ClientConfig>>,
}

/// Opens connections for hyper.
#[derive(Debug, Clone)]
pub(super) struct Opener {
    address: Address,
    tls: Option<Arc<Watched<ClientTls>>>,
    connector: Connector,
}

impl Pool {
    pub(super) fn new(Endpoint { url, tls }: &Endpoint, connector: &Connector) -> Self {
        let tls = url.https.then(|| Arc::new(tls.clone().into()));
        let opener = Opener { address: url.address.clone(), tls, connector: connector.clone() };
        Self { opener, open: Mutex::default() }
    }

    /// The client for the next request, and whether it may have open connections.
    pub(super) fn client(&self) -> (Arc<Client>, bool) {
        let tls = self.opener.tls.as_ref().and_then(|files| files.current().ok());
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(open) = &*open
            && open.since.elapsed() < HTTP_AGE
            && open.tls.as_ref().map(Arc::as_ptr) == tls.as_ref().map(Arc::as_ptr)
        {
            return (open.client.clone(), true);
        }
        let client = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(HTTP_IDLE)
            .pool_max_idle_per_host(HTTP_IDLE_CONNECTIONS)
            .build(self.opener.clone());
        (open.insert(Open { client: Arc::new(client), since: Instant::now(), tls }).client.clone(), false)
    }

    /// Requests in flight continue.
    pub(super) fn clear(&self) {
        *self.open.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl Opener {
    async fn open(self) -> Result<Transport, DialError> {
        // Every address gets its turn within the shortest deadline that a request has.
        let socket = self.connector.connect(&self.address, ETCD_RENEWAL).await?;
        Ok(match &self.tls {
            Some(tls) => encrypt(tls, socket, &self.address.host).await?.into(),
            None => socket.into(),
        })
    }
}

impl Service<Uri> for Opener {
    type Response = TokioIo<Transport>;
    type Error = DialError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, DialError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        // The attempt outlives its request if another connection becomes free first.
        let opened = timeout(PROVIDER_TIMEOUT, self.clone().open());
        Box::pin(async { opened.await.map_err(io::Error::from)?.map(TokioIo::new) })
    }
}

impl Connection for Transport {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}
