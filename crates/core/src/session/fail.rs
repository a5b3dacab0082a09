//! What ends requests early: a broker that is gone, or a switch.

use super::{
    ExchangeId, Output, Peer, Session, Switched,
    dispatch::is_about_offsets,
    links::{Link, Purpose},
    output::close,
    pipeline::exchange::State,
    refuse::{self, Cause, is_chosen},
};
use crate::{
    Now,
    cluster::complaints::Complaint,
    observe::{
        metrics::CloseReason,
        signal::{Failure, Signal},
    },
    rules::{Fail, Route, Side, View, request::Scan},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, header};

impl Session {
    fn broker_failed(&self, peer: Peer, failure: Failure, out: &mut Output) {
        if failure == Failure::Shortage {
            return;
        }
        if let (Some(cluster), Some(broker)) = (self.cluster(peer).cloned(), self.address(peer)) {
            out.signals.push(Signal::BrokerFailed { cluster: cluster.clone(), broker, failure });
            out.signals.push(Signal::TopologyStale { cluster, topics: Vec::new() });
        }
    }

    /// The connection to a broker failed or could not be made. The last `unsent` requests for it never left whole.
    pub fn link_failed(&mut self, peer: Peer, unsent: usize, failure: Failure, now: Now, out: &mut Output) {
        if self.mesh.is_some() {
            self.on_branch(peer, out, |branch, peer, out| {
                branch.link_failed(peer, unsent, failure, now, out);
            });
            self.login_lost(peer, out);
            return self.deliver(now, out);
        }
        self.broker_failed(peer, failure, out);
        let Some(link) = self.links.remove(&peer) else { return };
        self.client.home = self.client.home.filter(|home| *home != peer);
        self.reads.forget(peer);
        if link.is_unanswered() {
            let detail =
                format!("broker {peer} went away, perhaps with Produce requests that expect no answer");
            close(CloseReason::UpstreamFailed, detail, out);
        }
        // A frame of which only a part has left was not carried out.
        let half = usize::from(self.incoming.as_mut().is_some_and(|i| i.cut(peer, link.due().next_back())));
        let sent = link.due().len().saturating_sub(unsent.max(half));
        for (number, purpose) in link.due().enumerate() {
            match purpose {
                Purpose::Exchange { id, .. } => {
                    // A client can make a broker close its connection, so only the probes say whether that has failed.
                    self.complain_of_broker(*id, peer, Complaint::Wanted);
                    self.lost(*id, peer, number < sent, now, out);
                }
                Purpose::Call { id, number, group, .. } => {
                    self.forget_coordinator(peer, group, Complaint::Wanted);
                    self.call_answered(*id, *number, None, now, out);
                }
                Purpose::Coordinator { .. } => self.lookup_lost(peer),
                Purpose::Spare { .. }
                | Purpose::Leave { .. }
                | Purpose::Describe(_)
                | Purpose::Renew(_)
                | Purpose::Opening(_)
                | Purpose::Epochs { .. }
                | Purpose::Unawaited => {}
            }
        }
        // Pointsman's own requests are cancelled before anything is rerouted.
        drop(link);
        self.login_lost(peer, out);
        self.route_waiting(now, out);
        self.flush(now, out);
    }

    /// A broker has closed a connection on which nothing was pending, as brokers do with idle ones: that is no failure. Whatever was sent
    /// on it has been read, or its kernel would have reset the connection. Returns false if something was pending.
    pub fn link_ended(&mut self, peer: Peer) -> bool {
        if self.mesh.is_some() {
            let ended =
                self.on_branch(peer, &mut Output::default(), |branch, peer, _| branch.link_ended(peer));
            return !self.judges_login(peer) && ended.unwrap_or(true);
        }
        let receives = self.incoming.as_ref().is_some_and(|i| i.goes_to(peer));
        let idle = !receives
            && !self.judges_login(peer)
            && self.links.get(&peer).is_none_or(|link| link.due().len() == 0);
        if idle {
            self.links.remove(&peer);
        }
        idle
    }

