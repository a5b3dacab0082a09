//! Facts on their way through etcd: each instance writes batches, and reads those of the others in the order of their revisions.

use super::{
    super::wire::{Found, delete, get_changed, put_leased},
    batches::{Batch, Batches, Journals, KEPT},
};
use pointsman_core::{
    fleet::PeerId,
    limits::{ETCD_OPERATIONS, FLEET_BATCHES},
};
use serde_json::Value;
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// Least time between two batches that nothing waits for.
const INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Facts {
    /// What the keys of all batches begin with, and those of this instance.
    all: String,
    own: String,
    /// What stands before the number in the keys of a peer.
    process: String,
    pub(super) batches: Batches,
    /// The number of the batch that etcd has not confirmed yet.
    unconfirmed: Option<u64>,
    /// The batches in etcd, oldest first, and how many of them the last request deletes.
    kept: VecDeque<(u64, Instant)>,
    expired: usize,
    /// The revision of the last batch that was read.
    revision: u64,
    /// The revision of this process's first registration.
    registered: Option<u64>,
    received: Vec<Batch>,
}

impl Facts {
    pub(super) fn new(prefix: &str, name: &str, peer: Option<PeerId>) -> Self {
        let all = format!("{prefix}/fleet/facts/");
        let process = peer.map(|id| format!("{id}-")).unwrap_or_default();
        let (unconfirmed, batches, kept, expired, revision, received) = Default::default();
        Self {
            own: format!("{all}{name}/"),
            all,
            process,
            batches,
            unconfirmed,
            kept,
            expired,
            revision,
            registered: None,
            received,
        }
    }

    /// The operations that write the next batch and delete old ones, and whether that leaves no due fact behind.
    pub(super) fn writes(&mut self, journals: &Journals, lease: &str, is_urgent: bool) -> (Vec<Value>, bool) {
        let is_time = is_urgent || self.kept.back().is_none_or(|(_, at)| at.elapsed() >= INTERVAL);
        let (batch, is_complete) = self.batches.undelivered(journals, is_time);
        self.unconfirmed = batch.as_ref().map(|(number, _)| *number);
        let key = |number: u64| format!("{}{}{number}", self.own, self.process);
        let expired = self.kept.iter().take_while(|(_, at)| at.elapsed() >= KEPT).take(ETCD_OPERATIONS / 2);
        let mut operations: Vec<Value> = expired.map(|(number, _)| delete(&key(*number))).collect();
        self.expired = operations.len();
        operations.extend(batch.map(|(number, text)| put_leased(&key(number), &text, lease)));
        (operations, is_complete)
    }

    /// etcd has carried those operations out.
    pub(super) fn written(&mut self) {
        self.kept.drain(..std::mem::take(&mut self.expired));
        if let Some(number) = self.unconfirmed.take() {
            self.kept.push_back((number, Instant::now()));
            self.batches.mark_delivered(number + 1);
        }
    }

    /// The operation that reads new batches.
    pub(super) fn read(&self) -> Value {
        get_changed(&self.all, self.revision + 1, FLEET_BATCHES)
    }

    /// Takes its result in, and the revision of this instance's registration. Returns whether that was everything.
    ///
    /// Batches from before the start have gaps: those of a former process of this name, and of any whose lease has ended. A member whose
    /// leave is missing would come back on all instances. So their joins are skipped, and the others send their members again.
    pub(super) fn receive(&mut self, found: &Found, registration: u64) -> bool {
        let registered = *self.registered.get_or_insert(registration);
        for entry in &found.kvs {
            self.revision = entry.mod_revision.parse().unwrap_or(self.revision);
            if let Some(key) = entry.key().ok().filter(|key| !key.starts_with(&self.own)) {
                let mut batch = Batch::parse(origin(&key), &entry.value().unwrap_or_default());
                batch.facts.retain(|(_, fact)| self.revision > registered || !fact.adds_member());
                self.received.push(batch);
            }
        }
        found.kvs.len() < FLEET_BATCHES
    }

    pub(super) fn take(&mut self) -> Vec<Batch> {
        std::mem::take(&mut self.received)
    }

    /// Reads all batches again if etcd is at an earlier revision than before, as after a restore.
    pub(super) fn check_revision(&mut self, revision: &str) {
        if revision.parse().is_ok_and(|revision: u64| revision < self.revision) {
            (self.revision, self.registered) = (0, None);
        }
    }
}

fn origin(key: &str) -> Option<(PeerId, u64)> {
    let (process, number) = key.rsplit_once('/')?.1.split_once('-')?;
    Some((PeerId(u64::from_str_radix(process, 16).ok()?), number.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::{Engine, engine::general_purpose::STANDARD};
    use pointsman_core::fleet::facts::Fact;
    use serde_json::json;

    #[test]
    fn only_the_joins_from_before_the_first_registration_are_skipped() {
        let member = ("a".into(), "g".into(), "one".into());
        let sent = [Fact::Joined(member.clone(), 1, None), Fact::Left(member)];
        let mut facts = Facts::new("/p", "new", None);
        let mut read = |revision: u64, registration| {
            let entry = json!({
                "key": STANDARD.encode("/p/fleet/facts/other/0"),
                "value": STANDARD.encode(json!({ "main": sent }).to_string()),
                "mod_revision": revision.to_string(),
            });
            facts.receive(&serde_json::from_value(json!({ "kvs": [entry] })).unwrap(), registration);
            Vec::from_iter(facts.take().into_iter().flat_map(|batch| batch.facts).map(|(_, fact)| fact))
        };

        assert_eq!(read(9, 10), sent[1..]);
        assert_eq!(read(11, 10), sent);
        assert_eq!(read(12, 20), sent, "after a lost lease");
    }
}
