//! What a broker answers: a function of the request alone, so that every broker says the same, and a proxy must.

use bytes::Bytes;
use pointsman_wire::{
    batch::{
        BASE_SEQUENCE_AT, BATCH_LENGTH_AT, HEADER_LEN, LOG_OVERHEAD, MAGIC_AT, PARTITION_LEADER_EPOCH_AT,
        PRODUCER_EPOCH_AT, PRODUCER_ID_AT,
    },
    value::{Struct, Value},
};
use std::sync::LazyLock;

pub(crate) const LARGEST: usize = 4 << 20;
pub(crate) const PRODUCE: i16 = 0;
pub(crate) const FETCH: i16 = 1;
pub(crate) const LIST_OFFSETS: i16 = 2;
pub(crate) const HEARTBEAT: i16 = 12;

/// The epoch in which records were written.
const EPOCH: i32 = 5;

/// One batch that is longer than any records here: all of them are a part of it, from its start.
static BATCH: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut batch: Vec<u8> = (0..LARGEST).map(|at| (at ^ (at >> 8) ^ (at >> 16)).to_le_bytes()[0]).collect();
    let length = i32::try_from(LARGEST - LOG_OVERHEAD).expect("small");
    batch[BATCH_LENGTH_AT..][..4].copy_from_slice(&length.to_be_bytes());
    batch[PARTITION_LEADER_EPOCH_AT..][..4].copy_from_slice(&EPOCH.to_be_bytes());
    batch[MAGIC_AT] = 2;
    batch[PRODUCER_ID_AT..PRODUCER_EPOCH_AT].fill(0xff);
    batch[PRODUCER_EPOCH_AT..BASE_SEQUENCE_AT + 4].fill(0xff);
    batch
});

/// So many bytes of records.
pub(crate) fn records(len: usize) -> &'static [u8] {
    &BATCH[..len]
}

/// Records as a client sees them, with leader epochs that start at `base`.
fn shown(len: usize, base: i32) -> Bytes {
    let mut records = records(len).to_vec();
    if len >= HEADER_LEN {
        records[PARTITION_LEADER_EPOCH_AT..][..4].copy_from_slice(&(base + EPOCH).to_be_bytes());
    }
    records.into()
}

/// The answer to a request. A Fetch says with its offset how many bytes it wants; a Produce learns how many bytes arrived intact.
pub(crate) fn answer(key: i16, request: &Struct, epoch_base: i32) -> Struct {
    match key {
        PRODUCE => echo(
            request,
            ["TopicData", "Name", "PartitionData", "Index"],
            ["Responses", "Name", "PartitionResponses", "Index"],
            |asked, reported| {
                let got = asked.bytes("Records").map_or(&[][..], |bytes| bytes);
                let intact = got.len() <= LARGEST && got == records(got.len());
                reported
                    .with("BaseOffset", if intact { i64::try_from(got.len()).unwrap_or(-1) } else { -1 })
                    .with("LogAppendTimeMs", -1)
                    .with("LogStartOffset", 0)
            },
        ),
        FETCH => echo(
            request,
            ["Topics", "Topic", "Partitions", "Partition"],
            ["Responses", "Topic", "Partitions", "PartitionIndex"],
            |asked, reported| {
                let len = usize::try_from(asked.int("FetchOffset")).unwrap_or(0);
                reported
                    .with("HighWatermark", asked.int("FetchOffset"))
                    .with("LastStableOffset", -1)
                    .with("AbortedTransactions", Value::Null)
                    .with("PreferredReadReplica", -1)
                    .with("Records", shown(len, epoch_base))
            },
        ),
        LIST_OFFSETS => echo(
            request,
            ["Topics", "Name", "Partitions", "PartitionIndex"],
            ["Topics", "Name", "Partitions", "PartitionIndex"],
            |asked, reported| {
                reported
                    .with("Offset", 100 + asked.i32("PartitionIndex"))
                    .with("Timestamp", 7)
                    .with("LeaderEpoch", -1)
            },
        ),
        HEARTBEAT => Struct::new(),
        _ => panic!("nobody asks for api key {key}"),
    }
}

fn echo(
    request: &Struct,
    [topics, name, partitions, index]: [&'static str; 4],
    [to_topics, to_name, to_partitions, to_index]: [&'static str; 4],
    fill: impl Fn(&Struct, Struct) -> Struct,
) -> Struct {
    let partition = |p: &Struct| fill(p, Struct::new().with(to_index, p.i32(index)));
    let topic = |t: &Struct| {
        let head = match t.str(name) {
            "" => Struct::new().with("TopicId", t.uuid("TopicId")),
            name => Struct::new().with(to_name, name),
        };
        head.with(to_partitions, t.structs(partitions).map(partition).collect::<Vec<_>>())
    };
    Struct::new().with(to_topics, request.structs(topics).map(topic).collect::<Vec<_>>())
}
