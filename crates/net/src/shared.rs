//! What the connections of one virtual cluster share.

use crate::{fence::TimedPermit, jobs::Jobs, pipes::Pipes, signals::Signals, spread::Spread};
use pointsman_core::{
    Now,
    config::{ListenerTls, ProxyProtocol},
    fleet::Permission,
    observe::metrics::VirtualClusterMetrics,
};
use pointsman_socket::{Dialer, tls::Watched};
use std::sync::Arc;
use tokio::{runtime::Handle, time::Instant};

pub(crate) struct Shared {
    pub(crate) name: Arc<str>,
    pub(crate) dialer: Dialer,
    pub(crate) metrics: Arc<VirtualClusterMetrics>,
    pub(crate) signals: Arc<Signals>,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) pipes: Pipes,
    pub(crate) spread: Spread,
    /// Certificate and key, if clients use TLS.
    pub(crate) tls: Option<Watched<ListenerTls>>,
    /// The load balancers that may report the addresses of clients.
    pub(crate) proxy_protocol: Option<ProxyProtocol>,
    /// Only in a fleet.
    pub(crate) permit: Option<TimedPermit>,
    /// The runtime of the listeners.
    pub(crate) listeners: Handle,
    /// The origin of [`Now`].
    pub(crate) started: Instant,
}

impl Shared {
    /// See [`Permit::losses`](pointsman_core::fleet::Permit::losses).
    pub(crate) fn losses(&self) -> u64 {
        self.permit.as_ref().map_or(0, |permit| permit.0.losses())
    }

    /// What connections may do now.
    #[inline]
    pub(crate) fn permission(&self) -> Permission {
        self.permit.as_ref().map_or(Permission::Serve(0), |(permit, clock)| permit.for_clients(clock()))
    }

    /// See [`Permit::is_aside`](pointsman_core::fleet::Permit::is_aside).
    pub(crate) fn is_aside(&self) -> bool {
        self.permit.as_ref().is_some_and(|permit| permit.0.is_aside())
    }

    pub(crate) fn now(&self) -> Now {
        self.started.elapsed()
    }

    pub(crate) fn instant(&self, now: Now) -> Instant {
        self.started + now
    }
}
