//! The comparison of what was read with what was written, offset by offset.

use std::collections::{BTreeMap, HashMap};

use super::jobs::Record;

type Position = (u32, u64);

/// What a reader may get, and what it must get.
pub(super) struct Expected<'a> {
    written: &'a [Record],
    needed: BTreeMap<Position, &'a Record>,
}

impl<'a> Expected<'a> {
    /// Of a table only the last record of each key is needed.
    pub(super) fn new(written: &'a [Record], is_table: bool) -> Self {
        let mut needed = by_position(written);
        if is_table {
            let last: HashMap<_, _> = needed.iter().map(|(at, record)| (&record.key, *at)).collect();
            needed.retain(|at, record| last[&record.key] == *at);
        }
        Self { written, needed }
    }

    /// Records that are missing, repeated, out of order, or not what was written at their offset, such as fillers and aborted records.
    pub(super) fn faults(&self, read: &[Record]) -> Vec<String> {
        let (written, mut last, mut faults) = (by_position(self.written), HashMap::new(), Vec::new());
        for record in read {
            let wanted = written.get(&position(record)).copied();
            let previous = last.insert(record.partition, record.offset);
            if wanted != Some(record) {
                faults.push(format!("got {record:?}, expected {wanted:?}"));
            } else if previous >= Some(record.offset) {
                faults.push(format!("{record:?} is repeated or out of order"));
            }
        }
        faults.extend(self.missing(read).iter().map(|record| format!("{record:?} is missing")));
        faults
    }

    pub(super) fn missing(&self, read: &[Record]) -> Vec<&'a Record> {
        let read = by_position(read);
        self.needed.iter().filter(|(at, _)| !read.contains_key(at)).map(|(_, record)| *record).collect()
    }

    /// Adds the fields that drivers do not print.
    pub(super) fn complete(&self, read: impl Iterator<Item = (Position, String)>) -> Vec<Record> {
        let written = by_position(self.written);
        let complete = |(at @ (partition, offset), value)| {
            let known = written.get(&at).copied().cloned().unwrap_or_default();
            Record { partition, offset, value: Some(value), ..known }
        };
        read.map(complete).collect()
    }
}

/// The offsets that were acknowledged for two records.
pub(super) fn reused(written: &[Record]) -> Vec<String> {
    let last = by_position(written);
    written
        .iter()
        .filter(|record| last[&position(record)] != *record)
        .map(|record| format!("{record:?}"))
        .collect()
}

fn by_position(records: &[Record]) -> BTreeMap<Position, &Record> {
    records.iter().map(|record| (position(record), record)).collect()
}

fn position(record: &Record) -> Position {
    (record.partition, record.offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(keys: &[(u64, &str)]) -> Vec<Record> {
        keys.iter()
            .map(|&(offset, key)| Record { offset, key: Some(key.into()), ..Record::default() })
            .collect()
    }

    #[test]
    fn only_compaction_may_change_what_a_reader_gets() {
        let written = records(&[(0, "a"), (1, "b"), (3, "a")]);
        let faults = |read: &[(u64, &str)]| {
            [false, true].map(|is_table| Expected::new(&written, is_table).faults(&records(read)).len())
        };
        assert_eq!(faults(&[(0, "a"), (1, "b"), (3, "a")]), [0, 0]);
        assert_eq!(faults(&[(1, "b"), (3, "a")]), [1, 0]);
        assert_eq!(faults(&[(0, "a"), (1, "b")]), [1, 1]);
        assert_eq!(faults(&[(0, "a"), (1, "b"), (2, "filler"), (3, "a")]), [1, 1]);
        assert_eq!(faults(&[(0, "a"), (1, "c"), (3, "a")]), [1, 1]);
        assert_eq!(faults(&[(0, "a"), (1, "b"), (1, "b"), (3, "a")]), [1, 1]);
    }

    #[test]
    fn an_offset_must_not_be_acknowledged_twice() {
        assert_eq!(reused(&records(&[(0, "a"), (1, "b"), (1, "c")])).len(), 1);
    }
}
