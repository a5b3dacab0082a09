//! Keeps the [`Availability`] of a cluster up to date. Its replicas are polled often only while something seems wrong.

use crate::{
    clock::Clock,
    kafka::{Admin, CallError, Connection},
    tasks::Tasks,
};
use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        availability::{Availability, Evidence, Replicas},
        health::{BrokerState, ClusterHealth},
    },
    config::Address,
    observe::availability::Unavailable,
};
use pointsman_socket::Dialer;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::timeout,
};

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two polls: while clients complain or the cluster changes, while something stays wrong, and otherwise.
const PAUSES: [Duration; 3] = [Duration::from_secs(2), Duration::from_secs(10), Duration::from_secs(60)];
/// A cluster changes for about so long after a broker has come or gone.
const CHANGING: Duration = Duration::from_secs(20);
/// A poll takes about this much CPU time for each partition. It gets a twentieth of a core at most.
const PARTITION_COST: Duration = Duration::from_micros(5);
const DEADLINE: Duration = Duration::from_secs(8);
const MIN_IN_SYNC: &str = "min.insync.replicas";

pub(crate) struct Inspector {
    pub(crate) found: Availability,
    replicas: Replicas,
    poll: Option<oneshot::Receiver<Replicas>>,
    polls: usize,
    polled_at: Now,
    due: Now,
    /// The number of brokers that are listed and answer, and until when that is new.
    brokers: (usize, Now),
    clock: Clock,
}

impl Inspector {
    pub(crate) fn new(clock: Clock) -> Self {
        let (found, replicas, poll, polls, due, brokers) = Default::default();
        Self { found, replicas, poll, polls, polled_at: clock.now(), due, brokers, clock }
    }

    pub(crate) fn list(&self, now: Now) -> Vec<Unavailable> {
        Unavailable::list(&self.found, now)
    }

    /// In each round of the reconcile loop.
    pub(crate) fn check(
        &mut self,
        cluster: &Arc<Cluster>,
        health: &ClusterHealth,
        (dialer, tasks): (&Dialer, &Tasks),
    ) {
        let now = self.clock.now();
        if !health.verdict().quorum() {
            (self.found, self.replicas, self.poll) = Default::default();
            return drop(cluster.topology.complaints.take());
        } else if now < self.due {
            return;
        }
        self.due = now + INTERVAL;
        if let Some(outcome) = self
            .poll
            .as_mut()
            .map(oneshot::Receiver::try_recv)
            .filter(|outcome| *outcome != Err(TryRecvError::Empty))
        {
            self.poll = None;
            outcome.into_iter().for_each(|replicas| self.replicas = replicas);
        }
        let topology = cluster.topology.load();
        let (failed, healthy): (Vec<_>, Vec<_>) =
            health.brokers().partition(|broker| broker.reason.is_some());
        let unreachable = BTreeSet::from_iter(failed.iter().filter_map(|broker| broker.node));
        let evidence = Evidence {
            topology: &topology,
            unreachable: &unreachable,
            replicas: &self.replicas,
            ends: &cluster.ends.all(),
        };
        self.found.update(evidence, cluster.topology.complaints.take(), now);

        let serving = topology
            .brokers
            .iter()
            .filter(|(node, broker)| broker.listed && !unreachable.contains(node))
            .count();
        if ![0, serving].contains(&std::mem::replace(&mut self.brokers.0, serving)) {
            self.brokers.1 = now + CHANGING;
        }
        let doubted = self.found.doubted();
        let is_sound = self.found.troubles().is_empty() && self.replicas.in_sync.is_empty();
        let pause = if doubted.is_empty() && now >= self.brokers.1 {
            PAUSES[1 + usize::from(is_sound)]
        } else {
            PAUSES[0]
        };
        let partitions = || {
            u32::try_from(topology.topics.values().map(|topic| topic.partitions.len()).sum::<usize>())
                .unwrap_or(u32::MAX)
        };
        let healthy =
            Vec::from_iter(healthy.into_iter().filter(|broker| broker.state == BrokerState::Healthy));
        if self.poll.is_some()
            || healthy.is_empty()
            || now < self.polled_at + pause
            || now < self.polled_at + 20 * PARTITION_COST * partitions()
        {
            return;
        }
        let ((reply, polled), address) =
            (oneshot::channel(), healthy[self.polls % healthy.len()].address.clone());
        (self.poll, self.polls, self.polled_at) = (Some(polled), self.polls + 1, now);
        let (cluster, dialer, clock) = (cluster.clone(), dialer.clone(), self.clock);
        tasks.spawn(Box::pin(async move {
            match timeout(DEADLINE, poll(&cluster, (&dialer, &address), doubted, clock)).await {
                Ok(Ok(replicas)) => drop(reply.send(replicas)),
                outcome => tracing::debug!(broker = %address, ?outcome, "no replicas"),
            }
        }));
    }
}

async fn poll(
    cluster: &Cluster,
    (dialer, broker): (&Dialer, &Address),
    mut topics: BTreeSet<Arc<str>>,
    clock: Clock,
) -> Result<Replicas, CallError> {
    let mut connection = Connection::open(dialer, broker, DEADLINE).await?;
    let mut admin = Admin::Broker(&mut connection);
    let metadata = admin.metadata(0, None).await?;
    // New and deleted topics are the business of the other polls, which run one at a time.
    let (known, mut observed) = (cluster.topology.load(), metadata.observation(false));
    observed.topics.retain(|topic| known.topics.get(&topic.name).is_some_and(|known| known.id == topic.id));
    observed.controller = None;
    cluster.topology.merge(&observed, clock.now());
    let (in_sync, factors) = (metadata.under_replicated(), BTreeMap::from_iter(metadata.replicas()));
    topics.extend(in_sync.keys().map(|(topic, _)| topic.clone()));
    let mut replicas = Replicas { in_sync, topics: BTreeMap::new() };
    for some in Vec::from_iter(topics).chunks(1_000) {
        for (topic, settings) in admin.settings(some, Some(&[MIN_IN_SYNC])).await? {
            let minimum = settings
                .into_iter()
                .flatten()
                .find(|setting| setting.name == MIN_IN_SYNC)
                .and_then(|setting| setting.value?.parse().ok());
            replicas.topics.extend(factors.get(&*topic).map(|factor| (topic.clone(), (minimum, *factor))));
        }
    }
    Ok(replicas)
}
