//! The other drills through a fleet of three instances on an etcd of three members, while parts of both fail.
//!
//! Without the name of a drill, all goals of a fleet are measured in parts, and printed as one table.

mod goals;
mod parts;
mod trial;

pub use parts::Plan;
pub use trial::Findings;

use super::{
    Options,
    options::{number, seconds},
    pingpong, transactions,
};
use crate::{
    clients::ClientKind,
    etcd::Etcd,
    fleet::{self, Balancer, Instance, host},
    pointsman::{Place, Spec, config_text},
    process::wait_for,
    rng::Rng,
    tools,
};
use std::{
    cell::Cell,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle, sleep},
    time::{Duration, Instant},
};
use trial::Trial;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill fleet [--parts a,b] [--quick] [--binary FILE]
  measures every goal of a fleet, and prints one table; each part adds its rows when it ends
  --parts a,b           only these. One after the other: switch, one-log, mirror, leader, failover. Then side by side: outage, stop,
                        clock, dealt, etcd, member, takeover, blind, simulation
  --quick               fewer and shorter runs
cargo xtask drill fleet [pingpong | failover | transactions] [options]
  runs that drill, with other options by default pingpong, through 3 instances on an etcd of 3 members
  --dealt               slots are dealt to the instances; default: a load balancer spreads connections
  --faults              meanwhile, in turn: kill -9 of the leader, of an etcd member and of all of etcd, SIGSTOP, SIGTERM and
                        takeover of an instance
  --only FAULT          only one of these: leader, member, etcd, stop, term or takeover
  --times N             so many faults; default: until the last switch
  --outage SECONDS      how long etcd is gone or an instance is stopped, default 5
  --kill-instance       with failover: kill -9 of an instance together with the brokers
  and the options of that drill";

const INSTANCES: u8 = 3;
/// How long etcd is gone, or an instance is stopped: longer than a lease.
const OUTAGE: Duration = Duration::from_secs(5);
const LIMIT: Duration = Duration::from_secs(120);
const FAULTS: [&str; 6] = ["leader", "member", "etcd", "stop", "term", "takeover"];

/// The fleet of a drill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    dealt: bool,
    /// They are caused in turn.
    faults: &'static [&'static str],
    times: Option<usize>,
    outage: Duration,
    kills_instance: bool,
    /// The seed of the pauses between faults.
    seed: u64,
    /// The part of the table that it belongs to, and the directory of its files; empty: none.
    pub(super) part: &'static str,
    trial: Option<Trial>,
    /// Whether probes outlast a busy machine.
    patient: bool,
}

impl Setup {
    /// Takes its options out of the arguments.
    fn take(args: &mut Vec<String>) -> Result<Self, String> {
        let (mut setup, mut words) =
            (Self { outage: OUTAGE, seed: 1, ..Self::default() }, std::mem::take(args).into_iter());
        while let Some(name) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--dealt" => setup.dealt = true,
                "--faults" => setup.faults = &FAULTS,
                "--only" => {
                    let word = value()?;
                    let found = FAULTS.chunks(1).find(|fault| fault[0] == word);
                    setup.faults = found.ok_or_else(|| format!("unknown fault {word}\n{USAGE}"))?;
                }
                "--times" => setup.times = Some(number(&name, &value()?)?),
                "--outage" => setup.outage = seconds(&name, &value()?)?,
                "--kill-instance" => setup.kills_instance = true,
                _ => args.push(name),
            }
        }
        Ok(setup)
    }

    /// Whether instances or etcd fail during the drill.
    pub(super) fn has_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    /// What a fleet promises beyond the verdict of the drill: no send or poll fails, and without faults no record is written twice.
    pub(super) fn verdict(&self, summary: &pingpong::Summary) -> Result<(), String> {
        let producers = || summary.producers.iter().map(|producer| &producer.sequence);
        let twice: usize = producers().filter(|_| self.faults.is_empty()).map(|p| p.again_later).sum();
        // franz-go reports each move of a position as an error, also behind a single instance. The table shows them.
        let consumers = summary.consumers.iter().filter(|c| c.client != ClientKind::Franz.name());
        let errors: usize = producers().map(|p| p.app_errors).chain(consumers.map(|c| c.app_errors)).sum();
        match (twice, errors) {
            (0, 0) => Ok(()),
            _ => Err(format!("{twice} records on both clusters, {errors} application errors")),
        }
    }
}

/// A drill with its options.
#[derive(Debug)]
pub enum Drill {
    /// All goals of a fleet.
    Table(Plan),
    /// Switches under idempotent producers.
    Pingpong(pingpong::Options),
    /// The primary loses its quorum.
    Failover(Options),
    /// Switches under transactional producers.
    Transactions(pingpong::Options),
}

