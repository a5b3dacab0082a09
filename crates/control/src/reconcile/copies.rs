//! Tasks that copy a part of the state to clusters whenever it is stored, and the reading of such a copy.

use crate::{
    kafka::CallError,
    state::{
        State, Ticket,
        amendment::{self, Amender},
        chain_id::ChainId,
        copies::{Partition, topic},
        lock::own_name,
        text::Unusable,
    },
    tasks::{Tasks, spawn_blocking},
    watch::discovery,
};
use pointsman_core::{
    cluster::Cluster,
    config::{Address, ClusterConfig},
    limits::{COPY_TIMEOUT, LOGS_WAIT, MAX_STATE},
    observe::status::CopyFault,
    support::error,
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, io, ops::Range, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

/// Pause after the second failed write in a row. It doubles with each further one.
const RETRY: Duration = Duration::from_millis(50);
/// Failures in a row that are not reported: a new topic needs a moment until it has a leader.
const TOLERATED: u32 = 6;
/// Time after which the state is written again while another process writes too. The one that stays then has the last copy.
const CONTESTED: Duration = Duration::from_secs(10);
/// Time after which an unchanged state is written again, in case its topic was deleted or has a retention time.
const REFRESH: Duration = Duration::from_secs(3_600);

/// Why a copy cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    /// The cluster may answer later.
    #[error("{0}")]
    Silent(String),
    /// The copy is damaged, or has a newer format.
    #[error("{0}")]
    Unusable(String),
}

/// Says why a cluster's copy must not be replaced by a process that has had these states.
pub(super) type Guard = fn(&State, &[&State]) -> Option<String>;

/// A writer for each cluster of a chain. Dropping this ends them.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// The number of the newest state.
    number: u64,
    /// In a fleet: the version of its spans.
    version: Option<u64>,
    /// The number of beginnings of groups in the newest state.
    beginnings: u64,
    /// The next copy waits for this write of the store. A start that finds a copy ahead of the store distrusts both, and offsets jump.
    pub(super) after: Option<Ticket>,
    writers: BTreeMap<Arc<str>, (watch::Sender<Wanted>, watch::Receiver<Progress>)>,
}

#[derive(Debug, Clone, Default)]
struct Wanted {
    number: u64,
    /// `None`: the cluster is left out.
    state: Option<Arc<State>>,
    servers: Vec<Address>,
    after: Option<Ticket>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The number of the last state that was written, or could not be.
    tried: u64,
    fault: Option<String>,
}

impl Copies {
    /// Waits until each live cluster has the newest state, or has failed to take it. The caller limits the wait.
    pub(super) fn written(&self) -> impl Future<Output = ()> + use<> {
        let live = self.writers.values().filter(|(wanted, _)| wanted.borrow().state.is_some());
        let (all, number): (Vec<_>, _) = (live.map(|(_, progress)| progress.clone()).collect(), self.number);
        async move {
            for mut progress in all {
                // A writer ends when its cluster leaves the chain.
                let _ = progress.wait_for(|progress| progress.tried >= number).await;
            }
        }
    }

    /// The live clusters whose copy is not up to date.
    pub(crate) fn faults(&self) -> Vec<CopyFault> {
        let faults = self.writers.iter().filter_map(|(cluster, (_, progress))| {
            Some(CopyFault { cluster: cluster.clone(), error: progress.borrow().fault.clone()? })
        });
        faults.collect()
    }

    /// Notes the version of a state's spans and its number of beginnings, and returns whether to copy it. `is_step`: a switch is in progress,
    /// and its end is stored too. A crash may come before that end, and a group whose beginning is lost can skip records.
    pub(super) fn is_due(&mut self, version: Option<u64>, beginnings: u64, is_step: bool) -> bool {
        let has_news = (self.version, self.beginnings) != (version, beginnings);
        (self.version, self.beginnings) = (version, beginnings);
        has_news || !is_step
    }

