//! The way of signals to the control plane. Its queue is bounded, and clients can cause every kind of signal as often as they like.
//!
//! So each kind may fill only a part of the queue. The second half is reserved for failures, and takes one for each broker.

use pointsman_core::{config::Address, observe::signal::Signal};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::mpsc;

/// The sending end of the queue, for all connections of the process.
pub(crate) struct Signals {
    sender: mpsc::Sender<Signal>,
    /// The brokers, each with its cluster, whose failure is in the reserve. The lock also keeps two senders from taking the same room.
    reserved: Mutex<BTreeSet<(Arc<str>, Address)>>,
}

impl Signals {
    pub(crate) fn new(sender: mpsc::Sender<Signal>) -> Self {
        Self { sender, reserved: Mutex::default() }
    }

    /// Queues a signal, or drops it if its part of the queue is full.
    pub(crate) fn send(&self, signal: Signal) {
        let most = self.limit(&signal);
        // Without the lock, so that a flood of signals does not make the threads wait for each other.
        if self.queued() >= most {
            return;
        }
        let mut reserved = self.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let queued = self.queued();
        let is_crowded = queued >= self.sender.max_capacity().div_ceil(2);
        if !is_crowded {
            reserved.clear();
        }
        let has_room = queued < most
            && match &signal {
                Signal::BrokerFailed { cluster, broker, .. } if is_crowded => {
                    reserved.insert((cluster.clone(), broker.clone()))
                }
                _ => true,
            };
        if has_room {
            // It fails only after the control plane has stopped.
            let _ = self.sender.try_send(signal);
        }
    }

    fn queued(&self) -> usize {
        self.sender.max_capacity() - self.sender.capacity()
    }

    /// The length of the queue at which a signal is dropped.
    fn limit(&self, signal: &Signal) -> usize {
        let size = self.sender.max_capacity();
        match signal {
            Signal::BrokerFailed { .. } => size,
            // Requests wait for what the control plane does about these.
            Signal::TopologyStale { .. } | Signal::GroupBlocked { .. } | Signal::Renewed => size.div_ceil(2),
            // These are only logged.
            Signal::ProducerIdTooLarge { .. }
            | Signal::PositionsMoved { .. }
            | Signal::CommitDropped { .. }
            | Signal::TransactionOverChains { .. }
            | Signal::ZoneRefused { .. }
            | Signal::TransactionsRefused { .. } => size.div_ceil(4),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::observe::signal::Failure;

    const SIZE: usize = 16;

    fn failed(cluster: &str) -> Signal {
        let broker = "broker:9092".parse().expect("an address");
        Signal::BrokerFailed { cluster: cluster.into(), broker, failure: Failure::Reset }
    }

    fn stale() -> Signal {
        Signal::TopologyStale { cluster: "primary".into(), topics: vec!["missing".into()] }
    }

    fn refused() -> Signal {
        let client = (std::net::Ipv4Addr::LOCALHOST.into(), "client".into());
        Signal::ZoneRefused { virtual_cluster: "main".into(), client, why: "no log".into() }
    }

    /// Sends each of `floods` more often than the queue has room, then `last`. Returns the last signal in the queue. A second round shows
    /// that the first has left nothing behind.
    fn last_after(floods: &[Signal], last: &Signal) -> [Option<Signal>; 2] {
        let (sender, mut receiver) = mpsc::channel(SIZE);
        let signals = Signals::new(sender);
        [(); 2].map(|()| {
            for signal in floods.iter().flat_map(|signal| std::iter::repeat_n(signal, 2 * SIZE)) {
                signals.send(signal.clone());
            }
            signals.send(last.clone());
            std::iter::from_fn(|| receiver.try_recv().ok()).last()
        })
    }

    #[test]
    fn nothing_that_a_client_repeats_displaces_the_failure_of_a_broker() {
        let blocked = Signal::GroupBlocked { cluster: "primary".into() };
        let (floods, failure) = ([refused(), stale(), blocked, failed("other")], failed("primary"));
        for flood in floods.chunks(1).chain([&floods[..]]) {
            assert_eq!(last_after(flood, &failure), [Some(failure.clone()), Some(failure.clone())]);
        }
    }

    #[test]
    fn each_kind_fills_only_its_part_of_the_queue() {
        for (signal, part) in [(refused(), SIZE / 4), (stale(), SIZE / 2), (failed("primary"), SIZE / 2 + 1)]
        {
            let (sender, receiver) = mpsc::channel(SIZE);
            let signals = Signals::new(sender);
            (0..2 * SIZE).for_each(|_| signals.send(signal.clone()));
            assert_eq!(receiver.len(), part, "{signal:?}");
        }
    }

    #[test]
    fn lines_for_the_log_do_not_displace_a_lookup() {
        assert_eq!(last_after(&[refused()], &stale()), [Some(stale()), Some(stale())]);
    }
}
