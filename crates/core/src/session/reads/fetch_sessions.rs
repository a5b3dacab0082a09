//! Fetch sessions (KIP-227): a broker keeps what a client reads there, and the client names only what changes.

use crate::{
    limits,
    rules::Context,
    session::{ExchangeId, Peer, Session, pipeline::exchange::Exchange, route::Target},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, header, value::Struct};

/// Where a Fetch response of version 7 and later carries its session id, counted from the start of its body.
const FETCH_SESSION_AT: std::ops::Range<usize> = 6..10;

impl Session {
    /// Notes the fetch session that the body of a broker's answer names.
    pub(crate) fn remember_fetch_session(&mut self, id: ExchangeId, peer: Peer, body: &[u8]) {
        let Some(exchange) = self.exchange(id) else { return };
        if exchange.rule.key != ApiKey::FETCH || exchange.version < 7 {
            return;
        }
        let session = body.get(FETCH_SESSION_AT);
        let session = session.and_then(|b| b.try_into().ok()).map_or(0, i32::from_be_bytes);
        let before = exchange.scan.fetch.session_id;
        if before != 0 && session != before {
            self.reads.fetch_sessions.retain(|(known, _)| *known != before);
        }
        if session == 0 || self.fetch_session(session) == Some(peer) {
            return;
        }
        self.reads.fetch_sessions.retain(|(known, _)| *known != session);
        if self.reads.fetch_sessions.len() >= limits::FETCH_SESSIONS {
            self.reads.fetch_sessions.pop_front();
            self.metrics.fetch_sessions_evicted.add(1);
        }
        self.reads.fetch_sessions.push_back((session, peer));
    }

    /// The broker that has a fetch session.
    pub(crate) fn fetch_session(&self, id: i32) -> Option<Peer> {
        self.reads.fetch_sessions.iter().rev().find(|(known, _)| *known == id).map(|(_, peer)| *peer)
    }

    /// A request of a fetch session goes to its broker; one that the broker cannot serve ends the session, and the client starts anew.
    pub(crate) fn in_fetch_session(&self, exchange: &Exchange, cx: &Context<'_>) -> Target {
        let gone = || Target::Answer(Struct::new().with("ErrorCode", error::FETCH_SESSION_ID_NOT_FOUND));
        if cx.chain.draining().is_some() || !exchange.scan.asked.is_empty() {
            return gone();
        }
        let Some(broker) = self.fetch_session(exchange.scan.fetch.session_id) else {
            return gone();
        };
        let scan = &exchange.scan;
        let elsewhere = scan.partitions.iter().enumerate().any(|(number, p)| {
            let topic = &scan.topics[p.topic];
            let leader = topic.name.as_deref().and_then(|name| cx.leader(name, p.index));
            p.fenced || p.refused.is_some() || scan.follower(number).or(leader) != Some(broker)
        });
        if elsewhere { gone() } else { Target::Whole(broker) }
    }

    /// A Fetch that starts anew may name the session that it had before, for the broker to end it. Another broker could have given
    /// the same id to somebody else, so only the session's own broker receives the id.
    pub(crate) fn end_own_session(&self, id: ExchangeId, to: Peer, frame: &mut BytesMut) {
        let Some(terms) = self.exchange_of(id).map(|exchange| exchange.scan.fetch) else { return };
        if terms.session_id == 0 || self.fetch_session(terms.session_id) == Some(to) {
            return;
        }
        let body_at = header::request_header(&frame[4..]).map(|h| 4 + h.len);
        let place =
            body_at.ok().and_then(|at| frame.get_mut(at + terms.session_at..at + terms.session_at + 4));
        if let Some(place) = place {
            place.fill(0);
        }
    }

    /// While a cluster is drained there are no fetch sessions: each Fetch says how far everything has been read. Neither are there for logs
    /// that lie on several clusters: each Fetch says which part of them is read.
    pub(crate) fn without_session(&self, id: ExchangeId, frame: &mut BytesMut) {
        let fetch = self.exchange_of(id).filter(|exchange| exchange.version >= 7);
        let drained = self.virtual_cluster.home().draining().is_some();
        let Some(terms) = fetch.filter(|e| drained || !e.scan.asked.is_empty()).map(|e| e.scan.fetch) else {
            return;
        };
        let Ok(body_at) = header::request_header(&frame[4..]).map(|h| 4 + h.len) else { return };
        let at = body_at + terms.session_at;
        if let Some(epoch) = frame.get_mut(at + 4..at + 8) {
            // The epoch follows the id. −1: no session, and the one that the id names ends.
            epoch.fill(0xff);
        }
    }
}
