//! The worker pool: one thread for each core, each with its own runtime. A connection runs on one of them.
//!
//! ```text
//!  acceptor ─▶ the first thread with few connections, else the one with the fewest ─▶ connection
//!                                ▲                                                      │ idle, its thread is busy
//!                                └──────────────── the least busy thread ◀──────────────┘ and another one is not
//! ```
//!
//! A runtime with several threads wakes a second thread for every burst of events, so that it can take over work. For
//! requests of some hundred bytes that costs more than the work itself. For the same reason the first connections share
//! a thread: it is woken less often for each of them, and their shared data stays in the caches of one core. When they
//! keep the thread busy most of the time, they move apart one by one.
//!
//! While logins fail, new connections begin on one further thread, the login thread, and leave it once they have logged in. So somebody
//! who guesses passwords takes one core at most, and delays no request of a client that has logged in.

use pointsman_core::Now;
use std::{
    io,
    num::NonZero,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};
use tokio::{net::TcpStream, runtime};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

/// Connections that share a thread before the next one gets any. An application has about as many to a few brokers.
const PACKED: usize = 8;
/// Time between two samples of the threads' load. Each sample moves one connection at most.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// A connection that has moved stays for this long, so that a busy one does not keep moving.
const MIN_STAY: Duration = Duration::from_secs(10);

/// The threads of the data plane. They end with this value.
pub(crate) struct WorkerPool {
    pool: Arc<Pool>,
    _ends: DropGuard,
}

/// The part that all slots share.
#[derive(Default)]
struct Pool {
    workers: Vec<Worker>,
    /// The login thread, if it could be started.
    logins: Option<runtime::Handle>,
    /// Time of the next sample, in nanoseconds of [`Now`].
    next_sample: AtomicU64,
    sample: Mutex<Sample>,
    always_move: AtomicBool,
    /// How often connections have changed their thread.
    moves: AtomicU64,
    /// How many connections have begun on the login thread.
    assigned_for_login: AtomicU64,
}

struct Worker {
    handle: runtime::Handle,
    connections: AtomicUsize,
}

/// The last sample.
#[derive(Default)]
struct Sample {
    at: Now,
    /// The total busy time of each thread.
    busy: Vec<Duration>,
}

/// The load of a thread.
#[derive(Debug, Clone, Copy)]
struct Load {
    connections: usize,
    /// Its busy time since the last sample.
    busy: Duration,
}

/// The place of one connection on a thread. It is free again when this is dropped.
pub(crate) struct WorkerSlot {
    pool: Arc<Pool>,
    /// `None`: the login thread.
    number: Option<usize>,
    /// The connection does not move before this time.
    stays: Now,
}

impl WorkerPool {
    /// Starts one thread for each core. If that fails, the connections use the present runtime.
    pub(crate) fn start() -> Self {
        Self::for_cores(thread::available_parallelism().map_or(1, NonZero::get))
    }

    fn for_cores(cores: usize) -> Self {
        let end = CancellationToken::new();
        let worker = |core| start_thread(format!("connections-{core}"), &end).map(Worker::new);
        let started: io::Result<Vec<Worker>> = (0..cores).map(worker).collect();
        let workers = started.unwrap_or_else(|error| {
            warn!(%error, "cannot start a thread for each core; connections share those of the control plane");
            vec![Worker::new(runtime::Handle::current())]
        });
        let logins = start_thread("logins".into(), &end).ok();
        Self { pool: Arc::new(Pool { workers, logins, ..Pool::default() }), _ends: end.drop_guard() }
    }

    /// A pool without threads of its own: connections use the current runtime.
    pub(crate) fn on_current_runtime() -> Self {
        let pool = Pool { workers: vec![Worker::new(runtime::Handle::current())], ..Pool::default() };
        Self { pool: Arc::new(pool), _ends: CancellationToken::new().drop_guard() }
    }

    /// Assigns a thread to a connection that can move later: the first one with few connections, else the one with the
    /// fewest.
    pub(crate) fn assign(&self) -> WorkerSlot {
        self.pool.assign(PACKED - 1)
    }

    /// Assigns a thread to a connection that cannot move: the one with the fewest connections.
    pub(crate) fn assign_fixed(&self) -> WorkerSlot {
        self.pool.assign(0)
    }

    /// Assigns the login thread to a connection.
    pub(crate) fn assign_for_login(&self) -> WorkerSlot {
        self.pool.assigned_for_login.fetch_add(1, Ordering::Relaxed);
        WorkerSlot { pool: self.pool.clone(), number: None, stays: Now::ZERO }
    }

    /// Makes connections move after each round of work. With one thread they move to the same one.
    pub(crate) fn set_always_move(&self) {
        self.pool.always_move.store(true, Ordering::Relaxed);
    }

    /// How often connections have changed their thread.
    pub(crate) fn moves(&self) -> u64 {
        self.pool.moves.load(Ordering::Relaxed)
    }

    /// How many connections have begun on the login thread.
    pub(crate) fn assigned_for_login(&self) -> u64 {
        self.pool.assigned_for_login.load(Ordering::Relaxed)
    }
}

