//! 64 MiB of records in one Fetch response.

use crate::harness::{MIB, Peer, World};
use pointsman_core::limits::STREAM_CHUNK;
use pointsman_wire::{
    Value, Writer,
    batch::{BATCH_LENGTH_AT, LOG_OVERHEAD},
    sample::record_batch,
    value::{self, Struct},
};

const LARGE: usize = 64 * MIB;
const FLAT: usize = 2 * MIB;
const BATCH: usize = 16_001;
const BATCHES: usize = LARGE / BATCH;

fn request(version: i16) -> Vec<u8> {
    let partition = Struct::new().with("Partition", 1).with("CurrentLeaderEpoch", -1);
    let topic = Struct::new().with("Topic", "t").with("Partitions", vec![partition]);
    let body = Struct::new().with("ReplicaId", -1).with("SessionEpoch", -1).with("Topics", vec![topic]);
    value::encode_request(1, version, 5, Some("client"), &body).expect("encodes")
}

/// What stands before and after `records` bytes of records.
fn around(version: i16, correlation: i32, records: usize) -> (Vec<u8>, Vec<u8>) {
    const MARK: &[u8] = b"the records";
    let partition = Struct::new().with("PartitionIndex", 1).with("PreferredReadReplica", -1);
    let partition = partition.with("Records", Value::Bytes(MARK.into()));
    let topic = Struct::new().with("Topic", "t").with("Partitions", vec![partition]);
    let body = Struct::new().with("Responses", vec![topic]);
    let small = value::encode_response(1, version, correlation, &body).expect("encodes");
    let at = small.windows(MARK.len()).position(|w| w == MARK).expect("the mark");
    let flexible = version >= 12;
    let mut head = small[..at - if flexible { 1 } else { 4 }].to_vec();
    let length = u32::try_from(records).expect("fits");
    if flexible {
        Writer::new(&mut head).uvarint(length + 1);
    } else {
        head.extend_from_slice(&length.to_be_bytes());
    }
    let tail = small[at + MARK.len()..].to_vec();
    let size = head.len() - 4 + records + tail.len();
    head[..4].copy_from_slice(&u32::try_from(size).expect("fits").to_be_bytes());
    (head, tail)
}

async fn asked(world: &World, client: &mut Peer) -> (Peer, Vec<u8>, Vec<u8>) {
    client.write(&request(12)).await;
    let mut broker = world.broker(1).await;
    let (correlation, _) = broker.request().await;
    let (head, tail) = around(12, correlation, LARGE);
    (broker, head, tail)
}

