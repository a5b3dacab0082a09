//! A switch of a whole chain: what is known of its clusters becomes the [`Switch`] of each partition.

use super::{BrokerOffset, ClusterId, Generation, Log, Logs, OPEN, Rest, Returned, Switch, switch::GapMark};
use crate::{TopicPartition, cluster::LogOffsets, limits::TABLE_ROOM};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What is known when producers go to another cluster, or when clusters are taken in.
#[derive(Debug, Clone, Default)]
pub struct ChainSwitch {
    /// Generation of the switch.
    pub generation: Generation,
    /// The cluster that producers leave.
    pub from: ClusterId,
    /// The cluster that they go to: the same one, if others are only taken in.
    pub to: ClusterId,
    /// The topics of `from`, each with its number of partitions; `None`: it has not listed them.
    pub topics: Option<BTreeMap<Arc<str>, usize>>,
    /// The topics of `to`. They stand for those of `from` if it has not listed its own, for example since the start of this process.
    pub likely: BTreeMap<Arc<str>, usize>,
    /// Where the logs of `from` end, if they were polled after its last answer.
    pub exact: LogOffsets,
    /// See [`FormerEnds::appended`](super::switchover::FormerEnds::appended). No client knows a later offset, but writes in flight may get one.
    pub fenced: LogOffsets,
    /// Where they ended at the last poll.
    pub polled: LogOffsets,
    /// Their [ceilings](crate::cluster::Growth::ceilings), as far as they are known.
    pub ceilings: LogOffsets,
    /// The clusters that are live after the switch.
    pub live: BTreeMap<ClusterId, Holding>,
    /// Clusters that could not be asked for their copy when the state was restored. They may have spans that nobody else knows.
    pub in_doubt: BTreeSet<ClusterId>,
    /// Whether `to` has copies of all records, at other offsets.
    pub is_replicated: bool,
    /// The topics that Pointsman copies, or is about to.
    pub copied: BTreeSet<Arc<str>>,
    /// At a failover to a standby in sync: says of which topics it has all that was acknowledged or read.
    pub in_sync: Option<Arc<crate::config::CopyConfig>>,
    /// The topics that are excepted from that.
    pub unprotected: BTreeSet<Arc<str>>,
    /// An older instance of a fleet may not note what its readers pass over.
    pub is_in_fleet: bool,
    /// The compacted topics. Their records keep their order.
    pub tables: BTreeSet<Arc<str>>,
    /// The topics of which no cluster says whether they are compacted. They keep their order too, and no reader misses a record.
    pub maybe_tables: BTreeSet<Arc<str>>,
    /// Where the logs of `to` end, if that was [read for this switch](Self::take_table_ends).
    pub table_ends: Option<LogOffsets>,
    /// The ends on `to` that were read while this instance had no filler in flight; `None`: there was no copier.
    pub settled: Option<LogOffsets>,
    /// Other instances may still have copies in flight. For a standby in sync those have no fillers, because the leader copies transactions.
    pub has_overdue_copies: bool,
    /// What an accepted replay has written behind the copies on `to`.
    pub replayed: super::ReplayedTails,
    /// See [`Replay::undecided`](super::Replay::undecided).
    pub undecided: super::ReplayedTails,
    /// For [`Log::in_doubt`].
    pub seconds: u32,
}

/// What a live cluster has at a switch.
#[derive(Debug, Clone, Default)]
pub struct Holding {
    /// Where its logs begin.
    pub starts: LogOffsets,
    /// Where they end.
    pub ends: LogOffsets,
    /// Topics that it has deleted since its spans were written.
    pub deleted: BTreeSet<Arc<str>>,
    /// For a cluster that the switch takes in.
    pub returned: Option<Back>,
}

/// What is known of a cluster that was not live.
#[derive(Debug, Clone, Default)]
pub struct Back {
    /// See [`Returned::passed`].
    pub passed: LogOffsets,
    /// Where its logs ended when it came back. What stands behind that was written since, perhaps in the place of lost records.
    pub kept: LogOffsets,
}

