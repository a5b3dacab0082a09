//! Groups of tasks that end together.
//!
//! Tokio compiles its machinery again for each type of task, so tasks reach it in boxes.

use std::{
    any::Any,
    future::{Future, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::LazyLock,
    task::Poll,
};
use tokio::{
    runtime::{Builder, Handle, Runtime, RuntimeFlavor},
    task::{JoinError, JoinHandle},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// A future of a hidden type. The crate that makes it compiles it; an `async fn` is compiled again by each crate that awaits it.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

type Work = Boxed<'static, ()>;

/// A thread for each core, from the first copier on.
static COPIERS: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread().thread_name("copier").enable_all().build();
    runtime
        .inspect_err(|error| tracing::warn!("copiers share the threads of the control plane: {error}"))
        .ok()
});

/// A group of tasks. None of them outlives it.
#[derive(Debug, Clone, Default)]
pub struct Tasks {
    /// Counts the tasks.
    pub tracker: TaskTracker,
    /// Ends the tasks.
    pub stop: CancellationToken,
    /// Cancelled when one of them has panicked.
    pub(crate) panicked: CancellationToken,
    /// `None`: that of the caller.
    runtime: Option<Handle>,
}

impl Tasks {
    /// Runs `work` until it is done or the group ends.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(work));
    }

    /// Runs `work`, which has to notice the end of the group itself.
    pub fn spawn_to_end(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.tracker.spawn_on::<Work>(Box::pin(work), &self.runtime.clone().unwrap_or_else(Handle::current))
    }

    /// Runs `work` on a thread that may block.
    pub(crate) fn spawn_blocking(&self, work: impl FnOnce() + Send + 'static) {
        let token = self.tracker.token();
        drop(spawn_blocking(move || {
            work();
            drop(token);
        }));
    }

    fn spawn_boxed(&self, work: Work) {
        let (stop, panicked) = (self.stop.clone(), self.panicked.clone());
        self.spawn_to_end(async move {
            if stop.run_until_cancelled(catch_panic(work)).await == Some(None) {
                panicked.cancel();
            }
        });
    }

    /// A group that ends with this one or earlier.
    pub fn child(&self) -> Self {
        Self { stop: self.stop.child_token(), ..self.clone() }
    }

    /// A child whose owner deals with its panics. It has other threads, so that no probe or lease waits behind a busy copier.
    pub(crate) fn for_copier(&self) -> Self {
        let runtime =
            if has_threads() { COPIERS.as_ref().map(|runtime| runtime.handle().clone()) } else { None };
        Self { panicked: CancellationToken::new(), runtime, ..self.child() }
    }

    /// Ends all tasks, and waits for them.
    pub async fn end(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// A runtime of one thread may have a virtual clock.
fn has_threads() -> bool {
    Handle::try_current().is_ok_and(|own| own.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Runs `work`. If it `is_long`, another thread takes over the other tasks: otherwise no timer or socket may be served meanwhile, and a lease ends.
pub(crate) fn compute<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && has_threads() { tokio::task::block_in_place(work) } else { work() }
}

/// As [`tokio::task::spawn_blocking`]: `work` starts at once, and goes on if the result is dropped.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
    let task = tokio::task::spawn_blocking(work);
    async { task.await.map(|result| *result.downcast().expect("the type that `work` returns")) }
}

/// The result of `work`; `None`: it has panicked, and the panic hook has logged that. For callers that must record the end of a job.
pub(crate) fn catch_panic<F: Future>(work: F) -> impl Future<Output = Option<F::Output>> {
    let mut work = Box::pin(work);
    poll_fn(move |context| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
        Ok(polled) => polled.map(Some),
        Err(_) => Poll::Ready(None),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::mpsc::channel, time::Duration};
    use tokio::sync::oneshot;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_long_computation_delays_no_other_task() {
        let (tasks, (probe, probed), (report, outcome)) = (Tasks::default(), channel(), oneshot::channel());
        let others = tasks.clone();

        tasks.spawn(async move {
            others.spawn(async move { _ = probe.send(()) });
            report.send(compute(true, || probed.recv_timeout(Duration::from_secs(20)))).unwrap();
        });

        assert_eq!(outcome.await.unwrap(), Ok(()));
        tasks.end().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_copier_that_never_yields_delays_no_other_task() {
        let (tasks, (probe, probed), (report, outcome)) = (Tasks::default(), channel(), oneshot::channel());
        let (begin, begun) = oneshot::channel();
        tasks.for_copier().spawn(async move {
            begin.send(()).unwrap();
            report.send(probed.recv_timeout(Duration::from_secs(20))).unwrap();
        });
        begun.await.unwrap();

        tasks.spawn(async move { _ = probe.send(()) });

        assert_eq!(outcome.await.unwrap(), Ok(()));
        tasks.end().await;
    }
}
