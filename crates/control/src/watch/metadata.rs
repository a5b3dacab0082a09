//! Polls the metadata of a cluster: all topics every [`ALL_TOPICS_INTERVAL`], and single topics when routing needs
//! them.
//!
//! It uses one connection to a healthy broker, and another broker if that one fails. The result goes directly into the
//! shared topology. If the probes do not use Kafka's protocol, this is also the source of brokers and API versions.

use crate::{
    clock::Clock,
    kafka::{Admin, CallError, Connection},
    tasks::Tasks,
};
use pointsman_core::{
    Now,
    cluster::{
        api_versions::ApiVersions,
        topology::{Observation, Partition, TopologyCell},
    },
    config::Address,
    limits::{ALL_TOPICS_INTERVAL, ALL_TOPICS_SHARE, MANY_PARTITIONS, METADATA_GAP, STALE_TOPICS},
};
use pointsman_socket::Dialer;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Notify, oneshot, watch},
    time::{Instant, sleep_until, timeout},
};

/// Deadline of a response. It doubles up to [`MAX_DEADLINE`] while no broker keeps it, because large clusters need
/// longer.
const DEADLINE: Duration = Duration::from_secs(2);
const MAX_DEADLINE: Duration = Duration::from_secs(16);
/// Pause if no broker answers.
const RETRY: Duration = Duration::from_secs(1);

/// The result of a poll.
#[derive(Debug)]
pub(crate) struct Refreshed {
    /// The broker that answered.
    pub(crate) broker: Address,
    /// Its API versions.
    pub(crate) api_versions: ApiVersions,
    /// The cluster id that it reported.
    pub(crate) cluster_id: Option<Arc<str>>,
    /// The brokers that it listed.
    pub(crate) brokers: Vec<(i32, Address)>,
    /// Number of partitions without a leader, and of all partitions.
    pub(crate) leaderless: (usize, usize),
    /// When the poll began.
    pub(crate) begun: Now,
}

/// The polling task. Dropping this ends it.
#[derive(Debug)]
pub(crate) struct Refresher {
    stale: Arc<Stale>,
    brokers: watch::Sender<Vec<Address>>,
    tasks: Tasks,
}

/// The requested topics.
#[derive(Debug, Default)]
struct Stale {
    what: Mutex<What>,
    news: Notify,
}

#[derive(Debug, Default)]
struct What {
    all: bool,
    /// At most [`STALE_TOPICS`]. If there are more, all topics are polled.
    topics: BTreeSet<Arc<str>>,
    /// Commands that wait for a poll of all topics. Dropping a sender wakes its command.
    waiting: Vec<oneshot::Sender<()>>,
}

impl Stale {
    fn what(&self) -> MutexGuard<'_, What> {
        self.what.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The topics to poll next. `None`: all topics, but only if `allowed`.
    fn take(&self, allowed: bool) -> Option<Vec<Arc<str>>> {
        let mut what = self.what();
        let topics = std::mem::take(&mut what.topics);
        let all = allowed && std::mem::take(&mut what.all);
        (!all).then(|| topics.into_iter().collect())
    }
}

impl Drop for Refresher {
    fn drop(&mut self) {
        self.tasks.stop.cancel();
    }
}

impl Refresher {
    /// Starts the task. It waits for the first broker. `report` must not block.
    pub(crate) fn start(
        topology: Arc<TopologyCell>,
        clock: Clock,
        dialer: Dialer,
        tasks: &Tasks,
        report: impl Fn(Refreshed) + Send + Sync + 'static,
    ) -> Self {
        let tasks = tasks.child();
        let stale = Arc::<Stale>::default();
        let (brokers, known) = watch::channel(Vec::new());
        let task = Task { topology, clock, dialer, known, kept: None, deadline: DEADLINE };
        tasks.spawn(task.run(stale.clone(), report));
        Self { stale, brokers, tasks }
    }

    /// Polls all topics soon. Requests within [`METADATA_GAP`] are combined.
    pub(crate) fn refresh(&self) {
        self.stale.what().all = true;
        self.stale.news.notify_one();
    }

    /// [`refresh`](Self::refresh) after a pause.
    pub(crate) fn refresh_after(&self, pause: Duration) {
        let (look_up, due) = (self.lookups(), Instant::now() + pause);
        self.tasks.spawn(async move {
            sleep_until(due).await;
            look_up(&[]);
        });
    }

    /// Polls all topics at once when it is awaited, and ends with that poll, also if no broker answers.
    pub(crate) fn poll(&self) -> impl Future<Output = ()> + Send + use<> {
        let stale = self.stale.clone();
        async move {
            let (sender, done) = oneshot::channel();
            stale.what().waiting.push(sender);
            stale.news.notify_one();
            let _ = done.await;
        }
    }

    /// Polls these topics soon. If there are none or too many, all topics are polled.
    pub(crate) fn look_up(&self, topics: &[Arc<str>]) {
        self.lookups()(topics);
    }

    /// [`look_up`](Self::look_up) for another task.
    pub(crate) fn lookups(&self) -> impl Fn(&[Arc<str>]) + Send + Sync + use<> {
        let stale = self.stale.clone();
        move |topics: &[Arc<str>]| {
            let mut what = stale.what();
            what.topics.extend(topics.iter().cloned());
            if topics.is_empty() || what.topics.len() > STALE_TOPICS {
                what.topics.clear();
                what.all = true;
            }
            drop(what);
            stale.news.notify_one();
        }
    }

