//! What the client decides without a connection.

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
use pointsman_socket::Dialer;
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};
use tokio::time::Instant;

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
    assert_eq!(
        errors.map(|error| matches!(side(None).fault(&error), Fault::Lasting(_))),
        [false, false, true]
    );
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_request_fails_at_its_deadline() {
    let begun = Instant::now();
    let outcome: Result<(), _> = side(None).ask(pending()).await;
    assert_eq!(outcome, Err(Fault::Transient("east: a broker does not answer".into())));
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
