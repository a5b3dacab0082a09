//! Lookups that routing needs: leaders, topic ids and coordinators. The session asks for coordinators itself. For the others it signals the
//! control plane that the topology is stale.

use super::{
    ExchangeId, Output, Peer, Session,
    complete::body_at,
    links::Purpose,
    pipeline::exchange::{Asked, State, Waiting},
    stages::{Form, Hold, Request},
};
use crate::{
    Now,
    cluster::complaints::Complaint,
    cluster::topology::CoordinatorKind,
    limits,
    observe::signal::Signal,
    rules::{Context, Route, Side, k03_metadata, k10_find_coordinator, request, texts::Texts},
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, error::DecodeError, header, value};
use std::sync::Arc;

impl Session {
    /// Holds a Produce for a topic that the topology lacks. Other requests wait when their brokers are chosen.
    #[inline]
    pub(crate) fn await_topics(
        &self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        let Some(scan) = self.exchange_of(request.id).map(|exchange| &exchange.scan) else { return Ok(()) };
        if matches!(scan.leader, request::Leader::One(_)) || request.is_last_chance() {
            return Ok(());
        }
        let is_unknown = |of_topic: &[request::PartitionRef]| {
            let name = scan.topics.get(of_topic[0].topic).and_then(|topic| topic.name.as_ref());
            name.is_some_and(|name| !cx.topology.topics.contains_key(name))
                && of_topic.iter().any(|partition| partition.refused.is_none())
        };
        if !scan.partitions[request.form.first()..].chunk_by(|a, b| a.topic == b.topic).any(is_unknown) {
            return Ok(());
        }
        if request.hold.asked == Asked::Nothing {
            self.stale_topics(request.id, true, request.out);
        }
        Err(Hold { asked: Asked::Topology, ..request.hold })
    }