impl ChainSwitch {
    /// The topics that may get other logs, each with its number of partitions.
    pub(super) fn moved_topics(&self, before: &Logs) -> BTreeMap<Arc<str>, usize> {
        let mut topics = self.topics.as_ref().unwrap_or(&self.likely).clone();
        for (topic, logs) in before.iter() {
            let partitions = topics.entry(topic.clone()).or_default();
            *partitions = logs.len().max(*partitions);
        }
        // Nothing was left behind in a log that has always been on the cluster where producers stay.
        let stays = |topic: &str| self.is_in_place() && before.get(topic, 0).is_none();
        topics.retain(|topic, _| !stays(topic) && !before.has_left(topic));
        topics
    }

    /// The logs of one of them after the switch.
    pub(super) fn topic(&self, before: &Logs, topic: &str, partitions: usize) -> Arc<[Log]> {
        let new = Log::new(self.from);
        let logs = before.of(topic).unwrap_or_default().iter().chain(std::iter::repeat(&new));
        (0..).zip(logs).take(partitions).map(|(partition, log)| self.log(log, topic, partition)).collect()
    }

    /// What was polled on `from` is too old. New spans begin above all numbers that clients can hold, also for topics that only `to` has listed.
    pub fn forget_ends(&mut self) {
        self.polled = LogOffsets::default();
        for (topic, partitions) in self.topics.take().unwrap_or_default() {
            let likely = self.likely.entry(topic).or_default();
            *likely = partitions.max(*likely);
        }
    }

