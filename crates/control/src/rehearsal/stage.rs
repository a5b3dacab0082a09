//! The private virtual cluster: both planes, the links that can be cut, and what its status says. Clusters are named by their place in its chain.

use super::plan::{NAME, Plan};
use crate::{
    ControlPlane,
    adoption::leave,
    clock::Clock,
    handle::{Handle, Request, ShuttingDown},
    kafka::Fault,
    replication::verify,
    tasks::Boxed,
};
use pointsman_core::{
    config::Config,
    failover::{Command, Hold, HoldChange, Purpose},
    observe::{
        readiness::Verdict,
        replication::{StandbyCopy, Verification},
        status::{ChainStatus, Status},
    },
};
use pointsman_socket::{Dialer, Invitations, Links};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

/// Starts both planes on the present runtime, without a stored state. Their one port admits only invited connections.
pub type Launch = fn(Config, Dialer, Arc<Invitations>) -> Boxed<'static, Result<Planes, String>>;

/// What [`Launch`] has started. Only the binary knows both planes.
pub struct Planes {
    /// The control plane.
    pub control: ControlPlane,
    /// Its clock.
    pub clock: Clock,
    /// Where the data plane listens.
    pub port: SocketAddr,
    /// Ends the data plane when it is awaited.
    pub shut_down: Boxed<'static, ()>,
}

pub(super) struct Stage {
    planes: Planes,
    config: Config,
    handle: Handle,
    links: Arc<Links>,
    pub(super) invitations: Arc<Invitations>,
}

impl std::fmt::Debug for Planes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Planes").field(&self.port).finish()
    }
}

impl Stage {
    pub(super) async fn start(plan: &Plan, launch: Launch) -> Result<Self, Fault> {
        let (links, invitations) = (Arc::<Links>::default(), Arc::<Invitations>::default());
        let launched =
            launch(plan.private.clone(), Dialer::default().over(links.clone()), invitations.clone());
        let planes = launched.await.map_err(Fault::lasting)?;
        Ok(Self { handle: planes.control.handle(), planes, config: plan.private.clone(), links, invitations })
    }

    /// Afterwards no task of it reaches a cluster, whether it has ended or not.
    pub(super) async fn stop(self) {
        self.config.clusters.iter().for_each(|cluster| self.links.cut(&cluster.name));
        let Planes { control, shut_down, .. } = self.planes;
        drop(timeout(Duration::from_secs(3), async { tokio::join!(shut_down, control.stop()) }).await);
    }

    pub(super) fn port(&self) -> SocketAddr {
        self.planes.port
    }

    fn name(&self, cluster: usize) -> &Arc<str> {
        &self.config.clusters[cluster].name
    }

    pub(super) fn cut(&self, cluster: usize) {
        self.links.cut(self.name(cluster));
    }

    pub(super) fn restore(&self, cluster: usize) {
        self.links.restore(self.name(cluster));
    }

    pub(super) async fn poll_topics(&self, cluster: usize) {
        self.handle.poll_topics(self.name(cluster).clone()).await;
    }

    async fn status(&self) -> Result<Status, Fault> {
        self.handle.status().await.map_err(ended)
    }

    async fn chain(&self) -> Result<ChainStatus, Fault> {
        self.status().await?.virtual_clusters.pop().map(|of| of.home).ok_or_else(|| ended(ShuttingDown))
    }

    pub(super) async fn has_quorum(&self, cluster: usize, expected: bool) -> Result<(), Fault> {
        let (status, name) = (self.status().await?, self.name(cluster));
        let has_quorum = status.clusters.iter().any(|of| of.name == *name && of.quorum);
        require(has_quorum == expected, || {
            format!("{name} has {} quorum", if expected { "no" } else { "still" })
        })
    }

    pub(super) async fn serves(&self, cluster: usize) -> Result<(), Fault> {
        let (chain, name) = (self.chain().await?, self.name(cluster));
        let fault = chain.one_log.and_then(|logs| logs.switch_fault).map(|why| format!(": {why}"));
        require(chain.active.as_ref() == Some(name), || {
            format!("{name} does not take over{}", fault.unwrap_or_default())
        })
    }

    /// The command for a planned move to a cluster: a failback to the first one, or else a switch.
    pub(super) async fn command(&self, to: usize) -> Result<(), Fault> {
        let switch = Command::Switch { to: self.name(to).clone(), seen: None, force: false };
        self.order(if to == 0 { Command::Failback } else { switch }).await
    }