    /// Sets the brokers to ask, best first.
    pub(crate) fn set_brokers(&self, brokers: Vec<Address>) {
        self.brokers.send_if_modified(|known| {
            let changed = *known != brokers;
            *known = brokers;
            changed
        });
    }
}

struct Task {
    topology: Arc<TopologyCell>,
    clock: Clock,
    dialer: Dialer,
    known: watch::Receiver<Vec<Address>>,
    kept: Option<(Address, Connection)>,
    deadline: Duration,
}

impl Task {
    async fn run(mut self, stale: Arc<Stale>, report: impl Fn(Refreshed)) {
        if self.known.wait_for(|brokers| !brokers.is_empty()).await.is_err() {
            return;
        }
        // When all topics are polled next, and the earliest time for an additional poll of all topics.
        let (mut poll, mut rest) = (Instant::now(), Instant::now());
        loop {
            let asked = Instant::now();
            let waiting = std::mem::take(&mut stale.what().waiting);
            match stale.take(asked >= rest).filter(|_| asked < poll && waiting.is_empty()) {
                Some(topics) if topics.is_empty() => {}
                Some(topics) => {
                    if let Some((_, _, observation)) = self.refresh(&topics).await {
                        self.topology.merge(&observation, self.clock.now());
                        // Only a poll of all topics shows how many partitions have no leader.
                        let leaderless = |p: &Partition| p.leader < 0;
                        stale.what().all |=
                            observation.topics.iter().any(|t| t.partitions.iter().any(leaderless));
                        // Nor does any other show that a topic is gone.
                        let known = self.topology.load();
                        let listed = topics.iter().filter(|topic| known.topics.contains_key(*topic)).count();
                        stale.what().all |= observation.topics.len() < listed;
                    }
                }
                None => {
                    poll = asked + RETRY;
                    let begun = self.clock.now();
                    if let Some((broker, api_versions, observation)) = self.refresh(&[]).await {
                        report(self.take(broker, api_versions, &observation, begun));
                        poll = asked + ALL_TOPICS_INTERVAL;
                        // A short list is slow only because a broker has stalled.
                        let partitions: usize =
                            observation.topics.iter().map(|topic| topic.partitions.len()).sum();
                        let longest = if partitions > MANY_PARTITIONS { ALL_TOPICS_INTERVAL } else { RETRY };
                        rest = Instant::now() + longest.min(asked.elapsed() * (ALL_TOPICS_SHARE - 1));
                    }
                }
            }
            drop(waiting);
            sleep_until(asked + METADATA_GAP).await;
            let next = if stale.what().all { poll.min(rest) } else { poll };
            tokio::select! {
                () = stale.news.notified() => {}
                () = sleep_until(next) => {}
            }
        }
    }

    /// Asks the brokers one after the other for these topics, or for all if the list is empty.
    async fn refresh(&mut self, topics: &[Arc<str>]) -> Option<(Address, ApiVersions, Observation)> {
        let brokers = self.known.borrow_and_update().clone();
        for broker in brokers {
            match timeout(self.deadline, self.ask(&broker, topics)).await {
                Ok(Ok((api_versions, observation))) => {
                    self.deadline = DEADLINE;
                    return Some((broker, api_versions, observation));
                }
                Ok(Err(error)) => tracing::debug!(%broker, "no metadata: {error}"),
                Err(_) => {
                    tracing::debug!(%broker, "no metadata within {:?}", self.deadline);
                    self.deadline = (self.deadline * 2).min(MAX_DEADLINE);
                }
            }
        }
        None
    }

    async fn ask(
        &mut self,
        broker: &Address,
        topics: &[Arc<str>],
    ) -> Result<(ApiVersions, Observation), CallError> {
        let kept = self.kept.take().filter(|(whose, _)| whose == broker).map(|(_, connection)| connection);
        if let Some(mut connection) = Connection::renew(kept, &self.dialer).await
            && let Ok(answer) = Self::ask_on(&mut connection, topics).await
        {
            self.kept = Some((broker.clone(), connection));
            return Ok(answer);
        }
        let mut connection = Connection::from(self.dialer.open(broker, self.deadline).await?);
        let answer = Self::ask_on(&mut connection, topics).await?;
        self.kept = Some((broker.clone(), connection));
        Ok(answer)
    }

    async fn ask_on(
        connection: &mut Connection,
        topics: &[Arc<str>],
    ) -> Result<(ApiVersions, Observation), CallError> {
        let api_versions = connection.api_versions().await?;
        let topics = Some(topics).filter(|topics| !topics.is_empty());
        Ok((api_versions, Admin::Broker(connection).observe(topics).await?))
    }

    fn take(
        &self,
        broker: Address,
        api_versions: ApiVersions,
        observation: &Observation,
        begun: Now,
    ) -> Refreshed {
        self.topology.merge(observation, self.clock.now());
        let partitions = || observation.topics.iter().flat_map(|t| &t.partitions);
        let leaderless = partitions().filter(|p| p.leader < 0).count();
        let brokers = observation.brokers.iter().map(|(node, a, _)| (*node, a.clone())).collect();
        let cluster_id = observation.cluster_id.clone();
        Refreshed {
            broker,
            api_versions,
            cluster_id,
            brokers,
            leaderless: (leaderless, partitions().count()),
            begun,
        }
    }
}
