//! The health checks of the load balancers in front of a fleet, which work as those of HAProxy.

use crate::{
    http,
    machine::Machine,
    setup,
    sys::{ANY_HOST, network},
};
use pointsman_testkit::sites::Site;
use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::{sleep, timeout};

const PROCESS: &str = "balancer";
const INTERVAL: Duration = Duration::from_secs(1);
/// An instance is taken out after so many failed checks, and back after one that passes.
const FALL: usize = 2;

#[derive(Clone)]
struct Balancer {
    /// `None`: that of the clients without a site.
    site: Option<Site>,
    /// It also ends the connections to an instance that answers, but is not ready.
    ends_sessions: bool,
    ready: Arc<Mutex<BTreeSet<Site>>>,
}

/// Starts that of each site, and one for all other clients.
pub(crate) fn start(machine: &mut Machine, ends_sessions: bool) {
    for site in Site::ALL.map(Some).into_iter().chain([None]) {
        let balancer = Balancer { site, ends_sessions, ready: Arc::default() };
        machine.site = site;
        for instance in Site::ALL {
            machine.spawn(PROCESS, balancer.clone().check(instance));
        }
    }
    machine.site = None;
}

impl Balancer {
    async fn check(self, instance: Site) {
        let mut failures = 0;
        loop {
            let call = http::call(setup::admin(instance.number().into()), "/readyz".into(), None);
            let answer = timeout(INTERVAL, call).await;
            failures = if matches!(answer, Ok(Ok(_))) { 0 } else { failures + 1 };
            if failures == 0 || failures >= FALL {
                self.set_ready(instance, failures == 0);
            }
            // Clients would otherwise wait for their own time-outs, which Pointsman cannot shorten over a silent link.
            if failures >= FALL && (self.ends_sessions || answer.is_err()) {
                network::end_sessions(&self.host(), address(instance));
            }
            sleep(INTERVAL).await;
        }
    }

    fn set_ready(&self, instance: Site, is_ready: bool) {
        let mut ready = self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        let has_changed = if is_ready { ready.insert(instance) } else { ready.remove(&instance) };
        if has_changed {
            let local = self.site.filter(|site| ready.contains(site));
            let chosen = ready.iter().filter(|site| local.is_none_or(|local| local == **site));
            network::set_servers(&self.host(), chosen.copied().map(address).collect());
        }
    }

    fn host(&self) -> String {
        self.site.map_or_else(|| ANY_HOST.to_owned(), |site| format!("{site:?}"))
    }
}

fn address(instance: Site) -> Ipv4Addr {
    setup::host(instance.number().into())
}
