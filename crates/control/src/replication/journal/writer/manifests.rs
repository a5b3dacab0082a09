//! The rounds of an asynchronous journal. No producer waits, so each has one pass, and manifests say which commits that has torn.

use super::{
    super::{PATIENCE, shared::Round},
    Writer, is_gone,
};
use crate::{
    clock::Clock,
    replication::link::{Fault, Link},
};
use pointsman_core::{
    TopicPartition,
    limits::{JOURNAL_BACKLOG, JOURNAL_WITHHELD_MS},
    log::{Places, Stage, journal::Manifest},
};
use std::{collections::BTreeSet, mem::take, time::Duration};
use tokio::time::timeout;

/// For a partition that cannot be read, or that is rejoining.
const LONGEST_WAIT: Duration = Duration::from_millis(JOURNAL_WITHHELD_MS.unsigned_abs());

impl Writer {
    pub(super) async fn round_by_manifests(&mut self) -> Result<(), Fault> {
        let link = self.link.clone();
        let (mut draft, was_used) =
            (self.next_draft().await?, link.journal.read(|journal| !journal.tails.is_empty()));
        let has_failed = link.journal.round.borrow().has_failed;
        draft.remove(|log, tail| is_gone(&link, log, tail) || lacks_copy(&link, log));
        if was_used && draft.tails().is_empty() {
            draft.clear();
            draft.settle(i64::MAX);
            self.trim = None;
        }
        let before = draft.tails().len();
        self.begin_tails(&mut draft).await;
        if draft.tails().len() > before {
            // Nothing owes the offsets of the commits that have not waited for these tails.
            link.commits_due.notify_one();
        }
        self.trim(&mut draft);
        // After a failure no lane waits for it.
        let unread =
            timeout(if has_failed { Duration::MAX } else { PATIENCE }, Box::pin(self.pass(&mut draft))).await;
        let unread = unread.map_err(|_| Fault::lasting(format!("it is more than {PATIENCE:?} behind")))??;
        // After the pass, so that no marker is newer than the list.
        let (new, commits) = link.commits_after(self.commits);
        self.unread = unread
            .iter()
            .map(|log| (log.clone(), self.unread.get(log).copied().unwrap_or(link.now())))
            .collect();
        let silent = self.unread.iter().filter(|(_, since)| link.now() >= **since + LONGEST_WAIT);
        let mut exempt = BTreeSet::from_iter(silent.map(|(log, _)| log).chain(&self.exempt).cloned());
        link.journal.read(|journal| {
            let all = new
                .iter()
                .map(|manifest| &**manifest)
                .chain(journal.withheld.iter().map(|commit| &commit.manifest));
            let unknown = BTreeSet::from_iter(all.flat_map(Manifest::parts).map(|(log, _)| log));
            for log in unknown.into_iter().filter(|log| !draft.tails().contains_key(log)) {
                link.note_transactional(&log.0);
                exempt.extend(self.is_exempt(log).then(|| log.clone()));
            }
            draft.withhold(journal, &new, [&exempt, &unread], Clock::unix_ms().cast_signed());
        });
        link.journal.paid.send_modify(|paid| draft.settle_groups(take(paid)));

        self.seal(draft, false).await?;
        self.commits = commits;
        let rejoining = self.rejoining.keys().cloned().collect();
        link.journal.end_round(Round { commits, exempt, rejoining, has_failed: false });
        Ok(())
    }

    /// Takes the partitions without a tail, and returns whether all wait for one that is rejoining.
    ///
    /// The commits of a long outage have no manifests any more. They are whole if their tails begin in one seal.
    pub(super) fn note_rejoins(&mut self, logs: &[TopicPartition]) -> bool {
        let (link, known) = (&self.link, take(&mut self.rejoining));
        for log in logs {
            let awaits_lane =
                || known.contains_key(log) && !lacks_copy(link, log) && copied(link, log).is_none();
            if is_rejoining(link, log) || awaits_lane() {
                self.rejoining.insert(log.clone(), known.get(log).copied().unwrap_or(link.now()));
            }
        }
        self.rejoining.keys().any(|log| !self.is_overdue(log))
    }

    /// Whether no commit waits for a partition.
    pub(super) fn is_exempt(&self, log: &TopicPartition) -> bool {
        if is_rejoining(&self.link, log) { self.is_overdue(log) } else { lacks_copy(&self.link, log) }
    }

    fn is_overdue(&self, log: &TopicPartition) -> bool {
        self.rejoining.get(log).is_some_and(|since| self.link.now() >= *since + LONGEST_WAIT)
    }

    /// The offset at which a tail begins: the end of the copy, because the lane waits for the tail. `None`: it cannot begin now.
    pub(super) fn first_offset(&mut self, log: &TopicPartition, stable: i64) -> Option<i64> {
        let spans = self.link.log(log);
        let offset = stable.min(copied(&self.link, log)? - (spans.open().first - spans.open().real));
        let is_kept = self.link.source.cluster.ends.start(&log.0, log.1).is_none_or(|start| start <= offset);
        if is_kept && stable - offset <= JOURNAL_BACKLOG && spans.is_unbroken_from(offset) {
            return Some(offset);
        }
        self.exempt.insert(log.clone());
        None
    }
}

/// The number at which a copy ends, at least.
pub(super) fn copied(link: &Link, log: &TopicPartition) -> Option<i64> {
    let place = link.whole_place(log)?;
    Some(place.number(link.end_of_copy(log, link.partitions().get(log))?))
}

/// Whether a partition has no copy that a tail could continue, and will not have one in a moment.
fn lacks_copy(link: &Link, log: &TopicPartition) -> bool {
    match stage(link, log) {
        Some(Stage::Following) => false,
        Some(Stage::Absent) => !link.source.cluster.topology.load().topics.contains_key(&log.0),
        _ => true,
    }
}

fn is_rejoining(link: &Link, log: &TopicPartition) -> bool {
    matches!(stage(link, log), Some(Stage::Late(_) | Stage::Void(_) | Stage::Foreign(_)))
}

/// `None`: its copy is not wanted, or has stopped. A replay does not interrupt it.
fn stage(link: &Link, log: &TopicPartition) -> Option<Stage> {
    let is_wanted = link.view().has_settings_copied(&log.0);
    let stored = link.log(log).places(link.target.id).map_or(Stage::Absent, Places::stage);
    match link.partitions().get(log) {
        _ if !is_wanted => None,
        Some(partition) if partition.fault.as_ref().is_some_and(Fault::is_lasting) => None,
        Some(partition) if partition.is_replayed => Some(Stage::Following),
        _ => Some(stored),
    }
}
