//! Opens and replaces the [spare connections](pointsman_socket::Spares) of a cluster.

use crate::tasks::Tasks;
use pointsman_core::{
    config::Address,
    limits::{CONNECT_TIMEOUT, ENTRY_TIMEOUT, SPARE_PACE},
};
use pointsman_socket::{Access, Dialer, leaves_reserve};
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// Time between two looks at connections when none is missing.
const IDLE: Duration = Duration::from_secs(1);
/// The pause after a connection has failed. Probes judge the broker.
const AFTER_FAILURE: Duration = Duration::from_secs(10);

/// The connections that a cluster should have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    /// Connections to other brokers are closed.
    pub(crate) brokers: Vec<Address>,
    /// Connections are opened up to this number for each broker. Further ones stay until they are used or too old.
    pub(crate) each: usize,
}

impl Wanted {
    /// A client connection has one connection to each broker at most. `limit` is for all brokers together.
    pub(crate) fn new(brokers: Vec<Address>, clients: usize, limit: usize) -> Self {
        let each = limit.checked_div(brokers.len()).unwrap_or(0).min(clients);
        Self { brokers, each }
    }
}

/// The task of one cluster. It ends with its group of tasks.
#[derive(Debug)]
pub(crate) struct Keeper(watch::Sender<Wanted>);

impl Keeper {
    pub(crate) fn start(dialer: Dialer, tasks: &Tasks) -> Self {
        let (sender, wanted) = watch::channel(Wanted::default());
        tasks.spawn(keep(dialer, wanted));
        Self(sender)
    }

    pub(crate) fn want(&self, wanted: Wanted) {
        self.0.send_if_modified(|before| std::mem::replace(before, wanted) != *before);
    }
}

async fn keep(dialer: Dialer, mut changes: watch::Receiver<Wanted>) {
    while changes.changed().await.is_ok() {
        while let Some(access) = dialer.access() {
            let wanted = changes.borrow_and_update().clone();
            access.spares.retain(&wanted.brokers);
            if wanted.brokers.is_empty() {
                break;
            }
            sleep(round(&dialer, &access, &wanted).await).await;
        }
    }
}

/// Opens one connection to each broker that lacks some. Returns the pause before the next round.
async fn round(dialer: &Dialer, access: &Access, wanted: &Wanted) -> Duration {
    let mut pause = None;
    for broker in wanted.brokers.iter().filter(|broker| access.spares.count(broker) < wanted.each) {
        let is_added =
            timeout(CONNECT_TIMEOUT + ENTRY_TIMEOUT, add(dialer, access, broker)).await == Ok(Some(()));
        pause = pause.max(Some(if is_added { Duration::ZERO } else { AFTER_FAILURE }));
        sleep(SPARE_PACE).await;
    }
    pause.unwrap_or(IDLE)
}

async fn add(dialer: &Dialer, access: &Access, broker: &Address) -> Option<()> {
    let socket =
        dialer.dial(broker, CONNECT_TIMEOUT).await.ok().filter(|socket| leaves_reserve(socket, 0))?;
    // If a reload has replaced `access` meanwhile, the connection ends with it.
    access.spares.add(broker, dialer.enter(socket, broker).await.ok()?);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_no_more_than_clients_can_use_and_the_limit_allows() {
        let brokers = |count| (0..count).map(|port| Address { host: "broker".into(), port }).collect();
        let each = |count, clients, limit| Wanted::new(brokers(count), clients, limit).each;
        assert_eq!([each(3, 5, 128), each(3, 500, 128), each(3, 0, 128)], [5, 42, 0]);
        assert_eq!([each(3, 5, 0), each(0, 5, 128), each(200, 5, 128)], [0; 3]);
    }
}
