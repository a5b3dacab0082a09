//! The producer and the consumer of one topic. They know Pointsman's address and nothing else.

use bytes::Bytes;
use pointsman_sandbox::client::{
    ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, batch::Record,
};
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, task::JoinSet, time::sleep};

pub(super) const PARTITIONS: u8 = 3;
/// Pause between an acknowledgement and the next record.
const PACE: Duration = Duration::from_millis(20);

/// What they have seen. The values of the records are the numbers from 0 on.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// All values below this are acknowledged.
    pub(super) acknowledged: u64,
    /// All values below this were consumed, except the `gaps`.
    pub(super) reached: u64,
    gaps: BTreeSet<u64>,
    pub(super) duplicates: u64,
    pub(super) errors: u64,
}

/// Dropping it ends both clients.
pub(super) struct Traffic {
    pub(super) tally: watch::Receiver<Tally>,
    producer: JoinSet<()>,
    _consumer: JoinSet<()>,
}

impl Tally {
    /// Acknowledged records that were not consumed.
    pub(super) fn unread(&self) -> u64 {
        self.gaps.len() as u64 + self.acknowledged.saturating_sub(self.reached)
    }

    fn consumed(&mut self, value: u64) {
        // One record is in flight. Higher numbers come from a user's own client.
        if (self.reached..=self.acknowledged).contains(&value) {
            self.gaps.extend(self.reached..value);
            self.reached = value + 1;
        } else if value < self.reached && !self.gaps.remove(&value) {
            self.duplicates += 1;
        }
    }
}

impl Traffic {
    pub(super) fn start(client: &ClientConfig, topic: &str) -> Self {
        let (notes, tally) = watch::channel(Tally::default());
        let (mut producer, mut consumer) = (JoinSet::new(), JoinSet::new());
        producer.spawn(produce(Producer::start(ProducerConfig::new(client.clone(), topic)), notes.clone()));
        let group = format!("{topic}-readers");
        consumer.spawn(consume(Consumer::start(ConsumerConfig::new(client.clone(), &group, topic)), notes));
        Self { tally, producer, _consumer: consumer }
    }

    pub(super) async fn stop_producing(&mut self) {
        self.producer.shutdown().await;
    }
}

async fn produce(producer: Producer, tally: watch::Sender<Tally>) {
    for partition in (0..PARTITIONS).cycle() {
        let value = Bytes::from(tally.borrow().acknowledged.to_string());
        let delivered =
            async { producer.queue(partition.into(), Record::now(None, Some(value))).await?.await };
        match delivered.await {
            Ok(_) => tally.send_modify(|tally| tally.acknowledged += 1),
            Err(_) => tally.send_modify(|tally| tally.errors += 1),
        }
        sleep(PACE).await;
    }
}

async fn consume(mut consumer: Consumer, tally: watch::Sender<Tally>) {
    loop {
        match consumer.next().await {
            Event::Records { records, .. } => {
                let values = records
                    .into_iter()
                    .filter_map(|r| std::str::from_utf8(&r.record.value?).ok()?.parse().ok());
                tally.send_modify(|tally| values.for_each(|value| tally.consumed(value)));
            }
            Event::Error(_) => tally.send_modify(|tally| tally.errors += 1),
            Event::Assigned(_) | Event::Note(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_duplicates_are_counted_and_foreign_values_are_not() {
        let mut tally = Tally { acknowledged: 6, ..Tally::default() };
        [0, 3, 1, 1, u64::MAX].into_iter().for_each(|value| tally.consumed(value));
        assert_eq!((tally.unread(), tally.duplicates), (3, 1));
    }
}
