//! A client that speaks the protocol itself, after a login with PLAIN.

use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_wire::{Struct, decode_response, encode_request};
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

/// Everybody's password.
pub(crate) const PASSWORD: &str = "secret";
const LIMIT: Duration = Duration::from_secs(180);

/// One connection to one broker, made again after its end.
pub(crate) struct Raw {
    /// With several, each request goes to the next one.
    addresses: Vec<SocketAddr>,
    user: Option<String>,
    stream: Option<TcpStream>,
    pub(crate) client_id: &'static str,
    /// The newest version of each API, once [`Raw::call_up_to`] has needed a lower one.
    newest: BTreeMap<i16, i16>,
}

impl Raw {
    /// Somebody who logs in, or (`None`) does not.
    pub(crate) fn new(address: SocketAddr, user: Option<&str>) -> Self {
        Self { user: user.map(Into::into), ..Self::roaming(vec![address]) }
    }

    /// Somebody who sends no two requests in a row to the same address.
    pub(crate) fn roaming(addresses: Vec<SocketAddr>) -> Self {
        Self { addresses, user: None, stream: None, client_id: "raw", newest: BTreeMap::new() }
    }

    /// One request and its answer.
    pub(crate) fn call(&mut self, key: i16, version: i16, body: &Struct) -> Result<Struct, String> {
        if self.stream.is_none() || self.addresses.len() > 1 {
            self.addresses.rotate_left(1);
            self.open()?;
        }
        self.exchange(key, version, body).inspect_err(|_| self.stream = None)
    }

    /// The same, but after a failure it asks which versions are offered, and keeps to those.
    pub(crate) fn call_up_to(&mut self, key: i16, most: i16, body: &Struct) -> Result<Struct, String> {
        let version = self.newest.get(&key).map_or(most, |newest| most.min(*newest));
        self.call(key, version, body).inspect_err(|_| {
            self.newest = self
                .offered()
                .unwrap_or_default()
                .into_iter()
                .map(|(key, (_, newest))| (key, newest))
                .collect();
        })
    }

    /// Apis that are offered, with their oldest and newest versions.
    pub(crate) fn offered(&mut self) -> Result<BTreeMap<i16, (i16, i16)>, String> {
        let answer = self.call(18, 0, &Struct::new())?;
        let one = |api: &Struct| (api.i16("ApiKey"), (api.i16("MinVersion"), api.i16("MaxVersion")));
        Ok(answer.structs("ApiKeys").map(one).collect())
    }

    /// One request of a consumer of partition 0 that has no group, and `auto.offset.reset=latest`. It does not advance.
    pub(crate) fn poll_position(&mut self, topic: &str, position: &mut Option<i64>) -> Result<(), String> {
        let (key, version, name, answered, asked) = match *position {
            Some(offset) => (1, 11, "Topic", "Responses", Struct::new().with("FetchOffset", offset)),
            None => (2, 5, "Name", "Topics", Struct::new().with("Timestamp", -1)),
        };
        let topic = Struct::new().with(name, topic).with("Partitions", vec![asked]);
        let answer =
            self.call(key, version, &Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]))?;
        let found = answer.structs(answered).flat_map(|of| of.structs("Partitions")).next();
        match (key, found.map(|of| (of.i16("ErrorCode"), of.int("Offset")))) {
            (1, Some((0, _))) => {}
            (1, Some((1, _))) => *position = None,
            (2, Some((0, offset))) => *position = Some(offset),
            _ => return Err(format!("{answer:?}")),
        }
        Ok(())
    }

    /// One batch of an idempotent producer of the first term, whose timestamp is its sequence. Returns the error code, unless clients retry it.
    pub(crate) fn produce_numbered(
        &mut self,
        (topic, index): (&str, i32),
        sequence: i32,
        bytes: usize,
    ) -> Result<i16, String> {
        let record = Record { timestamp: sequence.into(), ..Record::now(None, Some(vec![7; bytes].into())) };
        let records = batch::encode(&[record], Stamp { id: 77_777, epoch: 0, sequence });
        let partition = Struct::new().with("Index", index).with("Records", records);
        let topic = Struct::new().with("Name", topic).with("PartitionData", vec![partition]);
        let request = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
        let answer = self.call(0, 9, &request)?;
        let mut partitions = answer.structs("Responses").flat_map(|of| of.structs("PartitionResponses"));
        let code = partitions.next().map(|of| of.i16("ErrorCode"));
        code.filter(|code| !matches!(code, 3 | 5 | 6 | 19)).ok_or_else(|| format!("{answer:?}"))
    }

    fn open(&mut self) -> Result<(), String> {
        let stream = TcpStream::connect_timeout(&self.addresses[0], LIMIT).map_err(|e| e.to_string())?;
        stream.set_read_timeout(Some(LIMIT)).map_err(|e| e.to_string())?;
        self.stream = Some(stream);
        let Some(user) = self.user.clone() else { return Ok(()) };
        let login = Bytes::from(format!("\0{user}\0{PASSWORD}"));
        for (key, body) in
            [(17, Struct::new().with("Mechanism", "PLAIN")), (36, Struct::new().with("AuthBytes", login))]
        {
            let answer = self.exchange(key, 1, &body)?;
            if answer.i16("ErrorCode") != 0 {
                return Err(format!("{user} cannot log in: {answer:?}"));
            }
        }
        Ok(())
    }

    fn exchange(&mut self, key: i16, version: i16, body: &Struct) -> Result<Struct, String> {
        let frame = encode_request(key, version, 1, Some(self.client_id), body).map_err(|e| e.to_string())?;
        self.exchange_frame(key, version, &frame)
    }

    /// Sends any bytes on the open connection, and reads the answer of this API.
    pub(crate) fn exchange_frame(&mut self, key: i16, version: i16, frame: &[u8]) -> Result<Struct, String> {
        let failed = |e: std::io::Error| format!("api {key} version {version}: {e}");
        let stream = self.stream.as_mut().ok_or("no connection")?;
        stream.write_all(frame).map_err(failed)?;
        let mut size = [0; 4];
        stream.read_exact(&mut size).map_err(failed)?;
        let mut frame = vec![0; usize::try_from(u32::from_be_bytes(size)).map_err(|e| e.to_string())?];
        stream.read_exact(&mut frame).map_err(failed)?;
        decode_response(key, version, &frame.into()).map(|(_, body)| body).map_err(|e| e.to_string())
    }
}
