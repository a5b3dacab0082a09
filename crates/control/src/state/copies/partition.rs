//! The one partition of a topic of Pointsman's own, or of MirrorMaker's. Each request has a deadline.

use crate::{
    clock::Clock,
    kafka::{
        Admin, CallError, Connection,
        admin::{
            offsets::{END, START},
            records::Results,
            topics::{Metadata, NewTopic},
        },
    },
};
use bytes::Bytes;
use pointsman_core::{
    TopicPartition,
    config::Address,
    limits::{COPY_CHUNK, COPY_RETENTION, COPY_TIMEOUT},
    support::error,
};
use pointsman_socket::Dialer;
use pointsman_wire::record;
use std::{io::ErrorKind, ops::Range, slice, sync::Arc};
use tokio::{task::JoinSet, time::timeout};

/// How long a broker may wait for its followers or its controller: less than [`COPY_TIMEOUT`].
const BROKER_WAIT_MS: i32 = 2_500;

/// A connection to its leader.
#[derive(Debug)]
pub(crate) struct Partition {
    leader: Connection,
    log: TopicPartition,
}

impl Partition {
    /// Connects to the leader; `None`: the cluster does not have the topic.
    pub(crate) async fn open(
        dialer: &Dialer,
        servers: &[Address],
        topic: &Arc<str>,
    ) -> Result<Option<Self>, CallError> {
        let metadata = metadata(&mut first_of(dialer, servers).await?, topic).await?;
        Self::lead(dialer, &metadata, topic).await
    }

    /// Connects to the leader, and creates the topic first if the cluster does not have it.
    pub(crate) async fn create(
        dialer: &Dialer,
        servers: &[Address],
        topic: &Arc<str>,
    ) -> Result<Self, CallError> {
        let mut broker = first_of(dialer, servers).await?;
        let known = metadata(&mut broker, topic).await?;
        if let Some(partition) = Self::lead(dialer, &known, topic).await? {
            return Ok(partition);
        }
        let cluster = known.observation(false);
        let mut controller = node(dialer, &known, cluster.controller).await?;
        create_topic(&mut controller, topic, cluster.brokers.len(), servers.len()).await?;
        let partition = Self::lead(dialer, &metadata(&mut broker, topic).await?, topic).await?;
        partition.ok_or_else(CallError::no_leader)
    }

    async fn lead(dialer: &Dialer, metadata: &Metadata, topic: &Arc<str>) -> Result<Option<Self>, CallError> {
        metadata.check_names()?;
        let Some(found) = metadata.topic()? else { return Ok(None) };
        let leader = node(dialer, metadata, found.partitions.first().map(|first| first.leader)).await?;
        Ok(Some(Self { leader, log: (topic.clone(), 0) }))
    }

    /// Makes a cluster that has never had a group create `__consumer_offsets`. That takes seconds, which groups would wait at the first switch.
    pub(crate) async fn prepare_groups(&mut self) -> Result<(), CallError> {
        in_time(Admin::Broker(&mut self.leader).prepare_groups(&self.log.0)).await
    }

    /// See [`Admin::make_durable`].
    pub(crate) async fn make_durable(&mut self) -> Result<(), CallError> {
        in_time(Box::pin(Admin::Broker(&mut self.leader).make_durable(&self.log.0))).await
    }

    /// Fails unless the cluster has a coordinator for this group (type 0) or transactional id (type 1).
    pub(crate) async fn find_coordinator(&mut self, key_type: i8, key: &str) -> Result<(), CallError> {
        in_time(Admin::Broker(&mut self.leader).coordinator_of(key_type, key)).await.map(drop)
    }

    /// The offsets of its records.
    pub(crate) async fn offsets(&mut self) -> Result<Range<i64>, CallError> {
        Ok(self.offset(START).await?..self.offset(END).await?)
    }

    async fn offset(&mut self, time: i64) -> Result<i64, CallError> {
        let offsets = in_time(Admin::Broker(&mut self.leader).poll(slice::from_ref(&self.log), time)).await?;
        offsets.found.first().map(|(_, offset)| *offset).ok_or_else(CallError::no_leader)
    }

    /// The value of a record. It is empty if the batch has another form than those of Pointsman.
    pub(crate) async fn read(&mut self, offset: i64) -> Result<Vec<u8>, CallError> {
        let records = self.fetch(offset, 1).await?;
        if records.is_empty() {
            return Err(CallError::Protocol(format!("no record at offset {offset}")));
        }
        Ok(record::value_of_single(&records).unwrap_or_default().to_vec())
    }

    /// The batches from an offset on, without waiting for any. Brokers return the first batch whatever its size.
    pub(crate) async fn fetch(&mut self, offset: i64, max_bytes: i32) -> Result<Bytes, CallError> {
        let offsets = [(self.log.clone(), offset)];
        let results =
            in_time(Admin::Broker(&mut self.leader).fetch(&offsets, [max_bytes, i32::MAX], false)).await?;
        Ok(only(results)?.bytes("Records").cloned().unwrap_or_default())
    }