    /// Ends all in-flight requests to the old cluster. Each is replayed, or gets an error that its client retries.
    pub(crate) fn switch(&mut self, switched: Switched, now: Now, out: &mut Output) {
        if switched.consume {
            self.reads.end_sessions();
            self.extend_deferred(now);
        }
        if let Some(incoming) = self.incoming.as_mut().filter(|_| switched.produce) {
            incoming.expire();
        }
        self.end_fetches(out);
        self.park_for_replay();
        for (peer, link) in self.ended_links() {
            out.drop_links.push(peer);
            self.abandon(peer, &link, now, out);
        }
        for id in self.pipeline.ids() {
            self.detach_if_fenced(id);
            if self.incoming.as_ref().is_some_and(|i| i.is(id)) {
                // It is answered when all of it has come.
                continue;
            }
            if !self.is_orphan(id) {
                continue;
            }
            if self.answer_commit_early(id) {
                continue;
            }
            let Some(exchange) = self.exchange(id) else { continue };
            match &exchange.state {
                State::Whole
                | State::Merging(_)
                | State::Asking(_)
                | State::Held { .. }
                | State::Routing
                | State::Waiting(_)
                | State::Parked => {
                    // A member that joined before the others would get their partitions, without their last commits.
                    let until = self.rejoin_time(id, now);
                    self.retry_or_refuse(id, Cause::Switch, now, out);
                    self.defer(id, until);
                }
                State::Streaming => {
                    close(CloseReason::Switched, "a response was cut by the switch".into(), out);
                }
                State::Deferred { .. }
                | State::Late(_)
                | State::Working(_)
                | State::Ready(_)
                | State::Gathered(_)
                | State::Silent => {}
            }
        }
        self.flush(now, out);
    }

    /// Answers Fetch requests to the old cluster as if there were no new records, where an error would make the client pause or repeat records.
    fn end_fetches(&mut self, out: &mut Output) {
        for id in self.pipeline.ids() {
            if let Some(exchange) =
                self.exchange_of(id).filter(|_| self.is_orphan(id) && self.spares_fetch_errors(id))
                && let (ApiKey::FETCH, Route::Leaders(shape)) = (exchange.rule.key, exchange.rule.route)
                && matches!(exchange.state, State::Whole | State::Merging(_))
                && let Some(empty) = refuse::partitions(
                    (ApiKey::FETCH, exchange.version),
                    shape,
                    &exchange.scan,
                    None,
                    0,
                    None,
                )
            {
                self.answer_with(id, &empty, out);
            }
        }
    }

    /// Whether a request about a group's offsets is replayed after a switch. kafkajs would stop all its fetchers at an error.
    ///
    /// Only the newest request of a connection is, because a commit must not overwrite a later one.
    fn replays_offsets(&self, id: ExchangeId) -> bool {
        self.has_one_log()
            && id + 1 == self.pipeline.ids().end
            && self.exchange_of(id).is_some_and(|exchange| is_about_offsets(exchange.rule.key))
    }

    /// Keeps the request that will be replayed from failing with its connections.
    fn park_for_replay(&mut self) {
        let newest = self.pipeline.ids().next_back();
        let Some(id) = newest.filter(|id| self.replays_offsets(*id) && self.is_orphan(*id)) else { return };
        if let Some(exchange) = self.exchange(id)
            && matches!(exchange.state, State::Whole | State::Asking(_))
        {
            exchange.state = State::Parked;
        }
    }

    /// A request ends after a fence even if the same term goes on then, as in a fleet without etcd: its link is gone.
    fn detach_if_fenced(&mut self, id: ExchangeId) {
        let chain = self.virtual_cluster.home();
        if let Some(exchange) = self.pipeline.get_mut(id).filter(|exchange| chain.waits(exchange.side)) {
            // No term has this generation.
            exchange.since = exchange.since.map(|_| u64::MAX);
        }
    }

    /// Whether a request's cluster no longer serves its side, and the request can be refused now. During the fence it cannot, because the
    /// error must name the new leaders.
    pub(super) fn is_orphan(&self, id: ExchangeId) -> bool {
        let Some(exchange) = self.exchange_of(id) else { return false };
        let serving = self.serving(exchange.side).map(|a| a.since);
        !self.virtual_cluster.home().waits(exchange.side) && (serving.is_none() || exchange.since != serving)
    }

    /// Whether a broker still has to answer something that its cluster does not serve any more.
    fn carries_orphan(&self, peer: &Peer) -> bool {
        self.links.get(peer).is_some_and(|link| link.exchanges().any(|id| self.is_orphan(id)))
    }

    /// Removes the connections whose answers must not reach the client: those to inactive clusters, and those that carry Produce requests
    /// to a draining cluster.
    fn ended_links(&mut self) -> Vec<(Peer, Box<Link>)> {
        let serves = |peer: &Peer| match self.views.of(*peer).map(|cx| cx.side) {
            Some(Side::Produce) => true,
            Some(Side::Consume) => !self.carries_produce(peer) && !self.carries_orphan(peer),
            None => false,
        };
        let ended: Vec<Peer> = self.links.keys().copied().filter(|peer| !serves(peer)).collect();
        ended.into_iter().filter_map(|peer| Some((peer, self.links.remove(&peer)?))).collect()
    }

    /// Treats consumer requests as if their broker had failed, when their connection is closed because of Produce requests.
    fn abandon(&mut self, peer: Peer, link: &Link, now: Now, out: &mut Output) {
        if self.views.of(peer).is_none() {
            return;
        }
        self.reads.forget(peer);
        for purpose in link.due() {
            match purpose {
                Purpose::Exchange { id, .. }
                    if self.exchange_of(*id).is_some_and(|e| e.side == Side::Consume) =>
                {
                    self.lost(*id, peer, true, now, out);
                }
                Purpose::Call { id, number, .. } => self.call_answered(*id, *number, None, now, out),
                Purpose::Coordinator { .. } => self.lookup_lost(peer),
                _ => {}
            }
        }
        self.route_waiting(now, out);
    }

