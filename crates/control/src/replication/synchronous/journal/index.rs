//! Follows the index, and appends the notes of this instance.

use super::{
    IDLE, Standby,
    topic::{INDEX, Partition},
};
use crate::replication::link::{Fault, RETRY, Vote};
use pointsman_core::log::{
    journal::{Entry, Journal, Note},
    synchronous::Journaled,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

/// Notes in one entry.
const BATCH: usize = 256;

/// Takes notes. Each held answer has at most one on its way.
#[derive(Clone)]
pub(super) struct Appender(mpsc::UnboundedSender<Waiting>);

type Waiting = (Option<Note>, oneshot::Sender<()>);

pub(super) async fn follow(standby: Standby) {
    let (mut index, mut pause) = (Partition::new(&standby.link, INDEX), RETRY / 5);
    loop {
        let Err(fault) = read(&standby, &mut index).await;
        tracing::debug!(?fault, "the journal is read again");
        sleep(pause).await;
        pause = IDLE.min(pause * 2);
    }
}

async fn read(standby: &Standby, index: &mut Partition) -> Result<std::convert::Infallible, Fault> {
    let shared = &standby.link.journal;
    let loaded = if index.is_missing().await? { Journal::default() } else { index.load().await? };
    if loaded.next < shared.known.send_replace(loaded.clone()).next {
        standby.link.note_difference();
        standby.vote(Vote::Behind("it has lost a part of its journal".into()));
    }
    loop {
        let next = shared.read(|journal| publish(standby, journal));
        let records = timeout(standby.timeout() + IDLE, index.read(next, IDLE)).await;
        let records = records.map_err(|_| standby.link.target.transient("a broker does not answer"))??;
        shared.known.send_if_modified(|journal| {
            records.iter().for_each(|record| record.apply_to(journal));
            !records.is_empty()
        });
    }
}

/// Raises the marks, and notes the topics with transactions. Returns the next offset.
fn publish(Standby { link, marks, first }: &Standby, journal: &Journal) -> i64 {
    let revision = first.transactional.revision();
    let noted = journal.transactions.values().flat_map(|transaction| &transaction.partitions);
    noted.chain(journal.tails.keys()).for_each(|(topic, _)| first.transactional.add(topic));
    if revision != first.transactional.revision() {
        link.journal.due.notify_one();
        link.due.notify_one();
    }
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
    pub(super) fn start(standby: &Standby) -> Self {
        let (sender, queue) = mpsc::unbounded_channel();
        standby.link.around.tasks.spawn(Box::pin(append(standby.clone(), queue)));
        Self(sender)
    }

    /// Returns when this instance has read the note, and so all that was written before the call. Without a note it only does the latter.
    pub(super) async fn enter(&self, note: Option<Note>) {
        let (reply, entered) = oneshot::channel();
        drop(self.0.send((note, reply)));
        if entered.await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

async fn append(standby: Standby, mut queue: mpsc::UnboundedReceiver<Waiting>) {
    let (link, mut waiting) = (&standby.link, Vec::new());
    let mut index = Partition::new(link, INDEX);
    while queue.recv_many(&mut waiting, BATCH).await > 0 {
        let overdue = link.now() + standby.timeout();
        loop {
            waiting.retain(|(_, reply)| !reply.is_closed());
            let entry = Entry::Notes(waiting.iter().filter_map(|(note, _)| note.clone()).collect());
            if waiting.is_empty() {
                break;
            }
            let why = match timeout(standby.timeout(), index.enter(&entry)).await {
                Ok(Ok(_)) => break,
                Ok(Err(Fault::Transient(why) | Fault::Lasting(why))) => why,
                Err(_) => "a broker does not answer".into(),
            };
            index = Partition::new(link, INDEX);
            if link.now() >= overdue {
                standby.vote(Vote::Behind(format!("the journal cannot be written: {why}")));
            }
            sleep(RETRY).await;
        }
        waiting.drain(..).for_each(|(_, reply)| _ = reply.send(()));
    }
}
