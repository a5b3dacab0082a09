//! Four real clusters in two chains behind one Pointsman with one log, and the clients.

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::clients::{ClientKind, Driver, DriverSpec, Mode, Program};
use crate::drill::bench::Bench;
use crate::drill::clients::partitions_since;
use crate::drill::pingpong::migrate::{self, MIGRATED};
use crate::drill::pingpong::{Options, idempotent};
use crate::history::{ClientHistory, missing};
use crate::kafka::{Cluster, ClusterSpec};
use crate::log::ClusterLog;
use crate::pointsman::Pointsman;
use crate::process::{self, wait_for};

/// Longer than the session of a stale member, 45 s, and a rebalance.
pub(super) const LIMIT: Duration = Duration::from_secs(120);
/// Between two looks that cost much CPU time.
const LOOK: Duration = Duration::from_millis(250);
const PARTITIONS: usize = 6;
const FLUSH_MS: u64 = 15_000;
/// A chain has the name of its first cluster.
const CHAINS: [[&str; 2]; 2] = [["primary", "primary-standby"], ["secondary", "secondary-standby"]];
/// A killed broker may register again sooner, as on the clusters of the bench.
const PROPERTIES: [(&str, &str); 2] =
    [("broker.session.timeout.ms", "3000"), ("broker.heartbeat.interval.ms", "500")];

pub(super) struct Stage {
    _pointsman: Pointsman,
    standbys: [Cluster; 2],
    bench: Bench,
    options: Options,
    /// The index of the chain that has the topic.
    pub(super) current: usize,
}

impl Stage {
    pub(super) fn start(options: &Options) -> Result<Self, String> {
        let bench = Bench::start(&options.base(), "migrate-one-log-", [options.brokers; 2])?;
        let properties = PROPERTIES.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let [first, second] = CHAINS.map(|[_, name]| {
            let spec =
                ClusterSpec { properties: properties.clone(), ..ClusterSpec::new(name, options.brokers) };
            Cluster::spawn(&bench.kafka, spec)
        });
        let mut standbys = [first?, second?];
        standbys.iter_mut().try_for_each(Cluster::wait_ready)?;
        for cluster in clusters(&bench, &standbys) {
            cluster.create_topic(MIGRATED, PARTITIONS, options.brokers.min(3), &[])?;
            cluster.wait_in_sync(MIGRATED, LIMIT)?;
        }
        bench.prepare_groups(MIGRATED, options.reset)?;
        let pointsman = Pointsman::start_with(&bench.place, &config(&bench, &standbys), "migrate-proxy.log")?;
        let stage = Self { _pointsman: pointsman, standbys, bench, options: options.clone(), current: 0 };
        stage.wait_complete().map(|()| stage)
    }

    /// A client of each library. `suffix` tells its records from those of an earlier one.
    pub(super) fn drivers(&self, mode: Mode, suffix: &str) -> Result<Vec<Driver>, String> {
        let start = |(kind, program): (&ClientKind, &Program)| {
            let is_consumer = mode == Mode::Consume;
            let mut settings =
                if is_consumer { self.options.reset.settings(*kind) } else { idempotent(*kind) };
            if is_consumer
                && self.options.kip_848
                && matches!(kind, ClientKind::Java | ClientKind::Librdkafka)
            {
                settings.insert("group.protocol".to_owned(), "consumer".to_owned());
            }
            let name = format!("{}{suffix}", kind.name());
            let spec = DriverSpec {
                rate: self.options.rate,
                settings,
                flush_ms: FLUSH_MS,
                group: format!("{MIGRATED}-{name}"),
                ..DriverSpec::new(mode, &name, &self.bench.place.bootstrap(), MIGRATED)
            };
            Driver::start(program, &spec)
        };
        self.bench.programs.iter().map(start).collect()
    }

    /// Moves the topic to the other chain.
    pub(super) fn migrate(&mut self) -> Result<(), String> {
        let to = CHAINS[1 - self.current][0];
        timed(&format!("migration to {to}"), || migrate::command(&self.bench.place, to))?;
        self.current = 1 - self.current;
        Ok(())
    }

    /// Makes the other cluster of a chain active, by command.
    pub(super) fn switch(&self, chain: usize) -> Result<(), String> {
        let [_, to] = self.active_and_standby(chain)?;
        timed(&format!("switch to {to}"), || self.bench.switch(to))
    }

