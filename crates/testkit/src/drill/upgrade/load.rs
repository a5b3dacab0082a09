//! The clients of one topic during an upgrade: a producer, a group that follows it, and groups that stop and continue.

use super::{LIMIT, PARTITIONS, group::Group};
use crate::{
    drill::{day::Clock, trial::Trial},
    judge::{Kind, Outcome, Write, promises::Event},
};
use pointsman_sandbox::client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig, batch::Record,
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
    producer: JoinHandle<Result<Vec<Write>, String>>,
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
    clock: Clock,
}

impl Load {
    pub(super) fn start(client: ClientConfig, name: &'static str, clock: Clock) -> Self {
        let topic = Topic { client, name, clock };
        let ((count, queued), (stop, stopped)) = (watch::channel(0), watch::channel(false));
        let producer = tokio::spawn(topic.clone().produce(count, stopped));
        let (group, following) = watch::channel(topic.group("following"));
        let mut member = topic.member(&group.borrow());
        tokio::spawn(async move {
            while !group.is_closed() {
                let event = member.next().await;
                group.send_modify(|group| group.note(event));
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
    pub(super) async fn stop_producer(&mut self) -> Result<Vec<Write>, String> {
        self.stop.send_replace(true);
        (&mut self.producer).await.map_err(|e| e.to_string())?
    }

    /// Lets all groups read the rest, and judges.
    pub(super) async fn finish(mut self, mut trial: Trial, acks: Vec<Write>) -> Result<String, String> {
        let (count, mut readers) = (acks.len(), JoinSet::new());
        let (following, mut log) = (self.followed(count).await, self.topic.group("last"));
        self.topic.read(&mut log, count).await?;
        for mut group in self.stopped.into_iter().chain([self.slow]) {
            let topic = self.topic.clone();
            readers.spawn(async move { topic.read(&mut group, count).await.map(|()| group) });
        }
        let groups = readers.join_all().await.into_iter().collect::<Result<Vec<Group>, String>>()?;
        trial.add_writes(self.topic.name, acks);
        let steady = judge(trial.clone(), &[following?], &log)?;
        // The other groups have had a new member at each step.
        trial.note(Event::Rebalance, Duration::ZERO);
        let stopping = judge(trial, &groups, &log)?;
        let unconfirmed: usize = groups.iter().map(|group| group.unconfirmed).sum();
        if 2 * unconfirmed > groups.len() + 1 {
            return Err(format!("{unconfirmed} commits were not reported back"));
        }
        Ok(format!(
            "{count} records; the following group: {steady}; {} groups that stop, {unconfirmed} times without a commit: {stopping}",
            groups.len()
        ))
    }
}

/// `log`: a group that began after the last step. It must find each record where clients were told.
fn judge(mut trial: Trial, groups: &[Group], log: &Group) -> Result<String, String> {
    for group in groups {
        trial.add_group(&group.name, &group.events).commits = Some(group.commits.clone());
    }
    trial.add_group(&log.name, &log.events);
    let mut judgement = trial.judge(&[Kind::Repeated]);
    judgement.faults.extend(trial.displaced());
    judgement.into_result()
}

impl Topic {
    fn group(&self, name: &str) -> Group {
        Group::new(format!("{}-{name}", self.name))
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
    ) -> Result<Vec<Write>, String> {
        let producer = Producer::start(ProducerConfig::new(self.client, self.name));
        let (mut tick, mut deliveries, mut acks) = (interval(PACE), Vec::new(), Vec::new());
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for partition in (0..).take(PARTITIONS).cycle().take_while(|_| !*stopped.borrow()) {
            tick.tick().await;
            let record = Record::now(None, Some(deliveries.len().to_string().into()));
            let (clock, sent) = (self.clock, self.clock.now());
            let delivery = producer.queue(partition, record).await.map_err(|e| e.to_string())?;
            deliveries.push(tokio::spawn(async move { (sent, delivery.await, clock.now()) }));
            count.send_replace(deliveries.len());
        }
        for (number, delivery) in deliveries.into_iter().enumerate() {
            let (sent, ack, at) = delivery.await.map_err(|e| e.to_string())?;
            let ack = ack.map_err(|e| format!("{}, record {number}: {e}", self.name))?;
            acks.push(Write {
                id: number.to_string(),
                partition: ack.partition.unsigned_abs(),
                // The acknowledgement of a resent batch has none.
                offset: ack.offset.try_into().ok(),
                sent,
                outcome: Outcome::Acknowledged(at),
                ..Write::default()
            });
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
                group.note(member.next().await);
            }
        };
        timeout(LIMIT, reading).await.map_err(|_| group.stuck(count))?;
        let failed = |e| format!("group {}: {e}", group.name);
        member.close(LIMIT).await.map_err(failed)?;
        let lags = Admin::new(self.client.clone()).lag(&group.name, self.name).await.map_err(failed)?;
        let commits = lags
            .into_iter()
            .filter_map(|(partition, lag)| Some((partition.unsigned_abs(), lag.committed?.try_into().ok()?)));
        group.note_stop(self.clock.now(), &Vec::from_iter(commits));
        Ok(())
    }
}
