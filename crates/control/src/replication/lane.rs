//! A lane copies partitions that have the same leaders on both clusters. It checks the offset of each answer, and never resends a batch.

mod checks;
mod copying;
mod fetcher;
mod reading;
mod roster;

pub(super) use copying::{Checked, Copying};
pub(super) use reading::FIRST_IDLE_AFTER;

use super::{
    driver::{self, Addressed, Unpacked, Written},
    journal::gate,
    link::{Event, Fault, Link, Side},
    origins,
    partition::{LaneEvent, SurveyEvent},
    table::free_later,
};
use crate::kafka::{Brokers, CallError};
use checks::Checks;
use fetcher::Fetcher;
use pointsman_core::{
    TopicPartition,
    limits::{COPY_FETCH_BYTES, COPY_PARTITION_BYTES},
    log::{
        OPEN, Rule, Span,
        copy::{Cursor, Fetched, Origins, Packed},
        synchronous::Synchronous,
    },
    support::error::UNKNOWN_PRODUCER_ID,
};
use pointsman_wire::BatchHeader;
use reading::{ALWAYS_FETCHED, IDLE_AFTER};
use roster::{Exit, Kind, Roster, Route};
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, time::timeout};

/// More compressed bytes are packed on a thread of their own, so that no other lane waits for a codec.
const PACKED_INLINE: usize = 128 << 10;
/// A partition that returns so many bytes from one Fetch has a backlog.
const BACKLOG: usize = COPY_PARTITION_BYTES / 2;
/// A busy lane that no answer waits for lets records gather, at least and at most for so long. Otherwise it fills any spare CPU time
/// with small requests.
const LINGER: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];
/// Between these it waits so long for each partition, because each costs the copier and the broker time in every Fetch.
const LINGER_PER_PARTITION: Duration = Duration::from_micros(100);
/// It is busy if one Fetch returns so many bytes, or names more than [`ALWAYS_FETCHED`] partitions.
const BUSY: usize = 64 << 10;

/// The lanes of a copier.
#[derive(Clone, Default)]
pub(super) struct Lanes(Arc<Roster<(TopicPartition, Copying)>>);

type Arrivals = Exit<(TopicPartition, Copying)>;

struct Lane {
    link: Arc<Link>,
    lanes: Lanes,
    nodes: [i32; 2],
    kind: Kind,
    source: Side,
    busy: Fetcher,
    /// Only a synchronous lane uses it.
    quiet: Fetcher,
    target: Brokers,
    origins: origins::Writer,
    partitions: BTreeMap<TopicPartition, Copying>,
    /// Its last Fetch has returned half of its share or more, so records may be waiting.
    is_behind: bool,
    /// Those that it leaves out of its busy Fetch.
    idle: BTreeMap<TopicPartition, Copying>,
    /// The reads of the ends that they were compared with.
    idle_compared: i64,
    /// [`Marks::losses`](pointsman_core::log::synchronous::Marks::losses) when their marks were last looked at.
    lost_marks: u64,
    /// What answers waited for then.
    awaited: Weak<Synchronous>,
    checks: Checks,
}

impl Lanes {
    pub(super) fn add(&self, link: &Arc<Link>, log: &TopicPartition, copying: Copying) -> Result<(), Fault> {
        let holder = link.side(copying.rest.cluster)?;
        let nodes = [holder.leader(log)?, link.target.leader(log)?];
        let (cursor, batch_bytes, start) =
            (copying.cursor, copying.packing.batch_bytes, copying.checked.start);
        let kind = copying.kind(link, &log.0);
        link.send(log, Event::Survey(SurveyEvent::Copies { cursor, batch_bytes, start }));
        link.activity().note_seen(&log.0, log.1, copying.cursor.offset);
        copying.mark(link, log);
        link.journal.note_copy(log);
        let route = Route { holder: holder.id, nodes, kind };
        self.0
            .add(route, (log.clone(), copying))
            .into_iter()
            .for_each(|new| self.start(link, &holder, route, new));
        Ok(())
    }

    fn start(&self, link: &Arc<Link>, holder: &Side, Route { nodes, kind, .. }: Route, arrivals: Arrivals) {
        let lane = Lane {
            link: link.clone(),
            lanes: self.clone(),
            nodes,
            kind,
            source: holder.clone(),
            busy: Fetcher::new(holder, nodes[0]),
            quiet: Fetcher::new(holder, nodes[0]),
            target: Brokers::new(&link.target),
            origins: origins::Writer::default(),
            partitions: BTreeMap::new(),
            is_behind: false,
            idle: BTreeMap::new(),
            idle_compared: 0,
            lost_marks: 0,
            awaited: Weak::new(),
            checks: Checks::default(),
        };
        link.around.tasks.spawn(lane.run(arrivals));
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        [&mut self.partitions, &mut self.idle].into_iter().for_each(free_later);
    }
}

