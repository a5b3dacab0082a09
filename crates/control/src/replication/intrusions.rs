//! Finds [intrusions](Intrusion) on the target of a switch. It reads only the partitions whose end no copier has vouched for.

use super::{
    CopiedEnds,
    link::{Fault, Side},
};
use crate::{clock::Clock, kafka::Brokers};
use pointsman_core::{
    Now, TopicPartition,
    cluster::LogOffsets,
    limits::{ENDS_WAIT, REPEAT_WAIT},
    log::{
        Intrusion, Log, Logs, Repair, Span, Stage,
        copy::{Fetched, Run},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::{task::JoinSet, time::timeout};

pub(crate) struct Intrusions {
    pub(crate) target: Side,
    pub(crate) logs: Logs,
    /// The topics that are or may be compacted.
    pub(crate) tables: BTreeSet<Arc<str>>,
    /// Where the acknowledged copies of other instances end.
    pub(crate) vouched: LogOffsets,
    pub(crate) now: Now,
}

/// A partition whose copy may end before this offset.
type Suspect = (TopicPartition, i64);

impl Intrusions {
    /// The copy must have ended.
    pub(crate) async fn repairs(self, ends: &CopiedEnds) -> Vec<(TopicPartition, Repair)> {
        let (mut suspects, mut repairs) = (self.find(self.unvouched(ends)).await, Vec::new());
        for (topic, logs) in self.logs.with_tails() {
            let stored = (0..).zip(logs.iter()).filter(|(_, log)| self.stored(log).is_some());
            suspects.extend(
                stored.filter_map(|(index, _)| Some(((topic.clone(), index), ends.known.get(topic, index)?))),
            );
        }
        let (cluster, mut brokers) = (&*self.target.cluster.name, Brokers::new(&self.target));
        let work = async {
            for suspect @ ((topic, partition), _) in &suspects {
                match self.examine(&mut brokers, suspect).await {
                    Ok(found) => repairs.extend(found.map(|repair| (suspect.0.clone(), repair))),
                    Err(why) => {
                        tracing::warn!(cluster, %topic, partition, "the switch goes on without reading the end of a copy: {why}");
                    }
                }
            }
        };
        if timeout(REPEAT_WAIT, work).await.is_err() {
            tracing::warn!(
                cluster,
                "the switch goes on without reading the ends of all copies; records may come twice"
            );
        }
        repairs
    }

    fn stored(&self, log: &Log) -> Option<Intrusion> {
        Intrusion::stored(log.places(self.target.id)?)
    }

    fn open_place(&self, (topic, index): &TopicPartition) -> Option<&Span> {
        self.logs
            .get(topic, *index)?
            .places(self.target.id)
            .filter(|of| of.stage() == Stage::Following)?
            .open()
    }

    /// The copiers have checked the partitions that have not grown lately.
    fn unvouched(&self, ends: &CopiedEnds) -> Vec<Suspect> {
        let growth = self.target.cluster.ends.growth(self.now).unwrap_or_default();
        let suspect = |(topic, index): (&Arc<str>, i32)| {
            let (key, end) = ((topic.clone(), index), ends.known.get(topic, index)?);
            let is_vouched =
                [&ends.vouched, &self.vouched].iter().any(|of| of.get(topic, index) == Some(end));
            (!is_vouched && self.open_place(&key)?.real < end).then_some((key, end))
        };
        growth.grown().filter_map(suspect).collect()
    }

    /// Those whose last batch is not in its place. All brokers are asked at once.
    async fn find(&self, all: Vec<Suspect>) -> Vec<Suspect> {
        let (mut led, mut asked, mut found) = (BTreeMap::<_, Vec<_>>::new(), JoinSet::new(), Vec::new());
        for (key, end) in all {
            led.entry(self.target.leader(&key).ok()).or_default().push((key, end - 1));
        }
        for last in led.into_values() {
            let mut brokers = Brokers::new(&self.target);
            asked.spawn(async move { (timeout(ENDS_WAIT, brokers.batches_at(&last, false)).await, last) });
        }
        while let Some(joined) = asked.join_next().await {
            let Ok((Ok(fetched), last)) = joined else { continue };
            let is_intruded = |(key, offset): &Suspect| {
                fetched
                    .get(key)
                    .zip(self.open_place(key))
                    .is_some_and(|(of, open)| !is_in_place(of, open, *offset))
            };
            found.extend(last.into_iter().filter(is_intruded).map(|(key, offset)| (key, offset + 1)));
        }
        found.sort();
        found
    }

    async fn examine(&self, brokers: &mut Brokers, (key, end): &Suspect) -> Result<Option<Repair>, Fault> {
        let Some(log) = self.logs.get(&key.0, key.1) else { return Ok(None) };
        let mut intrusion = match (self.stored(log), log.places(self.target.id).zip(self.open_place(key))) {
            (Some(stored), _) => stored,
            (None, Some((places, open))) => {
                Intrusion::new(places, self.end_of_copy(brokers, key, open, *end).await?)
            }
            (None, None) => return Ok(None),
        };
        brokers.scan(key, intrusion.tail(*end), false, |batch| intrusion.add(batch)).await?;
        intrusion.compare_tail(log.open().first);
        for mut span in intrusion.searched(log.open().first) {
            let start = self.target.cluster.ends.start(&key.0, key.1).unwrap_or(0);
            (span.first, span.real) = (span.number(start), span.real.max(start).min(span.end));
            brokers.scan(key, span.real..span.end, false, |batch| intrusion.compare(batch, &span)).await?;
        }
        let (cluster, (topic, partition)) = (&*self.target.cluster.name, key);
        tracing::warn!(cluster, %topic, partition, "somebody else has written among the last copies; what the log lacks gets new offsets");
        let is_table = self.tables.contains(topic);
        Ok(Some(intrusion.repair((*partition, is_table), *end, Clock::unix_ms().cast_signed())))
    }

    /// The first offset of the open place that has no copy. The last one before `end` has none.
    async fn end_of_copy(
        &self,
        brokers: &mut Brokers,
        key: &TopicPartition,
        open: &Span,
        end: i64,
    ) -> Result<i64, Fault> {
        let (mut low, mut step) =
            (open.real.max(self.target.cluster.ends.start(&key.0, key.1).unwrap_or(0)), 1);
        let mut high = end - 1;
        while low < high {
            // It is near the end, as a rule.
            let offset = (high - step).max(low.midpoint(high));
            step = step.saturating_mul(2);
            match is_in_place(&brokers.read(key, offset, 1, false).await?, open, offset) {
                true => low = offset + 1,
                false => high = offset,
            }
        }
        Ok(high)
    }
}

/// What cannot be read counts as a copy.
fn is_in_place(fetched: &Fetched, open: &Span, offset: i64) -> bool {
    let batch = fetched.batches().unwrap_or_default().into_iter().find(|batch| batch.end() > offset);
    batch.is_none_or(|batch| Run::is_in_place(open, &batch.header))
}
