//! What the caller of a session has to do.

use super::Peer;
use crate::{
    fleet::lockstep::Updates,
    observe::{metrics::CloseReason, signal::Signal},
    rules::{request::ScanError, transactions},
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, schema::Message};

/// What the caller must do after a call.
#[derive(Debug, Default)]
pub struct Output {
    /// Frames for brokers, in order.
    pub sends: Vec<Outgoing>,
    /// Frames for the client, in order. A merged Fetch response may be several pieces.
    pub replies: Vec<Bytes>,
    /// Whether one of the replies is on the side of produces, so that a switch of only that side makes it old.
    pub of_produces: bool,
    /// In [lockstep](crate::fleet::lockstep): nothing may leave before all peers have this update.
    pub awaits: Option<u64>,
    /// Connections to brokers that must be closed; what is queued for them is dropped.
    pub drop_links: Vec<Peer>,
    /// A broker to connect to, or to log in to again, with what the client has just shown: see [`Session::logged_in`](super::Session::logged_in).
    pub log_in: Option<Peer>,
    /// What the control plane should know.
    pub signals: Vec<Signal>,
    /// The client connection must be closed after the replies.
    pub close: Option<Close>,
}

/// A frame for a broker, or a piece of one: the pieces of a frame follow each other without others between them.
#[derive(Debug, Clone)]
pub struct Outgoing {
    /// The broker; see [`Session::address`](super::Session::address).
    pub to: Peer,
    /// The bytes, size included.
    pub frame: Bytes,
    /// Whether a response will come. Of a request in pieces the first one says so.
    pub answered: bool,
}

/// Why the client connection is to be closed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Close {
    /// The kind of reason.
    pub reason: CloseReason,
    /// In words, for the log.
    pub detail: String,
}

impl Close {
    /// For a Produce with `acks=0` none of whose topics has a route. Otherwise closing would lose the records of the others too.
    pub(crate) fn of_unrouted() -> Self {
        let detail = "a Produce request with acks=0 for a topic that does not exist".to_owned();
        Self { reason: CloseReason::BadRequest, detail }
    }

    /// For a request that cannot be decoded, or that names too many things.
    pub(crate) fn of_request(message: &Message, version: i16, error: &ScanError) -> Self {
        let is_large = matches!(error, ScanError::TooMany(..));
        let reason = if is_large { CloseReason::TooLarge } else { CloseReason::BadRequest };
        Self { reason, detail: format!("{} version {version}: {error}", message.name) }
    }
}

impl Output {
    /// A request or a response of this API passes. Those of transactions change what peers must know.
    #[inline]
    pub(crate) fn note_api(&mut self, key: ApiKey) {
        if transactions::belongs(key) {
            self.awaits = Some(Updates::ALL);
        }
    }

    /// The first reason counts.
    pub(crate) fn close_for(&mut self, why: Close) {
        self.close.get_or_insert(why);
    }
}

pub(crate) fn close(reason: CloseReason, detail: String, out: &mut Output) {
    out.close_for(Close { reason, detail });
}

pub(crate) fn bad_request(detail: String, out: &mut Output) {
    close(CloseReason::BadRequest, detail, out);
}

pub(crate) fn unanswerable(key: ApiKey, version: i16, error: &dyn std::fmt::Display, out: &mut Output) {
    let detail = format!("an answer to api key {key} version {version} cannot be encoded: {error}");
    close(CloseReason::BadResponse, detail, out);
}
