//! The state that chains with `positions: one_log` start from: the newest of the stored one and its copies on the clusters.
//!
//! A state in etcd always counts: the copies are read only if there is none.

use super::super::copies;
use crate::{
    clock::Clock,
    state::{ChainState, State, chain_id::ChainId, copies::topic},
};
use pointsman_core::{
    config::{ChainConfig, ClusterConfig, Config, Positions, Replication, StateConfig, split_cluster_name},
    limits::{COPY_CHECK_WAIT, COPY_START_WAIT, EPOCH_MARGIN},
};
use pointsman_socket::Dialer;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

/// Switches that only a silent cluster may know of. Terms and leader epochs go on above theirs.
const UNKNOWN_SWITCHES: u8 = 16;
/// Pause before clusters are asked again.
const RETRY: Duration = Duration::from_millis(500);

/// What the clusters of a chain have.
#[derive(Default)]
struct Found {
    /// The newest copy, and its cluster.
    newest: Option<(State, Arc<str>)>,
    /// The clusters that could not be asked, with the reason.
    silent: Vec<(Arc<str>, String)>,
}

/// Why a chain cannot go on without `positions: one_log`.
pub(super) fn needs_one_log(chain: &ChainId) -> String {
    format!(
        "virtual cluster {chain}: positions: its logs lie on several clusters, and without one_log the offsets that consumers hold would \
         mean other records; keep positions: one_log, or see \"Leaving one log\" in docs/reference/one-log.md"
    )
}

/// The stored state, with what the clusters know better.
///
/// # Errors
/// A chain with spans has another `positions` now, or it has no stored state and a silent cluster may have the only copy.
pub(in super::super) async fn restore(
    config: &Config,
    stored: Option<State>,
    dialer: &Dialer,
) -> Result<Option<State>, String> {
    let reads_copies = stored.is_none() || !matches!(config.state, StateConfig::Etcd(_));
    let (mut state, mut hanging) = (stored.clone(), BTreeSet::new());
    for (at, of) in config.virtual_clusters.iter().enumerate() {
        let mut shared = stored.as_ref().map_or(0, |stored| stored.generation);
        for place in 0.. {
            // A copy may name further chains.
            let config = &config.with_unrouted(state.iter().flat_map(State::unrouted));
            let Some(chain) = config.virtual_clusters[at].chains().into_iter().nth(place) else { break };
            let id =
                if place == 0 { ChainId::home(&of.name) } else { ChainId::further(&of.name, &chain.name) };
            let own = stored.as_ref().and_then(|state| state.chain(&id, &chain.name, &chain.clusters));
            let has_spans =
                own.and_then(|own| own.one_log.as_ref()).is_some_and(|saved| !saved.logs.is_empty());
            if of.positions != Positions::OneLog && has_spans {
                return Err(needs_one_log(&id));
            }
            let is_renamed = |was: &&str| {
                chain.clusters.iter().all(|now| split_cluster_name(now).1 != split_cluster_name(was).1)
            };
            if has_spans
                && let Some(was) = own.and_then(|own| own.failover.active.as_deref()).filter(is_renamed)
            {
                return Err(format!(
                    "virtual cluster {id}: routes: its stored logs belong to {was}, and with another `as` their offsets would mean other \
                     records; keep `as`, or see \"Leaving one log\" in docs/reference/one-log.md"
                ));
            }
            if of.replication == Replication::MirrorMaker2 && own.is_some_and(has_closed_spans) {
                return Err(format!(
                    "virtual cluster {id}: replication: its logs lie on several clusters, and with mirrormaker2 only the active one is \
                     read; keep replication: none, or see \"Leaving one log\" in docs/reference/one-log.md"
                ));
            }
            if of.replication_of(&chain.clusters) != Replication::Asynchronous
                && own.is_some_and(|own| has_late_records(own, &chain.clusters))
            {
                return Err(format!(
                    "virtual cluster {id}: replication: a standby may have records that are still to be delivered; keep replication: \
                     asynchronous until it has rejoined, or remove it from the chain and lose them"
                ));
            }
            if of.positions != Positions::OneLog || !reads_copies {
                continue;
            }
            let Found { newest, silent } =
                find(config, (&id, &chain), own.is_some(), &mut hanging, dialer).await?;
            let generation = own.and(stored.as_ref()).map_or(0, |stored| stored.generation);
            let Some((copy, cluster)) = newest.filter(|(copy, _)| copy.generation >= generation) else {
                continue;
            };
            if copy.generation == generation {
                add_beginnings(state.get_or_insert_default(), &copy, &id);
                continue;
            }
            let what = if own.is_some() { "older than its copy" } else { "missing" };
            tracing::warn!(
                virtual_cluster = id.name(),
                "the stored state is {what}: restored from {cluster}"
            );
            adopt(state.get_or_insert_default(), copy, (&id, &silent), &mut shared);
        }
    }
    Ok(state)
}

