//! What the rehearsal's application has written, and whether a reader gets just that. Each record has a key of its own.

use crate::kafka::Fault;
use pointsman_core::TopicPartition;

/// The offset and the key of each committed record of a partition.
pub(super) type Records = Vec<(i64, String)>;

/// What a reader may expect of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Promise {
    /// It is at the offset of its acknowledgement.
    InPlace,
    /// It is there once, at any offset.
    Somewhere,
    /// Only a lost cluster may have it.
    Late,
    /// Its transaction has not ended.
    Open,
    Aborted,
}

#[derive(Debug)]
pub(super) struct Written {
    pub(super) log: TopicPartition,
    pub(super) key: String,
    pub(super) offset: i64,
    pub(super) promise: Promise,
}

/// In the order of the acknowledgements.
#[derive(Debug, Default)]
pub(super) struct Ledger(pub(super) Vec<Written>);

impl Ledger {
    /// The key of the next record.
    pub(super) fn next_key(&self, kind: &str) -> String {
        format!("{kind}-{}", self.0.len())
    }

    pub(super) fn change(&mut self, old: Promise, new: Promise) {
        self.0.iter_mut().filter(|record| record.promise == old).for_each(|record| record.promise = new);
    }

    /// The last record of a partition whose offset holds.
    pub(super) fn last_in_place(&self, log: &TopicPartition) -> Option<&Written> {
        self.0.iter().rfind(|record| record.log == *log && record.promise == Promise::InPlace)
    }

    /// A record that is missing may still come. Every other difference lasts.
    pub(super) fn check(&self, log @ (topic, index): &TopicPartition, read: &Records) -> Result<(), Fault> {
        let written = || self.0.iter().filter(|record| record.log == *log);
        for (at, (offset, key)) in read.iter().enumerate() {
            let why = match written().find(|record| record.key == *key) {
                _ if read[..at].iter().any(|(_, earlier)| earlier == key) => "twice".into(),
                None => "although nobody has written it".into(),
                Some(Written { promise: Promise::Aborted | Promise::Open, .. }) => {
                    "although its transaction is not committed".into()
                }
                Some(record) if record.promise == Promise::InPlace && record.offset != *offset => {
                    format!("at offset {offset}, expected {}", record.offset)
                }
                Some(_) => continue,
            };
            return Err(Fault::lasting(format!("a reader of {topic}:{index} gets record {key:?} {why}")));
        }
        let mut missing = written().filter(|record| {
            matches!(record.promise, Promise::InPlace | Promise::Somewhere)
                && read.iter().all(|(_, key)| *key != record.key)
        });
        let Some(first) = missing.next() else { return Ok(()) };
        let (key, count) = (&first.key, missing.count() + 1);
        Err(Fault::transient(format!(
            "a reader of {topic}:{index} lacks acknowledged records: {count}, from {key:?} on"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::{Promise::*, *};

    #[test]
    fn each_difference_is_named_and_only_a_missing_record_may_still_come() {
        let log = ("t".into(), 0);
        let written = [("kept", InPlace), ("moved", Somewhere), ("late", Late), ("aborted", Aborted)];
        let record = |(offset, (key, promise)): (i64, (&str, Promise))| Written {
            log: TopicPartition::clone(&log),
            key: key.into(),
            offset,
            promise,
        };
        let ledger = Ledger((0..).zip(written).map(record).collect());
        let check = |read: &[(i64, &str)]| {
            let read = read.iter().map(|(offset, key)| (*offset, (*key).to_owned())).collect();
            ledger.check(&log, &read).map_err(|fault| (fault.is_lasting(), fault.words()))
        };

        assert_eq!(check(&[(0, "kept"), (9, "moved")]), Ok(()));
        assert_eq!(check(&[(0, "kept"), (8, "late"), (9, "moved")]), Ok(()));
        for (read, is_lasting, words) in [
            (&[(0, "kept")][..], false, "lacks acknowledged records: 1, from \"moved\""),
            (&[(1, "kept")], true, "at offset 1, expected 0"),
            (&[(2, "late"), (7, "late")], true, "twice"),
            (&[(3, "aborted")], true, "not committed"),
            (&[(4, "__pointsman_filler")], true, "nobody"),
        ] {
            let found = check(read).unwrap_err();
            assert!(found.0 == is_lasting && found.1.contains(words), "{found:?}");
        }
    }
}
