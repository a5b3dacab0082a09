//! The one partition of a topic of Pointsman's own, or of MirrorMaker's. Each request has a deadline.

use crate::{
    clock::Clock,
    kafka::{CallError, Connection, LogPlace},
};
use bytes::Bytes;
use pointsman_core::{
    config::Address,
    limits::{COPY_CHUNK, COPY_RETENTION, COPY_TIMEOUT},
    rules::error,
};
use pointsman_socket::Dialer;
use pointsman_wire::{ApiKey, Struct, record};
use std::{io::ErrorKind, ops::Range, sync::Arc};
use tokio::{task::JoinSet, time::timeout};

const CREATE_TOPICS: ApiKey = ApiKey(19);
const LEADER_NOT_AVAILABLE: i16 = 5;
const TOPIC_ALREADY_EXISTS: i16 = 36;
/// The last version of Produce and Fetch that names topics.
const BY_NAME: i16 = 12;
/// How long a broker may wait for its followers or its controller: less than [`COPY_TIMEOUT`].
const BROKER_WAIT_MS: i32 = 2_500;

/// A connection to its leader.
#[derive(Debug)]
pub(crate) struct Partition {
    leader: Connection,
    topic: Arc<str>,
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
        let mut controller = node(dialer, &known, known.i32("ControllerId")).await?;
        let brokers = known.array("Brokers").len();
        let mut created = create_topic(&mut controller, &creation(topic, brokers, true)).await;
        if matches!(created, Err(CallError::NotCreated(..))) {
            // Hosted clusters such as MSK Serverless refuse `segment.bytes`. Without it old copies only stay longer.
            created = create_topic(&mut controller, &creation(topic, brokers, false)).await;
        }
        created?;
        let partition = Self::lead(dialer, &metadata(&mut broker, topic).await?, topic).await?;
        partition.ok_or(CallError::Code(LEADER_NOT_AVAILABLE))
    }

    async fn lead(dialer: &Dialer, metadata: &Struct, topic: &Arc<str>) -> Result<Option<Self>, CallError> {
        let Some(found) = metadata.structs("Topics").next() else { return Ok(None) };
        match found.i16("ErrorCode") {
            0 => {}
            error::UNKNOWN_TOPIC_OR_PARTITION => return Ok(None),
            code => return Err(CallError::Code(code)),
        }
        let first = found.structs("Partitions").find(|partition| partition.i32("PartitionIndex") == 0);
        let leader = node(dialer, metadata, first.map_or(-1, |first| first.i32("LeaderId"))).await?;
        Ok(Some(Self { leader, topic: topic.clone() }))
    }

    /// Makes a cluster that has never had a group create `__consumer_offsets`. That takes seconds, which groups would wait at the first switch.
    pub(crate) async fn prepare_groups(&mut self) -> Result<(), CallError> {
        let version = self.leader.version(ApiKey::FIND_COORDINATOR.0)?.min(3);
        let request = Struct::new().with("Key", &*self.topic);
        in_time(self.leader.call(ApiKey::FIND_COORDINATOR.0, version, &request)).await.map(drop)
    }

    /// The offsets of its records.
    pub(crate) async fn offsets(&mut self) -> Result<Range<i64>, CallError> {
        Ok(self.offset(LogPlace::Start).await?..self.offset(LogPlace::End).await?)
    }

    async fn offset(&mut self, at: LogPlace) -> Result<i64, CallError> {
        let offsets = in_time(self.leader.offsets(&[(self.topic.clone(), 0)], at)).await?;
        offsets.found.first().map(|(_, offset)| *offset).ok_or(CallError::Code(LEADER_NOT_AVAILABLE))
    }

    /// The value of a record. It is empty if the batch has another form than those of Pointsman.
    pub(super) async fn read(&mut self, offset: i64) -> Result<Vec<u8>, CallError> {
        let records = self.fetch(offset, 1).await?;
        if records.is_empty() {
            return Err(CallError::Protocol(format!("no record at offset {offset}")));
        }
        Ok(record::value_of_single(&records).unwrap_or_default().to_vec())
    }

    /// The batches from an offset on, without waiting for any. Brokers return the first batch whatever its size.
    pub(crate) async fn fetch(&mut self, offset: i64, max_bytes: i32) -> Result<Bytes, CallError> {
        let partition = Struct::new()
            .with("Partition", 0)
            .with("FetchOffset", offset)
            .with("PartitionMaxBytes", max_bytes);
        let topic = Struct::new().with("Topic", &*self.topic).with("Partitions", vec![partition]);
        let request = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
        let answer = call(&mut self.leader, ApiKey::FETCH, &request).await?;
        Ok(only(&answer, "Partitions")?.bytes("Records").cloned().unwrap_or_default())
    }

    /// Appends a record on all in-sync replicas. Returns its offset.
    pub(super) async fn append(&mut self, value: &[u8]) -> Result<i64, CallError> {
        let batch = Bytes::from(record::single(value, i64::try_from(Clock::unix_ms()).unwrap_or(0)));
        let partition = Struct::new().with("Index", 0).with("Records", batch);
        let topic = Struct::new().with("Name", &*self.topic).with("PartitionData", vec![partition]);
        let request =
            Struct::new().with("Acks", -1).with("TimeoutMs", BROKER_WAIT_MS).with("TopicData", vec![topic]);
        let answer = call(&mut self.leader, ApiKey::PRODUCE, &request).await?;
        Ok(only(&answer, "PartitionResponses")?.int("BaseOffset"))
    }
}