    /// At a rescue `from` may still add to its unavailable partitions, and to those with a replayed transaction.
    pub fn doubt_ends<'a>(&mut self, unavailable: impl Iterator<Item = &'a TopicPartition>) {
        unavailable.for_each(|(topic, index)| self.exact.set(topic, *index, -1));
        for (topic, tails) in &self.replayed {
            self.exact.set_all(topic, tails.keys().map(|index| (*index, -1)));
        }
    }

    /// How many records of a compacted topic become readable behind the positions of readers, at most.
    pub fn passed_over(&self, logs: &Logs, topic: &str) -> u64 {
        let logs = logs.of(topic).filter(|_| !logs.has_left(topic)).unwrap_or_default();
        let each = (0..).zip(logs).flat_map(|(partition, log)| {
            self.standbys(topic, partition).filter_map(move |(cluster, holding, end)| {
                let passed = holding.returned.as_ref().and_then(|back| back.passed.get(topic, partition));
                u64::try_from(end - log.end_on(cluster)?.min(passed.unwrap_or(end))).ok()
            })
        });
        let awaited = (0..).zip(logs).filter(|(_, log)| log.awaits_end()).filter_map(|(partition, log)| {
            u64::try_from(self.exact.get(topic, partition)? - log.open().real).ok()
        });
        each.chain(awaited).sum()
    }

    /// Where a partition ends on `from`, if nothing can follow.
    pub(super) fn exact_end(&self, topic: &str, partition: i32) -> Option<BrokerOffset> {
        self.exact.get(topic, partition).map(BrokerOffset)
    }

    /// Where it ended there at the last poll.
    pub(super) fn polled_end(&self, topic: &str, partition: i32) -> Option<BrokerOffset> {
        self.polled.get(topic, partition).map(BrokerOffset)
    }

    /// The live clusters beside `from` that still have a partition, each with its end.
    fn standbys(&self, topic: &str, partition: i32) -> impl Iterator<Item = (ClusterId, &Holding, i64)> {
        self.live.iter().filter_map(move |(cluster, holding)| {
            let end = holding.ends.get(topic, partition)?;
            (*cluster != self.from && !holding.deleted.contains(topic)).then_some((*cluster, holding, end))
        })
    }

    /// Whether a log may stay as it is, if other clusters add nothing to it.
    pub(super) fn is_in_place(&self) -> bool {
        self.to == self.from && self.in_doubt.is_empty()
    }

    /// The log that is open on `from`. The restored log of a migrated topic can know of a switch that its chain does not.
    fn reopened(&self, log: &Log) -> Log {
        if log.open().cluster == self.from {
            return log.clone();
        }
        let end = log.open_start();
        log.switched(&Switch { to: self.from, end, first: log.in_doubt(end, self.seconds), rest: Vec::new() })
    }

    fn log(&self, log: &Log, topic: &str, partition: i32) -> Log {
        let is_copied = log.is_replicated() || self.copied.contains(topic);
        is_copied.then(|| self.promoted(log, topic, partition)).flatten().unwrap_or_else(|| {
            let log = log.without_places(|of| !of.cluster.is_foreign());
            self.uncopied(&log, topic, partition).with_places_of(&log)
        })
    }

    fn uncopied(&self, log: &Log, topic: &str, partition: i32) -> Log {
        let log = &self.reopened(log);
        let start = |cluster| {
            let holding = self.live.get(&cluster);
            holding.and_then(|holding| holding.starts.get(topic, partition)).unwrap_or(0)
        };
        let log = &self.in_order(log, topic, partition);
        let switch = self.switch(log, topic, partition);
        if self.is_replicated {
            let is_new = self.live.get(&self.to).is_some_and(|holding| holding.deleted.contains(topic));
            return log.before_replica(Log::replica(
                self.to,
                switch.first.0,
                if is_new { 0 } else { start(self.to) },
            ));
        }
        let first = switch.first.max(log.behind(switch.end).saturating_add(TABLE_ROOM));
        let lacks_end = self.lacks_table_end(log, topic, partition);
        if lacks_end || log.awaits_end() {
            let real = switch.rest.iter().rfind(|rest| rest.cluster == self.to).map(|rest| rest.from);
            let real = real.filter(|_| !lacks_end && self.to != self.from);
            return log.continued(&Switch { first, ..switch }, real);
        }
        let adds = |rest: &Rest| {
            rest.cluster != self.from && (rest.from < rest.end || rest.since == self.generation)
        };
        if self.is_in_place() && !switch.rest.iter().any(adds) {
            return log.clone();
        }
        if !self.tables.contains(topic) {
            return log.switched(&switch).without_deleted(start);
        }
        let log = log.switched(&Switch { first, ..switch }).without_deleted(start);
        if self.in_doubt.is_empty() { log } else { log.with_room_before_open() }
    }

    /// Whether `from` is lost with all its ends unknown, and the readers of a topic note what they pass over there.
    fn keeps_history(&self, topic: &str) -> bool {
        !self.is_in_fleet
            && self.polled.is_empty()
            && !self.is_replicated
            && !self.tables.contains(topic)
            && !self.live.contains_key(&self.from)
    }

    /// Puts late records before newer ones, if the topic is or may be compacted, or if its readers have waited for them.
    fn in_order(&self, log: &Log, topic: &str, partition: i32) -> Log {
        let awaited = self.exact.get(topic, partition).filter(|_| log.awaits_end());
        let mut log = awaited.map_or_else(|| log.clone(), |end| log.with_end(end));
        for (cluster, holding, end) in self.standbys(topic, partition) {
            let offsets = if self.tables.contains(topic) {
                // Only what the free numbers cannot take is left.
                log = log.resized(cluster, end);
                OPEN..end
            } else if let Some(back) = holding.returned.as_ref().filter(|_| self.maybe_tables.contains(topic))
            {
                back.passed.get(topic, partition).unwrap_or(OPEN)..end
            } else {
                // A span of unknown length keeps the records that no reader has passed over.
                let is_watched = log
                    .spans()
                    .iter()
                    .rfind(|span| span.cluster == cluster)
                    .is_some_and(|span| log.is_watched(span));
                if let Some(back) = holding.returned.as_ref().filter(|_| is_watched) {
                    let known =
                        [&back.passed, &back.kept].into_iter().filter_map(|of| of.get(topic, partition));
                    log = log.resized(cluster, known.fold(end, i64::min));
                }
                continue;
            };
            log = log.repeated(cluster, offsets, self.switch(&log, topic, partition).first.0);
        }
        log
    }

    fn switch(&self, log: &Log, topic: &str, partition: i32) -> Switch {
        let begin = log.open_start();
        let has = |topics: &BTreeMap<Arc<str>, usize>| {
            usize::try_from(partition)
                .is_ok_and(|index| topics.get(topic).is_some_and(|count| index < *count))
        };
        // Where there is no such partition, nothing was written.
        let nothing = self.topics.as_ref().is_some_and(|topics| !has(topics)).then_some(begin);
        let exact = self.exact_end(topic, partition).or(nothing);
        let (end, first) = match (exact, self.polled_end(topic, partition)) {
            (Some(end), _) => (end, log.behind(end)),
            (None, Some(end)) => (end, log.with_room(end)),
            (None, None) if self.keeps_history(topic) => {
                (begin, GapMark::Watched.put_on(log.in_doubt(begin, self.seconds)))
            }
            (None, None) => (begin, log.in_doubt(begin, self.seconds)),
        };
        let first = if self.in_doubt.is_empty() { first } else { log.in_doubt(end, self.seconds) };
        let is_unknown =
            |cluster: &ClusterId| self.in_doubt.contains(cluster) && log.end_on(*cluster).is_none();
        // All records of such a cluster may belong to the log. Its `since` keeps the empty span.
        let unknown = self.in_doubt.iter().copied().filter(is_unknown);
        let unknown = unknown.map(|cluster| Rest { cluster, from: 0, end: 0, since: 1 });
        let rest =
            self.live.iter().filter(|(cluster, _)| !is_unknown(cluster)).flat_map(|(cluster, holding)| {
                if holding.deleted.contains(topic) && log.end_on(*cluster).is_some() {
                    // The polled end may still be that of the former topic.
                    return log.late(
                        *cluster,
                        &Returned { end: 0, passed: None, kept: Some(0) },
                        self.generation,
                    );
                }
                let end =
                    if *cluster == self.from { Some(end.0) } else { holding.ends.get(topic, partition) };
                end.map(|end| self.rest(log, (*cluster, holding), end, topic, partition)).unwrap_or_default()
            });
        Switch { to: self.to, end, first, rest: unknown.chain(rest).collect() }
    }

    fn rest(
        &self,
        log: &Log,
        (cluster, holding): (ClusterId, &Holding),
        end: i64,
        topic: &str,
        partition: i32,
    ) -> Vec<Rest> {
        let known = log.end_on(cluster);
        let is_resized = self.tables.contains(topic) && cluster != self.from && known.is_some();
        match &holding.returned {
            _ if is_resized && known == Some(end) => vec![log.rest(cluster, end)],
            // It has lost more than the records of its last span.
            _ if is_resized => {
                log.late(cluster, &Returned { end, passed: None, kept: Some(end) }, self.generation)
            }
            Some(back) if known.is_some() => {
                let is_repeated = self.maybe_tables.contains(topic) && cluster != self.from;
                let passed = back.passed.get(topic, partition).filter(|_| !is_repeated);
                let kept = back.kept.get(topic, partition).unwrap_or(end);
                log.late(cluster, &Returned { end, passed, kept: Some(kept) }, self.generation)
            }
            // It has lost records, and will give their offsets to others.
            None if cluster != self.from && known > Some(end) => {
                log.late(cluster, &Returned { end, passed: None, kept: Some(end) }, self.generation)
            }
            _ => vec![log.rest(cluster, end)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ClusterId = ClusterId(0);
    const B: ClusterId = ClusterId(1);

    fn offsets(of: &[(&str, &[i64])]) -> LogOffsets {
        let mut offsets = LogOffsets::default();
        for (topic, ends) in of {
            (0..).zip(*ends).for_each(|(partition, end)| offsets.set(&(*topic).into(), partition, *end));
        }
        offsets
    }

    fn holding(ends: &LogOffsets) -> Holding {
        Holding { ends: ends.clone(), ..Holding::default() }
    }

    fn topics(of: &[(&str, usize)]) -> Option<BTreeMap<Arc<str>, usize>> {
        Some(of.iter().map(|(topic, partitions)| ((*topic).into(), *partitions)).collect())
    }

    fn texts(logs: &Logs, topic: &str) -> Vec<String> {
        (0..).map_while(|partition| logs.get(topic, partition)).map(ToString::to_string).collect()
    }

    /// From A, whose logs are known exactly or not, to B.
    fn to_b(planned: bool) -> ChainSwitch {
        let (a, b) = (offsets(&[("orders", &[200, 30])]), offsets(&[("orders", &[70]), ("own", &[5])]));
        let mut switch = ChainSwitch {
            generation: 3,
            from: A,
            to: B,
            topics: topics(&[("orders", 2)]),
            polled: a.clone(),
            live: [(B, holding(&b))].into(),
            ..ChainSwitch::default()
        };
        if planned {
            switch.live.insert(A, holding(&a));
            switch.exact = offsets(&[("orders", &[210, 30])]);
        }
        switch
    }

    #[test]
    fn a_planned_switch_goes_on_behind_the_exact_ends() {
        let logs = Logs::default().switched(&to_b(true));
        assert_eq!(texts(&logs, "orders"), ["0:0:0:210;211:1:70:", "0:0:0:30;31:1:0:"]);
        assert_eq!(logs.get("own", 0), None, "only B has it, so it has always been there");
    }

    #[test]
    fn a_failover_leaves_room_behind_the_last_known_ends() {
        let logs = Logs::default().switched(&to_b(false));
        assert_eq!(texts(&logs, "orders"), ["0:0:0:200;2000000:1:70:", "0:0:0:30;2000000:1:0:"]);
    }

    #[test]
    fn where_no_end_is_known_numbers_begin_at_one_made_of_the_time() {
        let unknown = ChainSwitch { polled: LogOffsets::default(), seconds: 9, ..to_b(false) };
        let logs = Logs::default().switched(&unknown);
        assert_eq!(texts(&logs, "orders")[0], "0:0:0:0;9500000:1:70:");
    }

    #[test]
    fn ends_that_are_too_old_count_as_unknown() {
        let mut old = ChainSwitch { seconds: 9, ..to_b(false) };
        old.forget_ends();
        let logs = Logs::default().switched(&old);
        assert_eq!(texts(&logs, "orders"), ["0:0:0:0;9500000:1:70:", "0:0:0:0;9500000:1:0:"]);
    }

    #[test]
    fn a_cluster_that_has_never_answered_is_left_with_the_topics_of_the_next_one() {
        let unknown = ChainSwitch {
            topics: None,
            likely: topics(&[("orders", 2)]).expect("topics"),
            polled: LogOffsets::default(),
            seconds: 9,
            ..to_b(false)
        };
        let logs = Logs::default().switched(&unknown);
        assert_eq!(texts(&logs, "orders"), ["0:0:0:0;9500000:1:70:", "0:0:0:0;9500000:1:0:"]);
    }

    #[test]
    fn a_span_of_unknown_length_keeps_what_no_reader_has_passed_over() {
        let mut lost = ChainSwitch { seconds: 900, ..to_b(false) };
        lost.forget_ends();
        let (a, b) = (offsets(&[("orders", &[205, 30])]), offsets(&[("orders", &[90, 5])]));
        let back = Back { passed: offsets(&[("orders", &[190])]), kept: a.clone() };
        let live = [(A, Holding { returned: Some(back), ..holding(&a) }), (B, holding(&b))].into();
        let in_place =
            ChainSwitch { generation: 5, from: B, to: B, exact: b, live, ..ChainSwitch::default() };

        let logs = Logs::default().switched(&lost);
        let log = logs.get("orders", 1).expect("a log");
        assert_eq!((log.latest(0), log.including_watched(900_500_000)), (900_500_000, 0));

        let logs = logs.switched(&in_place);

        let first =
            |partition| logs.get("orders", partition).map(|log| (log.spans()[0].cluster, log.spans()[0].end));
        assert_eq!([0, 1].map(first), [Some((A, 190)), Some((A, 30))]);
    }

    #[test]
    fn a_cluster_that_is_back_brings_what_was_left_behind() {
        let logs = Logs::default().switched(&to_b(false));
        let (a, b) = (offsets(&[("orders", &[205, 30])]), offsets(&[("orders", &[90])]));
        let back = Back { passed: offsets(&[("orders", &[190])]), kept: a.clone() };
        let home = ChainSwitch {
            generation: 5,
            from: B,
            to: A,
            topics: topics(&[("orders", 1)]),
            exact: b.clone(),
            live: [(A, Holding { returned: Some(back), ..holding(&a) }), (B, holding(&b))].into(),
            ..ChainSwitch::default()
        };
        let logs = logs.switched(&home);
        assert_eq!(
            texts(&logs, "orders"),
            [
                "0:0:0:190;2000000:1:70:90;2000021:0:190:205;2000037:0:205::5",
                "0:0:0:30;2000000:1:0:0;2000001:0:30::5"
            ]
        );
    }

    /// After a planned switch producers stay on B, and A has this.
    fn in_place(a: Holding) -> Vec<String> {
        let b = offsets(&[("orders", &[90, 4])]);
        let switch = ChainSwitch {
            generation: 5,
            from: B,
            to: B,
            topics: topics(&[("orders", 2)]),
            live: [(A, a), (B, holding(&b))].into(),
            exact: b,
            ..ChainSwitch::default()
        };
        texts(&Logs::default().switched(&to_b(true)).switched(&switch), "orders")
    }

    #[test]
    fn late_records_get_a_span_and_other_logs_stay_as_they_are() {
        let logs = in_place(holding(&offsets(&[("orders", &[213, 30])])));
        assert_eq!(logs, ["0:0:0:210;211:1:70:90;232:0:210:213;236:1:90:", "0:0:0:30;31:1:0:"]);
    }

    #[test]
    fn offsets_that_a_standby_has_lost_or_deleted_begin_anew() {
        let shorter = in_place(holding(&offsets(&[("orders", &[205, 30])])));
        assert_eq!(shorter[0], "0:0:0:205;211:1:70:90;232:0:205:205:5;233:1:90:");
        let deleted = in_place(Holding { deleted: ["orders".into()].into(), ..Holding::default() });
        assert_eq!(deleted[0], "211:1:70:90;232:0:0:0:5;233:1:90:");
    }

    #[test]
    fn in_doubt_a_log_goes_on_above_all_numbers_and_may_have_all_records_of_the_silent_cluster() {
        let mut doubt = ChainSwitch { to: A, in_doubt: [B].into(), seconds: 9, ..to_b(true) };
        doubt.live.remove(&B);
        let logs = Logs::default().switched(&doubt);
        assert_eq!(texts(&logs, "orders")[0], "0:0:0:210;9000000:1:0:0:1;9000001:0:210:");
    }

    #[test]
    fn a_replica_has_the_whole_log_above_all_former_numbers() {
        let mut switch = ChainSwitch { is_replicated: true, ..to_b(true) };
        switch.live.insert(B, Holding { starts: offsets(&[("orders", &[40, 31])]), ..Holding::default() });
        assert_eq!(texts(&Logs::default().switched(&switch), "orders"), ["211:1:40:", "32:1:31:"]);
    }

    #[test]
    fn taking_a_cluster_in_changes_no_log_that_was_never_elsewhere() {
        let a = offsets(&[("orders", &[200])]);
        let in_place = ChainSwitch {
            generation: 4,
            topics: topics(&[("orders", 1)]),
            exact: a.clone(),
            live: [(A, holding(&a)), (B, Holding { returned: Some(Back::default()), ..Holding::default() })]
                .into(),
            ..ChainSwitch::default()
        };
        assert_eq!(Logs::default().switched(&in_place), Logs::default());
    }
}
