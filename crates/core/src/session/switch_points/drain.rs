//! A connection while its consumers stay on a cluster that produces have left: what it fetches is reported, groups are asked to leave,
//! and what would mix the two clusters is kept apart.

use crate::{
    failover::{Readers, Reading},
    groups::Groups,
    rules::{Context, Side, request::PartitionRef},
    session::{
        ExchangeId, Peer, Session,
        pipeline::exchange::Exchange,
        stages::{Request, Stop, Verdict, Whole},
    },
    support::error,
};
use pointsman_wire::{ApiKey, cursor::Kind, edit::walk, header, value::Struct};

/// The part of a connection in the drain in progress.
#[derive(Debug, Default)]
pub(crate) struct Drain(Option<Reading>);

impl Session {
    /// Enters the connection with the drain that has begun, or takes it out of the one that is over.
    pub(crate) fn enter_drain(&mut self) {
        let Some(readers) = self.virtual_cluster.home().draining().map(|s| s.readers.clone()) else {
            self.drain.0 = None;
            return;
        };
        if let Some(active) = self.serving(Side::Produce) {
            self.members().note_drain(active.switch_point.generation);
        }
        if self.drain.0.as_ref().is_some_and(|r| r.is_of(&readers)) {
            return;
        }
        let fetching = self.pipeline.iter().any(|e| e.rule.key == ApiKey::FETCH && !e.is_complete());
        self.drain.0 = Some(Readers::enter(&readers, fetching || self.may_be_kept_from_fetching()));
    }

    /// Reports what a consumer fetches, and asks members to leave when their groups have to.
    pub(crate) fn apply_drain(&mut self, request: &Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let (id, key, frame) = (request.id, request.key, &request.form.frame);
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        if key == ApiKey::FETCH {
            self.note_fetch(id, cx);
        }
        let leaving = self.virtual_cluster.home().draining().is_some_and(|s| s.leaving);
        note_member(exchange, frame, leaving, &cx.chain.groups);
        match key {
            // The member commits, and joins again.
            ApiKey::HEARTBEAT if leaving => {
                if let Some(group) = exchange.scan.keys.first().map(str::to_owned) {
                    self.note_interruption(&group);
                }
                let answer = Struct::new().with("ErrorCode", error::REBALANCE_IN_PROGRESS);
                Err(Stop::Answer(answer))
            }
            // It is answered when consumers follow, and joins there.
            ApiKey::JOIN_GROUP if leaving => Err(Stop::Park),
            _ => Ok(()),
        }
    }

    fn note_fetch(&self, id: ExchangeId, cx: &Context<'_>) {
        let (Some(reading), Some(exchange)) = (&self.drain.0, self.exchange_of(id)) else { return };
        let scan = &exchange.scan;
        if scan.fetch.in_session() {
            // It names what has changed only; it is refused, and the next one names everything.
            return;
        }
        let known = |(partition, offset): (&PartitionRef, &i64)| {
            let topic = scan.topics.get(partition.topic)?;
            let name = topic.name.as_ref()?;
            cx.leader(name, partition.index)?;
            Some((name, partition.index, *offset))
        };
        reading.asks(scan.partitions.iter().zip(&scan.fetches).filter_map(known));
    }

    /// Whether consumers are not where produces are.
    pub fn is_apart(&self) -> bool {
        self.serving(Side::Produce).map(|a| a.since) != self.serving(Side::Consume).map(|a| a.since)
    }

    /// Whether something that produces is in flight on a connection to a broker.
    pub(crate) fn carries_produce(&self, peer: &Peer) -> bool {
        let of_produce = |id: ExchangeId| self.exchange_of(id).is_some_and(|e| e.side == Side::Produce);
        let Some(link) = self.links.get(peer) else { return false };
        let receives = self.incoming.as_ref().is_some_and(|i| i.goes_to(*peer));
        link.is_unanswered() || receives || link.exchanges().any(of_produce)
    }
}

/// Notes which members of groups there are: those who can be asked to leave are waited for.
fn note_member(exchange: &Exchange, frame: &[u8], leaving: bool, groups: &Groups) {
    let (key, Some(group)) = (exchange.rule.key, exchange.scan.keys.first()) else { return };
    match key {
        ApiKey::CONSUMER_GROUP_HEARTBEAT => groups.mark_seen(group, None),
        ApiKey::JOIN_GROUP if !leaving => groups.mark_seen(group, None),
        ApiKey::HEARTBEAT | ApiKey::SYNC_GROUP => {
            each_member(exchange, frame, |member, own| {
                if own {
                    groups.mark_seen(group, Some(member));
                }
            });
        }
        ApiKey::JOIN_GROUP | ApiKey::LEAVE_GROUP => {
            each_member(exchange, frame, |member, _| groups.member_gone(group, member));
        }
        _ => {}
    }
}

/// The member ids in a request, and whether each is the client's own: SyncGroup names others too.
fn each_member(exchange: &Exchange, frame: &[u8], mut visit: impl FnMut(&str, bool)) {
    let (key, version) = (exchange.rule.key, exchange.version);
    let (Ok(message), Ok(header)) = (key.request(version), header::request_header(&frame[4..])) else {
        return;
    };
    let own = message.fields.iter().find(|field| field.name == "MemberId").map(|field| field.id);
    let read = walk(message, version, &frame[4 + header.len..], |event, bytes| {
        let Kind::Text { prefix, .. } = event.kind else { return };
        let member = std::str::from_utf8(&bytes[usize::from(prefix)..]).unwrap_or_default();
        if event.field.name == "MemberId" {
            visit(member, own == Some(event.field.id));
        }
    });
    debug_assert!(read.is_ok(), "it was walked before");
}
