//! One switch: a Pointsman, a producer, and a group of each library.

use std::collections::HashMap;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::options::Plan;
use super::replicator::Replicator;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode};
use crate::drill::bench::{Bench, now_ns};
use crate::drill::clients::partitions_since;
use crate::drill::trial::{Trial, is_idempotent};
use crate::history::{ClientHistory, of_events};
use crate::judge::{self, promises};
use crate::kafka::free_ports;
use crate::log::ClusterLog;
use crate::pointsman::{Place, Pointsman};
use crate::process::wait_for;

pub(super) const PARTITIONS: u32 = 3;
/// Records per second.
pub(super) const RATE: u32 = 50;
const READY_LIMIT: Duration = Duration::from_secs(120);
/// For each step after the switch. What has not happened by then is a missed goal.
const RESUME_LIMIT: Duration = Duration::from_secs(30);
const CLOSE_LIMIT: Duration = Duration::from_secs(10);
/// Time between two looks that start a process or ask a cluster.
const LOOK: Duration = Duration::from_millis(400);
/// Pointsman counts every second.
const COUNTED: Duration = Duration::from_millis(1500);

pub(super) struct Round {
    pub(super) plan: Plan,
    place: Place,
    pointsman: Pointsman,
    producer: Driver,
    /// The client id of each is the name of its group.
    consumers: Vec<Driver>,
    /// When every partition had a copy, in milliseconds of Unix time.
    copied_at: u64,
    floors: HashMap<(String, u32), u64>,
    is_idempotent: bool,
    trial: Trial,
}

/// What is left of a round.
pub(super) struct Outcome {
    pub(super) plan: Plan,
    pub(super) producer: ClientHistory,
    pub(super) consumers: Vec<ClientHistory>,
    pub(super) secondary: ClusterLog,
    pub(super) trial: Trial,
    /// The synced offset or the checkpoint of each group and partition shortly before the switch.
    pub(super) floors: HashMap<(String, u32), u64>,
    /// Of the virtual cluster.
    pub(super) status: Value,
}

