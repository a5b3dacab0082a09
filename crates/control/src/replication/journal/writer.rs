//! Writes the data and the seals. Each round begins from the index, so an error or another leader only repeats work.

mod manifests;

use super::{
    super::markers::await_all_markers,
    IDLE,
    source::Source,
    topic::{CHECKPOINT_EVERY, DATA, INDEX, Partition},
};
use crate::{
    kafka::{Brokers, CallError, admin::offsets::START},
    replication::link::{Fault, Link},
};
use pointsman_core::{
    Now, TopicPartition,
    limits::{COPY_REQUEST, JOURNAL_BYTES, JOURNAL_RECORD_BYTES, JOURNAL_TRANSACTIONS, JOURNAL_WINDOW},
    log::{
        copy::Fetched,
        journal::{Draft, Entry, Journal, Parts, Tail, Trim},
        synchronous::{Errand, Job},
    },
    support::error::OFFSET_OUT_OF_RANGE,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Time between two trims.
const TRIM_EVERY: Duration = Duration::from_secs(1);
/// Time between two checks that the standby still has the data.
const CHECK_EVERY: Duration = Duration::from_secs(3);
/// Every instance reads the index, so a seal encloses no more than this.
const ENCLOSED_BYTES: usize = 8 << 10;
/// The shortest round of an asynchronous journal.
const LINGER: Duration = Duration::from_millis(5);
/// All records of a write share one deadline. So it has several only if the last large one has taken less than this.
const QUICK_WRITE: Duration = Duration::from_secs(1);
/// The first pause while markers are missing.
const MARKER_PAUSE: Duration = Duration::from_millis(1);

/// Failures of a copy in a row that take about 7 s.
const REFUSALS: u32 = 8;

struct Writer {
    link: Arc<Link>,
    source: Source,
    coordinators: Brokers,
    index: Partition,
    data: Partition,
    /// Read, and not yet written: the values of full records, and the parts of the next one.
    records: Vec<Vec<u8>>,
    parts: Parts,
    /// The most records of the next write.
    window: usize,
    /// The last seal that it knows. Another one makes `trim` void.
    sealed: Option<i64>,
    trim: Option<Trim>,
    /// When the next trim is due, and the offset of the index at the last one.
    trimmed: (Now, i64),
    /// The copy of the offsets that were owed before an entry, and that no answer has waited for.
    settling: Option<(Arc<Errand>, i64)>,
    checkpoint: i64,
    /// The revisions of the topology and of the transactional topics at the last search for new partitions, and when the next is due.
    searched: ([u64; 2], Now),
    /// With manifests: the partitions that the search has given up, and the number of the commits that it has dealt with.
    exempt: BTreeSet<TopicPartition>,
    commits: usize,
    /// Since when each of the partitions has been rejoining that new tails wait for.
    rejoining: BTreeMap<TopicPartition, Now>,
    /// Since when each pass has failed to read a partition.
    unread: BTreeMap<TopicPartition, Now>,
    /// The offset of the record that its last seal encloses.
    enclosed_at: Option<i64>,
    /// When the start of the data is checked next.
    data_due: Now,
}

pub(super) async fn run(link: &Arc<Link>) -> Result<(), Fault> {
    Writer::new(link.clone()).write().await
}

pub(super) fn may_write(link: &Link) -> bool {
    link.is_up() && link.view().share.has_commits()
}

impl Writer {
    fn new(link: Arc<Link>) -> Self {
        let (parts, sealed, trim, trimmed, settling, checkpoint, searched) = Default::default();
        Self {
            exempt: BTreeSet::new(),
            commits: 0,
            rejoining: BTreeMap::new(),
            unread: BTreeMap::new(),
            records: Vec::new(),
            window: 1,
            enclosed_at: None,
            data_due: link.now(),
            source: Source::new(&link),
            coordinators: Brokers::new(&link.source),
            index: Partition::new(&link, INDEX),
            data: Partition::new(&link, DATA),
            link,
            parts,
            sealed,
            trim,
            trimmed,
            settling,
            checkpoint,
            searched,
        }
    }

    /// Ends when the standby leaves, because its tails may be wrong or far behind then.
    async fn write(mut self) -> Result<(), Fault> {
        let (link, mut was_awaited) = (self.link.clone(), false);

        enter(&self.link, &mut self.index, &Entry::Notes(Vec::new())).await?;
        let mut has_coordinators = link.has_manifests || link.around.transactional.revision() > 0;
        if !link.is_awaited() && (!link.has_manifests || link.journal.error().is_some()) {
            let mut draft = link.journal.read(Draft::new);
            draft.clear();
            draft.settle(i64::MAX);
            self.seal(draft, false).await?;
        }
        // A loss may have ended the last writer. A round would take that fault back, and the standby could join without the data.
        self.check_data().await?;
        while may_write(&link) {
            let is_awaited = link.is_awaited();
            let has_left = was_awaited && !is_awaited;
            if has_left {
                break;
            }
            was_awaited = is_awaited;
            if link.has_manifests {
                tokio::join!(Box::pin(self.round_by_manifests()), sleep(LINGER)).0?;
            } else {
                link.journal.read(|journal| self.check(journal))?;
                link.journal.is_checked.store(true, Ordering::Relaxed);
                Box::pin(self.round()).await?;
            }
            if !has_coordinators && link.around.transactional.revision() > 0 {
                // The probe has not insisted on them, and a failover would wait for ever.
                Brokers::new(&link.target).transaction_coordinator("pointsman").await?;
                has_coordinators = true;
            }
            link.journal.fault.send_replace(None);
            self.source.watch(link.journal.read(|journal| ends(&journal.tails).collect()));
            self.write_checkpoint().await?;
            if link.now() >= self.data_due {
                // A standby that does not answer shows in the rounds.
                self.check_data()
                    .await
                    .or_else(|fault| if fault.is_transient() { Ok(()) } else { Err(fault) })?;
            }
            let _ = timeout(IDLE, link.journal.due.notified()).await;
        }
        Ok(())
    }

    fn check(&self, journal: &Journal) -> Result<(), Fault> {
        let refused = BTreeMap::from_iter(
            journal.tails.iter().filter_map(|(log, tail)| Some((log.0.clone(), self.refusal(log, tail)?))),
        );
        if let Some(why) = refused.iter().find_map(|(topic, why)| {
            (!self.link.is_awaited() && !self.link.is_excepted(topic)).then_some(why)
        }) {
            return Err(Fault::lasting(why.clone()));
        } else if !refused.is_empty() {
            self.link.vote(crate::replication::link::Vote::TopicsBehind(refused));
        }
        let why = match self.link.is_in_sync() {
            true if !journal.is_complete => "a part of it is lost".into(),
            true if journal.transactions.len() > JOURNAL_TRANSACTIONS => {
                format!("it has more than {JOURNAL_TRANSACTIONS} transactions")
            }
            _ => return Ok(()),
        };
        Err(Fault::lasting(why))
    }

    /// Somebody else can delete the data, and only a failover would read them.
    async fn check_data(&mut self) -> Result<(), Fault> {
        let first =
            |journal: &Journal| journal.data.iter().find(|range| !range.is_empty()).map(|range| range.start);
        if self.link.journal.read(first).is_none() {
            return Ok(());
        }
        self.data_due = self.link.now() + CHECK_EVERY;
        // The writer deletes data only after the seal that drops them. So in this order that never looks like a loss.
        let start = self.data.offset(START).await?;
        if self.link.journal.read(first).is_some_and(|first| first < start) {
            return Err(Fault::lasting("its records were deleted on the standby"));
        }
        Ok(())
    }

    /// No answer waits for a copy that the standby refuses, but a failover would.
    fn refusal(&self, log @ (topic, index): &TopicPartition, tail: &Tail) -> Option<String> {
        let partitions = self.link.partitions();
        let copy = partitions.get(log).filter(|_| !tail.offsets.is_empty())?;
        let standby = &self.link.target.cluster.name;
        let why = copy.fault.as_ref().filter(|fault| is_refusal(fault, copy.failures, standby))?;
        Some(format!("the copy of partition {index} of topic {topic} has stopped: {why}"))
    }

    /// Passes end because each producer waits for this seal. While none does, the seal need not be whole.
    async fn round(&mut self) -> Result<(), Fault> {
        let (link, mut pause) = (self.link.clone(), MARKER_PAUSE);
        let asked = link.journal.asked.load(Ordering::Relaxed);
        let (mut draft, was_whole) =
            (self.next_draft().await?, link.journal.read(|journal| journal.is_whole));
        let mut is_whole = link.is_awaited();
        let mut asks_coordinators = is_whole && (!was_whole || asked > *link.journal.served.borrow());
        draft.remove(|log, tail| is_gone(&link, log, tail));
        self.begin_tails(&mut draft).await;
        self.trim(&mut draft);
        loop {
            if asks_coordinators {
                await_all_markers(&mut self.coordinators).await?;
            }
            let unread = Box::pin(self.pass(&mut draft)).await?;
            is_whole &= link.is_awaited();
            let has_news = draft.end_pass();
            asks_coordinators = has_news && draft.is_ambiguous();
            if !is_whole || !(has_news || draft.is_torn(&unread)) {
                break;
            } else if !has_news {
                sleep(pause).await;
                pause = IDLE.min(pause + pause / 2);
                draft.remove(|log, tail| is_gone(&link, log, tail));
            }
        }
        self.seal(draft, is_whole).await?;
        if is_whole {
            link.journal.served.send_replace(asked);
        }
        Ok(())
    }

    async fn next_draft(&mut self) -> Result<Draft, Fault> {
        let (mut draft, sealed, enclosed) =
            self.link.journal.read(|journal| (Draft::new(journal), journal.sealed, journal.last_record()));
        if std::mem::replace(&mut self.sealed, sealed) != sealed {
            (self.trim, self.enclosed_at) = (None, None);
        }
        if let Some(value) = enclosed {
            let offset = match self.enclosed_at {
                Some(offset) => offset,
                None => self.data.append(&value).await?,
            };
            self.enclosed_at = Some(offset);
            note_data(&mut draft, offset, value.len())?;
        }
        Ok(draft)
    }

    /// For the partitions of topics with transactions.
    async fn begin_tails(&mut self, draft: &mut Draft) {
        let link = &self.link.clone();
        let revisions = [
            link.source.cluster.topology.load().revision + link.journal.resumed.load(Ordering::Relaxed),
            link.around.transactional.revision() + link.journal.topics.borrow().len() as u64,
        ];
        if revisions[1] == 0 || (revisions == self.searched.0 && link.now() < self.searched.1) {
            return;
        }
        self.searched = (revisions, link.now() + IDLE);
        let mut new = link.watched_partitions();
        new.retain(|log| link.is_transactional(&log.0) && !draft.tails().contains_key(log));
        let waits = link.has_manifests && self.note_rejoins(&new);
        new.retain(|(topic, _)| !link.has_manifests || link.journal.topics.borrow().contains(topic));
        self.exempt = new.extract_if(.., |log| link.has_manifests && self.is_exempt(log)).collect();
        new.retain(|log| !waits && link.whole_place(log).is_some());
        let epochs = BTreeMap::from_iter(new.iter().map(|log| (log.clone(), link.source.leader_epoch(log))));
        let end = |log: &TopicPartition| {
            link.source.cluster.ends.end(&log.0, log.1).unwrap_or(0).max(link.log(log).open().real)
        };
        let wanted = Vec::from_iter(new.iter().map(|log| (log.clone(), end(log))));
        for (log, answer) in self.source.fetch(wanted, true).await {
            let spans = link.log(&log);
            if let (Ok(Fetched { stable, .. }), Some(ids), Some(epoch)) =
                (answer, link.topic_ids(&log.0), epochs.get(&log))
                && let stable = spans.shown_from(stable)
                && let Some(first) =
                    if link.has_manifests { self.first_offset(&log, stable) } else { Some(stable) }
                && spans.is_unbroken_from(first)
            {
                draft.begin(log, (ids, spans.open()), first, *epoch);
            }
        }
    }

    /// Reads each tail up to the high watermark of its first answer. Returns those that could not be read.
    async fn pass(&mut self, draft: &mut Draft) -> Result<BTreeSet<TopicPartition>, Fault> {
        let (mut wanted, mut watermarks, mut unread) =
            (Vec::from_iter(ends(draft.tails())), BTreeMap::new(), BTreeSet::new());
        while !wanted.is_empty() {
            let epochs = Vec::from_iter(wanted.iter().map(|(log, _)| self.link.source.leader_epoch(log)));
            let mut answers = self.source.fetch(wanted.clone(), false).await;
            for ((log, _), epoch) in wanted.iter().zip(epochs) {
                match self.take(draft, (log, epoch), answers.remove(log)).await? {
                    Some(end) => _ = watermarks.entry(log.clone()).or_insert(end),
                    None => _ = unread.insert(log.clone()),
                }
            }
            let rest = Vec::from_iter(
                ends(draft.tails())
                    .filter(|(log, end)| !unread.contains(log) && Some(end) < watermarks.get(log)),
            );
            if std::mem::replace(&mut wanted, rest) == wanted {
                unread.extend(wanted.drain(..).map(|(log, _)| log));
            }
        }
        if !unread.is_empty() {
            (self.link.source.look_up)(&Vec::from_iter(unread.iter().map(|(topic, _)| topic.clone())));
        }
        Ok(unread)
    }

    /// Takes the answer of a leader with at least this epoch. Returns its high watermark; `None`: it has to be asked again.
    async fn take(
        &mut self,
        draft: &mut Draft,
        (log, epoch): (&TopicPartition, i32),
        answer: Option<Result<Fetched, CallError>>,
    ) -> Result<Option<i64>, Fault> {
        let lost = || {
            Fault::lasting(format!(
                "the active cluster has lost records of partition {} of topic {}",
                log.1, log.0
            ))
            .at(log)
        };
        let tail = &draft.tails()[log];
        let fetched = match answer {
            Some(Ok(fetched)) => fetched,
            Some(Err(CallError::Code { code: OFFSET_OUT_OF_RANGE, .. })) => {
                let copied = copied(&self.link, log, tail).min(tail.stable());
                if copied < tail.numbers().end && !tail.offsets.is_empty() {
                    return Err(lost());
                }
                draft.remove(|known, _| known == log);
                return Ok(None);
            }
            Some(Err(_)) | None => return Ok(None),
        };
        let epoch =
            fetched.batches()?.last().map_or(epoch, |batch| epoch.max(batch.header.partition_leader_epoch));
        let span = tail.span();
        if epoch > tail.epoch {
            match self.source.still_has(log, tail).await {
                Some(true) => draft.confirm(log, epoch),
                Some(false) => return Err(lost()),
                None => return Ok(None),
            }
        }
        if !self.link.note_copied(log, &span, &fetched) {
            return Err(Fault::transient("a switch is in progress"));
        }
        let batches = draft.read(log, &fetched)?;
        if !batches.is_empty() {
            if self.parts.bytes() + batches.len() > JOURNAL_RECORD_BYTES {
                self.close_record();
            }
            if self.records.len() >= self.window {
                self.flush(draft).await?;
            }
            self.parts.0.push((log.clone(), batches));
        }
        Ok(Some(fetched.end))
    }

    fn close_record(&mut self) {
        if !self.parts.0.is_empty() {
            self.records.push(std::mem::take(&mut self.parts).encode());
        }
    }

    /// Writes the closed records.
    async fn flush(&mut self, draft: &mut Draft) -> Result<(), Fault> {
        if self.records.is_empty() {
            return Ok(());
        } else if draft.bytes() > JOURNAL_BYTES {
            return Err(Fault::lasting(format!(
                "more than {} GiB were written since the oldest open transaction began",
                JOURNAL_BYTES >> 30
            )));
        }
        let sizes = Vec::from_iter(self.records.iter().map(Vec::len));
        let begun = self.link.now();
        let offsets = self.data.append_all(std::mem::take(&mut self.records)).await?;
        if sizes.iter().sum::<usize>() > JOURNAL_RECORD_BYTES / 2 {
            self.window = if self.link.now() < begun + QUICK_WRITE { JOURNAL_WINDOW } else { 1 };
        }
        offsets.into_iter().zip(sizes).try_for_each(|(offset, size)| note_data(draft, offset, size))
    }

    async fn seal(&mut self, mut draft: Draft, is_whole: bool) -> Result<(), Fault> {
        if self.parts.bytes() > ENCLOSED_BYTES || draft.bytes() > JOURNAL_BYTES {
            self.close_record();
        }
        self.flush(&mut draft).await?;
        let enclosed = (!self.parts.0.is_empty()).then(|| std::mem::take(&mut self.parts).encode());
        enclosed.iter().for_each(|value| draft.enclose(value));
        let first = |journal: &Journal| journal.data.first().map(|range| range.start);
        let (seal, before) =
            self.link.journal.read(|journal| (draft.finish(is_whole, journal), first(journal)));
        let Some(seal) = seal else { return Ok(()) };
        let data = async {
            match &enclosed {
                Some(value) => self.data.append(value).await.map(Some),
                None => Ok(None),
            }
        };
        let entry = Entry::Seal(seal);
        let (sealed, enclosed_at) =
            tokio::join!(Box::pin(enter(&self.link, &mut self.index, &entry)), Box::pin(data));
        (self.sealed, self.enclosed_at) = (Some(sealed?), enclosed_at?);
        let (sealed, after) = self.link.journal.read(|journal| (journal.sealed, first(journal)));
        if sealed != self.sealed {
            return Err(Fault::transient("another instance writes it"));
        } else if let Some(offset) = after.filter(|offset| *offset > before.unwrap_or(0)) {
            self.delete_before(DATA, offset);
        }
        Ok(())
    }

    fn trim(&mut self, draft: &mut Draft) {
        let link = &self.link;
        if link.now() < self.trimmed.0 {
            return;
        }
        let (next, oldest) =
            link.journal.read(|journal| (journal.next, journal.owed.first().map(|owed| owed.since)));
        let (_, before) = std::mem::replace(&mut self.trimmed, (link.now() + TRIM_EVERY, next));
        let copied = |log: &TopicPartition, tail: &Tail| copied(link, log, tail);
        if self.trim.as_ref().is_none_or(|trim| draft.trim(trim, copied)) {
            self.trim = draft.plan_trim();
        }
        if let Some((_, settled)) = self.settling.take_if(|(errand, _)| errand.is_done(None)) {
            draft.settle(settled);
        } else if oldest.is_some_and(|since| since < before)
            && link.is_awaited()
            && let Some((_, marks)) = &link.synchronous
        {
            let job = |journal: &Journal| {
                let owed = journal.owed.iter().filter(|owed| owed.since < before);
                Job::records(None, owed.map(|owed| &owed.offsets))
            };
            self.settling.get_or_insert_with(|| (marks.ask(link.journal.read(job)), before));
        }
    }

    /// The one before it stays, for readers that lag.
    async fn write_checkpoint(&mut self) -> Result<(), Fault> {
        let due = self.checkpoint + CHECKPOINT_EVERY;
        if let Some(journal) =
            self.link.journal.read(|journal| (journal.next >= due).then(|| journal.clone()))
        {
            let former = std::mem::replace(&mut self.checkpoint, journal.next);
            enter(&self.link, &mut self.index, &Entry::Checkpoint(journal.into())).await?;
            self.delete_before(INDEX, former);
        }
        Ok(())
    }

    fn delete_before(&self, partition: i32, offset: i64) {
        self.link.around.tasks.spawn(Partition::new(&self.link, partition).delete_before(offset));
    }
}

/// Whether a copy has stopped: it needs an operator, or has failed often in a row, and last on the standby.
fn is_refusal(fault: &Fault, failures: u32, standby: &str) -> bool {
    fault.is_lasting() || (failures >= REFUSALS && fault.is_on(standby))
}

async fn enter(link: &Link, index: &mut Partition, entry: &Entry) -> Result<i64, Fault> {
    let entered = timeout(COPY_REQUEST, index.enter(entry)).await;
    entered
        .map_err(|_| link.target.transient("Pointsman's user cannot read it, or a broker does not answer"))?
}

fn note_data(draft: &mut Draft, offset: i64, bytes: usize) -> Result<(), Fault> {
    draft.note_data(offset, bytes).then_some(()).ok_or_else(|| Fault::lasting("a part of it is lost"))
}

/// The number at which the copy of a tail's partition ends; −1: that is not known.
fn copied(link: &Link, log: &TopicPartition, tail: &Tail) -> i64 {
    match &link.synchronous {
        Some((_, marks)) => marks.relied_on(&(log.clone(), tail.ids()[0])),
        None => manifests::copied(link, log).unwrap_or(-1),
    }
}

fn ends(tails: &BTreeMap<TopicPartition, Tail>) -> impl Iterator<Item = (TopicPartition, i64)> {
    tails.iter().map(|(log, tail)| (log.clone(), tail.offsets.end))
}

/// A topic that a failing cluster does not list is not gone.
fn is_gone(link: &Link, log @ (topic, index): &TopicPartition, tail: &Tail) -> bool {
    let is_other =
        link.topic_ids(topic).is_some_and(|ids| ids != tail.ids()) || !tail.is_of(link.log(log).open());
    let is_excepted = link.is_excepted(topic);
    let view = link.view();
    is_other || is_excepted || view.logs.get(topic, *index).is_none() || view.logs.has_left(topic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::cluster::{Cluster, topology::TopologyCell};

    fn down(name: &str) -> Fault {
        let topology = Arc::new(TopologyCell::new(Default::default()));
        let cluster = Cluster { name: name.into(), bootstrap: Vec::new(), topology, ends: Arc::default() };
        Fault::transient("it is down").on(&cluster)
    }

    #[test]
    fn a_transient_fault_is_a_refusal_only_if_the_standby_repeats_it() {
        assert!(is_refusal(&Fault::lasting("it is excluded"), 0, "a"));
        assert!(is_refusal(&down("a"), REFUSALS, "a"));
        assert!(!is_refusal(&down("a"), REFUSALS - 1, "a"));
        assert!(!is_refusal(&down("b"), REFUSALS, "a"));
        assert!(!is_refusal(&Fault::transient("a switch is in progress"), REFUSALS, "a"));
    }
}
