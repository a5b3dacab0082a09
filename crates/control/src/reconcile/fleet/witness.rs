//! The list of a chain's last switches in a topic of each of its clusters, with `on_state_loss: serve`.
//!
//! An instance without etcd cannot tell whether the others still decide. But it can only do harm while it reaches a cluster, so it reads
//! the list there, and stops serving if it has missed a switch. The list never says which cluster to use.
//! The last change of routes counts as a switch, with the time 0.

use super::super::{
    context::Local,
    events::{Event, Events},
    membership::{Fleet, FleetEffect},
};
use crate::{
    kafka::CallError,
    state::{
        State,
        chain_id::ChainId,
        copies::{Partition, topic},
        lock::own_name,
    },
};
use pointsman_core::{config::OnStateLoss, fleet::Lease, snapshot::Snapshot};
use pointsman_socket::Dialer;
use std::{cmp::Reverse, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

/// Time between two reads without etcd, and the first pause after a failure.
const POLL: Duration = Duration::from_millis(200);
/// Failures in a row before one is logged: a new topic needs a moment until it has a leader.
const TOLERATED: u32 = 5;

/// The generation and Unix time of a switch. The time distinguishes it from those of another fleet, or of a state that was deleted.
type SwitchId = (u64, u64);

/// Keeps the list on one cluster up to date.
struct Witness {
    chain: ChainId,
    cluster: Arc<str>,
    topic: Arc<str>,
    /// Newest first, never empty.
    switches: Vec<SwitchId>,
    dialer: Dialer,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    partition: Option<Partition>,
    /// The generation of the last change of routes; 0: there was none.
    rerouted: u64,
    /// The list is written, or nobody can have missed anything in it.
    is_written: bool,
}

impl Fleet {
    /// Starts the tasks of a chain anew after a switch, and when etcd goes or comes.
    pub(super) fn update_witnesses(&mut self, local: &Local<'_>, at: usize) {
        if self.config.on_state_loss != OnStateLoss::Serve {
            return;
        }
        let (chain, notes) = (&local.chains[at], &mut self.chains[at]);
        if chain.slot_machines().next().is_some() {
            // Brokers that form no cluster share no topic.
            return;
        }
        let Some((newest, _)) = switches(&self.state, &chain.id).next() else { return };
        let is_alone = self.member.lease() == Lease::ServingWithout;
        notes.may_resume &= is_alone;
        let rerouted = self.state.routing(chain.id.virtual_cluster()).map_or(0, |stored| stored.since);
        let (purpose, writes) = ((newest.max(rerouted), is_alone), chain.clusters.len() > 1 || rerouted > 0);
        if notes.witnesses.as_ref().is_some_and(|(known, _)| *known == purpose) {
            return;
        }
        if !writes && (!is_alone || chain.passthrough.is_some()) {
            notes.witnesses = None;
            return;
        }
        let stop = CancellationToken::new();
        for cluster in &chain.clusters {
            let witness = Witness {
                chain: chain.id.clone(),
                cluster: cluster.clone(),
                topic: format!("{}-switches", topic(&chain.id)).into(),
                switches: switches(&self.state, &chain.id).collect(),
                dialer: local.around.dialer.of(cluster),
                snapshots: local.decisions.snapshots.subscribe(),
                partition: None,
                rerouted,
                is_written: !writes,
            };
            let run =
                stop.clone().run_until_cancelled_owned(Box::pin(witness.run(is_alone, local.events.clone())));
            local.around.tasks.spawn(async move { run.await.unwrap_or_default() });
        }
        notes.witnesses = Some((purpose, stop.drop_guard()));
    }

    #[must_use]
    pub(in super::super) fn on_witnessed(
        &mut self,
        local: &Local<'_>,
        at: usize,
        cluster: &Arc<str>,
        known: u64,
        has_later: bool,
    ) -> Option<FleetEffect> {
        let (chain, notes) = (&local.chains[at], &mut self.chains[at]);
        let is_current = notes.witnesses.as_ref().is_some_and(|(purpose, _)| *purpose == (known, true));
        if !is_current || self.member.lease() != Lease::ServingWithout {
            return None;
        }
        if has_later {
            tracing::error!(
                virtual_cluster = chain.id.name(),
                "the fleet has switched or changed its routes without this instance"
            );
            self.member.on_missed_switch();
        } else if chain.machine.switching() && chain.machine.last() == Some(cluster) && !notes.may_resume {
            notes.may_resume = true;
            tracing::warn!(virtual_cluster = chain.id.name(), "the switch is suspended until etcd answers");
            return Some(FleetEffect::Adopt);
        }
        None
    }
}

/// The stored activations of a chain, newest first.
fn switches<'a>(state: &'a State, chain: &ChainId) -> impl Iterator<Item = SwitchId> + use<'a> {
    let history = state.chains.get(chain).into_iter().flat_map(|chain| chain.switches.iter().rev());
    history.filter(|switch| switch.to.is_some()).map(|switch| (switch.generation, switch.at_ms))
}

impl Witness {
    /// With etcd this ends when the list is written.
    async fn run(mut self, is_alone: bool, events: Events) {
        let mut failures = 0_u32;
        loop {
            match self.compare().await {
                Ok(_) if !is_alone => return,
                Ok(has_later) => {
                    failures = 0;
                    self.report(has_later, &events);
                }
                Err(error) => {
                    failures = failures.saturating_add(1);
                    if failures == TOLERATED {
                        self.report(false, &events);
                        tracing::warn!(
                            cluster = &*self.cluster,
                            "topic {}: {error}. An instance without etcd cannot learn of switches from this cluster",
                            self.topic
                        );
                    }
                }
            }
            sleep(POLL * (1 << failures.min(if is_alone { 1 } else { 3 }))).await;
        }
    }

    fn newest(&self) -> u64 {
        self.switches[0].0.max(self.rerouted)
    }

    fn report(&self, has_later: bool, events: &Events) {
        events.send(Event::Witnessed(self.chain.clone(), self.cluster.clone(), self.newest(), has_later));
    }

    /// Writes the list if the cluster lacks the newest switch. Returns whether it has a later one.
    async fn compare(&mut self) -> Result<bool, CallError> {
        let mut partition = match self.partition.take() {
            Some(partition) => partition,
            None => {
                let cluster =
                    self.snapshots.borrow().clusters.iter().find(|c| c.name == self.cluster).cloned();
                let servers = &cluster.unwrap_or_default().bootstrap;
                match Partition::open(&self.dialer, servers, &self.topic).await? {
                    Some(partition) => partition,
                    None if self.is_written => return Ok(false),
                    None => Partition::create(&self.dialer, servers, &self.topic).await?,
                }
            }
        };
        let text = partition.read_copy().await?.unwrap_or_default();
        let listed: Vec<SwitchId> = serde_json::from_slice(&text).unwrap_or_default();
        let newest = listed.first().filter(|_| listed.contains(&self.switches[0])).map(|switch| switch.0);
        if newest < Some(self.newest()) && !self.is_written {
            let mut all = self.switches.clone();
            all.extend((self.rerouted > all[0].0).then_some((self.rerouted, 0)));
            all.sort_unstable_by_key(|switch| Reverse(switch.0));
            partition.write_copy(&serde_json::to_vec(&all).unwrap_or_default(), &own_name()).await?;
        }
        (self.partition, self.is_written) = (Some(partition), true);
        Ok(newest > Some(self.newest()))
    }
}
