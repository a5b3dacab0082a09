//! Chains with `replication: mirrormaker2`: only the active cluster is read, and the lag of the copies is watched.

use super::super::{chain::Chain, cluster::ClusterMonitor, events::Event, reconciler::Reconciler};
use crate::{
    clock::Clock,
    replication::{Lag, Leaders, lag, measure},
    state::Ticket,
};
use pointsman_core::{
    Now,
    config::Replication,
    health::Standing,
    limits::{FENCE_WAIT, UNCOPIED_BOUND, UNCOPIED_INTERVAL},
    status::Uncopied,
};
use pointsman_socket::Dialer;
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// Time between two measurements while a planned switch waits.
const INTERVAL: Duration = Duration::from_millis(50);

/// Equal measurements in a row after which a small lag counts as markers of transactions.
const STEADY: u32 = 20;

impl Chain {
    /// Whether its standbys have copies of the records, at other offsets.
    pub(crate) fn is_replicated(&self) -> bool {
        self.replication == Replication::MirrorMaker2
    }
}

fn leaders(clusters: [&ClusterMonitor; 2], dialer: &Dialer) -> [Leaders; 2] {
    clusters.map(|cluster| Leaders::new(cluster.shared.topology.load(), dialer.of(&cluster.config.name)))
}

impl Reconciler {
    /// Measures the lag of each standby, if it is time. The last result for a lost cluster stays until that is back.
    pub(super) fn measure_lag(&mut self, at: usize, now: Now) {
        let Chain { machine, one_log: Some(logs), clusters, .. } = &mut self.chains[at] else { return };
        let is_up = |c: &&ClusterMonitor| c.has_topics && c.health.verdict().standing == Standing::Quorum;
        let up = || self.clusters.iter().filter(|c| clusters.contains(&c.config.name)).filter(is_up);
        let Some(active) = up().find(|c| Some(&c.config.name) == machine.active()) else { return };
        let standbys = || up().filter(|c| c.config.name != active.config.name);
        let (due, last) = (&mut logs.lag_due, &logs.uncopied);
        let is_current = |lag: &Uncopied| {
            clusters.contains(&lag.from)
                && clusters.contains(&lag.to)
                && standbys().all(|c| c.config.name != lag.from)
        };
        last.send_modify(|all| all.retain(is_current));
        if now < *due {
            return;
        }
        for standby in standbys() {
            *due = now + UNCOPIED_INTERVAL;
            let [mut source, mut target] = leaders([active, standby], &self.around.dialer);
            let (from, to, last) = (active.config.name.clone(), standby.config.name.clone(), last.clone());
            let measured = logs.mirroring.measured.clone();
            self.around.tasks.spawn(async move {
                match timeout(UNCOPIED_INTERVAL, measure(&mut source, &mut target)).await {
                    Ok(Ok((Lag { records, .. }, copies))) => last.send_modify(|all| {
                        measured.send_modify(|all| {
                            all.insert([from.clone(), to.clone()], Arc::new(copies));
                        });
                        all.retain(|known| known.from != from || known.to != to);
                        all.push(Uncopied { from, to, records, at_ms: Clock::unix_ms() });
                    }),
                    Ok(Err(error)) => {
                        tracing::warn!(cluster = &*to, "the lag of its copy is unknown: {error}");
                    }
                    Err(_) => {
                        tracing::warn!(cluster = &*to, "the lag of its copy is unknown: no answer in time");
                    }
                }
            });
        }
    }

    /// Reads the checkpoints on each standby, and after a switch on the active cluster too: groups may come late.
    pub(super) fn read_checkpoints(&mut self, at: usize) {
        let is_replicated = self.chains[at].is_replicated();
        let Chain { machine, one_log: Some(logs), clusters, switches, .. } = &mut self.chains[at] else {
            return;
        };
        let (clusters, switches) = (&*clusters, &*switches);
        let Some(active) = machine.active().filter(|active| logs.is_on(active)) else { return };
        let former = logs.mirroring.source_of(active).or_else(|| {
            let others = || clusters.iter().filter(|name| *name != active);
            let mut left = switches.iter().filter_map(|switch| switch.from.as_deref());
            left.find_map(|from| others().find(|name| ***name == *from)).or_else(|| others().next())
        });
        let former = former.filter(|_| !logs.logs().is_empty()).cloned();
        let mut wanted = Vec::new();
        for on in self
            .clusters
            .iter()
            .filter(|c| is_replicated && c.has_topics && clusters.contains(&c.config.name))
        {
            let source = if on.config.name == *active { former.clone() } else { Some(active.clone()) };
            wanted.extend(source.map(|source| (on, source)));
        }
        logs.mirroring.read(&wanted, &self.around.dialer, &self.around.tasks);
    }

