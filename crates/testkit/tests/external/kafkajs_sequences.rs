//! Faults of kafkajs's producer when sends overlap. No proxy is involved.

use std::time::Duration;

use pointsman_sandbox::{
    Action, Cluster, ClusterSpec, Injected,
    client::{Admin, ClientConfig},
};
use pointsman_testkit::{
    clients::{
        ClientKind, Driver, DriverSpec, Event, Mode, idempotent, install, kafkajs_overlap, kafkajs_reconnect,
    },
    skip::skipped,
};
use serde_json::{Value, json};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
const TOPIC: &str = "orders";

/// A broker that writes the first batch, and closes the connection instead of acknowledging it.
async fn cutting_broker() -> Cluster {
    let cluster = Cluster::start(ClusterSpec::new("cutting", 1)).await.expect("a cluster");
    cluster.create_topic(TOPIC, 1, 1, &[]).expect("a topic");
    cluster.inject(Injected { api: 0, broker: None, times: 1, action: Action::Close });
    cluster
}

async fn values(cluster: &Cluster) -> Vec<String> {
    let admin = Admin::new(ClientConfig::new([cluster.bootstrap()]));
    let records = admin.read_partition(TOPIC, 0).await.expect("a log");
    records
        .iter()
        .map(|r| String::from_utf8_lossy(r.record.value.as_deref().unwrap_or_default()).into_owned())
        .collect()
}

/// It gives the sequence number of a failed request to the next send, so the broker drops that one as a duplicate.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs client libraries"]
async fn kafkajs_loses_an_acknowledged_record_only_if_idempotent_sends_overlap() {
    let program = match block_in_place(kafkajs_overlap) {
        Ok(program) => program,
        Err(reason) => return skipped("kafkajs", &reason),
    };
    for (idempotent, overlap, offsets, log) in [
        (true, true, json!({ "a": 1, "b": 0 }), "a a"),
        (true, false, json!({ "a": 0, "b": 1 }), "a b"),
        (false, true, json!({ "a": 2, "b": 1 }), "a b a"),
    ] {
        let cluster = cutting_broker().await;
        let bootstrap = cluster.bootstrap();
        let spec =
            json!({ "bootstrap": bootstrap, "topic": TOPIC, "idempotent": idempotent, "overlap": overlap });

        let output = block_in_place(|| program.command().arg(spec.to_string()).output()).expect("node runs");

        assert!(output.status.success(), "{spec}: {}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(serde_json::from_slice::<Value>(&output.stdout).expect("JSON"), offsets, "{spec}");
        assert_eq!(values(&cluster).await.join(" "), log, "{spec}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs client libraries"]
async fn the_idempotent_driver_of_kafkajs_writes_each_record_once_over_a_cut_connection() {
    let program = match block_in_place(|| install(ClientKind::Kafkajs)) {
        Ok(program) => program,
        Err(reason) => return skipped("kafkajs", &reason),
    };
    let cluster = cutting_broker().await;
    let spec = DriverSpec {
        partitions: 1,
        settings: idempotent(ClientKind::Kafkajs),
        ..DriverSpec::new(Mode::Produce, "js", &cluster.bootstrap(), TOPIC)
    };

    let acked = |events: &[Event]| events.iter().filter(|e| matches!(e, Event::Ack { .. })).count();
    block_in_place(|| {
        let driver = Driver::start(&program, &spec).expect("a driver");
        driver.wait(LIMIT, |events| acked(events) >= 20).expect("acknowledgements");
        driver.finish(LIMIT)
    });

    let expected: Vec<String> = (0..20).map(|seq| format!("js-{seq}")).collect();
    assert_eq!(values(&cluster).await[..20], expected[..]);
}

/// A send whose connection has failed ends the socket that the next send has just opened (`BrokerPool.connectBroker`).
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs client libraries"]
async fn kafkajs_does_not_reconnect_while_a_send_begins_during_each_attempt() {
    let program = match block_in_place(kafkajs_reconnect) {
        Ok(program) => program,
        Err(reason) => return skipped("kafkajs", &reason),
    };
    let users = vec![("app".to_owned(), "secret".to_owned())];
    let cluster =
        Cluster::start(ClusterSpec { users, ..ClusterSpec::new("healthy", 1) }).await.expect("a cluster");
    cluster.create_topic(TOPIC, 1, 1, &[]).expect("a topic");
    for overlap in [true, false] {
        let spec = json!({ "bootstrap": cluster.bootstrap(), "topic": TOPIC, "overlap": overlap });

        let output = block_in_place(|| program.command().arg(spec.to_string()).output()).expect("node runs");

        assert!(output.status.success(), "{spec}: {}", String::from_utf8_lossy(&output.stderr));
        let expected = json!({ "recovered": !overlap, "wroteAfterEnd": overlap });
        assert_eq!(serde_json::from_slice::<Value>(&output.stdout).expect("JSON"), expected);
    }
}