    /// Kills the active cluster of a chain, waits for the failover, and returns the name of the lost cluster.
    pub(super) fn kill_active(&mut self, chain: usize) -> Result<&'static str, String> {
        let [lost, standby] = self.active_and_standby(chain)?;
        let brokers: Vec<usize> = (0..self.options.brokers).collect();
        self.cluster(lost)?.kill(&brokers);
        let failed_over = |status: &Value| chains(status)[chain]["active"] == standby;
        timed(&format!("failover to {standby}"), || self.wait_status(failed_over)).map(|()| lost)
    }

    /// Starts a killed cluster, and waits until consumers are sent to it again.
    pub(super) fn restart(&mut self, name: &str) -> Result<(), String> {
        let brokers: Vec<usize> = (0..self.options.brokers).collect();
        timed(&format!("return of {name}"), || {
            let cluster = self.cluster(name)?;
            cluster.restart(&brokers)?;
            cluster.wait_ready()?;
            cluster.wait_in_sync(MIGRATED, LIMIT)?;
            self.wait_complete()
        })
    }

    /// The topic on all four clusters, read directly.
    pub(super) fn logs(&self) -> Result<Vec<ClusterLog>, String> {
        let read = |cluster| ClusterLog::read(&self.bench.kafka, cluster, MIGRATED);
        clusters(&self.bench, &self.standbys).into_iter().map(read).collect()
    }

    fn cluster(&mut self, name: &str) -> Result<&mut Cluster, String> {
        let mut all =
            [&mut self.bench.primary, &mut self.bench.secondary].into_iter().chain(&mut self.standbys);
        all.find(|cluster| cluster.name() == name).ok_or_else(|| format!("no cluster {name}"))
    }

    fn active_and_standby(&self, chain: usize) -> Result<[&'static str; 2], String> {
        let [first, second] = CHAINS[chain];
        // No cluster is active while one is taken in.
        wait_for(LIMIT, || match chains(&self.status()?)[chain]["active"].as_str() {
            Some(active) => Ok(if active == first { [first, second] } else { [second, first] }),
            None => Err(format!("chain {first} has no active cluster")),
        })
    }

    /// Waits until every cluster has quorum, and none is left out.
    fn wait_complete(&self) -> Result<(), String> {
        let is_complete = |chain: &Value| {
            chain["active"].is_string() && chain["one_log"]["left_out"].as_array().is_some_and(Vec::is_empty)
        };
        self.wait_status(|status| {
            (0..4_usize).all(|at| status["clusters"][at]["quorum"] == true)
                && chains(status).into_iter().all(is_complete)
        })
    }

    fn wait_status(&self, is_reached: impl Fn(&Value) -> bool) -> Result<(), String> {
        wait_for(LIMIT, || {
            let status = self.status()?;
            if is_reached(&status) {
                return Ok(());
            }
            sleep(LOOK);
            let brief =
                chains(&status).map(|chain| format!("active {}, {}", chain["active"], chain["one_log"]));
            Err(brief.join("; "))
        })
    }

    fn status(&self) -> Result<Value, String> {
        let place = &self.bench.place;
        let mut command = Command::new(&place.binary);
        command.args(["status", "--json", "--admin", &format!("127.0.0.1:{}", place.admin_port)]);
        let text = process::run("pointsman status", &mut command)?;
        serde_json::from_str(&text).map_err(|e| format!("status: {e}: {text:.200}"))
    }
}

/// Waits until each client has written or read on every partition since a moment.
pub(super) fn wait_progress(drivers: &[Driver], since: u64) -> Result<(), String> {
    drivers.iter().try_for_each(|driver| {
        driver.wait(LIMIT, |events| partitions_since(events, since).len() == PARTITIONS)
    })
}

/// Waits until each consumer has the records that were acknowledged since a moment.
pub(super) fn wait_consumed(
    consumers: &[Driver],
    produced: &[ClientHistory],
    since: u64,
) -> Result<(), String> {
    let has_all = |consumer: &Driver| match missing(&consumed(consumer), produced, since) {
        0 => Ok(()),
        count => Err(format!("consumer {} lacks {count} records", consumer.client())),
    };
    wait_for(LIMIT, || consumers.iter().try_for_each(has_all).inspect_err(|_| sleep(LOOK)))
}

/// What a consumer has seen so far.
pub(super) fn consumed(consumer: &Driver) -> ClientHistory {
    consumer.look(|events| ClientHistory::new(consumer.client(), &[], events))
}

fn clusters<'a>(bench: &'a Bench, standbys: &'a [Cluster; 2]) -> [&'a Cluster; 4] {
    [&bench.primary, &standbys[0], &bench.secondary, &standbys[1]]
}

/// The status of both chains.
fn chains(status: &Value) -> [&Value; 2] {
    let main = &status["virtual_clusters"][0];
    [main, &main["further_chains"][0]]
}

fn config(bench: &Bench, standbys: &[Cluster; 2]) -> String {
    // A busy machine must not count as an outage. Killed brokers refuse connections at once.
    let line = |cluster: &Cluster| {
        let (name, servers) = (cluster.name(), cluster.bootstrap().replace(',', ", "));
        format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }}\n")
    };
    let listed = clusters(bench, standbys).map(line).concat();
    let (admin, ports) = (bench.place.admin_port, &bench.place.ports);
    let (first, last) = (ports[0], ports[ports.len() - 1]);
    let [home, other] = CHAINS.map(|chain| chain.join(", "));
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}
state: {{ file: pointsman-state.json }}
clusters:
{listed}virtual_clusters:
  main:
    listen: 127.0.0.1:{first}-{last}
    chain: [{home}]
    routes: [{{ topics: 'other-*', chain: [{other}] }}]
    positions: one_log
    failover: {{ failback: manual, hold: 1s }}
"
    )
}

/// Takes a step, and prints how long it took.
fn timed(step: &str, take: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    let begun = Instant::now();
    take().map_err(|why| format!("{step}: {why}"))?;
    eprintln!("{step}: {} ms", begun.elapsed().as_millis());
    Ok(())
}
