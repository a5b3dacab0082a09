//! A connection of an instance in [lockstep](pointsman_core::fleet::lockstep). After a request that concerns a shared table it moves no bytes
//! until all peers have the change.

use super::Connection;
use pointsman_core::{
    fleet::lockstep::{Awaited, Updates},
    observe::metrics::CloseReason,
};
use std::task::{Context, Poll};

#[derive(Default)]
pub(super) struct Wait {
    /// The period in which the current round began.
    period: u64,
    awaited: Option<Awaited>,
    /// Some request of the connection has concerned a shared table.
    pub(super) was_needed: bool,
}

impl Wait {
    pub(super) fn is_on(&self) -> bool {
        self.awaited.is_some()
    }
}

impl Connection {
    fn updates(&self) -> Option<&Updates> {
        self.shared.permit.as_ref()?.0.updates.get().map(|updates| &**updates)
    }

    pub(super) fn note_period(&mut self) {
        self.wait.period = self.updates().map_or(0, Updates::period);
    }

    #[cold]
    pub(super) fn begin_wait(&mut self, number: u64) {
        let Wait { period, awaited, .. } = self.wait;
        self.wait.awaited = self.updates().map(|updates| updates.awaited(number, period, awaited));
        self.wait.was_needed = self.wait.is_on();
    }

    /// Ready with whether what is queued may be sent.
    pub(super) fn poll_peers(&mut self, cx: &Context<'_>) -> Poll<bool> {
        self.updates()
            .zip(self.wait.awaited)
            .map_or(Poll::Ready(true), |(updates, awaited)| updates.poll(awaited, cx.waker()))
    }

    /// Returns whether the round goes on.
    #[cold]
    pub(super) fn end_wait(&mut self, cx: &Context<'_>) -> bool {
        let Poll::Ready(is_valid) = self.poll_peers(cx) else { return false };
        if is_valid {
            self.wait.awaited = None;
            self.tick();
        } else {
            self.close(CloseReason::Switched, "this instance has to catch up with its peers".into());
        }
        is_valid
    }
}
