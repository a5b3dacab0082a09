//! Static members of both group protocols, on a cluster that still lists their instance id, as after a failback.

use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Consumer, ConsumerConfig, Event, GroupProtocol, Producer, ProducerConfig, codes},
};
use std::time::Duration;
use tokio::time::timeout;

/// Well below the session time-out of 45 s, after which the former member is forgotten.
const LIMIT: Duration = Duration::from_secs(20);

async fn assigned(consumer: &mut Consumer) -> Vec<i32> {
    loop {
        if let Event::Assigned(partitions) = consumer.next().await {
            return partitions;
        }
    }
}

async fn error_code(consumer: &mut Consumer) -> Option<i16> {
    loop {
        if let Event::Error(error) = consumer.next().await {
            return error.protocol_code();
        }
    }
}

/// Writes a record to each of the two partitions.
async fn write(config: &ConsumerConfig) {
    let producer = Producer::start(ProducerConfig::new(config.client.clone(), "t"));
    for partition in 0..2 {
        producer.send(partition, None, Some("value".into())).await.expect("an acknowledgement");
    }
}

/// The offset of the next record.
async fn read(consumer: &mut Consumer) -> i64 {
    let next = async {
        loop {
            if let Event::Records { records, .. } = consumer.next().await {
                return records[0].offset;
            }
        }
    };
    timeout(LIMIT, next).await.expect("a record")
}

/// A cluster with a topic of two partitions, and the settings of a static member. Only its last commit is made.
async fn start(protocol: GroupProtocol) -> (Cluster, ConsumerConfig) {
    let spec = ClusterSpec { consumer_session_timeout: 2 * LIMIT, ..ClusterSpec::new("ghosts", 1) };
    let cluster = Cluster::start(spec).await.expect("a cluster");
    cluster.create_topic("t", 2, 1, &[]).expect("a topic");
    let servers: Vec<String> = cluster.addresses().iter().map(ToString::to_string).collect();
    let config = ConsumerConfig {
        instance: Some("reader".to_owned()),
        protocol,
        commit_interval: 2 * LIMIT,
        ..ConsumerConfig::new(ClientConfig::new(servers), "group", "t")
    };
    (cluster, config)
}

#[tokio::test]
async fn a_member_with_a_name_takes_its_old_place_and_waits_for_no_ghost() {
    let (_cluster, config) = start(GroupProtocol::Classic).await;
    let mut gone = Consumer::start(config.clone());
    let first = timeout(LIMIT, assigned(&mut gone)).await.expect("a place");
    // Without a LeaveGroup, the group still lists the member.
    drop(gone);

    let mut back = Consumer::start(config);

    assert_eq!(timeout(LIMIT, assigned(&mut back)).await.expect("a place, before the session ends"), first);
    assert_eq!(first, [0, 1]);
}

#[tokio::test]
async fn a_classic_member_reports_that_another_has_taken_its_instance_id() {
    let (_cluster, config) = start(GroupProtocol::Classic).await;
    let heartbeat_interval = Duration::from_millis(50);
    let mut first =
        Consumer::start(ConsumerConfig { reports_fencing: true, heartbeat_interval, ..config.clone() });
    timeout(LIMIT, assigned(&mut first)).await.expect("a place");

    let _second = Consumer::start(config);

    assert_eq!(timeout(LIMIT, error_code(&mut first)).await, Ok(Some(codes::FENCED_INSTANCE_ID)));
}

#[tokio::test]
async fn the_consumer_protocol_refuses_an_instance_id_whose_member_has_not_left() {
    let (_cluster, config) = start(GroupProtocol::Consumer).await;
    let mut gone = Consumer::start(config.clone());
    assert_eq!(timeout(LIMIT, assigned(&mut gone)).await, Ok(vec![0, 1]));
    drop(gone);

    let mut back = Consumer::start(config);

    assert_eq!(timeout(LIMIT, error_code(&mut back)).await, Ok(Some(codes::UNRELEASED_INSTANCE_ID)));
}

#[tokio::test]
async fn a_closed_member_of_the_consumer_protocol_leaves_its_place_and_its_commits_to_the_next() {
    let (_cluster, config) = start(GroupProtocol::Consumer).await;
    write(&config).await;
    let mut first = Consumer::start(config.clone());
    assert_eq!([read(&mut first).await, read(&mut first).await], [0, 0]);
    first.close(LIMIT).await.expect("a last heartbeat");
    write(&config).await;

    let mut next = Consumer::start(config);

    assert_eq!([read(&mut next).await, read(&mut next).await], [1, 1]);
}

#[tokio::test]
async fn a_member_of_the_consumer_protocol_hands_one_partition_over_and_keeps_its_position_in_the_other() {
    let (_cluster, config) = start(GroupProtocol::Consumer).await;
    write(&config).await;
    let mut first = Consumer::start(config.clone());
    assert_eq!([read(&mut first).await, read(&mut first).await], [0, 0]);

    let mut second = Consumer::start(ConsumerConfig { instance: Some("other".to_owned()), ..config.clone() });

    assert_eq!(timeout(LIMIT, assigned(&mut first)).await.expect("the rest").len(), 1);
    write(&config).await;
    assert_eq!([read(&mut first).await, read(&mut second).await], [1, 1]);
}
