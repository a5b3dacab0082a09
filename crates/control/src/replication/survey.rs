//! Finds out where the copy of a partition continues: from its stored places, and from the last batch that the standby has.

mod begin;
mod resume;
mod settings;

use super::{
    brokers::Brokers,
    commits,
    lane::{Copying, FIRST_IDLE_AFTER, Lanes},
    link::{Change, Fault, Link, Owner, Partition, RETRY, Request},
    topics::{Settings, Topics},
};
use crate::kafka::Log;
use pointsman_core::{
    Now,
    log::{
        self, Deletion, OPEN, Places, Rule, Span,
        copy::{Cursor, Fetched, Packing},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::oneshot, time::sleep};

/// Longest time between two searches for new topics.
const INTERVAL: Duration = Duration::from_millis(250);
/// A shorter lag never costs a table its copy, however soon its tombstones expire.
const REBUILT_AFTER: Duration = Duration::from_secs(60);
/// Partitions in one round. Their places are stored together.
const ROUND: usize = 2_000;

struct Survey {
    link: Arc<Link>,
    source: Brokers,
    target: Brokers,
    topics: Topics,
    lanes: Lanes,
    /// For each topic whose settings are on the standby: when they were compared, and what they say.
    configured: BTreeMap<Arc<str>, (Now, Settings)>,
    /// Why the settings of a topic have not reached the standby in this round.
    unconfigured: BTreeMap<Arc<str>, Fault>,
    /// Whether the standby has records of a former topic, as it has answered in this round.
    former_topics: BTreeMap<Arc<str>, Result<bool, Fault>>,
    /// When the settings of each topic were last compared, with any outcome.
    compared: BTreeMap<Arc<str>, Now>,
    /// The last batches on the standby, as far as they were read together for this round.
    last_batches: BTreeMap<Log, Fetched>,
    /// Their counterparts on the active cluster.
    originals: BTreeMap<Log, Fetched>,
    /// The commits of scattered logs, once this round has needed them.
    entries: Option<Result<commits::Entries, Fault>>,
    settings_at: Now,
    /// When the present round began.
    begun: Now,
}

/// A partition with its offsets on both clusters.
#[derive(Clone)]
struct Found<'a> {
    link: &'a Link,
    key: &'a Log,
    log: log::Log,
    known: Partition,
    source: Range<i64>,
    target: Range<i64>,
}

/// What follows for a partition.
enum Next {
    /// These places have to be stored first.
    Store(Option<Places>),
    /// The log no longer needs the spans of the standby, and the copy begins.
    Release,
    /// The records of this place are late.
    Deliver(Span),
    /// With the rest of the span that comes next, and the longest gap to fill.
    Copy(Cursor, Span, i64),
}

pub(super) async fn run(link: Arc<Link>, lanes: Lanes) {
    let (source, target) = (Brokers::new(&link.source), Brokers::new(&link.target));
    let mut survey = Survey {
        source,
        target,
        topics: Topics::new(&link),
        lanes,
        configured: BTreeMap::new(),
        unconfigured: BTreeMap::new(),
        former_topics: BTreeMap::new(),
        compared: BTreeMap::new(),
        begun: Now::ZERO,
        settings_at: Now::ZERO,
        last_batches: BTreeMap::new(),
        originals: BTreeMap::new(),
        entries: None,
        link: link.clone(),
    };
    if !link.view().up.contains(&link.target.id) && !link.is_awaited() {
        // Nothing can be copied yet. After a failover, a list of many partitions would delay the clients that are going on.
        sleep(INTERVAL).await;
    }
    loop {
        survey.list();
        let mut pause = INTERVAL;
        if link.is_up() {
            survey.round().await;
            let next =
                link.partitions().values().filter(|of| of.owner == Owner::Survey).map(|of| of.due).min();
            pause = next.map_or(pause, |next| next.saturating_sub(link.now()).min(pause));
        }
        survey.compare_settings().await;
        rest(&link, pause).await;
    }
}

/// Waits for work. A round visits all partitions, so it keeps out of the way of a failover.
async fn rest(link: &Link, longest: Duration) {
    let retry = async {
        link.failed.notified().await;
        sleep(RETRY).await;
    };
    tokio::select! {
        () = link.due.notified() => {}
        () = retry => {}
        () = sleep(longest) => {}
    }
    if link.is_large() && !link.is_up() {
        sleep(INTERVAL).await;
    }
}

