//! Runs the [machine](pointsman_core::log::standby) of each partition that no other task has.

mod conditions;
mod questions;
mod settings;
mod settled;
mod steps;
mod visited;

use super::{
    commits,
    lane::Lanes,
    link::{Change, Event, Fault, Link, Owner, Partition, RETRY, Request, View},
    partition::{FleetEvent, SurveyEvent},
    topics::{Settings, Topics},
};
use crate::kafka::Brokers;
use pointsman_core::{
    Now, TopicPartition,
    fleet::{Duty, Situation},
    log::{self, Deletion, Places, Stage},
};
use questions::{Before, Next, Subject};
use settled::Settled;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{sync::oneshot, time::sleep};
use visited::Visited;

/// Longest time between two searches for new topics.
const INTERVAL: Duration = Duration::from_millis(250);
/// Partitions in one round. Their places are stored together.
const ROUND: usize = 2_000;
/// Each round writes the whole state, so more partitions take no more rounds than this.
const MOST_ROUNDS: usize = 10;
/// Failures in a row after which the standby's topics are listed.
const LISTED_AFTER: u32 = 3;

struct Survey {
    link: Arc<Link>,
    source: Brokers,
    target: Brokers,
    topics: Topics,
    lanes: Lanes,
    visited: Visited,
    /// For each topic whose settings are on the standby: when they were compared, and what they say.
    configured: BTreeMap<Arc<str>, (Now, Settings)>,
    /// Why the settings of a topic have not reached the standby in this round.
    unconfigured: BTreeMap<Arc<str>, Fault>,
    /// Whether the standby has records of a former topic, as it has answered in this round.
    former_topics: BTreeMap<Arc<str>, Result<bool, Fault>>,
    /// When the settings of each topic are compared next.
    compare_at: BTreeMap<Arc<str>, Now>,
    /// The topics that were closed for a clean copy at the last look.
    closed: Vec<Arc<str>>,
    /// The commits of scattered logs, once this round has needed them.
    entries: Option<Result<commits::Entries, Fault>>,
    settings_at: Now,
    /// When the present round began.
    begun: Now,
}

pub(super) async fn run(link: Arc<Link>, lanes: Lanes) {
    let (source, target) = (Brokers::new(&link.source), Brokers::new(&link.target));
    let mut survey = Survey {
        source,
        target,
        topics: Topics::new(&link),
        lanes,
        visited: Visited::default(),
        configured: BTreeMap::new(),
        unconfigured: BTreeMap::new(),
        former_topics: BTreeMap::new(),
        compare_at: BTreeMap::new(),
        closed: Vec::new(),
        begun: Now::ZERO,
        settings_at: Now::ZERO,

        entries: None,
        link: link.clone(),
    };
    if !link.view().up.contains(&link.target.id) && !link.is_awaited() {
        // Nothing can be copied yet. After a failover, a list of many partitions would delay the clients that are going on.
        sleep(INTERVAL).await;
    }
    let (mut was_up, mut has_led) = (link.is_up(), link.view().share.leads);
    let mut settled = None::<Settled>;
    loop {
        let leads = link.view().share.leads;
        if !std::mem::replace(&mut has_led, leads) && leads {
            // They may have waited for a leader.
            link.table.review(link.now(), |_, partition| {
                (partition.owner == Owner::Survey).then_some(Event::Survey(SurveyEvent::Hurried))
            });
        }
        if std::mem::replace(&mut was_up, link.is_up()) != was_up {
            // A standby that returns gets its settings before the copy goes on.
            (survey.configured, survey.compare_at, survey.settings_at) = Default::default();
        }
        let mut pause = INTERVAL;
        settled = settled.filter(|settled| link.now() < survey.visited.until && settled.holds(&link));
        if settled.is_none() {
            let before = Settled::new(&link);
            let knows_all_topics = survey.list();
            if link.is_up() {
                survey.round().await;
                let has_all_topics = survey.restore_topics().await;
                let all = link.partitions();
                let next = all.values().filter(|of| of.owner == Owner::Survey).map(|of| of.due).min();
                pause = next.map_or(pause, |next| next.saturating_sub(link.now()).min(pause));
                // A pause or an announcement ends without any change.
                let is_timeless = next.is_none() && all.values().all(|of| of.announced.is_none());
                settled = (knows_all_topics && has_all_topics && is_timeless).then_some(before);
            }
        }
        survey.compare_settings().await;
        if rest(&link, pause).await {
            settled = None;
        }
    }
}

/// Waits for work, and returns whether a task has woken it. A round visits all partitions, so it keeps out of the way of a failover.
async fn rest(link: &Link, longest: Duration) -> bool {
    let retry = async {
        link.failed.notified().await;
        sleep(RETRY).await;
    };
    let is_woken = tokio::select! {
        () = link.due.notified() => true,
        () = retry => true,
        () = sleep(longest) => false,
    };
    if link.is_large() && !link.is_up() {
        sleep(INTERVAL).await;
    }
    is_woken
}

