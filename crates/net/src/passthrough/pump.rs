//! An open passthrough connection: both directions on one task, and the events that end it.

use super::{
    direction::{Direction, Failed, WaitFor},
    target::{Incoming, Target, Validity, close, reset},
};
use crate::{
    fence::{no_permit, stepped_aside},
    shared::Shared,
    wake_list::Subscription,
};
use pointsman_core::{
    config::OnSwitch,
    fleet::Permission,
    observe::metrics::{CloseReason, VirtualClusterMetrics},
    session::Close,
    snapshot::Snapshot,
};
use std::{future::poll_fn, io, pin::Pin, sync::Arc, task::Poll, time::Duration};
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, Sleep, sleep_until},
};

/// At a shutdown the connections end one by one within this time.
const SHUTDOWN_SPREAD: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

pub(super) struct Pump {
    shared: Arc<Shared>,
    client: TcpStream,
    broker: TcpStream,
    target: Target,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    subscription: Subscription,
    up: Direction,
    down: Direction,
    /// The broker closed its side before the client did.
    broker_first: bool,
    /// When bytes last moved.
    moved: Instant,
    /// When the connection is closed in any case, and why.
    cut: Option<(Instant, CloseReason)>,
    /// [`Permit::losses`](pointsman_core::fleet::Permit::losses) at its start.
    losses: u64,
    _open: Open,
}

/// Counts an open connection to a broker.
struct Open(Arc<VirtualClusterMetrics>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.upstreams.dec();
    }
}

/// The event that ended a wait.
enum Wake {
    Snapshot,
    Ready,
    Timer,
    Stop,
    Abort,
}

impl Pump {
    pub(super) fn new(incoming: Incoming, broker: TcpStream, target: Target, head: Vec<u8>) -> Self {
        let Incoming { shared, client, snapshots, subscription, .. } = incoming;
        shared.metrics.upstreams.inc();
        let open = Open(shared.metrics.clone());
        Self {
            losses: shared.losses(),
            shared,
            client,
            broker,
            target,
            snapshots,
            subscription,
            up: Direction::new(head),
            down: Direction::new(Vec::new()),
            broker_first: false,
            moved: Instant::now(),
            cut: None,
            _open: open,
        }
    }

    /// Moves bytes until the connection ends.
    pub(super) async fn run(mut self) -> Close {
        let end = self.work().await;
        if !orderly(end.reason) {
            // The kernel may still hold bytes. They must not reach the other side.
            reset(&self.client);
            reset(&self.broker);
        }
        end
    }

    async fn work(&mut self) -> Close {
        let timer = sleep_until(self.due());
        tokio::pin!(timer);
        loop {
            let waits = match self.advance() {
                Ok(waits) => waits,
                Err(close) => return close,
            };
            let ended = match self.wait(waits, timer.as_mut()).await {
                Wake::Ready => None,
                Wake::Snapshot => self.adopt(),
                Wake::Timer => self.tick(timer.as_mut()),
                Wake::Stop => {
                    self.cut_within(SHUTDOWN_SPREAD, CloseReason::Drained);
                    None
                }
                Wake::Abort => Some(cut(CloseReason::Drained)),
            };
            if let Some(close) = ended {
                return close;
            }
            if self.cut.is_some_and(|(at, _)| at < timer.deadline()) {
                timer.as_mut().reset(self.due());
            }
        }
    }

    fn advance(&mut self) -> Result<[WaitFor; 2], Close> {
        match self.shared.permission() {
            Permission::Serve(_) if self.shared.losses() != self.losses => return Err(no_permit()),
            // After a gap in the permit the newest snapshot comes first.
            Permission::Serve(_) if !self.snapshots.has_changed().unwrap_or(false) => {}
            Permission::Serve(_) | Permission::Wait => return Ok([WaitFor::Done; 2]),
            Permission::Refuse if self.shared.is_aside() => return Err(stepped_aside()),
            Permission::Refuse => return Err(no_permit()),
        }
        let Self { shared, client, broker, up, down, .. } = self;
        let metrics = &shared.metrics;
        let up = up.advance(client, broker, &shared.pipes, &metrics.bytes_in);
        let down = down.advance(broker, client, &shared.pipes, &metrics.bytes_out);
        let up = up.map_err(|failed| match failed {
            Failed::Source(error) => self.client_failed(&error),
            Failed::Sink(error) => self.broker_failed(&error),
        })?;
        let down = down.map_err(|failed| match failed {
            Failed::Source(error) => self.broker_failed(&error),
            Failed::Sink(error) => self.client_failed(&error),
        })?;
        match (up, down) {
            (WaitFor::Done, WaitFor::Done) if self.broker_first => {
                return Err(close(CloseReason::BrokerClosed, "the broker closed the connection"));
            }
            (WaitFor::Done, WaitFor::Done) => {
                return Err(close(CloseReason::ClientClosed, "the client closed the connection"));
            }
            (WaitFor::Done, _) => self.broker_first = false,
            (_, WaitFor::Done) => self.broker_first = true,
            _ => {}
        }
        Ok([up, down])
    }

