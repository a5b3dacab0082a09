//! What consumers do, and what must hold for each record that they get.

use super::{
    Without,
    cluster::{Kept, Written},
    proxy::{index, number, topic},
    reader::{Checkpoint, Reader, Reset},
    world::World,
};
use crate::rng::Rng;
use pointsman_core::log::{ClusterId, Entry, Position, Section};
use std::{collections::HashSet, mem::take};

impl World {
    /// A consumer takes up to so many records; returns whether it got on.
    pub(super) fn fetch(&mut self, reader: usize, records: usize) -> Result<bool, String> {
        if self.readers[reader].grouped && !self.readers[reader].joined {
            self.join(reader, false)?;
        }
        let (begin, partition) = (self.readers[reader].at, self.readers[reader].partition);
        if self.readers[reader].grouped && !self.readers[reader].joined {
            return Ok(false);
        }
        let mut left = records;
        while left > 0 {
            let at = Position::from_client(self.readers[reader].at);
            let start = |cluster| self.clusters[index(cluster)].partitions[partition].start;
            let reading = self.proxy.logs[partition].read(at, &self.proxy.clusters, start);
            self.proxy.passed.add(&topic(), number(partition), &reading);
            let Some(section) = reading.section else {
                // It waits at the end of a siding: it is asked to commit and to join again.
                self.readers[reader].called |= at.siding;
                break;
            };
            if !self.clusters[index(section.cluster())].up {
                break;
            }
            let got = self.take(reader, &section, left)?;
            if got == 0 {
                self.check_lag(reader, at)?;
                break;
            }
            left -= got;
        }
        let reader = &self.readers[reader];
        let (name, at) = (reader.name.clone(), reader.at);
        self.say(|_| format!("{name} reads from {begin} to {at}"));
        Ok(at != begin)
    }

    /// Reads from one section; returns how many records and markers there were.
    fn take(&mut self, reader: usize, section: &Section, most: usize) -> Result<usize, String> {
        let partition = self.readers[reader].partition;
        let log = &self.clusters[index(section.cluster())].partitions[partition];
        let committed_only = self.readers[reader].exactly_once;
        let limit = if committed_only { log.stable() } else { log.end() };
        let from = section.offset.max(log.start);
        let found: Vec<(i64, Written)> = (from..limit)
            .take_while(|o| section.has(*o))
            .filter_map(|o| Some((o, log.at(o)?)))
            .take(most)
            .collect();
        // A consumer leaves out the records of an aborted transaction from its first offset on.
        let aborted = log.aborted.iter().map(|(transaction, first)| (*transaction, section.number(*first)));
        let aborted: Vec<(u32, i64)> = aborted.filter(|_| committed_only).collect();
        for (offset, written) in &found {
            let number = section.number(*offset);
            let left_out =
                aborted.iter().any(|(t, first)| Some(*t) == written.transaction && *first <= number);
            self.deliver(reader, *written, number, left_out || written.marker)?;
        }
        Ok(found.len())
    }

    fn deliver(
        &mut self,
        reader: usize,
        written: Written,
        number: i64,
        left_out: bool,
    ) -> Result<(), String> {
        let (serial, partition) = (written.serial, self.readers[reader].partition);
        // A cluster that has lost records ends their transactions before anybody can ask it for its end.
        let meant =
            if written.marker { serial } else { *self.meanings[partition].entry(number).or_insert(serial) };
        if meant != serial {
            return Err(format!("number {number} stood for record {meant}, now for {serial}"));
        }
        let (name, at) = (&self.readers[reader].name, self.readers[reader].at);
        if number < at {
            return Err(format!("{name} at {at} was given {number}"));
        }
        self.readers[reader].at = number + 1;
        if left_out {
            return Ok(());
        }
        self.check_order(reader, serial)?;
        self.summary.read += 1;
        let reader = &mut self.readers[reader];
        if reader.grouped && reader.done.contains(&serial) && !reader.straggler {
            return Err(format!(
                "{} had committed record {serial}, and got it again at {number}",
                reader.name
            ));
        }
        let known = !reader.seen.insert(serial);
        if reader.grouped {
            reader.fresh.push(serial);
            self.summary.again += usize::from(known);
        } else {
            self.summary.again_alone += usize::from(known);
        }
        Ok(())
    }