/// Groups begin without a new generation, so a copy of the same generation may be newer than the file.
fn add_beginnings(state: &mut State, copy: &State, id: &ChainId) {
    if let Some((own, copied)) = state.chains.get_mut(id).zip(copy.chains.get(id))
        && own.groups != copied.groups
    {
        own.groups = Arc::new(own.groups.with_beginnings_of(&copied.groups));
    }
}

fn has_late_records(chain: &ChainState, clusters: &[Arc<str>]) -> bool {
    let Some(saved) = &chain.one_log else { return false };
    let mut places =
        saved.logs.iter().flat_map(|(_, logs)| logs.iter()).flat_map(pointsman_core::log::Log::all_places);
    places.any(|of| {
        of.diverged().is_some() && clusters.iter().any(|name| saved.ids.get(name) == Some(&of.cluster))
    })
}

fn has_closed_spans(chain: &ChainState) -> bool {
    let mut topics = chain.one_log.iter().flat_map(|saved| saved.logs.iter());
    topics.any(|(_, logs)| logs.iter().any(|log| log.spans().len() > 1))
}

/// Asks all clusters of a chain. Without a stored state one of them must have a copy, or all must say that they have none.
/// `hanging`: the clusters for which a chain has waited in vain. A further chain with a stored state does not wait for them again.
async fn find(
    config: &Config,
    (id, chain): (&ChainId, &ChainConfig),
    is_stored: bool,
    hanging: &mut BTreeSet<String>,
    dialer: &Dialer,
) -> Result<Found, String> {
    let deadline = Instant::now() + COPY_START_WAIT;
    loop {
        let (mut reads, mut found, begun) = (JoinSet::new(), Found::default(), Instant::now());
        for cluster in config.clusters.iter().filter(|cluster| chain.clusters.contains(&cluster.name)) {
            if is_stored && hanging.contains(split_cluster_name(&cluster.name).0) {
                found.silent.push((cluster.name.clone(), "it has not answered for another chain".into()));
                continue;
            }
            let (cluster, id, dialer) = (cluster.clone(), id.clone(), dialer.clone());
            reads.spawn(async move { (read(&cluster, &id, &dialer).await, cluster.name, begun.elapsed()) });
        }
        for (copy, cluster, time) in reads.join_all().await {
            let name = split_cluster_name(&cluster).0;
            hanging.remove(name);
            hanging.extend((copy.is_err() && time >= COPY_CHECK_WAIT).then(|| name.to_owned()));
            let newest = found.newest.as_ref().map_or(0, |(copy, _)| copy.generation);
            match copy {
                Ok(Some(copy)) if copy.generation > newest => found.newest = Some((copy, cluster)),
                Ok(_) => {}
                Err(why) => found.silent.push((cluster, why)),
            }
        }
        if is_stored || found.newest.is_some() || found.silent.is_empty() {
            return Ok(found);
        }
        let reasons: Vec<_> = found.silent.iter().map(|(cluster, why)| format!("{cluster}: {why}")).collect();
        let what = format!(
            "virtual cluster {id} has no stored state, and no copy of it can be read ({})",
            reasons.join("; ")
        );
        if Instant::now() >= deadline {
            return Err(format!(
                "{what}. Restore the state, or start again when these clusters answer; at the very first start, leave them out of `chain`"
            ));
        }
        tracing::warn!("{what}; waiting");
        sleep(RETRY).await;
    }
}

/// The copy on one cluster.
async fn read(cluster: &ClusterConfig, id: &ChainId, dialer: &Dialer) -> Result<Option<State>, String> {
    let topic = topic(id);
    dialer.of(&cluster.name).set_access(cluster.name.clone(), &cluster.access);
    let names_it =
        |chain: &ChainState| chain.one_log.as_ref().is_some_and(|logs| logs.ids.contains_key(&cluster.name));
    match copies::read(cluster, &topic, dialer).await.map_err(|error| error.to_string())? {
        Some(copy) if !copy.chains.get(id).is_some_and(names_it) => {
            Err(format!("{topic} has the state of a chain whose clusters have other names"))
        }
        copy => Ok(copy),
    }
}

