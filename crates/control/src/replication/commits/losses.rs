//! Tells commits that a coordinator has lost from deleted ones. Both leave no entry, but a loss needs an election, and cuts the coordinator's log.

use crate::{
    kafka::{
        Brokers,
        admin::offsets::{End, Epochs},
    },
    replication::link::{Fault, Side},
};
use pointsman_core::{
    TopicPartition,
    cluster::{
        complaints::{GROUP_LOG, coordinator_partition},
        topology::Topology,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    slice::from_ref,
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// A silent broker delays the next round by no more than this.
const PATIENCE: Duration = Duration::from_millis(500);

/// The active cluster after a round. The commits of that round lie before these ends.
#[derive(Default)]
pub(super) struct Reading {
    topology: Arc<Topology>,
    /// Of the coordinators' logs.
    ends: BTreeMap<TopicPartition, End>,
}

/// For each group, the last reading at which it had lost nothing. They outlast an outage of the cluster.
pub(super) struct Readings {
    brokers: Brokers,
    groups: BTreeMap<Box<str>, Arc<Reading>>,
    last: Arc<Reading>,
    /// The last one before the last list of all groups. It stands for the groups that have begun since.
    listed: Arc<Reading>,
}

/// What has become of a coordinator's log since a reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Since {
    /// It has the same leader epoch, or nothing is known.
    Intact,
    /// It has all that it had then, and may have lost newer commits.
    Elected,
    Cut,
}

impl Readings {
    pub(super) fn new(active: &Side) -> Self {
        let (groups, last, listed) = Default::default();
        Self { brokers: Brokers::new(active), groups, last, listed }
    }

    pub(super) fn of(&self, group: &str) -> Arc<Reading> {
        self.groups.get(group).filter(|reading| !reading.ends.is_empty()).unwrap_or(&self.listed).clone()
    }

    /// `all`: the groups of both clusters.
    pub(super) fn note_list(&mut self, all: &BTreeSet<Box<str>>) {
        self.groups = all.iter().map(|group| (group.clone(), self.of(group))).collect();
        self.listed = self.last.clone();
    }

    /// Reads the ends after a round. `whole`: the groups that had lost nothing in it. Returns whether there was an election.
    pub(super) async fn renew(&mut self, whole: Vec<Box<str>>) -> bool {
        let topology = self.brokers.side.cluster.topology.load();
        if whole.is_empty() && topology.topics.get(GROUP_LOG) == self.last.topology.topics.get(GROUP_LOG) {
            return false;
        }
        // An end that cannot be read now stays as it was.
        let mut ends = self.last.ends.clone();
        if timeout(PATIENCE, self.read_ends(&topology, &mut ends)).await.is_err() {
            self.brokers.close();
        }
        let before = std::mem::replace(&mut self.last, Arc::new(Reading { topology, ends }));
        if self.listed.ends.is_empty() {
            self.listed = self.last.clone();
        }
        for group in whole {
            // An election between its turn and this reading would go unnoticed.
            let [before, now] = [&before, &self.last].map(|of| of.end(&group).map(|(_, end)| end.epoch));
            if now.is_some() && before.is_none_or(|before| Some(before) == now) {
                self.groups.insert(group, self.last.clone());
            }
        }
        before.ends.iter().any(|(log, end)| self.last.ends[log].epoch != end.epoch)
    }

    async fn read_ends(&mut self, topology: &Topology, ends: &mut BTreeMap<TopicPartition, End>) {
        let mut led = BTreeMap::<i32, Vec<TopicPartition>>::new();
        for (index, partition) in
            topology.topics.get(GROUP_LOG).into_iter().flat_map(|log| (0..).zip(&log.partitions))
        {
            led.entry(partition.leader).or_default().push((GROUP_LOG.into(), index));
        }
        for (node, logs) in led.range(0..) {
            if let Ok((side, mut admin)) = self.brokers.admin(*node).await {
                ends.extend(side.ask(admin.ends(logs)).await.unwrap_or_default());
            }
        }
    }
}

impl Reading {
    fn end(&self, group: &str) -> Option<(&TopicPartition, &End)> {
        let index = coordinator_partition(group, self.topology.topics.get(GROUP_LOG)?.partitions.len())?;
        self.ends.get_key_value(&(GROUP_LOG.into(), index))
    }

    /// Asks the group's coordinator.
    pub(super) async fn since(&self, brokers: &mut Brokers, group: &str) -> Result<Since, Fault> {
        let Some((log, then)) = self.end(group).filter(|(_, then)| then.epoch >= 0) else {
            return Ok(Since::Intact);
        };
        Ok(match end_of_epoch(brokers, log, then.epoch).await? {
            (_, None) => Since::Intact,
            (_, Some(end)) if end < then.offset => Since::Cut,
            _ => Since::Elected,
        })
    }

    /// The offset up to which a log still has the records that it had at this reading. It may have been cut together with the commits.
    pub(super) async fn kept(&self, brokers: &mut Brokers, log: &TopicPartition) -> Result<i64, Fault> {
        let (topic, index) = log;
        let then = || self.topology.topics.get(topic)?.partitions.get(usize::try_from(*index).ok()?);
        let (end, cut) = end_of_epoch(brokers, log, then().map_or(0, |then| then.epoch.max(0))).await?;
        Ok(cut.unwrap_or(end))
    }
}

/// The end of a log, and where this epoch ends if it has a later one.
async fn end_of_epoch(
    brokers: &mut Brokers,
    log: &TopicPartition,
    wanted: i32,
) -> Result<(i64, Option<i64>), Fault> {
    let (side, mut admin) = brokers.leader(log).await?;
    let end = side.part(side.ask(admin.ends(from_ref(log))).await?.remove(log).map(Ok))?;
    if end.epoch <= wanted {
        return Ok((end.offset, None));
    }
    let asked = [(log.clone(), Epochs { wanted, current: end.epoch })];
    let found = side.part(side.ask(admin.epoch_ends(&asked)).await?.remove(log))?;
    Ok((end.offset, Some(found).filter(|found| *found >= 0)))
}
