//! The end offsets of all partitions of a cluster at one moment, for a switch that needs them exact.

use super::Task;
use crate::kafka::{
    Admin, Connection,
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

/// How long a broker may take.
#[derive(Clone, Copy)]
enum Deadline {
    At(Instant),
    /// [`ENDS_WAIT`] for each request of [`OFFSETS_POLL`] logs.
    EachRequest,
}

impl Task {
    /// Polls until two results in a row are equal: the high watermark follows the last write after a moment. If others write to the cluster, the
    /// last result before the deadline counts. Partitions whose leader does not answer are left out: their logs get room behind the last known end.
    ///
    /// A round that began after `quiet_since` counts as the first result. The last one is always read after this call.
    pub(super) async fn final_ends(&mut self, wanted: Wanted) -> LogOffsets {
        self.refresh();
        let until = Instant::now() + ENDS_WAIT;
        let deadline = Deadline::At(until);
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
            Wanted::Extents { idle, reads } => {
                return self.extents(self.ends.ends_after(idle.iter(), reads)).await;
            }
            Wanted::Present => return self.whole_round(deadline).await,
            Wanted::Fenced { idle, .. } if idle.is_empty() => {
                return self.whole_round(Deadline::EachRequest).await;
            }
            Wanted::Fenced { idle, reads } => {
                let known = self.ends.ends_after(idle.iter(), reads);
                return self.ends_beside(known, Deadline::EachRequest).await;
            }
        };
        let (mut ends, mut read_at) = match self.full_round.take().zip(quiet_since) {
            Some(((begun, ended), quiet_since)) if begun >= quiet_since => (self.ends.all(), ended),
            _ => (self.all_ends(deadline).await, Instant::now()),
        };
        while read_at + PAUSE < until {
            sleep_until(read_at + PAUSE).await;
            let before = std::mem::replace(&mut ends, self.all_ends(deadline).await);
            if before == ends {
                break;
            }
            read_at = Instant::now();
        }
        ends
    }

    async fn whole_round(&mut self, deadline: Deadline) -> LogOffsets {
        let (begun, ends) = (self.clock.now(), self.all_ends(deadline).await);
        let all: usize = self.brokers.values().map(|broker| broker.logs.len()).sum();
        self.full_round = (ends.known().count() == all).then(|| (begun, Instant::now()));
        ends
    }

    async fn all_ends(&mut self, deadline: Deadline) -> LogOffsets {
        self.ends_beside(LogOffsets::default(), deadline).await
    }

    async fn ends_beside(&mut self, mut ends: LogOffsets, deadline: Deadline) -> LogOffsets {
        for answer in self.ask_leaders((Reader::Consumer, END), &ends, deadline).await {
            named(&answer).for_each(|(topic, partition, end)| ends.set(topic, partition, end));
            self.ends.take_ends(named(&answer));
        }
        ends
    }

    async fn appended_ends(&mut self, deadline: Deadline) -> LogOffsets {
        let mut ends = LogOffsets::default();
        for answer in self.ask_leaders((Reader::Debugger, END), &ends, deadline).await {
            named(&answer).for_each(|(topic, partition, end)| ends.set(topic, partition, end));
        }
        ends
    }

    async fn extents(&mut self, known: LogOffsets) -> LogOffsets {
        let (mut ends, mut starts) =
            (self.ends_beside(known.clone(), Deadline::EachRequest).await, LogOffsets::default());
        let mut asked = BTreeSet::new();
        for answer in self.ask_leaders((Reader::Consumer, START), &known, Deadline::EachRequest).await {
            self.ends.take_starts(named(&answer));
            named(&answer).for_each(|(topic, partition, start)| starts.set(topic, partition, start));
            asked.extend(answer.0);
        }
        for log @ (topic, partition) in self.brokers.values().flat_map(|broker| broker.logs.iter()) {
            if starts.get(topic, *partition).or_else(|| known.get(topic, *partition)).is_none()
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
        deadline: Deadline,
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
                let found = poll(&address, &dialer, kept, (&logs, which), deadline).await;
                (node, address, logs, found)
            });
        }
        let mut answers = Vec::new();
        while let Some(joined) = polls.join_next().await {
            let Ok((node, address, logs, Some((connection, found)))) = joined else { continue };
            self.kept.extend(connection.map(|connection| (node, (address, connection))));
            answers.push((logs, found));
        }
        answers
    }
}

fn named((logs, found): &Answer) -> impl Iterator<Item = (&Arc<str>, i32, i64)> {
    super::named(logs, found)
}

/// That offset of all these logs, each with its index. `None`: the broker has failed, or is too slow.
async fn poll(
    broker: &Address,
    dialer: &Dialer,
    mut kept: Option<Connection>,
    (logs, (reader, which)): (&[TopicPartition], (Reader, i64)),
    deadline: Deadline,
) -> Option<(Option<Connection>, Vec<(usize, i64)>)> {
    let mut found = Vec::new();
    for (part, logs) in logs.chunks(OFFSETS_POLL).enumerate() {
        let ask = async |kept| {
            let mut connection = Connection::reopen(kept, dialer, broker, OFFSETS_INTERVAL).await.ok()?;
            let offsets = Admin::Broker(&mut connection).poll_as(reader, logs, which).await.ok()?;
            Some((connection, offsets))
        };
        let attempts = async {
            // A connection can have broken since the last poll.
            if kept.is_some()
                && let Some(answer) = ask(kept).await
            {
                return Some(answer);
            }
            ask(None).await
        };
        let until = match deadline {
            Deadline::At(at) => at,
            Deadline::EachRequest => Instant::now() + ENDS_WAIT,
        };
        let (connection, offsets) = timeout_at(until, attempts).await.ok()??;
        found.extend(offsets.found.into_iter().map(|(number, end)| (part * OFFSETS_POLL + number, end)));
        kept = Some(connection);
    }
    Some((kept, found))
}
