//! Further checks of offsets. They are stricter than the table of promises, and no event excuses what they find.

use std::collections::{HashMap, HashSet};

use super::{Mode, Trial};
use crate::judge::{Read, Reader};

impl Trial {
    /// For each client the first offset at which the last reader, a whole log, lacks the record that the client was told.
    pub(in crate::drill) fn displaced(&self) -> Vec<String> {
        let Some((log, readers)) = self.topic.readers.split_last() else { return Vec::new() };
        let held: HashSet<_> = log.reads.iter().map(place).collect();
        let mut faults = Vec::new();
        for writer in &self.topic.writers {
            let mut told =
                writer.writes.iter().filter_map(|write| Some((write.partition, write.offset?, &*write.id)));
            let first = told.find(|told| !held.contains(told));
            faults.extend(first.map(|told| format!("{}: the log lacks {told:?}", writer.name)));
        }
        for reader in readers {
            let first = reader.reads.iter().map(place).find(|told| !held.contains(told));
            faults.extend(first.map(|told| format!("{}: the log lacks {told:?}", reader.name)));
        }
        faults
    }

    /// For each reader the first record that it got again behind a known commit. With replication also the first new offset below a former one.
    pub(super) fn steps_back(&self) -> Vec<String> {
        let ascends = matches!(self.mode, Mode::Synchronous | Mode::Asynchronous);
        self.topic.readers.iter().filter_map(|reader| step_back(reader, ascends)).collect()
    }
}

fn step_back(reader: &Reader, ascends: bool) -> Option<String> {
    let (mut seen, mut newest) = (HashSet::new(), HashMap::new());
    reader.reads.iter().find_map(|read| {
        let (name, mut commits) = (&reader.name, reader.commits.iter().flatten());
        if seen.insert((read.partition, read.offset)) {
            let before =
                newest.insert(read.partition, read.offset).filter(|at| ascends && *at > read.offset)?;
            return Some(format!("{name}: got {:?} after offset {before}", place(read)));
        }
        let (.., commit) = commits.find(|(at, partition, commit)| {
            *at < read.at && *partition == read.partition && read.offset < *commit
        })?;
        Some(format!("{name}: went behind its commit {commit}, to {:?}", place(read)))
    })
}

fn place(read: &Read) -> (u32, u64, &str) {
    (read.partition, read.offset, &read.id)
}
