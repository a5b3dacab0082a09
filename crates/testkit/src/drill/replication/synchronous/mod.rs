//! The drill of `replication: synchronous`. All checks share two clusters, which take turns at being destroyed.

mod load;

use std::time::{Duration, Instant};

use super::Report;
use super::jobs::Writing;
use super::options::{Deployment, choose};
use super::restore::{INPUT, OUTPUT, start_tally, values};
use super::stage::{NAMES, SYNCHRONOUS, Stage};
use crate::clients::ClientKind::{self, Aiokafka, Franz, Java, KafkaPython, Kafkajs, Librdkafka, Sarama};
use crate::drill::options::{clients, number};
use crate::drill::outputs;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::Trial;
use crate::judge::promises::{Event, Mode};
use crate::kafka::{ClusterSpec, Release};
use load::Load;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill synchronous [options]
  --checks A,B          default all but control
                          loss      the active cluster is killed under load and its data deleted, 50 times
                          instance  the same 5 times, and an instance of Pointsman is killed with it
                          standby   the standby is paused, killed and flapping, twice
                          streams   Streams with exactly_once_v2 over 10 losses
                          control   for comparison: clients bypass Pointsman, and one broker is killed and restarted
  --rounds N            of each check, instead of those numbers
  --clients A,B         default java,librdkafka,franz,sarama,kafka-python,aiokafka,kafkajs
  --journal true|false  copy.journal, default true
  --brokers 1|3         in each cluster, default 1
  --fleet               three instances with peer_listen on etcd, behind a load balancer
  --patience SECONDS    how long a step may take, default 120
  --binary PATH         the Pointsman to test, default: build it";

/// Each with its number of rounds.
const CHECKS: [(&str, (Check, usize)); 5] = [
    ("loss", (Check::Loss, 50)),
    ("instance", (Check::Instance, 5)),
    ("standby", (Check::Standby, 2)),
    ("streams", (Check::Streams, 10)),
    ("control", (Check::Control, 1)),
];
/// Pauses of a flapping standby: short ones, and one about as long as `copy.synchronous.timeout`.
const FLAPS_MS: [u64; 4] = [300, 1_500, 5_500, 700];
/// Before two of three losses the standby stands still for two records of each producer. So each has a batch that is not acknowledged.
const STALL: Duration = Duration::from_millis(2_000 / load::RATE as u64);
/// A broker starts in each round. These spare it the verifier and the full collections of a growing heap.
const QUICK_START: [&str; 5] = [
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    "-Xms256m",
    "-Xmn128m",
    "-XX:MetaspaceSize=128m",
];

/// The options of the drill. [`USAGE`] explains them.
#[derive(Debug)]
pub struct Options {
    checks: Vec<(Check, usize)>,
    libraries: Vec<ClientKind>,
    deployment: Deployment,
    has_journal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    Loss,
    Instance,
    Standby,
    Streams,
    Control,
}

struct Play<'a> {
    stage: &'a mut Stage,
    active: usize,
    /// Those of the current check.
    events: Trial,
}

impl Options {
    /// Reads the arguments after `drill synchronous`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let (mut checks, mut rounds) = (CHECKS.map(|(_, check)| check).to_vec(), None);
        checks.retain(|(check, _)| *check != Check::Control);
        let mut libraries = vec![Java, Librdkafka, Franz, Sarama, KafkaPython, Aiokafka, Kafkajs];
        let mut has_journal = true;
        let deployment = Deployment::parse(args, |name, value| {
            match name {
                "--checks" => checks = choose(name, value?, &CHECKS)?,
                "--rounds" => rounds = Some(number(name, value?)?),
                "--journal" => {
                    has_journal = value?.parse().map_err(|_| "--journal: expected true or false")?;
                }
                "--clients" => libraries = clients(value?)?,
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
            Ok(())
        })?;
        checks.iter_mut().for_each(|(_, usual)| *usual = rounds.unwrap_or(*usual));
        if deployment.brokers == 1 && checks.iter().any(|(check, _)| *check == Check::Control) {
            return Err("the check control needs --brokers 3".into());
        }
        Ok(Self { checks, libraries, deployment, has_journal })
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    options.libraries.iter().try_for_each(|library| crate::clients::install(*library).map(drop))?;
    let mut report = Report::default();
    let quick = |spec: &mut ClusterSpec| spec.jvm_args.extend(QUICK_START.map(str::to_owned));
    report.add(Stage::start(&options.deployment, Release::Current, quick), |stage, figures| {
        let journal = if options.has_journal { "" } else { ", copy: { journal: false }" };
        stage.start_pointsman(&format!("{SYNCHRONOUS}{journal}"))?;
        let mut play = Play { stage, active: 0, events: Trial::new(Mode::Synchronous) };
        for &(check, rounds) in &options.checks {
            play.events.topic.incidents.clear();
            figures.extend(match check {
                Check::Streams => play.streams(rounds)?,
                _ => play.under_load(check, rounds, &options.libraries)?,
            });
        }
        Ok(())
    });
    report.finish()
}

impl Play<'_> {
    fn under_load(
        &mut self,
        check: Check,
        rounds: usize,
        libraries: &[ClientKind],
    ) -> Result<Vec<Figure>, String> {
        let bootstrap = match check {
            Check::Control => self.stage.clusters[self.active].bootstrap(),
            _ => self.stage.bootstrap(),
        };
        let mut load = Load::start(
            self.stage,
            (self.active, &bootstrap),
            &format!("{check:?}").to_lowercase(),
            libraries,
        )?;
        for round in 0..rounds {
            self.stage.wait_protected(true)?;
            load.note_commits(self.stage, &self.events)?;
            load.wait_progress(self.stage)?;
            let begun = self.events.now();
            match check {
                Check::Standby => {
                    self.disturb_standby(&load)?;
                    self.events.note(Event::Standby, begun);
                }
                Check::Control => {
                    self.stage.clusters[self.active].restart(&[0])?;
                    self.stage.clusters[self.active].wait_ready()?;
                    load.wait_progress(self.stage)?;
                    self.events.note(Event::Connections, begun);
                }
                _ => self.destroy(round, check == Check::Instance, |stage| load.wait_progress(stage))?,
            }
        }
        load.wait_progress(self.stage)?;
        load.judge(self.stage, &self.events)
    }

