//! Advice for the owners of clients: settings that cost throughput or safety, found in their traffic.
//!
//! Each check needs enough traffic to matter. A client that sends little gets no advice about its efficiency.

use super::produced::Produced;
use crate::{Now, config::traffic::bytes_text, limits};
use pointsman_wire::{ApiKey, tables};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

/// Rates are averaged over at least so many seconds, so that the start of a client is no finding.
const MIN_SECONDS: u64 = 10;
/// Batches of this size have met the default `batch.size` of 16 KiB.
const DEFAULT_FULL: std::ops::RangeInclusive<u64> = 15_000..=16_384;
/// Batches and Fetch responses below this size are mostly overhead.
const SMALL: u64 = 1_000;
/// The lowest versions that Kafka 4 accepts, by API key (KIP-896).
const KAFKA_4: [(ApiKey, i16); 5] = [
    (ApiKey::PRODUCE, 3),
    (ApiKey::FETCH, 4),
    (ApiKey::LIST_OFFSETS, 1),
    (ApiKey::OFFSET_COMMIT, 2),
    (ApiKey::OFFSET_FETCH, 1),
];
/// Topics of an application whose partitions are compared, and topics of its subscription.
const TOPICS: usize = 8;

/// A finding about one application.
#[derive(Debug, Clone)]
pub struct Advice {
    /// With its type: `User:alice`.
    pub principal: Arc<str>,
    /// As the client has sent it.
    pub client_id: Arc<str>,
    /// Where it connects from.
    pub host: IpAddr,
    /// What was found.
    pub finding: Finding,
}

/// Something to change.
#[derive(Debug, Clone)]
pub struct Finding {
    /// A stable word for scripts.
    pub kind: &'static str,
    /// What was measured.
    pub evidence: String,
    /// The setting to change, by its name in the Java client.
    pub change: &'static str,
    /// What the change would save.
    pub benefit: String,
}

/// What is known of an application.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    window: Option<Box<Window>>,
    /// The findings of the window before.
    earlier: Vec<Finding>,
    member: Option<Member>,
    /// Each connection holds a reference, which counts them.
    connections: Arc<()>,
}

/// A group, and the topics that an application has subscribed to in it.
pub(crate) type Member = (Arc<str>, BTreeSet<Arc<str>>);

/// Counts over at most [`limits::ADVICE_WINDOW`].
#[derive(Debug, Default)]
pub(crate) struct Window {
    first: Now,
    last: Now,
    batches: u64,
    small_batches: u64,
    full_batches: u64,
    /// Bytes of batches that are large enough to compress.
    uncompressed: u64,
    /// Batches with `acks=0` or `acks=1`.
    weak_acks: u64,
    not_idempotent: u64,
    metadata: u64,
    commits: u64,
    small_fetches: u64,
    connections: u64,
    /// The most open connections, if that is many for the number of brokers.
    crowd: u64,
    old_version: Option<(i16, i16)>,
    topics: Vec<Skew>,
}

/// Finds a partition with most of a topic's bytes in constant memory (the majority vote of Boyer and Moore).
#[derive(Debug, Default)]
struct Skew {
    topic: Arc<str>,
    partitions: usize,
    bytes: u64,
    batches: u64,
    candidate: i32,
    lead: u64,
    /// Bytes of the candidate since it became one: a lower bound of its bytes.
    own: u64,
}

impl Observed {
    pub(crate) fn window(&mut self, now: Now) -> &mut Window {
        let window = self.window.get_or_insert_with(|| Box::new(Window { first: now, ..Window::default() }));
        window.last = now;
        window
    }

    /// A new connection. It counts as open while the result lives.
    pub(crate) fn connect(&mut self, slots: usize, now: Now) -> Arc<()> {
        let open = Arc::strong_count(&self.connections);
        let window = self.window(now);
        window.connections += 1;
        // Libraries open up to five connections to each broker.
        if open > 20 + 10 * slots {
            window.crowd = window.crowd.max(open as u64);
        }
        self.connections.clone()
    }

    /// A longer subscription is not compared, because a part of it proves nothing.
    pub(crate) fn subscribe(&mut self, group: Arc<str>, topics: impl Iterator<Item = Arc<str>>) {
        let topics: BTreeSet<_> = topics.take(TOPICS + 1).collect();
        if !topics.is_empty() {
            self.member = (topics.len() <= TOPICS).then_some((group, topics));
        }
    }

