//! A cooperative group member that joins twice after a switch, as franz-go does.

use super::*;
use pointsman_sandbox::client::connection::Connection;
use pointsman_wire::value::{Struct, Value as Field};

const MEMBER_ID_REQUIRED: i16 = 79;
/// The session and rebalance timeout. It is far longer than the test waits.
const HALF_AN_HOUR_MS: i32 = 1_800_000;

/// Version 1 of a subscription to the topic, with or without a claim of partition 0.
fn subscription(claims: bool) -> Vec<u8> {
    let length = i16::try_from(TOPIC.len()).expect("short").to_be_bytes();
    let topics = [&[0, 0, 0, 1][..], &length, TOPIC.as_bytes()].concat();
    let owned = if claims { [&topics[..], &[0, 0, 0, 1, 0, 0, 0, 0]].concat() } else { vec![0; 4] };
    [&[0, 1][..], &topics, &[0xff; 4], &owned].concat()
}

/// Retries while the coordinator is unknown or loads.
async fn join(connection: &Connection, id: &str, claims: bool) -> Struct {
    let metadata = Field::Bytes(subscription(claims).into());
    let request = Struct::new()
        .with("GroupId", "billing")
        .with("MemberId", id)
        .with("SessionTimeoutMs", HALF_AN_HOUR_MS)
        .with("RebalanceTimeoutMs", HALF_AN_HOUR_MS)
        .with("ProtocolType", "consumer")
        .with("Protocols", vec![Struct::new().with("Name", "cooperative-sticky").with("Metadata", metadata)]);
    let mut tick = interval(Duration::from_millis(50));
    let joining = async {
        loop {
            tick.tick().await;
            let answer = connection.call_within(11, 5, &request, LIMIT).await.expect("an answer");
            if !(14..=16).contains(&answer.i16("ErrorCode")) {
                return answer;
            }
        }
    };
    timeout(LIMIT, joining).await.expect("the coordinator waits for no lost id")
}

async fn connect(world: &World, number: u8) -> Connection {
    let client = world.client(number);
    Connection::open(&client.bootstrap[0], &client).await.expect("it connects")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_member_id_that_is_lost_with_an_instance_does_not_stop_its_group_for_a_session() {
    let Some(mut world) = World::new("a_member_id_that_is_lost_with_an_instance").await else { return };
    world.add(2, "", "");
    world.switch(0, "secondary");
    (0..2).for_each(|number| drop(world.until_active(number, "secondary")));
    let lost = join(&connect(&world, 1).await, "", true).await;
    assert_eq!(lost.i16("ErrorCode"), MEMBER_ID_REQUIRED);
    world.instances[1].process.kill();
    let connection = connect(&world, 0).await;
    let given = join(&connection, "", true).await;
    let first = join(&connection, given.str("MemberId"), true).await;
    assert_eq!(first.i16("ErrorCode"), 0, "{first:?}");

    let second = join(&connection, given.str("MemberId"), false).await;

    assert_eq!(second.i16("ErrorCode"), 0, "{second:?}");
    assert!(second.i32("GenerationId") > first.i32("GenerationId"), "{first:?} {second:?}");
}
