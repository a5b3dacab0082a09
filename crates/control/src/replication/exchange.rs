//! In a fleet: keeps the report of this copier current, and gives its partitions those of the other instances.

use super::link::{Link, RETRY, View};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::sleep;

/// A turn visits all partitions. With this pause for each it takes about a hundredth of a core.
const TURN_PAUSE_PER_PARTITION: Duration = Duration::from_micros(5);

pub(super) async fn run(link: Arc<Link>) {
    let (mut views, standby) = (link.around.view.clone(), link.target.id);
    loop {
        let view = link.view();
        let (others, leads, is_fenced) = (view.others(standby), view.share.leads, view.is_fenced);
        if link.table.hear(&others, leads, link.now()) {
            link.urgent_checks.fetch_add(1, Ordering::Relaxed);
            link.due.notify_one();
        }
        // At a fence nobody reads it, and the switch needs etcd.
        if !is_fenced {
            link.report.send_replace(Arc::new(link.table.report(link.term())));
        }
        drop(view);
        sleep(RETRY.max(link.for_all_partitions(TURN_PAUSE_PER_PARTITION))).await;
        let differs = |view: &Arc<View>| {
            (view.share.leads, view.is_fenced) != (leads, is_fenced) || view.others(standby) != others
        };
        let has_changed = async { views.wait_for(differs).await.is_ok() };
        tokio::select! {
            () = link.table.news.notified() => {}
            is_open = has_changed => if !is_open { return },
        }
    }
}
