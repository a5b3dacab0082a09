//! Requests that a client sends just before it closes its connection still reach the broker, unless they would harm its next connection.

use crate::{
    harness::{MIB, World},
    produce::heads_in,
};
use pointsman_wire::{
    Value,
    sample::record_batch,
    value::{self, Struct},
};
use socket2::SockRef;
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

fn produce(partition: i32, acks: i16) -> Vec<u8> {
    let partition = Struct::new().with("Index", partition).with("Records", record_batch(0, -1));
    let topic = Struct::new().with("Name", "t").with("PartitionData", vec![partition]);
    let body =
        Struct::new().with("TransactionalId", Value::Null).with("Acks", acks).with("TopicData", vec![topic]);
    value::encode_request(0, 9, 1, Some("client"), &body).expect("encodes")
}

/// A producer with acks=0 closes its connection when its socket has accepted everything.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_without_acknowledgement_outlive_their_client() {
    let world = World::new().await;
    for acks in [0, 1] {
        let mut client = world.client().await;
        for partition in [0, 1] {
            client.write(&produce(partition, acks)).await;
        }
        drop(client);

        for number in [0, 1] {
            let mut broker = world.broker(number).await;
            let (_, body) = broker.request().await;
            let topic = body.structs("TopicData").next().expect("a topic");
            let partition = topic.structs("PartitionData").next().expect("a partition");
            assert_eq!(partition.i32("Index"), i32::try_from(number).expect("small"), "acks {acks}");
            assert_eq!(broker.drain().await, 0, "the connection ends with its client");
        }
    }
}

/// No broker answers the look-up of the coordinator. The request is held meanwhile, and then goes to any broker.
#[tokio::test]
async fn a_held_request_is_dropped_with_its_client_if_it_would_fence_the_next_one() {
    let join = Struct::new().with("GroupId", "group").with("GroupInstanceId", "static");
    let init = Struct::new().with("TransactionalId", "producer").with("ProducerId", -1_i64);
    let leave = Struct::new().with("GroupId", "group").with("MemberId", "member");
    let large = join.clone().with("MemberId", "m".repeat(20_000).as_str());
    for (behind_another, (key, version, body, is_delivered)) in [
        (false, (11_i16, 5_i16, join, false)),
        (false, (22, 3, init, false)),
        (false, (13, 1, leave.clone(), true)),
        (true, (11, 5, large, false)),
    ] {
        let world = World::with_test_clock().await;
        let mut client = world.client().await;

        let encode = |key, version, body| {
            value::encode_request(key, version, 1, Some("client"), body).expect("encodes")
        };
        let first = if behind_another { encode(13, 1, &leave) } else { Vec::new() };
        client.write(&[first, encode(key, version, &body)].concat()).await;
        client.0.shutdown().await.expect("closes");

        client.drain().await;
        let mut received = Vec::new();
        for broker in &world.brokers {
            while let Ok(accepted) = timeout(Duration::from_millis(20), broker.accept()).await {
                // A connection that is reset has delivered nothing.
                let _ = accepted.expect("accepts").0.read_to_end(&mut received).await;
            }
        }
        let head = [key.to_be_bytes(), version.to_be_bytes()].concat();
        assert_eq!(received.windows(head.len()).any(|bytes| bytes == head), is_delivered, "api key {key}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_closes_an_idle_connection_ends_no_client_and_has_not_failed() {
    let mut world = World::new().await;
    let mut client = world.client().await;
    client.write(&produce(0, 0)).await;
    let mut broker = world.broker(0).await;
    broker.request().await;

    drop(broker);

    assert!(client.is_served().await, "a client that expects no answer stays connected");
    client.write(&produce(0, 0)).await;
    let mut broker = world.broker(0).await;
    broker.request().await;
    assert!(client.is_served().await);
    assert!(world.signals.try_recv().is_err(), "nothing is said against the broker");
}

/// Up to version 8 the records are the last bytes of a request. The kernel may still hold some of them when the client
/// has sent all.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_without_acknowledgement_are_delivered_before_a_shutdown() {
    const RECORDS: usize = 16 * MIB;
    const PIECE: usize = 64 << 10;
    let world = World::new().await;
    let mut client = world.client().await;
    let pieces = heads_in(8, &[1], RECORDS, 0);
    client.write(&pieces[0]).await;
    client.write_zeros(MIB).await;
    let mut broker = world.broker(1).await;
    SockRef::from(&broker.0).set_recv_buffer_size(PIECE).expect("an option");
    let sends = async {
        client.write(&vec![0; RECORDS - MIB]).await;
        client.drain().await
    };
    let takes = async {
        let size = broker.size().await;
        for _ in 0..size / PIECE {
            broker.read(PIECE).await;
        }
        broker.drain().await == size % PIECE
    };
    let (cut, whole, _) = tokio::join!(world.shut_down(), takes, sends);
    assert!(cut == 0 && whole, "{cut} connections were cut");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_does_not_wait_for_a_fetch_that_polls() {
    let world = World::new().await;
    let mut client = world.client().await;
    let partition = Struct::new().with("Partition", 0).with("CurrentLeaderEpoch", -1);
    let topic = Struct::new().with("Topic", "t").with("Partitions", vec![partition]);
    let fetch = Struct::new().with("ReplicaId", -1).with("MaxWaitMs", i32::MAX).with("Topics", vec![topic]);
    client.write(&value::encode_request(1, 12, 1, Some("client"), &fetch).expect("encodes")).await;
    let mut broker = world.broker(0).await;
    broker.request().await;

    assert_eq!(world.shut_down().await, 0, "connections that were cut at the deadline");
}
