//! Applies the [`OrderGuard`] to a connection: refuses the batches that must wait, and reports the answers to the others.

use crate::{
    Now,
    chain::order_guard::{OrderGuard, Producer, Way},
    cluster::topology::Topology,
    rules::{Route, Side, error, request::Scan, response::Translated},
    session::{
        ExchangeId, Peer, Session,
        pipeline::exchange::Exchange,
        refuse::is_chosen,
        route::Target,
        split::{Split, layout::Key, merge::Spots},
    },
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, error::DecodeError, value};
use std::{collections::BTreeMap, sync::Arc};
use uuid::Uuid;

impl Session {
    pub(crate) fn order_guard(&self) -> &OrderGuard {
        &self.virtual_cluster.home().order_guard
    }

    /// Takes those batches out of a routed request that must not overtake others: they are refused, and their producers send them again.
    /// Only a batch that would be sent may open the order guard.
    pub(crate) fn keep_order(&self, id: ExchangeId, target: Target, now: Now) -> Target {
        if self.order_guard().is_open() {
            return target;
        }
        let produce = self.exchange_of(id).filter(|e| e.rule.key == ApiKey::PRODUCE);
        let Some((route, scan)) = produce.map(|e| (e.rule.route, &e.scan)) else { return target };
        if scan.partitions.is_empty() {
            return target;
        }
        let Split { shape, groups, mut refused, answered } = match (target, route) {
            (Target::Whole(peer), Route::Leaders(shape)) => Split::whole(shape, peer, scan),
            (Target::Leaders(split), _) => split,
            (other, _) => return other,
        };
        let mut sent: BTreeMap<Peer, Vec<usize>> = BTreeMap::new();
        for (peer, chosen) in groups {
            for number in chosen {
                match self.refusal(scan, number, peer, now) {
                    Some(code) => refused.entry(code).or_default().push(number),
                    None => sent.entry(peer).or_default().push(number),
                }
            }
        }
        refused.values_mut().for_each(|chosen| chosen.sort_unstable());
        Target::of_split(Split { shape, groups: sent, refused, answered }, scan)
    }

    /// The error for a batch that must not go to this broker now.
    pub(crate) fn refusal(&self, scan: &Scan, number: usize, peer: Peer, now: Now) -> Option<i16> {
        let partition = scan.partitions.get(number)?;
        let (producer, topic) = partition.producer.zip(scan.topics[partition.topic].name.as_ref())?;
        let way = Way { session: self.client.number, peer };
        self.order_guard().admit(producer, topic, partition.index, way, now).refusal()
    }

    /// `chosen` of the partitions failed, or all of them: their batches will come again.
    pub(crate) fn note_failed(&self, scan: &Scan, chosen: Option<&[usize]>, now: Now) {
        self.note_answers(scan, chosen, error::NOT_LEADER_OR_FOLLOWER, now);
    }

    /// Partitions of a request are answered with these errors, and go to no broker.
    pub(crate) fn note_refused(&self, scan: &Scan, refused: &BTreeMap<i16, Vec<usize>>, now: Now) {
        refused.iter().for_each(|(code, chosen)| self.note_answers(scan, Some(chosen), *code, now));
    }

    fn note_answers(&self, scan: &Scan, chosen: Option<&[usize]>, code: i16, now: Now) {
        let answered = scan.partitions.iter().enumerate().filter(|(i, _)| is_chosen(chosen, *i));
        for (_, partition) in answered {
            if let (Some(producer), Some(topic)) =
                (partition.producer, scan.topics[partition.topic].name.as_ref())
            {
                self.note_answer(producer, topic, partition.index, code, now);
            }
        }
    }

    /// Reports the answer to a batch to the order guard. Unknown topics are not tracked, because clients can invent any number of names.
    pub(crate) fn note_answer(&self, producer: Producer, topic: &Arc<str>, index: i32, code: i16, now: Now) {
        let has = |topology: &Topology| topology.topics.contains_key(topic);
        let mut clusters = self.virtual_cluster.home().clusters.iter();
        if has(self.topology(Side::Produce)) || clusters.any(|cluster| has(&cluster.topology.load())) {
            self.order_guard().answered(producer, topic, index, code, now);
        }
    }

    /// A Produce request whose answer the order guard must know: something waits for it, or will.
    pub(crate) fn awaited(&self, id: ExchangeId, seen: &Translated) -> Option<&Exchange> {
        if !seen.refusal && self.order_guard().is_open() {
            return None;
        }
        self.exchange_of(id).filter(|e| e.rule.key == ApiKey::PRODUCE)
    }

    /// What brokers answered to batches.
    pub(crate) fn note_written(
        &self,
        id: ExchangeId,
        body: &Bytes,
        seen: &Translated,
        now: Now,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.awaited(id, seen) else { return Ok(()) };
        let scan = &exchange.scan;
        let body = value::decode(exchange.response()?, exchange.version, body)?;
        let (spots, mut is_answered) = (Spots::new(scan), vec![false; scan.partitions.len()]);
        for reported in body.structs("Responses") {
            let id = Uuid::from_bytes(reported.uuid("TopicId"));
            let key = if id.is_nil() { Key::Name(reported.str("Name").as_bytes()) } else { Key::Id(id) };
            let Some(rank) = spots.rank(key) else { continue };
            for partition in reported.structs("PartitionResponses") {
                let (index, code) = (partition.i32("Index"), partition.i16("ErrorCode"));
                let Some(number) = spots.next((rank, index), |number| is_answered[number]) else { continue };
                is_answered[number] = true;
                let asked = scan.partitions[number];
                let topic = scan.topics[asked.topic].name.as_ref();
                if let Some((producer, topic)) = asked.producer.zip(topic) {
                    self.note_answer(producer, topic, index, code, now);
                }
            }
        }
        Ok(())
    }
}
