//! Tables that forget: what is remembered of clients and clusters, bounded by bytes and by time.
//!
//! Every entry weighs what it takes, names included. An entry that nobody has used for [`Bound::unused`] is removed. When the rest exceeds
//! [`Bound::bytes`], those that have not been used for longest are evicted, and counted: [`Usage`] has the figures for metrics and the log.
//! Time is the last value passed to [`Table::at`].
//!
//! [`Kind`] lists all tables of this sort. One that clients can fill gets an entry only for what a broker has answered.

use crate::{
    Now,
    limits::{self, Bound},
    support::counter::{Counter, Gauge},
};
use std::{
    borrow::Borrow,
    collections::HashMap,
    hash::Hash,
    mem::{replace, size_of},
    sync::Arc,
};

/// What a table is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The coordinators of a cluster's groups and transactional ids.
    Coordinators,
    /// Where groups are on each cluster.
    GroupPositions,
    /// Members of classic groups that were recently active.
    LiveMembers,
    /// Client ids that look for their first offset in a partition.
    StartingClients,
    /// Who joined which group on which cluster.
    GroupMembers,
    /// Members of KIP-848 groups and share groups in a mesh.
    MeshMembers,
    /// Offsets of classic groups in a mesh that may need a renewal.
    IdleOffsets,
    /// Batches of idempotent producers that a switch failed.
    OrderGuard,
    /// Batches that were the first of their producer in an empty log.
    OpeningBatches,
    /// Offsets of groups in open transactions.
    PendingOffsets,
    /// The ids that clients see of topics.
    TopicIds,
}

impl Kind {
    /// Its name in metrics, in the log and in the documentation.
    pub fn word(self) -> &'static str {
        match self {
            Self::Coordinators => "coordinators",
            Self::GroupPositions => "group_positions",
            Self::LiveMembers => "live_members",
            Self::StartingClients => "starting_clients",
            Self::GroupMembers => "group_members",
            Self::MeshMembers => "mesh_members",
            Self::IdleOffsets => "idle_offsets",
            Self::OrderGuard => "order_guard",
            Self::OpeningBatches => "opening_batches",
            Self::PendingOffsets => "pending_offsets",
            Self::TopicIds => "topic_ids",
        }
    }

    /// How much it may hold.
    pub fn bound(self) -> Bound {
        match self {
            Self::Coordinators => limits::COORDINATORS,
            Self::GroupPositions => limits::GROUP_POSITIONS,
            Self::LiveMembers => limits::LIVE_MEMBERS,
            Self::StartingClients => limits::STARTING_CLIENTS,
            Self::GroupMembers => limits::GROUP_MEMBERS,
            Self::MeshMembers => limits::MESH_MEMBERS,
            Self::IdleOffsets => limits::IDLE_OFFSETS,
            Self::OrderGuard => limits::ORDER_GUARD,
            Self::OpeningBatches => limits::OPENING_BATCHES,
            Self::PendingOffsets => limits::PENDING_OFFSETS,
            Self::TopicIds => limits::TOPIC_IDS,
        }
    }

    /// What the eviction of an entry means.
    pub fn loss(self) -> &'static str {
        match self {
            Self::Coordinators => "the next request of such a group or transactional id asks a broker first",
            Self::GroupPositions => "after a switch, such a group begins by its own auto.offset.reset",
            Self::LiveMembers => "a planned switch does not wait for such a member",
            Self::StartingClients => {
                "until its first commit, such a group follows its own auto.offset.reset at a switch"
            }
            Self::GroupMembers => {
                "after a switch and back, such a member may go on at its position on the other cluster"
            }
            Self::MeshMembers => "members of such a group release their partitions and rejoin",
            Self::IdleOffsets => "idle offsets of such a group are renewed later, and may expire before",
            Self::OrderGuard => {
                "such a producer may be answered OUT_OF_ORDER_SEQUENCE_NUMBER after this switch"
            }
            Self::OpeningBatches => "such a batch may be written twice if its producer resends it",
            Self::PendingOffsets => {
                "if the active cluster fails before the next commit of such a group, it reads records again"
            }
            Self::TopicIds => {
                "clients of such a topic ask for its metadata again; if it was made again, it may have its former id"
            }
        }
    }
}

/// How full a table is, and what it had to forget.
#[derive(Debug)]
pub struct Usage {
    /// Which table.
    pub kind: Kind,
    /// Entries.
    pub entries: Gauge,
    /// Their bytes.
    pub bytes: Gauge,
    /// Entries that were evicted before their time, because the table was full.
    pub evicted: Counter,
}

