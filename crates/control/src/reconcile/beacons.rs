//! Beacons: what a member without etcd writes to the clusters for newcomers (docs/decisions/0038-peers.md).
//!
//! A newcomer on a new or restored etcd shares nothing else with the members. No permit waits for a beacon, and none chooses a cluster.

use super::{
    copies::discover,
    events::{Event, Events},
};
use crate::{
    clock::Clock,
    kafka::CallError,
    peers::PeerNews,
    state::{
        EtcdProblem, Joined, StateError,
        chain_id::ChainId,
        copies::{Partition, topic},
    },
};
use pointsman_core::{
    config::{Address, ClusterConfig, Config},
    fleet::{PeerId, View, channel::Versions},
    limits::{BEACON_AGE, BEACON_GRACE, BEACON_INTERVAL, BEACON_SILENCE, BEACONS, COPY_TIMEOUT},
};
use pointsman_socket::Dialer;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

/// One record, as JSON.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Beacon {
    pub(super) instance: Arc<str>,
    /// Unix time, which is set when it is written.
    pub(super) at_ms: u64,
    /// What the instance serves with; `None`: it has etcd again, or has ended.
    pub(super) serves: Option<Versions>,
    /// Processes that have stopped. Only etcd has the id of a running one, so the right to write here cannot end the wait for it.
    pub(super) ended: Vec<PeerId>,
}

/// The topic of one virtual cluster on one cluster.
#[derive(Clone, PartialEq)]
pub(super) struct Place {
    pub(super) cluster: ClusterConfig,
    /// Empty: they are yet to be discovered.
    pub(super) servers: Vec<Address>,
    topic: Arc<str>,
}

/// What the reconcile loop wants of [`run`].
#[derive(Clone, Default, PartialEq)]
pub(super) enum Duty {
    #[default]
    Idle,
    /// Repeat this beacon. As the last duty: write it unless etcd knows of the stop.
    Write(Beacon, Vec<Place>),
    /// Report the end of these processes.
    Await(Vec<PeerId>, Vec<Place>),
}

/// The newest beacon of each instance, as a starting process has read them.
pub(super) struct Sightings {
    places: Vec<Place>,
    dialer: Dialer,
    newest: BTreeMap<Arc<str>, Beacon>,
    read_at: Instant,
}

pub(super) fn places(config: &Config) -> Vec<Place> {
    let each = config.virtual_clusters.iter().flat_map(|of| {
        let topic: Arc<str> = format!("{}-instances", topic(&ChainId::home(&of.name))).into();
        let names = of.clusters();
        let clusters = config.clusters.iter().filter(move |cluster| names.contains(&cluster.name));
        clusters.map(move |cluster| Place {
            cluster: cluster.clone(),
            servers: Vec::new(),
            topic: topic.clone(),
        })
    });
    each.collect()
}

/// Does the duties until their sender is dropped. `left`: etcd knows that this process has stopped.
pub(super) async fn run(
    mut duties: watch::Receiver<Duty>,
    mut left: watch::Receiver<bool>,
    dialer: Dialer,
    events: Events,
) {
    // The beacon that says that this instance serves.
    let mut open: Option<(Beacon, Vec<Place>)> = None;
    let mut rounds = 0_u64;
    while duties.has_changed().is_ok() {
        let duty = duties.borrow_and_update().clone();
        match (duty, open.take()) {
            (Duty::Write(beacon, places), _) if beacon.serves.is_some() => {
                let faults = write(&beacon, &places, &dialer).await;
                if rounds.is_multiple_of(60) && !faults.is_empty() {
                    tracing::warn!(
                        "no beacon on {}. Start no instance on a new or restored etcd",
                        faults.join("; ")
                    );
                }
                (open, rounds) = (Some((beacon, places)), rounds + 1);
            }
            (_, Some((beacon, places))) => {
                drop(write(&Beacon { serves: None, ..beacon }, &places, &dialer).await);
            }
            (Duty::Await(awaited, places), None) => {
                let all = read(&places, &dialer, COPY_TIMEOUT).await;
                let ended = awaited.into_iter().filter(|id| all.iter().any(|of| of.ended.contains(id)));
                ended.for_each(|id| events.send(Event::Peer(id, PeerNews::Ended)));
            }
            _ => {}
        }
        let _ = timeout(BEACON_INTERVAL, duties.changed()).await;
    }
    let Duty::Write(beacon, places) = duties.borrow().clone() else { return };
    if open.is_none() && matches!(timeout(BEACON_INTERVAL, left.wait_for(|left| *left)).await, Ok(Ok(_))) {
        return;
    }
    if write(&beacon, &places, &dialer).await.len() == places.len() && !*left.borrow() {
        tracing::warn!(
            "neither etcd nor a cluster has confirmed this stop; if new instances wait for this one, run `pointsman fleet forget`"
        );
    }
}

