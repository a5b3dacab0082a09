//! Gives a standby the topics and partitions of the active cluster, and carries out the [verdicts](decide) on their settings.

mod observe;
mod write;

use super::link::{Fault, LedgerChange, Link, RETRY, Request, Side};
use crate::kafka::Brokers;
use pointsman_core::{
    limits::ENDS_WAIT,
    log::{
        self, Places, Stage,
        settings::{
            APPEND_TIME, CLEANUP_POLICY, Decision, Ledger, Observed, RETENTION_BYTES, RETENTION_MS, Refused,
            TIMESTAMP_TYPE, TOMBSTONES_MS, Verdicts, decide, is_vital,
        },
        standby::{Policy, Retention},
    },
};
use std::{collections::BTreeMap, slice::from_ref, sync::Arc, time::Duration};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

/// Topics whose settings are read with one request.
pub(super) const SETTINGS_ROUND: usize = 100;
/// The settings of more new topics are read together before their copies are created.
const CREATED_APART: usize = 10;
/// One pass stores a ledger, and the next one writes. The copier of another standby can come between them.
const PASSES: usize = 4;

/// The topics that one round of the survey creates.
#[derive(Default)]
pub(super) struct Creations {
    /// What was read ahead on the active cluster. The settings are compared again before a copy begins.
    sources: BTreeMap<Arc<str>, Observed>,
    created: Vec<Arc<str>>,
}

/// What the copier needs to know of a topic.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Its largest batch.
    pub(super) batch_bytes: usize,
    /// How long it keeps tombstones; `None`: it is not compacted.
    pub(super) tombstones: Option<Duration>,
    /// A setting by which the standby deletes or compacts records that the active cluster keeps.
    pub(super) unapplied: Option<&'static str>,
    /// The age at which users want records deleted; `None`: never.
    pub(super) retention: Option<Duration>,
    /// Whether they want records deleted above a size.
    pub(super) is_size_limited: bool,
}

pub(super) struct Topics {
    link: Arc<Link>,
    source: Brokers,
    target: Brokers,
}

/// The clusters on which the settings of a topic are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// The standby is down, or its topic is no copy.
    Active,
    Both,
}

/// One comparison of some topics.
#[derive(Default)]
struct Pass {
    outcomes: BTreeMap<Arc<str>, Result<Settings, Fault>>,
    ledgers: Vec<LedgerChange>,
    /// The topics with writes that wait until their ledger is stored.
    waiting: Vec<Arc<str>>,
}

impl Reach {
    /// For a topic whose copy is not about to begin.
    pub(super) fn of(link: &Link, topic: &str) -> Self {
        if has_places(link, topic) && link.is_up() && link.topic_ids(topic).is_some() {
            Self::Both
        } else {
            Self::Active
        }
    }
}

impl Topics {
    pub(super) fn new(link: &Arc<Link>) -> Self {
        Self::between(link, &link.source, &link.target)
    }

    pub(super) fn between(link: &Arc<Link>, source: &Side, target: &Side) -> Self {
        Self { link: link.clone(), source: Brokers::new(source), target: Brokers::new(target) }
    }

    /// Creates the topic or the partitions that only the standby has.
    pub(super) async fn restore(link: &Arc<Link>, topic: &Arc<str>) -> Result<(), Fault> {
        Self::between(link, &link.target, &link.source).create(topic).await
    }

    /// Creates the topic or the partitions that the standby lacks.
    pub(super) async fn create(&mut self, topic: &Arc<str>) -> Result<(), Fault> {
        let mut creations = Creations::default();
        self.create_among(topic, &mut creations).await?;
        self.report_created(&creations);
        Ok(())
    }

