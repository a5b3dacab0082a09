//! Reads that get past hidden offsets, for which no Fetch returns a batch (`docs/decisions/0070-hidden-offsets.md`).
//!
//! An empty answer alone proves nothing, because a broker may be short of time or memory. Offsets count as hidden only if a later batch
//! is the first that it returns, or if it says that a transaction begins at each of them.

use super::{brokers::Brokers, fault::Fault};
use crate::{clock::Clock, kafka::admin::records::Results};
use bytes::Bytes;
use pointsman_core::{
    TopicPartition,
    log::copy::{Fetched, stand_in},
};
use std::ops::Range;

impl Brokers {
    /// One Fetch of uncommitted records. If hidden offsets are all that is left in these logs, each gets its stand-in.
    pub(crate) async fn fetch_to_ends(
        &mut self,
        node: i32,
        wanted: &[(TopicPartition, i64)],
        bytes: [i32; 2],
    ) -> Result<Results<Fetched>, Fault> {
        let (side, mut admin) = self.admin(node).await?;
        let answers = side.ask(admin.fetch(wanted, bytes, false)).await?;
        let mut found = Results::from_iter(answers.into_iter().map(|(log, of)| (log, of.map(Fetched::from))));
        // Those records may have left no room for the others.
        if found.values().flatten().any(|fetched| !fetched.records.is_empty()) {
            return Ok(found);
        }
        let is_short = |(log, offset): &&(TopicPartition, i64)| matches!(found.get(log), Some(Ok(fetched)) if *offset < fetched.end);
        let mut short = Vec::from_iter(wanted.iter().filter(is_short));
        short.sort();
        let logs = Vec::from_iter(short.iter().map(|(log, _)| log.clone()));
        let writers = side.ask(admin.writers(&logs)).await?;
        for (log, offset) in short {
            if let (Some(Ok(fetched)), Some(writers)) = (found.get_mut(log), writers.get(log))
                && (*offset..fetched.end).all(|offset| writers.beginnings.contains(&offset))
            {
                fetched.records = stand_in_for(&(*offset..fetched.end));
            }
        }
        Ok(found)
    }

    /// For a read that has returned nothing of these offsets: a stand-in for the first of them, or no bytes if they are not hidden.
    pub(super) async fn pass_hidden(
        &mut self,
        log: &TopicPartition,
        offsets: Range<i64>,
    ) -> Result<Bytes, Fault> {
        let wanted = [(log.clone(), offsets.start)];
        let answer = self.fetch_to_ends(self.side.leader(log)?, &wanted, [1; 2]).await?.remove(log);
        let fetched = self.side.part(answer)?;
        let end = match fetched.batches()?.first() {
            Some(batch) if batch.is_stand_in() => batch.end(),
            Some(batch) => batch.header.base_offset,
            None => offsets.start,
        };
        Ok(stand_in_for(&(offsets.start..end.min(offsets.end))))
    }
}

fn stand_in_for(offsets: &Range<i64>) -> Bytes {
    stand_in(offsets, Clock::unix_ms().cast_signed()).unwrap_or_default()
}