    /// Hands a chain's part of a state to the writers. `clusters`: those of the chain, each with whether it gets a copy.
    pub(super) fn write(
        &mut self,
        state: &State,
        id: &ChainId,
        clusters: &[(&Cluster, bool)],
        around: (&Dialer, &Tasks),
    ) {
        let names: Vec<_> = clusters.iter().map(|(cluster, _)| cluster.name.clone()).collect();
        self.write_part(part(state, id, &names), &topic(id), None, clusters, around);
    }

    /// Hands any part of a state to the writers. `topic` and `guard` must be the same in every call.
    pub(super) fn write_part(
        &mut self,
        part: State,
        topic: &Arc<str>,
        guard: Option<Guard>,
        clusters: &[(&Cluster, bool)],
        (dialer, tasks): (&Dialer, &Tasks),
    ) {
        self.writers.retain(|name, _| clusters.iter().any(|(cluster, _)| cluster.name == *name));
        self.number += 1;
        let part = Arc::new(part);
        for (Cluster { name, bootstrap, .. }, is_live) in clusters {
            let (wanted, _) = self.writers.entry(name.clone()).or_insert_with(|| {
                let (wanted, states) = watch::channel(Wanted::default());
                let (report, progress) = watch::channel(Progress::default());
                let (cluster, topic, dialer) = (name.clone(), topic.clone(), dialer.of(name));
                let guard = guard.map(|guard| (guard, part.clone()));
                let writer = Writer {
                    cluster,
                    topic,
                    dialer,
                    guard,
                    partition: None,
                    end: None,
                    amender: None,
                    other: None,
                    report,
                };
                tasks.spawn(writer.run(states));
                (wanted, progress)
            });
            let (state, servers) = (is_live.then(|| part.clone()), bootstrap.clone());
            wanted.send_replace(Wanted { number: self.number, state, servers, after: self.after.clone() });
        }
    }
}

/// The newest copy in a topic of one cluster, whose access `dialer` knows.
pub(super) async fn read(
    cluster: &ClusterConfig,
    topic: &Arc<str>,
    dialer: &Dialer,
) -> Result<Option<State>, ReadError> {
    let servers = discover(cluster).await;
    let dialer = dialer.of(&cluster.name);
    let text = match Partition::open(&dialer, &servers, topic).await {
        Ok(Some(mut partition)) => partition.read_copy().await,
        // Without any right no copy was written. The writer reports that.
        Ok(None) | Err(CallError::Code { code: error::TOPIC_AUTHORIZATION_FAILED, .. }) => Ok(None),
        Err(error) => Err(error),
    };
    let text = text.map_err(|error| ReadError::Silent(error.to_string()))?;
    text.map(|text| decode(&text, topic)).transpose().map_err(ReadError::Unusable)
}

/// The bootstrap servers of a cluster, or none if their source is silent.
pub(super) async fn discover(cluster: &ClusterConfig) -> Vec<Address> {
    let tasks = Tasks::default();
    let _discovering = tasks.stop.clone().drop_guard();
    let mut source = discovery::watch(cluster, &tasks.tracker, &tasks.stop);
    let _ = timeout(COPY_TIMEOUT, source.wait_for(|servers| !servers.is_empty())).await;
    source.borrow().to_vec()
}

fn decode(copy: &[u8], topic: &str) -> Result<State, String> {
    amendment::decode(copy, MAX_STATE).map_err(|why| match why {
        Unusable::Damaged(what) => format!("the copy in {topic} is damaged: {what}"),
        Unusable::Newer(format) => format!("a newer version has written format {format} to {topic}"),
    })
}

/// What a state has of one chain.
fn part(state: &State, id: &ChainId, clusters: &[Arc<str>]) -> State {
    let mut part = state.clone();
    part.clusters.retain(|name, _| clusters.contains(name));
    part.virtual_clusters.retain(|name, _| **name == *id.virtual_cluster());
    part.chains.retain(|chain, _| chain == id);
    part.unbind_routing();
    part
}

struct Writer {
    cluster: Arc<str>,
    topic: Arc<str>,
    dialer: Dialer,
    /// Set until the cluster's copy has passed it. The state is the first that this writer was given.
    guard: Option<(Guard, Arc<State>)>,
    partition: Option<Partition>,
    /// The end offset after the last copy of this process.
    end: Option<i64>,
    /// For the last whole one.
    amender: Option<Amender>,
    /// Another process that writes too, and when that was last seen.
    other: Option<(String, Instant)>,
    report: watch::Sender<Progress>,
}

