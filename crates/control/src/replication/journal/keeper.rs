//! Starts the tasks of a journal, and decides what follows if it cannot be written.

use super::{
    IDLE, PATIENCE, index,
    shared::Round,
    topic::{INDEX, Partition},
    writer::{self, may_write},
};
use crate::{
    kafka::{Brokers, Cause},
    replication::link::{Fault, Link, RETRY, RETRY_STOPPED, Vote},
};
use pointsman_core::Now;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

pub(super) async fn run(link: Arc<Link>) {
    // An asynchronous chain without transactions gets no topic.
    while link.has_manifests && !link.has_transactions() {
        let _ = timeout(4 * IDLE, link.journal.due.notified()).await;
    }
    if link.has_journal() {
        link.around.tasks.spawn(index::follow(link.clone()));
    }
    let (mut pause, mut since) = (RETRY, None::<Now>);
    loop {
        let begun = link.now();
        let is_due = link.has_journal()
            || (link.view().copy.has_journal() && link.journal.is_possible() != Some(true));
        if !is_due || !may_write(&link) {
            (pause, since) = (if link.is_awaited() && is_due { RETRY } else { IDLE }, None);
        } else if let Err((fault, is_of_probe)) = attempt(&link).await {
            let is_first = link.journal.fault.borrow().is_none();
            let first = *since.insert(since.filter(|_| !is_first).unwrap_or(link.now()));
            let is_overdue = (is_of_probe || link.has_manifests) && link.now() >= first + PATIENCE;
            let is_lasting = fault.is_lasting() || is_overdue;
            report(&link, fault, is_lasting, is_of_probe);
            pause = match (is_first, is_lasting) {
                (true, _) => RETRY,
                (_, false) => IDLE.min(pause * 2),
                // The next attempt may write as much in vain.
                (_, true) => RETRY_STOPPED.min(pause * 2).max(link.now().saturating_sub(begun)),
            };
        }
        sleep(pause).await;
    }
}

/// The error says whether the standby can have no journal at all.
async fn attempt(link: &Arc<Link>) -> Result<(), (Fault, bool)> {
    Box::pin(probe(link)).await.map_err(|fault| (fault, true))?;
    link.journal.is_possible.send_replace(Some(true));
    link.journal.created.notify_one();
    if !link.has_journal() {
        link.journal.fault.send_replace(None);
        return Ok(());
    }
    Box::pin(writer::run(link)).await.map_err(|fault| (fault, false))
}

/// Uses each right that a journal needs.
async fn probe(link: &Arc<Link>) -> Result<(), Fault> {
    let [mut source, mut target] = [&link.source, &link.target].map(Brokers::new);
    for brokers in [&mut source, &mut target] {
        let (side, admin) = brokers.controller().await?;
        if !admin.lists_transactions() && !link.has_manifests {
            return Err(side.fault(Cause::Unfit(
                "does not offer DescribeTransactions and ListTransactions, which Kafka has since 3.0".into(),
            )));
        }
    }
    // A cluster creates its transaction log at the first question, and no failover should wait for that.
    let found = target.transaction_coordinator("pointsman").await;
    if !link.has_manifests && link.around.transactional.revision() > 0 {
        found?;
    }
    Partition::new(link, INDEX).prepare().await
}

fn report(link: &Link, fault: Fault, is_lasting: bool, is_of_probe: bool) {
    let why =
        format!("the journal in topic {} cannot be written: {}", link.around.journal_topic, fault.words());
    tracing::debug!("{why}");
    let was_reported = link.journal.error().is_some();
    link.journal.fault.send_replace(Some(why.clone()));
    if !is_lasting {
        return;
    } else if link.has_manifests {
        link.journal.end_round(Round { has_failed: true, ..Round::default() });
    } else if is_of_probe {
        link.journal.is_possible.send_replace(Some(false));
    } else {
        return link.vote(Vote::Behind(why));
    }
    if !was_reported && (link.has_manifests || !link.has_journal()) {
        tracing::warn!(
            cluster = &*link.target.cluster.name,
            "a failover now could show a part of a transaction: {why}"
        );
    }
}
