//! The judge of a day: it compares what applications wrote with what applications read.
//!
//! It is pure, and knows neither Pointsman nor the clusters' logs. So the same rules apply to real clients, to simulated ones, and to a cluster
//! without a proxy. Times count from any origin that all clients share.

mod finding;
mod reader;
#[cfg(test)]
mod tests;

pub use finding::{Class, Finding, Kind};

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Duration;

/// All that the applications saw.
#[derive(Clone, Debug, Default)]
pub struct Day {
    /// A topic that is deleted and created again has two entries.
    pub topics: Vec<Topic>,
    /// The times during which a cluster was lost. They excuse the findings of [`Class::NeedsCopy`].
    pub outages: Vec<Range<Duration>>,
    /// How long a response may take from a broker to the application.
    pub delay: Duration,
}

/// A topic with its clients.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// Whether it is compacted. Readers then need only the last value of each key.
    pub is_table: bool,
    /// Its producers. No two of them use the same key.
    pub writers: Vec<Writer>,
    /// Its consumers. A group counts as one.
    pub readers: Vec<Reader>,
}

/// A producer.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    /// Its name in findings.
    pub name: String,
    /// Without idempotence Kafka itself does not keep the order of retried records.
    pub is_idempotent: bool,
    /// Its records, in the order in which it sent them.
    pub writes: Vec<Write>,
    /// It counts as dead without an acknowledgement at this time or later.
    pub alive_at: Duration,
    /// The errors that its application got.
    pub errors: Vec<Error>,
}

/// A record that was sent, or may have been.
#[derive(Clone, Debug, Default)]
pub struct Write {
    /// Unique in the day.
    pub id: String,
    /// Its key.
    pub key: String,
    /// Whether it deletes its key.
    pub is_tombstone: bool,
    /// Its partition. It matters only if the record was acknowledged.
    pub partition: u32,
    /// The number of its transaction among those of its writer.
    pub transaction: Option<u64>,
    /// What its application knows.
    pub outcome: Outcome,
}

/// What an application knows of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// The record, or the commit of its transaction, was acknowledged at this time.
    Acknowledged(Duration),
    /// Its transaction was aborted.
    Aborted,
    /// It may be in the log or not.
    #[default]
    Unknown,
}

/// A consumer. On a topic with transactions it uses `read_committed`.
#[derive(Clone, Debug, Default)]
pub struct Reader {
    /// Its name in findings.
    pub name: String,
    /// When it started.
    pub started: Duration,
    /// Whether it needs only the records that were written after its first read. Not for tables.
    pub starts_at_end: bool,
    /// The number of partitions when it started. Libraries take minutes to notice further ones.
    pub partitions: u32,
    /// When it was last reset to the beginning. It has to read everything after that.
    pub rewound: Option<Duration>,
    /// Its records, in the order in which it got them.
    pub reads: Vec<Read>,
    /// The errors that its application got.
    pub errors: Vec<Error>,
}

/// A record that was consumed.
#[derive(Clone, Debug)]
pub struct Read {
    /// When.
    pub at: Duration,
    /// See [`Write::id`].
    pub id: String,
    /// Its partition.
    pub partition: u32,
    /// Its offset.
    pub offset: u64,
}

/// An error that an application got.
#[derive(Clone, Debug)]
pub struct Error {
    /// When.
    pub at: Duration,
    /// Whether the client object cannot be used any more.
    pub is_fatal: bool,
    /// The library's message.
    pub message: String,
}

/// The result of one client.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The client's name.
    pub client: String,
    /// The number of records that were acknowledged to it, or that it consumed.
    pub records: usize,
    /// The longest time between two of them.
    pub silence: Range<Duration>,
    /// What was found.
    pub findings: BTreeMap<Kind, Finding>,
}

impl Day {
    /// Returns a verdict for each client.
    pub fn judge(&self) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        for topic in &self.topics {
            verdicts.extend(topic.writers.iter().map(|writer| self.judge_writer(writer)));
            let mut offsets = HashMap::new();
            verdicts.extend(topic.readers.iter().map(|each| reader::judge(self, topic, each, &mut offsets)));
        }
        verdicts
    }

    fn judge_writer(&self, writer: &Writer) -> Verdict {
        let acknowledged = || writer.writes.iter().filter_map(Write::acknowledged);
        let mut verdict = Verdict::new(&writer.name, acknowledged().collect());
        let is_transactional = writer.writes.iter().any(|write| write.transaction.is_some());
        for error in &writer.errors {
            let is_in_doubt = error.is_fatal && is_transactional && self.outage_at(error.at).is_some();
            verdict.add(if is_in_doubt { Kind::CommitInDoubt } else { error.kind() }, || error.text());
        }
        if acknowledged().all(|at| at < writer.alive_at) {
            verdict.add(Kind::Dead, || format!("no acknowledgement after {:.1?}", writer.alive_at));
        }
        verdict
    }

    fn outage_at(&self, time: Duration) -> Option<&Range<Duration>> {
        self.outages.iter().find(|outage| outage.contains(&time))
    }

    /// The outages whose lost cluster may have the only copy of a record.
    fn outages_after(&self, write: &Write) -> impl Iterator<Item = &Range<Duration>> {
        let written = write.acknowledged().unwrap_or_default();
        self.outages.iter().filter(move |outage| written <= outage.start + self.delay)
    }
}

impl Write {
    fn acknowledged(&self) -> Option<Duration> {
        match self.outcome {
            Outcome::Acknowledged(at) => Some(at),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }
}

impl Error {
    fn kind(&self) -> Kind {
        if self.is_fatal { Kind::Dead } else { Kind::ApplicationError }
    }

    fn text(&self) -> String {
        format!("at {:.1?}: {}", self.at, self.message)
    }
}

impl Verdict {
    fn new(client: &str, mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        let longest = times.windows(2).max_by_key(|pair| pair[1] - pair[0]);
        let silence = longest.map(|pair| pair[0]..pair[1]).unwrap_or_default();
        Self { client: client.to_owned(), records: times.len(), silence, findings: BTreeMap::new() }
    }

    fn add(&mut self, kind: Kind, example: impl FnOnce() -> String) {
        self.findings.entry(kind).or_insert_with(|| Finding { count: 0, first: example() }).count += 1;
    }
}
