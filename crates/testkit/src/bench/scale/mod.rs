//! `--scale`: how cost and memory grow with clusters, partitions, connections, chains and routes, and a storm of clients after a failover.
//!
//! Each round goes through all points, so that changes on the machine affect all of them. Each point has a Pointsman of its own.

mod axis;
mod calls;
mod chart;
mod report;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::Results;
use super::cell::Cell;
use super::load::storm::{self, Storm};
use super::load::{self, Target};
use super::mesh::{START_LIMIT, has_topics};
use super::options::{Options, Side, Subject, Workload};
use super::proc;
use super::sink::Sink;
use crate::cache;
use crate::kafka::ports::reserve_ports;
use crate::pointsman::{Place, Pointsman};
use crate::process::{allow_files, run_dir, wait_for};
use axis::{Axis, CLUSTERS};
pub use calls::system_calls_of_produce;
use report::Reading;

const STORM_CLIENTS: usize = 10_000;
/// Open files that connections leave free, here and in Pointsman.
const SPARE_FILES: usize = 500;
/// Longer than any timer that a request can leave behind, except for the idle limit.
const AFTERMATH: Duration = Duration::from_secs(4);

/// What all measurements share.
struct Stage<'a> {
    options: &'a Options,
    binary: PathBuf,
    clusters: Vec<Sink>,
    /// The clusters of [`Axis::Partitions`], by their partitions.
    large: BTreeMap<usize, Sink>,
}

/// Measures, writes the results and the curves, and returns the tables.
pub(super) fn run(options: &Options, results: &Results) -> Result<String, String> {
    let files = allow_files().map_or(usize::MAX, |files| usize::try_from(files).unwrap_or(usize::MAX));
    let stage = Stage::new(options)?;
    let connections = options.connections.min(room_for_connections(files));
    let clients = options.connections.min(STORM_CLIENTS);
    let (mut readings, mut storms) = (Vec::new(), Vec::new());
    for round in 0..options.rounds {
        for axis in Axis::ALL {
            eprintln!("round {} of {}: {}", round + 1, options.rounds, axis.name());
            for size in axis.sizes(connections, options.quick) {
                let reading =
                    stage.measure(round, axis, size).map_err(|e| format!("{size} {}: {e}", axis.name()))?;
                results.write(&reading)?;
                readings.push(reading);
            }
        }
        eprintln!("round {} of {}: storm", round + 1, options.rounds);
        let storm = stage.storm(clients, connections).map_err(|e| format!("storm: {e}"))?;
        results.write(&serde_json::json!({ "round": round, "storm": storm }))?;
        storms.push(storm);
    }
    let image = results.path.with_extension("svg");
    cache::write(&image, &chart::draw(&report::curves(&readings)))?;
    let mut text = format!("{}\n{}\n\n", report::table(&readings), report::storm_table(&storms)?);
    if connections < options.connections {
        let wanted = options.connections;
        text +=
            &format!("The limit of {files} open files allows only {connections} of {wanted} connections.\n");
    }
    Ok(format!("{text}curves: {}\nresults: {}", image.display(), results.path.display()))
}

/// How often the threads of the connections wake up after each of `--connections` clients has written one record.
///
/// # Errors
/// Wrong arguments, or a measurement that failed.
pub fn wake_ups_of_idle_connections(args: &[String]) -> Result<u64, String> {
    let options = Options::parse(args)?;
    allow_files();
    let stage = Stage::new(&options)?;
    let (proxy, target) = stage.start(Axis::Connections, options.connections)?;
    let idle = (0..options.connections).map(|_| load::used_connection(&target));
    let _idle = idle.collect::<Result<Vec<_>, _>>()?;
    let before = proc::switches_of(proxy.pid(), "connections")?;
    thread::sleep(AFTERMATH);
    Ok(proc::switches_of(proxy.pid(), "connections")? - before)
}

