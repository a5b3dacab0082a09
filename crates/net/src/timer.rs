//! A timer for a deadline that changes often.

use crate::shared::Shared;
use pointsman_core::Now;
use std::{future::Future, pin::Pin, task::Context, time::Duration};
use tokio::{
    task::coop::unconstrained,
    time::{Sleep, sleep_until},
};

/// A deadline that is at least this far away waits on the runtime of the listeners. Every connection has one, for its idle limit. On its
/// own runtime that would make the kernel start and cancel a timer each time that the thread sleeps.
const DISTANT: Duration = Duration::from_secs(60);

/// Wakes one task at a deadline. If the deadline moves to a later time, the timer keeps the earlier one, and is set again
/// only when that has passed. A needless wake-up costs less than setting the timer for each wait.
#[derive(Debug, Default)]
pub(crate) struct Timer {
    /// The deadline for which the task's waker is registered.
    set: Option<(Now, Pin<Box<Sleep>>)>,
}

impl Timer {
    /// Whether `due` has passed. If not, the task is woken by then.
    #[inline]
    pub(crate) fn poll(&mut self, due: Now, shared: &Shared, cx: &mut Context<'_>) -> bool {
        let is_set = self.set.as_ref().is_some_and(|(at, sleep)| *at <= due && !sleep.is_elapsed());
        !is_set && self.start(due, shared, cx)
    }

    #[cold]
    fn start(&mut self, due: Now, shared: &Shared, cx: &mut Context<'_>) -> bool {
        let _runtime = (due >= shared.now() + DISTANT).then(|| shared.listeners.enter());
        let mut sleep = Box::pin(sleep_until(shared.instant(due)));
        // A task that has used up its budget would not be registered.
        let has_passed = Pin::new(&mut unconstrained(sleep.as_mut())).poll(cx).is_ready();
        self.set = (!has_passed).then_some((due, sleep));
        has_passed
    }
}
