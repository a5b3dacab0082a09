//! Keeps transactions whole: no record of one is copied before all its records and offsets are *staged* in memory.
//!
//! At a failover `completion.rs` writes the rest from there. Only stable records are staged, so a copy is always a prefix of its log.

use super::{
    Standby,
    markers::{await_all_markers, last_commit},
    offsets::{ByGroup, Coordinators},
    words,
};
use crate::{
    kafka::{Log, admin::groups::Commits},
    replication::{
        brokers::Brokers,
        link::{Fault, Link, Side},
    },
};
use pointsman_core::{
    Now,
    limits::{COPY_FETCH_BYTES, COPY_PARTITION_BYTES, SYNC_STAGED_BYTES, SYNC_STAGING},
    log::{
        Span,
        copy::{Fetched, FetchedBatch},
        synchronous::{Errand, Job},
    },
};
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// The first pause after a fault, and while a commit lies behind an open transaction.
const RETRY: Duration = Duration::from_millis(5);

/// What the lanes of a copier share.
pub(in crate::replication) struct Staging {
    /// One lane reads for all.
    source: tokio::sync::Mutex<Coordinators>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// With the errand after which the standby has all of it.
    staged: Option<(Staged, Arc<Errand>)>,
    /// Staging has failed. The records of a fetch that begins in this time are copied without it.
    waived: Range<Now>,
}

/// Whole transactions, as far as the standby may lack them.
#[derive(Default)]
pub(super) struct Staged {
    pub(super) tails: BTreeMap<Log, Tail>,
    pub(super) offsets: ByGroup<Commits>,
    bytes: usize,
}

/// The stable records of a partition, from the end of its copy or earlier.
pub(super) struct Tail {
    /// Of its topic on both clusters.
    pub(super) ids: [Uuid; 2],
    pub(super) span: Span,
    /// Adjacent, each with its offsets.
    pub(super) parts: Vec<(Range<i64>, Fetched)>,
    end: i64,
}

/// What a pass over all partitions has found, worst last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Unchanged,
    FurtherCommits,
    CommitBehindOpenTransaction,
}

impl Staging {
    pub(in crate::replication) fn new(source: &Side) -> Self {
        Self { source: Coordinators::new(source).into(), state: Mutex::default() }
    }

    /// Whether a lane may copy transactions that end at these offsets. Otherwise it has to fetch again. `begun`: when its fetch began.
    pub(in crate::replication) async fn admits(
        &self,
        link: &Arc<Link>,
        ends: &BTreeMap<Log, i64>,
        begun: Now,
    ) -> bool {
        self.state().staged.take_if(|(_, errand)| errand.is_done(None));
        let Some(standby) = Standby::of(link).filter(|_| !self.has(link, ends)) else { return true };
        let mut source = self.source.lock().await;
        let (waived, patience) = (self.state().waived.clone(), (standby.timeout() / 2).max(SYNC_STAGING));
        if self.has(link, ends) || waived.contains(&begun) {
            return true;
        } else if begun < waived.start {
            return false;
        }
        match Staged::read_within(patience, &standby, &mut source, ends).await {
            Ok(staged) if staged.note_batches(&standby) => {
                self.state().staged = Some((staged, standby.marks.ask(Job::Offsets)));
            }
            Ok(_) => sleep(RETRY).await,
            Err(why) => {
                if link.is_up() {
                    tracing::warn!(
                        cluster = &*link.target.cluster.name,
                        "a failover now could leave a transaction partly visible: {why}"
                    );
                }
                self.state().waived = link.now()..link.now() + patience;
            }
        }
        self.has(link, ends)
    }

    /// A lane has failed too, so the loss of the active cluster may be why staging has.
    pub(in crate::replication) fn end_waiver(&self) {
        self.state().waived = Range::default();
    }

    pub(super) fn take(&self) -> Option<Staged> {
        self.state().staged.take().filter(|(_, errand)| !errand.is_done(None)).map(|(staged, _)| staged)
    }

