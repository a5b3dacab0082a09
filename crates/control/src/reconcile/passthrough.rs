//! Passthrough mode: where each slot leads, and with `scope: broker` one failover machine for each slot.
//!
//! With `scope: cluster` the machine of the chain decides for all slots. With `scope: broker` each slot has a machine of its own. For that
//! machine the standing of a cluster is the health of the one broker that the slot has there. Only a fleet stores these machines. After the
//! restart of a single instance each slot begins with the first cluster whose broker is healthy.

use super::cluster::ClusterMonitor;
use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        health::{BrokerState, Standing},
    },
    config::{self, Address, Config, Scope, VirtualClusterConfig},
    failover::{Machine, Saved},
    snapshot::passthrough::{Outliers, Slot, View},
};
use std::sync::Arc;

pub(crate) struct Passthrough {
    pub(crate) rules: Arc<config::Passthrough>,
    pub(crate) outliers: Arc<Outliers>,
    /// One for each slot with `scope: broker`, otherwise none.
    pub(crate) slots: Vec<SlotMachine>,
    /// The last switch of the chain left a cluster that had quorum.
    pub(crate) planned: bool,
}

/// The failover machine of one slot.
pub(crate) struct SlotMachine {
    pub(crate) machine: Machine,
    planned: bool,
}

impl Passthrough {
    pub(crate) fn new(config: &VirtualClusterConfig) -> Option<Self> {
        let rules = config.mode.passthrough()?;
        let slot = |_| SlotMachine {
            machine: Machine::new(config.chain.clone(), config.failover.clone()),
            planned: false,
        };
        let slots = if rules.scope == Scope::Broker { config.slots } else { 0 };
        Some(Self {
            rules: Arc::new(rules.clone()),
            outliers: Arc::default(),
            slots: (0..slots).map(slot).collect(),
            planned: false,
        })
    }

    /// Where each of `slots` slots leads. `machine` is that of the chain.
    pub(crate) fn view(&self, machine: &Machine, slots: u16, clusters: &[ClusterMonitor]) -> View {
        let slots = if self.slots.is_empty() {
            vec![target(machine, self.planned, clusters); slots.into()].into()
        } else {
            self.slots.iter().map(|s| target(&s.machine, s.planned, clusters)).collect()
        };
        View { rules: self.rules.clone(), slots, outliers: self.outliers.clone() }
    }

    /// Copies the slots that the leader of a fleet has stored. `is_alone`: etcd is lost, so a slot's switch cannot end.
    pub(crate) fn adopt(&mut self, chain: &Saved, is_alone: bool, now: Now) {
        for (number, slot) in self.slots.iter_mut().enumerate() {
            let (saved, since, was_fenced) =
                (chain.of_slot(number), slot.machine.since(), slot.machine.switching());
            slot.machine.adopt(&if is_alone { saved.without_etcd() } else { saved }, now);
            let ends_fence = was_fenced && slot.machine.active().is_some();
            if slot.machine.since() != since && !ends_fence {
                slot.fenced();
            }
        }
    }

    /// The next deadline of a slot's machine.
    pub(crate) fn deadline(&self) -> Option<Now> {
        self.slots.iter().filter_map(|s| s.machine.deadline()).min()
    }
}

impl SlotMachine {
    /// A switch begins.
    pub(crate) fn fenced(&mut self) {
        self.planned = self.machine.planned().is_some();
    }
}

/// Whether only virtual clusters in passthrough mode use a cluster. Then only its probes may speak Kafka with it: its brokers may expect TLS,
/// and they advertise the slots of Pointsman.
pub(crate) fn is_forwarded_only(config: &Config, cluster: &str) -> bool {
    let mut uses = config.virtual_clusters.iter().filter(|v| v.uses(cluster)).peekable();
    uses.peek().is_some() && uses.all(|v| v.mode.passthrough().is_some())
}

/// The broker that a slot has in a cluster.
pub(crate) fn broker_of(slot: usize, cluster: &Cluster) -> Option<&Address> {
    cluster.bootstrap.get(slot.checked_rem(cluster.bootstrap.len())?)
}

/// The standing of a cluster for a slot, by the probes of this instance.
pub(crate) fn standing_of(slot: usize, cluster: &ClusterMonitor) -> Standing {
    match broker_of(slot, &cluster.shared).and_then(|b| cluster.health.state(b)) {
        Some(BrokerState::Healthy) => Standing::Quorum,
        Some(BrokerState::Unhealthy) => Standing::Lost,
        Some(BrokerState::Unknown) | None => Standing::Unknown,
    }
}

fn target(machine: &Machine, planned: bool, clusters: &[ClusterMonitor]) -> Slot {
    let active = machine.active().and_then(|name| clusters.iter().find(|c| c.config.name == *name));
    match active {
        Some(cluster) => Slot::To { cluster: cluster.shared.clone(), since: machine.since(), planned },
        None if machine.switching() => Slot::Wait { planned },
        None => Slot::Nowhere,
    }
}
