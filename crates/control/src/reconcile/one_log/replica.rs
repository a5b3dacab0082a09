//! Chains with `replication: mirrormaker2`: only the active cluster is read, and the lag of the copies is watched.
//!
//! Each instance of a fleet reads the checkpoints and measures the lag itself: its sessions need the former, and it may be the next leader.

use super::super::{
    chain::Chain,
    chain_logs::ChainLogs,
    cluster::ClusterMonitor,
    context::Context,
    effects::{Effect, Effects},
};
use crate::{
    clock::Clock,
    state::chain_id::ChainId,
    watch::replication::{Lag, Leaders, lag, measure},
};
use pointsman_core::{
    Now,
    cluster::health::Standing,
    config::Replication,
    limits::{CHECKPOINTS_WAIT, UNCOPIED_BOUND, UNCOPIED_INTERVAL},
    observe::status::Uncopied,
};
use pointsman_socket::Dialer;
use std::{future::Future, sync::Arc, time::Duration};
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

    /// The work of each round on a chain with a replication.
    pub(super) fn watch_copies(&mut self, cx: &Context<'_>, now: Now) -> Effects {
        if !self.is_replicated() {
            return Effects::NONE;
        }
        self.report_followed_switch(cx);
        self.read_checkpoints(cx);
        self.end_loading(cx, now);
        self.measure_lag(cx, now);
        self.offer_standbys(cx)
    }

    /// Lets other chains read the standbys that are up. The records of a topic that has left stay on the cluster that was active then.
    fn offer_standbys(&mut self, cx: &Context<'_>) -> Effects {
        let Self { one_log: Some(logs), clusters, .. } = self else { return Effects::NONE };
        let up = cx
            .clusters
            .iter()
            .filter(|of| of.health.verdict().standing != Standing::Lost)
            .map(|of| &of.config.name);
        let is_needed = logs.departed().next().is_some();
        let standbys = up.filter(|name| is_needed && clusters.contains(name) && !logs.is_live(name));
        let readable: Vec<_> = standbys.filter_map(|name| logs.id(name)).collect();
        if readable != logs.mirroring.readable {
            logs.mirroring.readable = readable;
            return Effects::of([Effect::PublishNext]);
        }
        Effects::NONE
    }

    /// After a start, lets groups continue once the checkpoints and the end offsets of the active cluster are known.
    fn end_loading(&self, cx: &Context<'_>, now: Now) {
        let Some(logs) = &self.one_log else { return };
        let active = cx.clusters.iter().find(|cluster| logs.is_on(&cluster.config.name));
        let is_loaded = active.is_some_and(|active| {
            logs.mirroring.has_read(&active.config.name) && active.shared.ends.polled().is_some()
        });
        if is_loaded || !has_switched(logs) || now >= logs.started + CHECKPOINTS_WAIT {
            logs.mirroring.shared.set_loading(false);
        }
    }

    /// Measures the lag of each standby, if it is time. The last result for a lost cluster stays until that is back.
    fn measure_lag(&mut self, cx: &Context<'_>, now: Now) {
        let Self { machine, one_log: Some(logs), clusters, .. } = self else { return };
        let is_up = |c: &&ClusterMonitor| c.has_topics && c.health.verdict().standing == Standing::Quorum;
        let up = || cx.clusters.iter().filter(|c| clusters.contains(&c.config.name)).filter(is_up);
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
            let [mut source, mut target] = leaders([active, standby], &cx.around.dialer);
            let (from, to, last) = (active.config.name.clone(), standby.config.name.clone(), last.clone());
            let measured = logs.mirroring.measured.clone();
            cx.around.tasks.spawn(async move {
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
    fn read_checkpoints(&mut self, cx: &Context<'_>) {
        let Self { machine, one_log: Some(logs), clusters, switches, .. } = self else {
            return;
        };
        let (clusters, switches) = (&*clusters, &*switches);
        let Some(active) = machine.active().filter(|active| logs.is_on(active)) else { return };
        let former = logs.mirroring.source_of(active).or_else(|| {
            let others = || clusters.iter().filter(|name| *name != active);
            let mut left = switches.iter().filter_map(|switch| switch.from.as_deref());
            left.find_map(|from| others().find(|name| ***name == *from)).or_else(|| others().next())
        });
        let former = former.filter(|_| has_switched(logs)).cloned();
        let mut wanted = Vec::new();
        for on in cx.clusters.iter().filter(|c| c.has_topics && clusters.contains(&c.config.name)) {
            let source = if on.config.name == *active { former.clone() } else { Some(active.clone()) };
            wanted.extend(source.map(|source| (on, source)));
        }
        logs.mirroring.read(&wanted, &cx.around.dialer, &cx.around.tasks);
    }

    /// Begins the report of what a switch to this cluster costs.
    pub(super) fn report_switch(&mut self, cx: &Context<'_>, to: &str) {
        let is_replicated = self.is_replicated();
        let Self { id, one_log: Some(logs), .. } = self else { return };
        if !is_replicated || logs.is_home(to) {
            return;
        }
        let from = cx.clusters.iter().find(|cluster| logs.is_home(&cluster.config.name));
        if let (Some(from), Some(to)) = (from, cx.clusters.iter().find(|cluster| *cluster.config.name == *to))
        {
            // The switch stores its logs meanwhile, so the answer usually comes before the first new record.
            let polled = to.poller.asker().poll();
            logs.mirroring.report(id.name(), [from, to], polled, logs.uncopied.clone(), &cx.around.tasks);
        }
    }

    /// Begins the report of a switch that the leader of a fleet has made. A new poll would count new records as copies.
    fn report_followed_switch(&mut self, cx: &Context<'_>) {
        let Self { id, one_log: Some(logs), .. } = self else { return };
        let Some(left) = logs.mirroring.left.take() else { return };
        let from = cx.clusters.iter().find(|cluster| logs.id(&cluster.config.name) == Some(left));
        if let Some(both) = from.zip(cx.clusters.iter().find(|cluster| logs.is_home(&cluster.config.name))) {
            logs.mirroring.report(id.name(), both.into(), async {}, logs.uncopied.clone(), &cx.around.tasks);
        }
    }
}

/// Whether the active cluster is a replica. Migrated topics have logs before any switch.
fn has_switched(logs: &ChainLogs) -> bool {
    !logs.logs().is_empty() && logs.clusters().is_some_and(|all| all.newest() > 0)
}

fn leaders(clusters: [&ClusterMonitor; 2], dialer: &Dialer) -> [Leaders; 2] {
    clusters.map(|cluster| Leaders::new(cluster.shared.topology.load(), dialer.of(&cluster.config.name)))
}

/// Waits until the target of a planned switch has the copies. Returns whether that was within `patience`.
pub(in super::super) fn copies_caught_up(
    clusters: [&ClusterMonitor; 2],
    patience: Duration,
    dialer: &Dialer,
    chain: ChainId,
) -> impl Future<Output = bool> + Send + use<> {
    let [source, target] = clusters.map(|cluster| fresh_leaders(cluster, dialer));
    async move {
        let Err(why) = caught_up(async { tokio::try_join!(source, target) }, patience).await else {
            return true;
        };
        tracing::error!(
            virtual_cluster = chain.name(),
            "the switch was cancelled after {patience:?}: {why}; check the replication, or force the switch and lose the uncopied records"
        );
        false
    }
}

/// Lists the topics first. This instance may have just started, or another one may have created a topic.
fn fresh_leaders(
    cluster: &ClusterMonitor,
    dialer: &Dialer,
) -> impl Future<Output = Result<Leaders, String>> + Send + use<> {
    let (listed, topology) = (cluster.refresher.poll(), cluster.shared.topology.clone());
    let (name, dialer) = (cluster.config.name.clone(), dialer.of(&cluster.config.name));
    async move {
        listed.await;
        let topology = topology.load();
        if topology.brokers.is_empty() {
            return Err(format!("{name} has not listed its topics"));
        }
        Ok(Leaders::new(topology, dialer))
    }
}

/// Waits until the target lacks nothing. A lag up to [`UNCOPIED_BOUND`] is accepted if it stays.
async fn caught_up(
    leaders: impl Future<Output = Result<(Leaders, Leaders), String>>,
    patience: Duration,
) -> Result<(), String> {
    let mut last = Err("no answer in time".to_owned());
    let measuring = async {
        let (mut source, mut target) = match leaders.await {
            Ok(leaders) => leaders,
            Err(why) => return last = Err(why),
        };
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
