//! Advice: each misconfigured client gets its finding and no other, and well-configured clients get none.

use super::*;
use crate::bodies::{fetch, metadata};
use pointsman_core::limits::ADVICE_WINDOW;

/// The kinds of findings after a client has done something so many times.
fn findings(times: i32, mut step: impl FnMut(&mut Governed, i32)) -> Vec<&'static str> {
    let mut client = Governed::new("advice: true");
    (0..times).for_each(|number| step(&mut client, number));
    client.traffic().advice().iter().map(|advice| advice.finding.kind).collect()
}

/// An idempotent producer with zstd.
fn write(client: &mut Governed, partition: i32, bytes: u32) {
    let mut compressed = records(bytes, Some(0)).to_vec();
    compressed[22] = 4;
    let request = produce(&[("orders", &[partition % 3])], -1, None);
    client.send(&set_each(request, ["TopicData", "PartitionData", "Records"], Bytes::from(compressed)));
    client.acknowledge(0);
}

#[test]
fn producers() {
    assert!(findings(1_000, |client, n| write(client, n, 5_000)).is_empty());
    assert!(findings(500, |client, _| write(client, 0, 100)).is_empty(), "too little to matter");
    assert_eq!(findings(1_000, |client, n| write(client, n, 100)), ["linger"]);
    assert_eq!(findings(500, |client, n| write(client, n, 16_000)), ["batch_size"]);
    assert_eq!(
        findings(300, |client, n| write(client, if n % 4 == 0 { n } else { 1 }, 5_000)),
        ["hot_partition"]
    );
    assert_eq!(findings(20, |client, _| drop(client.produce(ORDERS, 60_000, Some(0)))), ["compression"]);
    assert_eq!(findings(1, |client, _| drop(client.produce(ORDERS, 100, None))), ["idempotence"]);
    each_way("advice: true", |mut client| {
        client.send(&batches(ORDERS, 100, None).with("Acks", 1));
        assert_eq!(client.traffic().advice()[0].finding.evidence, "1 of 1 batches have acks=0 or acks=1");
        let left = [1, 2].map(|windows| {
            client.traffic().sweep(windows * ADVICE_WINDOW);
            client.traffic().advice().len()
        });
        assert_eq!(left, [1, 0]);
    });
}

#[test]
fn consumers() {
    assert!(findings(1_000, |client, _| drop(client.fetch(&fetch(ORDERS), 5_000))).is_empty());
    assert_eq!(findings(1_000, |client, _| drop(client.fetch(&fetch(ORDERS), 100))), ["fetch_min_bytes"]);
    assert_eq!(
        findings(200, |client, _| _ = client.rig.ask(8, 8, &Struct::new().with("GroupId", "g"))),
        ["commits"]
    );
    assert_eq!(findings(1, |client, _| _ = client.rig.ask(2, 0, &Struct::new())), ["old_protocol"]);
    for (other, expected) in [("lines", &["shared_group"; 2][..]), ("orders", &[])] {
        let mut open = Vec::new();
        let found = findings(1, |client, _| {
            let protocol =
                Struct::new().with("Metadata", Bytes::from_static(b"\0\0\0\0\0\x01\0\x06orders\0\0\0\0"));
            let group = Struct::new().with("GroupId", "g");
            client.rig.ask(11, 5, &group.clone().with("Protocols", vec![protocol]));
            open.push(client.connect("bob"));
            client.rig.ask(68, 1, &group.with("SubscribedTopicNames", vec![value::Value::from(other)]));
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn connections_and_metadata() {
    let reconnect = |client: &mut Governed| {
        write(client, 0, 100);
        client.connect("alice")
    };
    let mut open = Vec::new();
    assert_eq!(findings(60, |client, _| open.push(reconnect(client))), ["connections"]);
    assert_eq!(findings(100, |client, _| drop(reconnect(client))), ["reconnects"]);
    assert_eq!(findings(50, |client, _| _ = client.rig.ask(3, 12, &metadata())), ["metadata_age"]);
}
