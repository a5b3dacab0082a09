//! Serves the answers that wait for a note.
//!
//! The end of a transaction is noted after its markers. Only then does its producer begin the next one, so the journal never
//! mixes two.

use super::{Standby, until};
use crate::{
    kafka::Brokers,
    replication::{
        journal::{IDLE, index::Appender},
        link::{Fault, Overdue},
        markers::await_markers,
    },
};
use pointsman_core::log::{
    Rule,
    journal::{Event, Journal, Note, Phase, Producer},
    synchronous::{Errand, Job},
};
use pointsman_core::producers::commits::DEFAULT_TIMEOUT_MS;
use std::sync::{Arc, Weak};
use tokio::{sync::Mutex, time::timeout};
use tokio_util::sync::DropGuard;

struct Notary {
    standby: Standby,
    appender: Appender,
    source: Mutex<Brokers>,
}

/// Each errand has a task, which ends with it.
pub(super) async fn run(standby: Standby) {
    let (Standby { link, marks, .. }, mut seen) = (&standby, 0);
    let (appender, source) = (Appender::start(link), Brokers::new(&link.source).into());
    let notary = Arc::new(Notary { standby: standby.clone(), appender, source });
    let mut running = Vec::<(Weak<Errand>, DropGuard)>::new();
    loop {
        let errands = marks.errands();
        // One that has gone to a helper must not be noted here too.
        running.retain(|(known, _)| {
            errands.iter().any(|errand| std::ptr::eq(known.as_ptr(), Arc::as_ptr(errand)))
        });
        for errand in errands {
            let (Job::Note(note), weak) = (&errand.job, Arc::downgrade(&errand)) else { continue };
            if running.iter().any(|(known, _)| known.ptr_eq(&weak)) {
                continue;
            }
            let (tasks, notary, note) = (link.around.tasks.child(), notary.clone(), Note::clone(note));
            running.push((weak.clone(), tasks.stop.clone().drop_guard()));
            tasks.spawn(Box::pin(async move {
                notary.serve(note).await;
                weak.upgrade().inspect(|errand| errand.finish());
            }));
        }
        let _ = timeout(IDLE, until(|waker| marks.has_news(&mut seen, waker))).await;
    }
}

impl Notary {
    async fn serve(&self, mut note: Note) {
        let journal = &self.standby.link.journal;
        match note.event {
            Event::Wrote(_) if journal.read(|journal| journal.knows(&note)) => return,
            Event::Offsets(_) if !Rule::Pending.holds() => return,
            Event::Added(_) | Event::Wrote(_) | Event::Offsets(_) => {
                drop(timeout(self.standby.timeout() / 4, self.describe(&mut note)).await);
            }
            Event::Ended(phase, _) => return self.end(note, phase).await,
            Event::Replaced(_) => {
                let Some((former, began)) = self.subject(&note).await else { return };
                // The successor goes on from what the coordinator has made of the last transaction.
                self.await_seal(former).await;
                if journal.read(|journal| journal.due_offsets(former.0).any(|offsets| !offsets.is_empty())) {
                    self.complete(vec![self.noted(former.0)]).await;
                }
                note.event = Event::Replaced(Some(began));
            }
            Event::Adopted(_) | Event::Abandoned | Event::Paid(_) => {}
        }
        self.appender.enter(Some(note)).await;
    }

    /// Its producer and its `began`. Other instances may have noted it a moment ago.
    async fn subject(&self, note: &Note) -> Option<(Producer, i64)> {
        let journal = &self.standby.link.journal;
        let seen = journal.read(|journal| journal.next);
        let read = async || {
            self.appender.enter(None).await;
            journal.read(|journal| journal.subject(note).map(|known| (known.producer, known.began)))
        };
        let (producer, began) = read().await?;
        if began <= seen {
            return Some((producer, began));
        }
        // It may be the next one, if the client has resent this request through another instance.
        if let Ok(Ok(Some(_))) = timeout(self.standby.timeout() / 4, self.ongoing(producer)).await {
            return None;
        }
        // If that has ended too, all its notes are written now.
        read().await.filter(|found| *found == (producer, began))
    }