    /// Begins the report of what a switch to this cluster costs.
    pub(super) fn report_switch(&mut self, at: usize, to: &str) {
        let is_replicated = self.chains[at].is_replicated();
        let Chain { id, one_log: Some(logs), .. } = &mut self.chains[at] else { return };
        if !is_replicated || logs.is_home(to) {
            return;
        }
        let from = self.clusters.iter().find(|cluster| logs.is_home(&cluster.config.name));
        if let (Some(from), Some(to)) =
            (from, self.clusters.iter().find(|cluster| *cluster.config.name == *to))
        {
            logs.mirroring.report(id.name(), [from, to], logs.uncopied.clone(), &self.around.tasks);
        }
    }

    /// Ends the fence of a planned switch. With a replication the target has to catch up first, or the switch is aborted.
    pub(super) fn await_target(&mut self, at: usize, generation: u64, ticket: Ticket) {
        let chain = &self.chains[at];
        let find = |name| self.clusters.iter().find(|cluster| cluster.config.name == name);
        let planned =
            chain.machine.planned().and_then(|[from, to]| Some([find(from.clone())?, find(to.clone())?]));
        let (id, patience) = (chain.id.clone(), chain.rules.catch_up);
        let Some(planned) = planned.filter(|_| chain.is_replicated() && !patience.is_zero()) else {
            return self.await_fence(at, generation, ticket);
        };
        let leaders = leaders(planned, &self.around.dialer);
        let (fence, events, published) = (self.around.fence.clone(), self.events.clone(), self.generation);
        self.chains[at].machine.extend_fence(self.around.clock.now() + 4 * FENCE_WAIT + patience);
        self.around.tasks.spawn(async move {
            // Connections that have not followed by then are cut off.
            let _ = timeout(FENCE_WAIT, async { tokio::join!(fence.passed(id.virtual_cluster(), published), ticket.stored()) }).await;
            let Err(why) = caught_up(leaders, patience).await else { return events.send(Event::Fenced(id, generation)) };
            tracing::error!(
                virtual_cluster = id.name(),
                "the switch was cancelled after {patience:?}: {why}; check the replication, or force the switch"
            );
            events.send(Event::Behind(id, generation));
        });
    }
}

/// Waits until the target lacks nothing. A lag up to [`UNCOPIED_BOUND`] is accepted if it stays.
async fn caught_up([mut source, mut target]: [Leaders; 2], patience: Duration) -> Result<(), String> {
    let mut last = Err("no answer in time".to_owned());
    let measuring = async {
        let mut unchanged = 0;
        while unchanged < STEADY && !matches!(last, Ok(Lag { records: 0, .. })) {
            sleep(INTERVAL).await;
            let now = lag(&mut source, &mut target).await.map_err(|error| error.to_string());
            let is_steady = now == last && now.as_ref().is_ok_and(|lag| lag.worst.0 <= UNCOPIED_BOUND);
            (unchanged, last) = (if is_steady { unchanged + 1 } else { 0 }, now);
        }
    };
    let _ = timeout(patience, measuring).await;
    let Lag { records, worst: (most, topic) } =
        last.map_err(|why| format!("the lag of the copy is unknown: {why}"))?;
    if (1..=UNCOPIED_BOUND).contains(&most) {
        tracing::warn!("the switch goes on although {records} offsets are not copied, most of {topic}");
    }
    if most <= UNCOPIED_BOUND {
        Ok(())
    } else {
        Err(format!("about {records} records are not copied, most of {topic}"))
    }
}
