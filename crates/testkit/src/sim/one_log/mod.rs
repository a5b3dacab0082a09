//! One log per partition through random histories, in a simulator.
//!
//! Clusters die, come back, lose records and are too slow; producers write in transactions and without; topics are made anew on one
//! cluster; Pointsman restarts, with its state, an old one or none; consumers are slow, commit late, never or in transactions, and join again. The
//! rules are Pointsman's own (`pointsman_core::log`), and so is the text in which it stores them.
//!
//! Judged by the records themselves: a number stands for one record for ever; every consumer gets each acknowledged record that a cluster
//! still has or has again; a group that has committed a record never gets it again; in histories without failovers records come in the
//! order in which they were acknowledged. In one history of five the topic is compacted: then no reader gets an older record after a newer
//! one, and running readers are not owed those of a lost cluster.
//! `ONE_LOG_SEED=n` replays one seed and prints its events; `ONE_LOG_SEEDS=n` runs more of them.

mod clients;
mod cluster;
mod proxy;
mod reader;
mod restart;
mod rule;
#[cfg(test)]
mod tests;
mod verdict;
mod visitor;
mod world;

pub use rule::Without;

use world::World;

/// What a history was made of.
#[derive(Debug, Clone, Copy, Default)]
pub struct Summary {
    /// Records that consumers got.
    pub read: usize,
    /// Those that a group got again because it had not committed them.
    pub again: usize,
    /// Those that a consumer without a group got again.
    pub again_alone: usize,
    /// Switches, planned or not.
    pub switches: usize,
    /// Members that were told a position on a siding.
    pub sidings: usize,
    /// Commits in transactions.
    pub transactions: usize,
}

impl std::ops::AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        self.read += other.read;
        self.again += other.again;
        self.again_alone += other.again_alone;
        self.switches += other.switches;
        self.sidings += other.sidings;
        self.transactions += other.transactions;
    }
}

/// Runs the history of one seed; an error says what did not hold. The texts are its events, if they are asked for.
pub fn run(seed: u64, without: Without, trace: bool) -> (Result<Summary, String>, Vec<String>) {
    let mut world = World::new(seed, without, trace);
    let result = world.run();
    (result.map(|()| world.summary), world.trace)
}
