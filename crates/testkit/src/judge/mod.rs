//! The judge of a day: it compares what applications wrote with what applications read.
//!
//! It is pure, and believes nothing that Pointsman says. So the same rules apply to real clients, to simulated ones, and to a cluster without a proxy.
//! Only an event excuses a finding, and only as far as its row of the [`promises`] says. Times count from any origin that all clients share.

pub mod claims;
mod commits;
mod custody;
mod ends;
mod finding;
mod foreign;
mod outage;
mod partition;
pub mod promises;
mod reader;
mod refusal;
mod snapshot;
mod succession;
#[cfg(test)]
mod tests;
mod windows;
mod writer;

pub use commits::{Commit, Committer, OffsetLookup};
pub use custody::{Claim, Custody, Holding};
pub use ends::Lookup;
pub use finding::{Class, Finding, Kind};
pub use partition::{Announcement, Cause, Move, Network};
pub use snapshot::Extent;
pub use succession::Origins;

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use crate::sites::Site;
use outage::{Outage, Written};
use promises::{Effect, Event, Mode};

/// All that the applications saw.
#[derive(Clone, Debug, Default)]
pub struct Day {
    /// A topic that is deleted and created again has two entries.
    pub topics: Vec<Topic>,
    /// How long a response may take from a broker to the application.
    pub delay: Duration,
    /// How long clients may take to notice the end of an event. Its window lasts so much longer.
    pub settling: Duration,
    /// Whether no load of a machine can stretch the times. Only then are pauses judged.
    pub is_virtual: bool,
    /// On three sites: what has happened to their links. The pauses of clients with a site are then judged on any clock.
    pub network: Option<Network>,
}

/// A topic with its clients.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// Whether it is compacted. Readers then need only the last value of each key.
    pub is_table: bool,
    /// `transaction.timeout.ms` of its producers; zero without transactions.
    pub transaction_timeout: Duration,
    /// Its producers. No two of them use the same key.
    pub writers: Vec<Writer>,
    /// Its consumers. A group counts as one.
    pub readers: Vec<Reader>,
    /// The events that concern it.
    pub incidents: Vec<Incident>,
    /// With replication: what the brokers held, at least at each loss. In the order of time.
    pub copies: Vec<Copied>,
    /// Where Pointsman makes no copy: the records of the cluster that serves at the end, if they were read.
    pub on_last_cluster: Option<HashSet<String>>,
    /// What became of its records on the brokers.
    pub custody: Custody,
    /// On three sites: what Pointsman has said of its copy, at least before a cluster was destroyed. In the order of time.
    pub announcements: Vec<Announcement>,
    /// What the standby's journal held, at the times of [`Self::copies`]. Empty if nobody has looked.
    pub journals: Vec<Copied>,
    /// Whether its chain is known to have only two clusters.
    pub has_two_clusters: bool,
    /// Whether only a failover can leave an offset without a record: the chain has replication, and the topic no markers.
    pub has_consecutive_offsets: bool,
    /// Which cluster took each record, if the logs can tell.
    pub origins: Option<Origins>,
    /// The groups that look up what they have committed for it.
    pub committers: Vec<Committer>,
    /// The writes without idempotence that were sent twice, and when a standby compacted the copy of one instance in favour of the other.
    pub supplanted: BTreeMap<String, Duration>,
}

/// An event of the day.
#[derive(Clone, Debug)]
pub struct Incident {
    /// What happened.
    pub event: Event,
    /// The mode of the topic at that time.
    pub mode: Mode,
    /// From its beginning until the fault was over, the command done, or the standby active.
    pub time: Range<Duration>,
    /// For a failover: what became of the lost cluster.
    pub loss: Option<Loss>,
}

/// The end of an outage.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    /// The cluster gave no answer before this time.
    pub until: Duration,
    /// Its records never came back.
    pub is_final: bool,
}

/// The records that had a copy at some time, as read from the brokers.
#[derive(Clone, Debug)]
pub struct Copied {
    /// When.
    pub at: Duration,
    /// See [`Write::id`].
    pub ids: HashSet<String>,
    /// In a chain of three: the clusters whose logs were not compared. They may lack any of these records.
    pub left_out: Vec<&'static str>,
}

