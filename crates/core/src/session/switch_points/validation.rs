//! franz-go's validation of its positions after a planned switch.
//!
//! franz-go validates a position (OffsetForLeaderEpoch) as soon as it sees the new leader epoch, often before it has rejoined its group. If
//! the answer moves the position backwards, a poll fails with "lost records". A member needs no answer: it is about to give its partitions
//! up (`groups/rejoin.rs`), which ends the validation. So the request gets an error that franz-go retries silently. It fetches nothing from a
//! partition that it validates, so it cannot skip a record.
//!
//! The request names no group. A consumer without one waits too, but only while members with its client id have to rejoin.
//! After a failover nobody waits: records matter more than the notice.

use crate::{
    rules::Side,
    session::{
        Session,
        stages::{Request, Verdict, Whole},
    },
    support::error,
};
use pointsman_wire::header;

impl Session {
    /// Refuses the validation of a position that its client is about to give up.
    pub(crate) fn delay_validation(&mut self, request: &Request<'_, Whole>) -> Verdict {
        // In one log no position moves.
        if !self.client.quirks.reports_truncation || self.has_one_log() {
            return Ok(());
        }
        let is_of_former_term = self.exchange_of(request.id).is_some_and(|exchange| {
            exchange.scan.partitions.iter().any(|partition| partition.older.is_some())
        });
        let Some(term) = self.serving(Side::Consume).filter(|_| is_of_former_term) else { return Ok(()) };
        let client = header::client_id(&request.form.frame[4..]).unwrap_or_default();
        self.members().set_time(request.now);
        if self.members().awaits_rejoin(term.switch_point.generation, client) {
            return Err(self.refuse_member(request.id, error::NOT_LEADER_OR_FOLLOWER));
        }
        Ok(())
    }
}
