//! Questions about the markers of transactions on the active cluster. A coordinator answers a commit before it writes them.

use crate::{kafka::Brokers, replication::link::Fault};
use pointsman_core::TopicPartition;
use std::{ops::Range, time::Duration};
use tokio::time::sleep;

const FIRST_PAUSE: Duration = Duration::from_millis(1);

/// Waits for the markers of these producers' commits. Returns false if no coordinator says when they are written.
pub(super) async fn await_markers(brokers: &mut Brokers, committers: &[i64]) -> Result<bool, Fault> {
    let mut unknown = committers.to_vec();
    for node in brokers.side.nodes() {
        let mut pause = FIRST_PAUSE;
        while !unknown.is_empty() {
            let (side, mut admin) = brokers.admin(node).await?;
            if !admin.lists_transactions() {
                return Ok(false);
            }
            let listed = side.ask(admin.committing(&unknown)).await?;
            unknown.retain(|id| listed.get(id) != Some(&false));
            if !unknown.iter().any(|id| listed.contains_key(id)) {
                break;
            }
            sleep(pause).await;
            pause += pause / 2;
        }
    }
    Ok(unknown.is_empty())
}

/// The same for all commits that have begun before this call.
pub(super) async fn await_all_markers(brokers: &mut Brokers) -> Result<bool, Fault> {
    for node in brokers.side.nodes() {
        let ((side, mut admin), mut pause) = (brokers.admin(node).await?, FIRST_PAUSE);
        if !admin.lists_transactions() {
            return Ok(false);
        }
        let mut due = side.ask(admin.transactional_ids(&["PrepareCommit"])).await?;
        while !due.is_empty() {
            sleep(pause).await;
            pause += pause / 2;
            let listed = side.ask(admin.transactional_ids(&["PrepareCommit"])).await?;
            due.retain(|id| listed.contains(id));
        }
    }
    Ok(true)
}

/// The offset behind the last commit marker among these offsets.
pub(super) async fn last_commit(
    brokers: &mut Brokers,
    log: &TopicPartition,
    mut offsets: Range<i64>,
) -> Result<Option<i64>, Fault> {
    let mut found = None;
    while !offsets.is_empty() {
        let fetched = brokers.read(log, offsets.start, usize::MAX, false).await?;
        let batches = fetched.batches()?;
        let last = batches.iter().rfind(|batch| batch.end() <= offsets.end && batch.is_commit_marker());
        found = found.max(last.map(|marker| marker.header.base_offset + 1));
        offsets.start =
            batches.last().ok_or_else(|| brokers.side.transient("its records cannot be read"))?.end();
    }
    Ok(found)
}
