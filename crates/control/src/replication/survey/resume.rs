//! Checks the end of a copy against both clusters, before it goes on.

use super::{Found, Next, Survey, anew, continued};
use crate::{clock::Clock, kafka::Log, replication::link::Fault};
use pointsman_core::log::{
    self, ClusterId, Places, Rule,
    copy::{Cursor, Fetched, Run},
};
use std::{collections::BTreeMap, ops::Range};

/// How long before a switch a batch in flight may have been made: more than the default `delivery.timeout.ms` of Java and librdkafka.
const IN_FLIGHT_MS: u64 = 600_000;

/// What a batch on the standby is.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Copy(Run),
    /// A copy that was meant for this offset, and has another one.
    Misplaced(i64),
    /// A client's batch that was still in the network when clients left this cluster. Nobody has got its acknowledgement.
    Stray,
    Foreign,
}

impl Survey {
    /// Reads the last batch of each copy, and the batch of the active cluster with the same number.
    pub(super) async fn read_last_batches(&mut self, targets: &BTreeMap<Log, Range<i64>>) {
        let ends = targets
            .iter()
            .filter(|(_, offsets)| !offsets.is_empty())
            .map(|(key, offsets)| (key.clone(), offsets.end - 1));
        let (ends, link) = (Vec::from_iter(ends), &self.link);
        let originals =
            Vec::from_iter(ends.iter().filter_map(|(key, last)| {
                Some((key.clone(), original(&link.log(key), link.target.id, *last)?))
            }));
        (self.last_batches, self.originals) =
            tokio::join!(self.target.batches_at(&ends, false), self.source.batches_at(&originals, true));
    }

    /// Checks the end of the open place.
    pub(super) async fn resume(&mut self, found: &Found<'_>, places: &Places) -> Result<Next, Fault> {
        let (Found { key, log, known, source, target, .. }, start) =
            (found, places.open().map_or(0, |open| open.real));
        let (written, end) = (start.max(target.start)..target.end, places.end(target.end));
        let shift = places.shift().unwrap_or(0);
        let cursor = match known.cursor.filter(|known| (known.offset, known.shift) == (target.end, shift)) {
            Some(known) => known,
            None if written.is_empty() => Cursor { offset: target.end, run: None, shift },
            None => match self.origin((key, Some(shift)), target.end - 1).await? {
                Origin::Copy(run) => Cursor { offset: target.end, run: Some(run), shift },
                last => {
                    let first = self.first_wrong((key, Some(shift)), written, last).await?;
                    return Ok(match first {
                        (offset, Origin::Stray) => self.hide_stray(found, places, offset).await?,
                        (offset, Origin::Misplaced(meant)) if matches!(last, Origin::Stray) => {
                            self.hide_stray(found, places, offset.min(meant)).await?
                        }
                        // Compaction may prefer the hidden batch, so its records are copied again.
                        (offset, Origin::Misplaced(meant)) => {
                            continued(found, places, places.end(offset.min(meant)))
                        }
                        _ => self.give_up(found, "somebody else writes there")?,
                    });
                }
            },
        };
        let next = known.gap.filter(|[from, _]| *from == end).map_or(end, |[_, to]| to);
        let rest = found.rest(next);
        if rest.first > log.rest_from(next, |_| 0).first {
            tracing::warn!(
                cluster = &*self.link.target.cluster.name,
                topic = &*key.0,
                partition = key.1,
                "records were deleted before they were copied"
            );
        }
        Ok(
            if (rest.cluster == self.link.source.id && rest.real > source.end)
                || self.is_replaced(found).await?
            {
                self.give_up(found, "the active cluster has lost records")?
            } else if rest.first != end || target.end < start {
                Next::Store(Some(places.continued(end, rest.first, target)))
            } else if !places.is_whole && found.is_near_end(&rest) {
                let mut whole = places.clone();
                whole.is_whole = true;
                Next::Store(Some(whole))
            } else {
                Next::Copy(cursor, rest, places.longest_gap())
            },
        )
    }

    /// Hides the void tail of a standby, which begins at the number `diverged`.
    pub(super) async fn discard(
        &mut self,
        found: &Found<'_>,
        places: &Places,
        diverged: i64,
    ) -> Result<Next, Fault> {
        let (Found { key, target, .. }, end) = (found, places.end(found.target.end));
        // Its marker would land amid the copy.
        if end > diverged && self.target.read(key, target.end, 1, true).await?.stable < target.end {
            return Err(self.link.target.transient("a transaction is still open"));
        }
        // Compaction may have removed a value in favour of a hidden one.
        let is_damaged = end > diverged && self.configure(&key.0, self.begun).await?.tombstones.is_some();
        Ok(if is_damaged || !places.is_whole {
            anew(found)
        } else {
            continued(found, places, diverged.min(end))
        })
    }