impl Lane {
    async fn run(mut self, mut arrivals: Arrivals) {
        loop {
            arrivals.report(self.partitions.len() + self.idle.len());
            let mut arrived = BTreeMap::new();
            if self.partitions.is_empty() && self.idle.is_empty() {
                self.busy.close();
                self.quiet.close();
                self.target.close();
                let Some((log, copying)) = arrivals.wait().await else { return };
                arrived.insert(log, copying);
            }
            arrived.extend(arrivals.take());
            self.admit(arrived);
            self.sort_out_idle();
            if let Err(fault) = self.copy().await {
                std::mem::take(&mut self.partitions)
                    .keys()
                    .for_each(|log| self.link.give_back(log, Err(fault.clone())));
            }
        }
    }

    async fn copy(&mut self) -> Result<(), Fault> {
        let share = self.share();
        let mut answer = self.fetch().await;
        let mut fetched = match &mut answer {
            Some(answer) => self.read(answer).await?,
            None => Vec::new(),
        };
        self.note_transactions(&fetched);
        self.check();
        if self.kind.is_transactional
            && (self.link.has_manifests || (self.link.has_journal() && self.is_awaited()))
        {
            self.await_journal(&mut fetched).await;
        }
        let bytes: usize = fetched.iter().map(|(_, of)| of.records.len()).sum();
        self.is_behind = bytes >= share / 2;
        if !self.is_awaited() {
            // One instance copies all topics with transactions, so they have the rate of all.
            let shares = if self.kind.is_transactional {
                self.link.view().share.instances(self.link.target.id)
            } else {
                1
            };
            self.link.pace(bytes / usize::try_from(shares).unwrap_or(1)).await;
            self.check();
        }
        let origins = self.note_batches(&fetched)?;
        let behind = fetched.iter().filter(|(_, of)| of.records.len() >= BACKLOG);
        let behind = Vec::from_iter(behind.map(|(log, _)| log.clone()));
        let mut waiting = self.pack(fetched).await?;
        let mut origins =
            self.origins.route(&self.link, (&mut self.target, Some(self.nodes[1])), origins).await;
        while waiting.values().any(|of| !of.batches.is_empty()) {
            self.write(&mut waiting, origins.take()).await?;
            waiting.retain(|log, _| self.partitions.contains_key(log));
        }
        for (log, Packed { jump, .. }) in waiting {
            let Some(&Copying { rest, history_end, .. }) = self.partitions.get(&log) else { continue };
            if jump.is_some() || rest.real >= rest.end.min(history_end) {
                self.send(&log, LaneEvent::Reached(jump.map(|to| [rest.first, rest.number(to)])));
                self.remove(&log, Ok(()));
            }
        }
        if !behind.is_empty() {
            self.divide(behind);
        } else if self.lingers(bytes) {
            // At a switch, clients wait for the copy.
            let mut views = self.link.around.view.clone();
            let is_fenced = async { views.wait_for(|view| view.is_fenced).await.is_ok() };
            let _ = timeout(linger(self.partitions.len()), is_fenced).await;
        }
        Ok(())
    }

    /// `bytes`: what the last Fetch has returned.
    fn lingers(&self, bytes: usize) -> bool {
        let is_busy = bytes >= BUSY || (bytes > 0 && self.partitions.len() > ALWAYS_FETCHED);
        is_busy && !self.is_behind && !self.is_synchronous()
    }

    /// Gives every second partition with a backlog to a further lane, which another core can run.
    fn divide(&mut self, mut behind: Vec<TopicPartition>) {
        behind.retain(|log| self.partitions.contains_key(log));
        if behind.len() < 2 || self.link.rate().is_some() {
            return;
        }
        let route = Route { holder: self.source.id, nodes: self.nodes, kind: self.kind };
        let half = behind.iter().step_by(2).filter_map(|log| self.partitions.remove_entry(log));
        if let Some(new) = self.lanes.0.divide(route, Handle::current().metrics().num_workers(), half) {
            self.lanes.start(&self.link, &self.source, route, new);
        }
    }

    fn is_synchronous(&self) -> bool {
        self.kind.is_synchronous
    }