    /// Handles a request, or a part of one, whose broker has failed and may have received it.
    pub(crate) fn lost(&mut self, id: ExchangeId, peer: Peer, sent: bool, now: Now, out: &mut Output) {
        if self.park_batches(id, Cause::Broker, now) {
            return;
        }
        let Some(exchange) = self.exchange(id) else { return };
        let part = match &mut exchange.state {
            State::Merging(merge) => {
                let Some(part) = merge.take(peer) else { return };
                Some(part.chosen)
            }
            State::Whole => None,
            State::Streaming => {
                let detail = format!("broker {peer} went away within a response");
                return close(CloseReason::UpstreamFailed, detail, out);
            }
            _ => return,
        };
        let rule = exchange.rule;
        // Whether the broker wrote it is not known, and no error code that all clients retry says so; a closed connection does.
        if sent && rule.key == ApiKey::PRODUCE && !idempotent(&exchange.scan, part.as_deref()) {
            let detail = format!("broker {peer} went away with a Produce request");
            return close(CloseReason::UpstreamFailed, detail, out);
        }
        if sent && matches!(rule.fail, Fail::Close) {
            let detail = format!("broker {peer} went away with a request");
            return close(CloseReason::UpstreamFailed, detail, out);
        }
        self.forget_coordinators(id, Complaint::Wanted);
        match part {
            Some(chosen) => self.part_lost(id, &chosen, now, out),
            None => self.retry_or_refuse(id, Cause::Broker, now, out),
        }
    }

    /// The other parts of the request go on; this one's share of the answer is an error.
    fn part_lost(&mut self, id: ExchangeId, chosen: &[usize], now: Now, out: &mut Output) {
        let view = self.view_of(id);
        let Some(exchange) = self.exchange(id) else { return };
        let (rule, version) = (exchange.rule, exchange.version);
        let State::Merging(merge) = &mut exchange.state else { return };
        if matches!(rule.route, Route::All(_)) {
            return match merge.outstanding.is_empty() && merge.parts.is_empty() {
                true => self.retry_or_refuse(id, Cause::Broker, now, out),
                false => self.complete_merge(id, now, out),
            };
        }
        let cx = view.as_ref().map(View::context);
        let scan = &exchange.scan;
        let refused = match rule.route {
            Route::ShareSession(shape) => {
                let code = error::NOT_LEADER_OR_FOLLOWER;
                refuse::partitions((rule.key, version), shape, scan, Some(chosen), code, cx.as_ref())
            }
            _ => refuse::part(rule, version, scan, chosen, cx.as_ref()),
        };
        match refused {
            Some(refused) => merge.parts.push(refused),
            None => return self.refuse(id, Cause::Broker, now, out),
        }
        self.note_part_failed(id, chosen, now);
        self.complete_merge(id, now, out);
    }

    /// Asks another broker where that is harmless, else answers with an error.
    fn retry_or_refuse(&mut self, id: ExchangeId, cause: Cause, now: Now, out: &mut Output) {
        if self.park_batches(id, cause, now) {
            return;
        }
        // An answer to the first attempt must not be taken for one to the second.
        let is_due = || self.links.values().any(|link| link.exchanges().any(|due| due == id));
        let replays = cause == Cause::Switch && self.replays_offsets(id) && !is_due();
        let Some(exchange) = self.exchange(id) else { return };
        if cause == Cause::Switch {
            exchange.tried.clear();
        }
        let side = exchange.side;
        // A request with side effects that may have been applied has already closed the connection.
        let is_harmless = if is_about_offsets(exchange.rule.key) {
            replays
        } else {
            cause == Cause::Broker || matches!(exchange.rule.fail, Fail::Replay)
        };
        let again = exchange.original.clone().filter(|_| is_harmless);
        let Some(original) = again.filter(|_| self.serving(side).is_some()) else {
            return self.refuse(id, cause, now, out);
        };
        let Ok(len) = header::request_header(&original[4..]).map(|h| h.len) else {
            return self.refuse(id, cause, now, out);
        };
        if let Some(exchange) = self.exchange(id) {
            exchange.state = State::Routing;
            exchange.scan.clear();
        }
        self.dispatch(id, BytesMut::from(&original[..]), 4 + len, now, out);
    }
}

/// Whether a repetition of every batch (of the chosen partitions) would be recognised by the broker that wrote it.
fn idempotent(scan: &Scan, chosen: Option<&[usize]>) -> bool {
    scan.partitions.iter().enumerate().all(|(i, p)| p.producer.is_some() || !is_chosen(chosen, i))
}
