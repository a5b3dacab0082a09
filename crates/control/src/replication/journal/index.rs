//! Follows the index, and appends the notes of this instance.

use super::{
    IDLE,
    topic::{INDEX, Partition},
};
use crate::replication::link::{Fault, Link, Overdue, RETRY, RETRY_STOPPED, Vote};
use pointsman_core::log::{
    journal::{Entry, Journal, Note},
    synchronous::Journaled,
};
use std::sync::Arc;
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

/// Notes in one entry.
const BATCH: usize = 256;

/// Takes notes. Each held answer has at most one on its way.
#[derive(Clone)]
pub(in crate::replication) struct Appender(mpsc::UnboundedSender<Waiting>);

type Waiting = (Option<Note>, oneshot::Sender<()>);

pub(super) async fn follow(link: Arc<Link>) {
    let (mut index, mut pause) = (Partition::new(&link, INDEX), RETRY / 10);
    loop {
        let Err(fault) = read(&link, &mut index).await;
        tracing::debug!(%fault, "the journal is read again");
        let is_urgent = !link.has_manifests || link.journal.read(|journal| journal.next > 0);
        pause = (pause * 2).min(if is_urgent { IDLE } else { RETRY_STOPPED });
        let _ = timeout(pause, link.journal.created.notified()).await;
    }
}

async fn read(link: &Link, index: &mut Partition) -> Result<std::convert::Infallible, Fault> {
    let shared = &link.journal;
    let loaded = if index.is_missing().await? { Journal::default() } else { index.load().await? };
    if loaded.next < shared.known.send_replace(loaded.clone()).next {
        link.vote(Vote::Behind("it has lost a part of its journal".into()));
    }
    loop {
        let next = shared.read(|journal| publish(link, journal));
        let records = timeout(link.timeout() + IDLE, index.read(next, IDLE)).await;
        let records = records.map_err(|_| link.target.no_answer())??;
        shared.known.send_if_modified(|journal| {
            records.iter().for_each(|record| record.apply_to(journal));
            !records.is_empty()
        });
    }
}

/// Raises the marks, and notes the topics with transactions. Returns the next offset.
fn publish(link: &Link, journal: &Journal) -> i64 {
    let noted = journal.transactions.values().flat_map(|transaction| &transaction.partitions);
    noted.chain(journal.tails.keys()).for_each(|(topic, _)| link.note_transactional(topic));
    let Some((_, marks)) = &link.synchronous else { return journal.next };
    let tails = journal
        .tails
        .iter()
        .filter(|(log, tail)| !tail.offsets.is_empty() && tail.is_of(link.log(log).open()));
    let all = tails.map(|(log, tail)| {
        ((log.clone(), tail.ids()[0]), Journaled { numbers: tail.numbers(), epoch: tail.epoch })
    });
    marks.set_journaled(all.collect());
    journal.next
}

impl Appender {
    pub(in crate::replication) fn start(link: &Arc<Link>) -> Self {
        let (sender, queue) = mpsc::unbounded_channel();
        link.around.tasks.spawn(append(link.clone(), queue));
        Self(sender)
    }

    /// Returns when this instance has read the note, and so all that was written before the call. Without a note it only does the latter.
    pub(in crate::replication) async fn enter(&self, note: Option<Note>) {
        let (reply, entered) = oneshot::channel();
        drop(self.0.send((note, reply)));
        if entered.await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Ends when nobody waits for any of these.
async fn abandoned(waiting: &mut [Waiting]) {
    for (_, reply) in waiting {
        reply.closed().await;
    }
}

async fn append(link: Arc<Link>, mut queue: mpsc::UnboundedReceiver<Waiting>) {
    let (link, mut waiting) = (&link, Vec::new());
    let mut index = Partition::new(link, INDEX);
    while queue.recv_many(&mut waiting, BATCH).await > 0 {
        let overdue = link.now() + link.timeout();
        loop {
            waiting.retain(|(_, reply)| !reply.is_closed());
            let entry = Entry::Notes(waiting.iter().filter_map(|(note, _)| note.clone()).collect());
            if waiting.is_empty() {
                break;
            }
            let outcome = tokio::select! {
                biased;
                outcome = timeout(link.timeout(), index.enter(&entry)) => Some(outcome),
                () = abandoned(&mut waiting) => None,
            };
            let why = match outcome {
                Some(Ok(Ok(_))) => break,
                Some(Ok(Err(fault))) => fault.to_string(),
                Some(Err(_)) => "a broker does not answer".into(),
                None => {
                    // That resets its connection. The notes could otherwise arrive behind those of the next transaction.
                    index = Partition::new(link, INDEX);
                    continue;
                }
            };
            index = Partition::new(link, INDEX);
            if link.now() >= overdue {
                link.complain(Overdue::Standby(format!("the journal cannot be written: {why}")));
            }
            sleep(RETRY).await;
        }
        waiting.drain(..).for_each(|(_, reply)| _ = reply.send(()));
    }
}