    /// Without failovers records come in the order in which they were acknowledged, and none is left out.
    fn check_order(&mut self, reader: usize, serial: u32) -> Result<(), String> {
        let own = &mut self.readers[reader];
        let next = own.last.map_or(0, |last| last + 1);
        own.last = own.last.max(Some(serial));
        let own = &self.readers[reader];
        if self.proxy.is_table && serial < next {
            // A group may repeat what it has read, in order.
            let is_repeated = own.seen.contains(&serial);
            let newer = own.done.iter().find(|done| **done > serial).filter(|_| !is_repeated);
            if !own.grouped || newer.is_some() {
                return Err(format!("{} got record {serial} of a table after a newer one", own.name));
            }
        }
        if !self.calm || !self.acked[own.partition].contains(&serial) {
            return Ok(());
        }
        if serial < next {
            return Err(format!("{} got record {serial} after record {next}", own.name));
        }
        let there = |missed: &&u32| !own.excused.contains(*missed) && self.is_there(**missed, own.partition);
        if let Some(missed) = self.acked[own.partition].range(next..serial).find(there) {
            return Err(format!("{} got record {serial} before record {missed}", own.name));
        }
        Ok(())
    }

    /// Whether a record has not been deleted.
    pub(super) fn is_there(&self, serial: u32, partition: usize) -> bool {
        let (cluster, offset) = self.places[serial as usize];
        offset >= self.clusters[cluster].partitions[partition].start
    }

    /// Who has read everything is shown no lag.
    fn check_lag(&self, reader: usize, at: Position) -> Result<(), String> {
        let reader = &self.readers[reader];
        let latest = self.proxy.latest(reader.partition, &self.clusters);
        let whole = self.clusters.iter().all(|c| c.up && c.partitions[reader.partition].start == 0);
        let all_live = self.proxy.clusters.live().count() == self.clusters.len();
        if at.siding || reader.exactly_once || !whole || !all_live || latest <= at.number || !self.calm {
            return Ok(());
        }
        Err(format!("{} at {} has read everything, and the end is shown at {latest}", reader.name, at.number))
    }

    /// Commits what was read; returns whether the client was told so.
    pub(super) fn commit(&mut self, reader: usize) -> bool {
        let own = &self.readers[reader];
        let partition = own.partition;
        let Some(mut member) = own.member.filter(|_| own.grouped) else { return false };
        let home = index(member.home);
        let known = self.clusters[home].members.get(&reader) == Some(&own.epoch);
        let transaction = own.exactly_once;
        // A transaction is on the active cluster, whose coordinator does not know the members of another one.
        if !self.clusters[home].up || !known || transaction && member.home != self.proxy.clusters.home {
            return false;
        }
        let newest =
            self.proxy.reported.get(&reader).copied().filter(|_| self.proxy.without != Without::Fence);
        if newest.is_some_and(|newest| newest > member.generation) {
            return false;
        }
        if self.proxy.without == Without::Generations {
            member.generation = self.proxy.generation;
        }
        let at = Position::from_client(own.at);
        let Ok(commit) = self.proxy.logs[partition].commit(at, &member, &self.proxy.clusters) else {
            return false;
        };
        let mut entry = commit.home;
        if transaction && self.proxy.without == Without::Stamps {
            entry.stamp = None;
        }
        self.keep(reader, member.home, entry);
        self.readers[reader].has_committed = true;
        self.proxy.born.entry(reader).or_insert(member.began);
        self.summary.transactions += usize::from(transaction);
        if self.flaky {
            // Another cluster does not answer. A transaction is committed all the same; another client is told to retry.
            let fresh = self.readers[reader].fresh.clone();
            if !transaction {
                self.readers[reader].tried.extend(fresh);
                return false;
            }
            self.readers[reader].pending.extend(fresh);
        } else {
            self.readers[reader].pending.clear();
            let here = commit.home.stamp.map(|stamp| self.cluster_of(partition, stamp.at));
            for (cluster, entry) in commit.others {
                if self.proxy.without != Without::Everywhere || here == Some(cluster) {
                    self.keep(reader, cluster, entry);
                }
            }
            member.entered = commit.entered;
        }
        let reader = &mut self.readers[reader];
        reader.member = Some(member);
        reader.called |= commit.join_again;
        reader.base = reader.last;
        let speaks_of = |cluster: usize| {
            let cluster = ClusterId(u16::try_from(cluster).unwrap_or(0));
            let since =
                self.proxy.clusters.since(cluster).map(|s| s.max(self.proxy.logs[partition].anew(cluster)));
            since.is_some_and(|since| since <= member.generation)
        };
        for serial in take(&mut reader.fresh) {
            if !speaks_of(self.places[serial as usize].0) {
                // Its cluster is gone: the group may get it again, or not.
                reader.tried.insert(serial);
            } else if !reader.done.insert(serial) && transaction {
                self.fault = Some(format!("{} committed record {serial} in two transactions", reader.name));
            }
        }
        true
    }