impl Writer {
    async fn run(mut self, mut states: watch::Receiver<Wanted>) {
        let (mut failures, mut is_checked) = (0_u32, false);
        loop {
            let Wanted { number, state, servers, after } = states.borrow_and_update().clone();
            if let Some(ticket) = after {
                // If the store fails, the copy is all that remains.
                let _ = timeout(LOGS_WAIT / 2, ticket.stored()).await;
            }
            let written = match state {
                Some(state) => self.write(state, &servers).await,
                None => Ok(None),
            };
            failures = if written.is_ok() { 0 } else { failures.saturating_add(1) };
            match written {
                Ok(None) => self.report(number, None),
                Ok(Some(other)) => {
                    let fault = format!(
                        "{other} writes to {} too: stop it, or rename its virtual cluster",
                        self.topic
                    );
                    self.report(number, Some(fault));
                }
                Err(error) if failures > TOLERATED || is_lasting(&error) => {
                    self.report(number, Some(self.explain(&error)));
                }
                Err(error) => tracing::debug!(cluster = &*self.cluster, "no copy of the state yet: {error}"),
            }
            if self.partition.is_some() && !std::mem::replace(&mut is_checked, true) {
                self.make_durable().await;
            }
            let pause = match failures {
                0 if self.report.borrow().fault.is_some() => CONTESTED,
                0 => REFRESH,
                // Brokers close idle connections, and a switch may be waiting.
                1 => Duration::ZERO,
                _ => RETRY * (1 << (failures - 2).min(8)),
            };
            if let Ok(Err(_)) = timeout(pause, states.changed()).await {
                return;
            }
        }
    }

    /// For a topic of an earlier release. It comes after the first copy and only once, because switches wait for copies.
    async fn make_durable(&mut self) {
        let Some(mut partition) = self.partition.take() else { return };
        match partition.make_durable().await {
            Ok(()) => self.partition = Some(partition),
            Err(error) => tracing::warn!(
                cluster = &*self.cluster,
                topic = &*self.topic,
                "the copy of the state may be lost with a broker, so check its min.insync.replicas and unclean.leader.election.enable: {}",
                error.with_api()
            ),
        }
    }

    /// Writes a copy. Returns the name of another process that has written one lately. Switches wait for this, so a process that is alone
    /// sends nothing but the copy.
    async fn write(&mut self, state: Arc<State>, servers: &[Address]) -> Result<Option<String>, CallError> {
        state.check().map_err(CallError::Protocol)?;
        let mut partition = match self.partition.take() {
            Some(partition) => partition,
            None => Partition::create(&self.dialer, servers, &self.topic).await?,
        };
        if let Some((guard, first)) = self.guard.clone()
            && let Some(text) = partition.read_copy().await?
        {
            let copy = decode(&text, &self.topic).map_err(CallError::Protocol)?;
            if let Some(why) = guard(&copy, &[&*first, &*state]) {
                return Err(CallError::Protocol(why));
            }
        }
        self.guard = None;
        let name = own_name();
        if self.end.is_none() {
            partition.prepare_groups().await?;
        }
        let between = self.append(&mut partition, state, &name).await?;
        let other = partition.last_writer(between).await?.filter(|writer| *writer != name);
        self.partition = Some(partition);
        let recent = self.other.take().filter(|(_, seen)| seen.elapsed() < 2 * CONTESTED);
        self.other = other.map(|name| (name, Instant::now())).or(recent);
        Ok(self.other.as_ref().map(|(name, _)| name.clone()))
    }

