//! Opens and replaces the [spare connections](pointsman_socket::Spares) of a cluster.

use crate::tasks::Tasks;
use pointsman_core::{
    config::Address,
    limits::{CONNECT_TIMEOUT, ENTRY_TIMEOUT, SPARE_PACE},
};
use pointsman_socket::{Access, Dialer, leaves_reserve};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// Time between two looks at connections when none is missing.
const IDLE: Duration = Duration::from_secs(1);
/// A broker gets no new connection for so long after one has failed. Only probes judge its health.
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
    pub(crate) fn start(cluster: Arc<str>, dialer: Dialer, tasks: &Tasks) -> Self {
        let (sender, wanted) = watch::channel(Wanted::default());
        tasks.spawn(keep(cluster, dialer, wanted));
        Self(sender)
    }

    pub(crate) fn want(&self, wanted: Wanted) {
        self.0.send_if_modified(|before| std::mem::replace(before, wanted) != *before);
    }
}

async fn keep(cluster: Arc<str>, dialer: Dialer, mut changes: watch::Receiver<Wanted>) {
    // The brokers that are left alone, and until when.
    let mut paused = HashMap::<Address, Instant>::new();
    while changes.changed().await.is_ok() {
        while let Some(access) = dialer.access() {
            let wanted = changes.borrow_and_update().clone();
            // With TLS 1.3 a broker refuses a client certificate only after the handshake.
            let closing = access.spares.retain(&wanted.brokers);
            paused.retain(|broker, until| Instant::now() < *until && wanted.brokers.contains(broker));
            paused.extend(closing.into_iter().map(|broker| (broker, Instant::now() + AFTER_FAILURE)));
            if wanted.brokers.is_empty() {
                break;
            }
            let lacks = |broker: &&Address| {
                !paused.contains_key(*broker) && access.spares.count(broker) < wanted.each
            };
            let Some(broker) =
                wanted.brokers.iter().filter(lacks).min_by_key(|broker| access.spares.count(broker))
            else {
                sleep(IDLE).await;
                continue;
            };
            if let Err(why) = add(&dialer, &access, broker).await {
                tracing::info!(cluster = &*cluster, %broker, "a spare connection could not be opened: {why}");
                paused.insert(broker.clone(), Instant::now() + AFTER_FAILURE);
            }
            sleep(SPARE_PACE).await;
        }
    }
}

async fn add(dialer: &Dialer, access: &Access, broker: &Address) -> Result<(), String> {
    let open = async {
        let socket = dialer.dial(broker, CONNECT_TIMEOUT).await.map_err(|error| error.to_string())?;
        if !leaves_reserve(&socket, 0) {
            return Err("too many files are open".into());
        }
        dialer.enter(socket, broker).await.map_err(|error| error.to_string())
    };
    let opened =
        timeout(CONNECT_TIMEOUT + ENTRY_TIMEOUT, open).await.map_err(|_| "the broker is too slow")??;
    // If a reload has replaced `access` meanwhile, the connection ends with it.
    access.spares.add(broker, opened);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::config::ClusterAccess;
    use tokio::net::TcpListener;

    #[test]
    fn there_are_no_more_than_clients_can_use_and_the_limit_allows() {
        let brokers = |count| (0..count).map(|port| Address { host: "broker".into(), port }).collect();
        let each = |count, clients, limit| Wanted::new(brokers(count), clients, limit).each;
        assert_eq!([each(3, 5, 128), each(3, 500, 128), each(3, 0, 128)], [5, 42, 0]);
        assert_eq!([each(3, 5, 0), each(0, 5, 128), each(200, 5, 128)], [0; 3]);
    }

    #[tokio::test]
    async fn a_broker_that_closes_every_connection_is_left_alone_and_delays_no_other() {
        const EACH: usize = 20;
        let listen = async || TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (closing, keeping) = (listen().await, listen().await);
        let address = |of: &TcpListener| Address {
            host: "127.0.0.1".into(),
            port: of.local_addr().expect("bound").port(),
        };
        let (name, tasks, begun) = (Arc::<str>::from("standby"), Tasks::default(), Instant::now());
        let dialer = Dialer::default().of(&name);
        dialer.set_access(name.clone(), &ClusterAccess::default());
        let keeper = Keeper::start(name, dialer, &tasks);

        keeper.want(Wanted { brokers: vec![address(&closing), address(&keeping)], each: EACH });

        let (mut closed, mut kept) = (0, Vec::new());
        let accept = async {
            while kept.len() < EACH {
                tokio::select! {
                    _ = closing.accept() => closed += 1,
                    accepted = keeping.accept() => kept.push(accepted.expect("a connection")),
                }
            }
        };
        timeout(Duration::from_secs(120), accept).await.expect("the other broker gets its connections");
        // A few may be opened before the end of the first is noticed.
        let pauses = 1 + begun.elapsed().as_secs() / AFTER_FAILURE.as_secs();
        assert!(closed <= 10 * pauses, "{closed} connections");
        tasks.end().await;
    }
}