impl Drill {
    /// Reads the arguments after `drill fleet`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        if Plan::is_meant(args) {
            return Plan::parse(args).map(Self::Table);
        }
        let mut rest = args.to_vec();
        let setup = Setup::take(&mut rest)?;
        let fleet = Some(setup);
        let is_named = rest.first().is_some_and(|word| !word.starts_with('-'));
        Ok(match is_named.then(|| rest.remove(0)).as_deref() {
            None | Some("pingpong") => {
                let options = pingpong::Options::parse(&rest)?;
                Self::Pingpong(pingpong::Options {
                    fleet: Some(Setup { seed: options.seed, ..setup }),
                    ..options
                })
            }
            Some("failover") => Self::Failover(Options { fleet, ..Options::parse(&rest)? }),
            Some("transactions") => {
                Self::Transactions(pingpong::Options { fleet, ..transactions::options(&rest)? })
            }
            Some(other) => return Err(format!("unknown drill {other}\n{USAGE}")),
        })
    }

    /// Runs it. An error says which promises did not hold.
    pub fn run(&self) -> Result<(), String> {
        match self {
            Self::Table(plan) => plan.run(),
            Self::Pingpong(options) => pingpong::run(options),
            Self::Failover(options) => super::failover(options).map(drop),
            Self::Transactions(options) => transactions::run(options).map(drop),
        }
    }
}

/// Makes a cluster active. `turn` chooses the instance that is asked first.
pub(super) fn switch(place: &Place, to: &str, turn: usize) -> Result<(), String> {
    let mut admins: Vec<SocketAddr> = (0..INSTANCES).map(|n| (host(n), place.admin_port).into()).collect();
    admins.rotate_left(turn % usize::from(INSTANCES));
    fleet::switch(&place.binary, &admins, to)
}

/// A running fleet. Dropping it ends it.
#[derive(Debug)]
pub(super) struct Fleet {
    stop: mpsc::Sender<()>,
    setup: Setup,
    parts: Arc<Mutex<(Vec<Instance>, Vec<Etcd>)>>,
    faults: Option<JoinHandle<Result<(), String>>>,
    /// Chooses the victims and the moments of a trial.
    rng: Rng,
    findings: Findings,
    /// With dealt slots clients only bootstrap through it.
    _balancer: Balancer,
}

impl Fleet {
    pub(super) fn start(setup: Setup, place: &Place, spec: &Spec<'_>) -> Result<Self, String> {
        let etcd = Etcd::cluster(&tools::etcd()?, 3)?;
        let instances = start_instances(setup, place, spec, &etcd)?;
        let parts = Arc::new(Mutex::new((instances, etcd)));
        let ((stop, stopped), shared) = (mpsc::channel(), parts.clone());
        let faults = thread::spawn(move || {
            let mut rng = Rng::new(setup.seed);
            for (turn, kind) in
                setup.faults.iter().cycle().take(setup.times.unwrap_or(usize::MAX)).enumerate()
            {
                if stopped.recv_timeout(rng.ms(3_000, 8_000)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
                let (instances, etcd) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);
                let one = turn / setup.faults.len() % instances.len();
                let done = fault(kind, one, setup.outage, instances, etcd);
                eprintln!(
                    "fault {turn}: {}",
                    done.map_err(|why| format!("no recovery from fault {turn} ({kind}): {why}"))?
                );
            }
            Ok(())
        });
        Ok(Self {
            setup,
            parts,
            stop,
            faults: Some(faults),
            rng: Rng::new(setup.seed),
            findings: Findings::default(),
            _balancer: Balancer::start(&place.ports, INSTANCES)?,
        })
    }

    /// Waits until the last fault is repaired. During one, a consumer that is behind looks like one that has read everything.
    pub(super) fn end_faults(&mut self) -> Result<(), String> {
        if self.setup.times.is_none() {
            let _ = self.stop.send(());
        }
        self.faults.take().map_or(Ok(()), |faults| faults.join().map_err(|_| "a fault has panicked")?)
    }

    /// With `--kill-instance`: kills the instance whose turn it is.
    pub(super) fn kill_instance(&self, run: usize) {
        if self.setup.kills_instance {
            let (instances, _) = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
            instances[run % usize::from(INSTANCES)].process.kill();
        }
    }

    /// Starts the instances that were killed.
    pub(super) fn restart_dead(&self) -> Result<(), String> {
        let (instances, _) = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        instances.iter_mut().try_for_each(|one| if one.process.is_alive() { Ok(()) } else { one.restart() })
    }

