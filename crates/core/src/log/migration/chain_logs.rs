//! Migrated topics on chains with `positions: one_log`: the rules of `docs/decisions/0032-migration-with-one-log.md`.
//!
//! All that a chain's logs need is derived from the placements and changes no number. So the two need not be stored together.

use super::{Committed, Extent, Placements};
use crate::log::{ClusterId, Log, Logs, MigratedTopics, Position};
use std::sync::Arc;

/// No migration begins a span above this number: half of what is below the numbers of sidings.
const HIGHEST: i64 = 1 << 51;

impl Placements {
    /// Gives the topics of the chain that `holder` stands for a log there, and seals those that have left it. `home` is its active cluster.
    /// A chain without a standby needs no logs.
    pub fn prepare_logs(
        &self,
        holder: ClusterId,
        (home, has_standby): (ClusterId, bool),
        logs: &mut Logs,
        migrated: &mut MigratedTopics,
    ) {
        for (topic, placement) in self.topics.iter().filter(|(_, of)| of.holders.contains_key(&holder)) {
            if !has_standby && logs.get(topic, 0).is_none() {
                continue;
            }
            let has_left = placement.on != holder;
            migrated.all.insert(topic.clone());
            migrated.sealed.extend(has_left.then(|| topic.clone()));
            let prepared = |index: i32| {
                let outer = self.logs.get(topic, index);
                let inner = logs.get(topic, index).cloned().or_else(|| outer.map(|_| Log::new(home)))?;
                let end = outer.and_then(|outer| outer.end_on(holder)).filter(|_| has_left);
                Some(inner.closed_before(end.unwrap_or(0)))
            };
            let all: Arc<[Log]> = (0..).map_while(prepared).collect();
            if (0..).zip(all.iter()).any(|(index, log)| logs.get(topic, index) != Some(log)) {
                logs.set(topic.clone(), all);
            }
        }
    }

    /// After [`Placements::migrate`]: moves the new spans behind the gap at the end of the `source` logs. A group can have a position there.
    ///
    /// # Errors
    /// The numbers would run out. The text says so.
    pub fn leave_room(&mut self, topic: &Arc<str>, from: &Extent, source: &Logs) -> Result<(), String> {
        let mut all = Vec::new();
        for (index, offsets) in (0..).zip(&from.partitions) {
            let gap = source.get(topic, index).map_or(0, |inner| (inner.open().first - offsets.end).max(0));
            let log = self.logs.get(topic, index).and_then(|log| log.behind_copy(log.open().real, gap));
            let log = log.filter(|log| log.open().first < HIGHEST);
            all.push(log.ok_or_else(|| format!("the offsets of partition {index} are too high"))?);
        }
        self.logs.set(topic.clone(), all.into());
        Ok(())
    }

    /// Like [`Placement::committed`](super::Placement::committed), for the answer of a chain whose log begins at `start`.
    pub fn committed_on_log<'a>(
        &self,
        (topic, partition): (&str, i32),
        chain: ClusterId,
        (offset, start): (i64, i64),
        metadata: &'a str,
    ) -> Option<Committed<'a>> {
        let placement = self.topics.get(topic)?;
        let stamped = placement.committed(chain, -1, metadata);
        let commit = stamped.unwrap_or(Committed { moves: 0, number: 0, metadata });
        let log = match self.logs.get(topic, partition) {
            _ if offset < 0 => return stamped,
            Some(log) => log,
            None if chain == placement.on => return Some(Committed { number: offset, ..commit }),
            None => return stamped,
        };
        let inner = Position::from_client(offset);
        // A commit without a stamp is older than the first migration, or a chain has supplied it for a lost cluster.
        let first = log.spans().first().filter(|span| span.cluster == chain);
        let unstamped = first.map_or(0, |span| span.number(inner.number));
        let reached = stamped.map_or(unstamped, |commit| Position::from_client(commit.number).number);
        Some(Committed { number: log.resumed(chain, (inner, start), reached).to_client(), ..commit })
    }
}

#[cfg(test)]
mod tests;
