//! Attempts to log in that take longer than their caller waits.
//!
//! On a busy broker TLS and a login can take longer than a probe may. An attempt that is given up costs the broker as much as one that
//! succeeds. So it is kept, and the next caller who needs a connection to this broker resumes it.

use crate::{access::Opened, backoff::Backoff, error::DialError};
use pointsman_core::{config::Address, limits::ENTRY_TIMEOUT};
use std::{
    fmt,
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};
use tokio::time::Instant;

/// The name of a cluster, and a broker of it.
pub(crate) type Broker = (Arc<str>, Address);

type Login = Pin<Box<dyn Future<Output = Result<Opened, DialError>> + Send>>;

struct Attempt {
    broker: Broker,
    begun: Instant,
    login: Login,
}

/// The attempts for which nobody waits.
#[derive(Default)]
pub(crate) struct Unfinished {
    attempts: Mutex<Vec<Attempt>>,
    /// It learns how long each attempt takes.
    pub(crate) backoff: Backoff,
}

impl fmt::Debug for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unfinished({})", self.attempts().len())
    }
}

impl Unfinished {
    fn attempts(&self) -> MutexGuard<'_, Vec<Attempt>> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts an attempt, and waits for its end.
    pub(crate) async fn start(&self, broker: Broker, login: Login) -> Result<Opened, DialError> {
        self.run(Attempt { broker, begun: Instant::now(), login }).await
    }

    /// Resumes an attempt. `None`: there is none, or it failed, which says nothing about the broker now.
    pub(crate) async fn resume(&self, broker: &Broker) -> Option<Opened> {
        let attempt = {
            let mut attempts = self.attempts();
            attempts.retain(|attempt| Instant::now() < attempt.begun + ENTRY_TIMEOUT);
            let number = attempts.iter().position(|attempt| attempt.broker == *broker)?;
            attempts.remove(number)
        };
        self.run(attempt).await.ok()
    }

    async fn run(&self, attempt: Attempt) -> Result<Opened, DialError> {
        let mut running = Running { unfinished: self, attempt: Some(attempt) };
        let opened = poll_fn(|cx| match &mut running.attempt {
            Some(attempt) => attempt.login.as_mut().poll(cx),
            None => Poll::Pending,
        });
        let opened = opened.await;
        if let Some(Attempt { broker, begun, .. }) = running.attempt.take() {
            self.backoff.note_end(&broker.1, begun.elapsed(), Instant::now());
        }
        opened
    }
}

/// Keeps the attempt if the caller gives up.
struct Running<'a> {
    unfinished: &'a Unfinished,
    attempt: Option<Attempt>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let Some(attempt) = self.attempt.take() else { return };
        self.unfinished.backoff.note_unfinished(&attempt.broker.1, attempt.begun.elapsed(), Instant::now());
        self.unfinished.attempts().push(attempt);
    }
}