async fn takes(client: &mut Peer, head: &[u8], tail: &[u8]) {
    let got = client.read(head.len()).await;
    assert_eq!((&got[..4], &got[4..8], &got[8..]), (&head[..4], &5_i32.to_be_bytes()[..], &head[8..]));
    assert_eq!(client.skip(LARGE).await, 0);
    assert_eq!(client.read(tail.len()).await, tail);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_passes_in_flat_memory() {
    let mut world = World::new().await;
    world.measure.start();
    passes(&world).await;
    assert!(world.measure.peak() < FLAT, "{} bytes at the peak", world.measure.peak());
}

/// The answer passes as it came.
pub(crate) async fn passes(world: &World) {
    let mut client = world.client().await;
    let (mut broker, head, tail) = asked(world, &mut client).await;
    let answer = async {
        broker.write(&head).await;
        broker.write_zeros(LARGE).await;
        broker.write(&tail).await;
    };
    tokio::join!(answer, takes(&mut client, &head, &tail));
    assert!(client.is_served().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_reader_slows_the_broker_down() {
    let mut world = World::new().await;
    let mut client = world.client().await;
    world.measure.start();
    let (mut broker, head, tail) = asked(&world, &mut client).await;
    // The length arrives alone, and must reserve nothing. The proxy reads it while it serves another client.
    broker.write(&head[..4]).await;
    assert!(world.client().await.is_served().await);
    broker.write(&head[4..]).await;
    // when the client reads nothing
    let written = broker.write_until_full(LARGE).await;
    // then
    assert!(written < LARGE, "all of it was taken");
    assert!(world.measure.peak() < FLAT, "{} bytes at the peak", world.measure.peak());
    let rest = async {
        broker.write_zeros(LARGE - written).await;
        broker.write(&tail).await;
    };
    tokio::join!(rest, takes(&mut client, &head, &tail));
    assert!(world.measure.peak() < FLAT, "{} bytes at the peak", world.measure.peak());
}

fn batch(number: usize, epoch: i32) -> Vec<u8> {
    let mut batch = record_batch(i64::try_from(number).expect("fits"), epoch).to_vec();
    batch.resize(BATCH, number.to_le_bytes()[0]);
    let length = u32::try_from(BATCH - LOG_OVERHEAD).expect("fits");
    batch[BATCH_LENGTH_AT..][..4].copy_from_slice(&length.to_be_bytes());
    batch
}

/// After a switch each batch gets another epoch, so small ones are copied, not spliced. Returns client, broker, and the bytes around the batches.
async fn asked_after_switch(world: &mut World) -> (Peer, Peer, (Vec<u8>, Vec<u8>)) {
    world.switch();
    let mut client = world.client().await;
    world.measure.start();
    client.write(&request(12)).await;
    let mut broker = world.broker(3).await;
    let around = around(12, broker.request().await.0, BATCHES * BATCH);
    (client, broker, around)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_batches_get_a_large_buffer_while_the_reader_keeps_up() {
    let mut world = World::new().await;
    let earlier = vec![0_u8; MIB];
    let (mut client, mut broker, (head, _)) = asked_after_switch(&mut world).await;
    // Memory that is freed meanwhile must not hide the buffer.
    drop(earlier);
    broker.write(&[head.clone(), batch(0, 1)].concat()).await;
    client.read(head.len() + BATCH).await;
    broker.write(&batch(1, 1)).await;
    assert!(client.read(BATCH).await == batch(1, 1001));
    let largest = world.measure.largest();
    assert!(largest >= STREAM_CHUNK, "the largest allocation has {largest} bytes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_batches_pass_whole_and_in_flat_memory_at_any_pace_of_the_reader() {
    let mut world = World::new().await;
    let (mut client, mut broker, (head, tail)) = asked_after_switch(&mut world).await;
    let answer = async {
        broker.write(&head).await;
        for number in 0..BATCHES {
            broker.write(&batch(number, 1)).await;
        }
        broker.write(&tail).await;
    };
    let reader = async {
        // when the client reads nothing until all buffers are full, and then as fast as it can
        world.is_stuck(std::future::pending()).await;
        client.read(head.len()).await;
        for number in 0..BATCHES {
            assert!(client.read(BATCH).await == batch(number, 1001), "batch {number}");
        }
        assert_eq!(client.read(tail.len()).await, tail);
    };
    tokio::join!(answer, reader);
    assert!(world.measure.peak() < FLAT, "{} bytes at the peak", world.measure.peak());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_dies_in_the_midst_ends_the_connection() {
    let world = World::new().await;
    let mut client = world.client().await;
    let (mut broker, head, _) = asked(&world, &mut client).await;
    broker.write(&head).await;
    broker.write_zeros(MIB).await;
    drop(broker);
    assert!(client.drain().await <= head.len() + MIB);
}

/// Up to version 11 records are the last bytes of the answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_is_over_with_its_last_byte_although_the_kernel_moved_it() {
    let world = World::new().await;
    for (version, records) in [(4, MIB), (11, 200_000), (11, LARGE), (12, MIB)] {
        let mut client = world.client().await;
        client.write(&request(version)).await;
        let mut broker = world.broker(1).await;
        let (correlation, _) = broker.request().await;
        let (head, tail) = around(version, correlation, records);
        let answer = async {
            broker.write(&head).await;
            broker.write_zeros(records).await;
            broker.write(&tail).await;
        };
        let served = async {
            client.read(head.len()).await;
            client.skip(records).await;
            client.read(tail.len()).await;
            client.is_served().await
        };
        let ((), served) = tokio::join!(answer, served);
        assert!(served, "version {version}, {records} bytes");
    }
}
