//! With one log: the request to join again waits until classic members have validated their positions.
//!
//! A switch answers every Fetch in flight with a new leader epoch, and at the same moment the heartbeats that have waited for it. Java's
//! consumer then validates its positions (OffsetForLeaderEpoch), and until that is answered its commits omit them
//! (`SubscriptionState.allConsumed`). If it gave up its partitions meanwhile, it would read them again from an earlier commit.
//!
//! The time is fixed, because nothing links a member to the connections on which it fetches, and these may lead to other instances. The
//! answer is held and not replaced: a member that missed a heartbeat would join after the others.
//!
//! A member that joins again by itself waits as long. It would otherwise get the partitions of those that have not yet committed.

use crate::{
    Now,
    limits::REJOIN_DELAY,
    rules::Side,
    session::{ExchangeId, Session, pipeline::exchange::State},
};
use pointsman_wire::ApiKey;

impl Session {
    /// Holds Pointsman's own answer to a heartbeat or a JoinGroup until [`REJOIN_DELAY`] after the switch, if the member can still commit.
    pub(crate) fn defer_rejoin(&mut self, id: ExchangeId, now: Now) {
        self.defer(id, self.rejoin_time(id, now));
    }

    /// Until when the answer to a request is held.
    pub(crate) fn rejoin_time(&self, id: ExchangeId, now: Now) -> Option<Now> {
        let exchange = self
            .exchange_of(id)
            .filter(|exchange| matches!(exchange.rule.key, ApiKey::HEARTBEAT | ApiKey::JOIN_GROUP))?;
        let (group, member) = exchange.scan.keys.first().zip(exchange.scan.member.as_deref())?;
        let waits = !self.validates_nothing(id) && self.may_commit(group, member);
        waits.then(|| self.members().switched_at(now) + REJOIN_DELAY).filter(|until| now < *until)
    }

    /// Holds Pointsman's own answer until such a time.
    pub(crate) fn defer(&mut self, id: ExchangeId, until: Option<Now>) {
        if let Some(until) = until
            && let Some(exchange) = self.exchange(id)
            && let State::Ready(frame) = &exchange.state
        {
            exchange.state = State::Deferred { frame: frame.clone(), until, is_extended: false };
        }
    }

    /// Takes the fence or the end of a further switch. Held answers wait as long as those of the members whose heartbeats come later.
    ///
    /// A third switch releases them at its fence, before members learn the next leader epoch. Otherwise their sessions could time out.
    pub(crate) fn extend_deferred(&mut self, now: Now) {
        let is_fenced = self.virtual_cluster.home().waits(Side::Consume);
        for id in self.pipeline.ids() {
            let Some(State::Deferred { frame, is_extended, .. }) =
                self.exchange_of(id).map(|exchange| &exchange.state)
            else {
                continue;
            };
            if is_fenced && !is_extended {
                continue;
            }
            let state = match self.rejoin_time(id, now).filter(|_| !is_extended) {
                Some(until) => State::Deferred { frame: frame.clone(), until, is_extended: true },
                None => State::Ready(frame.clone()),
            };
            if let Some(exchange) = self.exchange(id) {
                exchange.state = state;
            }
        }
    }

    /// Whether a planned switch gives this request no error if it is a Fetch. With one log positions stay valid, and any slot serves any
    /// partition. Other libraries retry at once, and should learn the new leader epoch before they commit.
    pub(crate) fn spares_fetch_errors(&self, id: ExchangeId) -> bool {
        self.validates_nothing(id)
            && self.has_one_log()
            && self.virtual_cluster.home().one_log.as_ref().is_some_and(|one_log| one_log.is_whole())
    }

    fn validates_nothing(&self, id: ExchangeId) -> bool {
        self.exchange_of(id)
            .is_some_and(|exchange| self.client.quirks.of_request(exchange.api()).validates_nothing)
    }

    /// Releases the answers that are held until this time or an earlier one.
    pub(crate) fn release_deferred(&mut self, time: Now) {
        for id in self.pipeline.ids() {
            if let Some(exchange) = self.exchange(id)
                && let State::Deferred { frame, until, .. } = &exchange.state
                && *until <= time
            {
                exchange.state = State::Ready(frame.clone());
            }
        }
    }
}
