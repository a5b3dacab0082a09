//! The clients of one topic during an upgrade: a producer, a group that follows it, and groups that stop and continue.

use super::{
    LIMIT, PARTITIONS,
    judge::{self, Entry, Group},
};
use pointsman_sandbox::client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, batch::Record,
};
use std::time::Duration;
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::{MissedTickBehavior, interval, timeout},
};

const PACE: Duration = Duration::from_millis(40);
/// Records that pass between two steps, at least.
const BETWEEN: usize = 20;

pub(super) struct Load {
    topic: Topic,
    /// The number of records that are queued.
    queued: watch::Receiver<usize>,
    stop: watch::Sender<bool>,
    producer: JoinHandle<Result<Vec<Entry>, String>>,
    following: watch::Receiver<Group>,
    /// It continues after each step, and stays far behind. So it commits offsets of clusters that the topic has left.
    slow: Group,
    /// They continue only at the end.
    stopped: Vec<Group>,
}

#[derive(Clone)]
struct Topic {
    client: ClientConfig,
    name: &'static str,
}

impl Load {
    pub(super) fn start(client: ClientConfig, name: &'static str) -> Self {
        let topic = Topic { client, name };
        let ((count, queued), (stop, stopped)) = (watch::channel(0), watch::channel(false));
        let producer = tokio::spawn(topic.clone().produce(count, stopped));
        let (group, following) = watch::channel(topic.group("following"));
        let mut member = topic.member(&group.borrow());
        tokio::spawn(async move {
            while !group.is_closed() {
                let event = member.next().await;
                group.send_modify(|group| note(group, event));
            }
        });
        Self { slow: topic.group("slow"), topic, queued, stop, producer, following, stopped: Vec::new() }
    }

    /// Waits for new records. Then one new group stops at the end of the log, and one in its middle.
    pub(super) async fn stop_groups(&mut self) -> Result<(), String> {
        let count = *self.queued.borrow() + BETWEEN;
        self.followed(count).await?;
        let (topic, step) = (&self.topic, self.stopped.len() / 2);
        let [mut end, mut middle] = ["end", "middle"].map(|at| topic.group(&format!("{at}-{step}")));
        tokio::try_join!(
            topic.read(&mut end, count),
            topic.read(&mut middle, count / 2),
            topic.read(&mut self.slow, count / 3)
        )?;
        self.stopped.extend([end, middle]);
        Ok(())
    }

    async fn followed(&mut self, count: usize) -> Result<Group, String> {
        drop(timeout(LIMIT, self.following.wait_for(|group| group.has_reached(count))).await);
        let group = self.following.borrow().clone();
        if group.has_reached(count) { Ok(group) } else { Err(group.stuck(count)) }
    }

    /// Ends the producer, and returns what was acknowledged.
    pub(super) async fn stop_producer(&mut self) -> Result<Vec<Entry>, String> {
        self.stop.send_replace(true);
        (&mut self.producer).await.map_err(|e| e.to_string())?
    }

    /// Lets all groups read the rest, and judges.
    pub(super) async fn finish(mut self, acks: &[Entry]) -> Result<String, String> {
        let (count, mut readers) = (acks.len(), JoinSet::new());
        let (following, mut log) = (self.followed(count).await, self.topic.group("last"));
        self.topic.read(&mut log, count).await?;
        for mut group in self.stopped.into_iter().chain([self.slow]) {
            let topic = self.topic.clone();
            readers.spawn(async move { topic.read(&mut group, count).await.map(|()| group) });
        }
        let groups: Result<Vec<Group>, String> =
            readers.join_all().await.into_iter().chain([following]).collect();
        judge::verdict(acks, &log, &groups?)
    }
}

impl Topic {
    fn group(&self, name: &str) -> Group {
        Group { name: format!("{}-{name}", self.name), ..Group::default() }
    }

    fn member(&self, group: &Group) -> Consumer {
        Consumer::start(ConsumerConfig {
            session_timeout: Duration::from_secs(15),
            heartbeat_interval: Duration::from_millis(500),
            commit_interval: Duration::from_millis(500),
            // Small enough for a group to stop within a span.
            partition_max_bytes: 1_500,
            ..ConsumerConfig::new(self.client.clone().client_id(&group.name), &group.name, self.name)
        })
    }

    async fn produce(
        self,
        count: watch::Sender<usize>,
        stopped: watch::Receiver<bool>,
    ) -> Result<Vec<Entry>, String> {
        let producer = Producer::start(ProducerConfig::new(self.client, self.name));
        let (mut tick, mut deliveries, mut acks) = (interval(PACE), Vec::new(), Vec::new());
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for partition in (0..).take(PARTITIONS).cycle().take_while(|_| !*stopped.borrow()) {
            tick.tick().await;
            let record = Record::now(None, Some(deliveries.len().to_string().into()));
            deliveries.push(producer.queue(partition, record).await.map_err(|e| e.to_string())?);
            count.send_replace(deliveries.len());
        }
        for (number, delivery) in deliveries.into_iter().enumerate() {
            let ack = delivery.await.map_err(|e| format!("{}, record {number}: {e}", self.name))?;
            acks.push(Entry { partition: ack.partition, offset: ack.offset, number });
        }
        Ok(acks)
    }

    /// A member joins, reads until the group has so many records, commits and leaves.
    async fn read(&self, group: &mut Group, count: usize) -> Result<(), String> {
        if group.has_reached(count) {
            return Ok(());
        }
        let mut member = self.member(group);
        let reading = async {
            while !group.has_reached(count) {
                note(group, member.next().await);
            }
        };
        timeout(LIMIT, reading).await.map_err(|_| group.stuck(count))?;
        let failed = |e| format!("group {}: {e}", group.name);
        member.close(LIMIT).await.map_err(failed)?;
        let lags = Admin::new(self.client.clone()).lag(&group.name, self.name).await.map_err(failed)?;
        group
            .commits
            .extend(lags.into_iter().filter_map(|(partition, lag)| Some((partition, lag.committed?))));
        group.unconfirmed += usize::from(group.read.iter().any(|entry| !group.has_committed(entry)));
        Ok(())
    }
}

fn note(group: &mut Group, event: Event) {
    match event {
        Event::Records { partition, records } => {
            for stored in records {
                // A value that nobody has written differs from its acknowledgement.
                let number = String::from_utf8_lossy(&stored.record.value.unwrap_or_default()).parse();
                group.add(Entry { partition, offset: stored.offset, number: number.unwrap_or(usize::MAX) });
            }
        }
        Event::Error(error) => group.fault = group.fault.take().or(Some(format!("got an error: {error}"))),
        Event::Assigned(_) | Event::Note(_) => {}
    }
}