/// In hundreds. Each connection takes two files here, the client's and the sink's, and two in Pointsman.
fn room_for_connections(files: usize) -> usize {
    let open = fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
    files.saturating_sub(open + SPARE_FILES) / 200 * 100
}

impl<'a> Stage<'a> {
    fn new(options: &'a Options) -> Result<Self, String> {
        let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
        let sink = |name: &str, partitions: usize| {
            Sink::with_partitions(name, partitions).map_err(|e| format!("sink: {e}"))
        };
        let clusters = (0..CLUSTERS).map(|number| sink(&format!("sink-{number}"), 0));
        let clusters = clusters.collect::<Result<Vec<_>, _>>()?;
        let mut large = BTreeMap::new();
        for partitions in Axis::Partitions.sizes(0, options.quick) {
            large.insert(partitions, sink("large", partitions)?);
        }
        Ok(Self { options, binary, clusters, large })
    }

    /// Starts the Pointsman of a point, and waits until it has seen all topics.
    fn start(&self, axis: Axis, size: usize) -> Result<(Pointsman, Target), String> {
        let sinks = match axis {
            Axis::Partitions => std::slice::from_ref(&self.large[&size]),
            _ => &self.clusters[..axis.clusters(size)],
        };
        let servers: Vec<_> = sinks.iter().map(|sink| sink.address).collect();
        // Reserved only until it listens, because connections need nearly all open files.
        let (ports, _reserved) = reserve_ports(2)?;
        let dir = run_dir().join("scale");
        fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let place = Place { binary: self.binary.clone(), ports: vec![ports[0]], admin_port: ports[1], dir };
        let proxy = Pointsman::start_with(&place, &axis.config(size, &place, &servers), "scale.log")?;
        let (address, pid, length) = (place.addresses()[0], Some(proxy.pid()), self.options.seconds);
        let target = Target { address, tls: None, pid, length, rate: 0, idempotent: true, connections: 0 };
        wait_for(START_LIMIT, || has_topics(&target, sinks[0].topics()))?;
        Ok((proxy, target))
    }

    fn measure(&self, round: usize, axis: Axis, size: usize) -> Result<Reading, String> {
        let (proxy, target) = self.start(axis, size)?;
        let idle = if axis == Axis::Connections { size } else { 0 };
        let _idle = (0..idle).map(|_| load::used_connection(&target)).collect::<Result<Vec<_>, _>>()?;
        let measured = load::run(Workload::Small, &target)?;
        let cell = Cell::new(round, Side::Sink, Workload::Small, Subject::Pointsman, &measured);
        let (before, begun) = (proc::usage(proxy.pid())?, Instant::now());
        // By default one second, the interval of the polls of end offsets.
        thread::sleep(self.options.seconds * 2);
        let rest = proc::usage(proxy.pid())?.since(&before);
        Ok(Reading {
            round,
            axis: axis.name(),
            size,
            cpu_us_per_request: cell.cost.and_then(|cost| cost.cpu_us_per_request),
            rest_cpu_ms_per_s: rest.cpu * 1000.0 / begun.elapsed().as_secs_f64(),
            resident_mib: rest.rss_kib as f64 / 1024.0,
        })
    }

    /// Fails the first of two clusters. The clients come when the second one serves.
    fn storm(&self, clients: usize, places: usize) -> Result<Storm, String> {
        let (_proxy, target) = self.start(Axis::Clusters, 2)?;
        let serves = |sink: &Sink| {
            let before = sink.produced();
            load::used_connection(&target)?;
            if sink.produced() > before { Ok(()) } else { Err("the other cluster is active".to_owned()) }
        };
        wait_for(START_LIMIT, || serves(&self.clusters[0]))?;
        self.clusters[0].set_down(true);
        let storm = wait_for(START_LIMIT, || serves(&self.clusters[1]))
            .and_then(|()| storm::run(&Target { connections: clients, ..target.clone() }, places));
        self.clusters[0].set_down(false);
        storm
    }
}
