//! Costly work that a client asks for. The caller of a session runs it away from the threads that serve connections.

use std::fmt;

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