impl Usage {
    /// That of an empty table.
    pub fn of(kind: Kind) -> Arc<Self> {
        let (entries, bytes, evicted) = Default::default();
        Arc::new(Self { kind, entries, bytes, evicted })
    }
}

/// A table within a [`Bound`].
#[derive(Debug)]
pub struct Table<K, V> {
    entries: HashMap<K, Entry<V>>,
    bytes: usize,
    bound: Bound,
    usage: Arc<Usage>,
    now: Now,
    /// When unused entries are looked for next.
    sweep: Now,
    /// Grows with each use.
    turn: u64,
    /// Whether an entry is evicted only after all others.
    is_preferred: fn(&V) -> bool,
}

#[derive(Debug)]
struct Entry<V> {
    value: V,
    bytes: usize,
    /// When it was used last.
    at: Now,
    turn: u64,
}

impl<K: Hash + Eq, V> Table<K, V> {
    /// What an entry takes beside the memory that it points to: a hash table may be half empty.
    const OWN: usize = 2 * (size_of::<K>() + size_of::<Entry<V>>());

    /// An empty table within the bound of its kind.
    pub fn new(usage: Arc<Usage>) -> Self {
        Self::within(usage.kind.bound(), usage)
    }

    fn within(bound: Bound, usage: Arc<Usage>) -> Self {
        let (entries, now) = (HashMap::new(), Now::ZERO);
        Self { entries, bytes: 0, bound, usage, now, sweep: now, turn: 0, is_preferred: |_| false }
    }

    /// The same table, which evicts these entries only after all others.
    #[must_use]
    pub fn preferring(self, is_preferred: fn(&V) -> bool) -> Self {
        Self { is_preferred, ..self }
    }

    /// Says what time it is, and removes what has not been used for too long. Time does not go back.
    pub fn at(&mut self, now: Now) {
        self.now = self.now.max(now);
        if self.now >= self.sweep {
            self.sweep = self.now + self.bound.unused / 8;
            let (now, unused) = (self.now, self.bound.unused);
            self.retain(|_, entry| entry.at + unused > now);
        }
    }

    /// Sets the time, marks these entries as used, and removes expired ones.
    pub fn renew(&mut self, now: Now, used: &[K]) {
        self.now = self.now.max(now);
        for key in used {
            if let Some(entry) = self.entries.get_mut(key) {
                self.turn += 1;
                (entry.at, entry.turn) = (self.now, self.turn);
            }
        }
        self.at(now);
    }

