//! From the numbers of a request to what brokers are asked.

use super::{
    Asked,
    asked::{EARLIEST, SEGMENT, is_anywhere},
};
use crate::{
    Now,
    cluster::LogOffsets,
    limits::CUT_WAIT,
    log::{ClusterId, Log, Position, Section},
    rules::{Context, request::Scan},
    snapshot::OneLog,
};
use pointsman_wire::{
    ApiKey,
    cursor::{Event, Kind},
    edit::walk_mut,
    error::DecodeError,
    tables::{delete_records_request as delete, fetch_request as fetch, list_offsets_request as list},
    whole,
};
use std::sync::Arc;

/// What a connection remembers of its client as a reader of logs.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// When it fetched for the first time.
    pub(crate) since: Option<Now>,
    pub(crate) finished: Finished,
    /// Its last position in each partition in which it reads a closed span.
    behind: LogOffsets,
    /// The partitions among these in which it has gone to the first record during an outage. There it counts as a new reader.
    rewound: LogOffsets,
    /// Since when it has asked for a position that [lies beyond a cut](Log::is_beyond_cut).
    beyond_since: Option<Now>,
}

impl Reader {
    /// Since when such a position waits for its span, which a crash may have lost or only another instance has yet. `None`: the wait is over.
    #[cold]
    fn awaits_cut(&self, now: Now) -> Option<Now> {
        // Much later it is another cut.
        let since = self.beyond_since.filter(|since| now < *since + 6 * CUT_WAIT).unwrap_or(now);
        (now < since + CUT_WAIT).then_some(since)
    }
}

/// Positions of a client that nothing can be read from, because no record is left before the end of their span. A response cannot advance the
/// client without a record, so its connection remembers where they lead to.
#[derive(Debug, Default)]
pub(crate) struct Finished {
    at: LogOffsets,
    next: LogOffsets,
}

impl Finished {
    /// The position to read from, for one that the client asks for.
    fn next(&self, topic: &str, partition: i32, asked: i64) -> i64 {
        let next = self.next.get(topic, partition).filter(|_| self.at.get(topic, partition) == Some(asked));
        next.unwrap_or(asked)
    }

    /// Nothing can be read from `at`, which leads to `next`.
    pub(crate) fn lead(&mut self, topic: &Arc<str>, partition: i32, at: i64, next: i64) {
        // The client itself may still ask for the position that led to this one.
        if self.next.get(topic, partition) != Some(at) {
            self.at.set(topic, partition, at);
        }
        self.next.set(topic, partition, next);
    }
}

/// Notes in `scan` what a translated request asks of each log, and replaces the offsets of a Fetch.
pub(crate) fn ask(
    (key, version): (ApiKey, i16),
    body: &mut [u8],
    scan: &mut Scan,
    reader: &mut Reader,
    cx: &Context<'_>,
    now: Now,
) -> Result<(), DecodeError> {
    let message = key.request(version)?;
    let mut asker =
        Asker { key, version, scan, reader, cx, now, count: 0, epoch_at: None, elsewhere: Vec::new() };
    whole::visit(
        message,
        version,
        &mut *body,
        #[inline(always)]
        |event, body| {
            if matches!(event.kind, Kind::Scalar) {
                asker.event(event, &mut body[event.at..event.at + event.len]);
            }
            Ok::<_, DecodeError>(())
        },
    )?;
    for at in asker.elsewhere {
        body[at..at + 4].fill(0xff);
    }
    if !scan.asked.is_empty() {
        scan.asked.resize(scan.partitions.len(), Asked::Home);
    }
    Ok(())
}

struct Asker<'a> {
    key: ApiKey,
    version: i16,
    scan: &'a mut Scan,
    reader: &'a mut Reader,
    cx: &'a Context<'a>,
    now: Now,
    /// Partitions so far, with the one at hand.
    count: usize,
    /// Where its current leader epoch stands in the body.
    epoch_at: Option<usize>,
    /// Leader epochs that the brokers would not know.
    elsewhere: Vec<usize>,
}

