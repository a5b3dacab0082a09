//! A small Kafka client for probes and metadata, with one request at a time.
//!
//! It has no deadlines: each caller sets its own. It allocates memory only for data that has arrived, never because of
//! a length in a response.

use bytes::{Bytes, BytesMut};
use pointsman_core::{
    cluster::{
        api_versions::ApiVersions,
        topology::{Observation, Partition, Topic},
    },
    config::Address,
    limits::{MAX_CONTROL_RESPONSE, READ_CHUNK},
    renaming::Renamer,
};
use pointsman_socket::{AccessError, DialError, Dialer, Opened, Transport, is_shortage};
use pointsman_wire::{
    ApiKey, Struct, Value, decode_response, encode_request,
    frame::{SIZE_LEN, frame_size},
    tables,
};
use std::{collections::HashMap, io, sync::Arc};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::Instant,
};
use uuid::Uuid;

const UNSUPPORTED_VERSION: i16 = 35;
const LEADER_NOT_AVAILABLE: i16 = 5;
const NOT_LEADER: i16 = 6;
pub(crate) const CLIENT: &str = "pointsman";

/// The log of a partition: topic and partition.
pub type Log = (Arc<str>, i32);

/// A position in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogPlace {
    /// The first record.
    Start,
    /// Behind the last record that consumers can read.
    End,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// This process or its host is out of resources. The broker may be healthy.
    #[error("this host is out of resources: {0}")]
    Shortage(io::Error),
    /// The port is closed.
    #[error("connection refused")]
    Refused,
    /// The host name cannot be resolved.
    #[error("the name does not resolve: {0}")]
    Resolve(io::Error),
    /// The connection failed or ended.
    #[error(
        "{}",
        if .0.kind() == io::ErrorKind::UnexpectedEof { "connection closed".to_owned() } else { .0.to_string() }
    )]
    Io(io::Error),
    /// TLS failed. The message says what to change.
    #[error("TLS: {0}")]
    Tls(String),
    /// The broker refuses Pointsman.
    #[error("{0}")]
    Denied(AccessError),
    /// The response violates the protocol.
    #[error("unexpected answer: {0}")]
    Protocol(String),
    /// The broker answered with this error code.
    #[error("error code {0}")]
    Code(i16),
    /// The broker refuses a new topic with this error code and text.
    #[error("it cannot be created (error code {0}): {1}")]
    NotCreated(i16, String),
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            _ if is_shortage(&error) => Self::Shortage(error),
            io::ErrorKind::ConnectionRefused => Self::Refused,
            _ => Self::Io(error),
        }
    }
}

impl From<DialError> for CallError {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Shortage(e) => Self::Shortage(e),
            DialError::Unresolved(e) => Self::Resolve(e),
            DialError::Refused => Self::Refused,
            DialError::Failed(e) => Self::Io(e),
            DialError::Denied(AccessError::Tls(why)) => Self::Tls(why),
            DialError::Denied(e) => Self::Denied(e),
        }
    }
}

impl From<Opened> for Connection {
    fn from(opened: Opened) -> Self {
        let until = opened.renews_after().map(|time| Instant::now() + time);
        Self {
            until,
            renamer: opened.renaming.map(|renaming| Box::new(Renamer::new(renaming))),
            ..Self::new(opened.transport)
        }
    }
}

/// A connection to a broker.
#[derive(Debug)]
pub struct Connection {
    stream: Transport,
    /// When the login has to be renewed.
    until: Option<Instant>,
    received: BytesMut,
    correlation: i32,
    /// The API versions of the broker.
    api_versions: ApiVersions,
    metadata_offset: Option<i64>,
    renamer: Option<Box<Renamer>>,
}

impl Connection {
    /// A new connection.
    pub fn new(stream: impl Into<Transport>) -> Self {
        Self {
            stream: stream.into(),
            until: None,
            received: BytesMut::new(),
            correlation: 0,
            api_versions: ApiVersions::default(),
            metadata_offset: None,
            renamer: None,
        }
    }

    /// Returns a kept connection. If its login expires soon, it logs in again first (KIP-368). `None`: there is none, or that failed.
    pub async fn renew(kept: Option<Self>, dialer: &Dialer) -> Option<Self> {
        let kept = kept?;
        if kept.until.is_none_or(|until| Instant::now() < until) {
            return Some(kept);
        }
        let Self { stream, until, .. } = dialer.renew(kept.stream).await.ok()?.into();
        Some(Self { stream, until, ..kept })
    }

    /// Waits until the broker closes the connection.
    pub async fn ended(&mut self) {
        // No request is in flight, so any data is an error too.
        let _ = self.stream.read(&mut [0]).await;
    }

