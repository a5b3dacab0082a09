//! The waits until the standbys of a target have a copied topic.

use super::{Run, chain_checks, job::Stop, placements, requests::Requests};
use pointsman_core::{
    limits,
    log::{ClusterId, Log},
    snapshot::{ChainIndex, Term, VirtualCluster},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const PAUSE: Duration = Duration::from_millis(10);

/// With identical offsets: waits briefly until all standbys end where the copy does. After a failover, one that ends earlier would serve nobody.
pub(super) async fn await_identical(
    run: &Run,
    (of, to): (&VirtualCluster, ChainIndex),
    topic: &Arc<str>,
    ends: &[i64],
) -> Result<(), Stop> {
    let (chain, deadline) = (of.chain(to), Instant::now() + limits::SETTLE_WAIT / 2);
    let Some(active) = chain.active.as_ref().filter(|_| chain.one_log.is_none()) else { return Ok(()) };
    for cluster in chain.clusters.iter().filter(|cluster| cluster.name != active.cluster.name) {
        let term = Term { cluster: cluster.clone(), ..Term::default() };
        let mut standby = Requests::direct(of, to, &term, &run.all.dialer, run.all.clock);
        loop {
            let found = standby.extent(topic).await?.unwrap_or_default();
            let end = |index: usize| found.partitions.get(index).map_or(0, |offsets| offsets.end);
            let Some(index) = (0..ends.len()).find(|index| end(*index) != ends[*index]) else {
                standby.note_offsets(topic, &found);
                break;
            };
            if Instant::now() >= deadline {
                let (found, expected) = (end(index), ends[index]);
                let why = format!(
                    "partition {index} ends at {found} on the standby {}, expected {expected}: let the replication catch up",
                    cluster.name
                );
                return Err(Stop::Failed(why).of(topic));
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

/// With `replication: asynchronous`: fails until all standbys have the records from before the migration.
pub(super) async fn check_first_copy(run: &Run, of: &VirtualCluster, topic: &str) -> Result<(), Stop> {
    let Some(chain) = of.chain_of(topic).filter(|chain| of.chain(*chain).copies(topic)) else {
        return Ok(());
    };
    let (all, logs) = (placements(of), of.chain(chain).logs().and_then(|all| all.logs.of(topic)));
    for (id, mut standby) in chain_checks::standbys(run, of, chain) {
        let found = standby.extent(topic).await?.unwrap_or_default();
        let pairs = logs.unwrap_or_default().iter().zip(all.originals.of(topic).unwrap_or_default());
        for (index, (log, original)) in pairs.enumerate() {
            let end = found.partitions.get(index).map_or(0, |offsets| offsets.end);
            if log.is_scattered() {
                return Err(Stop::Refused(
                    "the active cluster lacks some of its older records: switch its chain once".into(),
                ));
            } else if !has_copy(log, (id, end), original.open().first) {
                return Err(Stop::Failed(format!(
                    "the standby {} has no complete copy of partition {index} yet: see `pointsman replication`",
                    standby.name
                )));
            }
        }
    }
    Ok(())
}

/// Whether a standby with this end has the records before the number `cut`.
fn has_copy(log: &Log, (standby, end): (ClusterId, i64), cut: i64) -> bool {
    let needed = log.end_before(cut).min(cut);
    log.places(standby).is_some_and(|of| of.is_whole && of.diverged().is_none() && of.end(end) >= needed)
}