    pub(super) fn member(&self) -> Option<Member> {
        self.member.clone().filter(|_| Arc::strong_count(&self.connections) > 1)
    }

    /// Ends a window that is due. Returns whether anything is left to report.
    pub(super) fn age(&mut self, now: Now) -> bool {
        if let Some(ended) = self.window.take_if(|window| now >= window.first + limits::ADVICE_WINDOW) {
            self.earlier = ended.findings();
            if !self.earlier.is_empty() {
                self.window(now);
            }
        }
        self.window.is_some()
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = self.window.as_ref().map(|window| window.findings()).unwrap_or_default();
        let kinds: Vec<_> = findings.iter().map(|finding| finding.kind).collect();
        findings.extend(self.earlier.iter().filter(|finding| !kinds.contains(&finding.kind)).cloned());
        findings
    }
}

impl Window {
    pub(crate) fn note_request(&mut self, key: ApiKey, version: i16) {
        self.metadata += u64::from(key == ApiKey::METADATA);
        self.commits += u64::from(key == ApiKey::OFFSET_COMMIT);
        if KAFKA_4.iter().any(|(api, lowest)| *api == key && version < *lowest) {
            self.old_version = Some((key.0, version));
        }
    }

    pub(crate) fn note_batch(&mut self, batch: Produced, acks: i16) {
        let bytes = u64::from(batch.bytes);
        self.batches += 1;
        self.small_batches += u64::from(bytes < SMALL);
        self.full_batches += u64::from(DEFAULT_FULL.contains(&bytes) && batch.records > 1);
        self.weak_acks += u64::from(acks >= 0);
        self.not_idempotent += u64::from(acks < 0 && !batch.is_idempotent);
        if !batch.is_compressed && bytes >= SMALL {
            self.uncompressed += bytes;
        }
    }

    /// Bytes for one of so many partitions of a topic.
    pub(crate) fn note_partition(&mut self, topic: &Arc<str>, index: i32, partitions: usize, bytes: u64) {
        let is_same = |skew: &Skew| Arc::ptr_eq(&skew.topic, topic) || skew.topic == *topic;
        let at = self.topics.iter().position(is_same).unwrap_or(self.topics.len());
        if at == self.topics.len() && at < TOPICS {
            self.topics.push(Skew { topic: topic.clone(), ..Skew::default() });
        }
        let Some(skew) = self.topics.get_mut(at) else { return };
        (skew.partitions, skew.bytes, skew.batches) = (partitions, skew.bytes + bytes, skew.batches + 1);
        if skew.candidate == index {
            (skew.lead, skew.own) = (skew.lead + bytes, skew.own + bytes);
        } else if skew.lead >= bytes {
            skew.lead -= bytes;
        } else {
            (skew.candidate, skew.lead, skew.own) = (index, bytes - skew.lead, bytes);
        }
    }

    pub(crate) fn note_fetch(&mut self, bytes: u64) {
        self.small_fetches += u64::from(bytes < SMALL);
    }

    fn findings(&self) -> Vec<Finding> {
        let mut all = Vec::new();
        let mut found =
            |kind, evidence, change, benefit| all.push(Finding { kind, evidence, change, benefit });
        self.check_batches(&mut found);
        self.check_safety(&mut found);
        self.check_requests(&mut found);
        all
    }

    /// A count per second, if that reaches a threshold.
    fn rate(&self, count: u64, threshold: u64) -> Option<u64> {
        let seconds = self.last.saturating_sub(self.first).as_secs().max(MIN_SECONDS);
        Some(count / seconds).filter(|rate| *rate >= threshold)
    }