/// A producer.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    /// Its name in findings.
    pub name: String,
    /// On three sites: where it is, if it writes all day. Without one it reaches all instances.
    pub site: Option<Site>,
    /// Without idempotence Kafka itself does not keep the order of retried records.
    pub is_idempotent: bool,
    /// Whether it bypasses Pointsman.
    pub is_direct: bool,
    /// Its records, in the order in which it sent them.
    pub writes: Vec<Write>,
    /// When it got the answers to aborts that its application chose, of transactions whose batches were all acknowledged.
    pub chosen_aborts: Vec<Duration>,
    /// It counts as dead without an acknowledgement at this time or later.
    pub alive_at: Duration,
    /// Whether it may end without any acknowledgement.
    pub is_optional: bool,
    /// The times in which it sends without a pause, and gives up each record that fails.
    pub steady: Vec<Range<Duration>>,
    /// The errors that ended a transaction whose records were all acknowledged. They are not among its other errors.
    pub refusals: Vec<Error>,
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
    /// The offset in its acknowledgement, if that is known.
    pub offset: Option<u64>,
    /// When the library got it.
    pub sent: Duration,
    /// When its application asked for the commit of its transaction, if that is known.
    pub commit_sent: Option<Duration>,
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
    /// On three sites: where it is. Without one it reaches all instances.
    pub site: Option<Site>,
    /// When it started.
    pub started: Duration,
    /// Whether it needs only the records that were written after its first read. Not for tables.
    pub starts_at_end: bool,
    /// For such a reader: when it had read of every partition, if that is known. It then needs all records from this time on.
    pub positioned_at: Option<Duration>,
    /// It is a share group. That may get records again and in any order, and sees the offsets of the active cluster.
    pub is_queue: bool,
    /// How much of the topic it reads.
    pub extent: Extent,
    /// The number of partitions when it started. Libraries take minutes to notice further ones.
    pub partitions: u32,
    /// When it was last reset to the beginning. It has to read everything after that.
    pub rewound: Option<Duration>,
    /// With switch points: the records of the cluster that was active then. The reset concerns no others.
    pub rewound_over: Option<HashSet<String>>,
    /// `None`: it assigns its partitions itself, and so never goes back.
    pub group: Option<Group>,
    /// For a group whose commits are known: the time, partition and offset of each.
    pub commits: Option<Vec<(Duration, u32, u64)>>,
    /// Its records, in the order in which it got them.
    pub reads: Vec<Read>,
    /// The starts and ends of partitions that it has asked for, in the order of time.
    pub lookups: Vec<Lookup>,
    /// The errors that its application got.
    pub errors: Vec<Error>,
}

/// The settings of a consumer group that bound its repeats and pauses.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// `auto.commit.interval.ms`.
    pub commit_interval: Duration,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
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
    /// Where each cluster counts its own offsets: the leader epoch, which tells the clusters apart. Otherwise 0.
    pub epoch: i32,
}

impl Read {
    /// What stands before its key in the id of a tombstone without one. Pointsman writes such a one for a late tombstone that has expired.
    pub const DELETION: &str = "a deletion of ";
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
    day: &'a Day,
}

impl Day {
    /// Returns a verdict for each client.
    pub fn judge(&self) -> Vec<Verdict> {
        if let Some(network) = &self.network {
            return partition::judge(self, network);
        }
        let mut verdicts = Vec::new();
        for topic in &self.topics {
            let (evidence, mut offsets) = (Evidence::new(topic, self), reader::Offsets::default());
            verdicts.extend(topic.writers.iter().map(|each| writer::judge(&evidence, each)));
            for each in &topic.readers {
                let mut verdict = reader::judge(&evidence, each, &mut offsets);
                ends::judge(&evidence, each, &mut verdict);
                verdicts.push(verdict);
            }
            verdicts.extend(topic.committers.iter().map(|each| commits::judge(&evidence, each)));
            verdicts.extend(topic.origins.iter().map(|origins| succession::judge(&evidence, origins)));
        }
        verdicts
    }

    /// Some of the findings, one line for each client and kind.
    pub fn findings(&self, is_meant: impl Fn(Kind) -> bool) -> Vec<String> {
        let mut lines = Vec::new();
        for verdict in self.judge() {
            for (kind, found) in verdict.findings.iter().filter(|(kind, _)| is_meant(**kind)) {
                lines.push(format!("{}: {}: {}; {}", verdict.client, kind.title(), found.count, found.first));
            }
        }
        lines
    }
}

impl<'a> Evidence<'a> {
    fn new(topic: &'a Topic, day: &'a Day) -> Self {
        let mut written = Written::new();
        for (number, writer) in topic.writers.iter().enumerate() {
            written
                .extend(writer.writes.iter().enumerate().map(|(index, write)| (&*write.id, (number, index))));
        }
        let outage = |incident| Outage::of(incident, day.delay, topic, &written);
        let outages = topic.incidents.iter().filter_map(outage).collect();
        Self { topic, written, outages, day }
    }

    /// `effect`: the one that would allow this client an error.
    fn kind_of(&self, error: &Error, effect: Effect) -> Kind {
        match error.is_fatal {
            _ if self.allows_any_error(error.at) => Kind::ApplicationError,
            true => Kind::Dead,
            false if self.allows_error(effect, error.at) || self.is_refusal(effect, error.at) => {
                Kind::ApplicationError
            }
            false => Kind::UnexpectedError,
        }
    }

    fn is_destroyed(&self, write: &Write) -> bool {
        self.outages.iter().any(|outage| outage.has_destroyed(write))
    }
}

impl Copied {
    /// The result of a comparison that leaves out no cluster.
    #[must_use]
    pub fn new(at: Duration, ids: HashSet<String>) -> Self {
        Self { at, ids, left_out: Vec::new() }
    }
}

impl Write {
    fn is_aborted(&self) -> bool {
        self.outcome == Outcome::Aborted
    }

    /// The time in which its producer may have sent it, as far as that is known at this time.
    fn flight(&self, now: Duration) -> Range<Duration> {
        self.sent..self.acknowledged().unwrap_or(now)
    }

    fn acknowledged(&self) -> Option<Duration> {
        match self.outcome {
            Outcome::Acknowledged(at) => Some(at),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }
}

impl Read {
    fn text(&self) -> String {
        format!("{} at {:.1?} (partition {}, offset {})", self.id, self.at, self.partition, self.offset)
    }
}

impl Error {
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