    /// Returns the offsets between the former write and this one.
    async fn append(
        &mut self,
        partition: &mut Partition,
        state: Arc<State>,
        name: &str,
    ) -> Result<Range<i64>, CallError> {
        let mut start = None;
        if let Some(mut amender) = self.amender.take().filter(|_| state.hints.may_amend) {
            let state = state.clone();
            let made = spawn_blocking(move || Some((amender.amend(&state)?, amender))).await;
            if let Some((line, amender)) = made.map_err(io::Error::other)? {
                // It is kept for a retry, because brokers close idle connections.
                self.amender = Some(amender);
                let written = partition.write_copy(line.as_bytes(), name).await?;
                if self.end == Some(written.start) {
                    self.end = Some(written.end);
                    return Ok(0..0);
                }
                // The topic has other records than this writer knows of, so it may lack the base.
                (self.amender, start) = (None, Some(written.start));
            }
        }
        let whole = spawn_blocking(move || Amender::begin(&state, MAX_STATE)).await;
        let (text, amender) = whole.map_err(io::Error::other)??;
        let written = partition.write_copy(text.as_bytes(), name).await?;
        self.amender = Some(amender);
        Ok(self.end.replace(written.end).unwrap_or(written.start)..start.unwrap_or(written.start))
    }

    fn explain(&self, error: &CallError) -> String {
        match error {
            CallError::Code { code: error::TOPIC_AUTHORIZATION_FAILED, .. } => {
                format!("Pointsman's user needs Create, Read and Write on the topic {}", self.topic)
            }
            _ => format!("topic {}: {error}", self.topic),
        }
    }

    fn report(&self, tried: u64, fault: Option<String>) {
        if let Some(fault) = fault.as_ref().filter(|_| self.report.borrow().fault != fault) {
            tracing::warn!(cluster = &*self.cluster, "the state cannot be copied to this cluster: {fault}");
        }
        self.report.send_replace(Progress { tried, fault });
    }
}

/// Whether a retry will not help, so that no switch should wait for one.
fn is_lasting(error: &CallError) -> bool {
    matches!(error, CallError::Protocol(_) | CallError::Code { code: error::TOPIC_AUTHORIZATION_FAILED, .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use amendment::tests::{failover, plain};
    use pointsman_sandbox::ClusterSpec;

    #[tokio::test]
    async fn a_copy_is_amended_over_a_new_connection_but_not_behind_another_writer() {
        let cluster = pointsman_sandbox::Cluster::start(ClusterSpec::new("a", 1)).await.unwrap();
        cluster.create_topic("t", 1, 1, &[]).unwrap();
        let servers = [Address { host: "127.0.0.1".into(), port: cluster.addresses()[0].port() }];
        let (guard, partition, end, amender, other, report) = Default::default();
        let (name, topic, dialer) = ("a".into(), "t".into(), Dialer::default());
        let mut writer =
            Writer { cluster: name, topic, dialer, guard, partition, end, amender, other, report };
        let [before, after] = failover().map(Arc::new);
        writer.write(before.clone(), &servers).await.unwrap();
        let mut partition = writer.partition.take().unwrap();

        for other in [None, Some("another")] {
            if let Some(name) = other {
                partition.write_copy(before.text().unwrap().as_bytes(), name).await.unwrap();
            }
            assert_eq!(writer.write(after.clone(), &servers).await.unwrap().as_deref(), other);

            let text = partition.read_copy().await.unwrap().unwrap();
            assert_eq!(decode(&text, "t"), Ok(plain(&after)));
            assert_eq!(String::from_utf8_lossy(&text).contains("amendment"), other.is_none());
        }
    }

    #[test]
    fn a_step_of_a_switch_is_copied_once_for_new_spans() {
        let mut copies = Copies::default();
        let states = [(4, false), (4, true), (4, false), (7, true), (7, true)];
        let due = states.map(|(version, is_step)| copies.is_due(Some(version), 0, is_step));
        assert_eq!(due, [true, false, true, true, false]);
    }

    #[test]
    fn a_step_of_a_switch_is_copied_once_for_new_beginnings() {
        let mut copies = Copies::default();
        let states = [(0, true), (2, false), (2, true), (3, true), (3, true)];
        let due = states.map(|(beginnings, is_step)| copies.is_due(None, beginnings, is_step));
        assert_eq!(due, [false, true, false, true, false]);
    }
}
