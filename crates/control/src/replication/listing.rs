//! The topics of the active cluster at a planned switch. Only another instance may know of new and deleted ones, or none at all.

use super::{
    lag,
    link::{Fault, Link, RETRY},
};
use crate::kafka::Brokers;
use pointsman_core::{
    cluster::topology::Topic,
    limits::{ENDS_WAIT, FENCE_WAIT},
    log::{ReplayedTails, Rule},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// [`lag::caught_up`] for all topics that exist now. Clients are waiting, so these are listed while the known ones catch up.
pub(super) async fn caught_up(
    link: Arc<Link>,
    patience: Duration,
    tails: &ReplayedTails,
) -> Result<(), String> {
    let (begun, known) = (Instant::now(), link.source.cluster.topology.load());
    let listed = async {
        timeout(patience, list(&link))
            .await
            .map_err(|_| "the active cluster does not list its topics".to_owned())
    };
    let (listed, ()) =
        tokio::try_join!(Box::pin(listed), Box::pin(lag::caught_up(link.clone(), patience, tails)))?;
    let wants = link.view().wants.clone();
    let is_new = |topic: &Topic| {
        known.topics.get(&topic.name).is_none_or(|known| known.partitions.len() < topic.partitions.len())
    };
    if listed.iter().any(|topic| is_new(topic) && wants(&topic.name)) {
        link.due.notify_one();
        Box::pin(lag::caught_up(link, patience.saturating_sub(begun.elapsed()), tails)).await?;
    }
    Ok(())
}

/// See [`Copier::caught_up_where_available`](super::Copier::caught_up_where_available).
pub(super) async fn caught_up_where_available(link: Arc<Link>, patience: Duration) -> Result<(), String> {
    let (begun, mut why) = (link.now(), "the end offsets are not known".to_owned());
    link.commits_due.notify_one();
    let copied = async {
        drop(timeout(2 * ENDS_WAIT, Box::pin(list(&link))).await);
        link.due.notify_one();
        let reads = link.source.cluster.ends.reads();
        tokio::join!(link.source.asker.present_ends(), link.target.asker.present_ends());
        while let Some((behind, is_readable)) =
            lag::first_lacking(&link, reads).filter(|_| Rule::Rescue.holds())
        {
            why = behind;
            if !is_readable {
                return false;
            }
            sleep(lag::CHECK_INTERVAL).await;
        }
        true
    };
    let (copied, settings) =
        tokio::join!(timeout(patience, copied), timeout(2 * ENDS_WAIT, lag::copy_settings(&link)));
    let mut commits = link.commits_copied.subscribe();
    drop(timeout(FENCE_WAIT, commits.wait_for(|at| *at >= Some(begun))).await);
    let lost =
        lag::replaced_copy(&link).map(|topic| format!("the standby has lost its copy of topic {topic}"));
    (copied != Ok(true)).then_some(why).or(lost).or(settings.ok().flatten()).map_or(Ok(()), Err)
}

/// Asks one broker after the other. A large cluster needs longer, so the deadline grows.
async fn list(link: &Link) -> Vec<Topic> {
    let (mut brokers, mut deadline) = (Brokers::new(&link.source), ENDS_WAIT);
    loop {
        for node in link.source.nodes() {
            match timeout(deadline, ask(link, &mut brokers, node)).await {
                Ok(Ok(topics)) if has_all_copied(link, &topics) => return topics,
                // Either that broker lags behind, or the switch has to learn of a deletion.
                Ok(Ok(_)) => (link.source.look_up)(&[]),
                Ok(Err(fault)) => tracing::debug!(%fault, "the topics are listed again"),
                Err(_) => deadline *= 2,
            }
        }
        sleep(RETRY).await;
    }
}

/// Whether a list has each topic with a log that the topology has.
fn has_all_copied(link: &Link, listed: &[Topic]) -> bool {
    let (names, known) =
        (BTreeSet::from_iter(listed.iter().map(|topic| &topic.name)), link.source.cluster.topology.load());
    link.view().logs.iter().all(|(topic, _)| names.contains(topic) || !known.topics.contains_key(topic))
}

async fn ask(link: &Link, brokers: &mut Brokers, node: i32) -> Result<Vec<Topic>, Fault> {
    let (side, mut admin) = brokers.admin(node).await?;
    let mut observed = side.ask(admin.observe(None)).await?;
    // A broker that lags behind must not take a new topic out of the switch.
    observed.all_topics = false;
    side.cluster.topology.merge(&observed, link.now());
    Ok(observed.topics)
}
