//! Takes open transactions to the target of a planned switch, during its fence (`docs/decisions/0052-replay.md`).
//!
//! The source keeps them until the target is active, so any failure only cancels the switch.

mod source;
mod target;

pub(super) use source::shows_whole_transactions;
pub(super) use target::{Transactions, init, pass_hidden, send};

use super::{
    aborts,
    journal::pending,
    link::{Change, Event, Fault, Link, Owner, Producers, RETRY, Request},
    listing,
};
use crate::kafka::{Brokers, Cause};
use pointsman_core::{
    Now, TopicPartition,
    limits::REPLAY_BYTES,
    log::{OPEN, Places, Replay, ReplayedTails, Stage},
};
use source::{Found, Tail};
use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::{OwnedMutexGuard, oneshot},
    time::{sleep, timeout},
};

/// A replay that has its partitions for itself. Unless it is accepted, the target's transactions are aborted when this is dropped.
pub(crate) struct Replayed {
    link: Arc<Link>,
    replay: Replay,
    is_accepted: bool,
    _ids: OwnedMutexGuard<()>,
}

/// `None`: no transaction can be replayed. The error is why the switch has to be cancelled.
pub(super) async fn run(
    link: &Arc<Link>,
    producers: &Producers,
    patience: Duration,
) -> Result<Option<Replayed>, String> {
    let open = producers.commits.holders.resumable(producers.ids, link.now());
    if open.is_empty() {
        return Ok(None);
    }
    let (mut brokers, mut why) = (Brokers::new(&link.source), Fault::from(Cause::NoAnswer));
    let end = link.now() + patience;
    let work = async {
        let found = loop {
            match Box::pin(source::find(link, &mut brokers, &open)).await {
                Err(fault) if fault.is_transient() => why = fault,
                outcome => break outcome?,
            }
            sleep(RETRY).await;
        };
        if found.transactions.is_empty() {
            return Ok(None);
        }
        why = Fault::transient("the target was too slow; raise failover.catch_up");
        let has_records = found.tails.iter().any(|tail| tail.unstable.open().next().is_some());
        match Box::pin(replay(link, &mut brokers, found, (producers.term, end))).await {
            Err(why) if why.is_lasting() && !has_records => {
                tracing::warn!("the switch aborts open transactions without records: {why}");
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    };
    let outcome = timeout(patience, work).await.unwrap_or(Err(why));
    outcome.map_err(|why| format!("open transactions were not replayed: {why}"))
}

/// Asks the source about the commits whose answers were lost. Their producers would be fenced when they resend them after the switch.
///
/// A coordinator that does not answer leaves them in doubt, and does not cancel the switch.
pub(super) async fn confirm_commits(link: &Link, Producers { commits, ids, .. }: &Producers) {
    let mut source = Brokers::new(&link.source);
    for open in commits.holders.in_doubt(*ids, link.now()) {
        match source::committed_epoch(&mut source, &open).await {
            Ok(Some(epoch)) => commits.confirm(&open, *ids, epoch, link.now()),
            outcome => tracing::debug!(transactional_id = ?open.name, ?outcome, "a commit stays in doubt"),
        }
    }
}

async fn replay(
    link: &Arc<Link>,
    source: &mut Brokers,
    mut found: Found,
    (term, end): (u32, Now),
) -> Result<Replayed, Fault> {
    let mut tails = ReplayedTails::new();
    for Tail { log: (topic, index), numbers, .. } in &found.tails {
        tails.entry(topic.clone()).or_default().insert(*index, numbers.clone());
    }
    let others_caught_up =
        || Box::pin(listing::caught_up(link.clone(), end.saturating_sub(link.now() + RETRY), &tails));
    // Nothing is written for a switch that another partition cancels.
    others_caught_up().await.map_err(Fault::transient)?;
    let replay = Replay {
        term,
        from: link.source.id,
        to: link.target.id,
        landmark: link.target.landmark(),
        tails: tails.clone(),
        undecided: ReplayedTails::new(),
        transactions: Vec::new(),
    };
    let ids = link.transactional_ids.clone().lock_owned().await;
    let mut replayed = Replayed { link: link.clone(), replay, is_accepted: false, _ids: ids };
    let mut target = Brokers::new(&link.target);
    let (registered, ()) =
        tokio::join!(target::register(link, &mut target, &found), replayed.take_partitions());
    replayed.replay.transactions = registered?;
    replayed.store(replayed.hiding_tails()).await?;
    let transactions = &replayed.replay.transactions;
    target::begin(link, &mut target, &found, transactions).await?;
    let cursors = found.tails.iter_mut().map(|tail| (&tail.log, &mut tail.cursor));
    let moved = Box::pin(target::pass_hidden(link, &mut target, cursors.collect())).await?;
    if !moved.is_empty() {
        replayed.store(moved).await?;
    }
    target::write(link, &found.tails, transactions).await?;
    let offsets = transactions
        .iter()
        .filter_map(|open| Some((open.clone(), found.offsets.get(&open.source.producer)?.clone())));
    Box::pin(pending::write(link.clone(), offsets.collect())).await?;
    others_caught_up().await.map_err(Fault::transient)?;
    tokio::try_join!(
        source::check_unchanged(source, &found),
        target::check_whole(&mut target, &found.tails)
    )?;
    tracing::info!(
        cluster = &*link.target.cluster.name,
        partitions = found.tails.len(),
        "{} open transactions are replayed",
        transactions.len()
    );
    Ok(replayed)
}

impl Replayed {
    /// Whether its copier still runs, and each tail still follows its copy.
    pub(crate) fn is_intact(&self) -> bool {
        let stage = |log: &TopicPartition| self.link.log(log).places(self.replay.to).map(Places::stage);
        !self.link.around.tasks.stop.is_cancelled()
            && (self.link.around.has_permit)()
            && self.tails().all(|(log, first)| stage(&log) == Some(Stage::Void(first)))
    }

    /// Returns what has to be stored with the activation of a cluster, if that is its target.
    pub(crate) fn accept(mut self, active: &str) -> Option<Replay> {
        self.is_accepted = self.is_intact() && *self.link.target.cluster.name == *active;
        self.is_accepted.then(|| self.replay.clone())
    }

    /// Each with its first number.
    fn tails(&self) -> impl Iterator<Item = (TopicPartition, i64)> + use<> {
        let all = self.replay.tails.iter().flat_map(|(topic, tails)| {
            tails.iter().map(|(index, numbers)| ((topic.clone(), *index), numbers.start))
        });
        Vec::from_iter(all).into_iter()
    }

    /// A lane would go on if a transaction timed out.
    async fn take_partitions(&self) {
        loop {
            let mut has_all = true;
            for (log, _) in self.tails() {
                self.link.send(&log, Event::ReplayBegan);
                has_all &= self.link.partitions().get(&log).is_none_or(|known| known.owner == Owner::Replay);
            }
            if has_all {
                return;
            }
            self.link.urgent_checks.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY / 5).await;
        }
    }

    fn hiding_tails(&self) -> Vec<Change> {
        let Replay { from, to, .. } = self.replay;
        Vec::from_iter(self.tails().filter_map(|(log, first)| {
            let before = self.link.log(&log);
            let places = before.places(to).filter(|places| places.stage() == Stage::Following)?.clone();
            let places = places.with_void_tail(first);
            Some(Change {
                log,
                clusters: [from, to],
                before,
                kept: 0..OPEN,
                after: Some(places),
                repeat: None,
            })
        }))
    }

    /// From here on, whoever finds the target as a standby aborts its transactions and hides its tails.
    async fn store(&self, changes: Vec<Change>) -> Result<(), Fault> {
        if !serde_json::to_vec(&self.replay).is_ok_and(|text| text.len() <= REPLAY_BYTES) {
            return Err(Fault::lasting(format!(
                "the list of their partitions exceeds {} KiB",
                REPLAY_BYTES >> 10
            )));
        }
        match store(&self.link, &self.replay, changes).await && self.is_intact() {
            true => Ok(()),
            false => Err(Fault::transient("their logs have changed meanwhile")),
        }
    }
}

/// Stores a replay as begun. Returns whether each log has its changed place then.
pub(super) async fn store(link: &Link, replay: &Replay, changes: Vec<Change>) -> bool {
    let shift = |places: Option<&Places>| places.and_then(Places::shift);
    let wanted =
        Vec::from_iter(changes.iter().map(|change| (change.log.clone(), shift(change.after.as_ref()))));
    let (reply, stored) = oneshot::channel();
    (link.around.ask)(Request::Replay(replay.clone(), changes, reply));
    stored.await.is_ok()
        && wanted.iter().all(|(log, wanted)| shift(link.log(log).places(replay.to)) == *wanted)
}

impl Drop for Replayed {
    fn drop(&mut self) {
        for (log, _) in self.tails() {
            self.link.send(&log, Event::ReplayEnded { is_accepted: self.is_accepted });
        }
        if !self.is_accepted {
            aborts::undo(&self.link, &self.replay);
        }
    }
}

impl fmt::Debug for Replayed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replay.fmt(formatter)
    }
}
