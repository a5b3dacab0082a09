//! A barrier: the offsets of groups, and then the ends of all covered logs. A standby gets those offsets only after those records.
//!
//! The requests of a transaction may have passed any instance, or a former process. So the active cluster is asked, and no memory.

use super::{
    super::markers::{await_markers, last_commit},
    Standby,
};
use crate::{
    kafka::{Brokers, ByGroup, Coordinators, admin::groups::Commits},
    replication::link::Fault,
};
use pointsman_core::{
    TopicPartition,
    log::synchronous::{Job, Need},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    slice::from_ref,
    sync::Arc,
};

/// What the active cluster has had at one time.
pub(super) struct Barrier {
    offsets: Arc<ByGroup<Commits>>,
    /// The logs whose copy may be shorter.
    ends: Vec<End>,
}

struct End {
    need: Need,
    /// With an open transaction: the number before which all committed ones lie, and the producers of its log.
    open: Option<(i64, Vec<i64>)>,
}

impl Barrier {
    /// One for all these jobs.
    pub(super) async fn read(
        standby: &Standby,
        source: &mut Coordinators,
        jobs: &[&Job],
    ) -> Result<Self, Fault> {
        let committers = Vec::from_iter(jobs.iter().filter_map(|job| job.producer()));
        let is_complete = await_markers(&mut source.brokers, &committers).await?;
        let groups = match named_groups(jobs) {
            Some(groups) => groups,
            None => source.list().await?,
        };
        let offsets = standby.read_offsets(source, &groups, !is_complete).await?;
        if jobs.contains(&&Job::Everything) || standby.link.around.facts.is_some() {
            // Only another instance may know a new topic, or none if its creation has not waited.
            let (side, mut admin) = source.brokers.controller().await?;
            let mut observed = side.ask(admin.observe(None)).await?.topics;
            let known = side.cluster.topology.load();
            observed.retain(|of| {
                known.topics.get(&of.name).is_none_or(|known| known.partitions.len() < of.partitions.len())
            });
            if let Some(topic) = observed.iter().find(|of| standby.link.awaits(&of.name)) {
                return Err(side.transient(&format!("topic {} is new", topic.name)));
            }
        }
        let mut ends = Vec::new();
        for (node, logs) in standby.partitions_by_leader()? {
            ends.append(&mut read_ends(standby, &mut source.brokers, node, &logs).await?);
        }
        Ok(Self { offsets: offsets.into(), ends })
    }

    /// A commit waits for an open transaction only in a partition that its own producer writes to, or where another commit lies behind it.
    pub(super) fn needs(&self, job: &Job) -> Vec<Need> {
        let need = |End { need, open }: &End| match (job.producer(), open) {
            _ if *job == Job::Everything => need.clone(),
            (Some(id), Some((_, producers))) if producers.contains(&id) => need.clone(),
            (producer, _) => Need {
                number: open.as_ref().map_or(need.number, |open| open.0.min(need.number)),
                is_write: producer.is_some(),
                ..need.clone()
            },
        };
        self.ends.iter().map(need).collect()
    }

    /// Those that a job copies.
    pub(super) fn offsets(&self, job: &Job) -> Arc<ByGroup<Commits>> {
        let Job::Records { offsets: named, .. } = job else { return self.offsets.clone() };
        let found = named.iter().filter_map(|(group, logs)| {
            let mut commits = self.offsets.get(group)?.clone();
            commits.retain(|log, _| logs.contains(log));
            Some((group.clone(), commits))
        });
        Arc::new(found.collect())
    }
}

/// `None`: a job concerns all groups.
fn named_groups(jobs: &[&Job]) -> Option<Vec<Arc<str>>> {
    let mut groups = BTreeSet::new();
    for job in jobs {
        let Job::Records { offsets, .. } = job else { return None };
        groups.extend(offsets.keys().cloned());
    }
    Some(Vec::from_iter(groups))
}

/// Each of these topics with each producer that has written to it.
pub(super) async fn writers_of(
    brokers: &mut Brokers,
    topics: &[&Arc<str>],
) -> Result<BTreeSet<(Arc<str>, i64)>, Fault> {
    let (topology, mut led) = (brokers.side.cluster.topology.load(), BTreeMap::<i32, Vec<_>>::new());
    for topic in topics.iter().filter_map(|topic| topology.topics.get(*topic)) {
        for log in (0..).take(topic.partitions.len()).map(|index| (topic.name.clone(), index)) {
            led.entry(brokers.side.leader(&log)?).or_default().push(log);
        }
    }
    let mut found = BTreeSet::new();
    for (node, logs) in led {
        let (side, mut admin) = brokers.admin(node).await?;
        for ((topic, _), writers) in side.ask(admin.writers(&logs)).await? {
            found.extend(writers.ids.into_iter().map(|id| (topic.clone(), id)));
        }
    }
    Ok(found)
}

async fn read_ends(
    Standby { link, marks, .. }: &Standby,
    brokers: &mut Brokers,
    node: i32,
    logs: &[TopicPartition],
) -> Result<Vec<End>, Fault> {
    let (side, mut admin) = brokers.admin(node).await?;
    let (topology, found) = (side.cluster.topology.load(), side.ask(admin.ends(logs)).await?);
    if found.len() < logs.len() {
        return Err(side.transient("no leader reports the partition's offsets"));
    }
    let needs = found.into_iter().filter_map(|(log, end)| {
        let id = link.view().topics.identity(topology.topics.get(&log.0)?);
        let of = (log, id);
        if end.epoch > side.leader_epoch(&of.0) {
            // No poll has seen this election yet, and the marks are those of the former leader.
            marks.note_epoch(&of, end.epoch);
            (side.look_up)(from_ref(&of.0.0));
        }
        Some(Need { number: link.log(&of.0).open().number(end.offset), of, is_write: true })
    });
    let needs = Vec::from_iter(needs.filter(|need| marks.copied(&need.of) < need.number));
    // No open transaction holds back a journal.
    let behind = Vec::from_iter(needs.iter().filter(|_| !link.has_journal()).map(|need| need.of.0.clone()));
    let (mut writers, mut ends) = (side.ask(admin.writers(&behind)).await?, Vec::new());
    for need in needs {
        let (log, span) = (&need.of.0, *link.log(&need.of.0).open());
        let mut open = writers.remove(log).and_then(|of| Some((*of.beginnings.first()?, of.ids)));
        // The barrier may have the offsets of that commit.
        if let Some((first, _)) = open.as_mut().filter(|(_, ids)| ids.len() > 1) {
            *first = last_commit(brokers, log, *first..span.offset(need.number)).await?.unwrap_or(*first);
        }
        ends.push(End { need, open: open.map(|(offset, ids)| (span.number(offset), ids)) });
    }
    Ok(ends)
}
