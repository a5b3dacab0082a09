//! The servers of a day, and what can happen to them: clusters, etcd and the instances of Pointsman.

mod faults;
mod logs;

pub(crate) use logs::{committed_ids, id_list, ids, journaled_ids, undecided_ids};

use crate::{
    applications::{READERS, WRITERS},
    etcd::Etcd,
    instance::{self, Exit},
    machine::{Machine, Task},
    plan::Fault,
    setup::{STATE_FILE, Setup, TOMBSTONES},
    sys::network,
};
use pointsman_sandbox::{BrokerState, Cluster, ClusterSpec};
use pointsman_testkit::{partitions::Node, rng::Rng};
use std::{collections::BTreeMap, fs, io, sync::Arc, time::Duration};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// How long anything may take, in virtual time. It covers a session timeout and a rebalance.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
/// Brokers answer requests at once. Only timeouts and rebalances wait for this.
const TICK: Duration = Duration::from_millis(125);

pub(crate) struct Stage {
    pub(crate) setup: Setup,
    pub(crate) machine: Machine,
    pub(crate) rng: Rng,
    clusters: BTreeMap<&'static str, Arc<Cluster>>,
    /// The signal and the exit of each instance.
    instances: BTreeMap<usize, (CancellationToken, Task<Exit>)>,
    /// The clusters that are lost. The last one returns first.
    lost: Vec<&'static str>,
    /// The compacted topics.
    tables: Vec<String>,
    /// What the cleaners of all clusters share.
    pub(crate) strays: tokio::sync::watch::Sender<logs::Strays>,
    etcd: Etcd,
    faults: faults::Faults,
}

impl Stage {
    /// Starts the clusters and etcd.
    pub(crate) fn new(setup: &Setup, mut rng: Rng) -> Result<Self, String> {
        if !setup.has_large_records {
            network::keep_in_memory();
        }
        let mut machine = Machine::new(Rng::new(rng.bits()), setup.latency);
        let mut clusters = BTreeMap::new();
        let etcd = Etcd::new(setup.etcd_members());
        if setup.is_fleet() {
            machine.spawn("etcd", etcd.clone().expire_leases());
        }
        for name in setup.clusters() {
            clusters.insert(name, start_cluster(&mut machine, setup, name)?);
        }
        let (instances, tables, faults) = Default::default();
        let mut stage = Self {
            setup: setup.clone(),
            machine,
            rng,
            clusters,
            instances,
            lost: Vec::new(),
            tables,
            strays: Default::default(),
            etcd,
            faults,
        };
        (0..setup.etcd_members()).for_each(|member| stage.start_member(member));
        Ok(stage)
    }

    /// Creates a topic on all clusters of a chain. They compact a table every few seconds.
    pub(crate) fn create_topic(
        &mut self,
        chain: usize,
        name: &str,
        partitions: u16,
        is_table: bool,
    ) -> Result<(), String> {
        let retention = TOMBSTONES.as_millis().to_string();
        let mut settings = vec![("cleanup.policy", if is_table { "compact" } else { "delete" })];
        settings.extend(self.setup.expires_tombstones().then_some(("delete.retention.ms", &*retention)));
        settings.extend((self.setup.replicas == 1).then_some(("min.insync.replicas", "1")));
        // Only `orders` follows the defaults of the brokers.
        settings.extend((self.setup.has_world && name != "orders").then_some(("retention.ms", "-1")));
        for on in self.setup.chains[chain] {
            // The copier has to create the first topics on the standbys.
            if !self.setup.is_replicated || !self.instances.is_empty() || *on == self.setup.chains[chain][0] {
                self.clusters[on].create_topic(
                    &self.real(name),
                    partitions.into(),
                    self.setup.brokers.min(self.setup.replicas).into(),
                    &settings,
                )?;
            }
            if is_table {
                self.start_cleaner(on, name);
            }
        }
        self.tables.extend(is_table.then(|| name.to_owned()));
        Ok(())
    }

    pub(crate) fn start_instance(&mut self, instance: usize) {
        let terminate = CancellationToken::new();
        let run = instance::run(self.setup.clone(), instance, terminate.clone());
        self.instances.insert(instance, (terminate, self.machine.spawn(&process(instance), run)));
    }

    /// Fails if an instance has ended by itself.
    pub(crate) fn check_instances(&mut self) -> Result<(), String> {
        let exit = self.instances.values_mut().find_map(|(_, exit)| exit.try_recv().ok()?.err());
        exit.map_or(Ok(()), |why| Err(format!("Pointsman has ended: {why}")))
    }

    pub(crate) fn lose(&mut self, name: &'static str, hangs: bool) {
        self.lost.push(name);
        if hangs {
            self.machine.freeze(name, Duration::MAX);
        } else {
            (0..self.setup.brokers.into()).for_each(|broker| self.clusters[name].kill(broker));
        }
    }

