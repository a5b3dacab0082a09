//! `--traffic`: what traffic governance costs in CPU time and memory, beside a Pointsman without it.
//!
//! Limits and triggers are too high to be reached, so every rule is checked and nothing waits.

use std::path::Path;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use pointsman_sandbox::client::batch::Stamp;
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_wire::{Struct, Value, encode_request};

use super::client::{Client, check};
use super::load::{self, Target};
use super::mesh::{START_LIMIT, cpu_per_gb, goal_table, has_topics};
use super::options::{Options, Workload};
use super::sink::Sink;
use super::{frames, proc};
use crate::pointsman::{Place, Pointsman};
use crate::process::{allow_files, wait_for};

const TOPICS: usize = 10_000;
const CLIENTS: usize = 1_000;
/// Memory varies less than CPU time, and each round takes longer.
const MEMORY_ROUNDS: usize = 3;
/// Usage is flushed twice in this time.
const SETTLE: Duration = Duration::from_millis(2_500);
/// The last versions that name topics.
const PRODUCE: (i16, i16) = (0, 12);
const FETCH: (i16, i16) = (1, 12);

/// Each figure with its upper limit.
const GOALS: [(&str, f64); 5] = [
    ("CPU per GB produced, × without governance", 1.03),
    ("CPU per GB fetched, × without governance", 1.03),
    ("CPU per GB fetched with `near_reads` too, × without governance", 1.03),
    ("MiB more for 1,000 clients and 10,000 topics, 100 of them with a limit", 10.0),
    ("MiB more for 1,000 clients and 10,000 topics, each with a limit", 10.0),
];

/// Measures, and returns the table.
pub(super) fn run(options: &Options) -> Result<String, String> {
    let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
    allow_files();
    let mut figures = costs(options, &binary)?;
    figures.extend(memory(options, &binary)?);
    goal_table(&GOALS, figures)
}

/// The keys that turn everything on. Each topic that matches `limited` has a limit of its own.
fn everything(limited: &str) -> String {
    format!(
        "    usage: {{ directory: usage, flush: 1s }}
    limits:
      - {{ client_id: '*', produce: 100GB/s, fetch: 100GB/s, requests: 10000000/s, connections: 1000 }}
      - {{ topic: '{limited}', produce: 100GB/s, fetch: 100GB/s }}
    breakers:
      - {{ name: writes, topic: '*', when: {{ rate: 100GB/s, errors: 50%, p99: 10s }} }}
      - {{ name: reads, topic: '*', side: consume, when: {{ rate: 100GB/s, errors: 50% }} }}
    policies: [{{ name: sizes, topic: '*', partitions: {{ max: 48 }} }}]
    advice: true
    zones: {{ here: [127.0.0.0/8] }}
"
    )
}

fn config(place: &Place, servers: &str, keys: &str) -> String {
    format!(
        "admin: {{ listen: 127.0.0.1:{} }}\nstate: none\n\
         clusters: {{ only: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }} }}\n\
         virtual_clusters:\n  main:\n    listen: {}\n    chain: [only]\n{keys}",
        place.admin_port,
        place.bootstrap(),
    )
}

/// Starts Pointsman in front of a cluster with so many topics.
fn start(
    options: &Options,
    binary: &Path,
    (servers, topics): (&str, usize),
    keys: &str,
) -> Result<(Pointsman, Target), String> {
    let place = Place::free(binary, 1)?;
    let proxy = Pointsman::start_with(&place, &config(&place, servers, keys), "traffic.log")?;
    let (address, pid, length) = (place.addresses()[0], Some(proxy.pid()), options.seconds);
    let target = Target { address, tls: None, pid, length, rate: 0, idempotent: true, connections: 0 };
    wait_for(START_LIMIT, || has_topics(&target, topics))?;
    Ok((proxy, target))
}

/// The rounds of the first three goals.
fn costs(options: &Options, binary: &Path) -> Result<Vec<Vec<f64>>, String> {
    let sink = Sink::start("traffic", None).map_err(|e| format!("sink: {e}"))?.address.to_string();
    let (_off, off) = start(options, binary, (&sink, 2), "")?;
    let (_on, on) = start(options, binary, (&sink, 2), &everything("*"))?;
    let (_near, near) = start(options, binary, (&sink, 2), &(everything("*") + "    near_reads: true\n"))?;
    let mut figures = vec![Vec::new(); 3];
    for round in 0..options.rounds {
        eprintln!("round {} of {}", round + 1, options.rounds);
        let produced = in_turn(round, Workload::Produce, &[&off, &on])?;
        let fetched = in_turn(round, Workload::Fetch, &[&off, &on, &near])?;
        figures[0].push(produced[1] / produced[0]);
        figures[1].push(fetched[1] / fetched[0]);
        figures[2].push(fetched[2] / fetched[0]);
    }
    Ok(figures)
}