impl Survey {
    /// Keeps an entry for each partition that is to be copied, or that still has places.
    fn list(&mut self) {
        let (link, view) = (&self.link, self.link.view());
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
        let mut partitions = link.partitions();
        partitions.retain(|(topic, index), of| {
            !matches!(of.owner, Owner::Survey | Owner::Peer) || *index < count(topic)
        });
        for topic in topology.topics.keys() {
            let all = 0..count(topic);
            if partitions.range((topic.clone(), 0)..(topic.clone(), all.end)).count() < all.len() {
                all.for_each(|index| _ = partitions.entry((topic.clone(), index)).or_default());
            }
        }
        for (log, of) in
            partitions.iter_mut().filter(|(_, of)| matches!(of.owner, Owner::Survey | Owner::Peer))
        {
            let owner = if link.owns(&view, log, of) { Owner::Survey } else { Owner::Peer };
            if owner != of.owner || (owner == Owner::Peer && of.due <= link.now()) {
                (of.owner, of.due, of.cursor, of.fault) = (owner, Now::ZERO, None, None);
            }
        }
        drop(partitions);
        // At a failover a topic that another instance has created must not seem deleted.
        let known = link.target.cluster.topology.load();
        let unknown =
            topology.topics.keys().filter(|topic| !known.topics.contains_key(*topic) && has_places(topic));
        let unknown: Vec<Arc<str>> = unknown.cloned().collect();
        if !view.share.leads && !unknown.is_empty() && view.up.contains(&link.target.id) {
            (link.target.look_up)(&unknown);
        }
        self.configured.retain(|topic, _| has_places(topic) && count(topic) > 0);
    }

    async fn round(&mut self) {
        let link = self.link.clone();
        self.begun = link.now();
        let due = self.create_due().await;
        // In this order a copy cannot seem longer than its source.
        let (mut targets, mut sources) = (self.target.offsets(&due).await, self.source.offsets(&due).await);
        self.configure_round(&targets).await;
        self.read_last_batches(&targets).await;
        let mut changes = Vec::new();
        for key in &due {
            let outcome = match (sources.remove(key), targets.remove(key)) {
                (Some(source), Some(target)) => {
                    let known = link.partitions().get(key).cloned().unwrap_or_default();
                    self.take(&Found { link: &link, key, log: link.log(key), known, source, target }).await
                }
                (None, _) => Err(link.source.transient("no leader reports the partition's offsets")),
                (_, None) => Err(link.target.transient("no leader reports the partition's offsets")),
            };
            match outcome {
                Ok(change) => changes.extend(change),
                Err(fault) => link.give_back(key, Err(fault)),
            }
        }
        (self.last_batches, self.originals, self.entries, self.former_topics) = Default::default();
        self.store(changes).await;
        self.restore_topics().await;
    }

