//! A clean copy as a job in the chain's state. While that has it, the topic is closed for clients, and the chain stays on its cluster.

use super::site::{Site, retried};
use crate::{
    clock::Clock,
    handle::{CommandError, Handle, Order},
    kafka::Fault,
};
use pointsman_core::failover::{CleanCopy, Command, CopyProgress, HoldChange, Refusal};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// How long a single instance waits for its state to be stored.
const STORE_WAIT: Duration = Duration::from_secs(20);

/// Tells this process from an earlier one of the same instance.
pub(super) fn process(handle: &Handle) -> u64 {
    *handle.process.get_or_init(|| RandomState::new().hash_one(0))
}

/// Returns when the job is stored, and every instance has read it. One that exists keeps its progress.
pub(super) async fn begin(site: &mut Site<'_>, topic: &Arc<str>, first: CopyProgress) -> Result<(), Fault> {
    let copy = CleanCopy {
        attempt: site.id,
        instance: site.handle.instance.clone(),
        process: process(site.handle),
        term: site.chain.term,
        since_ms: Clock::unix_ms(),
        is_cancelled: false,
        progress: first.into(),
    };
    retried!(site, change(site, HoldChange::BeginCopy(topic.clone(), copy.clone())))?;
    retried!(site, check_read(site))?;
    let id = site.id;
    await_own_view(site, topic, |job| job.is_some_and(|job| job.attempt == id)).await
}

/// The jobs of the chain, as this instance knows them now.
pub(super) async fn all(site: &mut Site<'_>) -> Result<BTreeMap<Arc<str>, CleanCopy>, Fault> {
    Ok(retried!(site, site.present())?.holds.clean_copies)
}

/// Fails if another attempt has taken over. Otherwise two could each make a copy, and one would delete the originals that the other reads.
pub(super) async fn owned(site: &mut Site<'_>, topic: &str) -> Result<CleanCopy, Fault> {
    retried!(site, owned_now(site, topic))
}

/// The same without patience, for each attempt of a write.
pub(super) async fn owned_now(site: &mut Site<'_>, topic: &str) -> Result<CleanCopy, Fault> {
    let job = site.present().await?.holds.clean_copies.remove(topic).filter(|job| job.attempt == site.id);
    job.ok_or_else(|| Fault::lasting("another instance has taken over: let it end"))
}

/// Returns when it is stored.
pub(super) async fn advance(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    progress: &CopyProgress,
) -> Result<(), Fault> {
    let (id, stored) = (site.id, Arc::new(progress.clone()));
    retried!(site, change(site, HoldChange::AdvanceCopy(topic.clone(), id, stored.clone())))?;
    await_own_view(site, topic, |job| job.is_none_or(|job| job.attempt != id || job.progress == stored))
        .await?;
    owned(site, topic).await.map(drop)
}

pub(super) async fn cancel(site: &mut Site<'_>, topic: &Arc<str>) -> Result<(), Fault> {
    retried!(site, change(site, HoldChange::CancelCopy(topic.clone())))
}

/// Opens the topic, unless a later attempt has it. The active cluster must have the former settings again.
pub(super) async fn end(site: &mut Site<'_>, topic: &Arc<str>) -> Result<(), Fault> {
    let attempt = site.id;
    retried!(site, change(site, HoldChange::EndCopy(topic.clone(), attempt)))?;
    await_own_view(site, topic, |job| job.is_none_or(|job| job.attempt != attempt)).await
}

/// Opens it with the settings that it has now.
pub(super) async fn give_up(site: &mut Site<'_>, topic: &Arc<str>, attempt: u64) -> Result<(), Fault> {
    retried!(site, change(site, HoldChange::GiveUpCopy(topic.clone(), attempt)))?;
    await_own_view(site, topic, |job| job.is_none_or(|job| job.attempt != attempt)).await
}

/// The leader can answer before this instance has read the state.
async fn await_own_view(
    site: &mut Site<'_>,
    topic: &str,
    is_current: impl Fn(Option<&CleanCopy>) -> bool + Sync,
) -> Result<(), Fault> {
    retried!(site, async {
        let is_read = is_current(all(site).await?.get(topic));
        is_read.then_some(()).ok_or_else(|| Fault::transient("this instance has not read its job"))
    })
}

async fn change(site: &mut Site<'_>, change: HoldChange) -> Result<(), Fault> {
    let (handle, id) = (site.handle, &site.chain.id);
    let is_end = matches!(change, HoldChange::EndCopy(..) | HoldChange::GiveUpCopy(..));
    let order = Order { chain: id.own_name().map(Into::into), ..Command::Holds(change).into() };
    match handle.command(id.virtual_cluster().into(), order).await.map_err(lasting)? {
        // The leader answers when etcd has the state.
        Ok(_) if handle.instance.is_some() => Ok(()),
        Ok(_) => {
            let stored = timeout(STORE_WAIT, handle.save()).await;
            stored.map_err(|_| refusal(&Refusal::StateNotStored))?.map_err(lasting)
        }
        // That instance could not read a state with a job, so there is none.
        Err(CommandError::Refused(Refusal::OlderRelease)) if is_end => Ok(()),
        Err(CommandError::Refused(why)) => Err(refusal(&why)),
        Err(other) => Err(lasting(other)),
    }
}

fn refusal(why: &Refusal) -> Fault {
    let words = format!("{why}: {}", why.remedy());
    if matches!(why, Refusal::NoLeader | Refusal::NoAnswer | Refusal::InstanceStarting) {
        Fault::transient(words)
    } else {
        Fault::lasting(words)
    }
}

/// A roll call also names instances that have ended lately. With one log those serve nobody without a lease.
async fn check_read(site: &mut Site<'_>) -> Result<(), Fault> {
    let silent = site.handle.roll_call().await.map_err(lasting)?;
    let fleet = site.handle.status().await.map_err(lasting)?.fleet;
    let mut instances = fleet.iter().flat_map(|fleet| &fleet.instances);
    match instances.find(|instance| silent.contains(&instance.name)) {
        Some(instance) => Err(Fault::transient(format!("instance {} does not answer", instance.name))),
        None => Ok(()),
    }
}

fn lasting(error: impl std::fmt::Display) -> Fault {
    Fault::lasting(error.to_string())
}