    /// Asks for the API versions, which also determine the versions of later requests.
    ///
    /// # Errors
    /// There was no valid response.
    pub async fn api_versions(&mut self) -> Result<ApiVersions, CallError> {
        let ours = tables::api(ApiKey::API_VERSIONS.0).map_or(0, |a| a.versions.max).min(4);
        let version =
            self.api_versions.apis.get(&ApiKey::API_VERSIONS.0).map_or(ours, |(_, max)| ours.min(*max));
        let answer = match self.ask_versions(version).await? {
            Versions::Answer(answer) => answer,
            Versions::Unsupported(max) => match self.ask_versions(max.clamp(0, ours)).await? {
                Versions::Answer(answer) => answer,
                Versions::Unsupported(_) => return Err(CallError::Code(UNSUPPORTED_VERSION)),
            },
        };
        self.api_versions = parse_versions(&answer);
        self.metadata_offset = Some(answer.int("FinalizedFeaturesEpoch")).filter(|epoch| *epoch > 0);
        Ok(self.api_versions.clone())
    }

    /// How far the broker has read the metadata of the cluster, as of the last [`api_versions`](Self::api_versions). In
    /// KRaft this is the epoch of the finalized features, which grows every half second while there is a metadata
    /// quorum (KIP-835).
    pub fn metadata_offset(&self) -> Option<i64> {
        self.metadata_offset
    }

    /// Asks for the brokers, and for all topics if wanted.
    ///
    /// # Errors
    /// There was no valid response.
    pub async fn metadata(&mut self, all_topics: bool) -> Result<Observation, CallError> {
        let version = self.version(ApiKey::METADATA.0)?;
        // In version 0 an empty list means all topics.
        let topics = if all_topics && version > 0 { Value::Null } else { Value::Array(Vec::new()) };
        self.ask_metadata(version, topics, all_topics || version == 0).await
    }

    /// Asks for the metadata of at least one topic. Missing topics are left out, and not created.
    ///
    /// # Errors
    /// There was no valid response.
    pub async fn metadata_of(&mut self, topics: &[Arc<str>]) -> Result<Observation, CallError> {
        let version = self.version(ApiKey::METADATA.0)?;
        let topic = |name: &Arc<str>| Value::Struct(Struct::new().with("Name", &**name));
        self.ask_metadata(version, Value::Array(topics.iter().map(topic).collect()), false).await
    }

    async fn ask_metadata(
        &mut self,
        version: i16,
        topics: Value,
        all_topics: bool,
    ) -> Result<Observation, CallError> {
        let request = Struct::new().with("Topics", topics).with("AllowAutoTopicCreation", false);
        let answer = self.call(ApiKey::METADATA.0, version, &request).await?;
        match answer.i16("ErrorCode") {
            0 => Ok(observation(&answer, all_topics)),
            code => Err(CallError::Code(code)),
        }
    }

    /// The offsets at a position of logs that this broker leads. The partitions of a topic must be adjacent.
    ///
    /// # Errors
    /// There was no valid response.
    pub async fn offsets(&mut self, partitions: &[Log], at: LogPlace) -> Result<Offsets, CallError> {
        let version = self.version(ApiKey::LIST_OFFSETS.0)?;
        if version == 0 {
            return Err(CallError::Protocol("ListOffsets version 0 has no offset to give".into()));
        }
        let answer = self.call(ApiKey::LIST_OFFSETS.0, version, &offsets_request(partitions, at)).await?;
        Ok(offsets_of(partitions, &answer))
    }

    /// The leader of the metadata quorum, or −1 if there is none. `None`: the broker does not support the request.
    ///
    /// # Errors
    /// There was no valid response, or an error code. 29 and 31 mean that the credentials do not allow the request.
    pub async fn quorum_leader(&mut self) -> Result<Option<i32>, CallError> {
        if !self.api_versions.apis.contains_key(&ApiKey::DESCRIBE_QUORUM.0) {
            return Ok(None);
        }
        let version = self.version(ApiKey::DESCRIBE_QUORUM.0)?;
        let partition = Struct::new().with("PartitionIndex", 0);
        let topic = Struct::new()
            .with("TopicName", "__cluster_metadata")
            .with("Partitions", Value::Array(vec![Value::Struct(partition)]));
        let request = Struct::new().with("Topics", Value::Array(vec![Value::Struct(topic)]));
        let answer = self.call(ApiKey::DESCRIBE_QUORUM.0, version, &request).await?;
        let partition = answer.structs("Topics").flat_map(|t| t.structs("Partitions")).next();
        let inner = partition.map_or(0, |p| p.i16("ErrorCode"));
        match (answer.i16("ErrorCode"), inner) {
            (0, 0) => Ok(Some(partition.map_or(-1, |p| p.i32("LeaderId")))),
            (0, code) | (code, _) => Err(CallError::Code(code)),
        }
    }

