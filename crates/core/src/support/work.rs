//! Costly work that a client asks for. The caller of a session runs it away from the threads that serve connections.

use pointsman_wire::value::Struct;
use std::{
    fmt,
    sync::{Mutex, MutexGuard, PoisonError},
    task::Waker,
};

/// What clients read if the task that was to answer them has failed.
pub(crate) const UNFINISHED: &str =
    "Pointsman failed during this request; its log says why. Check whether the change was made";

/// Says whether work has used up its [time](crate::limits::JOB_TIME).
pub type IsOverdue<'a> = &'a dyn Fn() -> bool;

/// A computation. If the size of its input does not bound it, it has to end when it is overdue.
pub struct Work<T>(Box<dyn FnOnce(IsOverdue<'_>) -> T + Send>);

/// Runs the background jobs of sessions.
pub trait Executor: fmt::Debug + Send + Sync {
    /// Queues a job without waiting for it. Dropping a job closes its connection.
    fn submit(&self, job: Work<()>);
}

impl<T> Work<T> {
    /// Work that calls this function.
    pub fn new(work: impl FnOnce(IsOverdue<'_>) -> T + Send + 'static) -> Self {
        Self(Box::new(work))
    }

    /// Does it on this thread.
    pub fn run(self, is_overdue: IsOverdue<'_>) -> T {
        (self.0)(is_overdue)
    }
}

impl<T> fmt::Debug for Work<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Work")
    }
}

/// An answer that comes later, from another thread.
#[derive(Debug)]
pub struct Late<T = Struct>(Mutex<Awaited<T>>);

#[derive(Debug)]
struct Awaited<T> {
    given: bool,
    answer: Option<T>,
    waker: Option<Waker>,
}

impl<T> Default for Late<T> {
    fn default() -> Self {
        Self(Mutex::new(Awaited { given: false, answer: None, waker: None }))
    }
}

impl<T> Late<T> {
    /// Here it is.
    pub(crate) fn give(&self, answer: T) {
        self.give_first(|| answer);
    }

    /// The answer if none was given before. For whoever ends without one, so that no client waits for ever.
    pub(crate) fn give_first(&self, answer: impl FnOnce() -> T) {
        let mut late = self.awaited();
        if late.given {
            return;
        }
        (late.given, late.answer) = (true, Some(answer()));
        if let Some(waker) = late.waker.take() {
            waker.wake();
        }
    }

    /// Whether it is there. If not, the task is woken by it.
    pub fn poll(&self, waker: &Waker) -> bool {
        let mut late = self.awaited();
        if late.answer.is_none() {
            late.waker = Some(waker.clone());
        }
        late.answer.is_some()
    }

    /// Takes it, if it is there.
    pub fn take(&self) -> Option<T> {
        self.awaited().answer.take()
    }

    fn awaited(&self) -> MutexGuard<'_, Awaited<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
