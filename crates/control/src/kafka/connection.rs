//! A connection to one broker, with one call at a time.
//!
//! It has no deadlines: each caller sets its own. It allocates memory in proportion to data that has arrived, never because of
//! a length in a response.

use super::error::CallError;
use crate::tasks::compute;
use bytes::{Bytes, BytesMut};
use pointsman_core::{
    cluster::api_versions::ApiVersions,
    config::Address,
    limits::{MAX_CONTROL_RESPONSE, READ_CHUNK},
    rules::renaming::Renamer,
    support::error::UNSUPPORTED_VERSION,
};
use pointsman_socket::{Dialer, Opened, Transport, tls::Validity};
use pointsman_wire::{
    ApiKey, Struct, decode_response, encode_request_parts,
    frame::{SIZE_LEN, frame_size},
    tables,
};
use std::{
    io::{self, IoSlice},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::Instant,
};

pub(crate) const CLIENT: &str = "pointsman";
/// A connection that was not used for so long is replaced. Brokers close it after 10 minutes, and load balancers forget it after 4 or more.
const UNUSED: Duration = Duration::from_mins(3);
/// Bytes of about 10,000 partitions, which take tens of milliseconds to decode.
const LARGE_METADATA: usize = 256 << 10;

/// A connection to a broker.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Transport,
    /// When the login has to be renewed.
    until: Option<Instant>,
    received: BytesMut,
    /// The largest response so far. So much is allocated at once.
    largest: usize,
    correlation: i32,
    /// The API versions of the broker.
    api_versions: ApiVersions,
    metadata_offset: Option<i64>,
    renamer: Option<Box<Renamer>>,
    /// Requests whose responses were not read.
    in_flight: usize,
    answered_at: Instant,
}

impl From<Opened> for Connection {
    fn from(opened: Opened) -> Self {
        Self {
            until: opened.renews_after().map(|time| Instant::now() + time),
            stream: opened.transport,
            received: BytesMut::new(),
            largest: 0,
            correlation: 0,
            api_versions: ApiVersions::default(),
            metadata_offset: None,
            in_flight: 0,
            answered_at: Instant::now(),
            renamer: opened.renaming.map(|renaming| Box::new(Renamer::new(renaming))),
        }
    }
}

impl Connection {
    /// Connects, logs in and asks for the API versions. `patience`: see [`Dialer::open`].
    pub(crate) async fn open(
        dialer: &Dialer,
        broker: &Address,
        patience: Duration,
    ) -> Result<Self, CallError> {
        let mut connection = Self::from(Box::pin(dialer.open(broker, patience)).await?);
        connection.api_versions().await.map(|_| connection)
    }

    /// The kept connection if it can be [renewed](Self::renew), or else a new one.
    pub(crate) async fn reopen(
        kept: Option<Self>,
        dialer: &Dialer,
        broker: &Address,
        patience: Duration,
    ) -> Result<Self, CallError> {
        match Self::renew(kept, dialer).await {
            Some(connection) => Ok(connection),
            None => Self::open(dialer, broker, patience).await,
        }
    }

    /// Returns a kept connection. If its login expires soon, it logs in again first (KIP-368). `None`: there is none that works.
    pub(crate) async fn renew(kept: Option<Self>, dialer: &Dialer) -> Option<Self> {
        // A call may have failed, or may have been given up.
        let kept = kept.filter(|kept| kept.in_flight == 0 && kept.answered_at.elapsed() < UNUSED)?;
        if kept.until.is_none_or(|until| Instant::now() < until) {
            return Some(kept);
        }
        let Self { stream, until, .. } = dialer.renew(kept.stream).await.ok()?.into();
        Some(Self { stream, until, ..kept })
    }

    /// If a request is in flight, the close resets the connection. The kernel would otherwise go on sending it for minutes.
    pub(crate) fn abandon(&self) {
        if self.in_flight > 0 {
            self.reset_at_close();
        }
    }

    /// Makes every close a reset, also that of a killed process.
    pub(crate) fn reset_at_close(&self) {
        let _ = self.stream.socket().set_zero_linger();
    }

    /// Waits until the broker closes the connection.
    pub(crate) async fn ended(&mut self) {
        // No request is in flight, so any data is an error too.
        let _ = self.stream.read(&mut [0]).await;
    }

    /// Asks for the API versions, which also determine the versions of later requests.
    pub(crate) async fn api_versions(&mut self) -> Result<ApiVersions, CallError> {
        let ours = tables::api(ApiKey::API_VERSIONS.0).map_or(0, |a| a.versions.max).min(4);
        let version =
            self.api_versions.apis.get(&ApiKey::API_VERSIONS.0).map_or(ours, |(_, max)| ours.min(*max));
        let answer = match self.ask_versions(version).await? {
            Versions::Answer(answer) => answer,
            Versions::Unsupported(max) => match self.ask_versions(max.clamp(0, ours)).await? {
                Versions::Answer(answer) => answer,
                Versions::Unsupported(_) => {
                    return Err(CallError::code(ApiKey::API_VERSIONS, UNSUPPORTED_VERSION));
                }
            },
        };
        self.api_versions = parse_versions(&answer);
        self.metadata_offset = Some(answer.int("FinalizedFeaturesEpoch")).filter(|epoch| *epoch > 0);
        Ok(self.api_versions.clone())
    }

    /// The last answer of [`api_versions`](Self::api_versions).
    pub(crate) fn known_versions(&self) -> &ApiVersions {
        &self.api_versions
    }