impl Asker<'_> {
    fn event(&mut self, event: &Event, bytes: &mut [u8]) {
        match (self.key, event.field.id) {
            (ApiKey::FETCH, fetch::TOPICS_PARTITIONS_PARTITION)
            | (ApiKey::LIST_OFFSETS, list::TOPICS_PARTITIONS_PARTITION_INDEX)
            | (ApiKey::DELETE_RECORDS, delete::TOPICS_PARTITIONS_PARTITION_INDEX) => {
                self.count += 1;
                self.epoch_at = None;
            }
            (ApiKey::FETCH, fetch::TOPICS_PARTITIONS_CURRENT_LEADER_EPOCH)
            | (ApiKey::LIST_OFFSETS, list::TOPICS_PARTITIONS_CURRENT_LEADER_EPOCH) => {
                self.epoch_at = Some(event.at);
            }
            (ApiKey::FETCH, fetch::TOPICS_PARTITIONS_FETCH_OFFSET) => self.fetch(bytes),
            (ApiKey::FETCH, fetch::TOPICS_PARTITIONS_LAST_FETCHED_EPOCH) if self.is_elsewhere() => {
                bytes.fill(0xff);
            }
            (ApiKey::LIST_OFFSETS, list::TOPICS_PARTITIONS_TIMESTAMP) => self.time(read_i64(bytes)),
            (ApiKey::DELETE_RECORDS, delete::TOPICS_PARTITIONS_OFFSET) => {
                let number = Some(read_i64(bytes)).filter(|number| *number >= 0);
                if self.log().is_some() {
                    self.note(Asked::Before(number.map(|number| Position::from_client(number).number)));
                }
            }
            _ => {}
        }
    }

    /// The log of the partition at hand, with its topic and index; `None`: its numbers are the offsets of the active cluster, or the client has no
    /// right to it.
    fn log(&self) -> Option<(&OneLog, &Log, &Arc<str>, i32)> {
        let partition =
            self.scan.partitions.get(self.count.checked_sub(1)?).filter(|p| p.refused.is_none())?;
        let topic = self.scan.topics.get(partition.topic)?;
        let (name, one_log) = (topic.name.as_ref()?, self.cx.chain.logs()?);
        let log = one_log.logs.get(name, partition.index).filter(|log| !log.is_identity())?;
        Some((one_log, log, name, partition.index))
    }

    /// Whether the partition at hand is not simply asked of the active cluster.
    fn is_elsewhere(&self) -> bool {
        self.count
            .checked_sub(1)
            .and_then(|at| self.scan.asked.get(at))
            .is_some_and(|asked| !asked.is_plain())
    }

    fn note(&mut self, asked: Asked) {
        let number = self.count - 1;
        self.scan.asked.resize(number, Asked::Home);
        self.scan.asked.push(asked);
        if !asked.is_plain() {
            // What the client believes of the leader of the active cluster does not matter.
            self.elsewhere.extend(self.epoch_at);
            self.scan.partitions[number].fenced = false;
        }
    }

    fn fetch(&mut self, bytes: &mut [u8]) {
        let offset = read_i64(bytes);
        let Some((one_log, log, topic, partition)) = self.log().filter(|_| offset >= 0) else { return };
        let at = Position::from_client(self.reader.finished.next(topic, partition, offset));
        if log.is_beyond_cut(at.number)
            && let Some(since) = self.reader.awaits_cut(self.now)
        {
            self.reader.beyond_since = Some(since);
            return self.note(Asked::Nothing);
        }
        let reading = log.read(at, &one_log.clusters, start(one_log, topic, partition));
        if reading.section.is_some_and(|section| !one_log.is_reachable(section.cluster())) {
            // The records of a foreign cluster would not be offered again, so the reader waits for it.
            return self.note(Asked::Nothing);
        }
        let was_rewound = self.reader.rewound.get(topic, partition).is_some();
        let since = if was_rewound { Now::MAX } else { self.reader.since.unwrap_or_default() };
        let before = self.reader.behind.get(topic, partition);
        if let Some(outage) =
            one_log.awaited((topic, partition), (log, at), &reading, (since, before == Some(offset)))
        {
            outage.note_waiting(topic);
            return self.note(Asked::Nothing);
        }
        let is_early =
            |section: Section| !section.is_open() && one_log.clusters.waits_for_groups(section.cluster());
        if reading.section.is_some_and(is_early) && one_log.topics.is_table(topic) {
            // A member that has waited here could not commit before it rejoins, and would get older records again.
            return self.note(Asked::Nothing);
        }
        one_log.passed.add(topic, partition, &reading);
        let mut passed = reading.passed.clone();
        if reading.section.is_some_and(|section| section.number(section.offset) > at.number)
            && !one_log.topics.is_table(topic)
            && !one_log.logs.has_left(topic)
        {
            for (span, offset) in log
                .unseen(reading.skipped(at.number))
                .filter(|(span, _)| !one_log.clusters.is_live(span.cluster))
            {
                one_log.passed.lower(topic, partition, span.cluster, offset);
                passed.extend(log.is_watched(span).then_some((span.cluster, offset)));
            }
        }
        let is_unstored = |(on, _): &(ClusterId, i64)| {
            one_log.outages.contains_key(on) && one_log.passed.is_unstored(topic, partition, *on)
        };
        if passed.iter().any(is_unstored) && !one_log.topics.is_table(topic) {
            // After a crash these records would not be offered again.
            return self.note(Asked::Nothing);
        }
        if at.siding && reading.section.is_none() {
            self.cx.chain.members.note_end_of_siding(topic, partition);
        }
        let section = reading.section;
        if let Some(section) = section {
            bytes.copy_from_slice(&section.offset.to_be_bytes());
        }
        let behind = section.is_some_and(|section| !section.is_open()).then_some(offset);
        if behind != before {
            let is_rewound = behind.is_some()
                && !one_log.outages.is_empty()
                && (was_rewound || at.number <= log.earliest(start(one_log, topic, partition)));
            let topic = topic.clone();
            if is_rewound != was_rewound {
                self.reader.rewound.set(&topic, partition, if is_rewound { offset } else { -1 });
            }
            self.reader.behind.set(&topic, partition, behind.unwrap_or(-1));
        }
        self.note(section.map_or(Asked::Nothing, Asked::Section));
    }

    fn time(&mut self, time: i64) {
        let Some((one_log, log, topic, partition)) = self.log() else { return };
        let asked = match time {
            EARLIEST => {
                let first = one_log.earliest(log, topic, partition);
                // Where the open span begins its cluster knows best.
                if first < log.open().first {
                    Asked::Known(log.shown_start(first, |cluster| one_log.start(cluster, topic, partition)))
                } else {
                    Asked::Time(EARLIEST)
                }
            }
            // This version asks for the start of a segment. That of the active cluster will do.
            _ if self.version == 0 && is_anywhere(time) => Asked::Time(SEGMENT),
            _ => Asked::Time(time),
        };
        self.note(asked);
    }
}

