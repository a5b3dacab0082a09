//! Usage counters: bytes, records, requests and connections for each combination of client, group, topic and cluster.
//!
//! Sessions keep the counters that they use, and add to them without a lock. The control plane moves the counts into rows of a minute.

use super::lock;
use crate::limits;
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// The names of the parts of [`Names`].
pub const DIMENSIONS: [&str; 7] =
    ["principal", "client_id", "group", "topic", "cluster", "zone", "broker_zone"];
/// The names of the parts of [`Counts`].
pub const MEASURES: [&str; 6] =
    ["bytes_in", "bytes_out", "records_in", "records_out", "requests", "connections"];
/// Stands for all names for which there is no room.
pub const OTHER: &str = "(other)";

/// A value for each of [`DIMENSIONS`]; empty where there is none. No value has a control character.
pub type Names = [Arc<str>; DIMENSIONS.len()];
/// A number for each of [`MEASURES`].
pub type Counts = [u64; MEASURES.len()];

/// [`Names`] as they are stored. The topics of a client mostly agree in the other names, and share their memory.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Key {
    topic: Arc<str>,
    others: Others,
}

type Others = Arc<[Arc<str>; DIMENSIONS.len() - 1]>;

/// An index into [`Counts`].
#[derive(Debug, Clone, Copy)]
pub enum Measure {
    /// Bytes of acknowledged batches.
    BytesIn,
    /// Bytes of batches that consumers have received.
    BytesOut,
    /// Records of acknowledged batches.
    RecordsIn,
    /// Records that consumers have received.
    RecordsOut,
    /// Requests of any API.
    Requests,
    /// New connections.
    Connections,
}

/// The sums that are kept for Prometheus.
#[derive(Debug, Clone, Copy)]
pub enum Total {
    /// By principal.
    Principal,
    /// By client id.
    Client,
    /// By group.
    Group,
    /// By topic and cluster.
    Topic,
    /// By the zones of client and broker.
    Zones,
}

/// The usage of one key in one minute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Minutes since the Unix epoch.
    pub minute: u64,
    /// Who has used what.
    pub key: Key,
    /// How much.
    pub counts: Counts,
}

/// The counters of one key.
#[derive(Debug, Default)]
pub(crate) struct Series([AtomicU64; MEASURES.len()]);

/// The usage of a virtual cluster that is not on disk.
#[derive(Debug, Default)]
pub struct Ledger {
    table: Mutex<Table>,
    backlog: Mutex<VecDeque<Row>>,
    /// Failed writes of usage files.
    pub write_failures: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    /// With the counts that are in the totals, but in no row yet.
    series: HashMap<Key, (Arc<Series>, Counts)>,
    /// What keys share.
    others: HashSet<Others>,
    /// By [`Total`], each with the last minute in which a connection used it.
    totals: [BTreeMap<Labels, (Counts, u64)>; Total::ALL.len()],
    minute: u64,
}

type Labels = Box<[Arc<str>]>;

impl Total {
    const ALL: [Self; 5] = [Self::Principal, Self::Client, Self::Group, Self::Topic, Self::Zones];

    /// Its part of [`DIMENSIONS`].
    pub fn dimensions(self) -> std::ops::Range<usize> {
        match self {
            Self::Principal => 0..1,
            Self::Client => 1..2,
            Self::Group => 2..3,
            Self::Topic => 3..5,
            Self::Zones => 5..7,
        }
    }
}

impl From<Names> for Key {
    fn from([principal, client_id, group, topic, cluster, zone, broker_zone]: Names) -> Self {
        Self { topic, others: Arc::new([principal, client_id, group, cluster, zone, broker_zone]) }
    }
}

impl Key {
    /// The value of each of [`DIMENSIONS`].
    pub fn names(&self) -> [&str; DIMENSIONS.len()] {
        self.parts().map(|name| &**name)
    }

    fn parts(&self) -> [&Arc<str>; DIMENSIONS.len()] {
        let [principal, client_id, group, cluster, zone, broker_zone] = &*self.others;
        [principal, client_id, group, &self.topic, cluster, zone, broker_zone]
    }
}

impl Series {
    pub(crate) fn add(&self, measure: Measure, count: u64) {
        self.0[measure as usize].fetch_add(count, Relaxed);
    }
}

impl Ledger {
    /// The counters of a key. A full table keeps only its principal, cluster and broker zone.
    pub(crate) fn series(&self, names: Names) -> Arc<Series> {
        let mut key = Key::from(names);
        let mut table = lock(&self.table);
        if table.series.len() >= limits::USAGE_SERIES && !table.series.contains_key(&key) {
            let mut names = key.parts().map(Arc::clone);
            generalise(&mut names);
            key = Key::from(names);
        }
        if let Some((series, _)) = table.series.get(&key) {
            return series.clone();
        }
        match table.others.get(&key.others).cloned() {
            Some(known) => key.others = known,
            None => _ = table.others.insert(key.others.clone()),
        }
        table.series.entry(key).or_default().0.clone()
    }

