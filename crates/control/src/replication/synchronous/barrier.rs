//! A barrier: the offsets of all groups, and then the ends of all covered logs. A standby gets those offsets only after those records.
//!
//! The requests of a transaction may have passed any instance, or a former process. So the active cluster is asked, and no memory.

use super::{
    Standby,
    offsets::{ByGroup, Coordinators},
};
use crate::{
    kafka::{
        Log,
        admin::{groups::Commits, offsets::END},
    },
    replication::{brokers::Brokers, link::Fault},
};
use pointsman_core::log::synchronous::{Job, Need};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::sleep;

/// What the active cluster has had at one time.
pub(super) struct Barrier {
    pub(super) offsets: Arc<ByGroup<Commits>>,
    /// The logs whose copy may be shorter.
    ends: Vec<End>,
}

struct End {
    need: Need,
    /// The number at which its first open transaction begins, and all its producers.
    open: Option<(i64, Vec<i64>)>,
}

impl Barrier {
    /// `committers`: the producers whose commits it has to include.
    pub(super) async fn read(
        standby: &Standby,
        source: &mut Coordinators,
        committers: &[i64],
        is_joining: bool,
    ) -> Result<Self, Fault> {
        let is_complete = await_markers(&mut source.brokers, committers).await?;
        let groups = source.list().await?;
        let mut offsets = source.read(&groups, !is_complete).await?;
        offsets.values_mut().for_each(|commits| commits.retain(|(topic, _), _| standby.link.covers(topic)));
        if is_joining || standby.link.around.journal.is_some() {
            // Only another instance may know a new topic, or none if its creation has not waited.
            let (side, mut admin) = source.brokers.controller().await?;
            let mut observed = side.ask(admin.observe(None)).await?.topics;
            let known = side.cluster.topology.load();
            observed.retain(|of| {
                known.topics.get(&of.name).is_none_or(|known| known.partitions.len() < of.partitions.len())
            });
            if let Some(topic) = observed.iter().find(|of| standby.link.covers(&of.name)) {
                return Err(side.transient(&format!("topic {} is new", topic.name)));
            }
        }
        let (mut led, mut ends) = (BTreeMap::<i32, Vec<Log>>::new(), Vec::new());
        for log in standby.partitions() {
            led.entry(standby.link.source.leader(&log)?).or_default().push(log);
        }
        for (node, logs) in led {
            ends.append(&mut read_ends(standby, &mut source.brokers, node, &logs).await?);
        }
        Ok(Self { offsets: offsets.into(), ends })
    }

    /// A commit waits for an open transaction only in a partition that its own producer writes to.
    pub(super) fn needs(&self, job: &Job) -> Vec<Need> {
        let need = |End { need, open }: &End| match (job, open) {
            (Job::Transaction(id), Some((_, producers))) if producers.contains(id) => need.clone(),
            (Job::Everything, _) | (Job::Transaction(_), None) => need.clone(),
            _ => Need {
                number: open.as_ref().map_or(need.number, |open| open.0.min(need.number)),
                is_write: false,
                ..need.clone()
            },
        };
        self.ends.iter().map(need).collect()
    }
}

/// A coordinator answers a commit before it writes the markers. Returns false if none says when that is done.
async fn await_markers(brokers: &mut Brokers, committers: &[i64]) -> Result<bool, Fault> {
    let mut unknown = committers.to_vec();
    for node in brokers.side.nodes() {
        let mut pause = Duration::from_millis(1);
        while !unknown.is_empty() {
            let (side, mut admin) = brokers.admin(node).await?;
            if !admin.lists_transactions() {
                return Ok(false);
            }
            let listed = side.ask(admin.committing(&unknown)).await?;
            unknown.retain(|id| listed.get(id) != Some(&false));
            if !unknown.iter().any(|id| listed.contains_key(id)) {
                break;
            }
            sleep(pause).await;
            pause += pause / 2;
        }
    }
    Ok(unknown.is_empty())
}

async fn read_ends(
    Standby { link, marks, .. }: &Standby,
    brokers: &mut Brokers,
    node: i32,
    logs: &[Log],
) -> Result<Vec<End>, Fault> {
    let (side, mut admin) = brokers.admin(node).await?;
    let (topology, mut found) = (side.cluster.topology.load(), side.ask(admin.poll(logs, END)).await?.found);
    if found.len() < logs.len() {
        return Err(side.transient("no leader reports the partition's offsets"));
    }
    found.sort_unstable();
    let needs = found.into_iter().filter_map(|(at, end)| {
        let of = (logs[at].clone(), topology.topics.get(&logs[at].0)?.id);
        Some(Need { number: link.log(&of.0).open().number(end), of, is_write: true })
    });
    let needs = Vec::from_iter(needs.filter(|need| marks.copied(&need.of) < need.number));
    let behind = Vec::from_iter(needs.iter().map(|need| need.of.0.clone()));
    let mut open = side.ask(admin.open_transactions(&behind)).await?;
    let end = |need: Need| {
        let open =
            open.remove(&need.of.0).map(|(first, ids)| (link.log(&need.of.0).open().number(first), ids));
        End { need, open }
    };
    Ok(needs.into_iter().map(end).collect())
}
