//! The background jobs of one virtual cluster's sessions. They run in order on blocking threads, never on one that serves connections.

use pointsman_core::{
    limits::{JOB_TIME, JOBS},
    support::work::{Executor, Work},
};
use std::{sync::Arc, time::Instant};
use tokio::{runtime::Handle, sync::Semaphore};
use tokio_util::task::TaskTracker;

#[derive(Debug)]
pub(crate) struct Jobs {
    virtual_cluster: Arc<str>,
    turns: Arc<Semaphore>,
    runtime: Handle,
    tasks: TaskTracker,
}

impl Jobs {
    /// Its jobs run on the current runtime.
    pub(crate) fn new(virtual_cluster: Arc<str>, tasks: TaskTracker) -> Self {
        Self { virtual_cluster, turns: Arc::new(Semaphore::new(JOBS)), runtime: Handle::current(), tasks }
    }
}

impl Executor for Jobs {
    fn submit(&self, job: Work<()>) {
        let (name, turns, tasks) = (self.virtual_cluster.clone(), self.turns.clone(), self.tasks.clone());
        let queued = async move {
            let turn = turns.acquire_owned().await;
            tasks.spawn_blocking(move || {
                let started = Instant::now();
                let is_overdue = || started.elapsed() > JOB_TIME;
                job.run(&is_overdue);
                drop(turn);
                if is_overdue() {
                    tracing::warn!(
                        virtual_cluster = &*name,
                        "a client's subscription pattern or list of ACLs took more than {JOB_TIME:?}; other such requests waited"
                    );
                }
            });
        };
        self.tasks.spawn_on(queued, &self.runtime);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::mpsc, thread};

    #[tokio::test]
    async fn jobs_run_in_order_on_another_thread_also_after_a_panic() {
        let (tasks, (ran, runs)) = (TaskTracker::new(), mpsc::channel());
        let (jobs, serving) = (Jobs::new("main".into(), tasks.clone()), thread::current().id());
        jobs.submit(Work::new(|_| panic!("a fault in a job")));
        for number in 0..3 {
            let ran = ran.clone();
            jobs.submit(Work::new(move |_| ran.send((number, thread::current().id() == serving)).unwrap()));
        }

        tasks.close();
        tasks.wait().await;

        assert_eq!(runs.try_iter().collect::<Vec<_>>(), [(0, false), (1, false), (2, false)]);
    }
}
