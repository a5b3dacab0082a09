//! The end offsets of all partitions of a cluster at one moment, for a switch that needs them exact.

use super::Task;
use crate::kafka::{
    Admin, CallError, Connection,
    admin::offsets::{END, Reader, START},
    client::asker::Wanted,
};
use pointsman_core::{
    TopicPartition,
    cluster::LogOffsets,
    config::Address,
    limits::{ENDS_WAIT, OFFSETS_INTERVAL, OFFSETS_POLL},
};
use pointsman_socket::Dialer;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};

/// Pause before the ends are compared. A follower needs about a millisecond to copy the last records and to say so.
const PAUSE: Duration = Duration::from_millis(10);

/// The logs that a broker was asked for, and the offsets that it has named, each with its index.
type Answer = (Vec<TopicPartition>, Vec<(usize, i64)>);

impl Task {
    /// Polls until two results in a row are equal: the high watermark follows the last write after a moment. If others write to the cluster, the
    /// last result before the deadline counts. Partitions whose leader does not answer are left out: their logs get room behind the last known end.
    ///
    /// A round that began after `quiet_since` counts as the first result. The last one is always read after this call.
    pub(super) async fn final_ends(&mut self, wanted: Wanted) -> LogOffsets {
        self.refresh();
        let deadline = Instant::now() + ENDS_WAIT;
        let quiet_since = match wanted {
            Wanted::Settled { quiet_since } => quiet_since,
            Wanted::Beside { idle, since } => {
                let first = self.steady_rounds.iter().find(|(begun, _)| *begun >= since);
                let known =
                    first.map(|(_, reads)| self.ends.ends_after(idle.iter(), *reads)).unwrap_or_default();
                tracing::debug!("the ends of {} idle partitions are known", known.known().count());
                return self.ends_beside(known, deadline).await;
            }
            Wanted::Appended => return self.appended_ends(deadline).await,
            Wanted::Extents => return self.extents(deadline).await,
            Wanted::Present => {
                let (begun, ends) = (self.clock.now(), self.all_ends(deadline).await);
                let all: usize = self.brokers.values().map(|broker| broker.logs.len()).sum();
                self.full_round = (ends.known().count() == all).then(|| (begun, Instant::now()));
                return ends;
            }
        };
        let (mut ends, mut read_at) = match self.full_round.take().zip(quiet_since) {
            Some(((begun, ended), quiet_since)) if begun >= quiet_since => (self.ends.all(), ended),
            _ => (self.all_ends(deadline).await, Instant::now()),
        };
        while read_at + PAUSE < deadline {
            sleep_until(read_at + PAUSE).await;
            let before = std::mem::replace(&mut ends, self.all_ends(deadline).await);
            if before == ends {
                break;
            }
            read_at = Instant::now();
        }
        ends
    }

    async fn all_ends(&mut self, deadline: Instant) -> LogOffsets {
        self.ends_beside(LogOffsets::default(), deadline).await
    }

    async fn ends_beside(&mut self, mut ends: LogOffsets, deadline: Instant) -> LogOffsets {
        for answer in self.ask_leaders((Reader::Consumer, END), &ends, deadline).await {
            named(&answer).for_each(|(topic, partition, end)| ends.set(topic, partition, end));
            self.ends.take_ends(named(&answer));
        }
        ends
    }

    async fn appended_ends(&mut self, deadline: Instant) -> LogOffsets {
        let mut ends = LogOffsets::default();
        for answer in self.ask_leaders((Reader::Debugger, END), &ends, deadline).await {
            named(&answer).for_each(|(topic, partition, end)| ends.set(topic, partition, end));
        }
        ends
    }

    async fn extents(&mut self, deadline: Instant) -> LogOffsets {
        let (mut ends, mut starts) = (self.all_ends(deadline).await, LogOffsets::default());
        let mut asked = BTreeSet::new();
        for answer in self
            .ask_leaders((Reader::Consumer, START), &LogOffsets::default(), Instant::now() + ENDS_WAIT)
            .await
        {
            self.ends.take_starts(named(&answer));
            named(&answer).for_each(|(topic, partition, start)| starts.set(topic, partition, start));
            asked.extend(answer.0);
        }
        for log @ (topic, partition) in self.brokers.values().flat_map(|broker| broker.logs.iter()) {
            if starts.get(topic, *partition).is_none()
                && (asked.contains(log) || ends.get(topic, *partition).is_some())
            {
                ends.set(topic, *partition, 0);
            }
        }
        ends
    }

    /// Asks for the [`START`] or the [`END`] of each log that is not `known`. A broker that does not answer is left out.
    async fn ask_leaders(
        &mut self,
        which: (Reader, i64),
        known: &LogOffsets,
        deadline: Instant,
    ) -> Vec<Answer> {
        let mut polls = JoinSet::new();
        for (node, broker) in &self.brokers {
            let unknown = broker.logs.chunk_by(|a, b| a.0 == b.0).flat_map(|logs| {
                let known = known.in_topic(&logs[0].0);
                logs.iter().filter(move |log| known(log.1).is_none())
            });
            let (node, address, logs) = (*node, broker.address.clone(), Vec::from_iter(unknown.cloned()));
            let kept = self.kept.remove(&node).map(|(_, connection)| connection);
            let dialer = self.dialer.clone();
            polls.spawn(async move {
                let attempts = async {
                    // A connection can have broken since the last poll.
                    if kept.is_some()
                        && let Ok(found) = poll(&address, &dialer, kept, (&logs, which)).await
                    {
                        return Ok(found);
                    }
                    poll(&address, &dialer, None, (&logs, which)).await
                };
                let poll = timeout_at(deadline, attempts).await;
                (node, address, logs, poll)
            });
        }
        let mut answers = Vec::new();
        while let Some(joined) = polls.join_next().await {
            let Ok((node, address, logs, Ok(Ok((connection, found))))) = joined else { continue };
            self.kept.insert(node, (address, connection));
            answers.push((logs, found));
        }
        answers
    }
}

fn named((logs, found): &Answer) -> impl Iterator<Item = (&Arc<str>, i32, i64)> {
    super::named(logs, found)
}

/// That offset of all these logs, each with its index.
async fn poll(
    broker: &Address,
    dialer: &Dialer,
    kept: Option<Connection>,
    (logs, (reader, which)): (&[TopicPartition], (Reader, i64)),
) -> Result<(Connection, Vec<(usize, i64)>), CallError> {
    let mut connection = Connection::reopen(kept, dialer, broker, OFFSETS_INTERVAL).await?;
    let mut found = Vec::new();
    for (part, logs) in logs.chunks(OFFSETS_POLL).enumerate() {
        let ends = Admin::Broker(&mut connection).poll_as(reader, logs, which).await?;
        found.extend(ends.found.into_iter().map(|(number, end)| (part * OFFSETS_POLL + number, end)));
    }
    Ok((connection, found))
}