    /// Waits until all instances serve, and see a quorum on both clusters. Returns the name of the active one.
    pub(super) fn until_healthy(&self) -> Result<String, String> {
        let (instances, _) = &*self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        for instance in instances {
            instance.until(|status| (0..2_usize).all(|at| status["clusters"][at]["quorum"] == true))?;
        }
        until_serving(instances)?;
        let status = instances[0].until_serving()?;
        Ok(status["virtual_clusters"][0]["active"].as_str().unwrap_or_default().to_owned())
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        if let Err(why) = self.end_faults() {
            eprintln!("{why}");
        }
        if self.setup.trial == Some(Trial::Clock) {
            // libfaketime removes its files in /dev/shm only if its process exits by itself.
            let (instances, _) = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
            for instance in instances {
                instance.process.terminate();
                drop(instance.process.wait_exit(LIMIT));
            }
        }
    }
}

fn start_instances(
    setup: Setup,
    place: &Place,
    spec: &Spec<'_>,
    etcd: &[Etcd],
) -> Result<Vec<Instance>, String> {
    let has_wrong_clocks = setup.trial == Some(Trial::Clock);
    let start = |number: u8| {
        let host = host(number);
        let advertise = setup.dealt.then(|| format!("advertise: {host}"));
        // Identical offsets and one log need it.
        let fence =
            (spec.mirrored || spec.positions == Some("one_log")).then(|| "on_state_loss: fence".to_owned());
        let more = advertise.into_iter().chain(fence).collect::<Vec<_>>().join(", ");
        let text = config_text(place, &Spec { patient: setup.patient, ..spec.clone() })
            .replace("listen: 127.0.0.1", &format!("listen: {host}"))
            .replace("{ file: pointsman-state.json }", &fleet::state(etcd, host, &more));
        let environment = if has_wrong_clocks { trial::wrong_clock(number)? } else { Vec::new() };
        Instance::start_in(environment, &place.binary, &place.dir, (host, place.admin_port).into(), &text)
    };
    let instances = (0..INSTANCES).map(start).collect::<Result<Vec<_>, String>>()?;
    until_serving(&instances)?;
    instances.iter().filter(|_| has_wrong_clocks).try_for_each(trial::check_wrong_clock)?;
    Ok(instances)
}

fn until_serving(instances: &[Instance]) -> Result<(), String> {
    instances.iter().try_for_each(|instance| instance.until_serving().map(drop))
}

/// Causes a fault and repairs it. Returns what happened.
fn fault(
    kind: &str,
    one: usize,
    outage: Duration,
    instances: &mut [Instance],
    etcd: &mut [Etcd],
) -> Result<String, String> {
    let what = match kind {
        "leader" => {
            let leading = leader(instances)?;
            format!("kill -9 of the leader, replaced after {:.1?}", replace_leader(instances, leading)?)
        }
        "member" => etcd[one].restart().map(|()| "kill -9 of an etcd member")?.into(),
        "etcd" => {
            etcd.iter_mut().for_each(Etcd::kill);
            sleep(outage);
            Etcd::restart_all(etcd).map(|()| "kill -9 of all of etcd")?.into()
        }
        "takeover" => instances[one].take_over().map(|()| "takeover of an instance")?.into(),
        "stop" => {
            instances[one].process.pause();
            sleep(outage);
            instances[one].process.resume();
            "SIGSTOP of an instance".into()
        }
        _ => {
            instances[one].process.terminate();
            instances[one].restart().map(|()| "SIGTERM of an instance")?.into()
        }
    };
    until_serving(instances).map(|()| what)
}

fn leader(instances: &[Instance]) -> Result<usize, String> {
    wait_for(LIMIT, || instances.iter().position(Instance::leads).ok_or_else(|| "there is no leader".into()))
}

/// Kills the leader and starts it again. Returns how long it took until another one had stored a state, which a new leader does first.
fn replace_leader(instances: &mut [Instance], leader: usize) -> Result<Duration, String> {
    let (name, begun) = (instances[leader].admin.ip().to_string(), Instant::now());
    instances[leader].process.kill();
    let other = &instances[(leader + 1) % instances.len()];
    let before = Cell::new(None);
    other.until(|status| {
        let generation = status["fleet"]["generation"].as_u64();
        if status["fleet"]["leader"].as_str().is_none_or(|new| new == name) {
            before.set(generation);
        }
        generation > before.get()
    })?;
    let took = begun.elapsed();
    instances[leader].restart().map(|()| took)
}
