//! The judge of a day: it compares what applications wrote with what applications read.
//!
//! It is pure, and knows neither Pointsman nor the clusters' logs. So the same rules apply to real clients, to simulated ones, and to a cluster
//! without a proxy. Times count from any origin that all clients share.

mod finding;
mod outage;
mod reader;
#[cfg(test)]
mod tests;

pub use finding::{Class, Finding, Kind};

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Duration;

use outage::{Outage, Written};

/// All that the applications saw.
#[derive(Clone, Debug, Default)]
pub struct Day {
    /// A topic that is deleted and created again has two entries.
    pub topics: Vec<Topic>,
    /// How long a response may take from a broker to the application.
    pub delay: Duration,
}

/// A topic with its clients.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// Whether it is compacted. Readers then need only the last value of each key.
    pub is_table: bool,
    /// Whether clients see only the records of the active cluster. A reader then gets those from before its start when their cluster serves again.
    pub strands_records: bool,
    /// Whether the standby has a copy. An outage then excuses only the records within its lag, and no wrong value of a table.
    pub is_replicated: bool,
    /// The lag of the copy that was last reported before an outage, by the start of that outage. Without an entry it counts as 0.
    pub lags: BTreeMap<Duration, Duration>,
    /// Its producers. No two of them use the same key.
    pub writers: Vec<Writer>,
    /// Its consumers. A group counts as one.
    pub readers: Vec<Reader>,
    /// The times during which a cluster was lost that may have records of this topic. Each ends before that cluster answers again. They
    /// can excuse the findings of [`Class::NeedsCopy`].
    pub outages: Vec<Range<Duration>>,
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
    /// For a group whose commits are known: the time, partition and offset of each.
    pub commits: Option<Vec<(Duration, u32, u64)>>,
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

/// A topic, with what the rules for its clients look up.
struct Evidence<'a> {
    topic: &'a Topic,
    written: Written<'a>,
    outages: Vec<Outage<'a>>,
    delay: Duration,
}

impl Day {
    /// Returns a verdict for each client.
    pub fn judge(&self) -> Vec<Verdict> {
        let mut verdicts = Vec::new();
        for topic in &self.topics {
            let (evidence, mut offsets) = (Evidence::new(topic, self.delay), HashMap::new());
            verdicts.extend(topic.writers.iter().map(|writer| evidence.judge_writer(writer)));
            verdicts.extend(topic.readers.iter().map(|each| reader::judge(&evidence, each, &mut offsets)));
        }
        verdicts
    }
}

impl<'a> Evidence<'a> {
    fn new(topic: &'a Topic, delay: Duration) -> Self {
        let mut written = Written::new();
        for (number, writer) in topic.writers.iter().enumerate() {
            written
                .extend(writer.writes.iter().enumerate().map(|(index, write)| (&*write.id, (number, index))));
        }
        let outages = topic.outages.iter().map(|time| Outage::new(time, delay, topic, &written)).collect();
        Self { topic, written, outages, delay }
    }

    fn judge_writer(&self, writer: &Writer) -> Verdict {
        let acknowledged = || writer.writes.iter().filter_map(Write::acknowledged);
        let mut verdict = Verdict::new(&writer.name, acknowledged().collect());
        for error in &writer.errors {
            let is_in_doubt =
                error.is_fatal && self.outages.iter().any(|outage| outage.explains_doubt(writer, error.at));
            verdict.add(if is_in_doubt { Kind::CommitInDoubt } else { error.kind() }, || error.text());
        }
        if acknowledged().all(|at| at < writer.alive_at) {
            verdict.add(Kind::Dead, || format!("no acknowledgement after {:.1?}", writer.alive_at));
        }
        verdict
    }
}

impl Write {
    fn is_aborted(&self) -> bool {
        self.outcome == Outcome::Aborted
    }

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
