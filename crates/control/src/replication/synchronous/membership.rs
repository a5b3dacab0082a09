//! When a standby comes into sync, and when answers have waited too long for it. The reconcile loop decides and stores both.

use super::{Standby, adoption, until};
use crate::{
    kafka::{Brokers, CallError, THROTTLED},
    replication::{
        link::{Fault, Overdue, Vote},
        partition::Partition,
    },
};
use pointsman_core::{
    TopicPartition,
    log::{
        Rule,
        copy::Fetched,
        synchronous::{Job, PartitionId, Wanted},
    },
    support::error::OFFSET_OUT_OF_RANGE,
};
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{sleep, timeout},
};

/// The pause between two attempts to join, at first and at most.
const RETRY: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(500)];
/// Time between two copies of all offsets. That also finds a partition without a copy that no client uses.
const REFRESH: Duration = Duration::from_secs(10);
/// A wait is checked so often within the timeout.
const CHECKS: u32 = 4;

/// What the active cluster answers when it is asked for records that somebody waits for.
#[derive(Clone, Copy)]
pub(super) enum Source {
    /// With the number of its last stable offset, or for a journal of its end.
    Stable(i64),
    /// It is alive, but the copier's quota is used up.
    Throttled,
    /// It is alive, and does not let the copier read.
    Refuses,
}

/// On the leader: brings the standby into sync whenever it is not.
pub(super) async fn join(standby: Standby) {
    let (link, mut pause) = (&standby.link, RETRY[0]);
    let (mut target, mut views) = (Brokers::new(&link.target), link.around.view.clone());
    loop {
        let is_in_sync = standby.present().in_sync.contains(&link.target.id);
        if is_in_sync {
            let has_left = views.wait_for(|view| {
                view.synchronous.as_ref().is_none_or(|of| !of.in_sync.contains(&link.target.id))
            });
            let has_stayed = timeout(REFRESH, has_left).await.is_err();
            if has_stayed && link.view().share.leads {
                standby.finishes(Job::Stable).await;
            }
        } else if link.view().share.leads
            && link.is_up()
            && let Err(why) = standby.enter(&mut target).await
        {
            // That wakes all idle partitions. So a large copy leaves it to its next trial, unless needs are left.
            if standby.size() == 0 || !standby.marks.wanted().is_empty() {
                standby.marks.forget(|_| true);
            }
            standby.vote(Vote::Behind(why));
        }
        sleep(pause * (1 + standby.size())).await;
        pause = (pause + pause / 4).min(RETRY[1]);
    }
}

/// Reports the standby when a need has not been met for the timeout, although the active cluster had its records all that time. Answers
/// also wait while the active cluster dies, and then the standby must stay in sync.
pub(super) async fn time_waits(standby: Standby) {
    let Standby { link, marks, .. } = &standby;
    // What was wanted at a first check, and how many have followed.
    let (mut waits, mut views) = (BTreeMap::<PartitionId, (Wanted, u32)>::new(), link.around.view.clone());
    let mut is_awaited = false;
    loop {
        // The marks of a standby that has left may be too high, and it can be back before the next check.
        let left = views.wait_for(|view| {
            let now =
                view.synchronous.as_ref().is_some_and(|present| present.awaited.contains(&link.target.id));
            std::mem::replace(&mut is_awaited, now) && !now
        });
        let Ok(has_left) =
            timeout(standby.timeout() / CHECKS, left).await.map_or(Ok(false), |left| left.map(|_| true))
        else {
            return;
        };
        marks.forget(by_topic(|of| has_left || !standby.is_current(of) || link.is_excepted(&of.0.0)));
        marks.forget_epochs(by_topic(|partition| !standby.is_current(partition)));
        waits.retain(|of, (wanted, _)| {
            is_awaited && marks.copied(of) < wanted.number && !link.is_excepted(&of.0.0)
        });
        let sources = standby
            .ask_sources(waits.iter().map(|(of, (wanted, _))| (of.0.clone(), wanted.number)).collect())
            .await;
        waits.retain(|of, (wanted, checks)| {
            *checks += 1;
            sources.get(&of.0).is_some_and(|source| match source {
                Source::Stable(stable) => marks.copied(of) < wanted.number.min(*stable).max(wanted.written),
                Source::Throttled | Source::Refuses => marks.copied(of) < wanted.number,
            })
        });
        if let Some((of, _)) = waits.iter().find(|(_, (_, checks))| *checks >= CHECKS) {
            let why = match sources[&of.0] {
                Source::Stable(stable) if marks.copied(of) >= stable => {
                    "an open transaction holds back the copy"
                }
                Source::Stable(_) => "the copy is too slow",
                Source::Throttled => THROTTLED,
                Source::Refuses => "the active cluster refuses the Fetch",
            };
            // Those that have waited for half the time show whether the whole standby is slow.
            let late = waits.iter().filter(|(_, (_, checks))| 2 * checks >= CHECKS);
            standby.complain_unless_rescued(match sources[&of.0] {
                Source::Throttled => Overdue::Standby(standby.reason(&of.0, why)),
                _ => Overdue::Topics(
                    late.rev().map(|((log, _), _)| (log.0.clone(), standby.reason(log, why))).collect(),
                ),
            });
        }
        for (of, wanted) in marks.wanted().into_iter().filter(|_| is_awaited) {
            waits.entry(of).or_insert((wanted, 0));
        }
    }
}