    fn cluster_of(&self, partition: usize, at: Position) -> ClusterId {
        let spans = self.proxy.logs[partition].spans();
        spans.iter().rfind(|span| span.first <= at.number).unwrap_or(&spans[0]).cluster
    }

    fn keep(&mut self, reader: usize, cluster: ClusterId, entry: Entry) {
        self.clusters[index(cluster)].commits.insert(reader, Kept { entry, at: self.now });
        self.proxy.received.insert((reader, cluster), entry);
    }

    /// The partition gets a new owner, or the old one again: it asks for the group's offset.
    pub(super) fn join(&mut self, reader: usize, graceful: bool) -> Result<(), String> {
        if graceful {
            self.commit(reader);
        }
        let partition = self.readers[reader].partition;
        let home = self.home();
        if !self.clusters[home].up || !self.proxy.clusters.is_live(self.proxy.clusters.home) {
            return Ok(());
        }
        let Some(entries) = self.proxy.entries(reader, &self.clusters, self.flaky) else { return Ok(()) };
        let Reader { called, has_committed, .. } = self.readers[reader];
        let born = self.proxy.born.get(&reader).copied().filter(|_| self.proxy.without != Without::Memory);
        let born = born.filter(|_| called || has_committed);
        let reported = self.proxy.resume((reader, partition), &entries, born, &self.clusters);
        let (at, member) = match reported {
            Some((at, member, repairs)) => {
                // A group that never committed stays without a commit.
                for (cluster, entry) in repairs.into_iter().filter(|_| has_committed) {
                    self.keep(reader, cluster, entry);
                }
                (at, member)
            }
            None => {
                let at = self.begin(reader)?;
                (Position::main(at), self.proxy.member(0, at))
            }
        };
        self.summary.sidings += usize::from(at.siding);
        self.proxy.reported.insert(reader, self.proxy.generation);
        self.joins += 1;
        self.clusters[home].members.insert(reader, self.joins);
        let own = &mut self.readers[reader];
        (own.epoch, own.at, own.member) = (self.joins, at.to_client(), Some(member));
        (own.joined, own.called, own.straggler) = (true, false, false);
        own.fresh.clear();
        own.last = own.base;
        let name = own.name.clone();
        self.say(|_| format!("{name} joins and begins at {at:?}, {entries:?}"));
        Ok(())
    }

    /// A new group: what its reset policy says.
    fn begin(&mut self, reader: usize) -> Result<i64, String> {
        let Reader { partition, has_committed, called, .. } = self.readers[reader];
        if has_committed {
            return Err(format!("{} has committed, and is taken for a new group", self.readers[reader].name));
        }
        let start = |cluster| self.clusters[index(cluster)].partitions[partition].start;
        let latest = self.readers[reader].reset == Reset::Latest;
        let at = if latest {
            self.proxy.latest(partition, &self.clusters)
        } else {
            self.proxy.logs[partition].earliest(start)
        };
        // A group that was called by a switch is owed what came since it began.
        if !called || !self.proxy.born.contains_key(&reader) {
            self.excuse(reader, latest);
        }
        self.proxy.born.insert(reader, at);
        Ok(at)
    }

