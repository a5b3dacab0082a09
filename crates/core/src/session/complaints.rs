//! Reports the partitions and coordinators that a client has wanted in vain ([`complaints`](crate::cluster::complaints)).

use super::{
    Peer, Session,
    pipeline::exchange::{Exchange, ExchangeId, State},
};
use crate::{
    Now,
    cluster::{
        complaints::{Complaint, GROUP_LOG, TRANSACTION_LOG, coordinator_partition, lacking_coordinator},
        topology::{CoordinatorKind, Observation, Partition, TopologyCell},
    },
    limits::UNANSWERED,
    support::error::COORDINATOR_NOT_AVAILABLE,
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, value};
use std::time::Duration;

/// A longer answer to FindCoordinator is for a tool that asks for many groups.
const LONGEST_LOOKUP: usize = 1_024;

impl Session {
    /// Whether the oldest request is a Produce that waits for a broker.
    #[inline]
    pub fn awaits_acknowledgement(&self) -> bool {
        self.pipeline.iter().next().is_some_and(|oldest| oldest.rule.key == ApiKey::PRODUCE)
    }

    /// Complains of Produce requests that have had no answer for long. The caller is reading from their brokers.
    #[cold]
    pub fn complain_of_silence(&self, now: Now) {
        if let Some(mesh) = &self.mesh {
            return mesh.sessions().for_each(|branch| branch.complain_of_silence(now));
        }
        for (peer, link) in &self.links {
            // A broker answers in order, so a later request may only wait behind a long poll.
            let Some((id, oldest)) = link.exchanges().next().and_then(|id| Some((id, self.exchange_of(id)?)))
            else {
                continue;
            };
            let is_arriving = self.incoming.as_ref().is_some_and(|incoming| incoming.is(id));
            let is_overdue = now >= oldest.received.max(self.client.throttled_until) + UNANSWERED;
            if oldest.rule.key == ApiKey::PRODUCE
                && is_overdue
                && !is_arriving
                && matches!(oldest.state, State::Whole | State::Merging(_))
            {
                self.complain_of_broker(id, *peer, Complaint::Failed);
            }
        }
    }

    /// Takes a broker's answer. After one with a throttle time, that broker reads nothing of this connection for so long (KIP-219).
    #[inline]
    pub(super) fn note_throttle(&mut self, id: ExchangeId, frame: &[u8], now: Now) {
        let millis = match (frame, self.exchange_of(id).map(Exchange::api)) {
            ([.., 0, 0, 0, 0, 0], _) => return,
            (&[.., a, b, c, d, 0], Some((ApiKey::PRODUCE, 9..)))
            | (&[.., a, b, c, d], Some((ApiKey::PRODUCE, 1..9))) => [a, b, c, d],
            _ => return,
        };
        // More than an hour is the end of a tagged field.
        let throttle = Some(u32::from_be_bytes(millis)).filter(|ms| *ms < 3_600_000).unwrap_or(0);
        self.client.throttled_until =
            self.client.throttled_until.max(now + Duration::from_millis(throttle.into()));
    }

    /// Complains of the partitions of a request that a broker leads.
    pub(super) fn complain_of_broker(&self, id: ExchangeId, peer: Peer, complaint: Complaint) {
        let Some((Exchange { scan, .. }, cx)) = self.exchange_of(id).zip(self.views.of(peer)) else { return };
        let sent =
            scan.partitions.iter().filter(|partition| partition.refused.is_none() && self.is_application());
        let named = sent
            .filter_map(|partition| Some((scan.topics.get(partition.topic)?.name.clone()?, partition.index)));
        let led = named.filter(|(topic, index)| cx.topology.leader(topic, *index) == Some(peer.node));
        cx.active.cluster.topology.complaints.add(led, complaint);
    }

    /// Complains of batches that a broker has refused. `codes`: one for each partition of the request.
    pub(super) fn complain_of_batches(&self, Exchange { scan, side, .. }: &Exchange, codes: &[Option<i16>]) {
        let Some(active) = self.serving(*side).filter(|_| self.is_application()) else { return };
        for (partition, code) in scan.partitions.iter().zip(codes) {
            if let Some(complaint) = code.and_then(Complaint::of_produce) {
                let topic = scan.topics[partition.topic].name.clone();
                active
                    .cluster
                    .topology
                    .complaints
                    .add(topic.map(|topic| (topic, partition.index)), complaint);
            }
        }
    }

    /// A client sends nothing to a partition without a leader, but keeps asking for its topic. Monitors ask for all topics.
    pub(super) fn complain_of_leaders(
        &self,
        exchange: &Exchange,
        observed: &Observation,
        cell: &TopologyCell,
    ) {
        let all = observed.topics.iter().flat_map(|topic| {
            let leaderless = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader < 0);
            leaderless.map(|(index, _)| (topic.name.clone(), index))
        });
        let names_topics = || {
            let request = exchange.original.as_ref().and_then(|frame| exchange.decode(frame));
            request.is_some_and(|request| !request.array("Topics").is_empty())
        };
        if all.clone().next().is_some() && self.is_application() && names_topics() {
            cell.complaints.add(all, Complaint::Wanted);
        }
    }

    /// Takes the answer to a FindCoordinator. `key`: that of a version with only one.
    pub(super) fn complain_of_lookup(
        &self,
        cell: &TopologyCell,
        (kind, key): (CoordinatorKind, Option<&str>),
        version: i16,
        frame: &[u8],
    ) {
        let body = Some(&frame[4..]).filter(|body| body.len() <= LONGEST_LOOKUP).map(Bytes::copy_from_slice);
        let Some(Ok((_, answer))) =
            body.map(|body| value::decode_response(ApiKey::FIND_COORDINATOR.0, version, &body))
        else {
            return;
        };
        let each = answer
            .structs("Coordinators")
            .map(|entry| (entry.str("Key"), entry))
            .chain(key.map(|key| (key, &answer)));
        for (key, _) in each.filter(|(_, entry)| entry.i16("ErrorCode") == COORDINATOR_NOT_AVAILABLE) {
            self.complain_of_log(cell, kind, Complaint::Failed, |all| lacking_coordinator(key, all));
        }
    }

    pub(super) fn complain_of_coordinator(
        &self,
        cell: &TopologyCell,
        (kind, key): (CoordinatorKind, &str),
        complaint: Complaint,
    ) {
        self.complain_of_log(cell, kind, complaint, |all| coordinator_partition(key, all.len()));
    }

    /// Complains of one partition of the topic whose leaders are such coordinators.
    fn complain_of_log(
        &self,
        cell: &TopologyCell,
        kind: CoordinatorKind,
        complaint: Complaint,
        choose: impl FnOnce(&[Partition]) -> Option<i32>,
    ) {
        let topology = cell.load();
        let log =
            topology.topics.get(if kind == CoordinatorKind::Group { GROUP_LOG } else { TRANSACTION_LOG });
        let partition = log.and_then(|log| Some((log.name.clone(), choose(&log.partitions)?)));
        cell.complaints.add(partition.filter(|_| self.is_application()), complaint);
    }

    /// Pointsman's own client is no reason to move, and a mesh leaves that to its branches.
    fn is_application(&self) -> bool {
        self.mesh.is_none() && !self.awaiting.is_exempt
    }
}
