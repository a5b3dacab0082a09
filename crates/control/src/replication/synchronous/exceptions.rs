//! Takes topics without a usable copy out of sync before answers wait for them in vain, and takes them back in.

use super::{Standby, membership::Source, until};
use crate::replication::link::{Link, Vote};
use pointsman_core::{
    Now, TopicPartition,
    log::{
        standby::Flaw,
        synchronous::{Job, TopicInput},
    },
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::timeout};

/// For so long a standby that wants to join waits for its slowest topics. In a large copy they also wait for their turn, so it grows with that.
const JOIN_PATIENCE: Duration = Duration::from_secs(30);
/// For so long the copy of an excepted topic has to be well. Each attempt in vain delays its clients.
const TRIAL: Duration = Duration::from_secs(3);

impl Link {
    /// Whether answers about a synchronous topic leave without the standby.
    pub(in crate::replication) fn is_excepted(&self, topic: &str) -> bool {
        self.view().synchronous.as_ref().is_some_and(|present| present.is_excepted(topic))
    }

    /// Whether they do, or have done since it last caught up.
    pub(in crate::replication) fn is_unprotected(&self, topic: &str) -> bool {
        self.view().synchronous.as_ref().is_some_and(|present| present.unprotected.contains_key(topic))
    }

    /// Whether a topic is synchronous, and not excepted.
    pub(in crate::replication) fn awaits(&self, topic: &str) -> bool {
        self.covers(topic) && !self.is_excepted(topic)
    }

    /// Whether commits of a partition wait for the standby. A stamp has the position however slow the copy is, so those of an excepted
    /// topic do too. A stopped copy may mean that the standby refuses them.
    pub(in crate::replication) fn awaits_commits(&self, log: &TopicPartition) -> bool {
        let is_running = || self.partitions().get(log).is_some_and(|partition| partition.need().is_none());
        let has_copy = || self.whole_place(log).is_some() && self.topic_ids(&log.0).is_some() && is_running();
        self.covers(&log.0) && (!self.is_excepted(&log.0) || has_copy())
    }
}

/// On the leader, after each measurement of the copy.
pub(super) async fn run(standby: Standby) {
    let (link, mut measurements) = (&standby.link, standby.link.progress.subscribe());
    // Since when each topic has had a flaw, and each unprotected one none.
    let (mut flawed, mut well) = (BTreeMap::new(), BTreeMap::new());
    while measurements.changed().await.is_ok() {
        let (copies, view, now) = (measurements.borrow().topics.clone(), link.view(), link.now());
        if !view.share.leads || !link.is_up() || view.expects_rescue {
            (flawed, well) = Default::default();
            continue;
        }
        let found = copies.iter().filter(|copy| copy.flaw > Some(Flaw::Commits) && link.covers(&copy.topic));
        keep(&mut flawed, found.map(|copy| &copy.topic), now);
        let (present, mut sound) = (standby.present(), Vec::new());
        for topic in present.unprotected.keys() {
            let only_lags = || copies.iter().any(|copy| copy.topic == *topic && copy.flaw == Some(Flaw::Lag));
            let may_wait = present.topic_trial_skips_transactions();
            if !flawed.contains_key(topic) || (may_wait && only_lags() && standby.has_stable(topic).await) {
                sound.push(topic);
            }
        }
        keep(&mut well, sound.into_iter(), now);
        // While the active cluster is silent no copy can begin, and a failover needs each topic that is in sync.
        let answered = link.source.cluster.ends.polled().filter(|_| link.is_awaited()).unwrap_or(now);
        let due = flawed.iter().filter(|(topic, _)| link.awaits(topic));
        let behind = BTreeMap::from_iter(due.filter_map(|(topic, since)| {
            Some((topic.clone(), standby.lack(topic, answered.saturating_sub(*since))?))
        }));
        if !behind.is_empty() {
            standby.vote(Vote::TopicsBehind(behind));
        }
        let ripe =
            Vec::from_iter(well.extract_if(.., |_, since| now >= *since + TRIAL).map(|(topic, _)| topic));
        if !ripe.is_empty() && link.is_in_sync() {
            standby.include(ripe).await;
        }
    }
}

fn keep<'a>(since: &mut BTreeMap<Arc<str>, Now>, topics: impl Iterator<Item = &'a Arc<str>>, now: Now) {
    *since = topics.map(|topic| (topic.clone(), since.get(topic).copied().unwrap_or(now))).collect();
}

impl Standby {
    /// Why no answer should wait for a topic that has had a flaw for so long. A copy that is only slow gets its `timeout`.
    fn lack(&self, topic: &Arc<str>, age: Duration) -> Option<String> {
        let link = &self.link;
        let all = (topic.clone(), 0)..(topic.clone(), i32::MAX);
        let faults = Vec::from_iter(
            link.partitions()
                .range(all)
                .map(|(log, known)| (log.clone(), known.fault.clone(), known.memory.lag)),
        );
        let lacking = faults.into_iter().find(|(log, fault, lag)| match fault {
            Some(fault) if fault.is_lasting() => true,
            _ if link.is_awaited() => age >= self.timeout() / 2 && link.whole_place(log).is_none(),
            _ => {
                age >= JOIN_PATIENCE * (1 + self.size())
                    && (fault.is_some() || *lag >= self.timeout() || link.whole_place(log).is_none())
            }
        });
        lacking.map(|(log, ..)| self.reason(&log, "its copy has not caught up"))
    }

    /// Whether the copy of a topic lacks only what open transactions hold back.
    async fn has_stable(&self, topic: &Arc<str>) -> bool {
        let (link, all) = (&self.link, (topic.clone(), 0)..(topic.clone(), i32::MAX));
        let ends = Option::<Vec<_>>::from_iter(link.partitions().range(all).map(|(log, known)| {
            Some((log.clone(), link.whole_place(log)?.number(link.end_of_copy(log, Some(known))?)))
        }));
        let Some(ends) = ends else { return false };
        let sources = self.ask_sources(ends.clone()).await;
        ends.iter()
            .all(|(log, end)| matches!(sources.get(log), Some(Source::Stable(stable)) if stable <= end))
    }

    /// All instances wait for these topics again, and then each standby gets what they have answered before.
    async fn include(&self, topics: Vec<Arc<str>>) {
        let step = |input| {
            let (reply, confirmed) = oneshot::channel();
            self.vote(Vote::Topics(topics.clone(), input, reply));
            confirmed
        };
        let Ok(generation) = step(TopicInput::Await).await else { return };
        let errands = Vec::from_iter(self.present().awaited_marks().map(|marks| marks.ask(Job::Everything)));
        match timeout(
            self.patience(),
            until(|waker| errands.iter().all(|errand| errand.is_done(Some(waker)))),
        )
        .await
        {
            Ok(()) => drop(step(TopicInput::CaughtUp(generation)).await),
            Err(_) => self.vote(Vote::TopicsBehind(
                topics.iter().map(|topic| (topic.clone(), "it has not caught up".into())).collect(),
            )),
        }
    }
}
