//! The end of a history: everything is back, and everybody reads on until there is nothing left.

use super::{
    proxy::{Kind, index},
    world::World,
};

/// Times that a member joins again, at most, until it has read everything.
const ROUNDS: usize = 200;

impl World {
    pub(super) fn finish(&mut self) -> Result<(), String> {
        (self.now, self.flaky) = (self.now + 1, false);
        for cluster in 0..self.clusters.len() {
            if !self.clusters[cluster].up {
                self.returns(cluster);
            }
            self.end_transactions(cluster, self.calm);
        }
        self.poll();
        if self.proxy.clusters.live().count() < self.clusters.len() || !self.calm {
            self.switch(self.proxy.clusters.home, Kind::Planned);
        }
        let groups: Vec<usize> =
            (0..self.readers.len()).filter(|reader| self.readers[*reader].grouped).collect();
        groups.into_iter().try_for_each(|group| self.join(group, true))?;
        self.proxy.clusters.joining = None;
        (0..self.acked.len()).try_for_each(|partition| self.visit(partition))?;
        (0..self.readers.len()).try_for_each(|reader| self.read_all(reader))
    }

    fn read_all(&mut self, reader: usize) -> Result<(), String> {
        let grouped = self.readers[reader].grouped;
        if grouped {
            self.join(reader, true)?;
        }
        let mut rounds = 0;
        loop {
            while self.fetch(reader, 100)? {}
            if !grouped {
                break;
            }
            if !self.commit(reader) {
                return Err(format!(
                    "{} cannot commit {}",
                    self.readers[reader].name, self.readers[reader].at
                ));
            }
            if !self.readers[reader].called {
                break;
            }
            self.join(reader, false)?;
            rounds += 1;
            if rounds > ROUNDS {
                return Err(format!(
                    "{} joins again and again at {}",
                    self.readers[reader].name, self.readers[reader].at
                ));
            }
        }
        self.check_owed(reader)?;
        if grouped {
            self.join(reader, false)?;
            if self.fetch(reader, 100)? {
                return Err(format!(
                    "{} has read and committed everything, and reads on",
                    self.readers[reader].name
                ));
            }
        }
        Ok(())
    }

    fn check_owed(&self, reader: usize) -> Result<(), String> {
        let own = &self.readers[reader];
        let has = |serial: &u32| {
            if own.grouped {
                own.done.contains(serial) || own.tried.contains(serial)
            } else {
                own.seen.contains(serial)
            }
        };
        let missing =
            self.acked[own.partition].iter().filter(|serial| !has(serial) && !own.excused.contains(serial));
        let missing: Vec<_> = missing
            .filter(|s| self.is_there(**s, own.partition) && !self.passable.contains(*s))
            .map(|s| (*s, self.places[*s as usize]))
            .collect();
        if missing.is_empty() {
            return Ok(());
        }
        let live: Vec<usize> = self.proxy.clusters.live().map(index).collect();
        Err(format!(
            "{} never got {} records, the first of them {:?} (live: {live:?})",
            own.name,
            missing.len(),
            missing[0]
        ))
    }
}
