//! Moves a connection to another thread when its own is busy and the other one is not.
//!
//! ```text
//!  task of the connection ─▶ run ─▶ idle, and moves ─▶ task on the other thread ─▶ run ─▶ …
//!            └──────────────────── waits for it ◀──────────── result ◀───────────────┘
//! ```

use super::Connection;
use crate::{timer::Timer, workers::WorkerSlot};
use pointsman_core::{
    observe::{clients::Who, metrics::CloseReason},
    session::Close,
};
use std::{io, panic::resume_unwind};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

/// Both logins of a connection, for the log.
#[derive(Default)]
pub(crate) struct Logins {
    pub(crate) client: Option<Who>,
    /// The cluster that was dialed last, with mechanism and user.
    pub(crate) upstream: Option<String>,
}

/// Why a task has ended.
pub(super) enum End {
    /// The connection has ended.
    Closed(Close, Logins),
    /// The connection continues on another thread.
    Moves(Box<Connection>, WorkerSlot),
}

/// Why polling has ended.
pub(super) enum Stop {
    Close(Close),
    Move(WorkerSlot),
}

impl Connection {
    /// Serves the client until the connection ends. Returns the reason and the logins. The connection is boxed,
    /// because a future that takes it and passes it on would hold it twice.
    pub(crate) async fn serve(self: Box<Self>) -> (Close, Logins) {
        let mut end = self.run().await;
        loop {
            let (connection, worker) = match end {
                End::Closed(close, logins) => return (close, logins),
                End::Moves(connection, worker) => (connection, worker),
            };
            let thread = worker.handle().clone();
            let moved = AbortOnDropHandle::new(thread.spawn(connection.resume_on(worker)));
            end = match moved.await.map_err(JoinError::try_into_panic) {
                Ok(end) => end,
                Err(Ok(panic)) => resume_unwind(panic),
                Err(Err(_)) => {
                    let detail = "its thread has ended".into();
                    End::Closed(Close { reason: CloseReason::Drained, detail }, Logins::default())
                }
            };
        }
    }

    /// Continues on another thread.
    async fn resume_on(self: Box<Self>, worker: WorkerSlot) -> End {
        let (metrics, upstreams) = (self.shared.metrics.clone(), self.upstreams.len());
        match self.register_with(worker) {
            Ok(connection) => Box::new(connection).run().await,
            Err(error) => {
                metrics.upstreams.sub(upstreams as u64);
                let detail = format!("its sockets cannot be used on another thread: {error}");
                End::Closed(Close { reason: CloseReason::OutOfResources, detail }, Logins::default())
            }
        }
    }

    /// Registers sockets and timers with the thread, to which they belong.
    fn register_with(self, worker: WorkerSlot) -> io::Result<Self> {
        let client = self.client.with_socket(|socket| worker.register(socket))?;
        let upstreams = self.upstreams.register_with(&worker)?;
        Ok(Self { client, upstreams, worker, timer: Timer::default(), ..self })
    }

    /// A thread with less work, if there is one. Connections to brokers that are not open yet cannot move.
    pub(super) fn less_busy_worker(&self) -> Option<WorkerSlot> {
        let logs_in = self.worker.is_for_login() && !self.session.is_known();
        if self.upstreams.are_open() && !logs_in { self.worker.less_busy(self.now) } else { None }
    }
}
