//! `--mesh`: what a mesh costs beside a single cluster, and how fast a large one lists its topics.

use std::path::Path;
use std::time::{Duration, Instant};

use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_wire::{Struct, Value};

use super::cell::Cell;
use super::client::Client;
use super::frames::{self, METADATA};
use super::load::{self, Measured, Target};
use super::options::{Options, Side, Subject, Workload};
use super::sink::{FETCH_TOPIC, PRODUCE_TOPIC, Sink};
use super::stats::{interval, median};
use crate::pointsman::{Place, Pointsman};
use crate::process::wait_for;

const CLUSTERS: usize = 20;
const TOPICS: usize = 500;
const PARTITIONS: usize = 6;
/// Lists of all topics for each second of `--seconds`.
const LISTS: u128 = 100;
pub(super) const START_LIMIT: Duration = Duration::from_secs(180);

/// Each figure with its upper limit.
const GOALS: [(&str, f64); 6] = [
    ("CPU per GB produced, × a single cluster", 1.1),
    ("CPU per GB fetched, × a single cluster", 1.1),
    ("CPU per GB produced, one port, two clusters per request, × a single cluster", 1.5),
    ("CPU per GB fetched, one port, two clusters per request, × a single cluster", 1.5),
    ("p50 of a fetch over two clusters, µs more than without a proxy", 100.0),
    ("p99 of Metadata of 20 × 500 × 6 partitions, one cluster dead, ms at the client", 20.0),
];

/// Measures, and returns the table.
pub(super) fn run(options: &Options) -> Result<String, String> {
    let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
    let mut figures = costs(options, &binary)?;
    figures.push(lists(options, &binary)?);
    goal_table(&GOALS, figures)
}

/// A row for each goal, from the rounds of its figure.
pub(super) fn goal_table(goals: &[(&str, f64)], figures: Vec<Vec<f64>>) -> Result<String, String> {
    let mut table = "| figure | median | interval | at most | |\n| --- | --- | --- | --- | --- |".to_owned();
    for ((name, limit), rounds) in goals.iter().zip(figures) {
        let (median, (low, high)) = median(&rounds).zip(interval(&rounds)).ok_or("nothing was measured")?;
        let verdict = if median <= *limit { "reached" } else { "missed" };
        table += &format!("\n| {name} | {median:.3} | {low:.3}–{high:.3} | {limit} | {verdict} |");
    }
    Ok(table)
}

/// Starts Pointsman with a route for each pair of topics and servers. A single cluster gets no routes.
fn start(
    options: &Options,
    place: &Place,
    routes: &[(String, String)],
) -> Result<(Pointsman, Target), String> {
    let mut config = format!("admin: {{ listen: 127.0.0.1:{} }}\nstate: none\nclusters:\n", place.admin_port);
    let mut rules = Vec::new();
    for (number, (topics, servers)) in routes.iter().enumerate() {
        config += &format!("  c{number}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }}\n");
        rules.push(format!("{{ topics: '{topics}', chain: [c{number}] }}"));
    }
    let chains =
        if rules.len() > 1 { format!("routes: [{}]", rules.join(", ")) } else { "chain: [c0]".into() };
    let (address, last) = (place.addresses()[0], place.ports[1..].last().map(|port| format!("-{port}")));
    config += &format!(
        "virtual_clusters: {{ main: {{ listen: '{address}{}', {chains} }} }}\n",
        last.unwrap_or_default()
    );
    let proxy = Pointsman::start_with(place, &config, "mesh.log")?;
    let (pid, length) = (Some(proxy.pid()), options.seconds);
    Ok((proxy, Target { address, tls: None, pid, length, rate: 0, idempotent: true, connections: 0 }))
}

fn cell(measured: &Measured) -> Cell {
    Cell::new(0, Side::Sink, Workload::Fetch, Subject::Pointsman, measured)
}

pub(super) fn cpu_per_gb(measured: &Measured) -> Result<f64, &'static str> {
    cell(measured).cost.and_then(|cost| cost.cpu_s_per_gb).ok_or("no records moved")
}

