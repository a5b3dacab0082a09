//! The producers of a topic whose partitions get a few records once, or none.

use super::{Applications, Notes, Topic, WRITERS, client, record};
use crate::machine::Machine;
use pointsman_sandbox::client::ProducerConfig;
use pointsman_testkit::judge::{Write, Writer};
use std::future::pending;

/// It is on the last chain.
pub(crate) const IDLE_TOPIC: &str = "b-idle";
const RECORDS: usize = 3;

impl Applications {
    pub(crate) fn write_once(&self, machine: &mut Machine, topic: &Topic, partition: u32) {
        let writers = &mut self.day().topics[topic.index].writers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: writers.len() };
        let name = format!("{}.writer-{}", topic.name, notes.client);
        let config = ProducerConfig::new(client(self.setup.bootstrap(), &name), &topic.name);
        writers.push(Writer { name: name.clone(), is_idempotent: true, ..Writer::default() });
        let (mut producer, topic, deliveries) =
            (self.shifts(config, topic), topic.clone(), self.deliveries.clone());
        machine.spawn::<()>(WRITERS, async move {
            for number in 0..RECORDS {
                let write = Write { partition, ..topic.write(&name, number) };
                let record = record(&write, 8);
                let index = notes.add(write);
                let delivery =
                    producer.queue(partition.cast_signed(), record).await.expect("the producer runs");
                deliveries.spawn(notes.clone().await_delivery(delivery, index));
            }
            // A dropped producer gives up its records.
            pending::<()>().await;
        });
    }
}
