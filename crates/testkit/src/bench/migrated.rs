//! `--migrated`: what the migration of one topic costs the other topics of its mesh.
//!
//! Two equal meshes are measured in turns. In one of them a topic has moved between two embedded clusters. The measured topics are on sinks.

use std::fs;
use std::path::Path;
use std::process::Command;

use pointsman_sandbox::{Cluster, ClusterSpec};

use super::load::{self, Target};
use super::mesh::{START_LIMIT, cpu_per_gb, goal_table, has_topics};
use super::options::{Options, Workload};
use super::sink::{FETCH_TOPIC, PRODUCE_TOPIC, Sink};
use crate::pointsman::{Place, Pointsman};
use crate::process::{self, wait_for};

const MOVED: &str = "old-topic";
const GOALS: [(&str, f64); 2] = [
    ("CPU per GB produced beside a migrated topic, × a mesh without one", 1.05),
    ("CPU per GB fetched beside a migrated topic, × a mesh without one", 1.05),
];

/// The name of a cluster, the pattern of its topics, and its servers.
type Route = (&'static str, &'static str, String);

/// Measures, and returns the table.
pub(super) fn run(options: &Options) -> Result<String, String> {
    let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.map_err(|e| format!("runtime: {e}"))?;
    let _entered = runtime.enter();
    let (mut clusters, mut routes) = (Vec::new(), Vec::<Route>::new());
    for (name, topics) in [("old", "old-*"), ("new", "new-*")] {
        let cluster = runtime
            .block_on(Cluster::start(ClusterSpec::new(name, 1)))
            .map_err(|e| format!("{name}: {e}"))?;
        routes.push((name, topics, cluster.bootstrap()));
        clusters.push(cluster);
    }
    clusters[0].create_topic(MOVED, 6, 1, &[])?;
    for (name, topic) in [("produced", PRODUCE_TOPIC.0), ("fetched", FETCH_TOPIC.0)] {
        let sink = Sink::start(name, None).map_err(|e| format!("sink: {e}"))?;
        routes.push((name, topic, sink.address.to_string()));
    }
    let (_plain, plain, _) = start(options, &binary, &routes, false)?;
    let (_migrated, migrated, admin_port) = start(options, &binary, &routes, true)?;
    check_migrated(&binary, admin_port)?;
    let mut figures = vec![Vec::new(); GOALS.len()];
    for round in 1..=options.rounds {
        eprintln!("round {round} of {}", options.rounds);
        for (rounds, workload) in figures.iter_mut().zip([Workload::Produce, Workload::Fetch]) {
            let beside = cpu_per_gb(&load::run(workload, &migrated)?)?;
            rounds.push(beside / cpu_per_gb(&load::run(workload, &plain)?)?);
        }
    }
    check_migrated(&binary, admin_port)?;
    goal_table(&GOALS, figures)
}

/// Fails if the mesh has lost its migrated topic. Two equal meshes would meet the goals.
fn check_migrated(binary: &Path, admin_port: u16) -> Result<(), String> {
    let mut command = Command::new(binary);
    command.args(["migrate", "status", "--admin"]).arg(format!("127.0.0.1:{admin_port}"));
    let status = process::run("pointsman migrate status", &mut command)?;
    if status.contains(&format!("{MOVED} is on new")) {
        Ok(())
    } else {
        Err(format!("{MOVED} is not migrated any more: {status}"))
    }
}

/// Sinks lack the APIs of a migration, so they join the mesh at a restart after it. The number is the admin port.
fn start(
    options: &Options,
    binary: &Path,
    routes: &[Route],
    migrates: bool,
) -> Result<(Pointsman, Target, u16), String> {
    let place = Place::free(binary, 4)?;
    let mut proxy = Pointsman::start_with(&place, &config(&place, &routes[..2]), "migrated.log")?;
    if migrates {
        let mut command = Command::new(binary);
        command.args(["migrate", MOVED, "--to", "new", "--create", "--admin"]);
        command.arg(format!("127.0.0.1:{}", place.admin_port));
        process::run("pointsman migrate", &mut command)?;
    }
    proxy.crash(&place, |_| fs::write(place.dir.join("pointsman.yaml"), config(&place, routes)))?;
    let (address, pid, length) = (place.addresses()[0], Some(proxy.pid()), options.seconds);
    let target = Target { address, tls: None, pid, length, rate: 0, idempotent: true, connections: 0 };
    wait_for(START_LIMIT, || has_topics(&target, 3))?;
    Ok((proxy, target, place.admin_port))
}

fn config(place: &Place, routes: &[Route]) -> String {
    let mut text = format!(
        "admin: {{ listen: 127.0.0.1:{} }}\nstate: {{ file: pointsman-state.json }}\nclusters:\n",
        place.admin_port
    );
    let mut rules = Vec::new();
    for (name, topics, servers) in routes {
        text += &format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }}\n");
        rules.push(format!("{{ topics: '{topics}', chain: [{name}] }}"));
    }
    let (first, last, rules) = (place.addresses()[0], place.ports[place.ports.len() - 1], rules.join(", "));
    format!("{text}virtual_clusters: {{ main: {{ listen: '{first}-{last}', routes: [{rules}] }} }}\n")
}