/// Moves the partitions of a topic between this instance and the others. Returns whether one has an announcement, which ends with time.
fn review(link: &Link, view: &View, topic: &Arc<str>) -> bool {
    let (now, mut has_moves, mut has_announcement) = (link.now(), false, false);
    let situation = Situation { leads: view.share.leads, is_up: link.is_up(), is_fenced: view.is_fenced };
    link.table.review_topic(topic, now, |_, partition| {
        let (needs_operator, is_announced) = (partition.own_need().is_some(), partition.announced.is_some());
        has_announcement |= is_announced;
        let Some(next) = partition.custody.next(situation, needs_operator, is_announced) else {
            let has_expired = partition.announced.as_ref().is_some_and(|announced| announced.until <= now);
            return has_expired.then_some(Event::Fleet(FleetEvent::Expired));
        };
        has_moves |= partition.owner == Owner::Lane;
        Some(Event::Fleet(FleetEvent::Reviewed(next)))
    });
    link.urgent_checks.fetch_add(has_moves.into(), Ordering::Relaxed);
    let needs_check = link.needs_check_in(topic);
    link.table.review_topic(topic, now, |log, partition| {
        let is_needed = || link.duty(view, log, partition) != Duty::Leave || needs_check(log);
        assign(link, log, partition, is_needed).map(Event::Survey)
    });
    has_announcement
}

/// Gives a partition to the survey or to another instance, and ends a pause whose cause has passed.
fn assign(
    link: &Link,
    log: &TopicPartition,
    partition: &Partition,
    is_needed: impl Fn() -> bool,
) -> Option<SurveyEvent> {
    match (partition.owner, &partition.fault) {
        (Owner::Peer, _) => is_needed().then_some(SurveyEvent::Claimed),
        (Owner::Survey, _) if !is_needed() => Some(SurveyEvent::Left),
        // That is what it has waited for. After a long pause, retention could have overtaken the new place too.
        (Owner::Survey, Some(_)) if partition.has_new_places(&link.log(log), link.target.id) => {
            Some(SurveyEvent::Placed(link.log(log)))
        }
        (Owner::Survey, Some(fault)) if fault.is_transient() => {
            let epoch = link.source.leader_epoch(log);
            (epoch > partition.tried_epoch).then_some(SurveyEvent::Elected(epoch))
        }
        _ => None,
    }
}

impl Survey {
    /// Keeps an entry for each partition that is to be copied, or that still has places. Returns false if a topic has to be looked up.
    fn list(&mut self) -> bool {
        let (link, view) = (&self.link, self.link.view());
        let changed = self.visited.take_changed(link, &view);
        let topology = link.source.cluster.topology.load();
        let has_places = |topic: &str| {
            view.logs.of(topic).unwrap_or_default().iter().any(|log| log.places(link.target.id).is_some())
        };
        let count = |topic: &str| {
            topology
                .topics
                .get(topic)
                .filter(|_| ((view.wants)(topic) || has_places(topic)) && !view.logs.has_left(topic))
                .map_or(0, |of| i32::try_from(of.partitions.len()).unwrap_or(0))
        };
        link.table.list(changed.iter(), count, link.is_up(), link.now());
        for topic in &changed {
            tracing::trace!(cluster = &*link.target.cluster.name, "the partitions of {topic} are visited");
            if review(link, &view, topic) {
                self.visited.forget(topic);
            }
        }
        let mut knows_all_topics = true;
        // What another instance has created, or created again, must not seem deleted.
        if view.up.contains(&link.target.id) {
            let copies = link.target.cluster.topology.load();
            let has_grown = |topic: &str| {
                copies.topics.get(topic).is_some_and(|copy| {
                    let next = view.logs.of(topic).and_then(|logs| logs.get(copy.partitions.len()));
                    next.and_then(|log| log.places(link.target.id)?.open()).is_some()
                })
            };
            let is_unknown = |topic: &&Arc<str>| {
                has_grown(topic)
                    || (!view.share.leads && has_places(topic) && link.topic_ids(topic).is_none())
            };
            let unknown = Vec::from_iter(topology.topics.keys().filter(is_unknown).cloned());
            [&link.source, &link.target]
                .iter()
                .filter(|_| !unknown.is_empty())
                .for_each(|side| (side.look_up)(&unknown));
            knows_all_topics = unknown.is_empty();
        }
        self.configured.retain(|topic, _| has_places(topic) && count(topic) > 0);
        link.policies().retain(|topic, _| count(topic) > 0);
        knows_all_topics
    }

    async fn round(&mut self) {
        let link = self.link.clone();
        self.begun = link.now();
        let due = self.create_due().await;
        let before = Vec::from_iter(due.iter().map(|key| Before::of(&link, key)));
        // In this order a copy cannot seem longer than its source.
        let (mut targets, mut sources) = (self.target.offsets(&due).await, self.source.offsets(&due).await);
        self.configure_round(&targets).await;
        let stays_silent = |key: &TopicPartition| {
            !targets.contains_key(key)
                && link.partitions().get(key).is_some_and(|known| known.failures == LISTED_AFTER)
        };
        if due.iter().any(stays_silent) {
            // Only a list of all topics shows that one was deleted.
            (link.target.look_up)(&[]);
        }
        let subjects = Vec::from_iter(due.iter().zip(before).filter_map(|(key, before)| {
            let subject = Subject::new(&link, key, before, [sources.remove(key), targets.remove(key)]);
            subject.map_err(|fault| link.give_back(key, Err(fault))).ok()
        }));
        let changes = Box::pin(self.step_all(subjects)).await;
        (self.entries, self.former_topics) = Default::default();
        self.store(changes).await;
    }

