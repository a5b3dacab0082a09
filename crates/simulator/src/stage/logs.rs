//! What the simulator reads from the brokers and does to them, past Pointsman.

use super::{PATIENCE, Stage};
use crate::{applications::id_in, change::TAIL, sys};
use pointsman_core::log::{
    copy::{Fetched, FetchedBatch, Run},
    journal::Parts,
};
use pointsman_sandbox::{Action, Cluster, Injected, client::batch::decode};
use pointsman_wire::{ApiKey, BatchHeader};
use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::watch::Sender, time::sleep};
use tokio_util::sync::CancellationToken;

const COMPACTION_INTERVAL: Duration = Duration::from_secs(3);
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(1);

/// The delayed writes of a day, as the cleaners meet them.
#[derive(Default)]
pub(crate) struct Strays {
    /// Until when the last one lies in the active segment of its log, which Kafka's cleaner does not read. `None`: there has been none.
    pub(crate) uncleaned_until: Option<Duration>,
    /// See [`pointsman_testkit::judge::Topic::supplanted`].
    pub(crate) supplanted: BTreeMap<String, Duration>,
}

impl Stage {
    pub(crate) fn cluster(&self, name: &str) -> &Arc<Cluster> {
        &self.clusters[name]
    }

    /// The ids of a topic's records on a cluster.
    pub(crate) fn held(&self, cluster: &str, topic: &str) -> HashSet<String> {
        ids(&self.clusters[cluster], &self.real(topic))
    }

    /// Those of them that it has from idempotent producers, and not from the copier.
    pub(crate) fn produced(&self, cluster: &str, topic: &str) -> HashSet<String> {
        let is_original =
            |header: &BatchHeader| header.producer_id >= 0 && !Run::is_of_copier(header.producer_id);
        ids_of_batches(&self.clusters[cluster], &self.real(topic), is_original).into_iter().collect()
    }

    /// The ids of a topic's records that are on more than one cluster. The original of a delivered record is no copy of that.
    ///
    /// In a chain of three, all running clusters need the record.
    pub(crate) fn copied(&self, topic: &str) -> HashSet<String> {
        if self.setup.has_three() {
            return self.common(topic, &self.live(0));
        }
        let (name, mut seen) = (self.real(topic), HashSet::new());
        let written = |is_meant: fn(&BatchHeader) -> bool| -> HashSet<String> {
            self.clusters.values().flat_map(|cluster| ids_of_batches(cluster, &name, is_meant)).collect()
        };
        let only_delivered = &written(|header| Run::is_of_copier(header.producer_id))
            - &written(|header| Run::of(header).is_some());
        // On sites a cluster can be cut off for long with the open original of a replayed transaction, which is no copy either.
        let held = if self.setup.sites.is_some() { committed_ids } else { ids };
        let all =
            self.clusters.values().flat_map(|cluster| &held(cluster, &name) - &misplaced(cluster, &name));
        all.filter(|id| !seen.insert(id.clone()) && !only_delivered.contains(id)).collect()
    }

    /// The ids of a topic's records that each of these clusters has. The original of a delivered record does not count.
    pub(crate) fn common(&self, topic: &str, names: &[&str]) -> HashSet<String> {
        let (topic, clusters) =
            (self.real(topic), Vec::from_iter(names.iter().map(|name| &self.clusters[name])));
        let is_delivery =
            |header: &BatchHeader| Run::is_of_copier(header.producer_id) && Run::of(header).is_none();
        let delivered: HashSet<String> =
            self.clusters.values().flat_map(|cluster| ids_of_batches(cluster, &topic, is_delivery)).collect();
        let held = clusters.into_iter().map(|cluster| {
            let mut held = &ids(cluster, &topic) - &delivered;
            held.extend(ids_of_batches(cluster, &topic, |header| Run::is_of_copier(header.producer_id)));
            held
        });
        held.reduce(|one, other| &one & &other).unwrap_or_default()
    }

