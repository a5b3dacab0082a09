//! A connection of an instance in a fleet. It moves bytes only while the instance has a permit, because other instances may have switched
//! since the permit ended.

use super::Connection;
use crate::{
    fence::{no_permit, stepped_aside},
    queue::WriteQueue,
};
use pointsman_core::{fleet::Permission, observe::metrics::CloseReason};

impl Connection {
    /// Whether a round may begin. Each round adopts the newest snapshot first, and the control plane publishes that before it ends a gap.
    pub(super) fn may_begin(&mut self) -> bool {
        if self.may_write() {
            return true;
        }
        match self.shared.permission() {
            Permission::Serve(period) if self.closing.is_none() => {
                self.period = period;
                let detail = if self.shared.losses() != self.losses {
                    // They would be written behind what the client has sent through other instances since.
                    "this instance has lost its lease, and the client may have given up the requests from before that"
                } else if self.may_have_missed_migration() {
                    "the lease of this instance ended during a migration"
                } else if self.wait.was_needed {
                    // A late answer to EndTxn would end the transaction that the client has begun since.
                    "the lease of this instance ended, and the client may have gone on through another"
                } else {
                    return true;
                };
                self.close(CloseReason::Switched, detail.into());
            }
            Permission::Wait if !self.subscription.is_stopping() => {}
            _ if self.shared.is_aside() => drop(self.closing.get_or_insert_with(stepped_aside)),
            _ => drop(self.closing.get_or_insert_with(no_permit)),
        }
        false
    }

    fn may_have_missed_migration(&self) -> bool {
        let newest = self.snapshots.borrow().clone();
        newest.virtual_cluster(&self.shared.name).is_some_and(|of| self.session.may_have_missed_migration(of))
    }

    /// Whether the permit has had no gap since the round began. Otherwise queued acknowledgements are dropped with the connection.
    pub(super) fn may_write(&mut self) -> bool {
        if self.shared.permission() == Permission::Serve(self.period) {
            return true;
        }
        if self.output.sent < self.produces_end {
            self.output = WriteQueue::default();
            let _ = self.client.socket().set_zero_linger();
            let (reason, what) = match self.shared.is_aside() {
                true => (CloseReason::SteppedAside, "this instance left its clients to the others"),
                false => (CloseReason::Switched, "the lease of this instance ended"),
            };
            self.close(reason, format!("{what} before acknowledgements were sent"));
        }
        false
    }
}