    /// An entry, without counting as a use.
    pub fn peek<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let entry = self.entries.get(key)?;
        (entry.at + self.bound.unused > self.now).then_some(&entry.value)
    }

    /// An entry that is used.
    pub fn get<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let entry = self.entries.get_mut(key).filter(|e| e.at + self.bound.unused > self.now)?;
        self.turn += 1;
        (entry.at, entry.turn) = (self.now, self.turn);
        Some(&mut entry.value)
    }

    /// An entry, without marking it as used.
    pub fn peek_mut<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let entry = self.entries.get_mut(key)?;
        (entry.at + self.bound.unused > self.now).then_some(&mut entry.value)
    }

    /// Whether so many bytes more would evict nothing.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.bytes + bytes <= self.bound.bytes
    }

    /// Adds or replaces an entry. `heap`: bytes that key and value point to.
    pub fn insert(&mut self, key: K, value: V, heap: usize) {
        self.turn += 1;
        let bytes = Self::OWN + heap;
        let entry = Entry { value, bytes, at: self.now, turn: self.turn };
        let before = self.entries.insert(key, entry).map_or(0, |e| e.bytes);
        self.bytes += bytes;
        self.bytes -= before;
        self.fit();
    }

    /// An entry points to more or fewer bytes than before.
    pub fn weigh<Q: Hash + Eq + ?Sized>(&mut self, key: &Q, heap: usize)
    where
        K: Borrow<Q>,
    {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let bytes = Self::OWN + heap;
        self.bytes += bytes;
        self.bytes -= replace(&mut entry.bytes, bytes);
        self.fit();
    }

    /// Removes an entry.
    pub fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let entry = self.entries.remove(key)?;
        self.bytes -= entry.bytes;
        self.report();
        Some(entry.value)
    }

    /// Removes every entry.
    pub fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
        self.report();
    }

    /// All entries, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        let (now, unused) = (self.now, self.bound.unused);
        self.entries.iter().filter(move |(_, e)| e.at + unused > now).map(|(key, entry)| (key, &entry.value))
    }

    /// Number of entries; some may be about to be removed.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The table's usage counters.
    pub fn usage(&self) -> &Arc<Usage> {
        &self.usage
    }

    /// Beyond the bound a quarter goes at once, so that a full table does not look for the oldest entry each time.
    fn fit(&mut self) {
        if self.bytes <= self.bound.bytes {
            return self.report();
        }
        self.sweep = self.now;
        self.at(self.now);
        if self.bytes <= self.bound.bytes {
            return;
        }
        let is_preferred = self.is_preferred;
        let rank = |entry: &Entry<V>| (is_preferred(&entry.value), entry.turn);
        let mut turns: Vec<((bool, u64), usize)> =
            self.entries.values().map(|e| (rank(e), e.bytes)).collect();
        turns.sort_unstable_by(|a, b| b.cmp(a));
        let mut room = self.bound.bytes / 4 * 3;
        let stays = |(_, bytes): &&((bool, u64), usize)| match room.checked_sub(*bytes) {
            Some(left) => {
                room = left;
                true
            }
            None => false,
        };
        let oldest = turns.iter().take_while(stays).last().map_or((true, u64::MAX), |(rank, _)| *rank);
        let before = self.entries.len();
        self.retain(|_, entry| rank(entry) >= oldest);
        self.usage.evicted.add((before - self.entries.len()) as u64);
    }

    fn retain(&mut self, stays: impl Fn(&K, &Entry<V>) -> bool) {
        let bytes = &mut self.bytes;
        self.entries.retain(|key, entry| {
            let stays = stays(key, entry);
            *bytes -= if stays { 0 } else { entry.bytes };
            stays
        });
        // The memory goes back too.
        if self.entries.capacity() / 4 > self.entries.len() {
            self.entries.shrink_to(self.entries.len() * 2);
        }
        self.report();
    }

    fn report(&self) {
        self.usage.entries.set(self.entries.len() as u64);
        self.usage.bytes.set(self.bytes as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn table(bytes: usize) -> Table<Box<str>, u32> {
        Table::within(Bound { bytes, unused: HOUR }, Usage::of(Kind::Coordinators))
    }

    fn insert(table: &mut Table<Box<str>, u32>, key: &str) {
        table.insert(key.into(), 0, key.len());
    }

    #[test]
    fn names_weigh_what_they_take_however_long_they_are() {
        for length in [8, 32 << 10] {
            let (mut table, name) = (table(1 << 20), "g".repeat(length));
            for number in 0..10_000 {
                insert(&mut table, &format!("{name}{number}"));
                assert!(table.bytes <= 1 << 20);
            }
            assert!(table.len() * length <= 1 << 20 && table.len() > (1 << 18) / (length + 200));
            assert_eq!(table.usage.evicted.value(), 10_000 - table.len() as u64);
            assert_eq!(table.usage.bytes.value(), table.bytes as u64);
        }
    }

    #[test]
    fn what_has_not_been_used_for_longest_is_evicted_first() {
        let mut table = table(1 << 18);
        insert(&mut table, "used");
        insert(&mut table, "unused");
        for number in 0..10_000 {
            insert(&mut table, &number.to_string());
            assert!(table.get("used").is_some(), "after {number}");
        }
        assert!(table.peek("unused").is_none() && table.peek("9999").is_some());
    }

    #[test]
    fn what_nobody_uses_is_removed_and_its_memory_with_it() {
        let mut table = table(64 << 20);
        (0..10_000).for_each(|number| insert(&mut table, &number.to_string()));
        table.at(HOUR / 2);
        table.get("7");
        table.at(HOUR);
        assert_eq!((table.peek("8"), table.peek("7"), table.iter().count()), (None, Some(&0), 1));
        table.at(HOUR + HOUR / 4);
        assert_eq!((table.len(), table.usage.evicted.value()), (1, 0), "its time was over");
        assert!(table.entries.capacity() < 100);
        table.remove("7");
        assert_eq!((table.bytes, table.usage.bytes.value(), table.usage.entries.value()), (0, 0, 0));
    }

    #[test]
    fn an_entry_that_grows_makes_room_and_one_that_is_too_large_goes_itself() {
        let mut table = table(1 << 20);
        insert(&mut table, "old");
        insert(&mut table, "large");
        table.weigh("large", 700 << 10);
        assert_eq!(table.len(), 2);
        insert(&mut table, "new");
        table.weigh("new", 500 << 10);
        assert!(table.peek("new").is_some() && table.peek("large").is_none() && table.peek("old").is_none());
        table.weigh("new", 2 << 20);
        assert!(table.is_empty() && table.bytes == 0);
    }
}
