//! The other drills through a fleet of three instances on an etcd of three members, while parts of both fail.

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
    rng::Rng,
    tools,
};
use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle, sleep},
    time::{Duration, Instant},
};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill fleet [pingpong | failover | transactions] [options]
  runs that drill, by default pingpong, through 3 instances on an etcd of 3 members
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
    /// With dealt slots clients only bootstrap through it.
    _balancer: Balancer,
}

impl Fleet {
    pub(super) fn start(setup: Setup, place: &Place, spec: &Spec<'_>) -> Result<Self, String> {
        let etcd = Etcd::cluster(&tools::etcd()?, 3)?;
        let start = |host| {
            let more = if setup.dealt { format!("advertise: {host}") } else { String::new() };
            let text = config_text(place, spec)
                .replace("listen: 127.0.0.1", &format!("listen: {host}"))
                .replace("{ file: pointsman-state.json }", &fleet::state(&etcd, host, &more));
            Instance::start(&place.binary, &place.dir, (host, place.admin_port).into(), &text)
        };
        let instances = (0..INSTANCES).map(host).map(start).collect::<Result<Vec<_>, _>>()?;
        until_serving(&instances)?;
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
}

impl Drop for Fleet {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        if let Err(why) = self.end_faults() {
            eprintln!("{why}");
        }
    }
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
        "leader" => format!("kill -9 of the leader, replaced after {:.1?}", replace_leader(instances)?),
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

fn replace_leader(instances: &mut [Instance]) -> Result<Duration, String> {
    let leader = instances.iter().position(Instance::leads).ok_or("there is no leader")?;
    let (name, begun) = (instances[leader].admin.ip().to_string(), Instant::now());
    instances[leader].process.kill();
    let other = &instances[(leader + 1) % instances.len()];
    other.until(|status| status["fleet"]["leader"].as_str().is_some_and(|new| new != name))?;
    let took = begun.elapsed();
    instances[leader].restart().map(|()| took)
}
