//! Metadata while no cluster serves: from what is known of the cluster that served last.

use super::{ExchangeId, Output, Session};
use crate::{
    cluster::topology::Topology,
    rules::{self, Side, View},
    snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{ApiKey, Struct, header};
use std::sync::Arc;

impl Session {
    /// Answers a Metadata request that found no cluster. Clients then keep their connections and ask again, as during an election. Returns
    /// false for any other request, and where no topology is known.
    pub(crate) fn answer_without_leaders(&mut self, id: ExchangeId, out: &mut Output) -> bool {
        let Some(body) = self.metadata_without_leaders(id) else { return false };
        self.answer_with(id, &body, out);
        true
    }

    /// The answer to a FindCoordinator while no broker of the active cluster answers. A failover follows, and a closed connection would end
    /// a consumer of kafkajs.
    pub(crate) fn without_coordinator(&self, id: ExchangeId) -> Option<Struct> {
        /// Consumers name one group. The answer to many would take far more memory than their request.
        const LONGEST: usize = 4_096;
        let exchange = self.exchange_of(id).filter(|e| e.rule.key == ApiKey::FIND_COORDINATOR)?;
        let request = exchange.decode(exchange.original.as_ref().filter(|frame| frame.len() <= LONGEST)?)?;
        let nobody = Struct::new()
            .with("ErrorCode", error::COORDINATOR_NOT_AVAILABLE)
            .with("NodeId", -1)
            .with("Port", -1);
        let each: Vec<Struct> = request
            .array("CoordinatorKeys")
            .iter()
            .map(|key| nobody.clone().with("Key", key.clone()))
            .collect();
        Some(nobody.with("Coordinators", each))
    }

    fn metadata_without_leaders(&self, id: ExchangeId) -> Option<Vec<u8>> {
        let exchange = self.exchange_of(id).filter(|e| e.rule.key == ApiKey::METADATA)?;
        let request = exchange.original.as_ref()?;
        let body_at = 4 + header::request_header(&request[4..]).ok()?.len;
        let last = self.virtual_cluster.home().last.as_ref()?;
        let topology = &last.cluster.topology.load();
        // Without one an answer would say that there are no topics.
        let is_known = !topology.brokers.is_empty();
        let view = View::new(&self.views, ChainIndex::HOME, exchange.side);
        let cx = view.context().in_term(last, topology);
        is_known.then(|| rules::without_leaders(exchange.version, &request[body_at..], &cx))?
    }

    /// What is known of the cluster that serves a side, or else of the one that did last.
    pub(crate) fn last_topology(&self, side: Side) -> Arc<Topology> {
        let last = self.virtual_cluster.home().last.as_ref().filter(|_| self.serving(side).is_none());
        last.map_or_else(|| self.topology(side).clone(), |term| term.cluster.topology.load())
    }
}