    /// Notes the end of a transaction when the journal has its markers, and copies its offsets.
    async fn end(&self, note: Note, phase: Phase) {
        let (link, id) = (&self.standby.link, note.producer.0);
        let is_in_sync = link.is_in_sync();
        // With version 2 the epoch says which transaction this is.
        let known =
            link.journal.read(|journal| journal.subject(&note).map(|known| (known.producer, known.began)));
        let known = known.filter(|_| phase == Phase::Committed { raises_epoch: true });
        let mut subject = match known {
            None => self.subject(&note).await,
            known => known,
        };
        // Only a barrier finds what has not waited: batches in flight at an abort, and all from before the standby has joined.
        let needs_barrier = phase == Phase::Aborted || subject.is_none() || !is_in_sync;
        if needs_barrier {
            // The partitions of aborted offsets may have another consumer now.
            let job = if phase == Phase::Aborted { Job::records(Some(id), []) } else { Job::Transaction(id) };
            self.complete(vec![job]).await;
        }
        self.await_seal(note.producer).await;
        let is_open =
            |journal: &Journal| journal.subject(&note).is_some_and(|known| known.phase == Phase::Open);
        if known.is_some() && link.journal.read(is_open) {
            // Only the seal with its outcome is known to follow what other instances have noted of it.
            self.appender.enter(None).await;
            self.await_seal(note.producer).await;
        }
        if subject.is_none() && !is_in_sync {
            // The leader may have adopted it meanwhile.
            subject = self.subject(&note).await;
        }
        let (next, are_owed) = link.journal.read(|journal| {
            (journal.next, journal.subject(&note).is_some_and(|known| known.offsets.is_empty()))
        });
        let ended = self.appender.enter(Some(Note {
            event: Event::Ended(phase, subject.map(|(_, began)| began)),
            ..note.clone()
        }));
        let copied = async {
            if !needs_barrier {
                self.copy_offsets(id).await;
            }
        };
        // Without records no seal has taken the offsets over, and the note drops them.
        if are_owed {
            tokio::join!(copied, ended);
        } else {
            copied.await;
            ended.await;
        }
        let has_offsets = |journal: &Journal| journal.due_offsets(id).any(|offsets| !offsets.is_empty());
        if phase != Phase::Aborted && link.journal.read(has_offsets) {
            let appender = self.appender.clone();
            link.around.tasks.spawn(async move {
                _ = timeout(IDLE, appender.enter(Some(Note { event: Event::Paid(next), ..note }))).await;
            });
        }
    }

    /// A barrier for the offsets that the journal has of a producer.
    fn noted(&self, id: i64) -> Job {
        self.standby.link.journal.read(|journal| Job::records(Some(id), journal.due_offsets(id)))
    }

    async fn copy_offsets(&self, id: i64) {
        let link = &self.standby.link;
        let commits = link.journal.read(|journal| {
            let groups = journal.due_offsets(id).flatten().map(|(group, offsets)| {
                let logs = offsets.iter().map(|(log, ..)| log.clone());
                Job::Commit(group.clone(), logs.filter(|(topic, _)| link.covers(topic)).collect())
            });
            Vec::from_iter(groups)
        });
        if !commits.is_empty() {
            let are_visible = await_markers(&mut *self.source.lock().await, &[id]).await == Ok(true);
            self.complete(if are_visible { commits } else { vec![self.noted(id)] }).await;
        }
    }

    /// Waits for the markers of a producer. That counts against the standby only while the active cluster answers a barrier.
    async fn await_seal(&self, producer: Producer) {
        let (standby, journal) = (&self.standby, &self.standby.link.journal);
        let sealed = || journal.until(move |journal| !journal.has_open(producer));
        while timeout(standby.timeout() / 2, sealed()).await.is_err() {
            self.complete(vec![Job::records(Some(producer.0), [])]).await;
            if timeout(standby.timeout() / 2, sealed()).await.is_err() {
                standby.complain_unless_rescued(Overdue::Standby(format!(
                    "the journal lacks a marker of producer {}",
                    producer.0
                )));
            }
        }
    }

    async fn complete(&self, jobs: Vec<Job>) {
        for errand in Vec::from_iter(jobs.into_iter().map(|job| self.standby.marks.ask(job))) {
            until(|waker| errand.is_done(Some(waker))).await;
        }
    }

    /// After a restart, sessions know neither the time-out of a producer nor the transactional id of its batches.
    async fn describe(&self, note: &mut Note) -> Result<(), Fault> {
        let id = note.producer.0;
        let is_known = self
            .standby
            .link
            .journal
            .read(|journal| journal.transactions.get(&id).is_some_and(|known| known.name.is_some()));
        if note.name.is_some() && (is_known || note.timeout_ms != DEFAULT_TIMEOUT_MS) {
            return Ok(());
        }
        if let Some((name, timeout_ms)) = self.ongoing(note.producer).await? {
            (note.name, note.timeout_ms) = (Some(name), timeout_ms);
        }
        Ok(())
    }

    /// The transactional id and the time-out of a producer's transaction, if a coordinator has an open one.
    async fn ongoing(&self, producer: Producer) -> Result<Option<(Arc<str>, i32)>, Fault> {
        let mut source = self.source.lock().await;
        for node in source.side.nodes() {
            let (side, mut admin) = source.admin(node).await?;
            if !admin.lists_transactions() {
                break;
            }
            let all = side.ask(admin.all_ongoing(&[producer.0])).await?;
            if let Some(((name, _), ongoing)) = all.into_iter().find(|((_, own), _)| *own == producer) {
                return Ok(Some((name, ongoing.timeout_ms)));
            }
        }
        Ok(None)
    }
}
