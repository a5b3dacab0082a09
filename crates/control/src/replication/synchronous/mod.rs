//! `replication: synchronous`: the tasks of a copier that answers wait for (`docs/decisions/0043-synchronous-replication.md`).
//!
//! Records take the same lanes as ever, which raise the marks.
//!
//! | file | task |
//! | --- | --- |
//! | `watch.rs` | raises the marks of partitions that another instance copies |
//! | `errands.rs` | copies offsets for commits. `barrier.rs` finds what a transaction needs |
//! | `notes.rs` | serves the answers that wait for a note in the [journal](super::journal) |
//! | `adoption.rs` | notes the transactions that began before answers waited |
//! | `exceptions.rs` | takes single topics out of sync, and back in |
//! | `membership.rs` | asks the reconcile loop to take the standby in, or to go on without it |

mod adoption;
mod barrier;
mod errands;
mod exceptions;
mod membership;
mod notes;
mod watch;

use super::{
    link::{Fault, Link, Overdue, Vote},
    markers,
};
use crate::kafka::{ByGroup, Coordinators, admin::groups::Commits};

use pointsman_core::{
    TopicPartition,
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
/// A barrier of all groups and partitions takes one more timeout for each so many partitions.
const PARTITIONS_PER_TIMEOUT: usize = 10_000;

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
    tasks.spawn(watch::run(standby.clone()));
    for kind in [errands::Kind::Commits, errands::Kind::Records, errands::Kind::AllGroups] {
        tasks.spawn(errands::run(standby.clone(), kind));
    }
    if link.has_journal() {
        tasks.spawn(notes::run(standby.clone()));
    }
    tasks.spawn(exceptions::run(standby.clone()));
    tasks.spawn(membership::join(standby.clone()));
    tasks.spawn(membership::time_waits(standby));
}

/// Polls the standby until it has reported the end of each covered copy. A resent batch is recognised only before that end.
pub(super) async fn complete_ends(link: &Link, ends: &mut LogOffsets) {
    let mut missing =
        Vec::from_iter(super::ends::lacking(&link.partitions(), ends).into_iter().map(|of| of.0));
    missing.retain(|log| link.awaits(&log.0) && link.whole_place(log).is_some());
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
        self.link.view().synchronous.as_ref().unwrap_or(&self.first).clone()
    }

    fn timeout(&self) -> Duration {
        self.present().copy.synchronous.timeout
    }

    /// The partitions of the copy, in units of [`PARTITIONS_PER_TIMEOUT`].
    fn size(&self) -> u32 {
        u32::try_from(self.link.partitions().len() / PARTITIONS_PER_TIMEOUT).unwrap_or(0)
    }

    /// The time to read a barrier.
    fn patience(&self) -> Duration {
        self.timeout() * (1 + self.size())
    }

    fn partitions_by_leader(&self) -> Result<BTreeMap<i32, Vec<TopicPartition>>, Fault> {
        let mut led = BTreeMap::<i32, Vec<TopicPartition>>::new();
        for log in self.link.watched_partitions() {
            led.entry(self.link.source.leader(&log)?).or_default().push(log);
        }
        Ok(led)
    }

    /// The offsets of these groups for the covered topics. Afterwards the transactions that have committed them have all their markers.
    async fn read_offsets(
        &self,
        source: &mut Coordinators,
        groups: &[Arc<str>],
        only_stable: bool,
    ) -> Result<ByGroup<Commits>, Fault> {
        let mut offsets = source.read(groups, only_stable).await?;
        offsets.values_mut().for_each(|commits| commits.retain(|log, _| self.link.awaits_commits(log)));
        offsets.retain(|_, commits| !commits.is_empty());
        if !offsets.is_empty() {
            markers::await_all_markers(&mut source.brokers).await?;
        }
        Ok(offsets)
    }

    /// Whether its topic is still the same, and on this chain.
    fn is_current(&self, ((topic, _), id): &PartitionId) -> bool {
        let view = self.link.view();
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
        self.link.vote(vote);
    }

    /// For a wait that unavailable partitions of the active cluster can cause too.
    fn complain_unless_rescued(&self, overdue: Overdue) {
        if !self.link.view().expects_rescue {
            self.link.complain(overdue);
        }
    }
}

/// Waits for a condition that registers the task's waker.
async fn until(mut is_met: impl FnMut(&Waker) -> bool) {
    poll_fn(|cx| if is_met(cx.waker()) { Poll::Ready(()) } else { Poll::Pending }).await;
}