/// The rounds of the first five goals. No topic is on the home chain, so producer ids are translated.
fn costs(options: &Options, binary: &Path) -> Result<Vec<Vec<f64>>, String> {
    let sinks = ["home", "produced", "fetched"].into_iter().map(|id| Sink::start(id, None));
    let sinks = sinks.collect::<Result<Vec<_>, _>>().map_err(|e| format!("sink: {e}"))?;
    let routes = ["home", PRODUCE_TOPIC.0, FETCH_TOPIC.0].into_iter().zip(&sinks);
    let routes: Vec<_> = routes.map(|(topic, sink)| (topic.to_owned(), sink.address.to_string())).collect();
    let (_single, single) = start(options, &Place::free(binary, 3)?, &routes[..1])?;
    let (_mesh, mesh) = start(options, &Place::free(binary, 3)?, &routes)?;
    let (_one_port, one_port) = start(options, &Place::free(binary, 1)?, &routes)?;
    let direct = Target { address: sinks[0].address, pid: None, ..single.clone() };
    for target in [&single, &mesh, &one_port] {
        wait_for(START_LIMIT, || has_topics(target, 2))?;
    }
    let cpu = |measured: Measured| cpu_per_gb(&measured);
    let p50 = |measured: Measured| cell(&measured).latency.map(|of| of.p50_us).ok_or("no fetch was answered");
    let mut figures = vec![Vec::new(); 5];
    for round in 1..=options.rounds {
        eprintln!("round {round} of {}", options.rounds);
        for (number, workload) in [Workload::Produce, Workload::Fetch].into_iter().enumerate() {
            let (whole, alone) = (cpu(load::run(workload, &mesh)?)?, cpu(load::run(workload, &single)?)?);
            figures[number].push(whole / alone);
            figures[2 + number].push(cpu(load::run_on_both_topics(workload, &one_port)?)? / alone);
        }
        figures[4].push(p50(load::fetch_both_topics(&one_port)?)? - p50(load::fetch_both_topics(&direct)?)?);
    }
    Ok(figures)
}

fn list_request() -> Result<Vec<u8>, String> {
    frames::encode(METADATA, &Struct::new().with("Topics", Value::Null))
}

/// Whether so many topics have leaders.
pub(super) fn has_topics(target: &Target, wanted: usize) -> Result<(), String> {
    let mut client = Client::connect(target)?;
    client.send(&list_request()?)?;
    let is_led =
        |topic: &&Struct| topic.structs("Partitions").all(|partition| partition.i32("LeaderId") >= 0);
    let found = client.receive_whole(METADATA)?.structs("Topics").filter(is_led).count();
    if found == wanted { Ok(()) } else { Err(format!("{found} topics have leaders, expected {wanted}")) }
}

/// The rounds of the last goal.
fn lists(options: &Options, binary: &Path) -> Result<Vec<f64>, String> {
    eprintln!("starting {CLUSTERS} clusters");
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|e| format!("runtime: {e}"))?;
    let _entered = runtime.enter();
    let (mut clusters, mut routes) = (Vec::new(), Vec::new());
    for name in (0..CLUSTERS).map(|number| format!("c{number}")) {
        let cluster = runtime
            .block_on(Cluster::start(ClusterSpec::new(&name, 1)))
            .map_err(|e| format!("{name}: {e}"))?;
        (0..TOPICS).try_for_each(|topic| {
            cluster.create_topic(&format!("{name}-topic-{topic}"), PARTITIONS, 1, &[])
        })?;
        routes.push((format!("{name}-*"), cluster.bootstrap()));
        clusters.push(cluster);
    }
    let (_proxy, target) = start(options, &Place::free(binary, 1)?, &routes)?;
    wait_for(START_LIMIT, || has_topics(&target, CLUSTERS * TOPICS))?;
    clusters[CLUSTERS / 2].kill(0);
    wait_for(START_LIMIT, || has_topics(&target, (CLUSTERS - 1) * TOPICS))?;
    let (mut client, request) = (Client::connect(&target)?, list_request()?);
    let round = |_| {
        let mut times = Vec::new();
        for _ in 0..(LISTS * options.seconds.as_millis() / 1000).max(1) {
            let begun = Instant::now();
            client.send(&request)?;
            client.receive()?;
            times.push(begun.elapsed());
        }
        Ok(cell(&Measured::of_times(&times)).latency.map_or(f64::NAN, |of| of.p99_us / 1000.0))
    };
    (0..options.rounds).map(round).collect()
}
