//! Which clusters held the records of a topic, what Pointsman said of that, and which records nobody is owed any more.
//!
//! Two rules follow. A record stays on some cluster until its owner gives it up. And while the verdict is green, it is on all of them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use super::promises::{COPIED_WITHIN, NOTICED_WITHIN, SETTINGS_WITHIN};
use super::{Evidence, Kind, Read, Reader, Verdict, Write, Writer};

/// The history of a topic's records on the brokers. It is empty on a day on which nobody watches them.
#[derive(Clone, Debug, Default)]
pub struct Custody {
    /// Each retention that the owner has chosen, after the time from which it counts. In the order of time.
    retentions: Vec<(Duration, Duration)>,
    /// When a setting has last changed on a running cluster.
    setting_at: Option<Duration>,
    /// Since when nobody is owed a record, whatever its retention.
    released: HashMap<String, Duration>,
    /// For each DeleteRecords through Pointsman: the time of its answer, the partition, and the first offset that stays.
    deletions: Vec<(Duration, u32, u64)>,
    /// When unclean elections took a record from the active cluster.
    truncated: HashMap<String, Vec<Duration>>,
    clusters: BTreeMap<String, Cluster>,
    /// When a record was first seen on no cluster any more.
    vanished: HashMap<String, Duration>,
    /// For each record, what clusters lacked under a green verdict.
    gaps: HashMap<String, Vec<Gap>>,
    observed_at: Duration,
}

/// What one cluster holds at some moment.
#[derive(Clone, Debug)]
pub struct Holding {
    /// The cluster's name.
    pub cluster: String,
    /// Whether a broker runs.
    pub is_up: bool,
    /// What Pointsman says of it.
    pub claim: Claim,
    /// See [`Write::id`].
    pub ids: HashSet<String>,
}

/// What Pointsman says of a cluster's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The verdict is not green.
    Nothing,
    /// The verdict on a copy from it or to it is green.
    Ready,
    /// It is a synchronous standby that protects the chain.
    InSync,
}

#[derive(Clone, Debug, Default)]
struct Cluster {
    ids: HashSet<String>,
    /// When it was last seen running.
    up_at: Duration,
    /// The records that only other clusters have.
    lacking: HashMap<String, Lack>,
}

#[derive(Clone, Copy, Debug)]
struct Lack {
    since: Duration,
    /// The cluster has had the record.
    is_removed: bool,
}

#[derive(Clone, Debug)]
struct Gap {
    at: Duration,
    cluster: String,
    claim: Claim,
    lack: Lack,
}

impl Custody {
    /// From this time on, the owner keeps records for so long.
    pub fn set_retention(&mut self, since: Duration, retention: Duration) {
        self.retentions.push((since, retention));
    }

    /// A setting has changed. What a cluster deletes for that reason shows only when the settings are compared.
    pub fn note_setting(&mut self, at: Duration) {
        self.setting_at = Some(at);
    }

    /// The owner has deleted these records, or a broker has lost their only copy.
    pub fn release(&mut self, at: Duration, ids: impl IntoIterator<Item = String>) {
        for id in ids {
            self.released.entry(id).or_insert(at);
        }
    }

    /// Pointsman has acknowledged the deletion of the offsets below `before`.
    pub fn note_deletion(&mut self, at: Duration, partition: u32, before: u64) {
        self.deletions.push((at, partition, before));
    }

    /// An unclean election has taken these records from the active cluster.
    pub fn note_truncation(&mut self, at: Duration, ids: impl IntoIterator<Item = String>) {
        for id in ids {
            self.truncated.entry(id).or_default().push(at);
        }
    }

    /// A cluster holds these records between two observations.
    pub fn note_held(&mut self, cluster: &str, ids: HashSet<String>) {
        let cluster = self.clusters.entry(cluster.into()).or_default();
        cluster.lacking.retain(|id, _| !ids.contains(id));
        cluster.ids.extend(ids);
    }

