//! Reads the active cluster for the journal, up to its high watermarks.

use super::IDLE;
use crate::{
    kafka::{Brokers, CallError, admin::records::Results},
    replication::link::{Fault, Link},
    tasks::Tasks,
};
use pointsman_core::{
    TopicPartition,
    limits::{COPY_FETCH_BYTES, COPY_PARTITION_BYTES},
    log::{
        copy::{Fetched, STAND_IN_EPOCH},
        journal::Tail,
    },
    support::error::OFFSET_OUT_OF_RANGE,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// By leader: partitions, each with an offset.
type Wanted = BTreeMap<i32, Vec<(TopicPartition, i64)>>;

pub(super) struct Source {
    link: Arc<Link>,
    brokers: Brokers,
    /// Where further records wake the writer.
    ends: watch::Sender<Wanted>,
    watched: BTreeSet<i32>,
    tasks: Tasks,
}

impl Source {
    pub(super) fn new(link: &Arc<Link>) -> Self {
        let (ends, watched) = Default::default();
        Self {
            link: link.clone(),
            brokers: Brokers::new(&link.source),
            ends,
            watched,
            tasks: link.around.tasks.child(),
        }
    }

    /// One Fetch to each leader, all at once. The partitions of a silent one are left out. `is_probe`: their records do not matter.
    pub(super) async fn fetch(
        &mut self,
        wanted: Vec<(TopicPartition, i64)>,
        is_probe: bool,
    ) -> Results<Fetched> {
        let (wanted, mut found) = (self.link.source.by_leader(wanted), Results::new());
        let bytes =
            if is_probe { [1; 2] } else { [COPY_PARTITION_BYTES, COPY_FETCH_BYTES / wanted.len().max(4)] };
        let bytes = bytes.map(|bytes| i32::try_from(bytes).unwrap_or(i32::MAX));
        let deadline = self.link.timeout() / 2;
        let mut fetches = self.brokers.fan_out(wanted, |mut brokers, node, wanted| async move {
            let fetch = Box::pin(brokers.fetch_to_ends(node, &wanted, bytes));
            let answers = timeout(deadline, fetch).await.ok().and_then(Result::ok);
            if answers.is_none() {
                brokers.close();
            }
            (brokers, answers)
        });
        while let Some(ended) = fetches.next().await {
            let Ok(Some(answers)) = ended else { continue };
            found.extend(answers);
        }
        found
    }

    /// Whether the present leader has the last batch of a tail, and so all before it; `None`: it does not say.
    pub(super) async fn still_has(&mut self, log: &TopicPartition, tail: &Tail) -> Option<bool> {
        if tail.offsets.is_empty() {
            // The survey compares the copy.
            return Some(true);
        }
        match self.fetch(vec![(log.clone(), tail.offsets.end - 1)], true).await.remove(log)? {
            Ok(fetched) => {
                let first = fetched.batches().ok()?.first()?.header;
                let is_hidden = first.base_offset >= tail.offsets.end;
                let is_still_hidden = is_hidden && tail.last_epoch == Some(STAND_IN_EPOCH);
                Some(is_still_hidden || Some(first.partition_leader_epoch) == tail.last_epoch)
            }
            Err(error) => matches!(error, CallError::Code { code: OFFSET_OUT_OF_RANGE, .. }).then_some(false),
        }
    }

    /// A Fetch that waits cannot be ended early, so each broker has a task for that.
    pub(super) fn watch(&mut self, ends: Vec<(TopicPartition, i64)>) {
        let ends = self.link.source.by_leader(ends);
        for node in ends.keys().filter(|node| self.watched.insert(**node)) {
            self.tasks.spawn(watch_broker(self.link.clone(), *node, self.ends.subscribe()));
        }
        self.ends.send_replace(ends);
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.tasks.stop.cancel();
    }
}

async fn watch_broker(link: Arc<Link>, node: i32, mut ends: watch::Receiver<Wanted>) {
    let mut brokers = Brokers::new(&link.source);
    loop {
        let wanted = ends.borrow_and_update().get(&node).cloned().unwrap_or_default();
        if !wanted.is_empty() {
            let begun = link.now();
            if has_records(&mut brokers, node, &wanted).await != Ok(true) {
                // A broker answers at once if one partition has an error.
                sleep((begun + IDLE / 10).saturating_sub(link.now())).await;
                continue;
            }
            link.journal.due.notify_one();
        }
        if ends.changed().await.is_err() {
            return;
        }
    }
}

async fn has_records(
    brokers: &mut Brokers,
    node: i32,
    wanted: &[(TopicPartition, i64)],
) -> Result<bool, Fault> {
    let (side, mut admin) = brokers.admin(node).await?;
    let answers =
        side.ask(admin.await_records(wanted, [1; 2], false, IDLE.subsec_millis().cast_signed())).await?;
    Ok(answers.into_values().flatten().any(|entry| !Fetched::from(entry).records.is_empty()))
}
