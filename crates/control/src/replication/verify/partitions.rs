//! The comparison of one partition: whether its copy is running, and which numbers both clusters should have.

use super::{
    super::{
        brokers::Brokers,
        link::{Fault, Link},
    },
    compare::{Counts, Outcome, Records, Rules, compare},
    reader::Reader,
};
use crate::{clock::Clock, kafka::Log};
use pointsman_core::log::{self, Places};
use std::{collections::BTreeMap, ops::Range, slice::from_ref, sync::Arc};

/// Keys whose newer record is searched at a time: about 35 MB.
const PENDING_KEYS: usize = 400_000;

pub(super) struct Comparer<'a> {
    link: &'a Link,
    source: Brokers,
    target: Brokers,
    /// For each topic: its `delete.retention.ms`, if it is compacted.
    tables: BTreeMap<Arc<str>, Option<i64>>,
}

/// A partition at one moment. The fields are read in this order, so that under traffic a copy seems neither too short nor too long.
pub(super) struct Bounds {
    log: log::Log,
    /// The offset up to which the standby has acknowledged the copy.
    acknowledged: i64,
    target: Range<i64>,
    source: Range<i64>,
}

impl<'a> Comparer<'a> {
    pub(super) fn new(link: &'a Link) -> Self {
        Self {
            link,
            source: Brokers::new(&link.source),
            target: Brokers::new(&link.target),
            tables: BTreeMap::new(),
        }
    }

    /// Leaves out the partitions whose offsets a cluster does not report.
    pub(super) async fn bounds(&mut self, keys: &[Log]) -> BTreeMap<Log, Bounds> {
        let link = self.link;
        if !link.is_up() {
            return BTreeMap::new();
        }
        let acknowledged =
            |key| link.partitions().get(key).and_then(|of| of.cursor).map_or(0, |of| of.offset);
        let known = Vec::from_iter(keys.iter().map(|key| (key, link.log(key), acknowledged(key))));
        let (mut targets, mut sources) = (self.target.offsets(keys).await, self.source.offsets(keys).await);
        let all = known.into_iter().filter_map(|(key, log, acknowledged)| {
            Some((
                key.clone(),
                Bounds { log, acknowledged, target: targets.remove(key)?, source: sources.remove(key)? },
            ))
        });
        all.collect()
    }

    pub(super) async fn compare(&mut self, key: &Log, bounds: Option<Bounds>) -> Result<Outcome, Fault> {
        let link = self.link;
        if !link.is_up() {
            return Err(Fault::Transient("one of the clusters has no quorum".into()));
        }
        check_running(link, key, false)?;
        let Some(bounds) = bounds else {
            [&link.source, &link.target].iter().for_each(|side| (side.look_up)(from_ref(&key.0)));
            return Err(Fault::Transient("no leader reports the partition's offsets".into()));
        };
        let outcome = self.read(key, &bounds, whole(bounds.log.places(link.target.id))?).await?;
        if link.topic_ids(&key.0).is_none() || link.log(key) != bounds.log {
            return Err(Fault::Transient("its copy was moved or given up during the comparison".into()));
        } else if let Outcome::Equal(counts) = &outcome {
            check_running(link, key, counts.lag > 0)?;
        }
        Ok(outcome)
    }

    async fn read(&mut self, key: &Log, bounds: &Bounds, places: &Places) -> Result<Outcome, Fault> {
        let Bounds { log, acknowledged, target, source } = bounds;
        let now = i64::try_from(Clock::unix_ms()).unwrap_or(0);
        let rules = Rules {
            copied: places.end(target.end.max(*acknowledged).max(places.open().map_or(0, |open| open.real))),
            end: log.open().number(source.end),
            expired: self.tombstone_retention(&key.0).await?.map(|ms| now.saturating_sub(ms)),
            pending_keys: PENDING_KEYS,
        };
        let spans = Vec::from_iter(log.active_spans().copied());
        let mut sides = [
            Reader::new(&mut self.source, key, &spans, source.clone()),
            Reader::new(&mut self.target, key, places.spans(), target.clone()),
        ];
        let [first, first_copied] = sides.each_ref().map(Reader::start);
        let [lag, trimmed] =
            [rules.copied.max(first)..rules.end, first..first_copied.min(rules.end)].map(|numbers| {
                log.records(numbers, |on| if on.is_foreign() { i64::MAX } else { source.start })
                    .unsigned_abs()
            });
        Ok(match compare(&mut sides, &rules).await? {
            Outcome::Equal(counts) => Outcome::Equal(Counts { lag, trimmed, ..counts }),
            different => different,
        })
    }

    /// `None`: the topic is not compacted. The standby gets both settings from the active cluster.
    async fn tombstone_retention(&mut self, topic: &Arc<str>) -> Result<Option<i64>, Fault> {
        const NAMES: [&str; 2] = ["cleanup.policy", "delete.retention.ms"];
        if !self.tables.contains_key(topic) {
            let (side, mut admin) = self.source.controller().await?;
            let found = side.ask(admin.settings(from_ref(topic), Some(&NAMES))).await?.pop();
            let settings = side.part(found.map(|(_, settings)| settings))?;
            let [policy, ms] = NAMES.map(|name| {
                settings
                    .iter()
                    .find(|of| of.name == name)
                    .and_then(|of| of.value.as_deref())
                    .unwrap_or_default()
            });
            self.tables
                .insert(topic.clone(), policy.contains("compact").then(|| ms.parse().unwrap_or(i64::MAX)));
        }
        Ok(self.tables[topic])
    }
}

fn whole(places: Option<&Places>) -> Result<&Places, Fault> {
    match places.filter(|of| of.open().is_some()) {
        None => Err("it has no copy"),
        Some(Places { diverged: Some(_), .. }) => Err("its late records are not delivered yet"),
        Some(Places { is_whole: false, .. }) => Err("its first copy has not ended"),
        Some(places) => Ok(places),
    }
    .map_err(|why| Fault::Transient(why.into()))
}

/// A copy that does not get further is equal up to its end, but must not pass.
fn check_running(link: &Link, key @ (topic, _): &Log, is_behind: bool) -> Result<(), Fault> {
    let (topics, partitions) = (link.progress.borrow().topics.clone(), link.partitions());
    match partitions.get(key).and_then(|of| of.fault.as_ref()) {
        Some(Fault::Lasting(why)) => return Err(Fault::Lasting(format!("its copy has stopped: {why}"))),
        Some(Fault::Transient(why)) if is_behind => {
            return Err(Fault::Transient(format!("its copy is failing: {why}")));
        }
        _ => {}
    }
    // Of the partitions that other instances of a fleet copy, only the sums by topic are known.
    let Ok(at) = topics.binary_search_by(|of| of.topic.cmp(topic)) else { return Ok(()) };
    let own = partitions.range((topic.clone(), 0)..(topic.clone(), i32::MAX));
    let stopped = own.filter(|(_, of)| matches!(of.fault, Some(Fault::Lasting(_))));
    match &topics[at].reason {
        Some(why) if topics[at].stopped_partitions as usize > stopped.count() => {
            Err(Fault::Transient(format!("the copy of its topic has stopped: {why}")))
        }
        _ => Ok(()),
    }
}
