//! A clean copy as a job in the chain's state. While that has it, the topic is closed for clients, and the chain stays on its cluster.

use super::site::{Site, retried};
use crate::{
    clock::Clock,
    handle::{CommandError, Order},
    kafka::Fault,
};
use pointsman_core::failover::{CleanCopy, Command, HoldChange, Refusal};
use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::time::timeout;

/// Tells this process from an earlier one of the same instance.
pub(super) static PROCESS: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));

/// How long a single instance waits for its state to be stored.
const STORE_WAIT: Duration = Duration::from_secs(20);

/// Returns when the job is stored, and every instance has read it.
pub(super) async fn begin(site: &mut Site<'_>, topic: &Arc<str>) -> Result<(), Fault> {
    let copy = CleanCopy {
        attempt: site.id,
        instance: site.handle.instance.clone(),
        process: *PROCESS,
        term: site.chain.term,
        since_ms: Clock::unix_ms(),
    };
    retried!(site, change(site, HoldChange::BeginCopy(topic.clone(), copy.clone())))?;
    retried!(site, check_read(site))
}

/// Opens the topic, unless a later attempt has it.
pub(super) async fn end(site: &mut Site<'_>, topic: &Arc<str>, attempt: u64) -> Result<(), Fault> {
    retried!(site, change(site, HoldChange::EndCopy(topic.clone(), attempt)))
}

async fn change(site: &mut Site<'_>, change: HoldChange) -> Result<(), Fault> {
    let (handle, id) = (site.handle, &site.chain.id);
    let is_end = matches!(change, HoldChange::EndCopy(..));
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
