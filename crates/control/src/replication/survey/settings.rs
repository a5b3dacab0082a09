//! When the settings of a topic are compared: before its copy begins or goes on, and then regularly.

use super::Survey;
use crate::replication::{
    link::{Fault, Link},
    topics::{Reach, SETTINGS_ROUND, Settings},
};
use pointsman_core::{Now, TopicPartition};
use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

/// Time between two comparisons of a topic's settings.
const INTERVAL: Duration = Duration::from_secs(10);
/// Least time between two regular comparisons.
const PAUSE: Duration = Duration::from_secs(2);

impl Survey {
    /// Compares the topics of a round together, so that the state is stored once. `targets`: the offsets on the standby.
    pub(super) async fn configure_round(&mut self, targets: &BTreeMap<TopicPartition, Range<i64>>) {
        let (link, mut topics) = (&self.link, BTreeMap::new());
        for (topic, _) in targets.keys() {
            if self.known_settings(topic, Now::ZERO).is_none() && link.topic_ids(topic).is_some() {
                topics.entry(topic.clone()).or_insert_with(|| {
                    if is_free(link, topic, targets) { Reach::Both } else { Reach::of(link, topic) }
                });
            }
        }
        let wants = link.view().wants.clone();
        self.unconfigured.clear();
        self.compare(topics.into_iter().filter(|(topic, _)| wants(topic)).collect()).await;
    }

    /// Copies the settings of a topic, unless that was done at `since` or later.
    pub(super) async fn configure(&mut self, topic: &Arc<str>, since: Now) -> Result<Settings, Fault> {
        if let Some(settings) = self.known_settings(topic, since) {
            return Ok(settings);
        } else if !self.unconfigured.contains_key(topic) {
            self.compare(vec![(topic.clone(), Reach::Both)]).await;
        }
        match self.unconfigured.get(topic) {
            Some(fault) => Err(fault.clone()),
            None => self.link.source.part(self.configured.get(topic).map(|(_, settings)| Ok(*settings))),
        }
    }

    /// Compares the topics that have waited longest. It needs no standby, because adaptations also end after a failover.
    pub(super) async fn compare_settings(&mut self) {
        let (link, view, now) = (self.link.clone(), self.link.view(), self.link.now());
        let closed = std::mem::replace(&mut self.closed, view.published.closed.clone());
        for opened in closed.iter().filter(|topic| !view.published.closed.contains(topic)) {
            // The standby has the settings that the clean copy has lifted, and `leave finish` may follow at once.
            self.compare_at.remove(opened);
            self.settings_at = Now::ZERO;
        }
        if now < self.settings_at || !view.up.contains(&link.source.id) {
            return;
        }
        self.settings_at = now + PAUSE;
        link.refusals.expire(&link.progress.borrow().topics, now);
        let topology = link.source.cluster.topology.load();
        self.compare_at.retain(|topic, _| topology.topics.contains_key(topic));
        let is_own = |topic: &&Arc<str>| match view.share.has_commits() {
            true => view.has_settings_copied(topic) && (link.is_up() || view.topics.has_ledger(topic)),
            false => link.is_up() && self.configured.contains_key(*topic),
        };
        let all =
            topology.topics.keys().filter(is_own).map(|topic| (self.compare_at.get(topic).copied(), topic));
        let mut due = Vec::from_iter(all.filter(|(at, _)| at.is_none_or(|at| at <= now)));
        due.sort();
        let due = Vec::from_iter(
            due.into_iter().take(SETTINGS_ROUND).map(|(_, topic)| (topic.clone(), Reach::of(&link, topic))),
        );
        drop(topology);
        self.compare(due).await;
    }

    fn known_settings(&self, topic: &str, since: Now) -> Option<Settings> {
        let (at, settings) = self.configured.get(topic)?;
        (*at >= since.max(self.link.refusals.of(topic).at)).then_some(*settings)
    }

    async fn compare(&mut self, topics: Vec<(Arc<str>, Reach)>) {
        let (now, mut outcomes) = (self.link.now(), Box::pin(self.topics.configure(topics.clone())).await);
        for (topic, reach) in topics {
            let is_open = match outcomes.get(&topic) {
                Some(Ok(settings)) => settings.unapplied.is_some() && !self.link.view().share.leads,
                outcome => matches!(outcome, Some(Err(fault)) if fault.is_transient()),
            };
            self.compare_at.insert(topic.clone(), now + if is_open { PAUSE } else { INTERVAL });
            match outcomes.remove(&topic).filter(|_| reach == Reach::Both) {
                Some(Ok(settings)) => {
                    self.link.set_policy(&topic, settings.policy());
                    self.configured.insert(topic, (now, settings));
                }
                Some(Err(fault)) => drop(self.unconfigured.insert(topic, fault)),
                // A standby that returns gets its settings before the copy goes on.
                None => _ = self.configured.remove(&topic),
            }
        }
    }
}

/// Whether each partition on the standby is known to be empty or part of the log. Other records may be the last copy of a former topic.
fn is_free(link: &Link, topic: &Arc<str>, targets: &BTreeMap<TopicPartition, Range<i64>>) -> bool {
    let count = link.target.cluster.topology.load().topics.get(topic).map(|topic| topic.partitions.len());
    count.is_some_and(|count| {
        (0..).take(count).map(|index| (topic.clone(), index)).all(|partition: TopicPartition| {
            targets.get(&partition).is_some_and(Range::is_empty)
                || link.log(&partition).end_on(link.target.id).is_some()
        })
    })
}
