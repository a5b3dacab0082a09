//! The marks of partitions that no lane of this instance has. It waits on the standby's log like a consumer, and so learns of a copy as
//! soon as the instance that writes it.

use super::{Standby, until};
use crate::{
    kafka::Brokers,
    replication::link::{Fault, Owner},
};
use pointsman_core::log::{
    Span,
    copy::{Fetched, Run},
    synchronous::PartitionId,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    slice::from_ref,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// The pause while a partition has no place or no leader, and the longest wait of a Fetch: further partitions join only after it.
const PAUSE: Duration = Duration::from_millis(25);
/// A turn visits all needs, and a standby that joins has one for each partition.
const PAUSE_PER_NEED: Duration = Duration::from_micros(5);
/// For each partition, and in all. Only headers matter, but a broker sends no batch without its records.
const BYTES: [i32; 2] = [1 << 20, 8 << 20];

/// Reads from one broker of the standby.
struct Watcher {
    standby: Standby,
    node: i32,
    brokers: Brokers,
    /// The high watermarks that it has reported.
    ends: BTreeMap<PartitionId, i64>,
}

/// Starts a watcher for each broker that is needed, and hurries the survey for new partitions.
pub(super) async fn run(standby: Standby) {
    let (Standby { link, marks, .. }, mut nodes, mut seen) = (&standby, BTreeSet::new(), 0);
    loop {
        let (wanted, mut is_settled) = (marks.wanted(), true);
        for of @ (log, _) in wanted.keys() {
            let owner = link.partitions().get(log).map(|of| of.owner);
            match (owner, link.target.leader(log)) {
                _ if link.source.leader(log).is_err() => (link.source.look_up)(from_ref(&log.0)),
                _ if !standby.is_current(of) => marks.forget_partition(log, Some(of.1)),
                (Some(Owner::Lane), _) => continue,
                (Some(Owner::Peer), Ok(node)) if nodes.insert(node) => {
                    let watcher = Watcher {
                        standby: standby.clone(),
                        node,
                        brokers: Brokers::new(&link.target),
                        ends: BTreeMap::new(),
                    };
                    link.around.tasks.spawn(watcher.run());
                }
                (Some(Owner::Peer), Ok(_)) if marks.copied(of) >= 0 => {}
                (Some(Owner::Peer), Err(_)) => (link.target.look_up)(from_ref(&log.0)),
                _ => link.due.notify_one(),
            }
            is_settled = false;
        }
        if is_settled {
            until(|waker| marks.has_news(&mut seen, waker)).await;
            continue;
        }
        // The first write to a partition does not wait behind the pause for others.
        let is_first = |of: &PartitionId| !wanted.contains_key(of) && marks.copied(of) < 0;
        let first_write =
            until(|waker| marks.has_news(&mut seen, waker) && marks.wanted().keys().any(is_first));
        let pause = PAUSE_PER_NEED.saturating_mul(wanted.len().try_into().unwrap_or(u32::MAX));
        let _ = timeout(pause.max(PAUSE), first_write).await;
    }
}

impl Watcher {
    async fn run(mut self) {
        let (Standby { link, marks, .. }, mut seen) = (self.standby.clone(), 0);
        loop {
            let (checked, wanted) = (link.checked.notified(), marks.wanted());
            let own = Vec::from_iter(
                wanted.iter().filter_map(|(of, wanted)| Some((of, self.place(of)?, wanted.number))),
            );
            let news = until(|waker| marks.has_news(&mut seen, waker));
            if wanted.is_empty() {
                news.await;
            } else if own.is_empty() {
                tokio::select! {
                    biased;
                    () = news => {}
                    () = checked => {}
                    () = sleep(PAUSE) => {}
                }
            } else if let Err(fault) = self.read(&own).await {
                tracing::debug!(%fault, "the end of a copy is read again");
                self.ends.clear();
                (self.standby.link.target.look_up)(&Vec::from_iter(
                    own.iter().map(|(((topic, _), _), ..)| topic.clone()),
                ));
                sleep(PAUSE).await;
            }
        }
    }

    /// The open place of a partition that this broker leads and another instance copies.
    fn place(&self, (log, id): &PartitionId) -> Option<Span> {
        let link = &self.standby.link;
        let is_peers = link.partitions().get(log)?.owner == Owner::Peer && !link.needs_check(log);
        (is_peers && link.target.leader(log) == Ok(self.node) && link.topic_ids(&log.0)?[0] == *id)
            .then(|| link.whole_place(log))?
    }

    async fn read(&mut self, own: &[(&PartitionId, Span, i64)]) -> Result<(), Fault> {
        let (Standby { link, marks, .. }, mut wanted) = (&self.standby, Vec::new());
        for &(of @ (log @ (topic, index), _), place, number) in own {
            let polled = &link.target.cluster.ends;
            let first = polled.start(topic, *index).unwrap_or(0).max(place.real);
            if marks.relied_on(of) < place.number(first) {
                marks.set(of, place.number(first), false);
            }
            // The last batch speaks for those before it.
            let end = polled.end(topic, *index).max(self.ends.get(of).copied()).unwrap_or(0);
            let (copied, last) = (marks.copied(of), end.min(place.offset(number)) - 1);
            wanted.extend(
                (copied < number)
                    .then(|| (log.clone(), place.offset(copied.min(marks.relied_on(of))).max(last))),
            );
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let (side, mut admin) = self.brokers.admin(self.node).await?;
        let mut answers =
            side.ask(admin.await_records(&wanted, BYTES, false, PAUSE.subsec_millis().cast_signed())).await?;
        let mut outcome = Ok(());
        self.ends.clear();
        for (of, place, _) in own {
            let Some(answer) = answers.remove(&of.0) else { continue };
            outcome = outcome.and(side.part(Some(answer)).map(Fetched::from).and_then(|fetched| {
                self.ends.insert((*of).clone(), fetched.end);
                link.activity().note_seen(&of.0.0, of.0.1, fetched.end);
                for batch in fetched.batches()? {
                    let is_placed =
                        Run::of(&batch.header).is_some_and(|(_, meant)| meant == batch.header.base_offset);
                    if !is_placed || !Run::has_shift(&batch.header, place.first - place.real) {
                        return Err(side.transient("a batch does not belong to the known place"));
                    }
                    marks.set(of, place.number(batch.end()), false);
                }
                Ok(())
            }));
        }
        outcome
    }
}