    /// Takes one step for each partition, and returns the changes that have to be stored.
    async fn step_all(&mut self, mut subjects: Vec<Subject>) -> Vec<Change> {
        let mut changes = Vec::new();
        while !subjects.is_empty() {
            let mut asking = Vec::new();
            for mut subject in subjects {
                let outcome = match self.decide(&mut subject).await {
                    Ok(Next::Step(step)) => self.carry_out(&subject, step).await,
                    Ok(Next::Probe(role, offset)) => {
                        asking.push((subject, (role, offset)));
                        continue;
                    }
                    Err(fault) => Err(fault),
                };
                match outcome {
                    Ok(change) => changes.extend(change),
                    Err(fault) => self.link.give_back(&subject.key, Err(fault)),
                }
            }
            subjects = self.probe(asking).await;
        }
        changes.sort_by(|a, b| a.log.cmp(&b.log));
        changes
    }

    /// Returns the partitions that are due, after it has created what the standby lacks of them.
    async fn create_due(&mut self) -> Vec<TopicPartition> {
        let is_due = |of: &Partition| of.owner == Owner::Survey && of.due <= self.begun;
        let mut all: Vec<(Now, TopicPartition)> = self
            .link
            .partitions()
            .iter()
            .filter(|(_, of)| is_due(of))
            .map(|(log, of)| (of.due, log.clone()))
            .collect();
        all.sort();
        let round = ROUND.max(self.link.partitions().len().div_ceil(MOST_ROUNDS));
        let mut due: Vec<TopicPartition> = all.into_iter().take(round).map(|(_, log)| log).collect();
        due.sort();
        let topics: BTreeSet<Arc<str>> = due.iter().map(|(topic, _)| topic.clone()).collect();
        let mut creations = self.topics.read_ahead(topics.iter()).await;
        for topic in topics {
            if self
                .link
                .view()
                .topics
                .deletions
                .get(&self.link.target.id)
                .and_then(|due| due.get(&topic))
                .is_some_and(|due| due.0 == Deletion::Topic)
            {
                let fault = self.link.target.transient("the former topic of this name is being deleted");
                due.extract_if(.., |log| log.0 == topic)
                    .for_each(|log| self.link.give_back(&log, Err(fault.clone())));
            } else if let Err(fault) = self.topics.create_among(&topic, &mut creations).await {
                let is_missing =
                    |log: &mut TopicPartition| log.0 == topic && self.link.target.leader(log).is_err();
                due.extract_if(.., is_missing).for_each(|log| self.link.give_back(&log, Err(fault.clone())));
            }
        }
        self.topics.report_created(&creations);
        due
    }

    /// Creates the topics and partitions with late records that a failover has kept from reaching the active cluster. Returns
    /// whether there were none.
    async fn restore_topics(&self) -> bool {
        let (link, view) = (&self.link, self.link.view());
        let topology = link.source.cluster.topology.load();
        let is_late = |log: &log::Log| log.places(link.target.id).is_some_and(|of| of.diverged().is_some());
        let lacking = view.logs.iter().filter(|(topic, logs)| {
            logs.iter().skip(topology.topics.get(*topic).map_or(0, |of| of.partitions.len())).any(is_late)
        });
        let lacking: Vec<Arc<str>> = lacking.map(|(topic, _)| topic.clone()).collect();
        for topic in lacking.iter().filter(|topic| {
            view.share.leads && !view.topics.deleted(link.source.id, &topology).contains(*topic)
        }) {
            if let Err(why) = Topics::restore(link, topic).await {
                tracing::debug!(%topic, "the topic is created later: {why}");
            }
            (link.source.look_up)(std::slice::from_ref(topic));
        }
        lacking.is_empty()
    }

    /// Nothing is written to a place before it is stored.
    async fn store(&self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        let keys: Vec<TopicPartition> = changes.iter().map(|change| change.log.clone()).collect();
        let follows =
            |places: Option<&Places>| places.is_some_and(|places| places.stage() == Stage::Following);
        let ends_protection = changes.iter().any(|change| {
            follows(change.before.places(self.link.target.id)) && !follows(change.after.as_ref())
        });
        let (reply, stored) = oneshot::channel();
        (self.link.around.ask)(Request::Change(changes, reply));
        let outcome =
            stored.await.map_err(|_| Fault::transient("a switch is in progress, or the fleet has no leader"));
        keys.iter().for_each(|key| self.link.give_back(key, outcome.clone()));
        if ends_protection {
            self.link.verdict_due.notify_one();
        }
    }
}
