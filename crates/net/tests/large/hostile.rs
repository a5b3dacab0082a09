//! Lengths that nobody means: only their own connection ends, and nothing is allocated for them.

use crate::harness::{MIB, World};
use pointsman_wire::value::{self, Struct};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hostile_length_closes_only_its_own_connection() {
    let mut world = World::new().await;
    let mut honest = world.client().await;
    assert!(honest.is_served().await);
    world.measure.start();
    for length in [0_u32, u32::MAX, 0x7fff_ffff, 0x8000_0000, 104_857_601] {
        let mut client = world.client().await;
        client.write(&length.to_be_bytes()).await;
        client.write(&[0; 8]).await;
        assert_eq!(client.drain().await, 0, "{length:#x} closes");
    }
    assert!(world.measure.peak() < MIB, "{} bytes at the peak", world.measure.peak());
    assert!(honest.is_served().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_length_that_is_not_backed_by_bytes_costs_nothing() {
    let mut world = World::new().await;
    let mut honest = world.client().await;
    assert!(honest.is_served().await);
    world.measure.start();
    let mut idle = Vec::new();
    for key in [0_u16, 1, 3] {
        let mut client = world.client().await;
        // 8 MiB, or for Produce 100 MiB, of which only the beginning comes.
        let size: u32 = if key == 0 { 104_857_600 } else { 8 << 20 };
        client.write(&[&size.to_be_bytes()[..], &key.to_be_bytes(), &[0, 9, 0, 0, 0, 1]].concat()).await;
        idle.push(client);
    }
    assert!(honest.is_served().await);
    assert!(world.measure.peak() < MIB, "{} bytes at the peak", world.measure.peak());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_within_a_large_produce_closes_only_its_own_connection() {
    let world = World::new().await;
    let mut honest = world.client().await;
    assert!(honest.is_served().await);
    let mut client = world.client().await;
    let size: u32 = 64 << 20;
    client
        .write(&[&size.to_be_bytes()[..], &[0, 0, 0, 9, 0, 0, 0, 1, 255, 255, 0], &[0xff; 4096]].concat())
        .await;
    client.drain().await;
    assert!(honest.is_served().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetches_that_no_broker_answers_leave_no_memory_behind() {
    // given brokers that read and never answer
    let mut world = World::new().await;
    let mut client = world.client().await;
    assert!(client.is_served().await);
    let each = 60_000;
    let fetch = |number: i64| {
        let partition = |index| {
            let partition = Struct::new().with("Partition", index % 4).with("CurrentLeaderEpoch", -1);
            partition.with("FetchOffset", number)
        };
        let topic =
            Struct::new().with("Topic", "t").with("Partitions", (0..each).map(partition).collect::<Vec<_>>());
        let body = Struct::new().with("ReplicaId", -1).with("SessionEpoch", -1).with("Topics", vec![topic]);
        value::encode_request(1, 12, 5, Some("client"), &body).expect("encodes")
    };
    let size = fetch(0).len();
    client.write(&fetch(0)).await;
    let (mut first, mut second) = (world.broker(0).await, world.broker(1).await);
    let reading = tokio::spawn(async move { tokio::join!(first.drain(), second.drain()) });
    let answer = client.size().await;
    client.skip(answer).await;
    world.measure.start();
    // when many of them are answered without the brokers
    for number in 1..10 {
        client.write(&fetch(number)).await;
        let answer = client.size().await;
        client.skip(answer).await;
    }
    // The proxy may hold the last answer until it has served another request.
    assert!(client.is_served().await);
    // then
    let used = world.measure.used();
    assert!(used < 2 * size, "{used} bytes are held after 9 Fetches of {size} bytes");
    drop(client);
    reading.await.expect("the connections to the brokers end with the client");
}
