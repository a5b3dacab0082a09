//! How far a standby is behind, and the [verdict](Evidence::flaw) on each topic: for operators, for a failback, and for a planned switch.

mod meter;

use super::{
    link::{Link, Owner, Partition, RETRY},
    shares,
    topics::{Reach, Topics},
};
use crate::tasks::compute;
use pointsman_core::{
    TopicPartition,
    limits::{COPY_READY_LAG, COPY_SHORT_HISTORY, ENDS_WAIT, FENCE_WAIT},
    log::{
        self, OPEN, Places, ReplayedTails, Rule, Stage,
        standby::{Evidence, Flaw},
    },
    observe::replication::TopicCopy,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two checks while a planned switch waits.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// By then another instance has checked a new first offset of its copy, also of an idle one, and has reported a loss.
const START_CHECKED_AFTER: Duration = Duration::from_secs(15);

/// Where the copy of a partition stands.
struct Standing {
    evidence: Evidence,

    /// The numbers at which the copy and the log end.
    copied: i64,
    end: i64,
    /// The offsets of the log, and those that the copy lacks.
    records: i64,
    missing: i64,
}

/// What the partitions of a topic have in common.
#[derive(Clone, Copy)]
struct Common {
    /// Both clusters answer, and have the topics that the log refers to.
    is_same_topic: bool,
    unapplied: Option<&'static str>,
    /// This instance waits for the leader's audit.
    is_unaudited: bool,
    commits_age: Option<Duration>,
}

pub(super) async fn run(link: Arc<Link>) {
    let (mut meter, mut in_use) = (meter::Meter::default(), usize::MAX);
    loop {
        let _ = timeout(INTERVAL, link.verdict_due.notified()).await;
        let is_informed = link.is_informed.load(Ordering::Relaxed)
            || (!link.has_unchecked_journal() && link.partitions().are_all_tried());
        let mut progress = meter.measure(&link);
        // The age of a lag is known only from the start of this copier on.
        progress.is_ready &= link.now() > link.started + COPY_READY_LAG + INTERVAL
            || progress.topics.iter().all(|of| of.lag_records <= COPY_SHORT_HISTORY.unsigned_abs());
        link.progress.send_replace(progress);
        link.is_informed.store(is_informed, Ordering::Relaxed);
        if std::mem::replace(&mut in_use, super::ends::note_poll(&link)) != in_use {
            tracing::debug!(cluster = &*link.target.cluster.name, "the standby has {in_use} topics in use");
        }
    }
}

/// See [`Copier::caught_up`](super::Copier::caught_up). The standby may lack these tails.
pub(super) async fn caught_up(
    link: Arc<Link>,
    patience: Duration,
    tails: &ReplayedTails,
) -> Result<(), String> {
    if !Rule::Handover.holds() {
        return Ok(());
    }
    let (begun, mut why) = (link.now(), "the end offsets are not known".to_owned());
    link.commits_due.notify_one();
    let copied = async {
        let [reads, reads_of_copies] = [&link.source, &link.target].map(|side| side.cluster.ends.reads());
        let mut idle = BTreeSet::new();
        // Late records may still be delivered, so the ends are read again after any wait; in a large copy only those that can grow.
        loop {
            let (mut can_grow, copied) = (growing_topics(&link), acknowledged_ends(&link));
            let (_, ends) = tokio::join!(
                link.source.asker.fenced_ends(idle.clone(), reads),
                link.target.asker.extents(take(&mut idle), reads_of_copies)
            );
            let lost = copied.into_iter().find_map(|(ref log @ (ref topic, index), copied)| {
                match ends.get(topic, index) {
                    Some(end) => (end < copied).then(|| {
                        format!("the standby has lost records of partition {index} of topic {topic}")
                    }),
                    None => link.target.leader(log).is_ok().then(|| {
                        format!("the standby does not report the end of partition {index} of topic {topic}")
                    }),
                }
            });
            if let Some(lost) = &lost {
                why.clone_from(lost);
                sleep(RETRY).await;
            }
            let mut late = compute(link.is_large(), || behind(&link, tails, |_| true));
            if late.is_empty() && lost.is_none() {
                return true;
            } else if link.is_large() && lost.is_none() {
                can_grow.append(&mut growing_topics(&link));
                let topology = link.source.cluster.topology.load();
                let is_idle = |topic: &&Arc<str>| !can_grow.contains(*topic) && !late.contains_key(*topic);
                idle.extend(topology.topics.keys().filter(is_idle).cloned());
            }
            // Clients wait, so the other topics are visited only once more, at the end.
            while let Some(first) = late.values().next() {
                why.clone_from(first);
                if let Some(topic) = replaced_copy(&link) {
                    why = format!("the standby has lost its copy of topic {topic}");
                    return false;
                }
                sleep(CHECK_INTERVAL).await;
                late = behind(&link, tails, |topic| late.contains_key(topic));
            }
            if !idle.is_empty() {
                "the time has run out in the last check of all topics".clone_into(&mut why);
            }
        }
    };
    let mut views = link.around.view.clone();
    let deleted = async {
        drop(
            views
                .wait_for(|view| {
                    !view
                        .topics
                        .deletions
                        .get(&link.target.id)
                        .is_some_and(|due| due.values().any(|of| of.0 == log::Deletion::Topic))
                })
                .await,
        );
    };
    let (copied, _, settings) = tokio::join!(
        timeout(patience, copied),
        timeout(patience / 2, deleted),
        timeout(ENDS_WAIT.max(patience / 2), copy_settings(&link))
    );
    if copied != Ok(true) {
        return Err(why);
    }
    if let Ok(Some(why)) = settings {
        return Err(why);
    }
    if settings.is_err() {
        tracing::warn!(
            cluster = &*link.target.cluster.name,
            "the switch goes on before all settings of topics are compared; check those that you have changed just before it"
        );
    }
    // The old cluster is asked for commits too, so this only matters if that is lost next.
    let mut commits = link.commits_copied.subscribe();
    let commits = async { drop(commits.wait_for(|at| *at >= Some(begun)).await) };
    let (_, shares) =
        tokio::join!(timeout(FENCE_WAIT, commits), timeout(FENCE_WAIT, shares::copy_now(&link)));
    if shares.is_err() {
        tracing::warn!(
            cluster = &*link.target.cluster.name,
            "the switch goes on before the start offsets of all share groups are copied; their consumers can get records again"
        );
    }
    Ok(())
}

/// A partition with records that neither the copy nor the journal has, and whether they can be read. Such ones come first.
/// `reads`: of the ends, at the fence.
pub(super) fn first_lacking(link: &Link, reads: i64) -> Option<(String, bool)> {
    let (view, unstable, source) = (link.view(), link.unstable_in_journal(), &link.source.cluster.ends);
    let topology = link.source.cluster.topology.load();
    let topics = topology.topics.values().filter(|of| (view.wants)(&of.name));
    let all = topics.flat_map(|of| (0..).take(of.partitions.len()).map(|index| (of.name.clone(), index)));
    let stays_live = !view
        .troubles
        .keys()
        .any(|(topic, _)| pointsman_core::cluster::complaints::is_coordinator_log(topic));
    let lacking = all.filter_map(|ref key @ (ref topic, index)| {
        let (trouble, partition) =
            (view.troubles.get(key), link.partitions().get(key).cloned().unwrap_or_default());
        let is_readable = trouble.is_none_or(|trouble| trouble.cause.is_readable());
        let offsets = [source.start(topic, index), source.end(topic, index)];
        let standing =
            Standing::of(link, (key, &link.log(key)), (&partition, Common::of(link, topic)), offsets);
        let is_journaled = unstable.get(key).is_some_and(|unstable| {
            unstable.follows(&partition, standing.copied) && unstable.numbers.end >= standing.end
        });
        // Nobody is owed what a standby in sync lacks.
        let is_protected = link.is_in_sync() && link.covers(topic) && !link.is_unprotected(topic);
        let is_idle = trouble.is_some_and(|trouble| trouble.stuck.is_none()) && offsets[1].is_some();
        if (is_protected && !is_readable) || (stays_live && standing.is_left_out(link, key)) {
            None
        } else if standing.missing > 0 && !is_journaled {
            link.take_over(key);
            let why = format!("partition {index} of topic {topic} lacks {} records", standing.missing);
            Some((why, is_readable && !standing.evidence.needs_operator))
        } else {
            let is_unknown = !is_protected && !is_idle && source.end_after(topic, index, reads).is_none();
            is_unknown
                .then(|| (format!("partition {index} of topic {topic} may lack its last records"), false))
        }
    });
    lacking.max_by_key(|(_, is_readable)| *is_readable)
}

/// The topics that can get records behind a fence: late ones, markers, and further ones of producers whose records have been copied lately.
fn growing_topics(link: &Link) -> BTreeSet<Arc<str>> {
    let (view, topology) = (link.view(), link.source.cluster.topology.load());
    let mut topics = BTreeSet::from_iter(link.activity().topics_in_use());
    topics.extend(view.logs.with_tails().map(|(topic, _)| topic.clone()));
    topics.extend(topology.topics.keys().filter(|topic| link.is_transactional(topic)).cloned());
    topics
}

/// Where the lanes of all instances take their copies to end. They notice a loss only at their next check.
fn acknowledged_ends(link: &Link) -> Vec<(TopicPartition, i64)> {
    let partitions = link.partitions();
    let copying =
        partitions.iter().filter(|(_, partition)| matches!(partition.owner, Owner::Lane | Owner::Peer));
    copying
        .filter_map(|(log, partition)| Some((log.clone(), link.end_of_copy(log, Some(partition))?)))
        .collect()
}

/// A topic that the standby has deleted and got again. No fence can wait for that, because its new copy begins only afterwards.
pub(super) fn replaced_copy(link: &Link) -> Option<Arc<str>> {
    let (view, standby) = (link.view(), link.target.id);
    let [originals, copies] = [&link.source, &link.target].map(|side| side.cluster.topology.load());
    let mut replaced =
        originals.topics.keys().filter(|topic| view.topics.is_replaced(standby, topic, &copies));
    let had_copy = |topic: &Arc<str>| (view.wants)(topic) && link.whole_place(&(topic.clone(), 0)).is_some();
    replaced.find(|topic| had_copy(topic) && !view.topics.awaits_deletion(standby, topic)).cloned()
}

/// Only the machine can tell whether records that the standby has deleted had expired.
fn is_start_checked(link: &Link, log: &TopicPartition, partition: &Partition) -> bool {
    let checked = match partition.measured.start {
        (start, since) if partition.owner == Owner::Peer && link.now() >= since + START_CHECKED_AFTER => {
            start
        }
        _ => partition.memory.checked_start,
    };
    !link.has_lost_start(log, &link.log(log), checked)
}

/// After the switch, a change that has not followed yet would count only if it keeps more. Returns why the standby would delete too much.
pub(super) async fn copy_settings(link: &Arc<Link>) -> Option<String> {
    let (view, all) =
        (link.view(), Vec::from_iter(link.source.cluster.topology.load().topics.keys().cloned()));
    let copied = all.iter().filter(|topic| view.has_settings_copied(topic));
    let copied = Vec::from_iter(copied.map(|topic| (topic.clone(), Reach::of(link, topic))));
    Box::pin(Topics::new(link).configure(copied)).await.into_iter().find_map(|(topic, settings)| {
        let name = settings.ok()?.unapplied.filter(|_| link.whole_place(&(topic.clone(), 0)).is_some())?;
        Some(format!("{name} of topic {topic} keeps less on the standby"))
    })
}

/// Those of the asked topics that are not in sync, each with the cause.
fn behind(link: &Link, tails: &ReplayedTails, is_asked: impl Fn(&str) -> bool) -> BTreeMap<Arc<str>, String> {
    let (view, topology) = (link.view(), link.source.cluster.topology.load());
    let topics = topology.topics.values().filter(|of| is_asked(&of.name) && (view.wants)(&of.name));
    topics
        .filter_map(|of| Some((of.name.clone(), first_behind(link, tails, &of.name, of.partitions.len())?)))
        .collect()
}

/// The first partition of a topic that is not in sync. The leader takes all such partitions over, because the others have stopped at the fence.
fn first_behind(link: &Link, tails: &ReplayedTails, topic: &Arc<str>, partitions: usize) -> Option<String> {
    let (common, source, mut first) = (Common::of(link, topic), &link.source.cluster.ends, None);
    for index in (0..).take(partitions) {
        let log = (topic.clone(), index);
        let partition = link.partitions().get(&log).cloned().unwrap_or_default();
        let offsets = [source.start(topic, index), source.end(topic, index)];
        let standing = Standing::of(link, (&log, &link.log(&log)), (&partition, common), offsets);
        let is_copying = partition.owner == Owner::Lane
            || (partition.owner == Owner::Peer && standing.copied == standing.end);
        let tail = tails.get(topic).and_then(|tails| tails.get(&index));
        let has_all = standing.missing == 0 || tail == Some(&(standing.copied..standing.end));
        let open_check = if partition.owner == Owner::Replay || standing.is_left_out(link, &log) {
            continue;
        } else if !is_start_checked(link, &log, &partition) {
            link.urgent_checks.fetch_add((partition.owner == Owner::Lane).into(), Ordering::Relaxed);
            Some("the standby has deleted records, which is being checked")
        } else if !has_all {
            None
        } else if !is_copying || !standing.evidence.flaw().is_none_or(Flaw::is_delay) {
            Some("its copy is still to be compared with the active cluster")
        } else {
            continue;
        };
        link.take_over(&log);
        first.get_or_insert_with(|| {
            let why = common.reason(&partition).or(open_check.map(Into::into));
            let why = why.map(|why| format!(" ({why})")).unwrap_or_default();
            format!(
                "partition {index} of topic {topic} is not in sync, and lacks {} records{why}",
                standing.missing
            )
        });
    }
    first
}

impl Common {
    fn of(link: &Link, topic: &str) -> Self {
        Self {
            is_unaudited: false,
            is_same_topic: link.is_up() && link.topic_ids(topic).is_some(),
            unapplied: link.policies().get(topic).and_then(|policy| policy.unapplied),
            commits_age: link.commits_copied.borrow().map(|at| link.now().saturating_sub(at)),
        }
    }

    fn reason(&self, partition: &Partition) -> Option<String> {
        let is_in_doubt = partition.memory.is_in_doubt() || self.is_unaudited;
        let doubt = || "compaction may have changed the copy, which is being compared".into();
        let unapplied = || self.unapplied.map(|name| format!("{name} keeps less on the standby"));
        partition.reason().or_else(unapplied).or_else(|| is_in_doubt.then(doubt))
    }
}

impl Standing {
    /// `start` and `end`: of the log on the active cluster.
    fn of(
        link: &Link,
        (key, log): (&TopicPartition, &log::Log),
        (partition, common): (&Partition, Common),
        [start, end]: [Option<i64>; 2],
    ) -> Self {
        let places = log.places(link.target.id);
        let offset = link.end_of_copy(key, Some(partition));
        let is_checked = match partition.owner {
            Owner::Lane => true,
            Owner::Peer => offset.is_some() && partition.is_well_elsewhere(),
            Owner::Survey | Owner::Late | Owner::Audit | Owner::Replay => {
                partition.cursor.is_some() && partition.fault.is_none()
            }
        };
        let evidence = Evidence {
            stage: places.map_or(Stage::Absent, Places::stage),
            needs_operator: partition.need().is_some(),
            is_checked: is_checked && common.is_same_topic && end.is_some(),
            has_settings: common.unapplied.is_none()
                && !partition.memory.is_in_doubt()
                && !common.is_unaudited,
            lag: partition.memory.lag,
            commits_age: common.commits_age,
        };
        let copied = places.and_then(|of| {
            Some(of.end(offset.or(of.open().map(|open| open.real))?).min(of.diverged().unwrap_or(OPEN)))
        });
        let start = link.starts(key, start.unwrap_or(0));
        let (first, end) = (log.rest_from(0, start).first, log.open().number(end.unwrap_or(0)));
        let copied = copied.unwrap_or(0).max(first);
        let copied = if Rule::Progress.holds() { copied } else { end };
        let [records, missing] = [first, copied].map(|from| log.records(from..end, start));
        Self { evidence, copied, end, records, missing }
    }

    fn add_to(&self, topic: &mut TopicCopy, reason: impl FnOnce() -> Option<String>) {
        let flaw = self.evidence.flaw();
        if flaw > topic.flaw || topic.reason.is_none() {
            topic.reason = reason().or(topic.reason.take());
        }
        topic.judge(flaw);
        topic.lag_seconds = topic.lag_seconds.max(self.evidence.lag.as_secs());
        topic.partitions += 1;
        topic.stopped_partitions += u32::from(self.evidence.needs_operator);
        topic.records += self.records.unsigned_abs();
        topic.lag_records += self.missing.unsigned_abs();
    }

    /// Whether no switch waits for it: it has no copy, and will get none without an operator. Its records stay on their cluster.
    fn is_left_out(&self, link: &Link, key: &TopicPartition) -> bool {
        self.evidence.needs_operator
            && matches!(self.evidence.stage, Stage::Absent | Stage::FirstCopy)
            && link.target.leader(key).is_ok()
    }
}
