//! The moments of recent switches, for their time lines: the fence, the activation, and the first answers of the new cluster.
//!
//! The control plane reports each snapshot. For [`TIMELINE_AFTER`] after a switch, sessions report answers; at other times they only read one
//! atomic. Nothing here decides anything.

use crate::{
    Now,
    limits::{TIMELINE_AFTER, TIMELINE_CACHE, TIMELINE_PARTITIONS, TIMELINES},
};
use std::{
    collections::{HashSet, VecDeque},
    sync::{
        Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// The recent switches of one virtual cluster.
#[derive(Debug, Default)]
pub struct SwitchMarks {
    /// Sessions report answers before this second of the process.
    until_s: AtomicU64,
    /// They report those of this term and of later ones, so chains that did not switch report nothing.
    first_term: AtomicU64,
    /// A cache of what was reported, by its hash. Only the first report of a partition takes the lock.
    reported: OnceLock<Box<[AtomicU64]>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    chains: Vec<Observed>,
    /// Newest first.
    switches: VecDeque<Marks>,
}

/// What a snapshot says of a chain.
#[derive(Debug, Clone, Copy)]
pub enum Phase {
    /// The cluster serves that the switch of this generation made active.
    Serving(u64),
    /// A switch is in progress.
    Fenced,
    /// No cluster is available.
    Down,
}

/// A chain in the last snapshot.
#[derive(Debug, Default)]
struct Observed {
    /// The generation of its latest term.
    term: Option<u64>,
    /// When the present fence began.
    fenced: Option<Now>,
    /// Hashes of the partitions that were acknowledged in that term.
    acknowledged: HashSet<u64, foldhash::fast::FixedState>,
}

/// The moments of one switch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Marks {
    /// The generation of the switch.
    pub generation: u64,
    /// When the fence began, if there was one.
    pub fenced: Option<Now>,
    /// When the new cluster became active.
    pub active: Now,
    /// The first acknowledgement of the first partition, and that of the latest one.
    pub acknowledged: Option<(Now, Now)>,
    /// The number of acknowledged partitions.
    pub partitions: usize,
    /// When the new cluster first answered a Fetch.
    pub fetched: Option<Now>,
}

impl SwitchMarks {
    /// Takes the chains of a snapshot, before sessions get it.
    pub fn observe(&self, chains: &[Phase], now: Now) {
        let State { chains: observed, switches } = &mut *self.state();
        observed.resize_with(chains.len(), Observed::default);
        for (chain, observed) in chains.iter().zip(observed) {
            if matches!(chain, Phase::Fenced) {
                observed.fenced.get_or_insert(now);
                continue;
            }
            let fenced = observed.fenced.take();
            let Phase::Serving(generation) = *chain else { continue };
            // The first term of a process moves no client.
            if observed.term.replace(generation).is_some_and(|before| before != generation) {
                observed.acknowledged = HashSet::default();
                switches.push_front(Marks { generation, fenced, active: now, ..Marks::default() });
                switches.truncate(TIMELINES);
                let recorded = switches.iter().rfind(|marks| now <= marks.active + TIMELINE_AFTER);
                self.first_term
                    .store(recorded.map_or(generation, |marks| marks.generation), Ordering::Relaxed);
                self.until_s.store((now + TIMELINE_AFTER).as_secs() + 1, Ordering::Relaxed);
            }
        }
    }

    /// The moments of a switch so far.
    pub fn of(&self, generation: u64) -> Option<Marks> {
        self.state().switches.iter().find(|marks| marks.generation == generation).copied()
    }

    /// Whether sessions should report the answers of a term.
    #[inline]
    pub(crate) fn is_recording(&self, term: u64, now: Now) -> bool {
        now.as_secs() < self.until_s.load(Ordering::Relaxed)
            && term >= self.first_term.load(Ordering::Relaxed)
    }

    /// Whether a Fetch of this term may still be the first one.
    pub(crate) fn awaits_fetch(&self, term: u64) -> bool {
        self.cached(term).load(Ordering::Relaxed) != term
    }

    fn cached(&self, hash: u64) -> &AtomicU64 {
        let cache = self.reported.get_or_init(|| (0..TIMELINE_CACHE).map(|_| AtomicU64::new(0)).collect());
        &cache[usize::try_from(hash % TIMELINE_CACHE).unwrap_or(0)]
    }

    /// The cluster of a term has acknowledged a batch. `partition`: a hash of its topic and index.
    pub(crate) fn acknowledged(&self, term: u64, partition: u64, now: Now) {
        let hash = partition ^ term.rotate_left(32);
        if self.cached(hash).load(Ordering::Relaxed) == hash {
            return;
        }
        self.cached(hash).store(hash, Ordering::Relaxed);
        let State { chains, switches } = &mut *self.state();
        let chain = chains.iter_mut().find(|chain| chain.term == Some(term));
        let (Some(chain), Some(marks)) = (chain, recent(switches, term, now)) else { return };
        if marks.partitions < TIMELINE_PARTITIONS && chain.acknowledged.insert(partition) {
            // Each thread reads the clock for itself.
            let now = now.max(marks.active);
            let (first, last) = marks.acknowledged.unwrap_or((now, now));
            marks.acknowledged = Some((first.min(now), last.max(now)));
            marks.partitions += 1;
        }
    }

    /// The cluster of a term has answered a Fetch.
    pub(crate) fn fetched(&self, term: u64, now: Now) {
        self.cached(term).store(term, Ordering::Relaxed);
        if let Some(marks) = recent(&mut self.state().switches, term, now) {
            marks.fetched.get_or_insert(now.max(marks.active));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn recent(switches: &mut VecDeque<Marks>, term: u64, now: Now) -> Option<&mut Marks> {
    switches.iter_mut().find(|marks| marks.generation == term && now <= marks.active + TIMELINE_AFTER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Phase::{Down, Fenced, Serving};

    #[test]
    fn each_partition_counts_once_and_only_in_the_new_term() {
        let (marks, ms) = (SwitchMarks::default(), Now::from_millis);
        marks.observe(&[Serving(1), Serving(2)], ms(0));
        assert!(!marks.is_recording(1, ms(1)));
        marks.observe(&[Fenced, Serving(2)], ms(100));
        marks.observe(&[Fenced, Serving(2)], ms(103));
        marks.observe(&[Serving(5), Serving(2)], ms(105));

        for (term, partition, at) in [(2, 7, 106), (5, 1, 110), (5, 2, 130), (5, 1, 150), (5, 3, 99_000)] {
            marks.acknowledged(term, partition, ms(at));
        }
        [(1, 107), (5, 200), (5, 300)].into_iter().for_each(|(term, at)| marks.fetched(term, ms(at)));

        let expected = Marks {
            generation: 5,
            fenced: Some(ms(100)),
            active: ms(105),
            acknowledged: Some((ms(110), ms(130))),
            partitions: 2,
            fetched: Some(ms(200)),
        };
        assert_eq!((marks.of(5), marks.of(2)), (Some(expected), None));
        assert!(marks.is_recording(5, ms(105) + TIMELINE_AFTER) && !marks.is_recording(5, ms(99_000)));
        assert!(!marks.is_recording(2, ms(110)) && !marks.awaits_fetch(5));
    }

    #[test]
    fn an_outage_is_not_part_of_the_next_fence() {
        let marks = SwitchMarks::default();
        for (second, chain) in (0..).zip([Serving(1), Fenced, Down, Serving(4)]) {
            marks.observe(&[chain], Now::from_secs(second));
        }
        assert_eq!(marks.of(4).map(|marks| marks.fenced), Some(None));
    }
}
