//! franz-go's validation of its positions after a planned switch.
//!
//! franz-go validates a position (OffsetForLeaderEpoch) as soon as it sees the new leader epoch, often before it has rejoined its group. If
//! the answer moves the position backwards, a poll fails with "lost records". A member needs no answer: it is about to give its partitions
//! up (`rejoin.rs`), which ends the validation. So the request gets an error that franz-go retries silently. It fetches nothing from a
//! partition that it validates, so it cannot skip a record.
//!
//! The request names no group. A consumer without one waits too, but only while members with its client id have to rejoin.
//! After a failover nobody waits: records matter more than the notice.

use super::library::Library;
use crate::{
    Now,
    rules::Side,
    session::{ExchangeId, Session},
};
use pointsman_wire::{ApiKey, header};

impl Session {
    /// Whether a request validates a position that its client is about to give up.
    pub(super) fn validates_early(&self, id: ExchangeId, frame: &[u8], now: Now) -> bool {
        // In one log no position moves.
        if self.client.library != Library::FranzGo || self.has_one_log() {
            return false;
        }
        let is_of_former_term = self.exchange_of(id).is_some_and(|exchange| {
            exchange.rule.key == ApiKey::OFFSET_FOR_LEADER_EPOCH
                && exchange.scan.partitions.iter().any(|partition| partition.older.is_some())
        });
        let Some(term) = self.serving(Side::Consume).filter(|_| is_of_former_term) else { return false };
        let client = header::request_header(&frame[4..]).ok().and_then(|header| header.client_id);
        self.members().set_time(now);
        self.members().awaits_rejoin(term.switch_point.generation, client.unwrap_or_default())
    }
}
