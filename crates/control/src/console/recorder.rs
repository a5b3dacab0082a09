//! The task that samples traffic and lag, and makes a time line of each new entry in the switch history.

use super::{
    groups,
    lag_history::LagHistory,
    timelines::{Timeline, Timelines, steps},
    traffic::{Traffic, millis},
};
use crate::{clock::Clock, handle::Handle, metrics::AllMetrics, tasks::spawn_blocking};
use pointsman_core::{
    Now,
    failover::Reason,
    limits::{LAG_INTERVAL, TIMELINE_AFTER, TIMELINE_BEFORE, TIMELINES, TRAFFIC_INTERVAL},
    observe::status::Status,
    snapshot::Snapshot,
};
use std::{
    collections::HashMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// Time between two updates of a time line that is being recorded.
const UPDATE: Duration = Duration::from_millis(500);
/// How long a process that ends waits for the last update and the file.
const LAST_WRITE: Duration = Duration::from_secs(2);

pub(super) struct Recorder {
    pub(super) handle: Handle,
    pub(super) metrics: Arc<AllMetrics>,
    pub(super) clock: Clock,
    pub(super) traffic: Arc<Traffic>,
    pub(super) timelines: Arc<Timelines>,
    pub(super) lags: Arc<LagHistory>,
    pub(super) file: Option<PathBuf>,
}

#[derive(Default)]
struct Progress {
    /// The time lines that are being recorded.
    open: Vec<Timeline>,
    /// By virtual cluster and chain: the number of switches that were looked at.
    seen: HashMap<(Arc<str>, String), u64>,
    /// Whether the file lacks something.
    unsaved: bool,
}

impl Recorder {
    pub(super) async fn run(self, snapshots: watch::Receiver<Arc<Snapshot>>, stop: CancellationToken) {
        self.use_file("read", Timelines::load).await;
        let mut progress = Progress::default();
        stop.run_until_cancelled(async {
            tokio::join!(
                self.sample(),
                self.sample_lags(snapshots.clone()),
                self.follow(snapshots, &mut progress)
            )
        })
        .await;
        let last = async {
            self.read_history(&mut progress).await;
            self.update(&mut progress);
            if progress.unsaved {
                self.use_file("written", Timelines::store).await;
            }
        };
        let _ = timeout(LAST_WRITE, last).await;
    }

    async fn sample(&self) {
        let mut ticks = interval(TRAFFIC_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.metrics
                .iter()
                .for_each(|(name, metrics)| self.traffic.sample(name, metrics, self.clock.now()));
        }
    }

    async fn sample_lags(&self, snapshots: watch::Receiver<Arc<Snapshot>>) {
        loop {
            sleep(LAG_INTERVAL).await;
            let (snapshot, lags) = (snapshots.borrow().clone(), self.lags.clone());
            let at_ms = self.clock.unix_ms_at(self.clock.now());
            let _ = spawn_blocking(move || groups::sample(&snapshot, &lags, at_ms)).await;
        }
    }

    async fn follow(&self, mut snapshots: watch::Receiver<Arc<Snapshot>>, progress: &mut Progress) {
        // A switch that ends without a cluster enters the history some time after its last snapshot.
        let mut reads_left = 0;
        loop {
            sleep(UPDATE).await;
            if snapshots.borrow_and_update().has_changed() {
                reads_left = 2;
            }
            if reads_left > 0 {
                reads_left -= 1;
                self.read_history(progress).await;
            }
            if self.update(progress) {
                self.use_file("written", Timelines::store).await;
                progress.unsaved = false;
            }
        }
    }

    async fn read_history(&self, progress: &mut Progress) {
        if let Ok(status) = self.handle.status().await {
            progress.take(&status, self.clock.unix_ms_at(Now::ZERO));
        }
    }

    /// Adds new steps and samples to the open time lines. Returns whether one of them is complete now.
    fn update(&self, progress: &mut Progress) -> bool {
        let before = progress.open.len();
        for line in &mut progress.open {
            let metrics = self.metrics.iter().find(|(name, _)| *name == line.virtual_cluster);
            let marks = metrics.and_then(|(_, metrics)| metrics.switch_marks.of(line.switch.generation));
            let recorded = line.switch.at_ms - line.origin_ms;
            line.steps = steps(&line.switch, recorded, marks);
            line.partitions = marks.map_or(0, |marks| marks.partitions);
            line.samples =
                self.traffic.since(&line.virtual_cluster, recorded.saturating_sub(millis(TIMELINE_BEFORE)));
            line.recording = millis(self.clock.now()) < recorded + millis(TIMELINE_AFTER);
            self.timelines.put(line.clone());
            progress.unsaved = true;
        }
        progress.open.retain(|line| line.recording);
        progress.open.len() < before
    }

    async fn use_file(&self, verb: &'static str, action: fn(&Timelines, &Path) -> io::Result<()>) {
        let (Some(file), timelines) = (self.file.clone(), self.timelines.clone()) else { return };
        let done = spawn_blocking(move || {
            if let Err(error) = action(&timelines, &file) {
                tracing::warn!(
                    "the time lines in {} cannot be {verb}: {error}; traffic is not affected",
                    file.display()
                );
            }
        });
        let _ = done.await;
    }
}

impl Progress {
    /// Opens a time line for each new switch since the start of the process, and updates the entries of the open ones.
    fn take(&mut self, status: &Status, origin_ms: u64) {
        for (owner, (name, chain)) in
            status.virtual_clusters.iter().flat_map(|v| v.chains().map(move |chain| (&v.name, chain)))
        {
            let own_name = (!name.is_empty()).then(|| name.to_owned());
            for line in
                self.open.iter_mut().filter(|line| line.virtual_cluster == *owner && line.chain == own_name)
            {
                let same = (line.switch.generation, line.switch.at_ms);
                if let Some(entry) =
                    chain.switches.iter().find(|entry| (entry.generation, entry.at_ms) == same)
                {
                    line.switch = entry.clone();
                }
            }
            let seen = self.seen.insert((owner.clone(), name.into()), chain.switches_total).unwrap_or(0);
            let new = chain.switches.iter().zip(seen..chain.switches_total).map(|(entry, _)| entry);
            let moves = new.filter(|entry| entry.at_ms >= origin_ms && entry.cause != Some(Reason::Start));
            self.open.extend(moves.map(|entry| Timeline {
                virtual_cluster: owner.clone(),
                chain: own_name.clone(),
                switch: entry.clone(),
                origin_ms,
                recording: true,
                steps: Vec::new(),
                partitions: 0,
                samples: Vec::new(),
            }));
        }
        self.open.sort_by_key(|line| line.switch.at_ms);
        self.open.drain(..self.open.len().saturating_sub(TIMELINES));
    }
}
