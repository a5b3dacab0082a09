//! Notices a broker that answers no Produce.

use super::Connection;
use pointsman_core::{Now, limits};

impl Connection {
    /// Returns when it has to be called again.
    #[inline]
    pub(super) fn check_silence(&mut self) -> Now {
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
