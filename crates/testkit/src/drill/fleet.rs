//! The other drills through a fleet of three instances on an etcd of three members, while parts of both fail.

use super::{Options, pingpong, transactions};
use crate::{
    etcd::Etcd,
    fleet::{self, Balancer, Instance, host},
    pointsman::{Place, Spec, config_text},
    rng::Rng,
    tools,
};
use std::{
    net::SocketAddr,
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle, sleep},
    time::{Duration, Instant},
};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill fleet [pingpong | failover | transactions] [options]
  runs that drill, by default pingpong, through 3 instances on an etcd of 3 members
  --dealt               slots are dealt to the instances; default: a load balancer spreads connections
  --faults              meanwhile, in turn: kill -9 of the leader, of an etcd member and of all of etcd, SIGSTOP and SIGTERM of an instance
  and the options of that drill";

const INSTANCES: u8 = 3;
/// How long etcd is gone, or an instance is stopped: longer than a lease.
const OUTAGE: Duration = Duration::from_secs(5);

/// The fleet of a drill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    dealt: bool,
    faults: bool,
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
        let mut flag = |name: &str| rest.extract_if(.., |arg| arg == name).count() > 0;
        let fleet = Some(Setup { dealt: flag("--dealt"), faults: flag("--faults") });
        let is_named = rest.first().is_some_and(|word| !word.starts_with('-'));
        Ok(match is_named.then(|| rest.remove(0)).as_deref() {
            None | Some("pingpong") => {
                Self::Pingpong(pingpong::Options { fleet, ..pingpong::Options::parse(&rest)? })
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
    /// Owns the processes.
    keeper: Option<JoinHandle<()>>,
    /// With dealt slots clients only bootstrap through it.
    _balancer: Balancer,
}

impl Fleet {
    pub(super) fn start(setup: Setup, place: &Place, spec: &Spec<'_>) -> Result<Self, String> {
        let mut etcd = Etcd::cluster(&tools::etcd()?, 3)?;
        let start = |host| {
            let more = if setup.dealt { format!("advertise: {host}") } else { String::new() };
            let text = config_text(place, spec)
                .replace("listen: 127.0.0.1", &format!("listen: {host}"))
                .replace("{ file: pointsman-state.json }", &fleet::state(&etcd, host, &more));
            Instance::start(&place.binary, &place.dir, (host, place.admin_port).into(), &text)
        };
        let mut instances = (0..INSTANCES).map(host).map(start).collect::<Result<Vec<_>, _>>()?;
        until_serving(&instances)?;
        let (stop, stopped) = mpsc::channel();
        let keeper = thread::spawn(move || {
            let (mut rng, mut turn) = (Rng::new(1), 0);
            while stopped.recv_timeout(rng.ms(3_000, 8_000)) == Err(RecvTimeoutError::Timeout) {
                if setup.faults {
                    let done = fault(turn, &mut instances, &mut etcd);
                    eprintln!("fault {turn}: {}", done.unwrap_or_else(|why| format!("no recovery: {why}")));
                    turn += 1;
                }
            }
        });
        Ok(Self { stop, keeper: Some(keeper), _balancer: Balancer::start(&place.ports, INSTANCES)? })
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        drop(self.keeper.take().map(JoinHandle::join));
    }
}

fn until_serving(instances: &[Instance]) -> Result<(), String> {
    instances.iter().try_for_each(|instance| instance.until_serving().map(drop))
}

/// Causes a fault and repairs it. Returns what happened.
fn fault(turn: usize, instances: &mut [Instance], etcd: &mut [Etcd]) -> Result<String, String> {
    let one = turn % instances.len();
    let what = match turn % 5 {
        0 => format!("kill -9 of the leader, replaced after {:.1?}", replace_leader(instances)?),
        1 => etcd[one].restart().map(|()| "kill -9 of an etcd member")?.into(),
        2 => {
            etcd.iter_mut().for_each(Etcd::kill);
            sleep(OUTAGE);
            Etcd::restart_all(etcd).map(|()| "kill -9 of all of etcd")?.into()
        }
        3 => {
            instances[one].process.pause();
            sleep(OUTAGE);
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
