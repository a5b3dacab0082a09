//! The records of the jobs in the judge's terms. An id has all fields of a record, so a changed one counts as one that nobody wrote.

use std::collections::HashMap;

use super::jobs::Record;
use crate::drill::trial::Trial;
use crate::judge::{Outcome, Write};
use crate::log::LogRecord;

/// [`placed`] or [`content`].
pub(super) type Id = fn(&Record) -> String;

/// The id of a record that has to keep its offset, whatever the table allows.
pub(super) fn placed(record: &Record) -> String {
    format!("{} at offset {}", content(record), record.offset)
}

/// The id of a record that may be written twice.
pub(super) fn content(Record { partition, timestamp, key, value, header, .. }: &Record) -> String {
    format!("{:?}", (header, key, value, timestamp, partition))
}

/// No tombstone expires during a drill. So the judge takes them for values, which readers must get.
pub(super) fn add_written(trial: &mut Trial, written: &[Record], id: Id) {
    let write = |record: &Record| Write {
        id: id(record),
        key: record.key.clone().unwrap_or_default(),
        partition: record.partition,
        offset: Some(record.offset),
        sent: trial.clock.at(record.timestamp.unsigned_abs() * 1_000_000),
        outcome: Outcome::Acknowledged(trial.clock.at(record.at)),
        ..Write::default()
    };
    let writes = written.iter().map(write).collect();
    trial.add_writes("java", writes);
}

pub(super) fn add_read(trial: &mut Trial, name: &str, read: &[Record], id: Id) {
    let record = |of: &Record| LogRecord { partition: of.partition, offset: of.offset, value: id(of) };
    trial.add_log(name, read.iter().map(record));
}

/// The offsets that were acknowledged for two records. The judge sees only those that somebody reads.
pub(super) fn reused(written: &[Record]) -> Vec<String> {
    let mut known = HashMap::new();
    written.iter().filter_map(|of| known.insert((of.partition, of.offset), of)).map(placed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::trial::EXACT;
    use crate::judge::promises::Mode;

    fn records(keys: &[(u64, &str)]) -> Vec<Record> {
        keys.iter()
            .map(|&(offset, key)| Record { offset, key: Some(key.into()), ..Record::default() })
            .collect()
    }

    #[test]
    fn only_compaction_may_change_what_a_reader_gets() {
        let passes = |read: &[(u64, &str)]| {
            [false, true].map(|is_table| {
                let mut trial = Trial::new(Mode::Asynchronous);
                trial.topic.is_table = is_table;
                add_written(&mut trial, &records(&[(0, "a"), (1, "b"), (3, "a")]), placed);
                add_read(&mut trial, "log", &records(read), placed);
                trial.judge(EXACT).faults.is_empty()
            })
        };
        assert_eq!(passes(&[(0, "a"), (1, "b"), (3, "a")]), [true, true]);
        assert_eq!(passes(&[(1, "b"), (3, "a")]), [false, true]);
        for wrong in [
            &[(0, "a"), (1, "b")][..],
            &[(0, "a"), (1, "b"), (2, "filler"), (3, "a")],
            &[(0, "a"), (1, "c"), (3, "a")],
            &[(0, "a"), (2, "b"), (3, "a")],
            &[(0, "a"), (3, "a"), (1, "b")],
            &[(0, "a"), (1, "b"), (1, "b"), (3, "a")],
        ] {
            assert_eq!(passes(wrong), [false, false], "{wrong:?}");
        }
    }

    #[test]
    fn an_offset_must_not_be_acknowledged_twice() {
        assert_eq!(reused(&records(&[(0, "a"), (1, "b"), (1, "c")])).len(), 1);
    }
}
