//! The requests of a step to the active cluster. They outlast a change of leaders.

use super::report::Report;
use crate::{
    clock::Clock,
    handle::{Handle, Request, served::ServedChain},
    kafka::{Brokers, Fault, Side, admin::groups::Commits},
    metrics::AllMetrics,
    tasks::spawn_blocking,
};
use pointsman_core::{
    TopicPartition,
    cluster::forwarded::Fingerprint,
    log::{
        self,
        copy::{BadBatch, Fetched, FetchedBatch},
    },
};
use std::{
    hash::{BuildHasher, RandomState},
    ops::Range,
    slice::from_ref,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// How long a fault that should end by itself may last.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(250);

/// What a step uses of its process.
#[derive(Clone, Copy)]
pub(crate) struct Around<'a> {
    pub(crate) handle: &'a Handle,
    pub(crate) clock: Clock,
    /// They list the connected clients. `None`: those do not stop a clean copy.
    pub(crate) metrics: Option<&'a AllMetrics>,
}

/// One chain during a step.
pub(super) struct Site<'a> {
    /// A random number that tells this step from those of other instances.
    pub(super) id: u64,
    pub(super) chain: &'a ServedChain,
    pub(super) brokers: Brokers,
    pub(super) handle: &'a Handle,
    pub(super) clock: Clock,
    pub(super) metrics: Option<&'a AllMetrics>,
    pub(super) report: &'a watch::Sender<Report>,
}

/// The deadline of repeated attempts.
pub(super) struct Patience(Instant);

/// Awaits a request again after a transient fault. An async closure cannot promise that its future is `Send`.
macro_rules! retried {
    ($site:ident, $request:expr) => {
        retried!(on $site.chain.active, $request)
    };
    (on $side:expr, $request:expr) => {{
        let patience = $crate::adoption::leave::site::Patience::begin();
        loop {
            match $request.await {
                Err(fault) if patience.allows(&fault, &$side).await => {}
                result => break result,
            }
        }
    }};
}
pub(super) use retried;

impl Patience {
    pub(super) fn begin() -> Self {
        Self(Instant::now() + PATIENCE)
    }

    /// Pauses if another attempt may follow.
    pub(super) async fn allows(&self, fault: &Fault, side: &Side) -> bool {
        let may_follow = fault.is_transient() && Instant::now() < self.0;
        if may_follow {
            (side.look_up)(&[]);
            sleep(PAUSE).await;
        }
        may_follow
    }
}

impl<'a> Site<'a> {
    pub(super) fn new(
        chain: &'a ServedChain,
        Around { handle, clock, metrics }: Around<'a>,
        report: &'a watch::Sender<Report>,
    ) -> Self {
        let id = RandomState::new().hash_one(report.borrow().id);
        Self { id, chain, brokers: Brokers::new(&chain.active), handle, clock, metrics, report }
    }

    pub(super) fn warn(&self, warning: &str) {
        self.report.send_modify(|report| report.warnings.push(warning.into()));
    }

    /// The chain as this instance knows it now.
    pub(super) async fn present(&mut self) -> Result<ServedChain, Fault> {
        let chains =
            self.handle.ask(Request::Served).await.map_err(|error| Fault::lasting(error.to_string()))?;
        let chain = chains.into_iter().find(|chain| chain.id == self.chain.id && chain.has_permit);
        chain.ok_or_else(|| Fault::transient("no cluster is active, or this instance has no lease"))
    }

    pub(super) fn log(&self, (topic, index): &TopicPartition) -> log::Log {
        self.chain
            .logs
            .logs
            .get(topic, *index)
            .cloned()
            .unwrap_or_else(|| log::Log::new(self.chain.active.id))
    }

    pub(super) async fn offsets(&mut self, log: &TopicPartition) -> Result<Range<i64>, Fault> {
        retried!(self, offsets(&mut self.brokers, log))
    }

    pub(super) async fn read<T: Send + 'static>(
        &mut self,
        (log, from): (&TopicPartition, i64),
        only_committed: bool,
        open: impl FnOnce(&Fetched) -> Result<T, BadBatch> + Send + 'static,
    ) -> Result<(T, i64), Fault> {
        read(&mut self.brokers, (log, from), only_committed, open).await
    }

    /// What the cluster itself has of a group.
    pub(super) async fn committed(&mut self, group: &str) -> Result<Commits, Fault> {
        retried!(self, async {
            let (side, mut admin) = self.brokers.group_coordinator(group).await?;
            side.ask(admin.committed(group)).await
        })
    }

    /// The coordinator refuses this while the group has members.
    pub(super) async fn commit(&mut self, group: &str, commits: &Commits) -> Result<(), Fault> {
        retried!(self, async {
            let (side, mut admin) = self.brokers.group_coordinator(group).await?;
            side.cluster.topology.forwarded.get().inspect(|own| own.note(Fingerprint::of_commits(group)));
            match side.ask(admin.commit_in_parts(None, group, commits)).await {
                Err(_) if side.members(&mut admin, group).await?.is_some() => Err(Fault::lasting(format!(
                    "group {group:?} has started meanwhile: stop it, and repeat the step"
                ))),
                result => result,
            }
        })
    }
}

pub(super) async fn offsets(brokers: &mut Brokers, log: &TopicPartition) -> Result<Range<i64>, Fault> {
    let found = brokers.offsets(from_ref(log)).await.remove(log);
    found.ok_or_else(|| {
        brokers.side.transient(&format!("no leader reports the offsets of {}:{}", log.0, log.1))
    })
}

/// Fetches from an offset on. Returns what `open` makes of that, and the offset to fetch next.
pub(super) async fn read<T: Send + 'static>(
    brokers: &mut Brokers,
    (log, from): (&TopicPartition, i64),
    only_committed: bool,
    open: impl FnOnce(&Fetched) -> Result<T, BadBatch> + Send + 'static,
) -> Result<(T, i64), Fault> {
    let side = brokers.side.clone();
    let (fetched, next) = retried!(on side, fetch(brokers, log, from, only_committed))?;
    // Decompression must not delay the tasks that decide.
    let opened = spawn_blocking(move || open(&fetched)).await;
    Ok((opened.map_err(|error| Fault::lasting(error.to_string()))??, next))
}

async fn fetch(
    brokers: &mut Brokers,
    log: &TopicPartition,
    from: i64,
    only_committed: bool,
) -> Result<(Fetched, i64), Fault> {
    let fetched = match brokers.read_on(log, from, only_committed).await {
        Ok(fetched) => fetched,
        Err(fault) => {
            // Retention may have overtaken the reader.
            let start = offsets(brokers, log).await?.start;
            return if start > from { Ok((Fetched::default(), start)) } else { Err(fault) };
        }
    };
    let next = fetched.batches()?.last().map(FetchedBatch::end).filter(|next| *next > from);
    let unreadable =
        || brokers.side.transient(&format!("{}:{} cannot be read at offset {from}", log.0, log.1));
    Ok((fetched, next.ok_or_else(unreadable)?))
}