impl Pool {
    /// The thread with the fewest connections. Up to `few` connections count as none.
    fn assign(self: &Arc<Self>, few: usize) -> WorkerSlot {
        let load = |worker: &Worker| worker.connections.load(Ordering::Relaxed).max(few);
        let number = (0..self.workers.len()).min_by_key(|number| load(&self.workers[*number])).unwrap_or(0);
        self.slot_on(number, Now::ZERO)
    }

    fn slot_on(self: &Arc<Self>, number: usize, stays: Now) -> WorkerSlot {
        self.workers[number].connections.fetch_add(1, Ordering::Relaxed);
        WorkerSlot { pool: self.clone(), number: Some(number), stays }
    }

    /// The load of each thread since the last sample, and the time since then; `None`: it is too early for the next
    /// one.
    fn sample(&self, now: Now) -> Option<(Duration, Vec<Load>)> {
        if u128::from(self.next_sample.load(Ordering::Relaxed)) > now.as_nanos() {
            return None;
        }
        let mut sample = self.sample.try_lock().ok()?;
        let next = u64::try_from((now + SAMPLE_INTERVAL).as_nanos()).unwrap_or(u64::MAX);
        self.next_sample.store(next, Ordering::Relaxed);
        let busy: Vec<Duration> =
            self.workers.iter().map(|w| w.handle.metrics().worker_total_busy_duration(0)).collect();
        let before = sample.busy.iter().copied().chain(std::iter::repeat(Duration::ZERO));
        let load = |((worker, busy), before): ((&Worker, &Duration), Duration)| Load {
            connections: worker.connections.load(Ordering::Relaxed),
            busy: busy.saturating_sub(before),
        };
        let loads = self.workers.iter().zip(&busy).zip(before).map(load).collect();
        let since = now.saturating_sub(sample.at);
        *sample = Sample { at: now, busy };
        Some((since, loads))
    }
}

/// The thread that a connection should move to from the thread `own`, if that one was busy for most of the time `since`
/// the last sample and has other connections too. After the move the new thread must still have fewer connections than
/// `own` has now, or less work.
fn less_busy(own: usize, since: Duration, loads: &[Load]) -> Option<usize> {
    let here = loads.get(own).filter(|here| here.connections > 1 && here.busy * 2 > since)?;
    let share = here.busy / u32::try_from(here.connections).unwrap_or(u32::MAX);
    let has_fewer = |load: &Load| load.connections + 1 < here.connections;
    let does_less = |load: &Load| load.busy + share < here.busy;
    let suit = loads.iter().enumerate().filter(|(_, load)| has_fewer(load) || does_less(load));
    suit.min_by_key(|(_, load)| (load.busy, load.connections)).map(|(number, _)| number)
}

impl Worker {
    fn new(handle: runtime::Handle) -> Self {
        Self { handle, connections: AtomicUsize::new(0) }
    }
}

/// Starts a thread with its own runtime, which runs until `end`.
fn start_thread(name: String, end: &CancellationToken) -> io::Result<runtime::Handle> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let (handle, end) = (runtime.handle().clone(), end.clone());
    thread::Builder::new().name(name).spawn(move || runtime.block_on(end.cancelled()))?;
    Ok(handle)
}

impl WorkerSlot {
    pub(crate) fn handle(&self) -> &runtime::Handle {
        match (self.number, &self.pool.logins) {
            (None, Some(logins)) => logins,
            (number, _) => &self.pool.workers[number.unwrap_or(0)].handle,
        }
    }

    pub(crate) fn is_for_login(&self) -> bool {
        self.number.is_none()
    }

    /// Moves the registration of a socket to this thread.
    pub(crate) fn register(&self, stream: TcpStream) -> io::Result<TcpStream> {
        self.adopt(stream.into_std()?)
    }

    /// Registers a new non-blocking socket with this thread.
    pub(crate) fn adopt(&self, stream: std::net::TcpStream) -> io::Result<TcpStream> {
        let _on_it = self.handle().enter();
        TcpStream::from_std(stream)
    }

    /// A slot on a less busy thread, if this one is busy or the login thread. The check is cheap.
    pub(crate) fn less_busy(&self, now: Now) -> Option<WorkerSlot> {
        let Some(own) = self.number else { return Some(self.pool.assign(PACKED - 1)) };
        let threads = self.pool.workers.len();
        let (number, stays) = if self.pool.always_move.load(Ordering::Relaxed) {
            ((own + 1) % threads, now)
        } else if threads == 1 || now < self.stays {
            return None;
        } else {
            let (since, loads) = self.pool.sample(now)?;
            (less_busy(own, since, &loads)?, now + MIN_STAY)
        };
        self.pool.moves.fetch_add(1, Ordering::Relaxed);
        Some(self.pool.slot_on(number, stays))
    }
}

impl Drop for WorkerSlot {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.pool.workers[number].connections.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SINCE: Duration = Duration::from_millis(100);