    /// What a group is not owed that begins now: everything, or what is on clusters that cannot be read.
    fn excuse(&mut self, reader: usize, everything: bool) {
        let partition = self.readers[reader].partition;
        let live: HashSet<usize> = self.proxy.clusters.live().map(index).collect();
        let excused = (0_u32..).zip(&self.places).filter(|(_, place)| everything || !live.contains(&place.0));
        let last = self.acked[partition].last().copied().filter(|_| everything);
        let own = &mut self.readers[reader];
        own.excused.extend(excused.map(|(serial, _)| serial));
        own.base = last;
    }

    pub(super) fn rejoin(&mut self, reader: usize, rng: &mut Rng) -> Result<(), String> {
        if !self.readers[reader].grouped {
            return Ok(());
        }
        let old = self.readers[reader].clone();
        let graceful = rng.chance(80);
        self.join(reader, graceful)?;
        if rng.chance(15) && self.readers[reader].epoch != old.epoch {
            // The old owner is still busy, and commits later.
            self.zombies.push((reader, old));
        }
        Ok(())
    }

    /// A member that has lost its partition commits what it has read.
    pub(super) fn zombie(&mut self) {
        let Some((reader, mut zombie)) = self.zombies.pop() else { return };
        std::mem::swap(&mut self.readers[reader], &mut zombie);
        let fresh = self.readers[reader].fresh.clone();
        let committed = self.commit(reader);
        std::mem::swap(&mut self.readers[reader], &mut zombie);
        if committed {
            self.readers[reader].tried.extend(fresh);
            self.readers[reader].has_committed = true;
            self.say(|w| format!("an old member of {} commits", w.readers[reader].name));
        }
    }

    pub(super) fn commit_or_save(&mut self, reader: usize, rng: &mut Rng) -> Result<(), String> {
        let own = &mut self.readers[reader];
        if own.grouped {
            if rng.chance(own.commits) && !self.commit(reader) && !self.flaky {
                return self.join(reader, false);
            }
        } else if rng.chance(50) {
            let (at, seen, excused, last) = (own.at, own.seen.clone(), own.excused.clone(), own.last);
            self.checkpoints.push(Checkpoint { reader, at, seen, excused, last });
        } else {
            // It begins again at a checkpoint, perhaps of days ago.
            let own_ones: Vec<&Checkpoint> = self.checkpoints.iter().filter(|c| c.reader == reader).collect();
            if let Some(saved) = own_ones.get(rng.below(own_ones.len())) {
                let Checkpoint { at, seen, excused, last, .. } = (*saved).clone();
                let own = &mut self.readers[reader];
                (own.at, own.seen, own.excused, own.last) = (at, seen, excused, last);
            }
        }
        Ok(())
    }

    /// An administrator sets the offset of an empty group to the earliest.
    pub(super) fn reset(&mut self, reader: usize) {
        let all = self.clusters.iter().all(|cluster| cluster.up);
        if self.flaky || !all || self.proxy.clusters.live().count() < self.clusters.len() {
            self.readers[reader].reset = Reset::Earliest;
            return;
        }
        let partition = self.readers[reader].partition;
        let start = |cluster| self.clusters[index(cluster)].partitions[partition].start;
        let at = self.proxy.logs[partition].earliest(start);
        let member = self.proxy.member(0, at);
        let Ok(commit) = self.proxy.logs[partition].commit(Position::main(at), &member, &self.proxy.clusters)
        else {
            return;
        };
        self.keep(reader, member.home, commit.home);
        commit.others.into_iter().for_each(|(cluster, entry)| self.keep(reader, cluster, entry));
        let own = &mut self.readers[reader];
        [&mut own.done, &mut own.tried, &mut own.excused, &mut own.seen].into_iter().for_each(HashSet::clear);
        (own.base, own.last, own.has_committed, own.joined, own.member) = (None, None, true, false, None);
        self.proxy.born.insert(reader, at);
        self.zombies.retain(|(zombie, _)| *zombie != reader);
        self.say(|w| format!("{} is reset to {at}", w.readers[reader].name));
    }

    /// Groups whose only offsets went with a topic are new ones.
    pub(super) fn forget_lost_groups(&mut self, readers: &[usize]) {
        for reader in readers {
            self.readers[*reader].forget_pending();
            let known = self.clusters.iter().any(|cluster| cluster.commits.contains_key(reader));
            if !known {
                self.readers[*reader].has_committed = false;
                self.proxy.born.remove(reader);
            }
        }
    }
}
