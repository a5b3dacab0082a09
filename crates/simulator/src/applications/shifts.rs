//! A writer whose producers have different clocks. One ends before the next begins, so the values of each key keep one order.

use super::{Applications, Topic};
use crate::{stage::PATIENCE, sys::clock};
use pointsman_sandbox::client::{Delivery, ProduceError, Producer, ProducerConfig, batch::Record};
use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering::Relaxed},
};

/// A producer that is further behind writes no tombstones. The sandbox would expire them by their timestamps, which Kafka does not.
const BEHIND_MS: i64 = 5_000;

/// What the producers in charge add to their clocks.
pub(super) type Skew = Arc<AtomicI64>;

pub(super) struct Shifts {
    config: ProducerConfig,
    /// `None`: its timestamps are right, because they decide when the judge lets its records expire.
    wanted: Option<Skew>,
    /// With its skew.
    producer: Option<(Producer, i64)>,
}

impl Applications {
    /// Each writer goes on with a new producer, which adds this to its clock.
    pub(crate) fn hand_over(&self, skew_ms: i64) {
        self.skew.store(skew_ms, Relaxed);
    }

    pub(crate) fn skew_ms(&self) -> i64 {
        self.skew.load(Relaxed)
    }

    pub(super) fn shifts(&self, config: ProducerConfig, topic: &Topic) -> Shifts {
        let expires = self.setup.has_world && topic.index == 0;
        Shifts { config, wanted: (!expires).then(|| self.skew.clone()), producer: None }
    }
}

impl Shifts {
    /// Whether the next record is stamped so early that it must be no tombstone.
    pub(super) fn is_behind(&self) -> bool {
        self.stamp(Record::now(None, None), self.wanted_ms()).timestamp < clock::true_ms() - BEHIND_MS
    }

    pub(super) async fn queue(&mut self, partition: i32, record: Record) -> Result<Delivery, ProduceError> {
        let wanted = self.wanted_ms();
        let record = self.stamp(record, wanted);
        if let Some((former, _)) = self.producer.take_if(|(_, skew)| *skew != wanted) {
            // Its deliveries report what it has given up.
            drop(former.close(PATIENCE).await);
        }
        let (producer, _) =
            self.producer.get_or_insert_with(|| (Producer::start(self.config.clone()), wanted));
        producer.queue(partition, record).await
    }

    fn wanted_ms(&self) -> i64 {
        self.wanted.as_ref().map_or(0, |skew| skew.load(Relaxed))
    }

    fn stamp(&self, record: Record, skew_ms: i64) -> Record {
        let timestamp = if self.wanted.is_some() { record.timestamp + skew_ms } else { clock::true_ms() };
        Record { timestamp, ..record }
    }
}