    /// Prepares the creation of those of these topics that the standby lacks. Each then takes one round trip.
    pub(super) async fn read_ahead(&mut self, topics: impl Iterator<Item = &Arc<str>>) -> Creations {
        let (copies, mut creations) = (self.target.side.cluster.topology.load(), Creations::default());
        let missing = Vec::from_iter(topics.filter(|topic| !copies.topics.contains_key(*topic)).cloned());
        let stored = self.link.view().topics.clone();
        for some in missing.chunks(SETTINGS_ROUND).filter(|some| some.len() > CREATED_APART) {
            let mut read = observe::topics(&mut self.source, some, &stored).await;
            creations
                .sources
                .extend(some.iter().filter_map(|topic| Some((topic.clone(), read.take(topic).ok()?))));
        }
        creations
    }

    /// Logs one line for all of them.
    pub(super) fn report_created(&self, Creations { created, .. }: &Creations) {
        let (cluster, count) = (&*self.target.side.cluster.name, created.len());
        match created.as_slice() {
            [] => {}
            [name] => tracing::info!(cluster, "topic {name} was created for its copy"),
            [first, .., last] => {
                tracing::info!(
                    cluster,
                    "{count} topics were created for their copies, from {first} to {last}"
                );
            }
        }
    }

    /// Like [`create`](Self::create), but it adds a new topic to `creations` and does not log it.
    pub(super) async fn create_among(
        &mut self,
        topic: &Arc<str>,
        creations: &mut Creations,
    ) -> Result<(), Fault> {
        let [wanted, found] = [&self.source, &self.target]
            .map(|of| of.side.cluster.topology.load().topics.get(topic).map_or(0, |of| of.partitions.len()));
        if found >= wanted {
            return Ok(());
        } else if found > 0 {
            let (side, mut admin) = self.target.controller().await?;
            return side.ask(admin.grow(topic, wanted, false)).await;
        }
        let stored = self.link.view().topics.clone();
        if stored.orphaned_by(topic) == Some(self.target.side.id) {
            return Err(Fault::lasting(format!(
                "the topic was deleted on {}: delete it through Pointsman, or create it there to keep it",
                self.target.side.cluster.name
            )));
        }
        let source = match creations.sources.remove(topic) {
            Some(source) => source,
            None => observe::topics(&mut self.source, from_ref(topic), &stored).await.take(topic)?,
        };
        let ledger = decide(ledger(&stored, topic)?.as_ref(), &source, None, Refused::default()).ledger;
        write::create(&mut self.target, topic, [wanted, source.replicas], &ledger).await?;
        creations.created.push(topic.clone());
        Ok(())
    }

    pub(super) async fn is_empty_on_standby(&mut self, topic: &Arc<str>) -> Result<bool, Fault> {
        observe::is_empty(&mut self.target, topic).await
    }

    /// Compares the settings of these topics, and changes those that differ. An error means that the copy must not begin.
    pub(super) async fn configure(
        &mut self,
        mut topics: Vec<(Arc<str>, Reach)>,
    ) -> BTreeMap<Arc<str>, Result<Settings, Fault>> {
        let mut outcomes = BTreeMap::new();
        for _ in 0..PASSES {
            let mut pass = Pass::default();
            for some in topics.chunks(SETTINGS_ROUND) {
                Box::pin(self.compare(some, &mut pass)).await;
            }
            outcomes.append(&mut pass.outcomes);
            if pass.ledgers.is_empty() {
                break;
            }
            let changed = Vec::from_iter(pass.ledgers.iter().map(|change| change.topic.clone()));
            let (reply, stored) = oneshot::channel();
            (self.link.around.ask)(Request::Ledgers(self.link.source.id, pass.ledgers, reply));
            match timeout(ENDS_WAIT, stored).await {
                // They are read again, so that no write undoes what a user has set meanwhile.
                Ok(Ok(())) => topics.retain(|(topic, _)| pass.waiting.contains(topic)),
                Ok(Err(_)) => {
                    topics.retain(|(topic, _)| changed.contains(topic));
                    sleep(RETRY).await;
                }
                Err(_) => break,
            }
        }
        outcomes
    }

