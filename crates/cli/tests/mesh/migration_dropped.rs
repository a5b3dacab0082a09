//! Spans that are dropped because their records are deleted.

use super::{
    Ground, Struct, TOPIC, about, back, call, commit, committed, direct, expect, expire, ground, offset_at,
    shows, standbys::restart, there, until, write,
};

pub(super) const ALL_DROPPED: &str = "all its spans were dropped";

/// Returns where the log begins afterwards.
fn delete(ground: &Ground, before: i64) -> i64 {
    let request = about(Struct::new().with("Offset", before)).with("TimeoutMs", 60_000);
    call(ground, 21, 1, &request).int("LowWatermark")
}

/// The offset of the first batch that a Fetch of partition 0 gets.
fn first_fetched(ground: &Ground, offset: i64) -> i64 {
    let partition = Struct::new().with("FetchOffset", offset).with("PartitionMaxBytes", 1 << 20);
    let topics = vec![Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition])];
    let request = Struct::new().with("ReplicaId", -1).with("Topics", topics);
    until(|| {
        let answer = call(ground, 1, 11, &request);
        let mut partitions = answer.structs("Responses").flat_map(|topic| topic.structs("Partitions"));
        let base = partitions.next().and_then(|of| of.bytes("Records")?.first_chunk::<8>().copied());
        base.map(i64::from_be_bytes).ok_or_else(|| format!("{answer:?}"))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_do_not_need_the_cluster_of_a_dropped_span_even_after_a_restart() {
    let mut ground = ground().await;
    there(&ground);
    write(&ground, &[10, 20]).await;
    back(&ground);
    expire(&ground.secondary, 0, 2);
    shows(&ground, "migrate status", ALL_DROPPED);
    until(|| {
        Some(ground.proxy.log()).filter(|log| log.contains("its last spans on new")).ok_or_else(String::new)
    });

    (0..2).for_each(|broker| ground.secondary.kill(broker));
    restart(&mut ground);

    shows(&ground, "migrate status", ALL_DROPPED);
    ground.until("the home chain serves", |status| status["virtual_clusters"][0]["active"] == "old");
    assert_eq!([-2, -1].map(|time| offset_at(&ground, time)), [2, 2], "the open span has no record");
    assert_eq!(write(&ground, &[30, 40]).await, [2, 3]);
    assert_eq!([-2, 15, 35, -1].map(|time| offset_at(&ground, time)), [2, 2, 3, 4]);
    assert_eq!(first_fetched(&ground, 0), 2);
    assert_eq!([1, 3].map(|before| delete(&ground, before)), [2, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_count_after_a_drop_and_the_topic_can_return_and_be_retired() {
    let ground = ground().await;
    write(&ground, &[10, 20]).await;
    commit(&ground, "idle", 1);
    there(&ground);
    write(&ground, &[30]).await;
    commit(&ground, "young", 3);

    assert_eq!(delete(&ground, 2), 2);

    shows(&ground, "migrate status", ALL_DROPPED);
    assert_eq!(["idle", "young"].map(|group| committed(&ground, group)), [1, 3]);
    back(&ground);
    assert_eq!(write(&ground, &[40]).await, [3]);
    assert_eq!([0, 2, 3].map(|offset| first_fetched(&ground, offset)), [2, 2, 3]);
    assert_eq!(delete(&ground, 1), 2, "the log begins on the former cluster");
    assert_eq!(delete(&ground, 3), 3);
    shows(&ground, "migrate status", ALL_DROPPED);
    expect(&ground, "migrate retire orders", 0, "may be deleted");
    direct(&ground.secondary).delete_topic(TOPIC).await.expect("deleted");
    assert_eq!(["idle", "young"].map(|group| committed(&ground, group)), [1, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_span_with_a_record_left_stays() {
    let ground = ground().await;
    ground.produce("a", 6).await;
    there(&ground);

    expire(&ground.primary, 0, 1);
    expire(&ground.primary, 1, 2);

    shows(&ground, "migrate status", "with a dropped span: 1; with a span that is still read: 2");
    assert_eq!(offset_at(&ground, -2), 1);
}