    /// Returns the partitions that are due, after it has created what the standby lacks of them.
    async fn create_due(&mut self) -> Vec<Log> {
        let is_due = |of: &Partition| of.owner == Owner::Survey && of.due <= self.begun;
        let mut all: Vec<(Now, Log)> = self
            .link
            .partitions()
            .iter()
            .filter(|(_, of)| is_due(of))
            .map(|(log, of)| (of.due, log.clone()))
            .collect();
        all.sort();
        let mut due: Vec<Log> = all.into_iter().take(ROUND).map(|(_, log)| log).collect();
        due.sort();
        let topics: BTreeSet<Arc<str>> = due.iter().map(|(topic, _)| topic.clone()).collect();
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
            } else if let Err(fault) = self.topics.create(&topic).await {
                let is_missing = |log: &mut Log| log.0 == topic && self.link.target.leader(log).is_err();
                due.extract_if(.., is_missing).for_each(|log| self.link.give_back(&log, Err(fault.clone())));
            }
        }
        due
    }

    /// Hands a partition to the task that goes on with it, or returns the change that has to be stored first.
    async fn take(&mut self, found: &Found<'_>) -> Result<Option<Change>, Fault> {
        let (link, key) = (self.link.clone(), found.key);
        let ids =
            link.topic_ids(&key.0).ok_or_else(|| Fault::Transient("the topic was created again".into()))?;
        let before = found.log.places(link.target.id);
        let is_whole = before.is_some_and(|of| of.is_whole);
        link.edit(key, |of| {
            (of.rebuilt_at, of.is_overtaken) = (if is_whole { of.rebuilt_at } else { link.now() }, false);
        });
        let next = match before {
            Some(places @ Places { diverged: Some(at), is_void: true, .. }) => {
                self.discard(found, places, *at).await?
            }
            Some(places @ Places { diverged: Some(at), .. }) => {
                rejoin(found, places, *at, link.view().topics.is_table(&key.0))
            }
            None if !(link.view().wants)(&key.0) => {
                return Err(Fault::Transient("the topic is excluded".into()));
            }
            Some(places)
                if places.open().is_some()
                    && found.log.trimmed(link.target.id, &found.target) != found.log =>
            {
                Next::Store(Some(places.clone()))
            }
            Some(_) if !(link.view().wants)(&key.0) => found.stop("the topic is excluded", None)?,
            Some(_) if self.configure(&key.0, Now::ZERO).await?.sets_timestamps => {
                found.stop(begin::SETS_TIMESTAMPS, None)?
            }
            Some(places)
                if places.is_whole && found.known.has_lagged(self.longest_lag(&key.0), link.now()) =>
            {
                tracing::warn!(
                    topic = &*key.0,
                    partition = key.1,
                    "the copy begins anew: it was behind for longer than delete.retention.ms"
                );
                anew(found)
            }
            Some(places) if places.open().is_some() => self.resume(found, places).await?,
            // The topic has returned from another chain.
            Some(places) if !places.spans().is_empty() => {
                continued(found, places, places.end(found.target.end))
            }
            _ => self.begin(found).await?,
        };
        match next {
            Next::Store(_) | Next::Release | Next::Deliver(_) if !link.view().share.leads => {
                link.tell_fleet(key, None);
                return Err(Fault::Transient("the leader has to store a new place".into()));
            }
            Next::Store(after) => return Ok(Some(found.change(found.target.clone(), after))),
            Next::Release => {
                let released = Found { log: found.log.trimmed(link.target.id, &(0..0)), ..found.clone() };
                return Ok(Some(
                    found.change(0..0, Some(released.first_places(&Places::none(link.target.id)))),
                ));
            }
            Next::Deliver(place) => {
                // The polls of the cleanup policies may not have reached a new topic yet.
                let Settings { batch_bytes, tombstones, .. } = self.configure(&key.0, self.begun).await?;
                let is_table = tombstones.is_some() || link.view().topics.is_table(&key.0);
                link.edit(key, |of| of.owner = Owner::Late(place, is_table, batch_bytes));
                link.late.notify_one();
            }
            Next::Copy(cursor, rest, longest_gap) => {
                let packing = Packing {
                    batch_bytes: self.configure(&key.0, Now::ZERO).await?.batch_bytes,
                    longest_gap,
                };
                let history_end =
                    if is_whole || rest.cluster != link.source.id { OPEN } else { found.source.end };
                // The history in a first copy is old too.
                let is_old = is_whole
                    && found.known.rebuilt_at == Now::ZERO
                    && rest.real < found.source.end
                    && self.is_old(found).await?;
                self.lanes.add(
                    &link,
                    key,
                    Copying {
                        rest,
                        cursor,
                        packing,
                        ids,
                        history_end,
                        longest_lag: self.longest_lag(&key.0).filter(|_| is_whole),
                        old_end: if is_old { found.source.end } else { 0 },
                        active_at: link.now(),
                        idle_after: FIRST_IDLE_AFTER,
                        is_synchronous: is_whole && link.covers(&key.0),
                    },
                )?;
            }
        }
        Ok(None)
    }

    /// After this lag the source may have removed tombstones that the copy has not got. Their keys would return at a switch.
    fn longest_lag(&self, topic: &str) -> Option<Duration> {
        Some(self.configured.get(topic)?.1.tombstones?.max(REBUILT_AFTER)).filter(|_| Rule::Tombstone.holds())
    }

    /// Creates the topics and partitions with late records that a failover has kept from reaching the active cluster.
    async fn restore_topics(&self) {
        let (link, view) = (&self.link, self.link.view());
        let topology = link.source.cluster.topology.load();
        let is_late = |log: &log::Log| log.places(link.target.id).is_some_and(|of| of.diverged.is_some());
        let lacking = view.logs.iter().filter(|(topic, logs)| {
            logs.iter().skip(topology.topics.get(*topic).map_or(0, |of| of.partitions.len())).any(is_late)
        });
        let lacking: Vec<Arc<str>> = lacking.map(|(topic, _)| topic.clone()).collect();
        for topic in lacking.iter().filter(|topic| {
            view.share.leads && !view.topics.deleted(link.source.id, &topology).contains(*topic)
        }) {
            if let Err(Fault::Transient(why) | Fault::Lasting(why)) = Topics::restore(link, topic).await {
                tracing::debug!(%topic, "the topic is created later: {why}");
            }
            (link.source.look_up)(std::slice::from_ref(topic));
        }
    }

    /// Nothing is written to a place before it is stored.
    async fn store(&self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        let keys: Vec<Log> = changes.iter().map(|change| change.log.clone()).collect();
        let (reply, stored) = oneshot::channel();
        (self.link.around.ask)(Request::Change(changes, reply));
        let outcome = stored.await.map_err(|_| Fault::Transient("a switch is in progress".into()));
        keys.iter().for_each(|key| self.link.give_back(key, outcome.clone()));
    }
}

