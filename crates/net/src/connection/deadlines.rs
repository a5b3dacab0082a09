//! The one timer of a connection.

use super::Connection;
use pointsman_core::{Now, limits};
use std::task::Context;

impl Connection {
    /// Whether a deadline has passed. If not, the task is woken at the next one.
    #[inline]
    pub(super) fn poll_timer(&mut self, cx: &mut Context<'_>) -> bool {
        let due = self.deadline().min(self.check_silence());
        let is_due = self.timer.poll(due, self.now, &self.shared, cx);
        if is_due {
            self.now = self.shared.now();
            self.tick();
        }
        is_due
    }

    /// Notices a broker that answers no Produce. Returns when it has to be called again.
    #[inline]
    fn check_silence(&mut self) -> Now {
        if self.silence_at <= self.now {
            self.silence_at = Now::MAX;
            // Otherwise the answer may be there, and unread.
            if self.output.is_empty() && !self.wait.is_on() && self.session.awaits_acknowledgement() {
                self.session.complain_of_silence(self.now);
            }
        }
        if self.silence_at == Now::MAX && self.session.awaits_acknowledgement() {
            self.silence_at = self.now + limits::UNANSWERED;
        }
        self.silence_at
    }
}