/// Asks a question about a topic only once for adjacent partitions.
fn by_topic(question: impl Fn(&PartitionId) -> bool) -> impl FnMut(&PartitionId) -> bool {
    let mut last = None::<(PartitionId, bool)>;
    move |of @ ((topic, _), id)| {
        last.take_if(|(((known, _), known_id), _)| known != topic || known_id != id);
        last.get_or_insert_with(|| (of.clone(), question(of))).1
    }
}

impl Standby {
    /// First a trial that no client waits for. Then all instances wait for the standby, and it gets what they have answered before.
    async fn enter(&self, target: &mut Brokers) -> Result<(), String> {
        let all = self.link.watched_partitions();
        if let Some(log) = all.iter().find(|log| self.link.whole_place(log).is_none()) {
            return Err(self.reason(log, "the first copy or the rejoin has not ended"));
        }
        let found = timeout(self.timeout(), target.offsets(&all)).await.unwrap_or_default();
        if let Some(log) = all.iter().find(|log| !found.contains_key(log)) {
            (self.link.target.look_up)(&[]);
            return Err(self.reason(log, "no leader of the standby reports its offsets"));
        }
        // A cluster creates its log of offsets at the first question, which takes a while.
        let (side, mut admin) = target.controller().await.map_err(Fault::words)?;
        if let Err(fault) = side.ask(admin.coordinator("pointsman")).await
            && fault.is_transient()
        {
            return Err(fault.to_string());
        }
        if self.link.has_journal() {
            adoption::prepare(self, target).await.map_err(Fault::words)?;
        }
        if self.size() > 0 {
            // The time to find each mark anew says nothing about the pace of the copy, so it comes before the trial.
            self.marks.forget(|_| true);
            self.finishes(Job::Stable).await;
        }
        tokio::select! {
            biased;
            caught_up = self.catch_up() => caught_up?,
            ended = Box::pin(self.watch_trial()) => ended?,
        }
        let (reply, confirmed) = oneshot::channel();
        self.vote(Vote::Await(reply));
        let Ok(generation) = confirmed.await else { return Ok(()) };
        self.catch_up().await?;
        if self.link.has_journal() {
            Box::pin(adoption::join(self)).await.map_err(Fault::words)?;
            self.catch_up().await?;
        }
        let (reply, stored) = oneshot::channel();
        self.vote(Vote::InSync(generation, reply));
        let _ = stored.await;
        Ok(())
    }

    async fn catch_up(&self) -> Result<(), String> {
        if !Rule::CatchUp.holds() || self.finishes(Job::Everything).await {
            return Ok(());
        }
        Err(self.obstacle())
    }