/// A silent cluster may have a newer copy. So everything that clients hold goes on above what that copy can have.
fn doubt(copy: &mut State, id: &ChainId, silent: &[(Arc<str>, String)]) {
    let Some(ChainState { failover, one_log: Some(logs), .. }) = copy.chains.get_mut(id) else { return };
    let logs = Arc::make_mut(logs);
    for (cluster, why) in silent {
        let Some(number) = logs.ids.get(cluster) else { continue };
        logs.in_doubt.insert(*number);
        tracing::warn!(
            virtual_cluster = id.name(),
            "{cluster} may have a newer copy of the state, and cannot be asked: {why}. Offsets jump above all that clients can hold"
        );
    }
    if logs.in_doubt.is_empty() {
        return;
    }
    let epochs = copy.clusters.values().map(|cluster| cluster.max_epoch).max().unwrap_or(0);
    let epochs = epochs.saturating_add(2 * EPOCH_MARGIN).saturating_mul(UNKNOWN_SWITCHES.into());
    // A fleet would take its epoch base from these.
    failover.phases = None;
    failover.epoch_base = failover.epoch_base.saturating_add(epochs);
    failover.term = failover.term.saturating_add(UNKNOWN_SWITCHES.into());
    copy.generation = copy.generation.max(Clock::unix_ms());
}

/// Puts the copy of a chain into the state. `shared`: the generation in which the state's part about the virtual cluster was written.
fn adopt(
    state: &mut State,
    mut copy: State,
    (id, silent): (&ChainId, &[(Arc<str>, String)]),
    shared: &mut u64,
) {
    // That part has the migrated topics. A doubt or another virtual cluster raises the generation, but makes them no newer.
    if copy.generation > *shared {
        *shared = copy.generation;
        state.virtual_clusters.append(&mut copy.virtual_clusters);
    }
    doubt(&mut copy, id, silent);
    state.chains.extend(copy.chains.remove_entry(id));
    if copy.generation > state.generation {
        state.generation = copy.generation;
        std::mem::swap(&mut state.clusters, &mut copy.clusters);
    }
    // Chains share these, and the older state only adds what the newer one lacks.
    for (name, cluster) in copy.clusters {
        state.clusters.entry(name).or_insert(cluster);
    }
    for (name, virtual_cluster) in copy.virtual_clusters {
        state.virtual_clusters.entry(name).or_insert(virtual_cluster);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::VirtualClusterState;
    use pointsman_core::log::{ClusterId, SavedLogs};

    /// The copy of a chain with the cluster `silent`. Its virtual cluster has the generation as its `home`.
    fn copy(id: &ChainId, generation: u64) -> State {
        let logs = SavedLogs { ids: [("silent".into(), ClusterId(1))].into(), ..SavedLogs::default() };
        let chain = ChainState { one_log: Some(Arc::new(logs)), ..ChainState::default() };
        let of = VirtualClusterState {
            home: Some(generation.to_string().into()),
            ..VirtualClusterState::default()
        };
        State {
            generation,
            chains: [(id.clone(), chain)].into(),
            virtual_clusters: [(id.virtual_cluster().into(), of)].into(),
            ..State::default()
        }
    }

    #[test]
    fn an_older_copy_in_doubt_does_not_replace_newer_placements() {
        let (stale, fresh) = (ChainId::further("main", "stale"), ChainId::further("main", "fresh"));
        let silent: [(Arc<str>, String); 1] = [("silent".into(), String::new())];
        let copies = [(&stale, 5, &silent[..]), (&fresh, 9, &silent[..0])];
        for order in [copies, [copies[1], copies[0]]] {
            let (mut state, mut shared) = (State::default(), 0);
            for (id, generation, silent) in order {
                adopt(&mut state, copy(id, generation), (id, silent), &mut shared);
            }
            assert_eq!(state.virtual_clusters["main"].home.as_deref(), Some("9"));
            assert!(state.generation > 9, "the silent cluster may know later generations");
        }
    }

    #[test]
    fn each_virtual_cluster_gets_its_placements_from_its_own_copy() {
        let (first, second) = (ChainId::further("first", "a"), ChainId::further("second", "a"));
        let mut state = copy(&second, 5);
        for id in [&first, &second] {
            adopt(&mut state, copy(id, 9), (id, &[]), &mut 5);
        }
        assert_eq!(state.virtual_clusters["second"].home.as_deref(), Some("9"));
    }
}
