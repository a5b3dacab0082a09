//! A task that stores the state, so that decisions do not wait for the disk.

use super::{State, StateStore};
use crate::tasks::{Tasks, spawn_blocking};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// Pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);
/// A write that takes longer counts as a fault until it ends.
const OVERDUE: Duration = Duration::from_secs(5);

/// Stores the newest state. Older ones that are still waiting are skipped.
#[derive(Debug)]
pub struct Writer {
    wanted: watch::Sender<(u64, Arc<State>)>,
    stored: watch::Receiver<u64>,
    failures: Arc<AtomicU64>,
    fault: watch::Receiver<Option<String>>,
}

/// Waits until a state is stored.
#[derive(Debug, Clone)]
pub struct Ticket {
    number: u64,
    stored: watch::Receiver<u64>,
}

impl Ticket {
    /// Waits until this state or a newer one is stored. The caller limits the wait, because that may never happen.
    pub async fn stored(mut self) {
        if self.stored.wait_for(|stored| *stored >= self.number).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Writer {
    /// Starts the task.
    pub fn start(store: Arc<dyn StateStore>, tasks: &Tasks) -> Self {
        let (wanted, receiver) = watch::channel((0, Arc::default()));
        let (done, stored) = watch::channel(0);
        let failures = Arc::new(AtomicU64::new(0));
        let (report, fault) = watch::channel(None);
        // Not ended by the token: it ends when the writer is dropped, after it has stored the newest state.
        let running = run(store.clone(), receiver, done, failures.clone(), report);
        tasks.spawn_to_end(async move {
            running.await;
            // Without this, others wait until they notice that this process has ended.
            drop(spawn_blocking(move || store.close()).await);
        });
        Self { wanted, stored, failures, fault }
    }

    /// Stores a state as soon as possible.
    pub fn write(&self, state: State) -> Ticket {
        let mut number = 0;
        self.wanted.send_modify(|wanted| {
            number = wanted.0 + 1;
            *wanted = (number, Arc::new(state));
        });
        Ticket { number, stored: self.stored.clone() }
    }

    /// The ticket of the newest state.
    pub fn ticket(&self) -> Ticket {
        Ticket { number: self.wanted.borrow().0, stored: self.stored.clone() }
    }

    /// The ticket that the next state will get.
    pub fn next_ticket(&self) -> Ticket {
        Ticket { number: self.wanted.borrow().0 + 1, stored: self.stored.clone() }
    }

    /// Why the state cannot be stored now.
    pub fn fault(&self) -> Option<String> {
        self.fault.borrow().clone()
    }

    /// Number of failed writes since the start.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}

async fn run(
    store: Arc<dyn StateStore>,
    mut wanted: watch::Receiver<(u64, Arc<State>)>,
    done: watch::Sender<u64>,
    failures: Arc<AtomicU64>,
    fault: watch::Sender<Option<String>>,
) {
    while wanted.changed().await.is_ok() {
        loop {
            let (number, state) = wanted.borrow_and_update().clone();
            let Err(error) = write(store.clone(), state, &fault).await else {
                if fault.send_replace(None).is_some() {
                    tracing::info!("the state can be stored again");
                }
                done.send_replace(number);
                break;
            };
            failures.fetch_add(1, Ordering::Relaxed);
            report(&fault, &error);
            if wanted.has_changed().is_err() {
                return;
            }
            sleep(RETRY).await;
        }
    }
}

/// A state that no start would accept does not replace the former one.
async fn write(
    store: Arc<dyn StateStore>,
    state: Arc<State>,
    fault: &watch::Sender<Option<String>>,
) -> Result<(), String> {
    let mut writing = std::pin::pin!(spawn_blocking(move || {
        state.check()?;
        store.store(&state).map_err(|error| error.to_string())
    }));
    let ended = match timeout(OVERDUE, &mut writing).await {
        Ok(ended) => ended,
        Err(_) => {
            report(fault, &format!("a write has not ended within {OVERDUE:?}"));
            writing.await
        }
    };
    ended.map_err(|panic| panic.to_string())?
}

fn report(fault: &watch::Sender<Option<String>>, error: &str) {
    if fault.send_replace(Some(error.into())).is_none() {
        tracing::error!(
            "the state cannot be stored: {error}. Traffic continues, but a restart would use an older state"
        );
    }
}
