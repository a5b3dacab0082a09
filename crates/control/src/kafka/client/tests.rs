//! What the client decides, and how it ends a connection.

use super::*;
use crate::kafka::CallError;
use pointsman_core::{
    Now, TopicPartition,
    cluster::{
        Cluster,
        topology::{Observation, Partition, Topic, TopologyCell},
    },
    config::Address,
    limits::COPY_REQUEST,
    support::error::TOPIC_AUTHORIZATION_FAILED,
};
use pointsman_sandbox::ClusterSpec;
use pointsman_socket::Dialer;
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, future::pending, io::ErrorKind, sync::Arc, time::Duration};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::Instant,
};

/// Brokers 1 to 3. The partitions of `orders` have the leaders 2, 1, none and 2.
fn side(controller: Option<i32>) -> Side {
    let brokers = (1..=3)
        .map(|node| (node, Address { host: format!("broker-{node}.invalid").into(), port: 9092 }, None))
        .collect();
    let partitions = [2, 1, -1, 2].map(|leader| Partition { leader, epoch: 7 }).into();
    let topics = vec![Topic { name: "orders".into(), id: uuid::Uuid::from_u128(9), partitions }];
    let topology = Arc::new(TopologyCell::new(Default::default()));
    topology
        .merge(&Observation { cluster_id: None, controller, brokers, topics, all_topics: true }, Now::ZERO);
    let cluster = Cluster { name: "east".into(), bootstrap: Vec::new(), topology, ends: Arc::default() };
    Side::detached(cluster.into(), Dialer::default())
}

impl Side {
    /// A cluster whose only broker has this node id and local port.
    pub(crate) fn of_one_broker(node: i32, port: u16) -> Self {
        let (brokers, topics) = (vec![(node, Address { host: "127.0.0.1".into(), port }, None)], Vec::new());
        let topology = Arc::new(TopologyCell::default());
        let observed =
            Observation { cluster_id: None, controller: Some(node), brokers, topics, all_topics: true };
        topology.merge(&observed, Now::ZERO);
        let cluster = Cluster { name: "east".into(), bootstrap: Vec::new(), topology, ends: Arc::default() };
        Self::detached(cluster.into(), Dialer::default())
    }
}

fn orders(index: i32) -> TopicPartition {
    ("orders".into(), index)
}

#[test]
fn each_leader_gets_its_partitions_in_their_order() {
    let led = side(None).by_leader([4, 3, 2, 1, 0].map(|index| (orders(index), ())));
    assert_eq!(
        led,
        BTreeMap::from([(1, vec![(orders(1), ())]), (2, vec![(orders(3), ()), (orders(0), ())])])
    );
}

#[test]
fn brokers_take_turns_in_a_circle() {
    assert_eq!([None, Some(1), Some(3), Some(9)].map(|last| side(None).listed_after(last)), [1, 2, 1, 1]);
}

#[test]
fn a_listed_broker_stands_for_an_unknown_controller() {
    assert_eq!([Some(2), None].map(|controller| side(controller).controller()), [2, 3]);
}

#[test]
fn only_an_error_with_a_remedy_needs_an_operator() {
    let errors = [
        CallError::Refused,
        CallError::no_leader(),
        CallError::code(ApiKey::FETCH, TOPIC_AUTHORIZATION_FAILED),
    ];
    assert_eq!(errors.map(|error| side(None).fault(&error).is_lasting()), [false, false, true]);
}

#[test]
fn a_message_names_the_cluster_the_cause_and_the_remedy() {
    let side = side(None);
    let code = |code, text: &str| CallError::Code { code, api: "Fetch", text: Some(text.into()) };
    let cases = [
        (side.no_answer(), "east: a broker does not answer"),
        (side.leader(&orders(2)).unwrap_err(), "east: the partition has no leader"),
        (side.fault(Cause::Throttled), "east: the fetch quota of Pointsman's user is used up"),
        (side.fault(&CallError::Refused), "east: connection refused"),
        (side.fault(&code(6, "")), "east answers Fetch with error code 6"),
        (
            side.fault(&code(TOPIC_AUTHORIZATION_FAILED, "no")),
            "east answers Fetch with error code 29 (no): give Pointsman's user that right there",
        ),
        (side.fault(Cause::Unfit("is too old".into())), "east is too old"),
        (side.transient("it is down"), "east: it is down"),
        (Fault::lasting("a part of it is lost"), "a part of it is lost"),
    ];
    for (fault, message) in cases {
        assert_eq!(fault.to_string(), message);
    }
}

#[test]
fn a_message_does_not_decide_which_cluster_is_at_fault() {
    let faults = [side(None).no_answer(), Fault::transient("east: a broker does not answer")];
    assert_eq!(
        faults.map(|fault| [fault.is_on("east"), fault.is_on("west")]),
        [[true, false], [false, false]]
    );
}

#[test]
fn a_fault_repeats_the_last_one_whoever_knows_the_partition() {
    let side = side(None);
    let fault = side.no_answer().at(&orders(0));
    assert!(fault.repeats(Some(&side.no_answer())));
    assert!(!fault.repeats(Some(&side.fault(Cause::NoLeader))));
    assert!(!fault.repeats(Some(&Fault::from(Cause::NoAnswer))));
    assert!(!fault.repeats(None));
}

#[test]
fn a_fault_keeps_its_cause_and_its_message_after_the_last_retry() {
    let fault = side(None).fault(Cause::Throttled).at(&orders(0));
    let last = fault.clone().into_lasting();
    assert!(fault.is_transient() && last.is_lasting());
    assert_eq!(*last.cause(), Cause::Throttled);
    assert_eq!(last.to_string(), fault.to_string());
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_request_fails_at_its_deadline() {
    let begun = Instant::now();
    let outcome: Result<(), _> = side(None).ask(pending()).await;
    assert_eq!(outcome, Err(side(None).no_answer()));
    assert_eq!(begun.elapsed().as_secs(), COPY_REQUEST.as_secs());
}

#[tokio::test(start_paused = true)]
async fn a_slow_broker_delays_no_other() {
    let mut brokers = Brokers::new(&side(None));
    let mut calls =
        brokers.fan_out(BTreeMap::from([(1, true), (2, false)]), |lent, node, hangs| async move {
            if hangs {
                pending::<()>().await;
            }
            (lent, node)
        });
    let first = within(Duration::from_secs(1), async { Ok(calls.next().await) }).await;
    assert!(matches!(first, Ok(Some(Ok(2)))), "{first:?}");
}

#[tokio::test]
async fn a_failed_exchange_resets_its_connection() {
    let cluster = pointsman_sandbox::Cluster::start(ClusterSpec::new("east", 1)).await.expect("a sandbox");
    let relay = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let mut brokers = Brokers::new(&Side::of_one_broker(0, relay.local_addr().expect("an address").port()));
    let relayed = async {
        let (mut client, _) = relay.accept().await?;
        copy_bidirectional(&mut client, &mut TcpStream::connect(cluster.addresses()[0]).await?).await
    };

    let (_, ended) =
        tokio::join!(brokers.exchange::<(), _>(0, |_| async { Err(CallError::Refused) }), relayed);

    assert_eq!(ended.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}
