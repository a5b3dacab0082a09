//! A client that sends several requests before it looks at an answer.

use crate::{
    model::{self, FETCH, HEARTBEAT, LARGEST, LIST_OFFSETS, PRODUCE},
    random::Random,
    world::{Access, PARTITIONS, TOPIC},
};
use bytes::Bytes;
use pointsman_core::{cluster::api_versions::ApiVersions, rules};
use pointsman_wire::value::{self, Struct, Value};
use socket2::SockRef;
use std::{sync::LazyLock, time::Duration};
use tokio::{io::AsyncReadExt, net::TcpStream};

const API_VERSIONS: i16 = 18;
/// From these on topics are named by their ids.
const PRODUCE_BY_ID: i16 = 13;
const FETCH_BY_ID: i16 = 13;
/// Where sizes are treated differently.
const EDGES: [usize; 5] = [61, 4 << 10, 64 << 10, 128 << 10, 1 << 20];

static OFFERED: LazyLock<ApiVersions> = LazyLock::new(rules::ours);

/// What was asked, and how its answer is judged.
struct Asked {
    key: i16,
    version: i16,
    correlation: i32,
    body: Struct,
}

/// Sends all requests and takes their answers; says what is wrong.
pub(crate) async fn client(access: Access, mut random: Random) -> Result<(), String> {
    let mut socket = TcpStream::connect(random.pick(&access.addresses)).await.map_err(|e| e.to_string())?;
    // A reset leaves no socket behind that the system remembers for a minute.
    SockRef::from(&socket).set_linger(Some(Duration::ZERO)).map_err(|e| e.to_string())?;
    socket.set_nodelay(true).map_err(|e| e.to_string())?;
    let count = 2 + random.below(7);
    let client_id = random.below(1 << 30).to_string();
    let asked: Vec<Asked> = (1..).take(count).map(|number| request(&access, &mut random, number)).collect();
    let (mut from, mut to) = socket.split();
    let sends = async {
        for Asked { key, version, correlation, body } in &asked {
            let frame = value::encode_request(*key, *version, *correlation, Some(&client_id), body);
            random.write(&mut to, &frame.map_err(|e| e.to_string())?).await.map_err(|e| e.to_string())?;
        }
        Ok(())
    };
    let takes = async {
        for asked in asked.iter().filter(|a| !(a.key == PRODUCE && a.body.i16("Acks") == 0)) {
            let lost = |e| format!("api key {} version {}: {e}", asked.key, asked.version);
            let mut answer = vec![0; from.read_u32().await.map_err(lost)? as usize];
            from.read_exact(&mut answer).await.map_err(lost)?;
            judge(&access, asked, &Bytes::from(answer))?;
        }
        Ok(())
    };
    let (sent, taken) = tokio::join!(sends, takes);
    sent.and(taken)
}

fn judge(access: &Access, asked: &Asked, answer: &Bytes) -> Result<(), String> {
    let Asked { key, version, correlation, body } = asked;
    let fault = |what: &str| Err(format!("{correlation}: api key {key} version {version}: {what}"));
    if answer.get(..4) != Some(&correlation.to_be_bytes()) {
        return fault("another answer came");
    }
    if *key == API_VERSIONS {
        let api_versions = value::decode_response(*key, *version, answer).map_err(|e| e.to_string())?.1;
        let is_whole = api_versions.i16("ErrorCode") == 0 && api_versions.structs("ApiKeys").count() > 50;
        return if is_whole { Ok(()) } else { fault("not what is offered") };
    }
    let direct = model::answer(*key, body, access.epoch_base);
    let expected =
        value::encode_response(*key, *version, *correlation, &direct).map_err(|e| e.to_string())?;
    if answer[..] == expected[4..] {
        return Ok(());
    }
    // As soon as one of several brokers has records, the others need not have answered.
    let may_be_less = *key == FETCH && body.i32("MinBytes") > 0;
    let (_, got) = value::decode_response(*key, *version, answer).map_err(|e| e.to_string())?;
    match may_be_less && is_part(&got, &direct) {
        true => Ok(()),
        false => fault(&format!("{} instead of {}", outline(&got), outline(&direct))),
    }
}

/// An answer in few words: records as their number of bytes.
fn outline(answer: &Struct) -> String {
    let mut answer = answer.clone();
    for partition in answer.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
        let len = partition.bytes("Records").map_or(-1, |records| i64::try_from(records.len()).unwrap_or(-1));
        partition.set("Records", len);
    }
    format!("{answer:?}")
}

