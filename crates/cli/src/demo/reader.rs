//! A new consumer group that reads the whole history while the primary is down.

use super::{scene::now_ns, stage::TOPIC};
use bytes::Bytes;
use pointsman_sandbox::{
    client::{ClientConfig, Consumer, ConsumerConfig, Event},
    local::history::Ack,
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(60);
const CLOSE: Duration = Duration::from_secs(10);

/// What the reader got of the records that were acknowledged before it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct History {
    pub(super) read: usize,
    /// Not copied when the primary failed. They arrive when it is back.
    pub(super) late: usize,
    /// Unread, and no lag of the copy explains that.
    pub(super) missing: usize,
}

impl History {
    /// Reads up to the last of `acks`. `may_lag`: whether the copy may lack a record.
    pub(super) async fn read(client: ClientConfig, acks: &[Ack], may_lag: impl Fn(&Ack) -> bool) -> Self {
        // The script can be played again, and each reader begins at the first record.
        let mut consumer =
            Consumer::start(ConsumerConfig::new(client, &format!("history-{}", now_ns()), TOPIC));
        // A duplicate is acknowledged without an offset.
        let mut offsets: Vec<_> = acks
            .iter()
            .filter_map(|ack| Some((i64::from(ack.partition), i64::try_from(ack.offset).ok()?)))
            .collect();
        offsets.sort_unstable();
        let (mut last, mut got) = (BTreeMap::from_iter(offsets), HashSet::new());
        let all = async {
            while !last.is_empty() {
                let Event::Records { partition, records } = consumer.next().await else { continue };
                last.retain(|of, last| {
                    *of != i64::from(partition) || records.iter().all(|r| r.offset < *last)
                });
                got.extend(records.into_iter().filter_map(|r| r.record.value));
            }
        };
        let has_ended = timeout(DEADLINE, all).await.is_ok();
        let _ = consumer.close(CLOSE).await;
        Self::of(acks, &got, |ack| has_ended && may_lag(ack))
    }

    fn of(acks: &[Ack], got: &HashSet<Bytes>, may_lag: impl Fn(&Ack) -> bool) -> Self {
        let unread = || acks.iter().filter(|ack| !got.contains(ack.value.as_bytes()));
        let (all, late) = (unread().count(), unread().filter(|ack| may_lag(ack)).count());
        Self { read: acks.len() - all, late, missing: all - late }
    }

    pub(super) fn summary(self) -> String {
        let Self { read, late, missing } = self;
        format!(
            "a new reader, while the primary was down: {read} of {} records, {late} not copied yet",
            read + late + missing
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unread_record_is_late_only_if_the_copy_may_lag() {
        let acks =
            [0, 1, 2, 3].map(|at| Ack { at, after: at, partition: 0, offset: at, value: at.to_string() });
        let found = History::of(&acks, &["0", "3"].map(Bytes::from).into(), |ack| ack.at >= 2);
        assert_eq!(found, History { read: 2, late: 1, missing: 1 });
    }
}
