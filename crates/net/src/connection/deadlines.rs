//! The one timer of a connection.

use super::Connection;
use crate::wake_list::REMINDER;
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

    /// Notices a broker that answers no Produce. Returns when the timer has to call it again.
    ///
    /// A timer for each Produce would wake a connection that has long had its answer. So it is set only after a reminder.
    #[inline]
    fn check_silence(&mut self) -> Now {
        let is_waiting = self.session.awaits_acknowledgement();
        self.subscription.set_reminder(is_waiting);
        if !is_waiting {
            self.silence_at = Now::MAX;
            return Now::MAX;
        }
        let is_due = self.silence_at <= self.now;
        // Otherwise the answer may be there, and unread.
        if is_due && self.output.is_empty() && !self.wait.is_on() {
            self.session.complain_of_silence(self.now);
        }
        if is_due || self.silence_at == Now::MAX {
            self.silence_at = self.now + limits::UNANSWERED;
        }
        if self.silence_at <= self.now + REMINDER { self.silence_at } else { Now::MAX }
    }
}