    async fn compare(&mut self, topics: &[(Arc<str>, Reach)], pass: &mut Pass) {
        let stored = self.link.view().topics.clone();
        let all = Vec::from_iter(topics.iter().map(|(topic, _)| topic.clone()));
        let copies = Vec::from_iter(
            topics.iter().filter(|(_, reach)| *reach == Reach::Both).map(|(topic, _)| topic.clone()),
        );
        let (mut sources, mut targets) = tokio::join!(
            observe::topics(&mut self.source, &all, &stored),
            observe::topics(&mut self.target, &copies, &stored)
        );
        for (topic, reach) in topics {
            let outcome = async {
                let (before, mut active) = (ledger(&stored, topic)?, sources.take(topic)?);
                note_late(&self.link, topic, &mut active);
                let mut standby = (*reach == Reach::Both).then(|| targets.take(topic)).transpose()?;
                standby.iter_mut().for_each(|standby| standby.takes_copies = true);
                if let Some(ledger) = &before {
                    standby.iter_mut().chain([&mut active]).for_each(|topic| ledger.uncap(topic));
                }
                let decision = self.decide(topic, before.as_ref(), &active, standby.clone()).await?;
                let is_due = self.prepare(topic, before, &decision, pass).await?;
                let Some(standby) = standby else { return Ok(Settings::new(&active, &decision, None)) };
                let mut written = if is_due { decision.standby.clone() } else { Verdicts::default() };
                let outcome = if is_due {
                    self.write(topic, &decision.restraints(&standby), &mut written).await
                } else {
                    Ok(())
                };
                let unapplied = decision.unapplied(&active, &standby, &written);
                // Its brokers apply a change a moment after the answer, so only the next comparison counts.
                let sets_timestamps =
                    Verdicts::default().outcome(&standby, TIMESTAMP_TYPE) == Some(APPEND_TIME);
                match outcome {
                    // A copy that has begun goes on, and its verdict names the setting.
                    Err(why) if why.is_lasting() && has_places(&self.link, topic) && !sets_timestamps => {}
                    Ok(()) if sets_timestamps => {
                        return Err(self.link.target.transient("its copy needs CreateTime first"));
                    }
                    outcome => outcome?,
                }
                Ok(Settings::new(&active, &decision, unapplied))
            };
            let outcome = outcome.await;
            pass.outcomes.insert(topic.clone(), outcome);
        }
    }

    /// The standby's offsets are read only if they can change a verdict.
    async fn decide(
        &mut self,
        topic: &Arc<str>,
        ledger: Option<&Ledger>,
        active: &Observed,
        standby: Option<Observed>,
    ) -> Result<Decision, Fault> {
        let mut refused = self.link.refusals.of(topic).refused;
        let mut decision = decide(ledger, active, standby.as_ref(), refused);
        if standby.as_ref().is_some_and(|standby| decision.restraints(standby).0.is_empty()) {
            self.link.refusals.unrestrained().remove(topic);
        } else if self.link.refusals.unrestrained().contains(topic) {
            refused = refused.uncompacted();
            decision = decide(ledger, active, standby.as_ref(), refused);
        }
        let Some(mut standby) = standby.filter(|_| decision.standby.withholds()) else { return Ok(decision) };
        standby.is_empty = observe::is_empty(&mut self.target, topic).await?;
        Ok(decide(ledger, active, Some(&standby), refused))
    }

    /// Stores the ledger or changes the active cluster. Returns whether the standby may get all its verdicts now.
    ///
    /// Only the leader stores and adapts. In a fleet without etcd, its deputy still gives the standby what users set.
    async fn prepare(
        &mut self,
        topic: &Arc<str>,
        before: Option<Ledger>,
        Decision { ledger, active, standby, harmless }: &Decision,
        pass: &mut Pass,
    ) -> Result<bool, Fault> {
        let view = self.link.view();
        if !view.share.has_commits() || !(self.link.around.has_permit)() {
            return Ok(false);
        }
        let needs_ledger = standby.adapts() || !active.writes().is_empty();
        if view.share.leads && (before.as_ref() != Some(ledger) || (needs_ledger && !view.has_stored_ledgers))
        {
            pass.ledgers.push(LedgerChange { topic: topic.clone(), before, after: ledger.clone() });
            pass.waiting.extend(needs_ledger.then(|| topic.clone()));
            if standby.adapts() {
                write::alter(&mut self.target, topic, harmless).await?;
                return Err(Fault::transient("the topic's settings have to be stored first"));
            }
        } else if view.share.leads {
            // A clean copy relies on the settings that it has lifted.
            if !view.published.closed.contains(topic) {
                // The copy does not depend on it, and the next comparison retries it.
                drop(write::alter(&mut self.source, topic, active).await);
            }
        } else if standby.adapts() {
            return write::alter(&mut self.target, topic, harmless).await.map(|()| false);
        }
        Ok(true)
    }

