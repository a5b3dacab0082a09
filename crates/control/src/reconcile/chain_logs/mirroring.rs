//! The tasks of a chain with `replication: mirrormaker2`: the readers of its checkpoints, and the report of its last switch.

use crate::{
    clock::Clock,
    reconcile::cluster::ClusterMonitor,
    tasks::Tasks,
    watch::{checkpoints::Reader, replication::is_copied},
};
use pointsman_core::{
    cluster::{health::Standing, topology::TopologyCell},
    limits::{CHECKPOINTS_INTERVAL, ENDS_WAIT},
    log::{
        ClusterId,
        mirror::{Checkpoints, Copies, Ends, Mirror, Resumption, Resumptions},
    },
    observe::status::{AfterSwitch, CheckpointsStatus, ReadAgain, Uncopied},
};
use pointsman_socket::Dialer;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::DropGuard;

/// The most groups that the status lists.
const LISTED: usize = 100;

/// The last measurements, by source and target.
type Measured = BTreeMap<[Arc<str>; 2], Arc<Copies>>;

#[derive(Default)]
pub(crate) struct Mirroring {
    pub(in super::super) shared: Arc<Mirror>,
    pub(in super::super) measured: watch::Sender<Measured>,
    /// The cluster that a switch of another instance has left, until its report begins.
    pub(in super::super) left: Option<ClusterId>,
    /// See [`OneLog::readable`](pointsman_core::snapshot::OneLog::readable).
    pub(in super::super) readable: Vec<ClusterId>,
    readers: BTreeMap<Arc<str>, Reading>,
    report: Option<(watch::Receiver<Option<AfterSwitch>>, DropGuard)>,
}

/// A [`Reader`], which ends with this.
struct Reading {
    source: Arc<str>,
    topology: Arc<TopologyCell>,
    checkpoints: Arc<Checkpoints>,
    error: watch::Receiver<Option<String>>,
    has_read: watch::Receiver<bool>,
    _task: DropGuard,
}

/// The task that reports one switch.
struct Report {
    virtual_cluster: String,
    ends: Ends,
    has_failed: bool,
    resumptions: Arc<Resumptions>,
    groups: BTreeMap<Arc<str>, ReadAgain>,
}

impl Mirroring {
    /// That of a process that has read no checkpoint yet.
    pub(in super::super) fn loading() -> Self {
        let mirroring = Self::default();
        mirroring.shared.set_loading(true);
        mirroring
    }

    /// Whether the checkpoints on a cluster were read to their end once, or cannot be read.
    pub(in super::super) fn has_read(&self, cluster: &str) -> bool {
        self.readers.get(cluster).is_some_and(|reading| *reading.has_read.borrow())
    }

    /// The cluster whose checkpoints are being read on this one.
    pub(in super::super) fn source_of(&self, cluster: &str) -> Option<&Arc<str>> {
        self.readers.get(cluster).map(|reading| &reading.source)
    }

    /// Reads the checkpoints on these clusters, each with its source, and on no other.
    pub(in super::super) fn read(
        &mut self,
        wanted: &[(&ClusterMonitor, Arc<str>)],
        dialer: &Dialer,
        tasks: &Tasks,
    ) {
        let before = self.readers.len();
        self.readers.retain(|_, reading| {
            wanted.iter().any(|(on, source)| {
                Arc::ptr_eq(&on.shared.topology, &reading.topology) && *source == reading.source
            })
        });
        if self.readers.len() == before && before == wanted.len() {
            return;
        }
        for (on, source) in wanted {
            self.readers
                .entry(on.config.name.clone())
                .or_insert_with(|| Reading::start(on, source, dialer, tasks));
        }
        let all = self.readers.iter().map(|(name, reading)| (name.clone(), reading.checkpoints.clone()));
        self.shared.set_checkpoints(all.collect());
    }

    /// Begins the report of a switch, which does not wait for it. It counts with the end offsets after `polled`. `lags` gets
    /// the loss of a failover.
    pub(in super::super) fn report(
        &mut self,
        virtual_cluster: &str,
        [from, to]: [&ClusterMonitor; 2],
        polled: impl Future<Output = ()> + Send + 'static,
        lags: watch::Sender<Vec<Uncopied>>,
        tasks: &Tasks,
    ) {
        let names = [from, to].map(|cluster| cluster.config.name.clone());
        let copies = self.measured.borrow().get(&names).cloned().unwrap_or_default();
        self.measured.send_modify(|all| all.retain(|pair, _| *pair == names));
        let resumptions = Arc::new(Resumptions::new(names[0].clone(), names[1].clone()));
        self.shared.set_resumptions(resumptions.clone());
        let has_failed = from.health.verdict().standing != Standing::Quorum;
        let (source, target) = (from.shared.ends.clone(), to.shared.ends.clone());
        let (virtual_cluster, (status, reported)) = (virtual_cluster.to_owned(), watch::channel(None));
        let task = spawn(tasks, async move {
            let _ = timeout(ENDS_WAIT, polled).await;
            let mut ends =
                Ends { target: target.all(), source: source.all(), source_starts: source.starts(), copies };
            ends.source.retain(is_copied);
            Report { virtual_cluster, ends, has_failed, resumptions, groups: BTreeMap::new() }
                .run(&lags, &status)
                .await;
        });
        self.report = Some((reported, task));
    }

