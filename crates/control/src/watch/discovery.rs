//! The source of a cluster's bootstrap servers: a list, a file, or a DNS SRV record.
//!
//! If a source fails or is empty, the last valid list stays, and the failure is logged once. The list is only needed
//! for the first contact: the brokers of a cluster are known from its metadata.

mod check;
mod dns;
mod file;
mod srv;

use crate::tasks::spawn_blocking;
pub(crate) use check::faults;
use pointsman_core::config::{Address, Bootstrap, ClusterConfig};
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Watches the bootstrap servers of a cluster until `stop`. The list is empty until a file or DNS server has answered.
/// The task belongs to `tasks`; a static list needs none.
pub fn watch(
    cluster: &ClusterConfig,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> watch::Receiver<Vec<Address>> {
    let (source, refresh) = match &cluster.bootstrap {
        Bootstrap::Static(servers) => return watch::channel(servers.clone()).1,
        Bootstrap::File { path, refresh } => (Source::File(path.as_path().into()), *refresh),
        Bootstrap::Srv { name, refresh, resolver } => {
            (Source::Srv(srv::Lookup::new(name.clone(), *resolver)), *refresh)
        }
    };
    let (sender, receiver) = watch::channel(Vec::new());
    let watcher = Watcher { cluster: cluster.name.clone(), source, failing: false, sender };
    tasks.spawn(stop.clone().run_until_cancelled_owned(watcher.run(refresh)));
    receiver
}

enum Source {
    File(Arc<std::path::Path>),
    Srv(srv::Lookup),
}

impl Source {
    /// The present servers, at least one.
    async fn ask(&self) -> Result<Vec<Address>, String> {
        match self {
            Self::File(path) => {
                let path = path.clone();
                let read = spawn_blocking(move || file::read(&path)).await;
                read.unwrap_or_else(|_| Err("the process is shutting down".into()))
            }
            Self::Srv(lookup) => lookup.ask().await,
        }
    }
}

struct Watcher {
    cluster: Arc<str>,
    source: Source,
    /// Whether the last attempt failed, because only the first failure is logged.
    failing: bool,
    sender: watch::Sender<Vec<Address>>,
}

impl Watcher {
    async fn run(mut self, refresh: Duration) {
        let mut ticks = time::interval(refresh);
        ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.sender.closed() => return,
            }
            let answer = self.source.ask().await;
            self.take(answer);
        }
    }

    fn take(&mut self, answer: Result<Vec<Address>, String>) {
        match answer {
            Ok(servers) => {
                self.failing = false;
                let changed = self.sender.send_if_modified(|known| {
                    let changed = *known != servers;
                    *known = servers;
                    changed
                });
                if changed {
                    let servers: Vec<_> = self.sender.borrow().iter().map(ToString::to_string).collect();
                    tracing::info!(
                        cluster = &*self.cluster,
                        servers = servers.join(", "),
                        "bootstrap servers"
                    );
                }
            }
            Err(reason) if !self.failing => {
                self.failing = true;
                let kept = self.sender.borrow().len();
                tracing::warn!(
                    cluster = &*self.cluster,
                    kept,
                    "no bootstrap servers from their source, the last known ones stay: {reason}"
                );
            }
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests;
