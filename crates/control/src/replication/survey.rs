//! Finds out where the copy of a partition continues: from its stored places, and from the last batch that the standby has.

use super::{
    brokers::Brokers,
    lane::{Copying, Lanes},
    link::{Change, Fault, Link, Owner, Partition, Request},
    topics::{SETTINGS_ROUND, Settings, Topics},
};
use crate::kafka::Log;
use pointsman_core::{
    Now,
    limits::COPY_SHORT_HISTORY,
    log::{
        self, Deletion, OPEN, Places, Span,
        copy::{Cursor, Packing, Run},
    },
};
use pointsman_wire::batch::BatchHeader;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::oneshot, time::timeout};

/// Longest time between two searches for new topics.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time between two comparisons of a topic's settings.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(10);
/// A shorter lag never costs a table its copy, however soon its tombstones expire.
const REBUILT_AFTER: Duration = Duration::from_secs(60);
/// Least time between two requests for settings that are compared again.
const SETTINGS_PAUSE: Duration = Duration::from_secs(2);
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
    /// The last batches on the standby, as far as they were read together for this round.
    last_batches: BTreeMap<Log, BatchHeader>,
    settings_at: Now,
    /// When the present round began.
    begun: Now,
}

/// A partition with its offsets on both clusters.
struct Found<'a> {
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
    /// The records of this place are late.
    Deliver(Span),
    /// With the rest of the span that comes next, and the longest gap to fill.
    Copy(Cursor, Span, i64),
}

/// What a batch on the standby is.
#[derive(Clone, Copy)]
enum Origin {
    Copy(Run),
    /// A copy that was meant for this offset, and has another one.
    Misplaced(i64),
    Foreign,
}