    fn check_batches(&self, found: &mut Found<'_>) {
        let mostly = |count: u64, threshold| self.rate(count, threshold).filter(|_| count * 2 > self.batches);
        if let Some(rate) = mostly(self.small_batches, 100) {
            let benefit = format!("up to {}/s of batch headers, and most requests", bytes_text(rate * 61));
            found(
                "linger",
                format!("{rate} batches/s are below 1 kB"),
                "raise linger.ms, e.g. to 50",
                benefit,
            );
        }
        if let Some(rate) = mostly(self.full_batches, 50) {
            let evidence = format!("{rate} batches/s are full at 16 KiB");
            let benefit = format!("up to {} batches/s fewer", rate - rate / 8);
            found("batch_size", evidence, "raise batch.size, e.g. to 131072", benefit);
        }
        if let Some(rate) = self.rate(self.uncompressed, 100_000) {
            let evidence = format!("{}/s are not compressed", bytes_text(rate));
            let benefit =
                format!("{}/s of network and disk if the records compress by half", bytes_text(rate / 2));
            found("compression", evidence, "set compression.type=zstd or lz4", benefit);
        }
        for Skew { topic, partitions, bytes, batches, candidate, own, .. } in &self.topics {
            if *partitions > 2
                && *batches >= 100
                && self.rate(*bytes, 100_000).is_some()
                && own * 10 > bytes * 6
            {
                let share = own * 100 / bytes;
                let evidence =
                    format!("partition {candidate} of {topic} gets {share}% of this client's bytes");
                let benefit = format!("{partitions} partitions and their consumers share the load");
                found("hot_partition", evidence, "use keys with more distinct values", benefit);
            }
        }
    }

    fn check_safety(&self, found: &mut Found<'_>) {
        if self.weak_acks > 0 {
            let evidence = format!("{} of {} batches have acks=0 or acks=1", self.weak_acks, self.batches);
            found("acks", evidence, "set acks=all", "no records are lost when a leader fails".into());
        }
        if self.not_idempotent > 0 {
            let evidence = format!("{} of {} batches have no producer id", self.not_idempotent, self.batches);
            let benefit = "retries neither duplicate nor reorder records".into();
            found("idempotence", evidence, "set enable.idempotence=true", benefit);
        }
        if let Some((key, version)) = self.old_version {
            let evidence =
                format!("it uses version {version} of {}", tables::api(key).map_or("", |api| api.name));
            let benefit = "it keeps working with Kafka 4, which has removed this version".into();
            found(
                "old_protocol",
                evidence,
                "update the library, or its setting of the broker version",
                benefit,
            );
        }
    }

    fn check_requests(&self, found: &mut Found<'_>) {
        let rates = [
            (
                "metadata_age",
                self.metadata,
                5,
                "Metadata requests",
                "raise metadata.max.age.ms, and check for missing topics",
            ),
            ("commits", self.commits, 20, "commits", "commit every few seconds instead of after each record"),
            (
                "fetch_min_bytes",
                self.small_fetches,
                100,
                "Fetch responses below 1 kB",
                "raise fetch.min.bytes and fetch.max.wait.ms",
            ),
            (
                "reconnects",
                self.connections,
                10,
                "new connections",
                "keep one client open instead of one for each record",
            ),
        ];
        for (kind, count, threshold, what, change) in rates {
            if let Some(rate) = self.rate(count, threshold) {
                found(
                    kind,
                    format!("{rate} {what} per second"),
                    change,
                    format!("up to {rate} round trips per second"),
                );
            }
        }
        if self.crowd > 0 {
            let evidence = format!("{} connections were open at once", self.crowd);
            let benefit = "fewer connections at brokers, and larger batches".into();
            found("connections", evidence, "share one producer between threads", benefit);
        }
    }
}

/// Takes the parts of a [`Finding`].
type Found<'a> = dyn FnMut(&'static str, String, &'static str, String) + 'a;

/// For each application a finding if another member of its group has no topic in common with it.
pub(super) fn shared_groups(members: &[Option<Member>]) -> Vec<Option<Finding>> {
    let mut groups: BTreeMap<&str, BTreeSet<_>> = BTreeMap::new();
    for (group, topics) in members.iter().flatten() {
        groups.entry(group).or_default().insert(topics);
    }
    let finding = |member: &Option<Member>| {
        let (group, own) = member.as_ref()?;
        let other = groups.get(&**group)?.iter().find(|topics| topics.is_disjoint(own))?;
        let (own, other) = (own.first()?, other.first()?);
        Some(Finding {
            kind: "shared_group",
            evidence: format!("it reads {own} in group {group}, in which another client reads {other}"),
            change: "give each application its own group.id",
            benefit: "a restart of one application no longer rebalances the other".into(),
        })
    };
    members.iter().map(finding).collect()
}
