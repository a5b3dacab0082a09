//! Logins that a cluster judges (`sasl: forward`): what the client shows is shown to a broker.
//!
//! ```text
//!  SaslAuthenticate ─▶ a connection to a broker, with the client's credentials ─┬─ let in ──▶ so is the client, for as long
//!                                                                               └─ refused ─▶ so is the client
//! ```

use crate::{
    Now,
    access::auth::{client::Credentials, login::Identity},
    observe::metrics::CloseReason,
    rules::Side,
    session::{
        ExchangeId, Output, Peer, Session,
        output::close,
        pipeline::exchange::{State, Tried},
    },
};
use std::{fmt, sync::Arc, time::Duration};

/// A login that a broker is asked about.
#[derive(Debug)]
pub(crate) struct Shown {
    id: ExchangeId,
    /// Who the client is if the broker lets it in.
    identity: Identity,
    peer: Option<Peer>,
    /// Brokers that could not be asked.
    tried: Tried,
}

impl Session {
    /// Shows a client's credentials to a broker. From now on brokers are connected to with them.
    pub(crate) fn show(
        &mut self,
        id: ExchangeId,
        identity: Identity,
        credentials: Credentials,
        out: &mut Output,
    ) {
        if let Some(exchange) = self.exchange(id) {
            exchange.state = State::Parked;
        }
        self.access.authentication.credentials = Some(Arc::new(credentials));
        self.access.authentication.shown = Some(Shown { id, identity, peer: None, tried: Tried::new() });
        self.ask_broker(out);
    }

    fn ask_broker(&mut self, out: &mut Output) {
        let Some(view) = self.view(Side::Produce) else {
            return close(CloseReason::NoCluster, "no cluster is there to judge a login".into(), out);
        };
        let Some(shown) = &self.access.authentication.shown else { return };
        let Some(peer) = self.any(shown.id, &shown.tried, &view.context()) else {
            return close(CloseReason::UpstreamFailed, "no broker could be asked about a login".into(), out);
        };
        self.links.entry(peer).or_default();
        if let Some(shown) = &mut self.access.authentication.shown {
            shown.peer = Some(peer);
        }
        out.log_in = Some(peer);
    }

    /// A broker has let the client in: for so long, or for ever. See [`Output::log_in`].
    pub fn logged_in(&mut self, peer: Peer, lifetime: Option<Duration>, now: Now, out: &mut Output) {
        let Some(shown) = self.access.authentication.shown.take_if(|shown| shown.peer == Some(peer)) else {
            return;
        };
        let Some(realm) = self.virtual_cluster.realm.as_ref().map(|cell| cell.load()) else { return };
        let expires = lifetime.map(|lifetime| realm.origin + now + lifetime);
        let identity = Identity { expires, ..shown.identity };
        self.let_in(shown.id, &realm, identity, Vec::new(), now, out);
        self.flush(now, out);
    }

    /// A broker does not take credentials that only this client uses. A login that waits for it is refused. Otherwise the connection ends,
    /// because no error says so to a client that is in. `why` is for the log: the client learns nothing of the cluster.
    pub fn denied(&mut self, peer: Peer, why: &dyn fmt::Display, now: Now, out: &mut Output) {
        let cluster = self.cluster(peer).map_or("", |name| &**name);
        let client = self.identity().map_or("the client", |identity| &identity.name);
        let words = format!("cluster {cluster} does not let {client} in: {why}");
        match self.access.authentication.shown.take_if(|shown| shown.peer == Some(peer)) {
            Some(shown) => {
                self.note_claim(&shown.identity.name);
                self.keep_waiting(shown.id, &words, now);
            }
            None => close(CloseReason::UpstreamDenied, words, out),
        }
    }

    /// Whether this broker is asked about a login.
    pub(crate) fn judges_login(&self, peer: Peer) -> bool {
        self.access.authentication.shown.as_ref().is_some_and(|shown| shown.peer == Some(peer))
    }

    /// The connection to a broker failed: if it was asked about a login, another one is.
    pub(crate) fn login_lost(&mut self, peer: Peer, out: &mut Output) {
        if let Some(shown) =
            self.access.authentication.shown.as_mut().filter(|shown| shown.peer == Some(peer))
        {
            shown.tried.push(peer);
            self.ask_broker(out);
        }
    }
}
