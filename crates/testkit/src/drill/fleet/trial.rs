//! Trials: one kind of fault, caused under a running load, and what the fleet did about it.

use super::{Fleet, INSTANCES, fault, leader, replace_leader, until_serving};
use crate::{
    cache, debian,
    etcd::Etcd,
    fleet::{self, Environment, Instance, host},
    kafka::free_ports,
    pointsman::Place,
};
use serde::Serialize;
use serde_json::Value;
use std::{
    fs,
    net::{SocketAddr, TcpStream},
    sync::{
        PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread::{self, sleep},
    time::Duration,
};

/// The longest time from the beginning of a switch to its fault, in milliseconds.
const FAULT_WITHIN: usize = 50;
/// How long a fleet is watched after a fault: longer than it waits before it decides again.
const WATCH: Duration = Duration::from_secs(5);
/// The pause between two attempts to connect during takeovers.
const CONNECT_PAUSE: Duration = Duration::from_millis(3);
/// How often the leader is restarted at most, until the instance without brokers leads.
const ELECTIONS: usize = 8;
/// The offset of each instance's clock in seconds, in the notation of libfaketime.
const OFFSETS: [&str; INSTANCES as usize] = ["+5", "-5", "+0"];

/// The first six happen during each switch, the others once and without a switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trial {
    /// kill -9 of the leader.
    Leader,
    /// kill -9 of an etcd member.
    Member,
    /// kill -9 of all of etcd.
    Etcd,
    /// SIGSTOP of an instance.
    Stop,
    /// The clocks have their [`OFFSETS`], and SIGTERM passes the lead from one to another.
    Clock,
    /// kill -9 of an instance that has dealt slots. It stays away for long.
    Dealt,
    /// All of etcd is gone for long.
    Outage,
    /// An instance reaches the standby, but no broker of the active cluster.
    Blind,
    /// Each instance is replaced with `run --takeover`.
    Takeover,
}

impl Trial {
    pub(super) fn has_switches(self) -> bool {
        !matches!(self, Self::Outage | Self::Blind | Self::Takeover)
    }
}

/// What a trial has measured on the fleet itself.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Findings {
    /// Faults that came before the command of their switch had ended.
    pub early_faults: usize,
    /// For each killed leader: milliseconds until another one had stored a state.
    pub deciding_ms: Vec<u64>,
    /// Switches during a trial that commands none.
    pub unasked_switches: u64,
    /// Whether the instance without brokers was the leader.
    pub blind_led: bool,
    /// Attempts to connect during takeovers.
    pub connections: usize,
    /// Those that failed.
    pub refused: usize,
}

impl Fleet {
    pub(in crate::drill) fn has_faults_at_switches(&self) -> bool {
        self.setup.trial.is_some_and(Trial::has_switches)
    }

    /// Switches while the trial's fault happens, and repairs that. `then` runs as soon as the switch has ended, also if the fault lasts.
    pub(in crate::drill) fn switch_under_fault<T>(
        &mut self,
        place: &Place,
        to: &str,
        then: impl FnOnce() -> Result<T, String>,
    ) -> Result<T, String> {
        let (trial, outage) = (self.setup.trial.ok_or("no trial")?, self.setup.outage);
        let (instances, etcd) = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        let leading = leader(instances)?;
        let hits_leader = matches!(trial, Trial::Leader | Trial::Clock);
        let one = if hits_leader { leading } else { self.rng.below(instances.len()) };
        let mut admins: Vec<SocketAddr> = instances.iter().map(|instance| instance.admin).collect();
        admins.remove(one);
        let (delay, has_ended) = (self.rng.ms(0, FAULT_WITHIN), AtomicBool::new(false));
        let (switched, struck) = thread::scope(|scope| {
            let striking = scope.spawn(|| {
                instances[leading].until(|status| has_begun(&status["virtual_clusters"][0], to))?;
                sleep(delay);
                let is_early = !has_ended.load(SeqCst);
                strike(trial, one, outage, instances, etcd).map(|deciding| (is_early, deciding))
            });
            let switched = fleet::switch(&place.binary, &admins, to);
            has_ended.store(true, SeqCst);
            (switched.and_then(|()| then()), striking.join())
        });
        let value = switched?;
        let (is_early, deciding) = struck.map_err(|_| "a fault has panicked")??;
        self.findings.early_faults += usize::from(is_early);
        let deciding_ms = deciding.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        self.findings.deciding_ms.extend(deciding_ms);
        Ok(value)
    }

