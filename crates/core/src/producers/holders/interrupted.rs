//! The transactions that are open in a term that has ended.

use super::{Holders, Identity};
use crate::{Now, log::ReplayedTransaction, producers::producer_ids::ProducerIds};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Partitions that are listed for one transaction.
const LISTED: usize = 100;

/// A transaction as its cluster knows it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct InterruptedTransaction {
    /// When it times out, as Unix time in milliseconds. An unknown time-out counts as 60 s.
    pub until_ms: u64,
    /// Its `transactional.id`.
    pub transactional_id: Arc<str>,
    /// The producer id of its records.
    pub producer_id: i64,
    /// Their producer epoch.
    pub producer_epoch: i16,
    /// Whether its commit was in flight, and may have succeeded.
    pub in_doubt: bool,
    /// Whether it was replayed, and goes on on the new cluster.
    #[serde(default)]
    pub continued: bool,
    /// On an asynchronous chain: its acknowledged records in up to 100 partitions, unless it goes on.
    #[serde(default)]
    pub records: Vec<InterruptedRecords>,
}

/// The batches of an interrupted transaction in one partition. Those of other producers can lie between them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct InterruptedRecords {
    /// As clients name it.
    pub topic: Arc<str>,
    /// Its index.
    pub partition: i32,
    /// The offset that the producer has got for its first batch.
    pub first_batch: i64,
    /// The same for its last one.
    pub last_batch: i64,
}

impl InterruptedTransaction {
    /// The half of a replayed transaction that has this producer.
    pub fn half_of(open: &ReplayedTransaction, (producer_id, producer_epoch): (i64, i16)) -> Self {
        let (until_ms, transactional_id) = (open.until_ms, open.name.clone());
        Self {
            until_ms,
            transactional_id,
            producer_id,
            producer_epoch,
            in_doubt: false,
            continued: true,
            records: Vec::new(),
        }
    }
}

impl Holders {
    /// `ids`: those of that term. `now_ms`: the present in Unix time.
    pub fn interrupted(&self, ids: ProducerIds, now: Now, now_ms: u64) -> Vec<InterruptedTransaction> {
        let table = self.table();
        let open = table.producers.iter().filter_map(|(id, holder)| {
            let left = holder.open.filter(|open| open.term == ids.term())?.until.checked_sub(now)?;
            let there = table.upstream(Identity { id: *id, epoch: holder.epoch }, ids);
            let records = holder.manifest.parts().take(LISTED).map(
                |((topic, partition), (first_batch, last_batch))| InterruptedRecords {
                    topic: topic.clone(),
                    partition: *partition,
                    first_batch,
                    last_batch,
                },
            );
            Some(InterruptedTransaction {
                records: records.collect(),
                until_ms: now_ms.saturating_add(left.as_millis().try_into().ok()?),
                transactional_id: holder.name.clone(),
                producer_id: there.id,
                producer_epoch: there.epoch,
                in_doubt: holder.is_committing,
                continued: false,
            })
        });
        open.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn only_open_transactions_of_the_term_are_listed_with_the_ids_of_its_cluster() {
        let (holders, ids) = (Holders::default(), ProducerIds::new("main", 1).on_chain(0));
        let [born, renewed, ended, earlier, elsewhere] =
            [ids.given(7).unwrap(), 1, 2, 3, 4].map(|id| Identity { id, epoch: 2 });
        let other_chain = ids.on_chain(1).term();
        for (producer, term) in [(born, 1), (renewed, 1), (ended, 1), (earlier, 0), (elsewhere, other_chain)]
        {
            holders.holds(&producer.id.to_string(), producer, Duration::from_secs(9), Now::ZERO);
            holders.opened(producer, term, Now::ZERO);
        }
        holders.renewed(renewed, 1, Some(Identity { id: 70, epoch: 5 }));
        holders.committing(born, ids);
        holders.ended(ended);

        let all = holders.interrupted(ids, Now::from_secs(4), 100).into_iter();

        let mut found = Vec::from_iter(
            all.map(|open| (open.producer_id, open.producer_epoch, open.in_doubt, open.until_ms)),
        );
        found.sort_unstable();
        assert_eq!(found, [(7, 2, true, 5_100), (70, 5, false, 5_100)]);
        assert_eq!(holders.interrupted(ids, Now::from_secs(10), 100), []);
    }
}