pub(super) async fn run(link: Arc<Link>) {
    let (source, target) = (Brokers::new(&link.source), Brokers::new(&link.target));
    let mut survey = Survey {
        source,
        target,
        topics: Topics::new(&link.source, &link.target),
        lanes: Lanes::default(),
        configured: BTreeMap::new(),
        begun: Now::ZERO,
        settings_at: Now::ZERO,
        last_batches: BTreeMap::new(),
        link: link.clone(),
    };
    loop {
        survey.list();
        let mut pause = INTERVAL;
        if link.is_up() {
            survey.round().await;
            let next =
                link.partitions().values().filter(|of| of.owner == Owner::Survey).map(|of| of.due).min();
            pause = next.map_or(pause, |next| next.saturating_sub(link.now()).min(pause));
        }
        let _ = timeout(pause, link.due.notified()).await;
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
        self.configured.retain(|topic, _| has_places(topic) && count(topic) > 0);
    }

    async fn round(&mut self) {
        let link = self.link.clone();
        self.begun = link.now();
        let due = self.create_due().await;
        // In this order a copy cannot seem longer than its source.
        let (mut targets, mut sources) = (self.target.offsets(&due).await, self.source.offsets(&due).await);
        let ends = targets
            .iter()
            .filter(|(_, offsets)| !offsets.is_empty())
            .map(|(key, offsets)| (key.clone(), offsets.end - 1));
        self.last_batches = self.target.headers(ends.collect()).await;
        let mut changes = Vec::new();
        for key in &due {
            let outcome = match (sources.remove(key), targets.remove(key)) {
                (Some(source), Some(target)) => {
                    let known = link.partitions().get(key).cloned().unwrap_or_default();
                    self.take(&Found { key, log: link.log(key), known, source, target }).await
                }
                (None, _) => Err(link.source.transient("no leader reports the partition's offsets")),
                (_, None) => Err(link.target.transient("no leader reports the partition's offsets")),
            };
            match outcome {
                Ok(change) => changes.extend(change),
                Err(fault) => link.give_back(key, Err(fault)),
            }
        }
        self.store(changes).await;
        self.compare_settings().await;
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
        if before.is_some_and(|of| !of.is_whole) {
            link.edit(key, |of| of.rebuilt_at = link.now());
        }
        let next = match before {
            Some(places @ Places { diverged: Some(at), .. }) => {
                rejoin(found, places, *at, link.view().topics.is_table(&key.0))
            }
            None if !(link.view().wants)(&key.0) => {
                return Err(Fault::Transient("the topic is excluded".into()));
            }
            _ if !(link.view().wants)(&key.0) => Next::Store(None),
            Some(_) if self.configure(&key.0, Now::ZERO).await?.sets_timestamps => Next::Store(None),
            Some(places)
                if places.is_whole && found.known.has_lagged(self.longest_lag(&key.0), link.now()) =>
            {
                tracing::warn!(
                    topic = &*key.0,
                    partition = key.1,
                    "the copy begins anew: it was behind for longer than delete.retention.ms"
                );
                Next::Store(Some(Places::none(link.target.id).continued(
                    0,
                    found.log.rest_from(0, found.source.start).first,
                    &found.target,
                )))
            }
            Some(places) if places.open().is_some() => self.resume(found, places).await?,
            // The topic has returned from another chain.
            Some(places) if !places.spans().is_empty() => {
                continued(found, places, places.end(found.target.end))
            }
            _ => self.begin(found).await?,
        };
        match next {
            Next::Store(_) | Next::Deliver(_) if !link.view().share.leads => {
                link.tell_fleet(key, None);
                return Err(Fault::Transient("the leader has to store a new place".into()));
            }
            Next::Store(after) => {
                link.edit(key, |of| (of.cursor, of.gap, of.taken_until) = (None, None, Now::ZERO));
                return Ok(Some(Change {
                    log: key.clone(),
                    clusters: [link.source.id, link.target.id],
                    before: before.cloned(),
                    after,
                }));
            }
            Next::Deliver(place) => {
                let batch_bytes = self.configure(&key.0, Now::ZERO).await?.batch_bytes;
                link.edit(key, |of| of.owner = Owner::Late(place, batch_bytes));
                link.late.notify_one();
            }
            Next::Copy(cursor, rest, longest_gap) => {
                let packing = Packing {
                    batch_bytes: self.configure(&key.0, Now::ZERO).await?.batch_bytes,
                    longest_gap,
                };
                let history_end = if before.is_some_and(|of| of.is_whole) { OPEN } else { found.source.end };
                self.lanes.add(
                    &link,
                    key,
                    Copying {
                        rest,
                        cursor,
                        packing,
                        ids,
                        history_end,
                        longest_lag: self.longest_lag(&key.0).filter(|_| history_end == OPEN),
                        active_at: link.now(),
                    },
                )?;
            }
        }
        Ok(None)
    }

    /// After this lag the source may have removed tombstones that the copy has not got. Their keys would return at a switch.
    fn longest_lag(&self, topic: &str) -> Option<Duration> {
        Some(self.configured.get(topic)?.1.tombstones?.max(REBUILT_AFTER))
    }

    /// The first place. The standby must have no records that somebody may want.
    async fn begin(&mut self, Found { key, log, source, target, .. }: &Found<'_>) -> Result<Next, Fault> {
        let first = log
            .spans()
            .iter()
            .find(|span| span.cluster == self.link.source.id && span.end > source.start.max(span.real))
            .unwrap_or(log.open());
        let mut places = Places::none(self.link.target.id).continued(0, first.number(source.start), target);
        places.is_whole = source.end - source.start <= COPY_SHORT_HISTORY;
        let has_span = log.end_on(places.cluster).is_some();
        if log.with_places(places.clone()).is_none() || (has_span && !target.is_empty()) {
            return Err(Fault::Lasting(
                "its records lie on several clusters: the copy begins when only the active one has any left"
                    .into(),
            ));
        }
        let (view, ends) = (self.link.view(), &self.link.target.cluster.ends);
        let has_records =
            |index| ends.end(&key.0, index).map(|end| end > ends.start(&key.0, index).unwrap_or(0));
        let is_former = view.topics.has_restarted(&key.0)
            && view.logs.of(&key.0).is_none()
            && (0..).map_while(has_records).any(|has| has);
        if is_former && target.is_empty() {
            return Err(self.link.target.transient("it has the former topic of this name"));
        }
        // A lane may have written there before it learnt that the topic was created again.
        if !target.is_empty()
            && !matches!(self.origin((key, None), target.start).await?, Origin::Misplaced(_))
        {
            return Err(Fault::Lasting(format!(
                "{} has records of its own, which the active cluster may have lost: save them and delete the topic there, or exclude it",
                self.link.target.cluster.name
            )));
        }
        if self.configure(&key.0, self.begun).await?.sets_timestamps {
            return Err(Fault::Lasting("a copy would get new timestamps: set message.timestamp.type to CreateTime, or exclude the topic".into()));
        }
        Ok(Next::Store(Some(places)))
    }

    /// Checks the end of the open place.
    async fn resume(&mut self, found: &Found<'_>, places: &Places) -> Result<Next, Fault> {
        let (Found { key, log, known, source, target }, start) =
            (found, places.open().map_or(0, |open| open.real));
        let (written, end) = (start.max(target.start)..target.end, places.end(target.end));
        let shift = places.shift().unwrap_or(0);
        let cursor = match known.cursor.filter(|known| (known.offset, known.shift) == (target.end, shift)) {
            Some(known) => known,
            None if written.is_empty() => Cursor { offset: target.end, run: None, shift },
            None => match self.origin((key, Some(shift)), target.end - 1).await? {
                Origin::Copy(run) => Cursor { offset: target.end, run: Some(run), shift },
                last => {
                    return Ok(match self.first_wrong((key, Some(shift)), written, last).await? {
                        // Compaction may prefer the hidden batch, so its records are copied again.
                        (offset, Origin::Misplaced(meant)) => {
                            continued(found, places, places.end(offset.min(meant)))
                        }
                        _ => self.give_up(key, "somebody else writes there"),
                    });
                }
            },
        };
        let next = known.gap.filter(|[from, _]| *from == end).map_or(end, |[_, to]| to);
        let rest = log.rest_from(next, source.start);
        if rest.first > log.rest_from(next, 0).first {
            tracing::warn!(
                cluster = &*self.link.target.cluster.name,
                topic = &*key.0,
                partition = key.1,
                "records were deleted before they were copied"
            );
        }
        Ok(if rest.real > source.end {
            self.give_up(key, "the active cluster has lost records")
        } else if rest.first != end || target.end < start {
            Next::Store(Some(places.continued(end, rest.first, target)))
        } else if !places.is_whole && source.end - rest.real <= COPY_SHORT_HISTORY {
            let mut whole = places.clone();
            whole.is_whole = true;
            Next::Store(Some(whole))
        } else {
            Next::Copy(cursor, rest, places.longest_gap())
        })
    }

    /// The standby keeps its records, but they no longer count as a copy.
    fn give_up(&self, (topic, partition): &Log, why: &str) -> Next {
        tracing::error!(cluster = &*self.link.target.cluster.name, %topic, partition, "the copy no longer matches its source: {why}");
        Next::Store(Some(Places::none(self.link.target.id)))
    }

    /// The first of these offsets that has no copy at its right place. `found`: what the last one has.
    async fn first_wrong(
        &mut self,
        key: (&Log, Option<i64>),
        offsets: Range<i64>,
        mut found: Origin,
    ) -> Result<(i64, Origin), Fault> {
        let (mut low, mut high) = (offsets.start, offsets.end - 1);
        while low < high && !matches!(found, Origin::Foreign) {
            let middle = low.midpoint(high);
            match self.origin(key, middle).await? {
                Origin::Copy(_) => low = middle + 1,
                wrong => (high, found) = (middle, wrong),
            }
        }
        Ok((high, found))
    }

    /// `shift`: that of the place to which the offset belongs.
    async fn origin(&mut self, (key, shift): (&Log, Option<i64>), offset: i64) -> Result<Origin, Fault> {
        let header = match self
            .last_batches
            .remove(key)
            .filter(|last| (last.base_offset..=last.last_offset()).contains(&offset))
        {
            Some(last) => last,
            None => {
                let fetched = self.target.read(key, offset, 1, false).await?;
                fetched
                    .batches()?
                    .first()
                    .ok_or_else(|| self.link.target.transient("its records cannot be read"))?
                    .header
            }
        };
        Ok(match Run::of(&header) {
            Some((run, meant))
                if meant == header.base_offset
                    && shift.is_none_or(|shift| Run::has_shift(&header, shift)) =>
            {
                Origin::Copy(run)
            }
            Some((_, meant)) => Origin::Misplaced(meant),
            // A coordinator has ended a transaction from the time when this cluster was active.
            None if header.is_control() && shift.is_some() => Origin::Misplaced(header.base_offset),
            None => Origin::Foreign,
        })
    }

    /// Copies the settings of a topic, unless that was done at `since` or later.
    async fn configure(&mut self, topic: &Arc<str>, since: Now) -> Result<Settings, Fault> {
        if let Some((_, settings)) = self.configured.get(topic).filter(|(at, _)| *at >= since) {
            return Ok(*settings);
        }
        let found = self.topics.configure(std::slice::from_ref(topic)).await?.remove(topic);
        let settings = self.link.source.part(found.map(Ok))??;
        self.configured.insert(topic.clone(), (self.link.now(), settings));
        Ok(settings)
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
            let mut back = Topics::new(&link.target, &link.source);
            if let Err(Fault::Transient(why) | Fault::Lasting(why)) = back.create(topic).await {
                tracing::debug!(%topic, "the topic is created later: {why}");
            }
            (link.source.look_up)(std::slice::from_ref(topic));
        }
    }

    async fn compare_settings(&mut self) {
        if self.begun < self.settings_at {
            return;
        }
        self.settings_at = self.begun + SETTINGS_PAUSE;
        let mut old: Vec<_> =
            self.configured.iter_mut().filter(|(_, (at, _))| *at + SETTINGS_INTERVAL <= self.begun).collect();
        old.sort_by_key(|(_, (at, _))| *at);
        old.truncate(SETTINGS_ROUND);
        let topics: Vec<Arc<str>> = old.iter().map(|(topic, _)| Arc::clone(topic)).collect();
        let Ok(mut found) = self.topics.configure(&topics).await else { return };
        for (topic, (at, known)) in old {
            *at = self.begun;
            match found.remove(topic) {
                Some(Ok(settings)) => *known = settings,
                Some(Err(Fault::Lasting(why))) => {
                    tracing::warn!(cluster = &*self.link.target.cluster.name, %topic, "the settings do not follow: {why}");
                }
                _ => {}
            }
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

/// A standby that may have records from the number `diverged` on. They are delivered, and then hidden.
fn rejoin(found: &Found<'_>, places: &Places, diverged: i64, is_table: bool) -> Next {
    let end = places.end(found.target.end);
    let due = diverged.max(found.known.delivered);
    // The active cluster took over before it had delivered its own late records. In a table they lie behind the running readers.
    let passed = found.log.rest_from(due, found.source.start);
    if is_table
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
    places
        .within(from..end)
        .first()
        .map_or_else(|| continued(found, places, diverged.min(end)), |late| Next::Deliver(*late))
}

/// A new place at the standby's end. The copy is right before the number `valid`.
fn continued(Found { log, source, target, .. }: &Found<'_>, places: &Places, valid: i64) -> Next {
    Next::Store(Some(places.continued(valid, log.rest_from(valid, source.start).first, target)))
}
