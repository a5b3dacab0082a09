//! Metrics keep their names and labels, and a status keeps its fields.

use super::{files, json, read, stage::list};
use crate::{replication::client::Client, support::Proxy};
use pointsman_control::prometheus::FAMILIES;
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::kafka::free_ports;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};
use tokio::task::block_in_place;

/// The metrics that these files of `admin/` list, each with its labels.
fn metrics(files: &[PathBuf]) -> BTreeSet<(String, String)> {
    let lists = files.iter().filter(|file| file.extension().is_some_and(|kind| kind == "tsv"));
    let lines: String = lists.map(|file| read(file)).collect();
    lines
        .lines()
        .map(|line| line.split_once('\t').expect(line))
        .map(|(name, labels)| (name.into(), labels.into()))
        .collect()
}

/// Checks the metrics that have samples. Those that begin with one of `required` must have some.
///
/// Only a mesh has the label `chain`. A table belongs to a cluster or to a virtual cluster.
pub(super) fn assert_same_labels(proxy: &Proxy, files: &[PathBuf], required: &[&str]) {
    let metrics = metrics(files);
    proxy.until(|| {
        let page = proxy.get("/metrics")?;
        let is_mesh = page.contains("chain=");
        for (name, labels) in &metrics {
            let is_sample = |line: &&str| {
                line.strip_prefix(name.as_str()).is_some_and(|rest| rest.starts_with(['{', ' ']))
            };
            let samples: String = page.lines().filter(is_sample).collect();
            if samples.is_empty() && required.iter().any(|start| name.starts_with(start)) {
                return Err(format!("no sample of {name}"));
            }
            let has =
                |label: &str| ['{', ','].iter().any(|before| samples.contains(&format!("{before}{label}=")));
            for label in labels.split_terminator(',').filter(|label| *label != "chain" || is_mesh) {
                assert!(samples.is_empty() || has(label), "no {label} in {samples}");
            }
        }
        Ok(())
    });
}

/// A status with an active cluster. An instance of a fleet has none while its lease is late.
pub(super) fn serving_status(proxy: &Proxy) -> Value {
    proxy.until(|| match proxy.status() {
        status if status["virtual_clusters"][0]["active"].is_string() => Ok(status),
        status => Err(format!("no active cluster: {status}")),
    })
}

/// Waits until the status has every field of this file of `admin/`.
pub(super) fn assert_same_status(proxy: &Proxy, file: &Path) {
    let before = json(&read(file));
    proxy.until(|| has_fields(&before, &json(&proxy.get("/v1/status")?)));
}

/// Compares the names of fields, and the first elements of lists.
pub(super) fn has_fields(before: &Value, now: &Value) -> Result<(), String> {
    for (key, value) in before.as_object().into_iter().flatten().filter(|_| !now.is_null()) {
        has_fields(value, now.get(key).ok_or_else(|| format!("no {key} in {now}"))?)?;
    }
    list(before).iter().zip(list(now)).take(1).try_for_each(|(before, now)| has_fields(before, now))
}

#[test]
fn every_metric_keeps_its_name() {
    for (name, _) in metrics(&files("admin")) {
        let is_of = |family: &str| {
            name.strip_prefix(family).is_some_and(|end| ["", "_bucket", "_count", "_sum"].contains(&end))
        };
        assert!(FAMILIES.iter().any(|family| is_of(family.name)), "{name}");
    }
}

/// No stored case has these. The tests of their features compare whole samples of the rest of `further-metrics.tsv`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_of_zones_policies_mirrors_and_passthrough_keep_their_labels() {
    let (ports, mut clusters, mut servers) = (free_ports(2).expect("ports"), Vec::new(), String::new());
    for name in ["a", "b", "c"] {
        let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        cluster.create_topic("orders", 1, 1, &[]).expect("a topic");
        servers += &format!(
            "  {name}: {{ bootstrap_servers: [{}], region: eu, health: {{ timeout: 20s }} }}\n",
            cluster.bootstrap()
        );
        clusters.push(cluster);
    }
    let config = |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n{servers}virtual_clusters:\n  \
             main: {{ listen: 127.0.0.1:{}, chain: [a, b], replication: mirrormaker2, usage: true, zones: {{ eu: [127.0.0.0/8] }}, \
             policies: [{{ name: sizes, topic: '*', partitions: {{ max: 48 }} }}] }}\n  \
             passed: {{ listen: 127.0.0.1:{}, chain: [c], mode: passthrough }}\n",
            ports[0], ports[1]
        )
    };
    let proxy = block_in_place(|| Proxy::start_on(ports.clone(), config));

    // The first records of a starting process may be counted without zones.
    proxy.until(|| {
        Client::new(proxy.bootstrap().parse().expect("an address")).write(("orders", 0), "a");
        proxy
            .get("/metrics")?
            .contains("pointsman_zone_bytes_total{")
            .then_some(())
            .ok_or_else(|| "no bytes by zone".to_owned())
    });

    assert_same_labels(
        &proxy,
        &files("admin"),
        &["pointsman_zone_", "pointsman_policy_", "pointsman_uncopied_", "pointsman_slots"],
    );
}
