//! Writes what the journal has behind each copy.

use super::{
    super::{
        pending::exists,
        topic::{DATA, Partition},
    },
    in_parallel,
};
use crate::{
    kafka::Brokers,
    replication::{
        link::{Change, Fault, Link},
        replay::{self, Transactions, send},
    },
};
use bytes::Bytes;
use pointsman_core::{
    TopicPartition,
    limits::{COPY_FETCH_BYTES, REPLAY_WINDOW},
    log::{
        OPEN, Replay, Stage,
        copy::{Cursor, Fetched, ReplayedBatch},
        journal::{Journal, Parts, Tail},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
};

/// The size of merged batches: the default `batch.size` of producers, which any topic takes.
const BATCH_BYTES: usize = 16 << 10;

pub(super) type Rests = BTreeMap<TopicPartition, Rest>;

/// What the copy of a partition lacks.
pub(super) struct Rest {
    /// Its offsets are those that are not packed yet.
    pub(super) tail: Tail,
    cursor: Cursor,
    packed: Vec<ReplayedBatch>,
}

/// Whether the standby still has the topic that a tail was begun for, and the log has not changed.
pub(super) fn is_current(link: &Link, log: &TopicPartition, tail: &Tail) -> bool {
    let (view, topology) = (link.view(), link.target.cluster.topology.load());
    tail.is_of(link.log(log).open())
        && !link.is_unprotected(&log.0)
        && topology.topics.get(&log.0).is_some_and(|topic| view.topics.identity(topic) == tail.ids()[1])
        && !view.topics.awaits_deletion(link.target.id, &log.0)
}

/// With the places that hide them until the failover is stored.
///
/// A partition that a transaction has `joined` has one even if it lacks nothing, because a marker or the broker itself may take offsets there.
pub(super) async fn find(
    link: &Link,
    journal: &Journal,
    joined: &BTreeSet<&TopicPartition>,
) -> Result<(Rests, Vec<Change>), Fault> {
    let used = |log: &TopicPartition| {
        journal.tails.get(log).filter(|tail| !tail.offsets.is_empty() && is_current(link, log, tail))
    };
    let with_records = journal.tails.keys().filter(|log| used(log).is_some());
    let others = joined.iter().copied().filter(|log| used(log).is_none() && exists(link, log));
    let mut logs = Vec::from_iter(with_records.chain(others).cloned());
    logs.sort();
    let mut found = Brokers::new(&link.target).offsets(&logs).await;
    let (mut rests, mut changes) = (Rests::new(), Vec::new());
    for log in logs {
        let (offsets, before) = (link.target.part(found.remove(&log).map(Ok))?, link.log(&log));
        let Some(places) =
            before.places(link.target.id).filter(|places| places.is_whole && places.open().is_some())
        else {
            continue;
        };
        let first = places.end(offsets.end).min(places.diverged().unwrap_or(OPEN));
        // No answer has relied on a tail that the copy has not reached.
        let mut tail = match used(&log).filter(|tail| tail.numbers().contains(&first)) {
            _ if !matches!(places.stage(), Stage::Following | Stage::Void(_)) => continue,
            Some(tail) => tail.clone(),
            None if joined.contains(&log) => Tail::empty(Default::default(), before.open(), first),
            None => continue,
        };
        let cursor = Cursor { offset: offsets.end, run: None, shift: first - offsets.end };
        let after = if places.shift() == Some(cursor.shift) {
            places.clone()
        } else {
            places.continued(first, first, &offsets)
        };
        let after = after.with_void_tail(first);
        tail.offsets.start = first - tail.shift();
        rests.insert(log.clone(), Rest { tail, cursor, packed: Vec::new() });
        changes.push(Change {
            log,
            clusters: [link.source.id, link.target.id],
            before,
            kept: 0..OPEN,
            after: Some(after),
            repeat: None,
        });
    }
    Ok((rests, changes))
}

/// Stores the replay with these places.
pub(super) async fn hide(
    link: &Link,
    replay: &Replay,
    rests: &Rests,
    changes: Vec<Change>,
) -> Result<(), Fault> {
    let is_hidden = |(log, Rest { tail, cursor, .. }): (&TopicPartition, &Rest)| {
        let stored = link.log(log).places(link.target.id).map(|places| (places.stage(), places.shift()));
        stored == Some((Stage::Void(tail.numbers().start), Some(cursor.shift)))
    };
    let is_stored = replay::store(link, replay, changes).await && rests.iter().all(is_hidden);
    is_stored.then_some(()).ok_or_else(|| Fault::transient("the logs have changed meanwhile"))
}

/// See [`replay::pass_hidden`].
pub(super) async fn pass_hidden(link: &Link, replay: &Replay, rests: &mut Rests) -> Result<(), Fault> {
    let cursors = rests.iter_mut().map(|(log, rest)| (log, &mut rest.cursor)).collect();
    let moved = replay::pass_hidden(link, &mut Brokers::new(&link.target), cursors).await?;
    if moved.is_empty() { Ok(()) } else { hide(link, replay, rests, moved).await }
}

/// Reads the data once, and holds about [`COPY_FETCH_BYTES`] of them.
pub(super) async fn write(
    link: &Arc<Link>,
    journal: &Journal,
    mut rests: Rests,
    replay: &Replay,
) -> Result<(), Fault> {
    let transactions = Arc::new(Transactions::from_iter(
        replay.transactions.iter().map(|open| (open.source.producer.0, open.clone())),
    ));
    let (mut data, mut held) = (Partition::new(link, DATA), 0);
    let damaged = || Fault::lasting("a part of it is lost");
    let pack = |rests: &mut Rests, offset, value| {
        let mut bytes = 0;
        for (log, batches) in Parts::decode(value).ok_or_else(damaged)?.0 {
            let is_due = |rest: &&mut Rest| rest.tail.born <= offset && !rest.tail.offsets.is_empty();
            if let Some(rest) = rests.get_mut(&log).filter(is_due) {
                bytes += rest.pack(link, (replay.term, &log), batches, &transactions)?;
            }
        }
        Ok::<_, Fault>(bytes)
    };
    for mut offsets in journal.data.clone() {
        while !offsets.is_empty() && !is_done(&rests) {
            for record in data.read_some(&mut offsets).await? {
                held += pack(&mut rests, record.offset, record.value)?;
            }
            if held >= COPY_FETCH_BYTES {
                held = 0;
                flush(link, &mut rests, &transactions).await?;
            }
        }
    }
    if let Some(value) = journal.last_record() {
        pack(&mut rests, OPEN, value.into())?;
    }
    flush(link, &mut rests, &transactions).await?;
    crate::replication::origins::write_replayed(link, replay.term, rests.keys().cloned().collect()).await;
    is_done(&rests).then_some(()).ok_or_else(damaged)
}

fn is_done(rests: &Rests) -> bool {
    rests.values().all(|rest| rest.tail.offsets.is_empty())
}

impl Rest {
    /// Returns the bytes that it has taken.
    fn pack(
        &mut self,
        link: &Link,
        source: (u32, &TopicPartition),
        records: Bytes,
        transactions: &Transactions,
    ) -> Result<usize, Fault> {
        let (Self { tail, cursor, packed }, mut fetched) = (self, Fetched { records, ..Fetched::default() });
        let copied = fetched
            .batches()?
            .iter()
            .take_while(|batch| batch.end() <= tail.offsets.start)
            .map(|batch| batch.bytes.len())
            .sum();
        drop(fetched.records.split_to(copied));
        link.around.recent.note(source, &tail.span(), &fetched, link.now());
        let (alias, before) = (|id| Some(transactions.get(&id)?.target.producer), cursor.offset);
        packed.append(&mut tail.unstable.pack(
            (&fetched, tail.offsets.clone()),
            (&mut *cursor, BATCH_BYTES),
            alias,
        )?);
        tail.offsets.start += cursor.offset - before;
        Ok(fetched.records.len())
    }
}

async fn flush(link: &Arc<Link>, rests: &mut Rests, transactions: &Arc<Transactions>) -> Result<(), Fault> {
    let due = rests.iter_mut().filter(|(_, rest)| !rest.packed.is_empty());
    let due = Vec::from_iter(due.map(|(log, rest)| (log.clone(), take(&mut rest.packed))));
    in_parallel(due, |some| send_all(link.clone(), some, transactions.clone())).await.map(drop)
}

async fn send_all(
    link: Arc<Link>,
    due: Vec<(TopicPartition, Vec<ReplayedBatch>)>,
    transactions: Arc<Transactions>,
) -> Result<(), Fault> {
    let mut target = Brokers::new(&link.target);
    for (log, batches) in due {
        for window in batches.chunks(REPLAY_WINDOW) {
            send(&link, &mut target, (&log, window), &transactions).await?;
        }
    }
    Ok(())
}