    pub(crate) fn checkpoints(&self) -> Vec<CheckpointsStatus> {
        let status = |(cluster, reading): (&Arc<str>, &Reading)| CheckpointsStatus {
            cluster: cluster.clone(),
            positions: reading.checkpoints.count(),
            error: reading.error.borrow().clone(),
        };
        self.readers.iter().map(status).collect()
    }

    /// The report of the switch that has made this cluster active.
    pub(crate) fn after_switch(&self, active: Option<&Arc<str>>) -> Option<AfterSwitch> {
        let report = self.report.as_ref()?.0.borrow().clone();
        report.filter(|report| Some(&report.to) == active)
    }
}

impl Reading {
    fn start(on: &ClusterMonitor, source: &Arc<str>, dialer: &Dialer, tasks: &Tasks) -> Self {
        let (topology, checkpoints) = (on.shared.topology.clone(), Arc::<Checkpoints>::default());
        let ((sender, error), (read, has_read)) = (watch::channel(None), watch::channel(false));
        let reader = Reader {
            cluster: on.config.name.clone(),
            source: source.clone(),
            topology: topology.clone(),
            dialer: dialer.of(&on.config.name),
            checkpoints: checkpoints.clone(),
            error: sender,
            has_read: read,
        };
        Self {
            source: source.clone(),
            topology,
            checkpoints,
            error,
            has_read,
            _task: spawn(tasks, reader.run()),
        }
    }
}

impl Report {
    async fn run(mut self, lags: &watch::Sender<Vec<Uncopied>>, status: &watch::Sender<Option<AfterSwitch>>) {
        let lost = if self.has_failed { self.count_loss(lags) } else { Some(0) };
        status.send_replace(Some(self.status(lost)));
        loop {
            sleep(CHECKPOINTS_INTERVAL).await;
            let new = self.resumptions.take();
            if !new.is_empty() {
                self.add(&new);
                status.send_replace(Some(self.status(lost)));
            }
        }
    }

    fn count_loss(&self, lags: &watch::Sender<Vec<Uncopied>>) -> Option<u64> {
        let (virtual_cluster, from, to) =
            (&*self.virtual_cluster, &self.resumptions.from, &self.resumptions.to);
        let Some(records) = self.ends.uncopied() else {
            tracing::warn!(
                virtual_cluster,
                "it is not known how many records of {from} were not copied to {to}"
            );
            return None;
        };
        if records > 0 {
            tracing::warn!(
                virtual_cluster,
                "about {records} records were not copied to {to}; they are lost with {from}, unless the replication copies them later"
            );
        }
        lags.send_modify(|all| {
            all.retain(|known| known.from != *from || known.to != *to);
            all.push(Uncopied { from: from.clone(), to: to.clone(), records, at_ms: Clock::unix_ms() });
        });
        Some(records)
    }

    fn add(&mut self, new: &[Resumption]) {
        for resumption in new {
            let (at_least, at_most) = self.ends.read_again(resumption);
            let (group, resumed_at) = (resumption.group.clone(), resumption.at);
            let sum = self.groups.entry(group.clone()).or_insert(ReadAgain {
                group,
                resumed_at,
                at_least: 0,
                at_most: 0,
            });
            sum.resumed_at = sum.resumed_at.max(resumed_at);
            sum.at_least = sum.at_least.saturating_add(at_least);
            sum.at_most = sum.at_most.saturating_add(at_most);
        }
        let changed: BTreeSet<&str> = new.iter().map(|resumption| &*resumption.group).collect();
        for sum in changed.into_iter().filter_map(|group| self.groups.get(group)) {
            let ReadAgain { group, resumed_at, at_least, at_most } = sum;
            tracing::info!(
                virtual_cluster = &*self.virtual_cluster,
                resumed_at = resumed_at.word(),
                "group {group:?} reads {at_least} to {at_most} records again on {}",
                self.resumptions.to
            );
        }
    }

    fn status(&self, lost: Option<u64>) -> AfterSwitch {
        let mut groups: Vec<&ReadAgain> = self.groups.values().collect();
        groups.sort_by_key(|group| Reverse(group.at_most));
        AfterSwitch {
            from: self.resumptions.from.clone(),
            to: self.resumptions.to.clone(),
            lost,
            read_again_at_least: groups.iter().map(|group| group.at_least).fold(0, u64::saturating_add),
            read_again_at_most: groups.iter().map(|group| group.at_most).fold(0, u64::saturating_add),
            groups_total: groups.len(),
            groups: groups.into_iter().take(LISTED).cloned().collect(),
        }
    }
}

/// Runs `work` until the guard is dropped.
fn spawn(tasks: &Tasks, work: impl Future<Output = ()> + Send + 'static) -> DropGuard {
    let tasks = tasks.child();
    tasks.spawn(work);
    tasks.stop.drop_guard()
}
