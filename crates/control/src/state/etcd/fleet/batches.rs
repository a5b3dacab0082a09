//! Numbered batches of facts. They reach the others through etcd, or over the channel when that is lost; the numbers keep them in order.

use pointsman_core::{
    fleet::{
        PeerId,
        facts::{Fact, Journal},
    },
    limits::{FLEET_BATCH, FLEET_JOURNAL},
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// How long a delivered batch stays. Every instance with a permit has read it long before.
pub(super) const KEPT: Duration = Duration::from_secs(10);

/// The journal of each chain, by its name.
pub(crate) type Journals = BTreeMap<Arc<str>, Arc<Journal>>;

/// A batch of another instance.
#[derive(Debug)]
pub(crate) struct Batch {
    /// Its process and number; `None`: that has no `peer_listen`, so the batch comes only once.
    pub(crate) origin: Option<(PeerId, u64)>,
    /// With the names of their chains.
    pub(crate) facts: Vec<(Arc<str>, Fact)>,
}

/// The last batches of this instance: at most [`FLEET_JOURNAL`] bytes and one batch.
#[derive(Debug, Clone, Default)]
pub(crate) struct Batches(Arc<Mutex<Ring>>);

#[derive(Debug, Default)]
struct Ring {
    /// Number, text and time of each.
    all: VecDeque<(u64, Arc<str>, Instant)>,
    bytes: usize,
    next: u64,
    /// Batches before this one are in etcd, or all peers have them.
    delivered: u64,
}

impl Batch {
    /// Skips the facts that this version does not know.
    pub(crate) fn parse(origin: Option<(PeerId, u64)>, text: &str) -> Self {
        let batch: BTreeMap<Arc<str>, Vec<Value>> = serde_json::from_str(text).unwrap_or_default();
        let facts = batch.into_iter().flat_map(|(chain, facts)| {
            facts
                .into_iter()
                .filter_map(move |fact| Some((chain.clone(), serde_json::from_value(fact).ok()?)))
        });
        Self { origin, facts: facts.collect() }
    }
}

impl Batches {
    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next batch for etcd, and whether it leaves no due fact behind. `may_cut`: it may be a new one.
    pub(super) fn undelivered(&self, journals: &Journals, may_cut: bool) -> (Option<(u64, Arc<str>)>, bool) {
        let mut ring = self.ring();
        let is_complete = if may_cut && ring.delivered == ring.next {
            ring.cut(journals)
        } else {
            !has_due(journals) && ring.next <= ring.delivered + 1
        };
        (ring.since(ring.delivered).next(), is_complete)
    }

    /// The batches from this number on, until they have [`FLEET_BATCH`] bytes.
    pub(crate) fn since(&self, number: u64, journals: &Journals) -> Vec<(u64, Arc<str>)> {
        let (mut ring, mut bytes) = (self.ring(), 0);
        ring.cut(journals);
        let fits = |(_, text): &(u64, Arc<str>)| {
            let has_room = bytes < FLEET_BATCH;
            bytes += text.len();
            has_room
        };
        ring.since(number).take_while(fits).collect()
    }

    /// The batches before this number need not be written to etcd any more.
    pub(crate) fn mark_delivered(&self, number: u64) {
        let ring = &mut *self.ring();
        ring.delivered = number.clamp(ring.delivered, ring.next);
        while let Some((_, text, _)) = ring.all.pop_front_if(|(number, _, at)| {
            *number < ring.delivered && (at.elapsed() >= KEPT || ring.bytes > FLEET_JOURNAL / 2)
        }) {
            ring.bytes -= text.len();
        }
    }
}

impl Ring {
    /// Makes a batch of due facts, if there are any and there is room. Returns whether none is left behind.
    fn cut(&mut self, journals: &Journals) -> bool {
        let is_due = has_due(journals);
        if !is_due || self.bytes >= FLEET_JOURNAL {
            return !is_due;
        }
        let mut room = FLEET_BATCH;
        let batch: BTreeMap<_, _> =
            journals.iter().map(|(chain, journal)| (chain, journal.take(&mut room))).collect();
        let text = serde_json::to_string(&batch).unwrap_or_default();
        self.bytes += text.len();
        self.all.push_back((self.next, text.into(), Instant::now()));
        self.next += 1;
        room > 0
    }

    fn since(&self, first: u64) -> impl Iterator<Item = (u64, Arc<str>)> {
        let start = self.all.partition_point(|(number, ..)| *number < first);
        self.all.range(start..).map(|(number, text, _)| (*number, text.clone()))
    }
}

fn has_due(journals: &Journals) -> bool {
    journals.values().any(|journal| journal.has_due())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_facts_and_damaged_batches_are_skipped() {
        let batch = r#"{"main":[{"of_a_later_version":1},{"in_doubt":7},{"in_doubt":"x"}]}"#;
        assert_eq!(Batch::parse(None, batch).facts, [("main".into(), Fact::InDoubt(7))]);
        assert!((0..batch.len()).all(|end| Batch::parse(None, &batch[..end]).facts.is_empty()));
    }

    #[test]
    fn peers_get_the_batch_in_flight_to_etcd_and_etcd_gets_what_they_lack() {
        let (batches, journals) = (Batches::default(), Journals::from([("main".into(), Arc::default())]));
        journals["main"].note(Fact::InDoubt(1));
        let in_flight = batches.undelivered(&journals, true).0.expect("a batch");
        journals["main"].note(Fact::InDoubt(2));

        let pulled = batches.since(0, &journals);

        assert_eq!((pulled.len(), &pulled[0]), (2, &in_flight));
        assert_eq!(batches.undelivered(&journals, true), (Some(in_flight), false));
        batches.mark_delivered(1);
        assert_eq!(batches.undelivered(&journals, true), (Some(pulled[1].clone()), true));
    }
}