    /// The next check then gives their topics to another lane.
    fn note_transactions(&mut self, fetched: &[(TopicPartition, Fetched)]) {
        let watched =
            fetched.iter().filter(|((topic, _), _)| !self.kind.is_transactional && self.link.watches(topic));
        for ((topic, _), _) in watched.filter(|(_, fetched)| fetched.has_transaction()) {
            self.link.note_transactional(topic);
            // The partition may have been on its way here when another lane noted the topic.
            self.checks.is_requested = true;
        }
    }

    /// Leaves out the transactions that the journal does not have whole.
    async fn await_journal(&mut self, fetched: &mut Vec<(TopicPartition, Fetched)>) {
        let ends = fetched.iter().filter_map(|(log, fetched)| {
            let last = fetched.batches().ok()?.into_iter().rfind(|batch| batch.header.is_transactional())?;
            Some((log.clone(), self.partitions.get(log)?.rest.number(last.end())))
        });
        let ends = Vec::from_iter(ends);
        let limits = gate::await_records(&self.link, &ends).await;
        fetched.retain_mut(|(log, fetched)| {
            if let Some((limit, copying)) = limits.get(log).zip(self.partitions.get(log)) {
                fetched.cut_transactions(copying.rest.offset(*limit));
            }
            !fetched.records.is_empty()
        });
        self.check();
    }

    /// No rate holds back what answers wait for.
    fn is_awaited(&self) -> bool {
        self.is_synchronous() && self.link.is_awaited()
    }

    /// Their producers may resend them after a failover.
    fn note_batches(&self, fetched: &[(TopicPartition, Fetched)]) -> Result<Origins, Fault> {
        let mut origins = Origins::new(self.link.term());
        for (log, fetched) in fetched {
            let Some(copying) = self.partitions.get(log).filter(|copying| copying.rest.end == OPEN) else {
                continue;
            };
            if !self.link.note_copied(log, &copying.rest, fetched) {
                return Err(Fault::transient("a switch is in progress"));
            }
            origins.add(log, &copying.rest, fetched);
        }
        Ok(origins)
    }

    /// Its bytes in a Fetch.
    fn share(&self) -> usize {
        let (all, pairs) = self.fetch_bytes();
        all / self.lanes.0.in_use().max(pairs)
    }

    /// With a backlog: further bytes, up to those of a whole pair of brokers.
    fn loan(&self) -> Option<OwnedSemaphorePermit> {
        if !self.is_behind || self.rate().is_some() {
            return None;
        }
        let (all, pairs) = self.fetch_bytes();
        self.lanes.0.borrow((all / pairs).saturating_sub(self.share()))
    }

    /// What all lanes together fetch at once, and the pairs of brokers. With a rate, that is the bytes of one second.
    fn fetch_bytes(&self) -> (usize, usize) {
        let [sources, targets] =
            [&self.link.source, &self.link.target].map(|of| of.cluster.topology.load().brokers.len().max(2));
        (self.rate().unwrap_or(usize::MAX).min(COPY_FETCH_BYTES), sources * targets)
    }

    fn rate(&self) -> Option<usize> {
        self.link.rate().filter(|_| !self.is_awaited()).and_then(|rate| usize::try_from(rate).ok())
    }

    async fn pack(
        &mut self,
        fetched: Vec<(TopicPartition, Fetched)>,
    ) -> Result<BTreeMap<TopicPartition, Packed>, Fault> {
        let bytes: usize = fetched.iter().map(|(_, of)| of.compressed_bytes()).sum();
        let work: Vec<_> = fetched
            .into_iter()
            .filter_map(|(log, fetched)| {
                let &Copying { rest, packing, .. } = self.partitions.get(&log)?;
                Some(Unpacked { log, fetched, rest, packing, keeps_batches: true })
            })
            .collect();
        let all = driver::pack(work, bytes <= PACKED_INLINE)
            .await
            .map_err(|error| Fault::lasting(error.to_string()))?;
        let mut waiting = BTreeMap::new();
        for (log, packed) in all {
            match packed {
                Ok(packed) => drop(waiting.insert(log, packed)),
                Err(error) => self.remove(&log, Err(error.into())),
            }
        }
        Ok(waiting)
    }

