//! The times in which a broker hangs although the drill has done nothing to it, as on an overloaded machine.
//!
//! With its default probes Pointsman then drops that broker's connections. The drill asks the brokers itself, so no word of Pointsman is the excuse.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::bench::now_ns;
use crate::kafka::{Cluster, node_ids};

/// Both the pause between two requests and the wait for an answer. So no hang of 1 s, the default timeout of a probe, is missed.
const HALF_A_PROBE: Duration = Duration::from_millis(500);

/// A thread for each broker of a cluster. It ends when its sender is dropped.
pub(super) struct Hangs(Vec<(Sender<()>, Watcher)>);

type Watcher = JoinHandle<Vec<Range<u64>>>;

impl Hangs {
    pub(super) fn watch(cluster: &Cluster) -> Self {
        let spawn = |address| {
            let (stop, stopped) = mpsc::channel();
            (stop, thread::spawn(move || watch(address, &stopped)))
        };
        Self(cluster.addresses().into_iter().map(spawn).collect())
    }

    /// Each wait in vain, on the drivers' clock.
    pub(super) fn finish(self) -> Vec<Range<u64>> {
        let watchers = Vec::from_iter(self.0.into_iter().map(|(_, watcher)| watcher));
        watchers.into_iter().flat_map(JoinHandle::join).flatten().collect()
    }
}

/// A broker that refuses the connection does not hang.
fn watch(address: SocketAddr, stopped: &Receiver<()>) -> Vec<Range<u64>> {
    let mut hangs = Vec::new();
    while stopped.recv_timeout(HALF_A_PROBE) == Err(RecvTimeoutError::Timeout) {
        let (since, asked) = (now_ns(), Instant::now());
        drop(node_ids(address, HALF_A_PROBE));
        hangs.extend((asked.elapsed() >= HALF_A_PROBE).then(|| since..now_ns()));
    }
    hangs
}
