//! A reader that starts at the beginning of the log, at any moment, and reads as far as it gets.

use super::{
    Without,
    proxy::{index, number, topic},
    world::World,
};
use pointsman_core::{
    Now,
    log::{Blocked, Outage, Position},
};
use std::collections::BTreeSet;

impl World {
    /// It must leave nothing behind that moves for others. Of a table it gets the records in order, and all of them if all clusters are live.
    pub(super) fn visit(&self, partition: usize) -> Result<(), String> {
        let (proxy, log) = (&self.proxy, &self.proxy.logs[partition]);
        let start = |cluster| self.clusters[index(cluster)].partitions[partition].start;
        // It connects as soon after the loss as a running reader would.
        let (outage, since) = (Outage::new(Now::ZERO, Now::ZERO, BTreeSet::new()), Now::from_secs(1));
        let (mut at, mut read, is_table) = (log.earliest(start), Vec::new(), proxy.is_table);
        for _ in log.spans() {
            let reading = log.read(Position::main(at), &proxy.clusters, start);
            for record in reading.passed {
                let (depth, is_passed) =
                    (log.depth(record, start), proxy.passed.has(&topic(), number(partition), record));
                if proxy.without != Without::Starters
                    && !outage.lets_pass(Blocked { depth, since, was_here: false, is_table, is_passed })
                {
                    return Ok(());
                }
                if is_table || !is_passed {
                    return Err(format!("a new reader passes over {record:?} of {log}"));
                }
            }
            let Some(section) = reading.section else { return Ok(()) };
            let stored = &self.clusters[index(section.cluster())].partitions[partition];
            let records = section.rest(section.offset).map_while(|offset| stored.at(offset));
            read.extend(records.filter(|written| !written.marker).map(|written| written.serial));
            if is_table && !read.is_sorted() {
                return Err(format!("a new reader of the table {log} gets {read:?}"));
            }
            if section.is_open() {
                break;
            }
            at = section.end();
        }
        let is_whole = is_table && proxy.clusters.live().count() == self.clusters.len();
        let is_missing = |serial: &&u32| {
            is_whole && self.is_there(**serial, partition) && read.binary_search(serial).is_err()
        };
        let missing = self.acked[partition].iter().find(is_missing);
        missing.map_or(Ok(()), |serial| Err(format!("a new reader of the table {log} lacks record {serial}")))
    }
}
