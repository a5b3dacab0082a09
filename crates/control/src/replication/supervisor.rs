//! The end of a copier in which a task has panicked.
//!
//! Its tasks share their state, so none of them goes on. The reconcile loop starts a new copier, which reads everything from the clusters again.

use super::link::{Link, Request, Vote};
use pointsman_core::observe::replication::CopyProgress;
use std::{sync::Arc, time::Duration};

/// Pause before the next copier, which may meet the same fault.
const RESTART: Duration = Duration::from_secs(1);

pub(super) async fn run(link: Arc<Link>) {
    let tasks = &link.around.tasks;
    tasks.panicked.cancelled().await;
    tracing::error!(
        cluster = &*link.target.cluster.name,
        "the copier has panicked, and restarts in {RESTART:?}; report this"
    );
    link.restart_at.get_or_init(|| link.now() + RESTART);
    tasks.stop.cancel();
    link.progress.send_replace(CopyProgress::default());
    if let Some((synchronous, marks)) = &link.synchronous {
        marks.forget(|_| true);
        // Nothing times the waiting answers any more.
        let vote = Vote::Behind("its copier has panicked".into());
        (link.around.ask)(Request::Vote(synchronous.term, link.target.id, vote));
    }
}