    /// Appends a record on all in-sync replicas. Returns its offset.
    pub(crate) async fn append(&mut self, value: &[u8]) -> Result<i64, CallError> {
        let batch = Bytes::from(record::single(value, i64::try_from(Clock::unix_ms()).unwrap_or(0)));
        only(
            in_time(Admin::Broker(&mut self.leader).produce(&[(self.log.clone(), batch)], BROKER_WAIT_MS))
                .await?,
        )
    }
}

fn only<T>(results: Results<T>) -> Result<T, CallError> {
    results.into_values().next().unwrap_or_else(|| Err(CallError::Protocol("it names no partition".into())))
}

/// Of the `configured` brokers some may be down, and so not `listed`.
async fn create_topic(
    controller: &mut Connection,
    name: &str,
    listed: usize,
    configured: usize,
) -> Result<(), CallError> {
    // Hosted clusters such as MSK Serverless refuse `segment.bytes`. Without it old copies only stay longer.
    let (topic, essential) = (creation(name, listed, true), creation(name, listed, false).settings);
    match in_time(Box::pin(Admin::Broker(controller).create_own(topic, essential, listed.max(configured))))
        .await
    {
        Err(CallError::Code { code, text, .. }) if code != error::TOPIC_AUTHORIZATION_FAILED => {
            let text = text.as_deref().unwrap_or("the cluster gives no reason");
            Err(CallError::NotCreated(code, text.replace(char::is_control, " ")))
        }
        result => result,
    }
}

fn creation(name: &str, brokers: usize, sets_segments: bool) -> NewTopic<'_> {
    let settings = [
        ("cleanup.policy", "delete".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("max.message.bytes", (2 * COPY_CHUNK).to_string()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", COPY_RETENTION.to_string()),
    ];
    let segments = sets_segments.then(|| ("segment.bytes", (COPY_RETENTION / 4).to_string()));
    let settings = settings.into_iter().chain(segments).map(|(name, value)| (name.into(), value)).collect();
    NewTopic { name, partitions: 1, replicas: brokers.min(3), settings, wait_ms: BROKER_WAIT_MS }
}

async fn metadata(broker: &mut Connection, topic: &Arc<str>) -> Result<Metadata, CallError> {
    in_time(Admin::Broker(broker).metadata(0, Some(slice::from_ref(topic)))).await
}

async fn node(dialer: &Dialer, metadata: &Metadata, id: Option<i32>) -> Result<Connection, CallError> {
    let broker = metadata.observation(false).brokers.into_iter().find(|(node, ..)| Some(*node) == id);
    first_of(dialer, &[broker.ok_or_else(CallError::no_leader)?.1]).await
}

/// The broker that answers first.
async fn first_of(dialer: &Dialer, servers: &[Address]) -> Result<Connection, CallError> {
    let mut attempts = JoinSet::new();
    for server in servers {
        let (dialer, server) = (dialer.clone(), server.clone());
        attempts.spawn(in_time(async move { Connection::open(&dialer, &server, COPY_TIMEOUT).await }));
    }
    let mut last = CallError::Io(std::io::Error::other("no bootstrap server is known"));
    while let Some(Ok(attempt)) = attempts.join_next().await {
        match attempt {
            Ok(connection) => return Ok(connection),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn in_time<T>(work: impl Future<Output = Result<T, CallError>>) -> Result<T, CallError> {
    timeout(COPY_TIMEOUT, work).await.unwrap_or_else(|_| Err(CallError::Io(ErrorKind::TimedOut.into())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};
    use pointsman_wire::{ApiKey, Struct};

    /// Creates a topic on a cluster that refuses so many requests. Returns the refusal that is left.
    async fn refusal_after(times: usize) -> Option<String> {
        let cluster = Cluster::start(ClusterSpec::new("a", 1)).await.expect("a sandbox");
        let refused = Struct::new().with("ErrorCode", 40).with("ErrorMessage", "can't alter\nsegment.bytes");
        let action = Action::Alter(Arc::new(move |answer| answer.set("Topics", vec![refused.clone()])));
        cluster.inject(Injected { api: ApiKey::CREATE_TOPICS.0, broker: None, times, action });
        let servers = [Address { host: "127.0.0.1".into(), port: cluster.addresses()[0].port() }];
        let error = Partition::create(&Dialer::default(), &servers, &"t".into()).await.err();
        error
            .filter(|error| !matches!(error, CallError::Code { code: error::LEADER_NOT_AVAILABLE, .. }))
            .map(|error| error.to_string())
    }

    #[tokio::test]
    async fn a_refused_topic_is_created_without_the_size_of_segments() {
        assert_eq!(refusal_after(1).await, None);
        let sets = [true, false]
            .map(|sets| format!("{:?}", creation("t", 1, sets).settings).contains("segment.bytes"));
        assert_eq!(sets, [true, false]);
    }

    #[tokio::test]
    async fn a_lasting_refusal_has_the_text_of_the_cluster() {
        let expected = "it cannot be created (error code 40): can't alter segment.bytes";
        assert_eq!(refusal_after(usize::MAX).await.as_deref(), Some(expected));
    }
}