    fn loads(workers: &WorkerPool) -> Vec<usize> {
        workers.pool.workers.iter().map(|w| w.connections.load(Ordering::Relaxed)).collect()
    }

    fn busy<const N: usize>(of: [(usize, u64); N]) -> Vec<Load> {
        of.map(|(connections, ms)| Load { connections, busy: Duration::from_millis(ms) }).to_vec()
    }

    #[tokio::test]
    async fn few_connections_are_kept_together_and_many_are_spread_evenly() {
        let workers = WorkerPool::for_cores(3);
        let cores = workers.pool.workers.len();
        let mut slots: Vec<WorkerSlot> = (0..PACKED).map(|_| workers.assign()).collect();
        assert_eq!((loads(&workers)[0], loads(&workers).iter().sum::<usize>()), (PACKED, PACKED));
        slots.extend((PACKED..(PACKED + 3) * cores).map(|_| workers.assign()));
        assert_eq!(loads(&workers), vec![PACKED + 3; cores]);
        drop(slots);
        assert_eq!(loads(&workers), vec![0; cores]);
    }

    #[tokio::test]
    async fn the_login_thread_is_no_worker_and_is_left_for_one() {
        let workers = WorkerPool::start();
        let slot = workers.assign_for_login();
        let name = slot.handle().spawn(async { thread::current().name().map(str::to_owned) }).await;
        assert_eq!((name.expect("runs").as_deref(), loads(&workers).iter().sum()), (Some("logins"), 0));
        let next = slot.less_busy(Now::ZERO).expect("a worker");
        assert_eq!((next.is_for_login(), loads(&workers)[0]), (false, 1));
    }

    #[tokio::test]
    async fn those_that_cannot_move_are_spread_evenly() {
        let workers = WorkerPool::for_cores(3);
        let cores = workers.pool.workers.len();
        let _places: Vec<WorkerSlot> = (0..3 * cores).map(|_| workers.assign_fixed()).collect();
        assert_eq!(loads(&workers), vec![3; cores]);
    }

    #[test]
    fn a_connection_leaves_a_thread_that_is_busy_for_one_that_is_not() {
        assert_eq!(less_busy(0, SINCE, &busy([(2, 80), (9, 30), (3, 10)])), Some(2));
        assert_eq!(
            less_busy(0, SINCE, &busy([(3, 100), (1, 100)])),
            Some(1),
            "both are busy: as many here as there"
        );
        assert_eq!(less_busy(0, SINCE, &busy([(3, 100), (1, 50)])), Some(1));
        assert_eq!(less_busy(0, SINCE, &busy([(1, 80), (0, 0)])), None, "it has the thread for itself");
        assert_eq!(less_busy(0, SINCE, &busy([(2, 40), (0, 0)])), None, "there is time left");
        assert_eq!(less_busy(0, SINCE, &busy([(2, 80), (2, 60)])), None, "the other would have more to do");
        assert_eq!(less_busy(1, SINCE, &busy([(2, 80), (0, 0)])), None, "another thread's connections");
    }

    #[tokio::test]
    async fn places_move_from_a_thread_that_has_been_busy_since_the_last_look() {
        let workers = WorkerPool::for_cores(2);
        let pool = &workers.pool;
        let slots = [workers.assign(), workers.assign()];
        let began = Duration::from_secs(3600);
        assert!(slots[0].less_busy(began).is_none(), "an hour of little work");
        let busy = || pool.workers[0].handle.metrics().worker_total_busy_duration(0);
        let enough = busy() + SAMPLE_INTERVAL * 4 / 5;
        for _ in 0..100_000 {
            if busy() > enough {
                break;
            }
            let work = async { (0..50_000_u64).fold(0, |sum, n| std::hint::black_box(sum ^ n)) };
            slots[0].handle().spawn(work).await.expect("the thread works");
        }
        let moved = slots[0].less_busy(began + SAMPLE_INTERVAL).expect("a thread with nothing to do");
        assert_ne!(moved.number, Some(0));
        assert!(slots[1].less_busy(began + SAMPLE_INTERVAL).is_none(), "one at a time");
        assert_eq!((workers.moves(), moved.stays), (1, began + SAMPLE_INTERVAL + MIN_STAY));
        assert!(moved.less_busy(began + SAMPLE_INTERVAL * 2).is_none(), "it stays");
    }

    #[tokio::test]
    async fn threads_are_looked_at_now_and_then() {
        let workers = WorkerPool::start();
        let at = |ms| workers.pool.sample(Duration::from_millis(ms)).map(|(since, _)| since.as_millis());
        assert_eq!([at(1000), at(1020), at(1060)], [Some(1000), None, Some(60)]);
    }

    #[tokio::test]
    async fn what_runs_on_them_ends_with_them() {
        let workers = WorkerPool::start();
        let (alive, ended) = tokio::sync::oneshot::channel::<()>();
        workers.assign().handle().spawn(async move {
            let _alive = alive;
            std::future::pending::<()>().await;
        });
        drop(workers);
        assert!(ended.await.is_err(), "the task was dropped");
    }
}
