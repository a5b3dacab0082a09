//! Applications that bypass Pointsman.

use super::{Applications, Notes, READERS, Topic, client, record};
use crate::{machine::Machine, sys};
use pointsman_sandbox::client::{Consumer, ConsumerConfig, batch::Record};
use pointsman_testkit::judge::{Outcome, Reader, Write, Writer};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The time that a slow consumer takes for each batch.
const PROCESSING: Duration = Duration::from_secs(1);

impl Applications {
    /// Notes the records of a new producer for partition 0. `send` returns when one is acknowledged.
    pub(crate) fn write_directly(
        &self,
        topic: &Topic,
        count: usize,
        mut send: impl FnMut(Record) -> Result<(), String>,
    ) -> Result<(), String> {
        let name = format!("{}.direct-{}", topic.name, self.day().topics[topic.index].writers.len());
        let mut writer = Writer { name, is_direct: true, ..Writer::default() };
        for number in 0..count {
            let write = Write { partition: 0, ..topic.write(&writer.name, number) };
            send(record(&write, 8))?;
            writer.writes.push(Write { outcome: Outcome::Acknowledged(sys::now()), ..write });
        }
        self.day().topics[topic.index].writers.push(writer);
        Ok(())
    }

    /// Starts a slow consumer of the topic `real` on these brokers, with the group id that the topic's next reader gets. It leaves after `time`.
    pub(crate) fn read_directly(
        &self,
        machine: &mut Machine,
        topic: &Topic,
        (servers, real): (Vec<String>, &str),
        time: Duration,
    ) {
        let readers = &mut self.day().topics[topic.index].readers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: readers.len() };
        let (name, group) = (topic.reader("direct", notes.client), topic.reader("group", notes.client + 1));
        let config = ConsumerConfig {
            partition_max_bytes: 1,
            ..ConsumerConfig::new(client(servers, &name), &group, real)
        };
        // No record is due earlier, because its lag is its own.
        let started = sys::now() + time;
        readers.push(Reader { name, started, partitions: topic.partitions.into(), ..Reader::default() });
        machine.spawn(READERS, async move {
            let mut consumer = Consumer::start(config);
            while let Ok(event) = timeout(started.saturating_sub(sys::now()), consumer.next()).await {
                notes.note_event(event, false);
                sleep(PROCESSING).await;
            }
            consumer.close(PROCESSING).await
        });
    }
}
