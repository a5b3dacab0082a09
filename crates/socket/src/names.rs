//! Name resolution, with the last known addresses of each host.
//!
//! The resolver of the system blocks its thread, for up to half a minute if a DNS server does not answer. So each
//! look-up has its own thread, and all connections to a host share it. If earlier addresses are known, they are used
//! after [`KNOWN_AFTER`].

use pointsman_core::limits;
use std::{
    collections::HashMap,
    fmt, io,
    net::{IpAddr, ToSocketAddrs},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// How long a connection waits for the resolver if earlier addresses are known.
const KNOWN_AFTER: Duration = Duration::from_millis(200);

/// At least one address, or an error.
type Answer = Result<Vec<IpAddr>, Arc<io::Error>>;
type Resolve = dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync;

pub(crate) struct Names {
    resolve: Box<Resolve>,
    hosts: Mutex<HashMap<Arc<str>, Host>>,
    /// Number of look-ups in progress.
    running: AtomicUsize,
}

struct Host {
    /// The last known addresses.
    known: Vec<IpAddr>,
    /// The latest look-up. It has ended when it has an answer or no sender.
    lookup: watch::Receiver<Option<Answer>>,
    asked: Instant,
}

impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Names").field("hosts", &self.hosts().len()).finish_non_exhaustive()
    }
}

impl Names {
    pub(crate) fn new(resolve: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static) -> Self {
        Self { resolve: Box::new(resolve), hosts: Mutex::default(), running: AtomicUsize::new(0) }
    }

    fn hosts(&self) -> MutexGuard<'_, HashMap<Arc<str>, Host>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a look-up, or joins the one in progress.
    pub(crate) fn look_up(self: &Arc<Self>, host: &Arc<str>) -> Lookup {
        let now = Instant::now();
        let mut hosts = self.hosts();
        if let Some(entry) = hosts.get_mut(host) {
            entry.asked = now;
            if entry.lookup.has_changed().is_err() || entry.lookup.borrow().is_some() {
                entry.lookup = self.start(host);
            }
            return Lookup::new(entry.known.clone(), entry.lookup.clone(), now);
        }
        if hosts.len() >= limits::HOST_NAMES {
            let oldest = hosts.iter().min_by_key(|(_, entry)| entry.asked).map(|(name, _)| name.clone());
            oldest.and_then(|name| hosts.remove(&name));
        }
        let lookup = self.start(host);
        hosts.insert(host.clone(), Host { known: Vec::new(), lookup: lookup.clone(), asked: now });
        Lookup::new(Vec::new(), lookup, now)
    }

    fn start(self: &Arc<Self>, host: &Arc<str>) -> watch::Receiver<Option<Answer>> {
        let (sender, receiver) = watch::channel(None);
        if self.running.fetch_add(1, Ordering::Relaxed) >= limits::LOOK_UPS {
            self.running.fetch_sub(1, Ordering::Relaxed);
            sender.send_replace(Some(Err(Arc::new(rustix::io::Errno::AGAIN.into()))));
            return receiver;
        }
        let (names, host) = (self.clone(), host.clone());
        let look_up = move || {
            let answer = names.ask(&host);
            names.running.fetch_sub(1, Ordering::Relaxed);
            sender.send_replace(Some(answer));
        };
        if let Err(error) = thread::Builder::new().name("look-up".into()).spawn(look_up) {
            self.running.fetch_sub(1, Ordering::Relaxed);
            return watch::channel(Some(Err(Arc::new(error)))).1;
        }
        receiver
    }

    /// Calls the resolver, which blocks, and stores the addresses.
    fn ask(&self, host: &str) -> Answer {
        let found = (self.resolve)(host)?;
        if found.is_empty() {
            return Err(Arc::new(io::Error::new(io::ErrorKind::NotFound, "the name has no address")));
        }
        if let Some(entry) = self.hosts().get_mut(host) {
            entry.known.clone_from(&found);
        }
        Ok(found)
    }
}

/// The resolver of the system.
pub(crate) fn system(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
}

/// The addresses of a host as they become known: those of a quick answer or the last known ones, then those of a late
/// answer.
pub(crate) struct Lookup {
    /// The last known addresses, until they have been returned.
    known: Vec<IpAddr>,
    known_at: Instant,
    answer: watch::Receiver<Option<Answer>>,
    over: bool,
}

impl Lookup {
    fn new(known: Vec<IpAddr>, answer: watch::Receiver<Option<Answer>>, now: Instant) -> Self {
        Self { known, known_at: now + KNOWN_AFTER, answer, over: false }
    }

    /// For a host that is an IP address.
    pub(crate) fn literal(ip: IpAddr) -> Self {
        Self::new(Vec::new(), watch::channel(Some(Ok(vec![ip]))).1, Instant::now())
    }

    /// Whether all addresses have been returned.
    pub(crate) fn is_over(&self) -> bool {
        self.over
    }

    /// The next addresses. Dropping this future loses none.
    pub(crate) async fn next(&mut self) -> Answer {
        let answered = self.answer.wait_for(Option::is_some);
        let answer = if self.known.is_empty() {
            answered.await
        } else {
            match timeout_at(self.known_at, answered).await {
                Ok(answer) => answer,
                Err(_) => return Ok(std::mem::take(&mut self.known)),
            }
        };
        let gone = || Err(Arc::new(io::Error::other("the look-up was given up")));
        let answer = answer.ok().and_then(|answer| answer.clone()).unwrap_or_else(gone);
        self.over = true;
        match answer {
            Err(_) if !self.known.is_empty() => Ok(std::mem::take(&mut self.known)),
            answer => answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_is_not_reused_while_its_thread_is_still_alive() {
        let (old, new) = (IpAddr::from([127, 0, 0, 2]), IpAddr::from([127, 0, 0, 3]));
        let (names, host) = (Arc::new(Names::new(move |_| Ok(vec![new]))), Arc::<str>::from("broker"));
        let (_thread, lookup) = watch::channel(Some(Ok(vec![old])));
        names.hosts().insert(host.clone(), Host { known: Vec::new(), lookup, asked: Instant::now() });
        assert_eq!(names.look_up(&host).next().await.expect("an address"), [new]);
    }
}
