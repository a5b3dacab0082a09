//! `pointsman migrate --copy` of what Kafka's own cleaner has left. The sandbox does not clean compressed batches.

use crate::real_kafka::{
    LIMIT, ONE_AT_A_TIME,
    support::{BINARY, Proxy, patient, raw::Raw},
};
use bytes::Bytes;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_testkit::{
    kafka::{Cluster, ClusterSpec, free_ports},
    process::wait_for,
    skip::kafka_or_skip,
};
use pointsman_wire::{
    Struct,
    batch::{ATTRIBUTES_AT, BATCH_LENGTH_AT, CRC_AT, HEADER_LEN, LOG_OVERHEAD},
    crc::crc32c,
};
use std::{net::SocketAddr, process::Command, sync::PoisonError};

const TOPIC: &str = "table";

/// A batch of values whose first letter is their key.
fn plain(values: &str, age_ms: i64) -> Vec<u8> {
    let record = |value: &str| {
        let [key, value] = [&value[..1], value].map(|text| Some(Bytes::copy_from_slice(text.as_bytes())));
        let now = Record::now(key, value);
        Record { timestamp: now.timestamp - age_ms, ..now }
    };
    batch::encode(&values.split(' ').map(record).collect::<Vec<_>>(), Stamp::NONE).to_vec()
}

/// The batch as an LZ4 frame of one stored block.
fn with_lz4(plain: &[u8]) -> Vec<u8> {
    let (header, records) = plain.split_at(HEADER_LEN);
    let block = u32::try_from(records.len()).expect("small") | (1 << 31);
    let mut bytes = header.to_vec();
    bytes.extend([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]);
    bytes.extend(block.to_le_bytes());
    bytes.extend(records);
    bytes.extend([0; 4]);
    let length = u32::try_from(bytes.len() - LOG_OVERHEAD).expect("small");
    bytes[BATCH_LENGTH_AT..LOG_OVERHEAD].copy_from_slice(&length.to_be_bytes());
    bytes[ATTRIBUTES_AT + 1] = 3;
    let crc = crc32c(&bytes[ATTRIBUTES_AT..]);
    bytes[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc.to_be_bytes());
    bytes
}

/// Writes to partition 0.
pub(super) fn write(to: SocketAddr, topic: &str, batch: Vec<u8>) {
    let topic = Struct::new()
        .with("Name", topic)
        .with("PartitionData", vec![Struct::new().with("Records", Bytes::from(batch))]);
    let request = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
    wait_for(LIMIT, || {
        let answer = Raw::new(to, None).call(0, 8, &request)?;
        let mut partitions =
            answer.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
        let is_written = partitions.any(|partition| partition.int("ErrorCode") == 0);
        if is_written { Ok(()) } else { Err(format!("{answer:?}")) }
    })
    .expect("it is written");
}

/// Repeats a command until it prints this.
pub(super) fn prints(proxy: &Proxy, words: &str, message: &str) {
    let printed = wait_for(LIMIT, || {
        let mut command = Command::new(BINARY);
        command.args(words.split(' ')).args(["--admin", &format!("127.0.0.1:{}", proxy.admin)]);
        let output = command.output().expect("the binary");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if text.contains(message) { Ok(()) } else { Err(text) }
    });
    printed.unwrap_or_else(|text| panic!("{words}: {text}\n{}", proxy.log()));
}

/// A mesh whose home chain is `old`.
pub(super) fn start_proxy(old: &Cluster, new: &Cluster) -> Proxy {
    let (port, clusters) =
        (free_ports(1).expect("a port")[0], format!("{{ old: {}, new: {} }}", patient(old), patient(new)));
    Proxy::start_on(vec![port], |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters: {clusters}\n\
             virtual_clusters:\n  main: {{ listen: 127.0.0.1:{port}, chain: [old], routes: [{{ topics: 'new-*', chain: [new] }}] }}\n"
        )
    })
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_compacted_topic_is_copied_with_gaps_in_plain_and_in_compressed_batches() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(kafka) =
        kafka_or_skip("a_compacted_topic_is_copied_with_gaps_in_plain_and_in_compressed_batches")
    else {
        return;
    };
    let mut spec = ClusterSpec::new("old", 1);
    spec.properties.push(("log.cleaner.backoff.ms".into(), "100".into()));
    let [old, new] =
        [spec, ClusterSpec::new("new", 1)].map(|spec| Cluster::start(&kafka, spec).expect("a cluster"));
    let settings =
        [("cleanup.policy", "compact"), ("segment.ms", "600000"), ("min.cleanable.dirty.ratio", "0.01")];
    old.create_topic(TOPIC, 1, 1, &settings).expect("a topic");
    // The last batch is so much newer that it begins a segment.
    for batch in [plain("a1 b1 a2", 3_600_000), with_lz4(&plain("c1 d1 c2 e1", 3_600_000)), plain("f1", 0)] {
        write(old.address(0), TOPIC, batch);
    }
    let read = |bootstrap: &str| -> Result<String, String> {
        let records = kafka.admin()?.read_topic(bootstrap, TOPIC)?;
        Ok(records
            .iter()
            .map(|record| format!("{}:{}", record.offset, record.value))
            .collect::<Vec<_>>()
            .join(" "))
    };
    let original = "1:b1 2:a2 4:d1 5:c2 6:e1 7:f1";
    wait_for(LIMIT, || {
        read(&old.bootstrap()).and_then(|found| if found == original { Ok(()) } else { Err(found) })
    })
    .expect("the cleaner runs");
    let proxy = start_proxy(&old, &new);

    prints(&proxy, "migrate table --to new --create --copy", "table moved from old to new");

    assert_eq!(read(&proxy.bootstrap()).expect("the copy"), original);
    write(proxy.bootstrap().parse().expect("an address"), TOPIC, plain("g1", 0));
    prints(&proxy, "migrate back table --copy", "table moved from new to old");
    prints(&proxy, "migrate retire table", "may be deleted");
    assert_eq!(read(&proxy.bootstrap()).expect("all records"), format!("{original} 8:g1"));
}