    /// The highest version that both sides support.
    pub(crate) fn version(&self, key: i16) -> Result<i16, CallError> {
        let ours = tables::api(key).map(|a| a.versions);
        let theirs = self.api_versions.apis.get(&key);
        let common = ours.zip(theirs).map(|(o, t)| (o.min.max(t.0), o.max.min(t.1)));
        let missing = || CallError::Protocol(format!("api {key} has no version in common"));
        common.filter(|(min, max)| min <= max).map(|(_, max)| max).ok_or_else(missing)
    }

    /// Whether both sides support this version.
    pub(crate) fn supports(&self, key: i16, version: i16) -> bool {
        let ours =
            tables::api(key).is_some_and(|api| (api.versions.min..=api.versions.max).contains(&version));
        ours && self.api_versions.allows(key, version)
    }

    pub(crate) async fn call(
        &mut self,
        key: i16,
        version: i16,
        request: &Struct,
    ) -> Result<Struct, CallError> {
        let frame = self.exchange(ApiKey(key), version, request).await?;
        self.decode(ApiKey(key), version, &frame)
    }

    fn decode(&self, key: ApiKey, version: i16, frame: &Bytes) -> Result<Struct, CallError> {
        let (correlation, answer) =
            decode_response(key.0, version, frame).map_err(|e| CallError::Protocol(e.to_string()))?;
        if correlation != self.correlation {
            return Err(CallError::Protocol(format!(
                "correlation id {correlation}, expected {}",
                self.correlation
            )));
        }
        Ok(answer)
    }

    async fn exchange(&mut self, key: ApiKey, version: i16, request: &Struct) -> Result<Bytes, CallError> {
        self.correlation = self.correlation.wrapping_add(1);
        let frame = encode_request(key.0, version, self.correlation, Some(CLIENT), request);
        let frame = frame.map_err(|e| CallError::Protocol(e.to_string()))?;
        // ApiVersions has no names, and its response may have another version than its request.
        if self.renamer.is_some() && key != ApiKey::API_VERSIONS {
            return Ok(self.relay(&frame).await?.freeze().slice(SIZE_LEN..));
        }
        self.stream.write_all(&frame).await?;
        self.read_frame().await
    }

    /// Sends a frame that a session has made, and returns the response. Both include their size.
    pub(crate) async fn relay(&mut self, frame: &[u8]) -> Result<BytesMut, CallError> {
        let renamed =
            self.renamer.as_mut().map(|renamer| renamer.request(Bytes::copy_from_slice(frame), true));
        let renamed = renamed.transpose().map_err(CallError::Protocol)?;
        self.stream.write_all(renamed.as_deref().unwrap_or(frame)).await?;
        let body = self.read_frame().await?;
        let mut response = BytesMut::from(&u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes()[..]);
        response.extend_from_slice(&body);
        match &mut self.renamer {
            Some(renamer) => renamer.response(response).map_err(CallError::Protocol),
            None => Ok(response),
        }
    }

    async fn read_frame(&mut self) -> Result<Bytes, CallError> {
        let mut prefix = [0; SIZE_LEN];
        self.stream.read_exact(&mut prefix).await?;
        let size =
            frame_size(prefix, MAX_CONTROL_RESPONSE).map_err(|e| CallError::Protocol(e.to_string()))?;
        self.received.clear();
        while self.received.len() < size {
            let wanted = (size - self.received.len()).min(READ_CHUNK);
            self.received.reserve(wanted);
            let mut part = (&mut self.stream).take(u64::try_from(wanted).unwrap_or(0));
            if part.read_buf(&mut self.received).await? == 0 {
                return Err(CallError::Io(io::ErrorKind::UnexpectedEof.into()));
            }
        }
        Ok(self.received.split().freeze())
    }

    async fn ask_versions(&mut self, version: i16) -> Result<Versions, CallError> {
        let request = Struct::new()
            .with("ClientSoftwareName", CLIENT)
            .with("ClientSoftwareVersion", env!("CARGO_PKG_VERSION"));
        let frame = self.exchange(ApiKey::API_VERSIONS, version, &request).await?;
        // A broker that does not support the version answers in version 0 with its own versions.
        let code = frame.get(4..6).map_or(0, |b| i16::from_be_bytes([b[0], b[1]]));
        if code == UNSUPPORTED_VERSION {
            let answer = self.decode(ApiKey::API_VERSIONS, 0, &frame)?;
            let max = parse_versions(&answer).apis.get(&ApiKey::API_VERSIONS.0).map_or(0, |(_, max)| *max);
            return Ok(Versions::Unsupported(max));
        }
        let answer = self.decode(ApiKey::API_VERSIONS, version, &frame)?;
        if code == 0 { Ok(Versions::Answer(answer)) } else { Err(CallError::Code(code)) }
    }
}

