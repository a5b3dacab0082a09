//! The setup of a passthrough connection: it finds the slot, chooses a broker and connects to it.

use super::{
    pump::Pump,
    target::{Incoming, Target, Validity, close, reset, view},
};
use crate::{dial, hello, shared::Shared, workers::WorkerSlot};
use pointsman_core::{
    cluster::Cluster,
    config::Address,
    limits,
    observe::{metrics::CloseReason, signal::Signal},
    session::Close,
    snapshot::passthrough::Slot,
};
use pointsman_socket::is_shortage;
use std::io;
use tokio::{
    net::TcpStream,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

/// Serves a client until its connection ends, and returns the reason. The worker slot is in use until then.
pub(crate) async fn run(mut incoming: Incoming, stop: CancellationToken, _worker: WorkerSlot) -> Close {
    match incoming.connect(&stop).await {
        Ok((target, broker, head)) => {
            drop(stop);
            Pump::new(incoming, broker, target, head).run().await
        }
        Err(close) => {
            // The client notices at once that no broker serves it.
            reset(&incoming.client);
            close
        }
    }
}

impl Incoming {
    async fn connect(&mut self, stop: &CancellationToken) -> Result<(Target, TcpStream, Vec<u8>), Close> {
        let (slot, head) = match self.slot {
            Some(slot) => (slot, Vec::new()),
            None => tokio::select! {
                named = self.named_slot() => named?,
                () = stop.cancelled() => return Err(shutting_down()),
            },
        };
        loop {
            let target = self.choose_broker(slot).await?;
            if let Some((target, broker)) = self.dial(target, stop).await? {
                return Ok((target, broker, head));
            }
        }
    }

    /// The slot of the TLS server name, and all bytes that were read.
    async fn named_slot(&mut self) -> Result<(usize, Vec<u8>), Close> {
        let late = |_| {
            close(CloseReason::HelloTimeout, format!("no ClientHello within {:?}", limits::HELLO_TIMEOUT))
        };
        let (name, head) =
            timeout(limits::HELLO_TIMEOUT, hello::read(&mut self.client)).await.map_err(late)??;
        let name =
            name.ok_or_else(|| close(CloseReason::NoServerName, "the ClientHello has no server name"))?;
        let snapshot = self.snapshots.borrow().clone();
        let virtual_cluster = snapshot.virtual_cluster(&self.shared.name);
        let found = virtual_cluster.and_then(|v| {
            let names = v.passthrough.as_ref()?.rules.sni.as_ref()?;
            if *names.bootstrap == *name {
                let next = usize::try_from(self.shared.spread.next()).unwrap_or(0);
                return next.checked_rem(v.slots.len());
            }
            v.slots.iter().position(|slot| *slot.host == *name)
        });
        Ok((found.ok_or_else(|| hello::unknown_host(&name))?, head))
    }

    /// Chooses the broker that the slot leads to. During a switch it waits for the new cluster.
    async fn choose_broker(&mut self, slot: usize) -> Result<Target, Close> {
        let deadline = Instant::now() + limits::PASSTHROUGH_WAIT;
        let nowhere = || close(CloseReason::NoCluster, "no cluster is available");
        loop {
            let snapshot = self.snapshots.borrow_and_update().clone();
            let view = view(&self.shared.name, &snapshot).ok_or_else(nowhere)?;
            match view.slots.get(slot) {
                Some(Slot::To { cluster, since, .. }) => {
                    let mark = self.generations.mark(&self.shared.name, snapshot.generation);
                    // A fence that passed before the mark existed has not waited for this connection.
                    if self.snapshots.has_changed().unwrap_or(false) {
                        continue;
                    }
                    let now = self.shared.now();
                    let broker = view.outliers.pick(&cluster.bootstrap, slot, now).ok_or_else(nowhere)?;
                    return Ok(Target {
                        slot,
                        cluster: cluster.clone(),
                        broker: broker.clone(),
                        since: *since,
                        rules: view.rules.clone(),
                        outliers: view.outliers.clone(),
                        mark,
                    });
                }
                Some(Slot::Wait { .. }) => {
                    let changed = timeout_at(deadline, self.snapshots.changed()).await;
                    if !matches!(changed, Ok(Ok(()))) {
                        return Err(nowhere());
                    }
                }
                Some(Slot::Nowhere) | None => return Err(nowhere()),
            }
        }
    }

    /// Connects to the broker. `None`: the slot leads elsewhere now, so the caller has to choose again.
    async fn dial(
        &mut self,
        mut target: Target,
        stop: &CancellationToken,
    ) -> Result<Option<(Target, TcpStream)>, Close> {
        let shared = self.shared.clone();
        let address = target.broker.clone();
        let dialling = dial::dial(&shared.dialer, &address, target.rules.connect_timeout);
        tokio::pin!(dialling);
        loop {
            tokio::select! {
                biased;
                changed = self.snapshots.changed() => {
                    changed.map_err(|_| shutting_down())?;
                    let snapshot = self.snapshots.borrow_and_update().clone();
                    if target.check(&shared.name, &snapshot) != Validity::Current {
                        return Ok(None);
                    }
                    target.mark.advance(snapshot.generation);
                }
                dialled = &mut dialling => {
                    return match dialled {
                        Ok(broker) => {
                            target.outliers.well(&address);
                            Ok(Some((target, broker)))
                        }
                        Err(error) => self.failed(&target, &error),
                    };
                }
                () = stop.cancelled() => return Err(shutting_down()),
            }
        }
    }

    /// Handles a broker that cannot be reached. If it becomes an outlier, the caller has to choose again, and gets the
    /// next broker.
    fn failed(&self, target: &Target, error: &io::Error) -> Result<Option<(Target, TcpStream)>, Close> {
        if is_shortage(error) {
            let detail = format!("this host is out of resources: {error}");
            return Err(close(CloseReason::OutOfResources, detail));
        }
        self.shared.broker_failed(&target.cluster, &target.broker, error);
        let (servers, rules) = (&target.cluster.bootstrap, &target.rules.outliers);
        if target.outliers.failed(servers, &target.broker, rules, self.shared.now()) {
            self.shared.metrics.ejections.add(1);
            let (cluster, broker) = (&*target.cluster.name, &target.broker);
            warn!(cluster, %broker, %error, "connections to the broker fail; its slots lead to other brokers for {:?}", rules.eject_for);
            return Ok(None);
        }
        Err(close(CloseReason::UpstreamFailed, format!("broker {}: {error}", target.broker)))
    }
}

impl Shared {
    /// Asks the control plane to probe a broker.
    pub(super) fn broker_failed(&self, cluster: &Cluster, broker: &Address, error: &io::Error) {
        let failure = dial::failure(error);
        let signal = Signal::BrokerFailed { cluster: cluster.name.clone(), broker: broker.clone(), failure };
        self.signals.send(signal);
    }
}

fn shutting_down() -> Close {
    close(CloseReason::Drained, "the process is shutting down")
}