impl Round {
    pub(super) fn start(bench: &Bench, plan: Plan) -> Result<Self, String> {
        let (topic, binary) = (plan.topic(), bench.place.binary.clone());
        let dir = bench.place.dir.join(&topic);
        std::fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let place = Place { binary, ports: free_ports(2)?, admin_port: free_ports(1)?[0], dir };
        let trial = Trial::new(promises::Mode::MirrorMaker);
        let pointsman = Pointsman::start_with(&place, &config(bench, &place, plan), "proxy.log")?;
        let start = |kind: ClientKind, mode: Mode, client: &str| {
            let mut spec = DriverSpec::new(mode, client, &place.bootstrap(), &topic);
            (spec.partitions, spec.rate, spec.group) = (PARTITIONS, RATE, client.to_owned());
            Driver::start(&bench.programs[&kind], &spec)
        };
        let kinds = || bench.programs.keys().copied();
        let lightest = kinds().min_by_key(|kind| *kind != ClientKind::Franz).ok_or("no client")?;
        let producer = start(lightest, Mode::Produce, &topic)?;
        let consumers = kinds().map(|kind| start(kind, Mode::Consume, &format!("{topic}-{}", kind.name())));
        let consumers = consumers.collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            plan,
            place,
            pointsman,
            producer,
            consumers,
            copied_at: 0,
            floors: HashMap::new(),
            is_idempotent: is_idempotent(lightest),
            trial,
        })
    }

    pub(super) fn wait_steady(&self) -> Result<(), String> {
        let all = |events: &[Event]| partitions_since(events, 0).len() == PARTITIONS as usize;
        let mut drivers = std::iter::once(&self.producer).chain(&self.consumers);
        drivers
            .try_for_each(|driver| driver.wait(READY_LIMIT, all))
            .map_err(|e| self.failed("no steady state", &e))
    }

    /// Waits until each partition has a copy.
    pub(super) fn wait_replicated(
        &mut self,
        bench: &Bench,
        replicator: &mut Replicator,
    ) -> Result<(), String> {
        replicator.check()?;
        look(READY_LIMIT, || {
            let ends = bench.kafka.admin()?.end_offsets(&bench.secondary.bootstrap(), &self.plan.topic())?;
            if ends.contains(&0) { Err(format!("the secondary's logs end at {ends:?}")) } else { Ok(()) }
        })
        .map_err(|e| self.failed("nothing is copied", &e))?;
        self.copied_at = now_ns() / 1_000_000;
        Ok(())
    }

    /// Waits until Pointsman has measured these copies, and reads checkpoints.
    pub(super) fn wait_measured(&self) -> Result<(), String> {
        look(READY_LIMIT, || {
            let logs = &self.status()?["one_log"];
            let is_measured = logs["uncopied"][0]["at_ms"].as_u64() > Some(self.copied_at + 500);
            let reads = logs["checkpoints"][0]["positions"].as_u64() > Some(0)
                && logs["checkpoints"][0]["error"].is_null();
            if is_measured && reads { Ok(()) } else { Err(logs.to_string()) }
        })
        .map_err(|e| self.failed("Pointsman has no lag or no checkpoints", &e))
    }

    /// Waits until each group has an offset above 0 for each partition on the secondary, and notes them.
    pub(super) fn note_offsets(&mut self, bench: &Bench, replicator: &mut Replicator) -> Result<(), String> {
        replicator.check()?;
        let floors = look(READY_LIMIT, || {
            let (checkpoints, mut floors) = (replicator.checkpoints(), HashMap::new());
            for group in self.consumers.iter().map(Driver::client) {
                let synced = bench.kafka.admin()?.committed(
                    &bench.secondary.bootstrap(),
                    &self.plan.topic(),
                    group,
                )?;
                if !self.plan.is_synced() && !synced.is_empty() {
                    return Err(format!("{group} has commits although none are synced: {synced:?}"));
                }
                for partition in 0..PARTITIONS {
                    let pair = (group.to_owned(), partition);
                    let newest = checkpoints.get(&pair).and_then(|all| all.last()).copied();
                    let floor = if self.plan.is_synced() {
                        newest.and(synced.get(&partition).copied())
                    } else {
                        newest
                    };
                    let missing =
                        || format!("{pair:?} has the checkpoint {newest:?} and the commits {synced:?}");
                    let floor = floor.filter(|offset| *offset > 0).ok_or_else(missing)?;
                    floors.insert(pair, floor);
                }
            }
            Ok(floors)
        });
        self.floors = floors.map_err(|e| self.failed("MirrorMaker has not translated all commits", &e))?;
        Ok(())
    }

    pub(super) fn switch(&mut self) -> Result<(), String> {
        let begun = self.trial.now();
        let switched = self.place.run_switch("secondary", &["--virtual-cluster", &self.plan.topic()]);
        self.trial.note(promises::Event::Switch, begun);
        switched.map_err(|e| self.failed("the planned switch has failed", &e))
    }

    /// Lets the clients continue on the secondary, stops the producer, and lets the consumers read to the end. `killed`: when the primary was.
    pub(super) fn finish(mut self, bench: &Bench, killed: u64) -> Result<Outcome, String> {
        look(RESUME_LIMIT, || {
            let active = &self.status()?["active"];
            if *active == "secondary" { Ok(()) } else { Err(format!("{active} is active")) }
        })
        .map_err(|e| self.failed("no switch", &e))?;
        if self.plan.is_failover {
            self.trial.note_failover(self.trial.clock.at(killed));
        }
        let switched_at = now_ns();
        let continues = |events: &[Event]| partitions_since(events, switched_at).len() == PARTITIONS as usize;
        self.producer
            .wait(RESUME_LIMIT, continues)
            .map_err(|e| self.failed("the producer stands still", &e))?;
        // A consumer that stands still is a result, which the table names.
        let _ = wait_for(RESUME_LIMIT, || {
            self.consumers.iter().try_for_each(|driver| driver.wait(LOOK, continues))
        });
        let Self {
            plan, place, pointsman, producer, mut consumers, floors, is_idempotent, mut trial, ..
        } = self;
        let topic = plan.topic();
        let produced = producer.finish(CLOSE_LIMIT);
        trial.add_producer(&topic, is_idempotent, &produced);
        let producer = of_events(&topic, &produced, &[]);
        let last = |partition: u32| {
            producer.acks.iter().rfind(|ack| ack.partition == partition).map(|ack| &ack.value)
        };
        let last: Vec<&String> = (0..PARTITIONS).filter_map(last).collect();
        let has_all = |events: &[Event]| {
            last.iter().all(|value| {
                events.iter().rev().any(|event| matches!(event, Event::Rec { v, .. } if v == *value))
            })
        };
        let _ = wait_for(RESUME_LIMIT, || consumers.iter().try_for_each(|driver| driver.wait(LOOK, has_all)));
        sleep(COUNTED);
        let status = status(&place)?;
        consumers.iter_mut().for_each(Driver::stop);
        let history = |driver: Driver| {
            let (group, events) = (driver.client().to_owned(), driver.finish(CLOSE_LIMIT));
            trial.add_group(&group, &events);
            of_events(&group, &[], &events)
        };
        let consumers = consumers.into_iter().map(history).collect();
        drop(pointsman);
        let secondary = ClusterLog::read(&bench.kafka, &bench.secondary, &topic)?;
        note_secondary(&mut trial, &secondary);
        Ok(Outcome { plan, producer, consumers, secondary, trial, floors, status })
    }

    fn status(&self) -> Result<Value, String> {
        status(&self.place)
    }

    fn failed(&self, what: &str, why: &str) -> String {
        eprintln!("last lines of {}/proxy.log:\n{}", self.place.dir.display(), self.pointsman.log_tail(15));
        format!("{}: {what}: {why}", self.plan.topic())
    }
}

