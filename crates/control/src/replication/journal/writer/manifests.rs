//! The rounds of an asynchronous journal. No producer waits, so each has one pass, and manifests say which commits that has torn.

use super::{
    super::{PATIENCE, shared::Round},
    Writer, is_gone,
};
use crate::{
    clock::Clock,
    kafka::Log,
    replication::link::{Fault, Link},
};
use pointsman_core::{
    limits::{JOURNAL_BACKLOG, JOURNAL_WITHHELD_MS},
    log::{Places, Stage, journal::Manifest},
};
use std::{collections::BTreeSet, mem::take, time::Duration};
use tokio::time::timeout;

impl Writer {
    pub(super) async fn round_by_manifests(&mut self) -> Result<(), Fault> {
        let link = self.link.clone();
        let (mut draft, was_used) =
            (self.next_draft().await?, link.journal.read(|journal| !journal.tails.is_empty()));
        let has_failed = link.journal.round.borrow().has_failed;
        draft.remove(|log, tail| is_gone(&link, log, tail) || is_exempt(&link, log));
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
        let unread = unread.map_err(|_| Fault::Lasting(format!("it is more than {PATIENCE:?} behind")))??;
        // After the pass, so that no marker is newer than the list.
        let (new, commits) = link.commits_after(self.commits);
        self.unread = unread
            .iter()
            .map(|log| (log.clone(), self.unread.get(log).copied().unwrap_or(link.now())))
            .collect();
        let silent = self.unread.iter().filter(|(_, since)| {
            link.now() >= **since + Duration::from_millis(JOURNAL_WITHHELD_MS.unsigned_abs())
        });
        let mut exempt = BTreeSet::from_iter(silent.map(|(log, _)| log).chain(&self.exempt).cloned());
        link.journal.read(|journal| {
            let all = new
                .iter()
                .map(|manifest| &**manifest)
                .chain(journal.withheld.iter().map(|commit| &commit.manifest));
            let unknown = BTreeSet::from_iter(all.flat_map(Manifest::parts).map(|(log, _)| log));
            for log in unknown.into_iter().filter(|log| !draft.tails().contains_key(log)) {
                link.note_transactional(&log.0);
                exempt.extend(is_exempt(&link, log).then(|| log.clone()));
            }
            draft.withhold(journal, &new, [&exempt, &unread], Clock::unix_ms().cast_signed());
        });
        link.journal.paid.send_modify(|paid| draft.settle_groups(take(paid)));

        self.seal(draft, false).await?;
        self.commits = commits;
        link.journal.end_round(Round { commits, exempt, has_failed: false });
        Ok(())
    }

    /// The offset at which a tail begins: the end of the copy, because the lane waits for the tail. `None`: it cannot begin now.
    pub(super) fn first_offset(&mut self, log: &Log, stable: i64) -> Option<i64> {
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
pub(super) fn copied(link: &Link, log: &Log) -> Option<i64> {
    let place = link.whole_place(log)?;
    Some(place.number(link.end_of_copy(log, link.partitions().get(log))?))
}

/// Whether a partition has no copy that a tail could continue, and will not have one in a moment.
pub(super) fn is_exempt(link: &Link, log: &Log) -> bool {
    let is_wanted = link.view().has_settings_copied(&log.0);
    let stage = link.log(log).places(link.target.id).map_or(Stage::Absent, Places::stage);
    let is_listed = link.source.cluster.topology.load().topics.contains_key(&log.0);
    let partitions = link.partitions();
    let has_stopped =
        partitions.get(log).is_some_and(|partition| matches!(partition.fault, Some(Fault::Lasting(_))));
    let is_replayed = partitions.get(log).is_some_and(|partition| partition.is_replayed);
    !is_wanted
        || has_stopped
        || !(is_replayed || stage == Stage::Following || (stage == Stage::Absent && is_listed))
}