    /// The empty cluster starts while the clients recover. The failover lasts until they have: a busy machine stretches that.
    fn destroy(
        &mut self,
        round: usize,
        kills_instance: bool,
        recover: impl Fn(&Stage) -> Result<(), String>,
    ) -> Result<(), String> {
        let (stage, lost) = (&mut *self.stage, self.active);
        stage.wait_protected(true)?;
        let (brokers, instance, begun) = (stage.brokers(), round % stage.instances.len(), Instant::now());
        if round % 3 < 2 {
            stage.clusters[1 - lost].pause(&brokers);
            std::thread::sleep(STALL);
        }
        let killed = self.events.now();
        if kills_instance {
            stage.instances[instance].process.begin_kill();
        }
        stage.clusters[lost].kill(&brokers);
        stage.clusters[1 - lost].resume(&brokers);
        if kills_instance {
            stage.instances[instance].process.kill();
            stage.instances[instance].restart()?;
        }
        self.active = 1 - lost;
        stage.wait_active(self.active)?;
        let served = begun.elapsed();
        let replaced = self.events.now();
        stage.clusters[lost].replace()?;
        recover(stage)?;
        self.events.note_failover(killed);
        if kills_instance {
            let has_peers = stage.instances.len() > 1;
            self.events.note(if has_peers { Event::Instance } else { Event::LoneInstance }, killed);
        }
        stage.clusters[lost].wait_ready()?;
        let started = begun.elapsed();
        stage.wait_protected(true)?;
        self.events.note_return(replaced, false);
        eprintln!(
            "round {}: the {} is destroyed; failover after {served:.1?}, replaced after {started:.1?}, in sync after {:.1?}",
            round + 1,
            NAMES[lost],
            begun.elapsed()
        );
        Ok(())
    }

    fn disturb_standby(&mut self, load: &Load) -> Result<(), String> {
        let (standby, brokers) = (1 - self.active, self.stage.brokers());
        let settle = |stage: &Stage, is_protected| {
            stage.wait_protected(is_protected).and_then(|()| load.wait_progress(stage))
        };
        eprintln!("the standby is paused, flaps and is killed");
        self.stage.clusters[standby].pause(&brokers);
        settle(self.stage, false)?;
        self.stage.clusters[standby].resume(&brokers);
        settle(self.stage, true)?;
        for ms in FLAPS_MS {
            self.stage.clusters[standby].pause(&brokers);
            std::thread::sleep(Duration::from_millis(ms));
            self.stage.clusters[standby].resume(&brokers);
            load.wait_progress(self.stage)?;
        }
        self.stage.wait_protected(true)?;
        self.stage.clusters[standby].kill(&brokers);
        settle(self.stage, false)?;
        self.stage.clusters[standby].restart(&brokers)?;
        settle(self.stage, true)
    }

    fn streams(&mut self, rounds: usize) -> Result<Vec<Figure>, String> {
        [INPUT, OUTPUT]
            .into_iter()
            .try_for_each(|topic| self.stage.create_topic(self.active, topic, 2, &[]))?;
        let bootstrap = self.stage.bootstrap();
        let tally = start_tally(&bootstrap)?;
        let writer = self.stage.jobs.begin_writer(
            &bootstrap,
            INPUT,
            Writing { pause_ms: 100, ..Writing::plain(u32::MAX) },
            "lz4",
        )?;
        let with_log = |why| format!("Streams: {why}\n{}", tally.log_tail(10));
        for round in 0..rounds {
            self.stage.wait_protected(true)?;
            let further = self.stage.end(self.active, OUTPUT)? + 100;
            self.stage.wait_end(self.active, OUTPUT, further).map_err(with_log)?;
            self.destroy(round, false, |_| Ok(()))?;
        }
        let stage = &*self.stage;
        stage.jobs.stop(&writer)?;
        let inputs =
            Vec::from_iter(stage.jobs.written(&[writer])?.into_iter().filter_map(|record| record.value));
        // The verdict names what stays missing.
        let _ = stage.poll(|| outputs::check_processed(&inputs, &values(stage, OUTPUT)?));
        let (events, mut trial) = (tally.finish(stage.patience), self.events.clone());
        trial.add_input(&inputs);
        let mut figures = outputs::of_tally(trial, &values(stage, OUTPUT)?, &events).figures("streams", "");
        figures.push(Figure::without_goal("streams: inputs", "", &inputs.len().to_string()));
        Ok(figures)
    }
}