    /// The copy goes on behind a stray batch. In a table, compaction may have removed a value in its favour.
    async fn hide_stray(&mut self, found: &Found<'_>, places: &Places, offset: i64) -> Result<Next, Fault> {
        let (cluster, (topic, partition)) = (&*found.link.target.cluster.name, found.key);
        tracing::warn!(cluster, %topic, partition, offset, "a write from before the switch has arrived only now, and is hidden");
        let is_table = self.configure(topic, self.begun).await?.tombstones.is_some();
        Ok(if is_table { anew(found) } else { continued(found, places, places.end(offset)) })
    }

    /// Whether a batch with this timestamp may have been on its way when clients left the standby.
    fn was_in_flight(&self, timestamp: i64) -> bool {
        let left = self.link.view().left_ms.into_iter().find(|(id, _)| *id == self.link.target.id);
        left.zip(u64::try_from(timestamp).ok())
            .is_some_and(|((_, left), made)| (left.saturating_sub(IN_FLIGHT_MS)..left).contains(&made))
    }

    /// The standby keeps its records, but they no longer count as a copy.
    fn give_up(&self, found: &Found<'_>, why: &str) -> Result<Next, Fault> {
        let (topic, partition) = found.key;
        let next = found.stop(
            &format!("{why}: save the standby's records, and delete the topic there"),
            Some(Places::none(self.link.target.id)),
        )?;
        tracing::error!(cluster = &*self.link.target.cluster.name, %topic, partition, "the copy no longer matches its source: {why}");
        Ok(next)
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
    pub(super) async fn origin(
        &mut self,
        (key, shift): (&Log, Option<i64>),
        offset: i64,
    ) -> Result<Origin, Fault> {
        let fetched = self.batch_at(key, offset).await?;
        let (header, timestamp) = fetched
            .batches()?
            .first()
            .map(|batch| (batch.header, batch.timestamp()))
            .ok_or_else(|| self.link.target.transient("its records cannot be read"))?;
        Ok(match Run::of(&header) {
            Some((run, meant))
                if meant == header.base_offset
                    && shift.is_none_or(|shift| Run::has_shift(&header, shift)) =>
            {
                Origin::Copy(run)
            }
            Some((run, _)) if !Rule::Placement.holds() => Origin::Copy(run),
            Some((_, meant)) => Origin::Misplaced(meant),
            // A coordinator has ended a transaction from the time when this cluster was active.
            None if header.is_control() && shift.is_some() => Origin::Misplaced(header.base_offset),
            None if shift.is_some() && self.was_in_flight(timestamp) && Rule::Stray.holds() => Origin::Stray,
            None => Origin::Foreign,
        })
    }

    /// Whether the active cluster has given the offset of the last copy to another record, as after an unclean leader election.
    async fn is_replaced(
        &mut self,
        Found { key, log, source, target, .. }: &Found<'_>,
    ) -> Result<bool, Fault> {
        let last = target.end - 1;
        let Some(offset) = original(log, self.link.target.id, last)
            .filter(|offset| source.contains(offset) && !target.is_empty())
        else {
            return Ok(false);
        };
        let fetched = match self.originals.remove(*key) {
            Some(fetched) => fetched,
            None if self.configured.get(&key.0).is_some_and(|(_, of)| of.may_lose_records) => {
                self.source.read(key, offset, 1, true).await?
            }
            None => return Ok(false),
        };
        let copy = self.batch_at(key, last).await?;
        Ok(fetched.record(offset)?.zip(copy.record(last)?).is_some_and(|(original, copy)| original != copy))
    }

    /// Whether the last record of a table's copy is older than the source keeps tombstones. Unlike a measured lag, that outlasts a restart.
    pub(super) async fn is_old(&mut self, Found { key, target, .. }: &Found<'_>) -> Result<bool, Fault> {
        let Some(longest) = self.longest_lag(&key.0).filter(|_| !target.is_empty()) else { return Ok(false) };
        let fetched = self.batch_at(key, target.end - 1).await?;
        let written = fetched.batches()?.first().and_then(|batch| u64::try_from(batch.timestamp()).ok());
        Ok(written.is_some_and(|at| u128::from(Clock::unix_ms().saturating_sub(at)) >= longest.as_millis()))
    }

    /// What the standby has from this offset on.
    async fn batch_at(&mut self, key: &Log, offset: i64) -> Result<Fetched, Fault> {
        let has = |last: &&Fetched| {
            last.batches().is_ok_and(|all| {
                all.first().is_some_and(|of| (of.header.base_offset..of.end()).contains(&offset))
            })
        };
        match self.last_batches.get(key).filter(has) {
            Some(last) => Ok(last.clone()),
            None => self.target.read(key, offset, 1, false).await,
        }
    }
}

/// The offset in the open span of the record that a standby has at this offset of its open place.
fn original(log: &log::Log, standby: ClusterId, offset: i64) -> Option<i64> {
    let place =
        log.places(standby).filter(|of| of.diverged.is_none())?.open().filter(|open| open.real <= offset)?;
    Some(place.number(offset))
        .filter(|number| *number >= log.open().first)
        .map(|number| log.open().offset(number))
}