    /// Reports the metadata of a request's topics as stale. With `unknown`, only that of unknown topics.
    pub(crate) fn stale_topics(&self, id: ExchangeId, unknown: bool, out: &mut Output) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let known = &self.topology(exchange.side).topics;
        let names = exchange.scan.topics.iter().filter_map(|topic| topic.name.as_ref());
        let asked = names.filter(|name| !(unknown && known.contains_key(*name)));
        let topics: Vec<_> = asked.take(limits::STALE_TOPICS + 1).cloned().collect();
        let few = topics.len() <= limits::STALE_TOPICS;
        self.stale_topology(exchange.side, if few { topics } else { Vec::new() }, out);
        self.stale_holders(id, out);
    }

    /// Reports the metadata of these topics as stale, on the cluster that serves a side. Without topics, any may be stale.
    pub(crate) fn stale_topology(&self, side: Side, topics: Vec<Arc<str>>, out: &mut Output) {
        if let Some(active) = self.serving(side) {
            out.signals.push(Signal::TopologyStale { cluster: active.cluster.name.clone(), topics });
        }
    }

    /// A topic that was not known when the request was translated may be known now.
    pub(crate) fn complete_ids(&mut self, id: ExchangeId, frame: &mut BytesMut, cx: &Context<'_>) {
        let Some(exchange) = self.exchange(id).filter(|e| !e.scan.foreign_ids.is_empty()) else { return };
        let message = exchange.rule.key.request(exchange.version);
        let body_at = header::request_header(&frame[4..]).map(|h| 4 + h.len);
        if let (Ok(message), Ok(at)) = (message, body_at) {
            let body = &mut frame[at..];
            let completed = request::complete(message, exchange.version, body, &mut exchange.scan, cx);
            debug_assert!(completed.is_ok(), "it was walked before");
        }
    }

    /// Asks the cluster of `cx` for the coordinators of `keys`: with one request where versions allow it.
    pub(crate) fn ask_coordinators(
        &mut self,
        id: ExchangeId,
        kind: CoordinatorKind,
        keys: &Texts,
        cx: &Context<'_>,
        out: &mut Output,
    ) {
        let newest = self.virtual_cluster.api_versions.newest(ApiKey::FIND_COORDINATOR);
        let Some(version) = newest else { return };
        let tried = self.exchange(id).map(|e| e.tried.clone()).unwrap_or_default();
        let Some(peer) = self.any(id, &tried, cx) else { return };
        if version >= k10_find_coordinator::MANY {
            return self.ask_coordinator(peer, kind, None, version, keys, out);
        }
        for key in keys.iter().take(limits::LOOKUPS) {
            self.ask_coordinator(peer, kind, Some(key), version, &Texts::from_iter([key]), out);
        }
    }

    fn ask_coordinator(
        &mut self,
        to: Peer,
        kind: CoordinatorKind,
        key: Option<&str>,
        version: i16,
        keys: &Texts,
        out: &mut Output,
    ) {
        let Some(body) = k10_find_coordinator::request(version, kind, keys) else { return };
        let purpose = Purpose::Coordinator { kind, key: key.map(Into::into), version };
        let frame = |correlation| {
            value::request_frame(ApiKey::FIND_COORDINATOR.0, version, correlation, Some("pointsman"), &body)
        };
        self.ask(to, purpose, frame, out);
    }

    pub(crate) fn coordinator_response(
        &mut self,
        peer: Peer,
        (kind, key): (CoordinatorKind, Option<&str>),
        version: i16,
        frame: &[u8],
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        let active = self.views.of(peer).map(|cx| cx.active);
        let body = &frame[body_at(ApiKey::FIND_COORDINATOR, version, frame)?..];
        k10_find_coordinator::answers(version, body, key, |key, node| {
            if let Some(active) = active {
                active.cluster.topology.set_coordinator(kind, key, Some(node));
            }
        })?;
        let more = |purpose: &Purpose| matches!(purpose, Purpose::Coordinator { .. });
        let answered = !self.links.values().any(|link| link.due().any(more));
        for exchange in self.pipeline.iter_mut().filter(|_| answered) {
            if let State::Waiting(Waiting { until, asked: Asked::Coordinators, .. }) = &mut exchange.state {
                // The cluster does not know what is unknown now: any broker will say so with the API's own error code.
                *until = now;
            }
        }
        self.route_waiting(now, out);
        Ok(())
    }

    /// The next try asks another broker for the coordinator.
    pub(crate) fn lookup_lost(&mut self, peer: Peer) {
        for exchange in self.pipeline.iter_mut() {
            if let State::Waiting(waiting) = &mut exchange.state {
                waiting.asked = Asked::Nothing;
                exchange.tried.push(peer);
            }
        }
    }

    /// Forgets the coordinators of the keys in a request.
    pub(crate) fn forget_coordinators(&self, id: ExchangeId, complaint: Complaint) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (Route::Coordinator(kind) | Route::Coordinators(kind, _)) = exchange.rule.route else { return };
        if let Some(active) = self.serving(exchange.side) {
            for key in exchange.scan.keys.iter() {
                active.cluster.topology.set_coordinator(kind, key, None);
            }
            if let Some(key) =
                exchange.scan.keys.first().filter(|_| matches!(exchange.rule.route, Route::Coordinator(_)))
            {
                self.complain_of_coordinator(&active.cluster.topology, (kind, key), complaint);
            }
        }
    }

    /// Remembers what an answer says of leaders and coordinators.
    pub(crate) fn learn(
        &self,
        id: ExchangeId,
        frame: &BytesMut,
        cx: &Context<'_>,
        now: Now,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        let cell = &cx.active.cluster.topology;
        match exchange.rule.key {
            ApiKey::METADATA => {
                let at = body_at(ApiKey::METADATA, exchange.version, frame)?;
                let observed = k03_metadata::observe(exchange.version, &frame[at..], false)?;
                cell.merge(&observed, now);
                self.complain_of_leaders(exchange, &observed, cell);
            }
            ApiKey::FIND_COORDINATOR => {
                let asked = exchange.original.as_ref().and_then(|o| k10_find_coordinator::asked(o));
                let asked = asked.and_then(|(kind, key)| Some((k10_find_coordinator::kind(kind)?, key)));
                let Some((kind, key)) = asked else { return Ok(()) };
                let body = &frame[body_at(ApiKey::FIND_COORDINATOR, exchange.version, frame)?..];
                self.complain_of_lookup(cell, (kind, key.as_deref()), exchange.version, frame);
                k10_find_coordinator::answers(exchange.version, body, key.as_deref(), |key, node| {
                    cell.set_coordinator(kind, key, Some(node));
                })?;
            }
            _ => {}
        }
        Ok(())
    }
}