impl Found<'_> {
    /// The rest of the span with the first record at this number or later.
    fn rest(&self, number: i64) -> Span {
        let (standby, polled) = (self.link.target.id, self.link.starts(self.key, self.source.start));
        self.log
            .trimmed(standby, &self.target)
            .rest_from(number, |on| if on == standby { self.target.start } else { polled(on) })
    }

    /// Ends the copy with these places. Behind a span they stay as they are, or the copy would count as further records.
    fn stop(&self, why: &str, after: Option<Places>) -> Result<Next, Fault> {
        match self
            .log
            .places(self.link.target.id)
            .filter(|of| self.log.end_on(of.cluster).is_some() && Rule::ScatteredPlaces.holds())
        {
            None => Ok(Next::Store(after)),
            Some(places) if places.is_whole => Ok(Next::Store(Some(places.partial()))),
            Some(_) => Err(Fault::Lasting(why.into())),
        }
    }

    fn change(&self, kept: Range<i64>, after: Option<Places>) -> Change {
        let Self { link, key, log, .. } = self;
        link.edit(key, |of| (of.cursor, of.gap, of.delivered, of.taken_until) = (None, None, 0, Now::ZERO));
        Change {
            log: (*key).clone(),
            clusters: [link.source.id, link.target.id],
            before: log.clone(),
            kept,
            after,
        }
    }
}

/// A standby that may have records from the number `diverged` on. They are delivered, and then hidden.
fn rejoin(found: &Found<'_>, places: &Places, diverged: i64, is_table: bool) -> Next {
    let end = places.end(found.target.end);
    let due = diverged.max(found.known.delivered);
    // The active cluster took over before it had delivered its own late records. In a table they lie behind the running readers.
    let passed = found.rest(due);
    if is_table
        && passed.cluster == found.link.source.id
        && passed.end != OPEN
        && places.open().is_some_and(|open| passed.number(passed.end) < open.first)
        && places.within(passed.first..passed.number(passed.end)).is_empty()
    {
        return Next::Deliver(passed);
    }
    let from = due.max(places.end(found.target.start));
    if !places.within(due..from).is_empty() {
        tracing::warn!(
            topic = &*found.key.0,
            partition = found.key.1,
            "late records have expired before they could be delivered"
        );
    }
    match places.within(from..end).first() {
        Some(late) => Next::Deliver(*late),
        // It has been active with only the last spans of a scattered log.
        None if !places.is_whole
            && places.spans().first().is_some_and(|span| span.first > found.rest(0).first) =>
        {
            anew(found)
        }
        None => continued(found, places, diverged.min(end)),
    }
}

/// A new place at the standby's end. The copy is right before the number `valid`.
fn continued(found: &Found<'_>, places: &Places, valid: i64) -> Next {
    Next::Store(Some(places.continued(valid, found.rest(valid).first, &found.target)))
}

/// Hides the copy so far, and begins a first copy.
fn anew(found: &Found<'_>) -> Next {
    let none = Places::none(found.link.target.id);
    let has_span = found.log.trimmed(none.cluster, &found.target).end_on(none.cluster).is_some();
    if has_span { Next::Store(Some(none)) } else { continued(found, &none, 0) }
}
