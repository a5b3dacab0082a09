//! The part `advice`: twelve misconfigured clients are found, and the well-configured clients of six libraries are not.
//!
//! `old_protocol` is missing, because Kafka 4 offers none of those versions.

use super::{
    events::Records,
    stage::{Stage, settings, spec},
    table::Figure,
};
use crate::{
    clients::{
        ClientKind::{self, Franz, Java, KafkaPython, Kafkajs, Librdkafka, Sarama},
        Driver, DriverSpec,
        Mode::{self, Consume, Produce},
    },
    process::wait_for,
};
use serde_json::Value;
use std::{thread, time::Duration};

/// Misconfigured producers write the first topic. The others stay empty.
const TOPICS: [&str; 3] = ["busy", "idle", "unrelated"];
/// Advice averages over 10 s at least.
const OBSERVED: Duration = Duration::from_secs(15);
const SEARCH: Duration = Duration::from_secs(30);
/// The beginning of the client ids of well-configured clients.
const GOOD: &str = "good-";

/// Records per second, their bytes, and settings.
type Load = (u32, u32, &'static [(&'static str, &'static str)]);

/// Each client has the kind of its finding as its id.
const MISCONFIGURED: [(&str, ClientKind, Mode, Load); 12] = [
    ("linger", Franz, Produce, (400, 0, &[("linger.ms", "0")])),
    ("batch_size", Java, Produce, (1_400, 1_000, &[("linger.ms", "100")])),
    ("compression", Kafkajs, Produce, (20, 15_000, &[])),
    ("hot_partition", Librdkafka, Produce, (30, 10_000, &[])),
    ("acks", Librdkafka, Produce, (10, 0, &[("acks", "1")])),
    ("idempotence", Sarama, Produce, (10, 0, &[])),
    ("metadata_age", Java, Produce, (10, 0, &[("metadata.max.age.ms", "50")])),
    ("commits", Java, Consume, (1, 0, &[("auto.commit.interval.ms", "10")])),
    ("fetch_min_bytes", Librdkafka, Consume, (1, 0, &[("fetch.wait.max.ms", "1")])),
    ("shared_group", Librdkafka, Consume, (1, 0, &[])),
    ("reconnects", Franz, Produce, (15, 0, &[("client.per.record", "0")])),
    ("connections", Franz, Produce, (5, 0, &[("client.per.record", "50")])),
];

/// The drivers of sarama and kafkajs have no linger time, so they send less. Only Java marks random bytes as compressed.
const WELL_CONFIGURED: [(ClientKind, Load); 6] = [
    (Java, (200, 1_000, &[("linger.ms", "100"), ("compression.type", "lz4")])),
    (Librdkafka, (200, 200, &[("linger.ms", "100"), ("enable.idempotence", "true")])),
    (Franz, (200, 200, &[("linger.ms", "100")])),
    (KafkaPython, (200, 200, &[("linger_ms", "100")])),
    (Sarama, (10, 200, &[("enable.idempotence", "true")])),
    (Kafkajs, (10, 200, &[("enable.idempotence", "true")])),
];

pub(super) fn play(stage: &Stage) -> Result<Vec<Figure>, String> {
    TOPICS.into_iter().try_for_each(|topic| stage.create_topic(topic))?;
    let proxy = stage.proxy(&stage.cluster, "advice: true")?;
    let good = start_well_configured(stage, &proxy.place.bootstrap())?;
    good.iter().try_for_each(|driver| Records::All.wait_for(driver, 1))?;
    let _bad = start_misconfigured(stage, &proxy.place.bootstrap())?;
    thread::sleep(OBSERVED);
    let mut findings = Vec::new();
    // What is not found in time is listed.
    let _ = wait_for(SEARCH, || {
        thread::sleep(Duration::from_millis(500));
        findings = proxy.list("advise", "findings")?;
        missing(&findings).is_empty().then_some(()).ok_or_else(String::new)
    });
    Ok(judge(&findings))
}

fn loaded(spec: DriverSpec, (rate, key_bytes, pairs): Load) -> DriverSpec {
    DriverSpec { rate, key_bytes, settings: settings(pairs), ..spec }
}

/// A producer and a consumer of each library.
fn start_well_configured(stage: &Stage, address: &str) -> Result<Vec<Driver>, String> {
    let mut drivers = Vec::new();
    for (kind, load) in WELL_CONFIGURED {
        let name = format!("{GOOD}{}", kind.name());
        stage.create_topic(&name)?;
        drivers.push(stage.driver(kind, &loaded(spec(Produce, &name, address, &name), load))?);
        drivers.push(stage.driver(kind, &spec(Consume, &name, address, &name))?);
    }
    Ok(drivers)
}

fn start_misconfigured(stage: &Stage, address: &str) -> Result<Vec<Driver>, String> {
    let [busy, idle, unrelated] = TOPICS;
    let mut drivers = Vec::new();
    for (name, kind, mode, load) in MISCONFIGURED {
        let mut client = loaded(spec(mode, name, address, if mode == Produce { busy } else { idle }), load);
        if name == "hot_partition" {
            client.partitions = 1;
        }
        if name == "shared_group" {
            let other = DriverSpec { client: unrelated.into(), topic: unrelated.into(), ..client.clone() };
            drivers.push(stage.driver(kind, &other)?);
        }
        drivers.push(stage.driver(kind, &client)?);
    }
    Ok(drivers)
}

/// The misconfigured clients that lack their finding.
fn missing(findings: &[Value]) -> Vec<&'static str> {
    let is_found = |name: &str| findings.iter().any(|of| of["client_id"] == name && of["kind"] == name);
    MISCONFIGURED.into_iter().map(|(name, ..)| name).filter(|name| !is_found(name)).collect()
}

fn judge(findings: &[Value]) -> Vec<Figure> {
    let (missing, all) = (missing(findings), MISCONFIGURED.len());
    let mut found = (all - missing.len()).to_string();
    if !missing.is_empty() {
        found += &format!(" (not {})", missing.join(", "));
    }
    let is_good = |finding: &&Value| finding["client_id"].as_str().is_some_and(|id| id.starts_with(GOOD));
    let text = |finding: &Value| format!("{}: {}", finding["client_id"], finding["evidence"]);
    let wrong: Vec<_> = findings.iter().filter(is_good).map(text).collect();
    vec![
        Figure::new(
            ("advice: misconfigured clients found", &all.to_string()),
            "",
            &found,
            missing.is_empty(),
        ),
        Figure::none_of("advice: findings for well-configured clients of six libraries", "", &wrong),
    ]
}
