//! `replication: synchronous`: the tasks of a copier that answers wait for (`docs/decisions/0043-synchronous-replication.md`).
//!
//! Records take the same lanes as ever, which raise the marks.
//!
//! | file | task |
//! | --- | --- |
//! | `watch.rs` | raises the marks of partitions that another instance copies |
//! | `errands.rs` | copies offsets for commits. `barrier.rs` finds what a transaction needs, and `offsets.rs` asks the coordinators |
//! | `staging.rs` | reads whole transactions before a lane copies them, and `completion.rs` writes their rest at a failover |
//! | `journal/` | takes the place of those two with `copy.synchronous.journal` |
//! | `membership.rs` | asks the reconcile loop to take the standby in, or to go on without it |

mod barrier;
mod completion;
mod errands;
pub(super) mod journal;
mod markers;
mod membership;
mod offsets;
mod staging;
mod watch;

pub(super) use completion::complete_transactions;
pub(super) use staging::Staging;

use super::link::{Fault, Link, Request, Vote};
use crate::kafka::{Log, admin::groups::Commits};
use offsets::{ByGroup, Coordinators};
use pointsman_core::{
    cluster::LogOffsets,
    log::synchronous::{Marks, PartitionId, Synchronous},
};
use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

/// Time between two further polls of the ends at a switch.
const ENDS_PAUSE: Duration = Duration::from_millis(20);

/// What these tasks share.
#[derive(Clone)]
struct Standby {
    link: Arc<Link>,
    marks: Arc<Marks>,
    /// As it was at the start. Another term or scope gets another copier.
    first: Arc<Synchronous>,
}

pub(super) fn start(link: &Arc<Link>) {
    let (Some(standby), tasks) = (Standby::of(link), &link.around.tasks) else { return };
    tasks.spawn(Box::pin(watch::run(standby.clone())));
    tasks.spawn(Box::pin(errands::run(standby.clone(), errands::Kind::Commits)));
    tasks.spawn(Box::pin(errands::run(standby.clone(), errands::Kind::Barriers)));
    if link.has_journal() {
        journal::start(&standby);
    }
    tasks.spawn(Box::pin(membership::join(standby.clone())));
    tasks.spawn(Box::pin(membership::time_waits(standby)));
}

/// Polls the standby until it has reported the end of each covered copy. A resent batch is recognised only before that end.
pub(super) async fn complete_ends(link: &Link, ends: &mut LogOffsets) {
    let mut missing =
        Vec::from_iter(super::ends::lacking(&link.partitions(), ends).into_iter().map(|of| of.0));
    missing.retain(|log| link.covers(&log.0) && link.whole_place(log).is_some());
    while !missing.is_empty() {
        (link.target.look_up)(&[]);
        tokio::time::sleep(ENDS_PAUSE).await;
        let found = link.target.asker.present_ends().await;
        missing.retain(|(topic, index)| {
            found.get(topic, *index).inspect(|end| ends.set(topic, *index, *end)).is_none()
        });
    }
}

impl Standby {
    fn of(link: &Arc<Link>) -> Option<Self> {
        link.synchronous.clone().map(|(first, marks)| Self { link: link.clone(), marks, first })
    }

    fn present(&self) -> Arc<Synchronous> {
        self.link.around.view.borrow().synchronous.as_ref().unwrap_or(&self.first).clone()
    }

    fn timeout(&self) -> Duration {
        self.present().copy.synchronous.timeout
    }

    /// The covered partitions of the active cluster, in order.
    fn partitions(&self) -> Vec<Log> {
        let (view, topology) = (self.link.view(), self.link.source.cluster.topology.load());
        let covered = topology.topics.values().filter(|of| {
            self.link.covers(&of.name) && (view.wants)(&of.name) && !view.logs.has_left(&of.name)
        });
        let mut all = Vec::from_iter(
            covered.flat_map(|of| (0..).take(of.partitions.len()).map(|index| (of.name.clone(), index))),
        );
        all.sort();
        all
    }

    fn partitions_by_leader(&self) -> Result<BTreeMap<i32, Vec<Log>>, Fault> {
        let mut led = BTreeMap::<i32, Vec<Log>>::new();
        for log in self.partitions() {
            led.entry(self.link.source.leader(&log)?).or_default().push(log);
        }
        Ok(led)
    }

    /// The offsets of all groups for the covered topics. Afterwards the transactions that have committed them have all their markers.
    async fn read_offsets(
        &self,
        source: &mut Coordinators,
        only_stable: bool,
    ) -> Result<ByGroup<Commits>, Fault> {
        let groups = source.list().await?;
        let mut offsets = source.read(&groups, only_stable).await?;
        offsets.values_mut().for_each(|commits| commits.retain(|(topic, _), _| self.link.covers(topic)));
        offsets.retain(|_, commits| !commits.is_empty());
        if !offsets.is_empty() {
            markers::await_all_markers(&mut source.brokers).await?;
        }
        Ok(offsets)
    }

    /// Whether its topic is still the same, and on this chain.
    fn is_current(&self, ((topic, _), id): &PartitionId) -> bool {
        let view = self.link.around.view.borrow();
        self.link
            .source
            .cluster
            .topology
            .load()
            .topics
            .get(topic)
            .is_some_and(|of| view.topics.identity(of) == *id)
            && !view.logs.has_left(topic)
    }

    fn vote(&self, vote: Vote) {
        (self.link.around.ask)(Request::Vote(self.first.term, self.link.target.id, vote));
    }
}

/// Waits for a condition that registers the task's waker.
async fn until(mut is_met: impl FnMut(&Waker) -> bool) {
    poll_fn(|cx| if is_met(cx.waker()) { Poll::Ready(()) } else { Poll::Pending }).await;
}

fn words((Fault::Transient(why) | Fault::Lasting(why)): Fault) -> String {
    why
}