    /// Takes what all clusters of the chain hold now.
    pub fn observe(&mut self, at: Duration, holdings: Vec<Holding>) {
        let all: HashSet<String> = holdings.iter().flat_map(|holding| &holding.ids).cloned().collect();
        let is_compared =
            self.setting_at.is_none_or(|changed| at > changed + SETTINGS_WITHIN + NOTICED_WITHIN);
        self.vanished.retain(|id, _| !all.contains(id));
        for Holding { cluster: name, is_up, claim, ids } in holdings {
            let cluster = self.clusters.entry(name.clone()).or_default();
            self.vanished.extend(cluster.ids.difference(&all).map(|id| (id.clone(), at)));
            cluster.lacking = all.difference(&ids).map(|id| (id.clone(), cluster.lack(id, at))).collect();
            for (id, &lack) in cluster
                .lacking
                .iter()
                .filter(|(_, lack)| claim != Claim::Nothing && (is_compared || !lack.is_removed))
            {
                self.gaps.entry(id.clone()).or_default().push(Gap { at, cluster: name.clone(), claim, lack });
            }
            cluster.ids = ids;
            if is_up {
                cluster.up_at = at;
            }
        }
        self.observed_at = at;
    }

    /// From when on nobody is owed a record. That time may lie in the future.
    pub fn end_of(&self, write: &Write) -> Option<Duration> {
        let ends = self.retentions.iter().skip(1).map(|(since, _)| *since).chain([Duration::MAX]);
        let expiry = self.retentions.iter().zip(ends).find_map(|(&(since, retention), end)| {
            Some(since.max(write.sent + retention)).filter(|expiry| *expiry <= end)
        });
        expiry.into_iter().chain(self.released.get(&write.id).copied()).min()
    }

    /// The same, once that time has come.
    pub(super) fn ended(&self, write: &Write) -> Option<Duration> {
        self.end_of(write).filter(|end| *end <= self.observed_at)
    }

    pub(super) fn is_owed(&self, write: &Write, at: Duration) -> bool {
        self.end_of(write).is_none_or(|end| at < end)
    }

    /// Whether an offset was deleted before its reader started.
    pub(super) fn is_deleted(&self, reader: &Reader, read: &Read) -> bool {
        self.deletions.iter().any(|&(at, partition, before)| {
            at <= reader.started && partition == read.partition && read.offset < before
        })
    }

    /// When unclean elections took a record from the active cluster.
    pub(super) fn truncations(&self, id: &str) -> &[Duration] {
        self.truncated.get(id).map_or(&[], Vec::as_slice)
    }
}

impl Cluster {
    /// What a cluster loses while it is down counts from its failure on: Pointsman has to check what returns.
    fn lack(&self, id: &str, now: Duration) -> Lack {
        let is_removed = self.ids.contains(id);
        self.lacking
            .get(id)
            .copied()
            .unwrap_or(Lack { since: if is_removed { self.up_at } else { now }, is_removed })
    }
}

impl Gap {
    /// For how long the claim can be true without the record, or wrong before Pointsman can know.
    fn grace(&self, writer: &Writer) -> Duration {
        match self.claim {
            _ if self.lack.is_removed => NOTICED_WITHIN,
            Claim::InSync if !writer.is_direct => Duration::ZERO,
            _ => COPIED_WITHIN + NOTICED_WITHIN,
        }
    }
}

/// Adds the findings of both rules for the acknowledged records of a writer.
pub(super) fn judge(evidence: &Evidence<'_>, writer: &Writer, verdict: &mut Verdict) {
    let custody = &evidence.topic.custody;
    for (index, write) in writer.writes.iter().enumerate() {
        let Some(acknowledged) = write.acknowledged() else { continue };
        let is_needed = |at: Duration| {
            let replaces = |newer: &Write| newer.key == write.key && newer.sent <= at;
            let may_be_compacted = evidence.topic.is_table
                && (write.is_tombstone || writer.writes[index + 1..].iter().any(replaces));
            custody.is_owed(write, at) && !may_be_compacted
        };
        if let Some(&at) = custody.vanished.get(&write.id)
            && is_needed(at)
            && !evidence.is_destroyed(write)
        {
            verdict.add(Kind::Vanished, || format!("{} of {:.1?}, at {at:.1?}", write.id, write.sent));
        }
        let is_overdue =
            |gap: &Gap| gap.at > gap.lack.since.max(acknowledged) + gap.grace(writer) + evidence.day.delay;
        let mut gaps = custody.gaps.get(&write.id).into_iter().flatten();
        if let Some(Gap { at, cluster, claim, lack }) = gaps.find(|gap| is_overdue(gap) && is_needed(gap.at))
        {
            verdict.add(Kind::FalseGreen, || {
                format!(
                    "{cluster} is {claim:?} at {at:.1?}, and has lacked {} since {:.1?}",
                    write.id, lack.since
                )
            });
        }
    }
}