    /// Writes the next batches of each partition, as many as can be in flight.
    async fn write(
        &mut self,
        waiting: &mut BTreeMap<TopicPartition, Packed>,
        origins: Option<origins::Record>,
    ) -> Result<(), Fault> {
        let mut windows = Vec::new();
        for (log, Packed { batches, .. }) in waiting {
            let window = driver::window(log, self.partitions[log].cursor, batches);
            for batch in &window {
                self.link.activity().note_sent(&log.0, log.1, batch.after.offset);
            }
            windows.push(window);
        }
        let (side, connection) = self.target.connection(self.nodes[1]).await?;
        let _writing = self.link.begin_write().await;
        let in_flight = self.link.around.in_flight.clone();
        let write = in_flight.begin(self.link.around.clock);
        let answers = tokio::select! {
            biased;
            answers = side.ask(driver::produce_with(connection, windows, origins)) => Some(answers?),
            () = self.link.cut_off() => None,
        };
        let Some((all, has_origins)) = answers else {
            // When the cut heals, these batches would land behind newer copies, and compaction would prefer them.
            self.target.close();
            return Err(self.link.target.transient("other instances have taken over the copy"));
        };
        write.answered();
        if !has_origins {
            origins::note_failure(&self.link);
        }
        for written in all {
            let Addressed { log, bytes, after, .. } = &written.batch;
            match &written.answer {
                Some(Err(CallError::Code { code, .. })) => self.note_refusal(log, *code, bytes.len()),
                Some(Ok(offset)) => self.note_offset(log, bytes, *offset, *after),
                _ => {}
            }
            self.take_answer(written);
        }
        Ok(())
    }

    /// A producer that resends a batch after a failover has to find it, also if it lies behind its place.
    fn note_offset(&self, log: &TopicPartition, batch: &[u8], offset: i64, after: Cursor) {
        let around = &self.link.around;
        let Some((header, producers)) = BatchHeader::parse(batch).zip(around.producers.as_ref()) else {
            return;
        };
        let meant = after.offset - i64::from(header.last_offset_delta) - 1;
        if offset > meant {
            let numbers = meant + after.shift..after.offset + after.shift;
            around.recent.note_misplaced((producers.term, log), &numbers, (self.link.target.id, offset));
        }
    }

    /// The active cluster has accepted this batch once, so the survey adapts the standby's settings to it.
    fn note_refusal(&mut self, log: &TopicPartition, code: i16, bytes: usize) {
        let Some(may_help) = self.link.refusals.note(&log.0, code, bytes, self.link.now()) else { return };
        if !self.link.view().share.leads && self.partitions.contains_key(log) {
            // The leader takes the partition over, and meets the same refusal.
            self.link.note_stuck(log);
        }
        if may_help && self.partitions.contains_key(log) {
            self.remove(
                log,
                Err(self.link.target.transient("the topic's settings are being adapted to its history")),
            );
        }
    }

    fn take_answer(&mut self, written: Written) {
        let is_placed = written.is_placed();
        let (log, after, answer) = (&written.batch.log, written.batch.after, written.answer);
        let Some(of) = self.partitions.get_mut(log) else { return };
        let with_other_id =
            || of.cursor.with_other_id(self.link.partitions().get(log).map_or(0, |known| known.failures));
        if let Some(Err(error @ CallError::Code { code, .. })) = &answer
            && driver::ends_run(error)
        {
            let cursor = match of.cursor.run {
                None if *code != UNKNOWN_PRODUCER_ID => with_other_id(),
                _ => Cursor { run: None, ..of.cursor },
            };
            self.link.send(log, Event::Lane(LaneEvent::Continues(Some(cursor))));
        }
        match self.link.target.part(answer) {
            Ok(_) if is_placed || !Rule::Placement.holds() => {
                let count = after.offset - of.cursor.offset;
                of.rest = Span { first: of.rest.first + count, real: of.rest.real + count, ..of.rest };
                let now = self.link.now();
                let rest = if of.rest.real > of.joined_end { IDLE_AFTER } else { FIRST_IDLE_AFTER };
                (of.cursor, of.active_at, of.idle_at) = (after, now, now + rest);
                of.mark(&self.link, log);
                self.link.advance(log, after);
            }
            Ok(offset) => {
                // The broker may have taken it for the repetition of a misplaced batch.
                let is_taken = offset < of.cursor.offset && of.cursor.run.is_none();
                self.link.send(log, Event::Lane(LaneEvent::Continues(is_taken.then(with_other_id))));
                self.remove(
                    log,
                    Err(self.link.target.transient("a batch has got another offset than expected")),
                );
            }
            Err(fault) => self.remove(log, Err(fault)),
        }
    }

    fn send(&self, log: &TopicPartition, event: LaneEvent) {
        self.link.send(log, Event::Lane(event));
    }

    fn remove(&mut self, log: &TopicPartition, outcome: Result<(), Fault>) {
        self.partitions.remove(log);
        self.link.give_back(log, outcome);
    }
}

/// The pause of a busy lane with so many partitions in its Fetch.
fn linger(partitions: usize) -> Duration {
    LINGER_PER_PARTITION.saturating_mul(partitions.try_into().unwrap_or(u32::MAX)).clamp(LINGER[0], LINGER[1])
}
