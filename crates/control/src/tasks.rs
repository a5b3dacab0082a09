//! Groups of tasks that end together.

use std::{
    future::{Future, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    task::Poll,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// A group of tasks. None of them outlives it.
#[derive(Debug, Clone, Default)]
pub struct Tasks {
    /// Counts the tasks.
    pub tracker: TaskTracker,
    /// Ends the tasks.
    pub stop: CancellationToken,
    /// Cancelled when one of them has panicked.
    pub(crate) panicked: CancellationToken,
}

impl Tasks {
    /// Runs `work` until it is done or the group ends.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let (work, panicked) = (catch_panic(work), self.panicked.clone());
        self.tracker.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            if work.await.is_none() {
                panicked.cancel();
            }
        }));
    }

    /// A group that ends with this one or earlier.
    pub fn child(&self) -> Self {
        Self { stop: self.stop.child_token(), ..self.clone() }
    }

    /// A child whose owner deals with its panics.
    pub(crate) fn supervised(&self) -> Self {
        Self { panicked: CancellationToken::new(), ..self.child() }
    }

    /// Ends all tasks, and waits for them.
    pub async fn end(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// The result of `work`; `None`: it has panicked, and the panic hook has logged that. For callers that must record the end of a job.
pub(crate) fn catch_panic<F: Future>(work: F) -> impl Future<Output = Option<F::Output>> {
    let mut work = Box::pin(work);
    poll_fn(move |context| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
        Ok(polled) => polled.map(Some),
        Err(_) => Poll::Ready(None),
    })
}