fn offsets_request(partitions: &[Log], at: LogPlace) -> Struct {
    let timestamp: i64 = if at == LogPlace::End { -1 } else { -2 };
    let partition = |(_, index): &Log| {
        Value::Struct(Struct::new().with("PartitionIndex", *index).with("Timestamp", timestamp))
    };
    let topic = |logs: &[Log]| {
        let partitions = Value::Array(logs.iter().map(partition).collect());
        Value::Struct(Struct::new().with("Name", &*logs[0].0).with("Partitions", partitions))
    };
    let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(topic).collect();
    Struct::new().with("ReplicaId", -1).with("Topics", Value::Array(topics))
}

/// The result of a request for offsets.
#[derive(Debug, Default)]
pub struct Offsets {
    /// The index of the requested partition, and the offset.
    pub found: Vec<(usize, i64)>,
    /// Number of partitions that the broker does not lead.
    pub refused: usize,
}

/// Ignores partitions that were not requested.
fn offsets_of(partitions: &[Log], answer: &Struct) -> Offsets {
    let asked: HashMap<(&str, i32), usize> =
        partitions.iter().enumerate().map(|(number, (topic, index))| ((&**topic, *index), number)).collect();
    let answered =
        || answer.structs("Topics").flat_map(|t| t.structs("Partitions").map(|p| (t.str("Name"), p)));
    let refused = |(_, p): &(&str, &Struct)| matches!(p.i16("ErrorCode"), LEADER_NOT_AVAILABLE | NOT_LEADER);
    let found = answered()
        .filter(|(_, p)| p.i16("ErrorCode") == 0 && p.int("Offset") >= 0)
        .filter_map(|(topic, p)| {
            let number = asked.get(&(topic, p.i32("PartitionIndex")))?;
            Some((*number, p.int("Offset")))
        })
        .collect();
    Offsets { found, refused: answered().filter(refused).count() }
}

enum Versions {
    Answer(Struct),
    Unsupported(i16),
}

fn parse_versions(answer: &Struct) -> ApiVersions {
    let range = |s: &Struct, min, max| (s.i16(min), s.i16(max));
    let features = |list: &str, min, max| {
        answer.structs(list).map(|f| (Arc::from(f.str("Name")), range(f, min, max))).collect()
    };
    ApiVersions {
        apis: answer
            .structs("ApiKeys")
            .map(|a| (a.i16("ApiKey"), range(a, "MinVersion", "MaxVersion")))
            .collect(),
        supported: features("SupportedFeatures", "MinVersion", "MaxVersion"),
        finalized: features("FinalizedFeatures", "MinVersionLevel", "MaxVersionLevel"),
        // The epoch of one cluster could go back at a switch.
        finalized_epoch: 0,
    }
}

fn observation(answer: &Struct, all_topics: bool) -> Observation {
    let broker = |b: &Struct| {
        let port = u16::try_from(b.int("Port")).ok().filter(|p| *p > 0)?;
        let address = Address { host: b.str("Host").into(), port };
        Some((b.i32("NodeId"), address, b.opt_str("Rack").map(Arc::from)))
    };
    Observation {
        cluster_id: answer.opt_str("ClusterId").map(Arc::from),
        controller: answer.has("ControllerId").then(|| answer.i32("ControllerId")).filter(|n| *n >= 0),
        brokers: answer.structs("Brokers").filter_map(broker).collect(),
        topics: answer
            .structs("Topics")
            .filter(|t| t.i16("ErrorCode") == 0 && t.opt_str("Name").is_some())
            .map(topic)
            .collect(),
        all_topics,
    }
}

fn topic(t: &Struct) -> Topic {
    // A topic has at most as many partitions as the response lists, so a higher index is ignored.
    let mut partitions = vec![Partition::UNKNOWN; t.array("Partitions").len()];
    for p in t.structs("Partitions") {
        let index = usize::try_from(p.i32("PartitionIndex")).ok();
        if let Some(slot) = index.and_then(|i| partitions.get_mut(i)) {
            let epoch = if p.has("LeaderEpoch") { p.i32("LeaderEpoch") } else { -1 };
            *slot = Partition { leader: p.i32("LeaderId"), epoch };
        }
    }
    Topic { name: t.str("Name").into(), id: Uuid::from_bytes(t.uuid("TopicId")), partitions }
}
