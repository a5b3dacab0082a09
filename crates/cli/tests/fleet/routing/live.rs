//! What clients notice of a change, also when etcd fails.

use super::*;
use crate::support::transactions::until;
use pointsman_sandbox::client::batch::{self, Stamp};
use pointsman_wire::value::encode_request;
use tokio::io::AsyncWriteExt;

/// Sends numbered records with `acks=0` on one connection. Returns that, and their count.
async fn produce_unanswered(mut stream: TcpStream, stopped: watch::Receiver<bool>) -> (TcpStream, usize) {
    let (mut pace, mut count) = (interval(Duration::from_millis(10)), 0_usize);
    while !*stopped.borrow() {
        pace.tick().await;
        let records = batch::encode(&[Record::now(None, Some(count.to_string().into()))], Stamp::NONE);
        let partition = Struct::new().with("Index", 0).with("Records", records);
        let topic = Struct::new().with("Name", TOPIC).with("PartitionData", vec![partition]);
        let request = Struct::new().with("Acks", 0).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
        let frame = encode_request(0, 9, 1, Some("raw"), &request).expect("valid");
        stream.write_all(&frame).await.expect("the connection stays");
        count += 1;
    }
    (stream, count)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_producer_without_acknowledgements_loses_nothing() {
    let Some(mut world) = World::new("a_producer_without_acknowledgements").await else { return };
    world.spawn("", |text| text.replace(BOTH, ALONE));
    world.until_active(0, "primary");
    world.until_shown(0, TOPIC, true);
    let (stop, stopped) = watch::channel(false);
    let stream = TcpStream::connect((host(0), world.ports[0])).await.expect("it listens");
    let producing = tokio::spawn(produce_unanswered(stream, stopped));
    let written = || tokio::runtime::Handle::current().block_on(log(&world.primary, 0));
    world.until(0, |_| !written().is_empty());

    for (from, to) in [(ALONE, ROUTED), ("new*", "next*"), (&ROUTED.replace("new*", "next*"), ALONE)] {
        world.reload_with(0, from, to);
        world.until_agreed(0);
    }

    stop.send_replace(true);
    let (_open, count) = producing.await.expect("it writes");
    let expected: Vec<_> = (0..count).map(|number| number.to_string()).collect();
    until(|| Some(written()).filter(|all| *all != expected).map_or(Ok(()), |all| Err(all.join(" "))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn unchanged_topics_are_served_when_etcd_fails_during_the_fence() {
    let Some(mut world) = World::new("etcd_fails_during_the_fence").await else { return };
    world.secondary.create_topic("new", 1, 3, &[]).expect("a topic");
    world.spawn("", |text| text.replace(BOTH, ALONE));
    world.until_active(0, "primary");
    // It confirms nothing, so the fence lasts for a lease.
    world.register("slow", r#"{ "version": "9", "routing": {} }"#);
    world.until(0, |s| s["fleet"]["instances"][1]["name"] == "slow");
    world.reload_with(0, ALONE, ROUTED);
    world.until(0, |_| world.instances[0].log().contains("requests wait for the new routing"));

    world.etcd[0].kill();

    produce(world.client(0), "meanwhile", PARTITIONS).await;
    // On the primary it would keep the route from coming into force.
    let topic = Struct::new().with("Name", "news").with("NumPartitions", 1).with("ReplicationFactor", 3);
    let creation = Struct::new().with("Topics", vec![topic]);
    until(|| Raw::new((host(0), world.ports[0]).into(), None).call(19, 4, &creation));
    assert_eq!(world.primary.leader("news", 0), None);
    block_in_place(|| world.etcd[0].restart()).expect("it starts");
    world.until_shown(0, "new", true);
}
