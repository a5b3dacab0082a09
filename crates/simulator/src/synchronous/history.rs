//! The notes that the clients of a lean day take for the judge. Each request has one record for each partition.

use super::script::Role;
use crate::sys;
use pointsman_testkit::judge::{
    Commit, Committer, Day, Error, Extent, OffsetLookup, Outcome, Reader, Topic, Write, Writer,
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub(super) const LOG: &str = "log";
/// The topic of transactions.
pub(super) const OUTPUT: &str = "output";
pub(super) const PARTITIONS: u16 = 2;

#[derive(Clone)]
pub(super) struct History(Arc<Mutex<Notes>>);

pub(super) struct Notes {
    pub(super) day: Day,
    /// Those of the day's topics.
    pub(super) names: Vec<String>,
    /// A cluster was lost.
    pub(super) has_loss: bool,
}

/// A client.
#[derive(Clone)]
pub(super) struct Author {
    /// Its group, its transactional id, and the beginning of the ids of its records.
    pub(super) name: String,
    pub(super) role: Role,
}

impl History {
    /// `delay` and `settling`: see [`Day`].
    pub(super) fn new(delay: Duration, settling: Duration) -> Self {
        let day = Day { delay, settling, is_virtual: true, ..Day::default() };
        let mut notes = Notes { day, names: Vec::new(), has_loss: false };
        notes.add_topic(LOG);
        notes.add_topic(OUTPUT);
        Self(Arc::new(Mutex::new(notes)))
    }

    pub(super) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Notes {
    /// Its creation was acknowledged.
    pub(super) fn add_topic(&mut self, name: &str) {
        self.names.push(name.to_owned());
        self.day.topics.push(Topic {
            has_two_clusters: true,
            has_consecutive_offsets: name == LOG,
            ..Topic::default()
        });
    }

    pub(super) fn topic(&mut self, name: &str) -> &mut Topic {
        let index = self.index(name);
        &mut self.day.topics[index]
    }

    pub(super) fn writer(&mut self, topic: &str, author: &Author) -> &mut Writer {
        let writers = &mut self.topic(topic).writers;
        let index = writers.iter().position(|writer| writer.name == author.name).unwrap_or_else(|| {
            let is_idempotent = !matches!(author.role, Role::Plain | Role::Creator);
            writers.push(Writer {
                name: author.name.clone(),
                is_idempotent,
                is_optional: true,
                ..Writer::default()
            });
            writers.len() - 1
        });
        &mut writers[index]
    }

    /// Returns its index among the readers of its topic.
    pub(super) fn add_reader(&mut self, topic: &str, author: &Author, extent: Extent) -> usize {
        let (readers, name) = (&mut self.topic(topic).readers, format!("{topic}.{}", author.name));
        readers.push(Reader {
            name,
            extent,
            started: sys::now(),
            partitions: PARTITIONS.into(),
            ..Reader::default()
        });
        readers.len() - 1
    }

    /// Notes the records of a request, unless they are resent. Those of a transaction count as aborted until a commit is sent.
    pub(super) fn send(&mut self, topic: &str, author: &Author, number: i32) {
        if self.records(topic, author, number).next().is_some() {
            return;
        }
        let writes = (0..PARTITIONS).map(|partition| Write {
            id: author.id(number, partition),
            key: format!("{}/{partition}", author.name),
            partition: partition.into(),
            transaction: author.transacts().then_some(number.cast_unsigned().into()),
            sent: sys::now(),
            outcome: if author.transacts() { Outcome::Aborted } else { Outcome::Unknown },
            ..Write::default()
        });
        self.writer(topic, author).writes.extend(writes);
    }

    /// The records of a request.
    pub(super) fn records(
        &mut self,
        topic: &str,
        author: &Author,
        number: i32,
    ) -> impl Iterator<Item = &mut Write> {
        let ids = author.ids(number);
        self.writer(topic, author).writes.iter_mut().filter(move |write| ids.contains(&write.id))
    }

    /// Notes an offset for partition 0 of [`LOG`], alone or in the transaction with this number.
    pub(super) fn send_offset(&mut self, author: &Author, offset: i64, transaction: Option<i32>) {
        self.committer(author).commits.push(Commit {
            offset: offset.cast_unsigned(),
            sent: sys::now(),
            outcome: transaction.map_or(Outcome::Unknown, |_| Outcome::Aborted),
            records: transaction.map(|number| author.ids(number)).unwrap_or_default(),
        });
    }

    /// The last offset, which was in no transaction, is acknowledged.
    pub(super) fn acknowledge_offset(&mut self, author: &Author) {
        if let Some(commit) = self.committer(author).commits.last_mut() {
            commit.outcome = Outcome::Acknowledged(sys::now());
        }
    }

    /// The commit of a transaction is sent, or acknowledged.
    pub(super) fn commit(&mut self, author: &Author, number: i32, outcome: Outcome) {
        for write in self.records(OUTPUT, author, number) {
            write.outcome = outcome;
            write.commit_sent.get_or_insert_with(sys::now);
        }
        let ids = author.ids(number);
        for commit in self.committer(author).commits.iter_mut().filter(|commit| commit.records == ids) {
            commit.outcome = outcome;
        }
    }

    pub(super) fn look_up(&mut self, author: &Author, asked: Duration, offset: Option<u64>) {
        self.committer(author).lookups.push(OffsetLookup { asked, at: sys::now(), offset });
    }

    fn committer(&mut self, author: &Author) -> &mut Committer {
        let output = self.index(OUTPUT);
        let committers = &mut self.topic(LOG).committers;
        let index =
            committers.iter().position(|committer| committer.name == author.name).unwrap_or_else(|| {
                committers.push(Committer { name: author.name.clone(), output, ..Committer::default() });
                committers.len() - 1
            });
        &mut committers[index]
    }

    fn index(&self, topic: &str) -> usize {
        self.names.iter().position(|name| name == topic).expect("a topic of the day")
    }
}

impl Author {
    pub(super) fn id(&self, number: i32, partition: u16) -> String {
        format!("{}#{number}.{partition}", self.name)
    }

    pub(super) fn transacts(&self) -> bool {
        matches!(self.role, Role::Transactional | Role::Lasting | Role::Counting)
    }

    fn ids(&self, number: i32) -> Vec<String> {
        (0..PARTITIONS).map(|partition| self.id(number, partition)).collect()
    }
}

/// An error that an application gets now.
pub(super) fn error(message: String, is_fatal: bool) -> Error {
    Error { at: sys::now(), is_fatal, message }
}
