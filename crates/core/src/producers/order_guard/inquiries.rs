//! A batch that has failed on one instance of a fleet may be resent through another. The first one would then delay a migration until its entry
//! expires. So it asks all instances to report when that producer has gone on.

use super::{Key, OrderGuard, Producer, Table, WATCH, precedes};
use crate::{
    Now,
    fleet::facts::{Fact, Journal, SentBatch},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, atomic::Ordering},
};

/// A broker recognises a duplicate among so many last batches. After as many later ones, no cluster would.
const REMEMBERED: u8 = 5;
/// Open inquiries. The next attempt of a migration asks about further batches.
const INQUIRIES: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Inquiries {
    pub(super) journal: Option<Arc<Journal>>,
    open: BTreeMap<Key, Inquiry>,
    until: Now,
}

#[derive(Debug)]
struct Inquiry {
    /// The epoch and the first sequence of the failed batch.
    failed: (i16, i32),
    /// The number of later batches that were written since, and the first sequence of the last one.
    later: (u8, i32),
}

impl Inquiries {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn purge(&mut self, now: Now) {
        if now >= self.until {
            self.open.clear();
        }
    }
}

impl OrderGuard {
    /// Asks the fleet about the failed batches of these topics.
    pub fn inquire(&self, is_meant: impl Fn(&Arc<str>) -> bool, now: Now) {
        let table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(journal) = table.inquiries.journal.clone() else { return };
        let entries = table.entries.iter().filter(|(key, entry)| is_meant(&key.1) && !entry.is_transactional);
        let facts = entries.filter_map(|(key, of)| {
            Some(Fact::Failed((key.clone(), (of.epoch, of.batches.last()?.sequence))))
        });
        let facts = Vec::from_iter(facts.take(INQUIRIES));
        drop(table);
        for fact in facts {
            self.learn(&fact, now);
            journal.note(fact);
        }
    }

    /// Applies a fact of any instance.
    pub fn learn(&self, fact: &Fact, now: Now) {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.purge(now);
        match fact {
            Fact::Failed((key, failed)) => {
                let open = &mut table.inquiries.open;
                if open.get(key).map_or(open.len() < INQUIRIES, |known| is_before(known.failed, *failed)) {
                    open.insert(key.clone(), Inquiry { failed: *failed, later: (0, failed.1) });
                }
                table.inquiries.until = now + WATCH;
            }
            Fact::Superseded(batch) => table.forget_until(batch),
            _ => {}
        }
        self.closed.store(table.len(), Ordering::Release);
    }
}

impl Table {
    /// A broker has acknowledged a batch.
    pub(super) fn answer_inquiry(&mut self, key: &Key, written: Producer) {
        let Some(Inquiry { failed, later }) = self.inquiries.open.get_mut(key) else { return };
        if written.epoch == failed.0 && precedes(later.1, written.sequence) {
            *later = (later.0 + 1, written.sequence);
        }
        if later.0 >= REMEMBERED || written.epoch > failed.0 {
            let batch = (key.clone(), *failed);
            self.forget_until(&batch);
            if let Some(journal) = &self.inquiries.journal {
                journal.note(Fact::Superseded(batch));
            }
        }
    }

    fn forget_until(&mut self, (key, last): &SentBatch) {
        if self.inquiries.open.get(key).is_some_and(|open| !is_before(*last, open.failed)) {
            self.inquiries.open.remove(key);
        }
        let Some(entry) = self.entries.peek_mut(key) else { return };
        entry.batches.retain(|batch| is_before(*last, (entry.epoch, batch.sequence)));
        if entry.batches.is_empty() {
            self.entries.remove(key);
        }
    }
}

/// Compares two batches by epoch and first sequence.
fn is_before(a: (i16, i32), b: (i16, i32)) -> bool {
    a.0 < b.0 || (a.0 == b.0 && precedes(a.1, b.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_batch_is_awaited_until_another_instance_has_written_five_later_ones_or_a_new_epoch() {
        let later = [10, 11, 12, 12, 13, 14, 15].map(|sequence| (1, sequence));
        for written in [&later[..], &[(0, 20), (2, 0)]] {
            let batch = |(epoch, sequence)| Producer { id: 7, epoch, sequence, is_transactional: false };
            let (journal, topic, now) = (Arc::<Journal>::default(), Arc::from("t"), Now::ZERO);
            let guards: [OrderGuard; 2] = Default::default();
            guards.iter().for_each(|guard| guard.share(journal.clone()));
            let tell =
                |to: usize| journal.take(&mut 10_000).iter().for_each(|fact| guards[to].learn(fact, now));
            guards[0].answered(batch((1, 10)), &topic, 0, 6, now);

            for one in written {
                guards[0].inquire(|_| true, now);
                // A third instance asks about an earlier batch.
                journal.note(Fact::Failed(((7, topic.clone(), 0), (1, 9))));
                tell(1);
                assert!(guards[0].awaits(&topic, now) && !guards[1].is_open(), "before {one:?}");
                guards[1].answered(batch(*one), &topic, 0, 0, now);
                tell(0);
            }

            assert!(!guards[0].awaits(&topic, now));
        }
    }
}
