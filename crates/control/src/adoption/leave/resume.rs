//! Finishes the clean copies whose process or term has ended, and finds those that an earlier release has left without a job.

use super::{
    Around, checkpoint, job,
    report::{Order, Report},
    site::Site,
};
use crate::{
    clock::Clock,
    handle::{Handle, Request, served::ServedChain},
    kafka::Cause,
    metrics::AllMetrics,
    state::chain_id::ChainId,
};
use pointsman_core::{
    Now, failover::CleanCopy, snapshot::Snapshot, support::error::GROUP_AUTHORIZATION_FAILED,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

const ROUND: Duration = Duration::from_secs(1);
/// The pause after a refused attempt doubles up to this, because each one reads the topic.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// Time between two looks at checkpoints without a job.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

/// Runs until it is dropped.
pub async fn run(
    handle: Handle,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    metrics: Arc<AllMetrics>,
    clock: Clock,
) {
    let around = Around { handle: &handle, clock, metrics: Some(&metrics) };
    tokio::join!(Box::pin(resume(around, snapshots.clone())), Box::pin(search(around, snapshots)));
}

async fn served(handle: &Handle) -> Vec<ServedChain> {
    handle.ask(Request::Served).await.unwrap_or_default()
}

/// Tries each inherited copy until it ends. One that an operator has begun in this process waits for that operator, who has seen its error,
/// unless it is cancelled or its term has ended.
async fn resume(around: Around<'_>, mut snapshots: watch::Receiver<Arc<Snapshot>>) {
    // By chain, topic, term and cancellation: when to try again, and the pause before that.
    let mut refused = BTreeMap::<(ChainId, Arc<str>, u32, bool), (Now, Duration)>::new();
    loop {
        sleep(ROUND).await;
        let snapshot = snapshots.borrow_and_update().clone();
        let mut chains = snapshot.virtual_clusters.iter().flat_map(|of| &of.chains);
        if !chains.any(|chain| chain.one_log.as_ref().is_some_and(|logs| !logs.closed.is_empty())) {
            refused.clear();
            if snapshots.changed().await.is_err() {
                return;
            }
            continue;
        }
        for chain in served(around.handle).await {
            let Some(virtual_cluster) = snapshot.virtual_cluster(chain.id.virtual_cluster()) else {
                continue;
            };
            for (topic, copy) in &chain.holds.clean_copies {
                let key = (chain.id.clone(), topic.clone(), chain.term, copy.is_cancelled);
                let (due, pause) = refused.get(&key).copied().unwrap_or((Now::ZERO, ROUND));
                let goes_on = refused.contains_key(&key) || copy.is_cancelled || copy.term != chain.term;
                let is_inherited = copy.process == job::process(around.handle) && goes_on;
                if around.clock.now() < due || !(is_inherited || inherits(around.handle, copy).await) {
                    continue;
                }
                let Ok(_turn) = around.handle.clean_turn.try_lock() else { continue };
                tracing::info!(%topic, "an interrupted clean copy goes on");
                let order = Order {
                    clean: true,
                    resumes: Some(copy.attempt),
                    topics: [topic.clone()].into(),
                    ..Order::default()
                };
                let report = watch::Sender::new(Report::default());
                refused.remove(&key);
                if let Err(why) = Box::pin(super::run(around, virtual_cluster, &order, &report)).await {
                    tracing::warn!("{why}");
                    let pause = LONGEST_PAUSE.min(2 * pause);
                    refused.insert(key, (around.clock.now() + pause, pause));
                }
            }
        }
    }
}

/// The next process of the same instance does, or the leader if that instance is gone.
async fn inherits(handle: &Handle, copy: &CleanCopy) -> bool {
    if copy.instance == handle.instance {
        return copy.process != job::process(handle);
    }
    let Ok(status) = handle.status().await else { return false };
    status.fleet.is_none_or(|fleet| {
        let is_running = fleet.instances.iter().any(|other| Some(&other.name) == copy.instance.as_ref());
        !is_running && fleet.leader.as_ref() == Some(&fleet.instance)
    })
}

/// Reads a chain's checkpoints until it finds none. Applications may use such a topic, so it is only reported.
async fn search(around: Around<'_>, mut snapshots: watch::Receiver<Arc<Snapshot>>) {
    let (mut without, mut is_due) = (BTreeMap::<ChainId, u32>::new(), true);
    while is_due || snapshots.changed().await.is_ok() {
        sleep(SEARCH_PAUSE).await;
        snapshots.mark_unchanged();
        is_due = false;
        // Before its first switch no topic needs a copy.
        for chain in served(around.handle).await.iter().filter(|chain| !chain.logs.logs.is_empty()) {
            if without.get(&chain.id) == Some(&chain.term) {
                continue;
            }
            let report = watch::Sender::new(Report::default());
            let mut site = Site::new(chain, around, &report);
            match checkpoint::load(&mut site).await {
                Ok(found) => {
                    without.extend(found.is_empty().then(|| (chain.id.clone(), chain.term)));
                    let topics = found.into_keys().map(|(topic, _)| topic);
                    let is_lone = |topic: &Arc<str>| {
                        super::has(chain, topic) && !chain.holds.clean_copies.contains_key(topic)
                    };
                    chain.unfinished_copies.send_replace(topics.filter(is_lone).collect());
                }
                // A user without the right on that group has made no copy.
                Err(fault)
                    if matches!(fault.cause(), Cause::Code { code: GROUP_AUTHORIZATION_FAILED, .. }) =>
                {
                    without.insert(chain.id.clone(), chain.term);
                }
                Err(fault) => tracing::debug!("unfinished clean copies are searched again: {fault}"),
            }
            is_due |= without.get(&chain.id) != Some(&chain.term);
        }
    }
}