/// Where a cluster's log of a partition begins, as last polled.
fn start<'a>(one_log: &'a OneLog, topic: &'a str, partition: i32) -> impl Fn(ClusterId) -> i64 + 'a {
    move |cluster| one_log.start(cluster, topic, partition)
}

/// Puts the offsets of the cluster of `cx` into a part of a DeleteRecords, which has the `chosen` partitions.
pub(crate) fn fill_in(
    version: i16,
    body: &mut [u8],
    scan: &Scan,
    chosen: &[usize],
    cx: &Context<'_>,
) -> Result<(), DecodeError> {
    let mut chosen = chosen.iter();
    walk_mut(ApiKey::DELETE_RECORDS.request(version)?, version, body, |event, bytes| {
        if event.field.id == delete::TOPICS_PARTITIONS_OFFSET
            && let Some(number) = chosen.next()
            && let Some(offset) = deletion(scan, *number, cx)
        {
            bytes.copy_from_slice(&offset.to_be_bytes());
        }
    })
}

/// The offset up to which the cluster of `cx` deletes a partition; `None`: that of the request is right.
fn deletion(scan: &Scan, number: usize, cx: &Context<'_>) -> Option<i64> {
    let Asked::Before(before) = *scan.asked.get(number)? else { return None };
    let (partition, one_log) = (scan.partitions.get(number)?, cx.chain.logs()?);
    let topic = scan.topics.get(partition.topic)?.name.as_deref()?;
    let (log, cluster) = (one_log.logs.get(topic, partition.index)?, one_log.cluster(cx.active.since)?);
    log.deletions(before).into_iter().find(|(deletes, _)| *deletes == cluster).map(|(_, offset)| offset)
}

#[inline]
pub(super) fn read_i64(bytes: &[u8]) -> i64 {
    bytes.try_into().map_or(-1, i64::from_be_bytes)
}
