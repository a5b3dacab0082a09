//! The comparisons of this instance. One can take hours, so its caller polls for the report.

use super::Report;
use crate::{clock::Clock, tasks::catch_panic};
use pointsman_core::observe::replication::{Verdict, Verification};
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};

/// Comparisons at a time, and reports that are kept.
const RUNNING: usize = 4;
const KEPT: usize = 20;
/// A comparison ends if nobody has asked for its report for so long.
const ABANDONED: Duration = Duration::from_secs(60);

/// The oldest first. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Verifications(Arc<Mutex<Vec<Arc<Job>>>>);

pub(crate) struct Job {
    virtual_cluster: String,
    pub(crate) report: Report,
    polled: Notify,
}

impl Verifications {
    /// `None`: too many are running.
    pub(crate) fn begin(&self, virtual_cluster: String) -> Option<Arc<Job>> {
        let mut jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |job: &Job| job.report.borrow().state == Verdict::Running;
        if jobs.iter().filter(|job| is_running(job)).count() >= RUNNING {
            return None;
        }
        // With a counter, a caller could get the report of another comparison after a restart.
        let id = jobs.last().map_or(0, |last| last.report.borrow().id + 1).max(Clock::unix_ms());
        if let Some(oldest) = jobs.iter().position(|job| !is_running(job)).filter(|_| jobs.len() >= KEPT) {
            jobs.remove(oldest);
        }
        let report = Report::new(Verification { id, ..Verification::default() });
        jobs.push(Arc::new(Job { virtual_cluster, report, polled: Notify::new() }));
        jobs.last().cloned()
    }

    /// The report so far. Asking keeps the comparison running.
    pub(crate) fn poll(&self, virtual_cluster: &str, id: u64) -> Option<Verification> {
        let jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let job =
            jobs.iter().find(|job| job.virtual_cluster == virtual_cluster && job.report.borrow().id == id)?;
        job.polled.notify_one();
        Some(job.report.borrow().clone())
    }
}

impl Job {
    /// Runs the comparison, and gives the report its verdict.
    pub(crate) async fn complete(&self, work: impl Future<Output = Result<(), String>>) {
        let abandoned = async { while timeout(ABANDONED, self.polled.notified()).await.is_ok() {} };
        let error = tokio::select! {
            ended = catch_panic(work) => ended.map_or_else(|| Some("internal error: see the log".into()), Result::err),
            () = abandoned => Some(format!("nobody has asked for the report for {ABANDONED:?}")),
        };
        self.report.send_modify(|report| {
            report.state = match (report.different, &error) {
                (1.., _) => Verdict::Different,
                (0, None) if report.equal == report.partitions => Verdict::Equal,
                _ => Verdict::Incomplete,
            };
            report.error = error;
        });
    }
}