    /// Runs until somebody fetches records of one of these topics from a cluster, or for `limit`.
    pub(crate) fn await_fetch(&mut self, cluster: &str, topics: &[&str], limit: Duration) {
        let (cluster, names) =
            (self.clusters[cluster].clone(), Vec::from_iter(topics.iter().map(|of| self.real(of))));
        let count = || names.iter().map(|name| cluster.fetches(name)).sum::<usize>();
        let (before, deadline) = (count(), sys::now() + limit);
        while count() == before && sys::now() < deadline {
            self.machine.run_for(self.setup.latency.max(Duration::from_millis(1)));
        }
    }

    pub(crate) fn refuse_produces(&self, cluster: &str, topic: Option<&str>) {
        self.clusters[cluster].refuse_produces(topic);
    }

    pub(crate) fn refuse_for(&mut self, name: &str, topic: &str, time: Duration) {
        let cluster = self.clusters[name].clone();
        cluster.refuse_produces(Some(&self.real(topic)));
        self.machine.spawn(name, async move {
            sleep(time).await;
            cluster.refuse_produces(None);
        });
    }

    /// Runs until a cluster has answered one more Produce. It takes the requests behind that one.
    pub(crate) fn accept_after_next_refusal(&mut self, name: &str) {
        let (cluster, answered) = (self.clusters[name].clone(), CancellationToken::new());
        let mut waiting = self.machine.spawn(name, answered.clone().cancelled_owned());
        let action = Action::Alter(Arc::new(move |_| {
            cluster.refuse_produces(None);
            answered.cancel();
        }));
        self.inject(name, Injected { api: ApiKey::PRODUCE.0, broker: None, times: 1, action });
        self.machine.finish(&mut waiting, PATIENCE);
    }

    pub(crate) fn inject(&self, cluster: &str, injected: Injected) {
        self.clusters[cluster].inject(injected);
    }

    /// The name of a topic on the clusters.
    pub(crate) fn real(&self, topic: &str) -> String {
        format!("{}{topic}", self.setup.prefix)
    }

    /// Lets a cluster compact a table every few seconds. With the world, its own settings decide that.
    pub(super) fn start_cleaner(&mut self, cluster: &str, table: &str) {
        if self.setup.has_world {
            return;
        }
        let (interval, expires) = (self.setup.scaled(COMPACTION_INTERVAL), self.setup.expires_tombstones());
        let times = (interval, self.strays.clone());
        self.machine
            .spawn(cluster, compact(self.clusters[cluster].clone(), self.real(table), times, expires));
    }
}

pub(crate) fn ids(cluster: &Cluster, topic: &str) -> HashSet<String> {
    id_list(cluster, topic).into_iter().collect()
}

/// The records that a cluster has only in a batch of the copier at a wrong offset. They have to be copied again.
fn misplaced(cluster: &Cluster, topic: &str) -> HashSet<String> {
    fn is_misplaced(header: &BatchHeader) -> bool {
        Run::of(header).is_some_and(|(_, meant)| meant != header.base_offset)
    }
    let others = HashSet::from_iter(ids_of_batches(cluster, topic, |header| !is_misplaced(header)));
    &HashSet::from_iter(ids_of_batches(cluster, topic, is_misplaced)) - &others
}

/// The id of each record in each replica.
pub(crate) fn id_list(cluster: &Cluster, topic: &str) -> Vec<String> {
    ids_of_batches(cluster, topic, |_| true)
}

fn ids_of_batches(cluster: &Cluster, topic: &str, is_meant: fn(&BatchHeader) -> bool) -> Vec<String> {
    let mut ids = Vec::new();
    for (start, records) in cluster.batches(topic) {
        let fetched = Fetched { records, ..Fetched::default() };
        for batch in fetched
            .batches()
            .expect("sound batches")
            .iter()
            .filter(|batch| batch.is_committed && is_meant(&batch.header))
        {
            ids.extend(ids_from(batch, start));
        }
    }
    ids
}

/// The ids of a topic's records in a cluster's journal, from which a failover would write them.
pub(crate) fn journaled_ids(cluster: &Cluster, topic: &str) -> Vec<String> {
    let logs = cluster.batches("__pointsman-main-journal").into_iter();
    let records = logs.flat_map(|(start, batches)| decode(&batches, start).expect("sound records").records);
    let parts = records.filter_map(|stored| Parts::decode(stored.record.value?)).flat_map(|parts| parts.0);
    let mut ids = Vec::new();
    for (_, records) in parts.filter(|((name, _), _)| **name == *topic) {
        let fetched = Fetched { records, ..Fetched::default() };
        let batches = fetched.batches().expect("sound batches");
        ids.extend(batches.iter().filter(|batch| batch.is_committed).flat_map(|batch| ids_from(batch, 0)));
    }
    ids
}