    fn has(&self, link: &Link, ends: &BTreeMap<Log, i64>) -> bool {
        let state = self.state();
        ends.iter().all(|(log, end)| {
            let tail = state.staged.as_ref().and_then(|(staged, _)| staged.tails.get(log));
            tail.is_some_and(|tail| tail.end >= *end && link.topic_ids(&log.0) == Some(tail.ids))
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Staged {
    async fn read_within(
        patience: Duration,
        standby: &Standby,
        source: &mut Coordinators,
        asked: &BTreeMap<Log, i64>,
    ) -> Result<Self, String> {
        let (mut why, mut pause) =
            (format!("transactions have overlapped, or a broker was silent, for {patience:?}"), RETRY);
        let attempts = async {
            loop {
                match Box::pin(Self::read(standby, source, asked)).await {
                    Err(Fault::Transient(fault)) => why = fault,
                    outcome => return outcome.map_err(words),
                }
                (standby.link.source.look_up)(&[]);
                sleep(pause).await;
                pause += pause / 2;
            }
        };
        timeout(patience, attempts).await.unwrap_or(Err(why))
    }

    /// Reads until the records before and after the offsets have the same commits. That ends, because each committer waits for the copy.
    async fn read(
        standby: &Standby,
        source: &mut Coordinators,
        asked: &BTreeMap<Log, i64>,
    ) -> Result<Self, Fault> {
        let (mut staged, mut has_offsets, mut pause) = (Self::default(), false, RETRY);
        loop {
            let mut pass = Pass::Unchanged;
            for (node, logs) in standby.partitions_by_leader()? {
                pass =
                    pass.max(staged.read_broker(standby, (&mut source.brokers, node), &logs, asked).await?);
            }
            if pass == Pass::Unchanged && has_offsets {
                return Ok(staged);
            }
            has_offsets = pass != Pass::CommitBehindOpenTransaction;
            if !has_offsets {
                sleep(pause).await;
                pause += pause / 4;
            } else if await_all_markers(&mut source.brokers).await? {
                staged.offsets = standby.read_offsets(source, false).await?;
            } else {
                return Err(Fault::Lasting("brokers before Kafka 3.0 do not list transactions".into()));
            }
        }
    }

    async fn read_broker(
        &mut self,
        Standby { link, first, .. }: &Standby,
        (brokers, node): (&mut Brokers, i32),
        logs: &[Log],
        asked: &BTreeMap<Log, i64>,
    ) -> Result<Pass, Fault> {
        let (side, mut admin) = brokers.admin(node).await?;
        let (writers, mut wanted) = (side.ask(admin.transactional_writers(logs)).await?, Vec::new());
        for log in logs.iter().filter(|log| writers.contains_key(*log) || asked.contains_key(*log)) {
            first.transactional.add(&log.0);
            let new = Tail::new(link, log)
                .ok_or_else(|| link.target.transient(&format!("it has no copy of topic {} yet", log.0)))?;
            wanted.push((log.clone(), self.tails.entry(log.clone()).or_insert(new).end));
        }
        let bytes = [COPY_PARTITION_BYTES, COPY_FETCH_BYTES / 4]
            .map(|bytes| i32::try_from(bytes).unwrap_or(i32::MAX));
        let (mut pass, mut unstable) = (Pass::Unchanged, BTreeMap::new());
        while !wanted.is_empty() {
            let mut answers = side.ask(admin.fetch(&wanted, bytes, true)).await?;
            for (log, next) in &mut wanted {
                let fetched = Fetched::from(side.part(answers.remove(log))?);
                unstable.entry(log.clone()).or_insert(fetched.stable..fetched.end);
                if fetched.end_of_commits().is_some() {
                    pass = Pass::FurtherCommits;
                }
                *next = self.append(log, fetched)?.unwrap_or(*next);
            }
            wanted.retain(|(log, next)| *next < unstable[log].start);
        }
        for (log, offsets) in unstable {
            if writers.get(&log).is_some_and(|of| of.ids.len() > 1)
                && last_commit(brokers, &log, offsets).await?.is_some()
            {
                return Ok(Pass::CommitBehindOpenTransaction);
            }
        }
        Ok(pass)
    }

    /// Returns the new end of the tail, if it has grown.
    fn append(&mut self, log: &Log, fetched: Fetched) -> Result<Option<i64>, Fault> {
        self.bytes += fetched.records.len();
        if self.bytes > SYNC_STAGED_BYTES {
            return Err(Fault::Lasting(format!(
                "its partitions have more than {} MiB to copy",
                SYNC_STAGED_BYTES >> 20
            )));
        }
        let end = fetched.batches()?.last().map(FetchedBatch::end);
        if let Some((tail, end)) = self.tails.get_mut(log).zip(end) {
            tail.parts.push((std::mem::replace(&mut tail.end, end)..end, fetched));
        }
        Ok(end)
    }

    /// The batches of idempotent producers between the transactions may be resent. Returns false at the fence of a failover.
    fn note_batches(&self, Standby { link, first, .. }: &Standby) -> bool {
        self.tails.iter().all(|(log, Tail { span, parts, .. })| {
            parts.iter().all(|(_, fetched)| first.recent.note((first.term, log), span, fetched, link.now()))
        })
    }
}

impl Tail {
    fn new(link: &Link, log: &Log) -> Option<Self> {
        let (place, span) = (link.whole_place(log)?, *link.log(log).open());
        let copied = link.end_of_copy(log, link.partitions().get(log)).unwrap_or(0);
        let start = link.source.cluster.ends.start(&log.0, log.1).unwrap_or(0);
        Some(Self {
            ids: link.topic_ids(&log.0)?,
            span,
            parts: Vec::new(),
            end: span.offset(place.number(copied)).max(start),
        })
    }
}
