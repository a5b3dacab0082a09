//! A timer for a deadline that changes often.

use crate::shared::Shared;
use pointsman_core::Now;
use std::{task::Context, time::Duration};
use tokio::time::sleep_until;
use tokio_util::task::AbortOnDropHandle;

/// A deadline that is at least this far away waits on the runtime of the listeners. Every connection has one, for its idle limit. On its
/// own runtime that would make the kernel start and cancel a timer each time that the thread sleeps.
const DISTANT: Duration = Duration::from_secs(60);

/// Wakes one task at a deadline. If the deadline moves to a later time, the timer keeps the earlier one, and is set again
/// only when that has passed. A needless wake-up costs less than setting the timer for each wait.
#[derive(Debug, Default)]
pub(crate) struct Timer {
    /// The deadline, and a task that waits for it. Polling a `Sleep` here would panic once the other runtime has ended.
    set: Option<(Now, AbortOnDropHandle<()>)>,
}

impl Timer {
    /// Whether `due` has passed. If not, the task is woken by then. `now` must have been read after the task was woken.
    #[inline]
    pub(crate) fn poll(&mut self, due: Now, now: Now, shared: &Shared, cx: &Context<'_>) -> bool {
        if now < due && !self.set.as_ref().is_some_and(|(at, _)| now < *at && *at <= due) {
            self.start(due, now, shared, cx);
        }
        due <= now
    }

    #[cold]
    fn start(&mut self, due: Now, now: Now, shared: &Shared, cx: &Context<'_>) {
        let (at, waker) = (shared.instant(due), cx.waker().clone());
        let wake = async move {
            sleep_until(at).await;
            waker.wake();
        };
        let task = if due >= now + DISTANT { shared.listeners.spawn(wake) } else { tokio::spawn(wake) };
        self.set = Some((due, AbortOnDropHandle::new(task)));
    }
}