/// Groups are owed each record of the secondary, also one whose acknowledgement never came.
fn note_secondary(trial: &mut Trial, log: &ClusterLog) {
    trial.note_last_cluster(log);
    let writes = trial.topic.writers.iter_mut().flat_map(|writer| &mut writer.writes);
    for write in writes.filter(|write| write.outcome == judge::Outcome::Unknown && log.copies(&write.id) > 0)
    {
        write.outcome = judge::Outcome::Acknowledged(trial.clock.now());
    }
}

/// The primary has the name of its alias, by which Pointsman chooses among the two topics of checkpoints. Probes outlast a busy machine.
fn config(bench: &Bench, place: &Place, plan: Plan) -> String {
    let (name, alias, admin) = (plan.topic(), plan.alias(), place.admin_port);
    let (primary, secondary) = (bench.primary.bootstrap(), bench.secondary.bootstrap());
    let (first, last) = (place.ports[0], place.ports[1]);
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}
state: {{ file: pointsman-state.json }}
clusters:
  {alias}: {{ bootstrap_servers: [{primary}], health: {{ timeout: 20s }} }}
  secondary: {{ bootstrap_servers: [{secondary}], health: {{ timeout: 20s }} }}
virtual_clusters:
  {name}:
    listen: 127.0.0.1:{first}-{last}
    advertise: 127.0.0.1
    chain: [{alias}, secondary]
    replication: mirrormaker2
    failover: {{ catch_up: 10s }}
"
    )
}

fn status(place: &Place) -> Result<Value, String> {
    let admin = format!("127.0.0.1:{}", place.admin_port);
    let output = Command::new(&place.binary).args(["status", "--json", "--admin", &admin]).output();
    let output = output.map_err(|e| format!("{}: {e}", place.binary.display()))?;
    let status = serde_json::from_slice::<Value>(&output.stdout);
    let status =
        status.map_err(|e| format!("pointsman status: {e}: {}", String::from_utf8_lossy(&output.stderr)))?;
    Ok(status["virtual_clusters"][0].clone())
}

fn look<T>(limit: Duration, mut check: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    wait_for(limit, || check().inspect_err(|_| sleep(LOOK)))
}