    /// Runs a trial that has no switches, and returns the findings of any trial. `primary`: the bootstrap servers of that cluster.
    pub(in crate::drill) fn conclude(&mut self, place: &Place, primary: &str) -> Result<Findings, String> {
        let Some(trial) = self.setup.trial.filter(|trial| !trial.has_switches()) else {
            return Ok(self.findings.clone());
        };
        let (instances, etcd) = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        let (before, outage) = (switches(instances)?, self.setup.outage);
        let findings = match trial {
            Trial::Blind => blind(instances, primary, outage)?,
            Trial::Takeover => take_over(instances, place.ports[0])?,
            _ => fault("etcd", 0, outage, instances, etcd).map(|_| Findings::default())?,
        };
        sleep(WATCH);
        Ok(Findings { unasked_switches: switches(instances)?.abs_diff(before), ..findings })
    }
}

fn has_begun(chain: &Value, to: &str) -> bool {
    chain["switching_to"].is_string() || chain["active"].as_str().is_none_or(|active| active == to)
}

/// Causes a fault and repairs it. Returns how long no leader decided, if the leader was killed.
fn strike(
    trial: Trial,
    one: usize,
    outage: Duration,
    instances: &mut [Instance],
    etcd: &mut [Etcd],
) -> Result<Option<Duration>, String> {
    let kind = match trial {
        Trial::Leader => {
            let deciding = replace_leader(instances, one)?;
            return until_serving(instances).map(|()| Some(deciding));
        }
        Trial::Member => {
            etcd[one].kill();
            sleep(outage);
            "member"
        }
        Trial::Dealt => {
            instances[one].process.kill();
            sleep(outage);
            instances[one].restart()?;
            return until_serving(instances).map(|()| None);
        }
        Trial::Stop => "stop",
        Trial::Clock => "term",
        _ => "etcd",
    };
    fault(kind, one, outage, instances, etcd).map(|_| None)
}

/// The most switches that an instance knows.
fn switches(instances: &[Instance]) -> Result<u64, String> {
    instances.iter().try_fold(0, |most: u64, instance| {
        let total = instance.until_serving()?["virtual_clusters"][0]["switches_total"].as_u64();
        Ok(most.max(total.ok_or("the status has no switches_total")?))
    })
}

fn restart(instances: &mut [Instance], one: usize) -> Result<(), String> {
    instances[one].process.terminate();
    instances[one].restart()?;
    until_serving(instances)
}

/// Gives the first instance a closed port in place of the primary's brokers, and tries to make it the leader.
fn blind(instances: &mut [Instance], primary: &str, lasting: Duration) -> Result<Findings, String> {
    let config = instances[0].config.clone();
    let good = fs::read_to_string(&config).map_err(|e| format!("{}: {e}", config.display()))?;
    let closed = format!("127.0.0.1:{}", free_ports(1)?[0]);
    cache::write(&config, &good.replace(&primary.replace(',', ", "), &closed))?;
    restart(instances, 0)?;
    for _ in 0..ELECTIONS {
        match leader(instances)? {
            0 => break,
            other => restart(instances, other)?,
        }
    }
    instances[1].until(|status| {
        let votes = &status["fleet"]["instances"][0]["clusters"];
        votes["primary"] == "lost" && votes["secondary"] == "quorum"
    })?;
    let blind_led = instances[0].leads();
    sleep(lasting);
    cache::write(&config, &good)?;
    restart(instances, 0).map(|()| Findings { blind_led, ..Findings::default() })
}

/// Replaces each instance, and connects to all of them meanwhile. The load balancer would hide a refusal, so it is not used.
fn take_over(instances: &mut [Instance], port: u16) -> Result<Findings, String> {
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let connecting = scope.spawn(|| {
            let mut findings = Findings::default();
            for number in (0..INSTANCES).cycle().take_while(|_| !has_ended.load(SeqCst)) {
                findings.connections += 1;
                findings.refused += usize::from(TcpStream::connect((host(number), port)).is_err());
                sleep(CONNECT_PAUSE);
            }
            findings
        });
        let replaced = (0..instances.len()).try_for_each(|one| {
            instances[one].take_over()?;
            until_serving(instances).map(|()| sleep(WATCH))
        });
        has_ended.store(true, SeqCst);
        replaced.and(connecting.join().map_err(|_| "the connecting thread has panicked".to_owned()))
    })
}

/// The environment in which the instance with this number has a wrong time of day.
pub(super) fn wrong_clock(number: u8) -> Result<Environment, String> {
    let places = debian::libraries(&debian::unpack("libfaketime")?);
    let mut libraries = places.iter().map(|dir| dir.join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|file| file.is_file()).ok_or("the package libfaketime has no library")?;
    Ok(vec![
        ("LD_PRELOAD", library.into()),
        ("FAKETIME", OFFSETS[usize::from(number)].into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ])
}

/// A static binary ignores `LD_PRELOAD`, and would pass the trial with a correct clock.
pub(super) fn check_wrong_clock(instance: &Instance) -> Result<(), String> {
    let maps = fs::read_to_string(format!("/proc/{}/maps", instance.process.id())).unwrap_or_default();
    if maps.contains("libfaketime") { Ok(()) } else { Err("the binary has not loaded libfaketime".into()) }
}