    /// Rows that were taken and are in no file. Its lock also keeps readers and writers of the files apart; sessions never wait for it.
    pub fn backlog(&self) -> MutexGuard<'_, VecDeque<Row>> {
        lock(&self.backlog)
    }

    /// What was counted since the last [`take`](Self::take), as rows of this minute.
    pub fn peek(&self, minute: u64) -> Vec<Row> {
        let mut table = lock(&self.table);
        table.collect();
        table.rows(minute)
    }

    /// Returns the rows of this minute and resets the counters. Keys without a connection are forgotten.
    pub fn take(&self, minute: u64) -> Vec<Row> {
        let mut table = lock(&self.table);
        let is_new_minute = std::mem::replace(&mut table.minute, minute) != minute;
        table.collect();
        let rows = table.rows(minute);
        table.series.retain(|_, (series, counts)| {
            *counts = Counts::default();
            // A connection may have counted and ended since the counts were collected.
            Arc::get_mut(series).is_none_or(|series| series.0.iter().any(|count| count.load(Relaxed) > 0))
        });
        table.others.retain(|others| Arc::strong_count(others) > 1);
        if is_new_minute {
            table.expire_totals();
        }
        rows
    }

    /// Brings the totals up to date.
    pub fn collect(&self) {
        lock(&self.table).collect();
    }

    /// The sums as of the last [`collect`](Self::collect), each with its values of [`Total::dimensions`].
    pub fn totals(&self, total: Total) -> Vec<(Vec<Arc<str>>, Counts)> {
        let table = lock(&self.table);
        table.totals[total as usize].iter().map(|(labels, (counts, _))| (labels.to_vec(), *counts)).collect()
    }
}

impl Table {
    fn collect(&mut self) {
        let other: [Arc<str>; 2] = [OTHER.into(), OTHER.into()];
        for (key, (series, pending)) in &mut self.series {
            let counts = series.0.each_ref().map(|count| count.swap(0, Relaxed));
            if counts == Counts::default() {
                continue;
            }
            add(pending, &counts);
            let names = key.parts().map(Arc::clone);
            for (total, sums) in Total::ALL.iter().zip(&mut self.totals) {
                let mut labels = &names[total.dimensions()];
                if labels.iter().any(|label| label.is_empty()) {
                    continue;
                }
                if sums.len() >= limits::USAGE_LABELS && !sums.contains_key(labels) {
                    labels = &other[..labels.len()];
                }
                if let Some((sum, used)) = sums.get_mut(labels) {
                    add(sum, &counts);
                    *used = self.minute;
                } else {
                    sums.insert(labels.into(), (counts, self.minute));
                }
            }
        }
    }

    fn rows(&self, minute: u64) -> Vec<Row> {
        let used = self.series.iter().filter(|(_, (_, counts))| *counts != Counts::default());
        let mut rows = Vec::with_capacity(used.clone().count());
        rows.extend(used.map(|(key, (_, counts))| Row { minute, key: key.clone(), counts: *counts }));
        rows
    }

    fn expire_totals(&mut self) {
        for key in self.series.keys() {
            let names = key.parts().map(Arc::clone);
            for (total, sums) in Total::ALL.iter().zip(&mut self.totals) {
                if let Some((_, used)) = sums.get_mut(&names[total.dimensions()]) {
                    *used = self.minute;
                }
            }
        }
        for sums in &mut self.totals {
            sums.retain(|_, (_, used)| self.minute <= *used + limits::USAGE_LABEL_MINUTES);
        }
    }
}

/// Replaces the names that clients can make up with [`OTHER`].
pub fn generalise<'a, T: AsRef<str> + From<&'a str>>(key: &mut [T; DIMENSIONS.len()]) {
    let [_, client_id, group, topic, _, zone, _] = key;
    let names = [client_id, group, topic, zone].into_iter().filter(|name| !name.as_ref().is_empty());
    names.for_each(|name| *name = T::from(OTHER));
}

/// Adds counts to a sum.
pub fn add(sum: &mut Counts, counts: &Counts) {
    sum.iter_mut().zip(counts).for_each(|(sum, count)| *sum = sum.saturating_add(*count));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(client: usize) -> Names {
        ["User:a", &client.to_string(), "", "orders", "primary", "", ""].map(Into::into)
    }

    #[test]
    fn names_without_room_become_other_and_no_byte_is_lost() {
        let (ledger, clients) = (Ledger::default(), limits::USAGE_SERIES + 10);
        (0..clients).for_each(|client| ledger.series(key(client)).add(Measure::BytesIn, 1));
        let rows = ledger.take(1);
        assert_eq!(rows.len(), limits::USAGE_SERIES + 1);
        let other = rows.iter().find(|row| row.key.names()[1] == OTHER).expect("a row for the rest");
        assert_eq!((other.key.names()[0], other.counts[0]), ("User:a", 10));
        let totals = ledger.totals(Total::Client);
        assert!(totals.len() <= limits::USAGE_LABELS + 1);
        assert_eq!(totals.iter().map(|(_, counts)| counts[0]).sum::<u64>(), clients as u64);
    }

    #[test]
    fn the_topics_of_a_client_share_their_other_names_until_nothing_uses_them() {
        let (ledger, mut lines) = (Ledger::default(), key(1));
        lines[3] = "lines".into();
        for names in [key(1), lines] {
            ledger.series(names).add(Measure::BytesIn, 1);
        }
        let rows = ledger.take(1);
        assert!(Arc::ptr_eq(&rows[0].key.others, &rows[1].key.others));
        assert!(rows.iter().any(|row| row.key.names() == ["User:a", "1", "", "lines", "primary", "", ""]));
        drop(rows);
        ledger.take(2);
        assert!(lock(&ledger.table).others.is_empty());
    }

    #[test]
    fn a_total_ends_some_minutes_after_its_last_connection() {
        let ledger = Ledger::default();
        let series = ledger.series(key(1));
        series.add(Measure::BytesOut, 7);
        assert_eq!(ledger.peek(1), ledger.take(1));
        assert!(ledger.take(100).is_empty());
        drop(series);
        ledger.take(101);
        assert_eq!(ledger.totals(Total::Topic)[0].1, [0, 7, 0, 0, 0, 0]);
        ledger.take(101 + limits::USAGE_LABEL_MINUTES);
        assert!(ledger.totals(Total::Topic).is_empty());
    }
}