    async fn wait(&mut self, [up, down]: [WaitFor; 2], mut timer: Pin<&mut Sleep>) -> Wake {
        let Self { client, broker, snapshots, subscription, cut, moved, .. } = self;
        let wake = poll_fn(|cx| {
            subscription.listen(cx.waker());
            if subscription.is_aborting() {
                return Poll::Ready(Wake::Abort);
            }
            if snapshots.has_changed().unwrap_or(false) {
                return Poll::Ready(Wake::Snapshot);
            }
            if subscription.is_stopping() && cut.is_none() {
                return Poll::Ready(Wake::Stop);
            }
            // Errors show when the bytes are moved.
            if up.poll(client, broker, cx).is_ready() | down.poll(broker, client, cx).is_ready() {
                return Poll::Ready(Wake::Ready);
            }
            timer.as_mut().poll(cx).map(|()| Wake::Timer)
        })
        .await;
        if matches!(wake, Wake::Ready) {
            *moved = Instant::now();
        }
        wake
    }

    /// Checks a new snapshot before any bytes move, so that a connection ends before it sees the new cluster.
    fn adopt(&mut self) -> Option<Close> {
        let snapshot = self.snapshots.borrow_and_update().clone();
        match (self.target.check(&self.shared.name, &snapshot), self.target.rules.on_switch) {
            (Validity::Current, _) => {}
            (Validity::Outdated { planned: true }, OnSwitch::Drain(time)) => {
                self.cut_within(time, CloseReason::Switched);
            }
            (Validity::Outdated { .. }, _) => {
                return Some(cut(CloseReason::Switched));
            }
        }
        self.target.mark.advance(snapshot.generation);
        None
    }

    fn cut_within(&mut self, time: Duration, why: CloseReason) {
        let at = Instant::now() + self.shared.spread.within(time);
        self.cut.get_or_insert((at, why));
    }

    fn tick(&mut self, timer: Pin<&mut Sleep>) -> Option<Close> {
        let now = Instant::now();
        if let Some((_, why)) = self.cut.filter(|(at, _)| *at <= now) {
            return Some(cut(why));
        }
        if self.idle_end().is_some_and(|end| end <= now) {
            let idle = self.target.rules.idle_timeout;
            return Some(close(CloseReason::Idle, format!("nothing moved for {idle:?}")));
        }
        timer.reset(self.due());
        None
    }

    /// When the connection has been idle for too long; `None`: there is no limit.
    fn idle_end(&self) -> Option<Instant> {
        let idle = self.target.rules.idle_timeout;
        (!idle.is_zero()).then(|| self.moved + idle)
    }

    fn due(&self) -> Instant {
        let ends = [self.idle_end(), self.cut.map(|(at, _)| at)];
        // Without a deadline there is nothing to do. The timer still needs a time.
        ends.into_iter().flatten().min().unwrap_or_else(|| Instant::now() + DAY)
    }

    fn client_failed(&self, error: &io::Error) -> Close {
        close(CloseReason::ClientError, error.to_string())
    }

    fn broker_failed(&self, error: &io::Error) -> Close {
        self.shared.broker_failed(&self.target.cluster, &self.target.broker, error);
        close(CloseReason::UpstreamFailed, format!("broker {}: {error}", self.target.broker))
    }
}

fn cut(reason: CloseReason) -> Close {
    let why = match reason {
        CloseReason::Switched => "its slot leads to another cluster",
        _ => "the process is shutting down",
    };
    close(reason, why)
}

/// Whether both sides still get the bytes that were sent to them.
fn orderly(reason: CloseReason) -> bool {
    use CloseReason::{BrokerClosed, ClientClosed, Drained, Idle};
    matches!(reason, ClientClosed | BrokerClosed | Idle | Drained)
}
