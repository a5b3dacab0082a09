//! Finds the late tombstones that their cluster has [compacted away](ExpiredTombstones), and deletes their keys.

use super::{Deliverer, Delivery, not_held};
use crate::{
    clock::Clock,
    replication::{link::Fault, partition::Order},
};
use pointsman_core::{
    TopicPartition,
    limits::COPY_LATE_BYTES,
    log::{
        OPEN, Span,
        copy::{ExpiredTombstones, FetchedBatch, Owed, Searched},
    },
};
use std::{ops::Range, slice::from_ref};

impl Deliverer {
    /// Comes before the last pass over a tail. If that has holes, it reads both logs in full. `start`: the offset at which the active cluster's begins.
    pub(super) async fn delete_expired(
        &mut self,
        key: &TopicPartition,
        order: Order,
        start: i64,
    ) -> Result<(), Fault> {
        let (link, kept) = (self.link.clone(), self.standby_offsets(key).await?);
        let log = link.log(key);
        let Some((places, tail)) = log.places(link.target.id).and_then(|of| Some((of, of.diverged()?)))
        else {
            return Ok(());
        };
        let mut room = 0;
        for part in places.within(tail.max(places.end(kept.start))..order.place.number(order.place.end)) {
            room += self.count_holes(key, part.real..part.end).await?;
        }
        let mut next = places.end(kept.start);
        while next < tail && room > 0 {
            let mut expired = ExpiredTombstones::new(tail, Clock::unix_ms().cast_signed());
            while next < tail && expired.size() < COPY_LATE_BYTES {
                let rest = log.rest_from(next, link.starts(key, start));
                let copy = places.within(rest.first..tail).first().copied();
                next = match copy {
                    None => tail,
                    Some(copy) if copy.first > rest.first => copy.first,
                    Some(_) if rest.cluster != link.source.id => {
                        if rest.end == OPEN {
                            tail
                        } else {
                            rest.number(rest.end)
                        }
                    }
                    Some(copy) => self.read_shared(key, [rest, copy], &mut expired).await?,
                };
            }
            self.read_standby(key, &kept, &mut expired).await?;
            let (records, searched, premises) =
                (Box::new(expired), Searched::default(), self.premises(key, &order));
            let log = key.clone();
            let delivery = Delivery {
                log,
                records,
                compared: next,
                start,
                order,
                searched,
                premises,
                batches: Vec::new(),
                read: Default::default(),
            };
            room = self.delete_keys(delivery, room).await?;
        }
        Ok(())
    }

    /// Each expired tombstone has left one.
    async fn count_holes(&mut self, key: &TopicPartition, offsets: Range<i64>) -> Result<i64, Fault> {
        let mut holes = offsets.end - offsets.start;
        let scan = self.standby.scan(key, offsets.clone(), true, |batch| {
            batch.each(|record| {
                holes -= i64::from(offsets.contains(&record.offset));
                Ok(())
            })
        });
        scan.await?;
        Ok(holes)
    }

    /// Takes one Fetch of the log's `rest`, and the standby's `copy` of that. Returns the number behind it.
    async fn read_shared(
        &mut self,
        key: &TopicPartition,
        [rest, copy]: [Span; 2],
        expired: &mut ExpiredTombstones,
    ) -> Result<i64, Fault> {
        let fetched = self.active.read_on(key, rest.real, true).await?;
        let batches = fetched.batches()?;
        let read = batches.last().map(FetchedBatch::end).filter(|end| *end > rest.real);
        let read = read.ok_or_else(|| self.link.source.transient("its records cannot be read"))?;
        let end = rest.number(read.min(rest.end)).min(copy.number(copy.end));
        batches.iter().try_for_each(|batch| expired.note_shared(batch, &(rest.real..rest.offset(end))))?;
        let offsets = copy.real..copy.offset(end);
        self.standby.scan(key, offsets.clone(), true, |batch| expired.note_present(batch, &offsets)).await?;
        Ok(end)
    }

    /// Drops the keys of which the standby has any record. Those that retention has taken from it since it has `kept` these would seem deleted.
    async fn read_standby(
        &mut self,
        key: &TopicPartition,
        kept: &Range<i64>,
        expired: &mut ExpiredTombstones,
    ) -> Result<(), Fault> {
        let mut offsets = kept.clone();
        // A direct writer can have replaced a value during the first scan.
        for _ in 0..2 {
            if expired.is_settled() {
                break;
            }
            self.standby
                .scan(key, offsets.clone(), true, |batch| expired.note_present(batch, &offsets))
                .await?;
            let now = self.standby_offsets(key).await?;
            if now.start != kept.start || now.end < offsets.end {
                return Err(self.link.target.transient("it has deleted records while they were read"));
            }
            offsets = offsets.end..now.end;
        }
        Ok(())
    }

    /// Writes tombstones for the keys without a later record in the log. Returns what is left of `room`, the most that there can be.
    async fn delete_keys(&mut self, mut delivery: Delivery, room: i64) -> Result<i64, Fault> {
        self.compare(&mut delivery).await?;
        let (cluster, (topic, partition)) = (self.link.target.cluster.name.clone(), delivery.log.clone());
        let count = i64::try_from(delivery.records.count()).unwrap_or(i64::MAX);
        if count > room {
            tracing::warn!(
                %cluster, %topic, partition,
                "the standby lacks {count} keys, which its late records cannot explain; these are not deleted. Run `pointsman replication verify`"
            );
        } else if count > 0 {
            let hold = self.hold().await.ok_or_else(not_held)?;
            self.compare_held(&mut delivery, &hold).await?;
            self.produce(&delivery, Some(&hold)).await?;
            tracing::info!(%cluster, %topic, partition, "late tombstones had expired, and were written anew");
        }
        Ok(room.saturating_sub(count))
    }

    async fn standby_offsets(&mut self, key: &TopicPartition) -> Result<Range<i64>, Fault> {
        let offsets = self.standby.offsets(from_ref(key)).await.remove(key);
        self.link.target.part(offsets.map(Ok))
    }
}
