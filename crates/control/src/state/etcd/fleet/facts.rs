//! Facts on their way through etcd: each instance writes batches, and reads those of the others in the order of their revisions.

use super::{
    super::wire::{Found, delete, get_changed, put_leased},
    Journals,
};
use pointsman_core::{
    fleet::facts::Fact,
    limits::{ETCD_OPERATIONS, FLEET_BATCH, FLEET_BATCHES},
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a batch stays in etcd. Every instance with a lease has read it long before.
const KEPT: Duration = Duration::from_secs(10);
/// Least time between two batches that nothing waits for.
const INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Facts {
    /// What the keys of all batches begin with, and those of this instance.
    all: String,
    own: String,
    /// The batch that etcd has not confirmed yet.
    unconfirmed: Option<String>,
    number: u64,
    /// The batches in etcd, oldest first, and how many of them the last request deletes.
    kept: VecDeque<(u64, Instant)>,
    expired: usize,
    /// The revision of the last batch that was read.
    revision: u64,
    received: Vec<(Arc<str>, Fact)>,
}

impl Facts {
    pub(super) fn new(prefix: &str, name: &str) -> Self {
        let all = format!("{prefix}/fleet/facts/");
        let (unconfirmed, number, kept, expired, revision, received) = Default::default();
        Self { own: format!("{all}{name}/"), all, unconfirmed, number, kept, expired, revision, received }
    }

    /// The operations that write the next batch and delete old ones, and whether that leaves no due fact behind.
    pub(super) fn writes(&mut self, journals: &Journals, lease: &str, is_urgent: bool) -> (Vec<Value>, bool) {
        let mut is_complete = !journals.values().any(|journal| journal.has_due());
        let is_time = is_urgent || self.kept.back().is_none_or(|(_, at)| at.elapsed() >= INTERVAL);
        if !is_complete && is_time && self.unconfirmed.is_none() {
            let mut room = FLEET_BATCH;
            let batch: BTreeMap<_, _> =
                journals.iter().map(|(chain, journal)| (chain, journal.take(&mut room))).collect();
            (self.unconfirmed, is_complete) = (serde_json::to_string(&batch).ok(), room > 0);
        }
        let key = |number: u64| format!("{}{number}", self.own);
        let expired = self.kept.iter().take_while(|(_, at)| at.elapsed() >= KEPT).take(ETCD_OPERATIONS / 2);
        let mut operations: Vec<Value> = expired.map(|(number, _)| delete(&key(*number))).collect();
        self.expired = operations.len();
        operations.extend(self.unconfirmed.iter().map(|batch| put_leased(&key(self.number), batch, lease)));
        (operations, is_complete)
    }

    /// etcd has carried those operations out.
    pub(super) fn written(&mut self) {
        self.kept.drain(..std::mem::take(&mut self.expired));
        if self.unconfirmed.take().is_some() {
            self.kept.push_back((self.number, Instant::now()));
            self.number += 1;
        }
    }

    /// The operation that reads new batches.
    pub(super) fn read(&self) -> Value {
        get_changed(&self.all, self.revision + 1, FLEET_BATCHES)
    }

    /// Takes its result in. Returns whether that was everything.
    pub(super) fn receive(&mut self, found: &Found) -> bool {
        for entry in &found.kvs {
            self.revision = entry.mod_revision.parse().unwrap_or(self.revision);
            if entry.key().is_ok_and(|key| !key.starts_with(&self.own)) {
                self.received.extend(parse(&entry.value().unwrap_or_default()));
            }
        }
        found.kvs.len() < FLEET_BATCHES
    }

    pub(super) fn take(&mut self) -> Vec<(Arc<str>, Fact)> {
        std::mem::take(&mut self.received)
    }

    /// Reads all batches again if etcd is at an earlier revision than before, as after a restore.
    pub(super) fn check_revision(&mut self, revision: &str) {
        if revision.parse().is_ok_and(|revision: u64| revision < self.revision) {
            self.revision = 0;
        }
    }
}

/// The facts of a batch that this version knows.
fn parse(text: &str) -> impl Iterator<Item = (Arc<str>, Fact)> + use<> {
    let batch: BTreeMap<Arc<str>, Vec<Value>> = serde_json::from_str(text).unwrap_or_default();
    batch.into_iter().flat_map(|(chain, facts)| {
        facts.into_iter().filter_map(move |fact| Some((chain.clone(), serde_json::from_value(fact).ok()?)))
    })
}

#[cfg(test)]
mod tests {
    use super::{Fact, parse};

    #[test]
    fn unknown_facts_and_damaged_batches_are_skipped() {
        let batch = r#"{"main":[{"of_a_later_version":1},{"in_doubt":7},{"in_doubt":"x"}]}"#;
        assert_eq!(parse(batch).collect::<Vec<_>>(), [("main".into(), Fact::InDoubt(7))]);
        assert!((0..batch.len()).all(|end| parse(&batch[..end]).next().is_none()));
    }
}