    /// Gives the standby its verdicts, and takes out those that it refuses.
    async fn write(
        &mut self,
        topic: &Arc<str>,
        restraints: &Verdicts,
        verdicts: &mut Verdicts,
    ) -> Result<(), Fault> {
        let refused = write::alter_others(&mut self.target, topic, verdicts).await?;
        verdicts.0.retain(|name, _| !refused.contains(name));
        if refused.iter().any(|name| restraints.0.contains_key(name))
            && self.link.refusals.unrestrained().insert(topic.clone())
        {
            return Err(self
                .link
                .target
                .transient("it would compact too early, so its cleanup policy is being adapted"));
        }
        let outcome = write::alter_vital(&mut self.target, topic, verdicts).await;
        verdicts.0.retain(|name, _| outcome.is_ok() || !is_vital(name));
        outcome
    }
}

impl Settings {
    pub(super) fn policy(&self) -> Policy {
        let Self { tombstones, unapplied, retention: time, is_size_limited, .. } = *self;
        Policy { tombstones, unapplied, retention: Retention { time, is_size_limited } }
    }

    fn new(active: &Observed, decision: &Decision, unapplied: Option<&'static str>) -> Self {
        let value = |name| decision.lasting(active, name);
        let policies = [value(CLEANUP_POLICY), decision.ledger.wanted(CLEANUP_POLICY)];
        let is_table = policies.iter().flatten().any(|policy| policy.contains("compact"));
        let tombstones = value(TOMBSTONES_MS).and_then(|ms| ms.parse().ok());
        let expires = decision.ledger.wanted(CLEANUP_POLICY).is_some_and(|policy| policy.contains("delete"));
        let limit = |name: &str| decision.ledger.wanted(name).filter(|_| expires)?.parse::<u64>().ok();
        Self {
            unapplied,
            retention: limit(RETENTION_MS).map(Duration::from_millis),
            is_size_limited: limit(RETENTION_BYTES).is_some(),
            batch_bytes: value("max.message.bytes")
                .and_then(|bytes| bytes.parse().ok())
                .unwrap_or(usize::MAX),
            tombstones: is_table.then(|| Duration::from_millis(tombstones.unwrap_or(u64::MAX))),
        }
    }
}

fn has_places(link: &Link, topic: &str) -> bool {
    let view = link.view();
    view.logs.of(topic).unwrap_or_default().iter().any(|log| log.places(link.target.id).is_some())
}

/// Looks at all standbys of the chain, so that their copiers agree.
fn note_late(link: &Link, topic: &str, active: &mut Observed) {
    let view = link.view();
    for standby in view.sides.iter().map(|side| side.id).filter(|id| *id != link.source.id) {
        let is_late = |log: &log::Log| matches!(log.places(standby).map(Places::stage), Some(Stage::Late(_)));
        if view.logs.of(topic).unwrap_or_default().iter().any(is_late) {
            active.note_late(view.up.contains(&standby));
        }
    }
}

fn ledger(stored: &log::Topics, topic: &str) -> Result<Option<Ledger>, Fault> {
    stored.ledger(topic).map_err(|error| {
        Fault::lasting(format!(
            "the stored settings of the topic cannot be read ({error}): run the release that wrote the state"
        ))
    })
}