/// The ids of the records in transactions without a marker.
pub(crate) fn undecided_ids(cluster: &Cluster, topic: &str) -> HashSet<String> {
    let mut ids = HashSet::new();
    for (start, records) in cluster.batches(topic) {
        let (fetched, mut decided) = (Fetched { records, ..Fetched::default() }, HashSet::new());
        for batch in fetched.batches().expect("sound batches").iter().rev() {
            if batch.header.is_control() {
                decided.insert(batch.header.producer_id);
            } else if batch.header.is_transactional() && !decided.contains(&batch.header.producer_id) {
                ids.extend(ids_from(batch, start));
            }
        }
    }
    ids
}

/// The ids of a topic's records, without those of open and aborted transactions.
pub(crate) fn committed_ids(cluster: &Cluster, topic: &str) -> HashSet<String> {
    let mut ids = HashSet::new();
    for (start, records) in cluster.batches(topic) {
        let (fetched, mut committing) = (Fetched { records, ..Fetched::default() }, HashSet::new());
        for batch in fetched.batches().expect("sound batches").iter().rev() {
            let producer = batch.header.producer_id;
            if batch.is_commit_marker() {
                committing.insert(producer);
            } else if batch.header.is_control() {
                committing.remove(&producer);
            } else if !batch.header.is_transactional() || committing.contains(&producer) {
                ids.extend(ids_from(batch, start));
            }
        }
    }
    ids
}

/// A log can begin amid a batch.
fn ids_from(batch: &FetchedBatch<'_>, start: i64) -> Vec<String> {
    let mut ids = Vec::new();
    let read = batch.each(|record| {
        ids.extend(id_in(record.content).filter(|_| record.offset >= start));
        Ok(())
    });
    read.expect("sound records");
    ids
}

/// Kafka counts a tombstone's time from the first run that finds it. So one that has waited in its producer is not gone sooner.
async fn compact(
    cluster: Arc<Cluster>,
    topic: String,
    (interval, strays): (Duration, Sender<Strays>),
    expires: bool,
) {
    let mut runs = Vec::new();
    loop {
        sleep(interval).await;
        let uncleaned_until = strays.borrow().uncleaned_until;
        if Some(sys::now()) < uncleaned_until {
            continue;
        }
        let copies = uncleaned_until.map(|_| copied_ids(&cluster, &topic));
        let kept_ms = cluster.tombstones_ms(&topic).filter(|_| expires);
        let horizon = kept_ms.map_or(i64::MIN, |kept_ms| sys::clock::true_ms() - kept_ms);
        runs.push((sys::clock::true_ms(), cluster.ends(&topic)));
        let found = runs.iter().rfind(|(at_ms, _)| *at_ms <= horizon).map(|(_, ends)| ends);
        cluster.compact_within(&topic, horizon, |index| {
            found.and_then(|ends| ends.get(&index).copied()).unwrap_or(0)
        });
        if let Some(copies) = copies {
            let removed = &copies - &copied_ids(&cluster, &topic);
            let plain = ids_of_batches(&cluster, &topic, |header| header.producer_id < 0);
            let supplanted = plain.into_iter().filter(|id| removed.contains(id)).map(|id| (id, sys::now()));
            strays.send_modify(|strays| strays.supplanted.extend(supplanted));
        }
    }
}

/// The ids of the records that a copier has written.
fn copied_ids(cluster: &Cluster, topic: &str) -> HashSet<String> {
    ids_of_batches(cluster, topic, |header| Run::is_of_copier(header.producer_id)).into_iter().collect()
}

/// Runs retention and compaction by a cluster's own settings. What expires while it is down is gone when it returns.
pub(super) async fn clean_up(cluster: Arc<Cluster>) {
    loop {
        sleep(CLEAN_UP_INTERVAL).await;
        let now_ms = sys::clock::true_ms();
        cluster.expire(now_ms);
        cluster.clean(now_ms, TAIL);
    }
}