    /// When the broker's own certificate is valid; `None`: there is no TLS.
    pub(crate) fn peer_validity(&self) -> Option<Validity> {
        let Transport::Tls(stream) = &self.stream else { return None };
        Validity::of_certificate(stream.peer_certificates()?.first()?)
    }

    /// How far the broker has read the metadata of the cluster, as of the last [`api_versions`](Self::api_versions). In
    /// KRaft this is the epoch of the finalized features, which grows every half second while there is a metadata
    /// quorum (KIP-835).
    pub(crate) fn metadata_offset(&self) -> Option<i64> {
        self.metadata_offset
    }

    /// The newest of these versions that both sides support.
    pub(super) fn version(&self, key: ApiKey, wanted: RangeInclusive<i16>) -> Option<i16> {
        let (ours, theirs) = (tables::api(key.0)?.versions, self.api_versions.apis.get(&key.0)?);
        let newest = ours.max.min(theirs.1).min(*wanted.end());
        (newest >= ours.min.max(theirs.0).max(*wanted.start())).then_some(newest)
    }

    pub(super) async fn call(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        request: &Struct,
    ) -> Result<Struct, CallError> {
        let version = self.common_version(key, versions)?;
        let frame = self.exchange(key, version, request).await?;
        self.decode(key, version, &frame)
    }

    /// Sends all requests before it reads a response. Those must be small, or the broker would stop reading.
    pub(crate) async fn call_all(
        &mut self,
        key: ApiKey,
        versions: RangeInclusive<i16>,
        requests: &[Struct],
    ) -> Result<Vec<Struct>, CallError> {
        let (version, before, mut answers) =
            (self.common_version(key, versions)?, self.correlation, Vec::new());
        let mut parts = Vec::new();
        for request in requests {
            let frame = self.encode(key, version, request)?;
            match self.renamer {
                Some(_) => self.send(&frame.concat()).await?,
                None => parts.extend(frame),
            }
        }
        self.write(&parts).await?;
        self.correlation = before;
        for _ in requests {
            self.correlation = self.correlation.wrapping_add(1);
            let frame = self.receive().await?.freeze().slice(SIZE_LEN..);
            answers.push(self.decode(key, version, &frame)?);
        }
        Ok(answers)
    }

    fn common_version(&self, key: ApiKey, wanted: RangeInclusive<i16>) -> Result<i16, CallError> {
        self.version(key, wanted)
            .ok_or_else(|| CallError::Protocol(format!("api {key} has no version in common")))
    }

    fn encode(&mut self, key: ApiKey, version: i16, request: &Struct) -> Result<Vec<Bytes>, CallError> {
        (self.correlation, self.in_flight) = (self.correlation.wrapping_add(1), self.in_flight + 1);
        encode_request_parts((key.0, version), self.correlation, Some(CLIENT), request)
            .map_err(|e| CallError::Protocol(e.to_string()))
    }

    fn decode(&self, key: ApiKey, version: i16, frame: &Bytes) -> Result<Struct, CallError> {
        let is_long = key == ApiKey::METADATA && frame.len() > LARGE_METADATA;
        let (correlation, answer) = compute(is_long, || decode_response(key.0, version, frame))
            .map_err(|e| CallError::Protocol(e.to_string()))?;
        if correlation != self.correlation {
            return Err(CallError::Protocol(format!(
                "correlation id {correlation}, expected {}",
                self.correlation
            )));
        }
        Ok(answer)
    }

    async fn exchange(&mut self, key: ApiKey, version: i16, request: &Struct) -> Result<Bytes, CallError> {
        let frame = self.encode(key, version, request)?;
        // ApiVersions has no names, and its response may have another version than its request.
        if self.renamer.is_some() && key != ApiKey::API_VERSIONS {
            return Ok(self.relay(&frame.concat()).await?.freeze().slice(SIZE_LEN..));
        }
        self.write(&frame).await?;
        self.read_frame().await
    }

    async fn write(&mut self, parts: &[Bytes]) -> io::Result<()> {
        let mut slices = Vec::from_iter(parts.iter().map(|part| IoSlice::new(part)));
        let mut rest = &mut slices[..];
        while !rest.is_empty() {
            match self.stream.write_vectored(rest).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut rest, written),
            }
        }
        Ok(())
    }

    /// Sends a frame that a session has made, and returns the response. Both include their size.
    pub(super) async fn relay(&mut self, frame: &[u8]) -> Result<BytesMut, CallError> {
        self.send(frame).await?;
        self.receive().await
    }

    async fn send(&mut self, frame: &[u8]) -> Result<(), CallError> {
        let renamed =
            self.renamer.as_mut().map(|renamer| renamer.request(Bytes::copy_from_slice(frame), true));
        let renamed = renamed.transpose().map_err(CallError::Protocol)?;
        Ok(self.stream.write_all(renamed.as_deref().unwrap_or(frame)).await?)
    }

    async fn receive(&mut self) -> Result<BytesMut, CallError> {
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
            let wanted =
                (size - self.received.len()).min(self.largest.max(self.received.len()).max(READ_CHUNK));
            self.received.reserve(wanted);
            let mut part = (&mut self.stream).take(u64::try_from(wanted).unwrap_or(0));
            if part.read_buf(&mut self.received).await? == 0 {
                return Err(CallError::Io(io::ErrorKind::UnexpectedEof.into()));
            }
        }
        (self.in_flight, self.answered_at) = (self.in_flight.saturating_sub(1), Instant::now());
        self.largest = self.largest.max(size);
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
        if code == 0 {
            Ok(Versions::Answer(answer))
        } else {
            Err(CallError::code(ApiKey::API_VERSIONS, code))
        }
    }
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