/// Whether an answer to a Fetch holds nothing else than `whole`, and something.
fn is_part(got: &Struct, whole: &Struct) -> bool {
    let partitions = |of: &Struct| -> Vec<Struct> {
        of.structs("Responses").flat_map(|t| t.structs("Partitions")).cloned().collect()
    };
    let (got, whole) = (partitions(got), partitions(whole));
    let records = |p: &Struct| p.bytes("Records").cloned().unwrap_or_default();
    let same = |(a, b): (&Struct, &Struct)| {
        let (index, found) = (a.i32("PartitionIndex") == b.i32("PartitionIndex"), records(a));
        index && a.i16("ErrorCode") == 0 && (found.is_empty() || found == records(b))
    };
    got.len() == whole.len() && got.iter().zip(&whole).all(same) && got.iter().any(|p| !records(p).is_empty())
}

fn request(access: &Access, random: &mut Random, correlation: i32) -> Asked {
    let key =
        random.pick(&[PRODUCE, PRODUCE, PRODUCE, FETCH, FETCH, FETCH, LIST_OFFSETS, HEARTBEAT, API_VERSIONS]);
    let (oldest, newest) = OFFERED.apis[&key];
    // Version 0 of ListOffsets asks for several offsets.
    let oldest = if key == LIST_OFFSETS { 1 } else { oldest };
    let version =
        oldest + i16::try_from(random.below((newest - oldest + 1).unsigned_abs().into())).expect("small");
    let body = match key {
        PRODUCE => {
            let partition = |random: &mut Random, index| {
                Struct::new()
                    .with("Index", index)
                    .with("Records", Bytes::from_static(model::records(size(random))))
            };
            let topic = topic(access, random, "Name", version >= PRODUCE_BY_ID, "PartitionData", partition);
            Struct::new()
                .with("TransactionalId", Value::Null)
                .with("Acks", random.pick(&[1, 1, -1, -1, 0]))
                .with("TimeoutMs", 30_000)
                .with("TopicData", vec![topic])
        }
        FETCH => {
            let partition = |random: &mut Random, index| {
                let offset = i64::try_from(size(random)).expect("small");
                let asked = Struct::new().with("Partition", index).with("CurrentLeaderEpoch", -1);
                asked.with("FetchOffset", offset).with("PartitionMaxBytes", i32::MAX)
            };
            let topic = topic(access, random, "Topic", version >= FETCH_BY_ID, "Partitions", partition);
            Struct::new()
                .with("ReplicaId", -1)
                .with("MaxWaitMs", 60_000)
                .with("MinBytes", random.pick(&[0, 0, 1]))
                .with("MaxBytes", i32::MAX)
                .with("SessionEpoch", -1)
                .with("Topics", vec![topic])
        }
        LIST_OFFSETS => {
            let partition = |_: &mut Random, index| {
                Struct::new()
                    .with("PartitionIndex", index)
                    .with("CurrentLeaderEpoch", -1)
                    .with("Timestamp", -1)
            };
            let topic = topic(access, random, "Name", false, "Partitions", partition);
            Struct::new().with("ReplicaId", -1).with("Topics", vec![topic])
        }
        HEARTBEAT => Struct::new().with("GroupId", random.below(9).to_string()).with("MemberId", "m"),
        _ => Struct::new(),
    };
    Asked { key, version, correlation, body }
}

/// The topic with one to three of its partitions.
fn topic(
    access: &Access,
    random: &mut Random,
    name: &'static str,
    by_id: bool,
    partitions: &'static str,
    partition: impl Fn(&mut Random, i32) -> Struct,
) -> Struct {
    let (first, count) = (random.below(PARTITIONS), random.pick(&[1, 1, 1, 2, 3]));
    let indices = (first..first + count).map(|index| i32::try_from(index % PARTITIONS).expect("small"));
    let each: Vec<Struct> = indices.map(|index| partition(random, index)).collect();
    let head = Struct::new();
    let head = if by_id { head.with("TopicId", access.topic_id) } else { head.with(name, TOPIC) };
    head.with(partitions, each)
}

/// Mostly small, now and then just below or above an edge, or large.
fn size(random: &mut Random) -> usize {
    let below = match random.below(64) {
        0 => LARGEST,
        1 => 512 << 10,
        2..=5 => return random.pick(&EDGES) + random.below(5) - 2,
        6..=15 => 200,
        _ => 8 << 10,
    };
    1 + random.below(below)
}