    fn obstacle(&self) -> String {
        match self.marks.wanted().pop_first() {
            Some(((log, _), _)) => self.reason(&log, "the copy is behind, or waits for an open transaction"),
            None => "the offsets of groups are not copied yet".into(),
        }
    }

    /// Ends a trial early. It fails when records take longer than a client would wait. If it
    /// [may skip](pointsman_core::log::synchronous::Synchronous::trial_skips_transactions) open transactions, it passes when the
    /// copy has reached the last stable offset wherever it is behind.
    async fn watch_trial(&self) -> Result<(), String> {
        let mut checks = 0;
        loop {
            sleep(self.timeout() / CHECKS).await;
            let waits = self.marks.wanted();
            checks += u32::from(!waits.is_empty());
            if checks > CHECKS {
                return Err(self.obstacle());
            } else if !self.present().trial_skips_transactions() {
                continue;
            }
            let sources = self
                .ask_sources(waits.iter().map(|(of, wanted)| (of.0.clone(), wanted.number)).collect())
                .await;
            let is_held_back = |of: &PartitionId| match sources.get(&of.0) {
                Some(Source::Stable(stable)) => self.marks.copied(of) >= *stable,
                _ => false,
            };
            if !waits.is_empty() && waits.keys().all(is_held_back) {
                return Ok(());
            }
        }
    }

    async fn finishes(&self, job: Job) -> bool {
        let errand = self.marks.ask(job);
        timeout(self.patience(), until(|waker| errand.is_done(Some(waker)))).await.is_ok()
    }

    pub(super) fn reason(&self, log @ (topic, index): &TopicPartition, otherwise: &str) -> String {
        let fault = self.link.partitions().get(log).and_then(Partition::reason);
        let fault = fault.or_else(|| self.link.journal.fault.borrow().clone());
        format!("partition {index} of topic {topic}: {}", fault.as_deref().unwrap_or(otherwise))
    }

    /// Leaves out the partitions for which the active cluster does not answer now, or lacks what is wanted.
    pub(super) async fn ask_sources(
        &self,
        numbers: Vec<(TopicPartition, i64)>,
    ) -> BTreeMap<TopicPartition, Source> {
        let (link, mut led, mut reads) = (&self.link, BTreeMap::<i32, Vec<_>>::new(), JoinSet::new());
        for (log @ (topic, index), number) in &numbers {
            let start = link.source.cluster.ends.start(topic, *index).unwrap_or(0);
            if let Ok(node) = link.source.leader(log) {
                led.entry(node)
                    .or_default()
                    .push((log.clone(), link.log(log).open().offset(*number).max(start)));
            }
        }
        for (node, wanted) in led {
            let mut brokers = Brokers::new(&link.source);
            reads.spawn(timeout(self.timeout(), async move {
                let (side, mut admin) = brokers.admin(node).await?;
                let answers = side.ask(admin.fetch(&wanted, [1; 2], true)).await;
                answers.map(|answers| (wanted, answers))
            }));
        }
        let mut found = BTreeMap::new();
        while let Some(read) = reads.join_next().await {
            let Ok(Ok(Ok((wanted, answers)))) = read else { continue };
            if answers.is_empty() {
                found.extend(wanted.into_iter().map(|(log, _)| (log, Source::Throttled)));
            }
            for (log, answer) in answers {
                match answer {
                    Ok(entry) => {
                        let Fetched { stable, end, .. } = entry.into();
                        let stable =
                            link.log(&log).open().number(if link.has_journal() { end } else { stable });
                        found.insert(log, Source::Stable(stable));
                    }
                    Err(CallError::Code { code: OFFSET_OUT_OF_RANGE, .. }) => {
                        self.marks.forget_partition(&log, None);
                    }
                    Err(error) if link.source.fault(&error).is_lasting() => {
                        found.insert(log, Source::Refuses);
                    }
                    Err(_) => {}
                }
            }
        }
        found
    }
}