impl Sightings {
    /// Call this before the instance registers: switches wait for it from then on.
    pub(super) async fn new(places: Vec<Place>, dialer: &Dialer) -> Self {
        places
            .iter()
            .for_each(|Place { cluster, .. }| dialer.set_access(cluster.name.clone(), &cluster.access));
        let mut seen =
            Self { places, dialer: dialer.clone(), newest: BTreeMap::new(), read_at: Instant::now() };
        seen.refresh(BEACON_GRACE).await;
        seen
    }

    /// Fails if instances serve with more than this etcd has. Beacons of crashed ones are not repeated.
    pub(super) async fn check(mut self, joined: &mut Joined) -> Result<(), StateError> {
        if joined.first.view.leader.is_none() || self.read_at.elapsed() >= BEACON_INTERVAL {
            self.refresh(BEACON_INTERVAL).await;
        }
        let (begun, first) = (Instant::now(), self.newest.clone());
        while begun.elapsed() < BEACON_SILENCE && self.ahead_of(&joined.first.view).next().is_some() {
            tracing::info!(
                "instances have served with a newer state than this etcd has; checking whether they still do"
            );
            sleep(BEACON_INTERVAL).await;
            self.refresh(BEACON_INTERVAL).await;
            joined.read_again().await?;
            let repeated = self.ahead_of(&joined.first.view).find(|of| first.get(&of.instance) != Some(*of));
            if let Some(Beacon { instance, .. }) = repeated {
                return Err(joined.refuse(EtcdProblem::Outdated(instance.to_string())).await);
            }
        }
        Ok(())
    }

    async fn refresh(&mut self, grace: Duration) {
        for beacon in read(&self.places, &self.dialer, grace).await {
            let distance = Duration::from_millis(Clock::unix_ms().abs_diff(beacon.at_ms));
            if distance < BEACON_AGE
                && self.newest.get(&beacon.instance).is_none_or(|of| of.at_ms <= beacon.at_ms)
            {
                self.newest.insert(beacon.instance.clone(), beacon);
            }
        }
        self.read_at = Instant::now();
    }

    fn ahead_of(&self, view: &View) -> impl Iterator<Item = &Beacon> + use<'_> {
        let stored = Versions { roster: view.roster.version, generation: view.generation };
        self.newest.values().filter(move |beacon| beacon.serves.is_some_and(|served| !stored.cover(served)))
    }
}

/// The last beacons of all places. After the first answer the others have only `grace`.
async fn read(places: &[Place], dialer: &Dialer, grace: Duration) -> Vec<Beacon> {
    let mut reads: JoinSet<_> =
        places.iter().map(|place| place.clone().read(dialer.of(&place.cluster.name))).collect();
    let (mut all, mut deadline) = (Vec::new(), Instant::now() + COPY_TIMEOUT);
    while let Ok(Some(result)) = timeout_at(deadline, reads.join_next()).await {
        if let Ok(Ok(beacons)) = result {
            all.extend(beacons);
            deadline = deadline.min(Instant::now() + grace);
        }
    }
    all
}

/// Returns a line for each place that has not taken it.
async fn write(beacon: &Beacon, places: &[Place], dialer: &Dialer) -> Vec<String> {
    let value = serde_json::to_vec(&Beacon { at_ms: Clock::unix_ms(), ..beacon.clone() }).unwrap_or_default();
    let writes: JoinSet<_> = places
        .iter()
        .map(|place| place.clone().write(dialer.of(&place.cluster.name), value.clone()))
        .collect();
    writes.join_all().await.into_iter().filter_map(Result::err).collect()
}

impl Place {
    async fn read(self, dialer: Dialer) -> Result<Vec<Beacon>, CallError> {
        let servers = if self.servers.is_empty() { discover(&self.cluster).await } else { self.servers };
        let mut all = Vec::new();
        if let Some(mut partition) = Partition::open(&dialer, &servers, &self.topic).await? {
            let offsets = partition.offsets().await?;
            for offset in offsets.start.max(offsets.end.saturating_sub(BEACONS))..offsets.end {
                all.extend(serde_json::from_slice::<Beacon>(&partition.read(offset).await?));
            }
        }
        Ok(all)
    }

    /// It retries, because a new topic needs a moment until it has a leader.
    async fn write(self, dialer: Dialer, value: Vec<u8>) -> Result<(), String> {
        let (deadline, mut why) = (Instant::now() + COPY_TIMEOUT, "no answer".to_owned());
        while Instant::now() < deadline {
            let append =
                async { Partition::create(&dialer, &self.servers, &self.topic).await?.append(&value).await };
            match timeout_at(deadline, Box::pin(append)).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => why = error.to_string(),
                Err(_) => break,
            }
            sleep(BEACON_GRACE).await;
        }
        Err(format!("{}, topic {}: {why}", self.cluster.name, self.topic))
    }
}