    /// The clusters of a chain that are not lost.
    pub(crate) fn live(&self, chain: usize) -> Vec<&'static str> {
        self.setup.chains[chain].iter().filter(|name| !self.lost.contains(name)).copied().collect()
    }

    /// Whether a name in the status is that of a lost cluster.
    pub(crate) fn is_lost(&self, shown: &str) -> bool {
        self.lost.iter().any(|name| self.setup.shown(name) == shown)
    }

    /// Any standby of a chain, and a running one if there is one.
    pub(crate) fn draw_standby(&mut self, chain: usize, active: &str) -> &'static str {
        let standbys = Vec::from_iter(self.live(chain).into_iter().filter(|name| *name != active));
        match standbys[..] {
            [] => self.setup.standby(chain, active),
            [only] => only,
            _ => standbys[self.rng.below(standbys.len())],
        }
    }

    pub(crate) fn bring_back(&mut self) -> Result<(), String> {
        let Some(name) = self.lost.pop() else { return Ok(()) };
        self.machine.freeze(name, Duration::ZERO);
        self.restart_brokers(name)
    }

    /// Starts an empty cluster in the place of the lost one.
    pub(crate) fn replace_lost(&mut self) -> Result<(), String> {
        let Some(name) = self.lost.pop() else { return Ok(()) };
        self.clusters.remove(name);
        self.machine.kill(name);
        self.clusters.insert(name, start_cluster(&mut self.machine, &self.setup, name)?);
        self.tables.clone().iter().for_each(|table| self.start_cleaner(name, table));
        Ok(())
    }

    /// Returns when the fault is over.
    pub(crate) fn strike(&mut self, fault: Fault) -> Result<(), String> {
        let live: Vec<&str> = self.setup.clusters().filter(|name| !self.lost.contains(name)).collect();
        match fault {
            Fault::Restart { instance, down } => {
                self.terminate(instance)?;
                self.replace(instance, down)?;
            }
            Fault::Crash { instance, down } => self.replace(instance, down)?,
            Fault::Disk(time) => {
                self.machine.stall_disk(&process(0));
                self.machine.run_for(time);
                self.replace(0, Duration::ZERO)?;
            }
            Fault::Cut { percent } => {
                network::connections()
                    .into_iter()
                    .filter(|_| self.rng.chance(percent))
                    .for_each(network::cut);
            }
            Fault::Stall(time) => {
                let instance = process(self.rng.below(self.setup.instances));
                let processes = [&live[..], &[&instance, WRITERS, READERS]].concat();
                let chosen = processes[self.rng.below(processes.len())];
                self.pause(chosen, time);
            }
            Fault::Pause { instance, time } => self.pause(&process(instance), time),
            Fault::LoseEtcd(time) => {
                (0..self.setup.etcd_members())
                    .for_each(|member| self.machine.freeze(&Node::Etcd(member).to_string(), time));
                self.pause("etcd", time);
            }
            Fault::KillBroker(time) => {
                let name = live[self.rng.below(live.len())];
                self.clusters[name].kill(self.rng.below(self.setup.brokers.into()));
                self.machine.run_for(time);
                self.restart_brokers(name)?;
            }
            Fault::RestartLeader | Fault::CrashLeader | Fault::Join => {
                return Err(format!("{fault:?} names no server"));
            }
        }
        Ok(())
    }

    fn pause(&mut self, process: &str, time: Duration) {
        self.machine.freeze(process, time);
        self.machine.run_for(time);
    }

    fn terminate(&mut self, instance: usize) -> Result<(), String> {
        let (terminate, exit) = self.instances.get_mut(&instance).ok_or("no such instance")?;
        terminate.cancel();
        let exit = self.machine.finish(exit, PATIENCE).ok_or("Pointsman does not end")?;
        exit.map_err(|why| format!("Pointsman has ended: {why}"))
    }

    fn replace(&mut self, instance: usize, down: Duration) -> Result<(), String> {
        self.check_instances()?;
        // Killing finishes the work of the blocking thread, which a real crash does not.
        let stored = fs::read(STATE_FILE);
        self.machine.kill(&process(instance));
        if let Ok(stored) = stored {
            fs::write(STATE_FILE, stored).map_err(|error| error.to_string())?;
        }
        self.machine.run_for(down);
        self.start_instance(instance);
        Ok(())
    }

    pub(crate) fn restart_brokers(&mut self, name: &str) -> Result<(), String> {
        let cluster = self.clusters[name].clone();
        complete(&mut self.machine, name, async move {
            for (broker, state) in cluster.states().into_iter().enumerate() {
                if state == BrokerState::Down {
                    cluster.restart(broker).await?;
                }
            }
            while cluster.states().iter().any(|state| *state != BrokerState::Up) {
                sleep(Duration::from_millis(20)).await;
            }
            Ok(())
        })
    }
}

pub(crate) fn process(instance: usize) -> String {
    format!("i{instance}")
}

fn complete<T: Send + 'static>(
    machine: &mut Machine,
    cluster: &str,
    start: impl Future<Output = io::Result<T>> + Send + 'static,
) -> Result<T, String> {
    let mut task = machine.spawn(cluster, start);
    let result = machine.finish(&mut task, PATIENCE).unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
    result.map_err(|error| format!("{cluster} does not start: {error}"))
}

fn start_cluster(machine: &mut Machine, setup: &Setup, name: &str) -> Result<Arc<Cluster>, String> {
    let spec = ClusterSpec {
        ports: setup.ports(name),
        strict_first_sequence: setup.strict_first_sequence,
        has_topic_ids: setup.has_topic_ids,
        dialect: setup.dialect(name),
        initial_rebalance_delay: setup.rebalance_delay,
        // The times of classic members.
        consumer_heartbeat_interval: setup.scaled(Duration::from_secs(3)),
        consumer_session_timeout: setup.scaled(Duration::from_secs(45)),
        tick: if setup.is_lean() { TICK * 4 } else { TICK },
        ..ClusterSpec::new(name, setup.brokers.into())
    };
    let cluster = Arc::new(complete(machine, name, Cluster::start(spec))?);
    if setup.has_world {
        machine.spawn(name, logs::clean_up(cluster.clone()));
    }
    Ok(cluster)
}