    async fn order(&self, command: Command) -> Result<(), Fault> {
        let decided = self.handle.command(NAME.into(), command).await.map_err(ended)?;
        decided.map(drop).map_err(|why| Fault::transient(format!("the command is refused: {why}")))
    }

    pub(super) async fn copy(&self, standby: usize) -> Result<StandbyCopy, Fault> {
        let mut copies = self.chain().await?.one_log.into_iter().flat_map(|logs| logs.standbys);
        let copy = copies.find(|copy| copy.cluster == *self.name(standby) && copy.reachable);
        copy.ok_or_else(|| Fault::transient(format!("nothing is copied to {}", self.name(standby))))
    }

    /// Whether the copier calls a standby fit for a failover of so many topics.
    pub(super) async fn follows(&self, standby: usize, topics: usize) -> Result<(), Fault> {
        let (copy, name) = (self.copy(standby).await?, self.name(standby));
        if let Some(topic) = copy.topics.iter().find(|topic| topic.verdict != Verdict::Ready) {
            let flaw = || serde_json::json!(topic.flaw).as_str().unwrap_or_default().replace('_', " ");
            let why = topic.reason.clone().unwrap_or_else(flaw);
            return Err(Fault::transient(format!(
                "the copy of topic {} on {name} is not ready: {why}",
                topic.topic
            )));
        }
        require(copy.ready && copy.topics_total >= topics, || format!("{name} has not caught up"))?;
        self.is_protected().await
    }

    /// An asynchronous chain always is.
    pub(super) async fn is_protected(&self) -> Result<(), Fault> {
        let Some(protection) = self.chain().await?.one_log.and_then(|logs| logs.synchronous) else {
            return Ok(());
        };
        let reason = protection.standbys.iter().find_map(|standby| standby.reason.as_deref());
        require(protection.protected && protection.unprotected_topics.is_empty(), || {
            format!("the standby is not in sync: {}", reason.unwrap_or("a topic is unprotected"))
        })
    }

    /// Whether the standby has every record, as `pointsman replication verify` finds.
    pub(super) async fn verify(&self) -> Result<(), Fault> {
        let copies = self.handle.ask(|reply| Request::Copies(NAME.into(), reply)).await.map_err(ended)?;
        let report = watch::Sender::new(Verification::default());
        verify::run(&copies.unwrap_or_default().standbys, &[], &report).await.map_err(Fault::transient)?;
        let report = report.borrow().clone();
        if let Some(finding) = report.findings.first() {
            let why =
                format!("{}:{} on {}: {}", finding.topic, finding.partition, finding.cluster, finding.reason);
            return Err(if report.different > 0 { Fault::lasting(why) } else { Fault::transient(why) });
        }
        require(report.equal > 0 && report.lag_records == 0, || {
            format!("the standby lacks {} offsets", report.lag_records)
        })
    }

    /// As an operator does before `pointsman leave`.
    pub(super) async fn stop_failovers(&self) -> Result<(), Fault> {
        let hold = Hold { purpose: Purpose::Leaving, reason: None, caller: None, since_ms: Clock::unix_ms() };
        self.order(Command::Holds(HoldChange::Hold(hold))).await
    }

    /// One step of `pointsman leave`. It fails unless that says *ready*.
    pub(super) fn leave(&self, order: leave::report::Order) -> Boxed<'static, Result<(), Fault>> {
        let (handle, clock) = (self.handle.clone(), self.planes.clock);
        let virtual_cluster = self.planes.control.snapshots().borrow().virtual_cluster(NAME).cloned();
        Box::pin(async move {
            let virtual_cluster = virtual_cluster.ok_or_else(|| ended(ShuttingDown))?;
            let report = watch::Sender::new(leave::report::Report::default());
            // Its own clients stay connected.
            let around = leave::Around { handle: &handle, clock, metrics: None };
            Box::pin(leave::run(around, &virtual_cluster, &order, &report)).await.map_err(Fault::lasting)?;
            report.send_modify(|report| report.end(&order, Ok(())));
            let report = report.borrow();
            require(report.state == leave::report::Outcome::Ready, || {
                format!("topics are unfit for direct readers: {}", serde_json::json!(report.topics))
            })
        })
    }
}

/// A condition that may still come about.
pub(super) fn require(holds: bool, why_not: impl FnOnce() -> String) -> Result<(), Fault> {
    if holds { Ok(()) } else { Err(Fault::transient(why_not())) }
}

fn ended(_: ShuttingDown) -> Fault {
    Fault::lasting("the private virtual cluster has ended")
}