/// CPU seconds per GB of each target. Each round begins with another one.
fn in_turn(round: usize, workload: Workload, targets: &[&Target]) -> Result<Vec<f64>, String> {
    let mut costs = vec![0.0; targets.len()];
    for at in (0..targets.len()).map(|step| (round + step) % targets.len()) {
        costs[at] = cpu_per_gb(&load::run(workload, targets[at])?)?;
    }
    Ok(costs)
}

fn topic(number: usize) -> String {
    format!("topic-{number:04}")
}

/// The rounds of the last two goals.
fn memory(options: &Options, binary: &Path) -> Result<[Vec<f64>; 2], String> {
    eprintln!("creating {TOPICS} topics");
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|e| format!("runtime: {e}"))?;
    let _entered = runtime.enter();
    let cluster = runtime.block_on(Cluster::start(ClusterSpec::new("traffic", 1)));
    let cluster = cluster.map_err(|e| format!("cluster: {e}"))?;
    for number in 0..TOPICS {
        cluster.create_topic(&topic(number), 1, 1, &[("min.insync.replicas", "1")])?;
    }
    let resident = |keys: &str| {
        let (proxy, target) = start(options, binary, (&cluster.bootstrap(), TOPICS), keys)?;
        resident_mib(&proxy, &target)
    };
    let (mut few, mut all) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds.min(MEMORY_ROUNDS) {
        let without = resident("")?;
        few.push(resident(&everything("topic-00*"))? - without);
        all.push(resident(&everything("*"))? - without);
    }
    Ok([few, all])
}

/// The memory of a Pointsman while all clients are connected.
fn resident_mib(proxy: &Pointsman, target: &Target) -> Result<f64, String> {
    let batch = frames::batch(100, 100, Stamp::NONE);
    let clients = (0..CLIENTS).map(|number| used_client(target, number, &batch));
    let _connected = clients.collect::<Result<Vec<_>, _>>()?;
    thread::sleep(SETTLE);
    Ok(proc::usage(proxy.pid())?.rss_kib as f64 / 1024.0)
}

/// A client with an id of its own that has written and read its share of the topics.
fn used_client(target: &Target, number: usize, batch: &Bytes) -> Result<Client, String> {
    let topics = |name: &'static str, list: &'static str, partition: Struct| {
        let own = (number..TOPICS).step_by(CLIENTS).map(topic);
        own.map(|topic| Struct::new().with(name, topic).with(list, vec![partition.clone()]))
            .collect::<Vec<_>>()
    };
    let produce = Struct::new()
        .with("TransactionalId", Value::Null)
        .with("Acks", -1i16)
        .with("TimeoutMs", 30_000)
        .with("TopicData", topics("Name", "PartitionData", Struct::new().with("Records", batch.clone())));
    // Room for one batch, however many the rounds before have written.
    let room = i32::try_from(batch.len()).map_err(|e| e.to_string())?;
    let first_batch = Struct::new().with("CurrentLeaderEpoch", -1).with("PartitionMaxBytes", room);
    let fetch = Struct::new()
        .with("ReplicaId", -1)
        .with("MaxBytes", 1 << 20)
        .with("SessionEpoch", -1)
        .with("Topics", topics("Topic", "Partitions", first_batch));
    let (mut client, id) = (Client::small(target)?, format!("client-{number}"));
    for ((key, version), body) in [(PRODUCE, produce), (FETCH, fetch)] {
        client.send(&encode_request(key, version, 0, Some(&id), &body).map_err(|e| e.to_string())?)?;
        check(&client.receive_whole((key, version))?).map_err(|e| format!("api {key} of {id}: {e}"))?;
    }
    Ok(client)
}

#[cfg(all(test, feature = "sim"))]
mod tests {
    use super::*;

    #[test]
    fn pointsman_accepts_the_configuration_with_everything_on() {
        let place = Place { binary: "pointsman".into(), ports: vec![9092], admin_port: 9901, dir: "".into() };
        let text = config(&place, "127.0.0.1:1", &everything("topic-00*"));
        let config =
            pointsman_core::config::Config::parse(&text, "pointsman.yaml", Path::new("/tmp")).unwrap();
        let differing = config.virtual_clusters[0].traffic.differing_keys(&Default::default());
        assert_eq!(differing, ["usage", "limits", "breakers", "policies", "advice", "zones"]);
    }
}
