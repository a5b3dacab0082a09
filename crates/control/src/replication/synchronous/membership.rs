//! When a standby comes into sync, and when answers have waited too long for it. The reconcile loop decides and stores both.

use super::{Standby, until, words};
use crate::{
    kafka::{CallError, Log},
    replication::{
        brokers::Brokers,
        link::{Fault, Vote},
    },
};
use pointsman_core::log::{
    Rule,
    copy::Fetched,
    synchronous::{Job, PartitionId, Wanted},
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
const OFFSET_OUT_OF_RANGE: i16 = 1;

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
                standby.finishes(Job::Stable, standby.timeout()).await;
            }
        } else if link.view().share.leads
            && link.is_up()
            && let Err(why) = standby.enter(&mut target).await
        {
            standby.marks.forget(|_| true);
            standby.vote(Vote::Behind(why));
        }
        sleep(pause).await;
        pause = (pause + pause / 4).min(RETRY[1]);
    }
}

/// Reports the standby when a need has not been met for the timeout, although the active cluster had its records all that time. Answers
/// also wait while the active cluster dies, and then the standby must stay in sync.
pub(super) async fn time_waits(standby: Standby) {
    let Standby { link, marks, .. } = &standby;
    // What was wanted at a first check, and how many have followed.
    let (mut waits, mut was_awaited) = (BTreeMap::<PartitionId, (Wanted, u32)>::new(), false);
    loop {
        sleep(standby.timeout() / CHECKS).await;
        let has_left = std::mem::replace(&mut was_awaited, link.is_awaited()) && !was_awaited;
        marks.forget(|of| has_left || !standby.is_current(of));
        waits.retain(|of, (wanted, _)| was_awaited && marks.copied(of) < wanted.number);
        let stable = standby.stable_ends(&waits).await;
        waits.retain(|of, (wanted, checks)| {
            *checks += 1;
            stable
                .get(&of.0)
                .is_some_and(|stable| marks.copied(of) < wanted.number.min(*stable).max(wanted.written))
        });
        if let Some((of, _)) = waits.iter().find(|(_, (_, checks))| *checks >= CHECKS) {
            let why = if marks.copied(of) >= stable[&of.0] {
                "an open transaction holds back the copy"
            } else {
                "the copy is too slow"
            };
            standby.vote(Vote::Behind(standby.reason(&of.0, why)));
        }
        for (of, wanted) in marks.wanted().into_iter().filter(|_| was_awaited) {
            waits.entry(of).or_insert((wanted, 0));
        }
    }
}

impl Standby {
    /// First a trial that no client waits for. Then all instances wait for the standby, and it gets what they have answered before.
    async fn enter(&self, target: &mut Brokers) -> Result<(), String> {
        let all = self.partitions();
        if let Some(log) = all.iter().find(|log| self.link.whole_place(log).is_none()) {
            return Err(self.reason(log, "the first copy or the rejoin has not ended"));
        }
        let found = timeout(self.timeout(), target.offsets(&all)).await.unwrap_or_default();
        if let Some(log) = all.iter().find(|log| !found.contains_key(log)) {
            (self.link.target.look_up)(&[]);
            return Err(self.reason(log, "no leader of the standby reports its offsets"));
        }
        // A cluster creates its log of offsets at the first question, which takes a while.
        let (side, mut admin) = target.controller().await.map_err(words)?;
        if let Err(Fault::Transient(why)) = side.ask(admin.coordinator("pointsman")).await {
            return Err(why);
        }
        self.catch_up().await?;
        let (reply, confirmed) = oneshot::channel();
        self.vote(Vote::Await(reply));
        let Ok(generation) = confirmed.await else { return Ok(()) };
        self.catch_up().await?;
        let (reply, stored) = oneshot::channel();
        self.vote(Vote::InSync(generation, reply));
        let _ = stored.await;
        Ok(())
    }

    async fn catch_up(&self) -> Result<(), String> {
        if !Rule::CatchUp.holds() || self.finishes(Job::Everything, self.timeout()).await {
            return Ok(());
        }
        Err(match self.marks.wanted().pop_first() {
            Some(((log, _), _)) => self.reason(&log, "the copy is behind, or waits for an open transaction"),
            None => "the offsets of groups are not copied yet".into(),
        })
    }

    async fn finishes(&self, job: Job, patience: Duration) -> bool {
        let errand = self.marks.ask(job);
        timeout(patience, until(|waker| errand.is_done(Some(waker)))).await.is_ok()
    }

    fn reason(&self, log @ (topic, index): &Log, otherwise: &str) -> String {
        let fault = self.link.partitions().get(log).and_then(|of| of.fault.clone()).map(words);
        format!("partition {index} of topic {topic}: {}", fault.as_deref().unwrap_or(otherwise))
    }

    /// The numbers of the last stable offsets, where the active cluster answers now and has what is wanted.
    async fn stable_ends(&self, waits: &BTreeMap<PartitionId, (Wanted, u32)>) -> BTreeMap<Log, i64> {
        let (link, mut led, mut reads) = (&self.link, BTreeMap::<i32, Vec<_>>::new(), JoinSet::new());
        for ((log @ (topic, index), _), (wanted, _)) in waits {
            let start = link.source.cluster.ends.start(topic, *index).unwrap_or(0);
            if let Ok(node) = link.source.leader(log) {
                led.entry(node)
                    .or_default()
                    .push((log.clone(), link.log(log).open().offset(wanted.number).max(start)));
            }
        }
        for (node, wanted) in led {
            let mut brokers = Brokers::new(&link.source);
            reads.spawn(timeout(self.timeout(), async move {
                let (side, mut admin) = brokers.admin(node).await?;
                side.ask(admin.fetch(&wanted, [1; 2], true)).await
            }));
        }
        let mut found = BTreeMap::new();
        while let Some(read) = reads.join_next().await {
            let Ok(Ok(Ok(answers))) = read else { continue };
            for (log, answer) in answers {
                match answer {
                    Ok(entry) => {
                        _ = found
                            .insert(log.clone(), link.log(&log).open().number(Fetched::from(entry).stable));
                    }
                    Err(CallError::Code { code: OFFSET_OUT_OF_RANGE, .. }) => {
                        self.marks.forget(|of| of.0 == log);
                    }
                    // The broker is alive, and will never let the copier read.
                    Err(error) if matches!(link.source.fault(&error), Fault::Lasting(_)) => {
                        _ = found.insert(log, i64::MAX);
                    }
                    Err(_) => {}
                }
            }
        }
        found
    }
}
