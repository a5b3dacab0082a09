//! Producers of real client libraries while no cluster is left, and when one is back. Skipped, and counted, where there is no Java.

use crate::support::{Listen, Proxy};
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, install},
    process::wait_for,
    skip::kafka_or_skip,
};
use std::{
    collections::HashSet,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
/// As many as drivers write to.
const PARTITIONS: usize = 6;
const BROKERS: usize = 3;
/// Metadata requests that are answered without a cluster before one is back: some of each client.
const ANSWERED: f64 = 20.0;

/// Nanoseconds, as drivers stamp their events.
fn now() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    u64::try_from(now.as_nanos()).expect("before 2554")
}

/// Partitions with an acknowledgement since then, and when the last of them had its first.
fn acknowledged(events: &[Event], since: u64) -> (usize, u64) {
    let (mut partitions, mut last) = (HashSet::new(), since);
    for event in events {
        if let Event::Ack { t, p, .. } = event
            && *t > since
            && partitions.insert(*p)
        {
            last = last.max(*t);
        }
    }
    (partitions.len(), last)
}

fn until_acknowledged(driver: &Driver, since: u64) -> Duration {
    let waited = driver.wait(LIMIT, |events| acknowledged(events, since).0 == PARTITIONS);
    waited.unwrap_or_else(|e| panic!("{}: {e}\n{}", driver.client(), driver.log_tail(20)));
    Duration::from_nanos(driver.look(|events| acknowledged(events, since).1) - since)
}

/// Metadata requests that Pointsman has answered itself.
fn answered(proxy: &Proxy) -> f64 {
    let line = "pointsman_request_errors_total{virtual_cluster=\"main\",api=\"Metadata\"} ";
    let page = proxy.get("/metrics").unwrap_or_default();
    page.lines().find_map(|l| l.strip_prefix(line)?.parse().ok()).unwrap_or(0.0)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka"]
async fn producers_keep_their_records_and_continue_when_a_cluster_is_back() {
    let test = "producers_keep_their_records_and_continue_when_a_cluster_is_back";
    if block_in_place(|| kafka_or_skip(test)).is_none() {
        return;
    }
    let cluster = Cluster::start(ClusterSpec::new("a", BROKERS)).await.expect("a cluster");
    cluster.create_topic("orders", PARTITIONS, 3, &[]).expect("a topic");
    let servers = format!("{{ bootstrap_servers: [{}] }}", cluster.bootstrap().replace(',', ", "));
    let proxy = block_in_place(|| Proxy::start(&[("a", servers)], &Listen::Range, ""));
    block_in_place(|| proxy.wait_active("a", LIMIT));
    let drivers = block_in_place(|| {
        ClientKind::ALL.map(|kind| {
            let program = install(kind).expect("a client");
            let spec = DriverSpec::new(Mode::Produce, kind.name(), &proxy.bootstrap(), "orders");
            Driver::start(&program, &spec).expect("a producer")
        })
    });
    for driver in &drivers {
        block_in_place(|| until_acknowledged(driver, 0));
    }

    (0..BROKERS).for_each(|broker| cluster.kill(broker));
    let asked = || match answered(&proxy) {
        count if count >= ANSWERED => Ok(()),
        count => Err(format!("{count} answers")),
    };
    block_in_place(|| wait_for(LIMIT, asked)).unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
    for broker in 0..BROKERS {
        cluster.restart(broker).await.expect("its port is free");
    }
    block_in_place(|| proxy.wait_active("a", LIMIT));

    let back = now();
    for driver in drivers {
        let took = block_in_place(|| until_acknowledged(&driver, back));
        println!("{}: every partition acknowledged {took:?} after the cluster was back", driver.client());
        let fatal = driver.look(|events| events.iter().any(|e| matches!(e, Event::Err { fatal: true, .. })));
        assert!(!fatal, "{}: {}", driver.client(), driver.log_tail(20));
        block_in_place(|| driver.finish(LIMIT));
    }
}
