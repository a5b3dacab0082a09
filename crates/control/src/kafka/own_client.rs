//! Pointsman as a client of its own virtual cluster, with one request at a time.
//!
//! Requests pass a [`Session`], so they see the topics, offsets and groups that clients see, whichever clusters hold them. The client
//! keeps the snapshot that it was made with: a caller that writes has to check that no switch came between.

use super::{
    connection::{CLIENT, Connection},
    error::{CallError, api_name},
};
use crate::clock::Clock;
use bytes::{Bytes, BytesMut};
use pointsman_core::{
    config::Address,
    limits,
    observe::signal::Failure,
    session::{Outgoing, Output, Peer, Session},
    snapshot::VirtualCluster,
};
use pointsman_socket::Dialer;
use pointsman_wire::{ApiKey, Struct, decode_response, encode_request, frame::SIZE_LEN};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};
use tokio::{
    task::JoinSet,
    time::{sleep_until, timeout},
};

/// A client with the rights of Pointsman's own user at the clusters.
pub(crate) struct OwnClient {
    virtual_cluster: Arc<VirtualCluster>,
    session: Session,
    brokers: BTreeMap<Peer, Connection>,
    dialer: Dialer,
    clock: Clock,
}

impl OwnClient {
    pub(crate) fn new(virtual_cluster: &VirtualCluster, dialer: Dialer, clock: Clock) -> Self {
        let virtual_cluster = Arc::new(virtual_cluster.unrestricted());
        let session = Session::new(virtual_cluster.clone(), None, Arc::default()).with_own_rights();
        Self { virtual_cluster, session, brokers: BTreeMap::new(), dialer, clock }
    }

    /// The snapshot that it was made with.
    pub(crate) fn virtual_cluster(&self) -> &VirtualCluster {
        &self.virtual_cluster
    }

    /// The newest of these versions that the virtual cluster offers.
    pub(super) fn version(&self, key: ApiKey, wanted: RangeInclusive<i16>) -> Option<i16> {
        let (oldest, newest) = *self.virtual_cluster.api_versions.apis.get(&key.0)?;
        Some(newest.min(*wanted.end())).filter(|version| *version >= oldest.max(*wanted.start()))
    }

    /// Sends a request, and returns its response. After an error the client must not be used again.
    pub(super) async fn call(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: &Struct,
    ) -> Result<Struct, CallError> {
        let version = self.version(key, versions).ok_or(CallError::Unsupported(api_name(key)))?;
        self.serve(key, version, request).await.map_err(CallError::Unanswered)
    }

    async fn serve(&mut self, key: ApiKey, version: i16, request: &Struct) -> Result<Struct, String> {
        let frame = encode_request(key.0, version, 0, Some(CLIENT), request).map_err(|e| e.to_string())?;
        let mut out = Output::default();
        self.session.tick(self.clock.now(), &mut out);
        self.session.request(BytesMut::from(&frame[..]), self.clock.now(), &mut out);
        loop {
            out.drop_links.drain(..).for_each(|peer| drop(self.brokers.remove(&peer)));
            if let Some(close) = out.close.take() {
                return Err(close.detail);
            } else if !out.sends.is_empty() {
                self.forward(&mut out).await?;
            } else if let Some(reply) = out.replies.pop() {
                let decoded = decode_response(key.0, version, &reply.slice(SIZE_LEN..));
                return decoded.map(|(_, body)| body).map_err(|e| e.to_string());
            } else {
                sleep_until(self.clock.instant(self.session.deadline().ok_or("no cluster answers")?)).await;
                self.session.tick(self.clock.now(), &mut out);
            }
        }
    }

    /// Sends the next frame of each broker, all at the same time, and gives the session the results.
    async fn forward(&mut self, out: &mut Output) -> Result<(), String> {
        let (mut exchanges, mut busy) = (JoinSet::new(), BTreeSet::new());
        for Outgoing { to, frame, .. } in out.sends.extract_if(.., |next| busy.insert(next.to)) {
            let dial =
                self.session.cluster(to).map(|name| self.dialer.of(name)).zip(self.session.address(to));
            let exchange = Box::pin(exchange(self.brokers.remove(&to), dial, frame));
            exchanges.spawn(async move { (to, timeout(limits::OWN_REQUEST, exchange).await) });
        }
        while let Some(ended) = exchanges.join_next().await {
            match ended.map_err(|e| e.to_string())? {
                (peer, Ok(Ok((broker, response)))) => {
                    self.brokers.insert(peer, broker);
                    self.session.response(peer, response, self.clock.now(), out);
                }
                (peer, _) => {
                    out.sends.retain(|later| later.to != peer);
                    self.session.link_failed(peer, 0, Failure::Other, self.clock.now(), out);
                }
            }
        }
        Ok(())
    }
}

async fn exchange(
    kept: Option<Connection>,
    dial: Option<(Dialer, Address)>,
    request: Bytes,
) -> Result<(Connection, BytesMut), CallError> {
    let mut broker = match (kept, dial) {
        (Some(broker), _) => broker,
        (None, Some((dialer, address))) => dialer.open(&address, limits::OWN_REQUEST).await?.into(),
        (None, None) => return Err(CallError::Refused),
    };
    let response = broker.relay(&request).await?;
    Ok((broker, response))
}
