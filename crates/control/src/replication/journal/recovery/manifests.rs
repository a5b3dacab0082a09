//! An asynchronous journal has no notes. The manifests in memory say which open transactions it has whole.

use super::{records::is_current, transactions::Aborted};
use crate::replication::{Producers, link::Link};
use pointsman_core::log::{
    Rule,
    journal::{Journal, Transaction},
};

use std::collections::BTreeSet;

/// Describes the transactions that can go on as notes would, and drops what no failover may use.
pub(super) fn complete(link: &Link, journal: &mut Journal, producers: &Producers, aborted: &mut Aborted) {
    journal.tails.retain(|log, tail| is_current(link, log, tail));
    journal.transactions.clear();
    if journal.tails.is_empty() {
        journal.owed.clear();
    }
    let (mut lost, _) = link.commits_after(0);
    lost.retain(|commit| !journal.has_commit(commit));
    let inputs = BTreeSet::from_iter(lost.iter().flat_map(|commit| commit.inputs()));
    for open in producers.commits.holders.resumable(producers.ids, link.now()) {
        let (producer, manifest) = (open.alias.producer, open.manifest);
        // Its offsets would pass over the input of a lost commit.
        let follows_loss = lost.iter().any(|commit| commit.committer == Some(producer.0))
            || manifest.inputs().any(|input| inputs.contains(&input));
        if (follows_loss || !journal.has_all_of(producer, &manifest)) && Rule::Continuation.holds() {
            aborted.push((open.name, "the standby may lack records of its producer".into()));
            continue;
        }
        let known = Transaction {
            timeout_ms: producers.commits.timeout(&open.name),
            name: Some(open.name),
            producer,
            client: (open.client.id, open.client.epoch),
            partitions: manifest.partitions.into_keys().collect(),
            offsets: manifest.offsets,
            ..Transaction::default()
        };
        journal.transactions.insert(producer.0, known);
    }
    journal.abort_withheld();
}