/// The partition in an answer to Produce or Fetch.
fn only<'a>(answer: &'a Struct, list: &'a str) -> Result<&'a Struct, CallError> {
    let partition = answer.structs("Responses").find_map(|topic| topic.structs(list).next());
    let partition = partition.ok_or_else(|| CallError::Protocol("it names no partition".into()))?;
    match partition.i16("ErrorCode") {
        0 => Ok(partition),
        code => Err(CallError::Code(code)),
    }
}

async fn create_topic(controller: &mut Connection, request: &Struct) -> Result<(), CallError> {
    let answer = call(controller, CREATE_TOPICS, request).await?;
    let Some(topic) = answer.structs("Topics").next() else { return Ok(()) };
    match topic.i16("ErrorCode") {
        0 | TOPIC_ALREADY_EXISTS => Ok(()),
        code @ error::TOPIC_AUTHORIZATION_FAILED => Err(CallError::Code(code)),
        code => {
            let text = topic.opt_str("ErrorMessage").unwrap_or("the cluster gives no reason");
            Err(CallError::NotCreated(code, text.replace(char::is_control, " ")))
        }
    }
}

fn creation(topic: &str, brokers: usize, sets_segments: bool) -> Struct {
    let settings = [
        ("cleanup.policy", "delete".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("max.message.bytes", (2 * COPY_CHUNK).to_string()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", COPY_RETENTION.to_string()),
    ];
    let segments = sets_segments.then(|| ("segment.bytes", (COPY_RETENTION / 4).to_string()));
    let settings = settings.into_iter().chain(segments);
    let settings = settings.map(|(name, value)| Struct::new().with("Name", name).with("Value", value));
    let topic = Struct::new()
        .with("Name", topic)
        .with("NumPartitions", 1)
        .with("ReplicationFactor", i32::try_from(brokers.min(3)).unwrap_or(1))
        .with("Configs", settings.collect::<Vec<_>>());
    Struct::new().with("Topics", vec![topic]).with("timeoutMs", BROKER_WAIT_MS)
}

async fn metadata(broker: &mut Connection, topic: &str) -> Result<Struct, CallError> {
    let request = Struct::new().with("Topics", vec![Struct::new().with("Name", topic)]);
    call(broker, ApiKey::METADATA, &request.with("AllowAutoTopicCreation", false)).await
}

async fn node(dialer: &Dialer, metadata: &Struct, id: i32) -> Result<Connection, CallError> {
    let broker = metadata.structs("Brokers").find(|broker| broker.i32("NodeId") == id);
    let address =
        |b: &Struct| Some(Address { host: b.str("Host").into(), port: b.int("Port").try_into().ok()? });
    first_of(dialer, &[broker.and_then(address).ok_or(CallError::Code(LEADER_NOT_AVAILABLE))?]).await
}

/// The broker that answers first.
async fn first_of(dialer: &Dialer, servers: &[Address]) -> Result<Connection, CallError> {
    let mut attempts = JoinSet::new();
    for server in servers {
        let (dialer, server) = (dialer.clone(), server.clone());
        attempts.spawn(in_time(async move {
            let mut connection = Connection::from(dialer.open(&server, COPY_TIMEOUT).await?);
            connection.api_versions().await.map(|_| connection)
        }));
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

async fn call(broker: &mut Connection, key: ApiKey, request: &Struct) -> Result<Struct, CallError> {
    let version = broker.version(key.0)?.min(BY_NAME);
    in_time(broker.call(key.0, version, request)).await
}

async fn in_time<T>(work: impl Future<Output = Result<T, CallError>>) -> Result<T, CallError> {
    timeout(COPY_TIMEOUT, work).await.unwrap_or_else(|_| Err(CallError::Io(ErrorKind::TimedOut.into())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};

    /// Creates a topic on a cluster that refuses so many requests. Returns the refusal that is left.
    async fn refusal_after(times: usize) -> Option<String> {
        let cluster = Cluster::start(ClusterSpec::new("a", 1)).await.expect("a sandbox");
        let refused = Struct::new().with("ErrorCode", 40).with("ErrorMessage", "can't alter\nsegment.bytes");
        let action = Action::Alter(Arc::new(move |answer| answer.set("Topics", vec![refused.clone()])));
        cluster.inject(Injected { api: CREATE_TOPICS.0, broker: None, times, action });
        let servers = [Address { host: "127.0.0.1".into(), port: cluster.addresses()[0].port() }];
        let error = Partition::create(&Dialer::default(), &servers, &"t".into()).await.err();
        error
            .filter(|error| !matches!(error, CallError::Code(LEADER_NOT_AVAILABLE)))
            .map(|error| error.to_string())
    }

    #[tokio::test]
    async fn a_refused_topic_is_created_without_the_size_of_segments() {
        assert_eq!(refusal_after(1).await, None);
        let sets =
            [true, false].map(|sets| format!("{:?}", creation("t", 1, sets)).contains("segment.bytes"));
        assert_eq!(sets, [true, false]);
    }

    #[tokio::test]
    async fn a_lasting_refusal_has_the_text_of_the_cluster() {
        let expected = "it cannot be created (error code 40): can't alter segment.bytes";
        assert_eq!(refusal_after(2).await.as_deref(), Some(expected));
    }
}
