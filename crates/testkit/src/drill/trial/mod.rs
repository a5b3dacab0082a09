//! One topic of a drill in the [judge](crate::judge)'s terms: its events, and what its clients and logs have shown.
//!
//! A drill can refuse an effect that the table of promises allows. It can never accept a fault.

mod offsets;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use super::bench::now_ns;
use super::day::Clock;
use super::day::records::{self, Content};
use super::traffic::table::Figure;
use crate::clients::{ClientKind, DriverSpec, Event, Mode as Role};
use crate::judge::promises::{self, Mode};
use crate::judge::{
    Class, Copied, Day, Extent, Group, Incident, Kind, Loss, Outcome, Reader, Topic, Write, Writer,
};
use crate::log::{ClusterLog, LogRecord};

/// No finding is accepted, whatever the table allows.
pub(super) const EXACT: &[Kind] = &[];
/// How long a busy machine may take to pass a response to its application.
const DELAY: Duration = Duration::from_secs(2);
/// A member may learn of an event only with its next heartbeat, and a broker may delay its rebalance by 3 s.
const SETTLING: Duration = Duration::from_secs(5 + 3).saturating_add(DELAY);
/// The longest defaults of the libraries.
const GROUP: Group =
    Group { commit_interval: Duration::from_secs(5), session_timeout: Duration::from_secs(45) };

/// A clone shares the past, so one list of events can serve several topics or applications.
#[derive(Clone)]
pub(super) struct Trial {
    pub(super) clock: Clock,
    /// See [`Day::delay`].
    pub(super) delay: Duration,
    pub(super) topic: Topic,
    mode: Mode,
}

/// The findings of a trial, in words.
#[derive(Debug, Default)]
pub(super) struct Judgement {
    pub(super) faults: Vec<String>,
    /// What both the table and the drill allow.
    pub(super) effects: Vec<String>,
    counts: Vec<(String, Kind, usize)>,
}

impl Trial {
    pub(super) fn new(mode: Mode) -> Self {
        Self { clock: Clock::since(now_ns()), delay: DELAY, topic: Topic::default(), mode }
    }

    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// An event has lasted until now.
    pub(super) fn note(&mut self, event: promises::Event, since: Duration) {
        self.note_during(event, since..self.now());
    }

    pub(super) fn note_during(&mut self, event: promises::Event, time: Range<Duration>) {
        self.topic.incidents.push(Incident { event, mode: self.mode, time, loss: None });
    }

    /// The active cluster was lost, and another serves now. The loss is final until [`Self::note_return`] says otherwise.
    pub(super) fn note_failover(&mut self, since: Duration) {
        let (time, loss) = (since..self.now(), Some(Loss { until: Duration::MAX, is_final: true }));
        self.topic.incidents.push(Incident { event: promises::Event::Failover, mode: self.mode, time, loss });
    }

    /// The lost cluster is back, with its records or empty.
    pub(super) fn note_return(&mut self, since: Duration, has_records: bool) {
        let losses = self.topic.incidents.iter_mut().filter_map(|incident| incident.loss.as_mut());
        for loss in losses.filter(|loss| loss.until == Duration::MAX) {
            *loss = Loss { until: since, is_final: !has_records };
        }
        self.note(promises::Event::Return, since);
    }

    /// The standby has held these records, as read from its brokers.
    pub(super) fn note_copies(&mut self, at: Duration, ids: HashSet<String>) {
        self.topic.copies.push(Copied::new(at, ids));
    }

    /// Where Pointsman makes no copy: the log of the cluster that serves at the end. Only other records may be stranded.
    pub(super) fn note_last_cluster(&mut self, log: &ClusterLog) {
        self.topic.on_last_cluster = Some(log.values().map(str::to_owned).collect());
    }

    /// Where each of two clusters counts its own offsets: the log of the second. It tells apart what the readers so far have got.
    pub(super) fn note_second_cluster(&mut self, log: &ClusterLog) {
        for read in self.topic.readers.iter_mut().flat_map(|reader| &mut reader.reads) {
            read.epoch = log.holds(read.partition, read.offset, &read.id).into();
        }
    }

    /// Adds a driver that has written `<name>-<number>`. Each partition has to keep their order.
    pub(super) fn add_producer(&mut self, name: &str, is_idempotent: bool, events: &[Event]) {
        let spec = DriverSpec { keys: 1, ..DriverSpec::new(Role::Produce, name, "", "") };
        self.topic.writers.push(Writer {
            name: format!("producer {name}"),
            is_idempotent,
            writes: records::writes(&spec, Content::Keyed, events, self.clock),
            errors: records::errors(Content::Keyed, events, self.clock),
            ..Writer::default()
        });
    }

    /// Adds an idempotent producer that has had no error.
    pub(super) fn add_writes(&mut self, name: &str, writes: Vec<Write>) {
        let name = format!("producer {name}");
        self.topic.writers.push(Writer { name, is_idempotent: true, writes, ..Writer::default() });
    }

    /// The same, for an input of which only the values are known.
    pub(super) fn add_input(&mut self, values: &[String]) {
        let write = |id: &String| Write {
            id: id.clone(),
            outcome: Outcome::Acknowledged(Duration::ZERO),
            ..Write::default()
        };
        self.add_writes("of the input", values.iter().map(write).collect());
    }

    /// Adds a consumer without a group, which has run since before the first event.
    pub(super) fn add_consumer(&mut self, name: &str, events: &[Event]) -> &mut Reader {
        let (index, readers) = (self.topic.readers.len(), &mut self.topic.readers);
        readers.push(Reader {
            name: name.to_owned(),
            partitions: u32::MAX,
            reads: records::reads(events, self.clock),
            errors: records::errors(Content::Keyed, events, self.clock),
            ..Reader::default()
        });
        &mut readers[index]
    }

    /// The same for all members of a group.
    pub(super) fn add_group(&mut self, name: &str, events: &[Event]) -> &mut Reader {
        let reader = self.add_consumer(&format!("group {name}"), events);
        reader.group = Some(GROUP);
        reader
    }

    /// The same for a group that ends before it has reached the end of the log.
    pub(super) fn add_sample(&mut self, name: &str, events: &[Event]) {
        self.add_group(name, events).extent = Extent::Sample;
    }

    /// Adds a whole log, as it is after all events.
    pub(super) fn add_log(&mut self, name: &str, log: impl IntoIterator<Item = LogRecord>) {
        let (started, t) = (self.now(), now_ns());
        let read =
            |record: LogRecord| Event::Rec { t, p: record.partition, o: record.offset, v: record.value };
        self.add_consumer(name, &Vec::from_iter(log.into_iter().map(read))).started = started;
    }

    /// Adds the values that an application has processed, in any order. Their offsets are unknown, so no other client may name any.
    pub(super) fn add_output(&mut self, name: &str, values: &[&str]) {
        let written = self.topic.writers.iter().flat_map(|writer| &writer.writes).map(|write| &*write.id);
        let mut offsets = HashMap::new();
        for (value, offset) in written.chain(values.iter().copied()).zip(0..) {
            offsets.entry(value).or_insert(offset);
        }
        let record =
            |value: &&str| LogRecord { partition: 0, offset: offsets[value], value: (*value).into() };
        let mut log = Vec::from_iter(values.iter().map(record));
        log.sort_by_key(|record| record.offset);
        self.add_log(name, log);
    }

    /// Adds the errors of a client whose records are judged apart, or cannot be judged.
    pub(super) fn add_errors(&mut self, name: &str, events: &[Event]) {
        let reader = self.add_consumer(name, events);
        (reader.reads, reader.partitions) = (Vec::new(), 0);
    }

    /// The number of acknowledged records.
    pub(super) fn acknowledged(&self) -> usize {
        self.unread(&[]).len()
    }

    /// The acknowledged records that these values lack. It is for waiting, and no verdict.
    pub(super) fn unread(&self, values: &[&str]) -> Vec<&str> {
        let read: HashSet<&str> = values.iter().copied().collect();
        let writes = self.topic.writers.iter().flat_map(|writer| &writer.writes);
        let acknowledged = writes.filter(|write| matches!(write.outcome, Outcome::Acknowledged(_)));
        acknowledged.map(|write| &*write.id).filter(|id| !read.contains(id)).collect()
    }

    /// Fails while there is such a record.
    pub(super) fn check_read(&self, values: &[&str]) -> Result<(), String> {
        self.unread(values).first().map_or(Ok(()), |id| Err(format!("{id} is unread")))
    }

    /// `accepted`: the effects that are no fault where the table allows them.
    pub(super) fn judge(&self, accepted: &[Kind]) -> Judgement {
        self.judge_each(|_, kind| accepted.contains(&kind))
    }

    /// The faults of several logs that together must have each acknowledged record. No move excuses one that they lack.
    pub(super) fn judge_logs(&self, logs: &[ClusterLog]) -> Vec<String> {
        let mut trial = self.clone();
        trial.topic.readers.clear();
        trial.topic.on_last_cluster = None;
        trial.topic.writers.iter_mut().for_each(|writer| writer.errors.clear());
        let values: HashSet<&str> = logs.iter().flat_map(ClusterLog::values).collect();
        trial.add_output("the logs", &Vec::from_iter(values));
        trial.judge(EXACT).faults
    }

    /// Like [`Self::judge`], by the name of the client.
    pub(super) fn judge_each(&self, accepts: impl Fn(&str, Kind) -> bool) -> Judgement {
        let (mut topic, now) = (self.topic.clone(), self.now());
        for loss in topic.incidents.iter_mut().filter_map(|incident| incident.loss.as_mut()) {
            loss.until = loss.until.min(now);
        }
        let day = Day { topics: vec![topic], delay: self.delay, settling: SETTLING, ..Day::default() };
        let mut judgement = Judgement { faults: self.steps_back(), ..Judgement::default() };
        for verdict in day.judge() {
            for (kind, finding) in verdict.findings {
                let words = format!("{}: {} {}", verdict.client, finding.count, kind.title());
                if kind.class() != Class::Fault && accepts(&verdict.client, kind) {
                    judgement.effects.push(words);
                } else {
                    judgement.faults.push(format!("{words}, first {:.400}", finding.first));
                }
                judgement.counts.push((verdict.client.clone(), kind, finding.count));
            }
        }
        judgement
    }
}

impl Judgement {
    /// The highest count of any client.
    pub(super) fn most(&self, kind: Kind) -> usize {
        self.counts.iter().filter(|(_, of, _)| *of == kind).map(|(.., count)| *count).max().unwrap_or(0)
    }

    /// The count of one client.
    pub(super) fn count(&self, client: &str, kind: Kind) -> usize {
        let found = self.counts.iter().find(|(name, of, _)| name == client && *of == kind);
        found.map_or(0, |(.., count)| *count)
    }

    /// Its rows for the table of a drill.
    pub(super) fn figures(&self, part: &str, client: &str) -> Vec<Figure> {
        let list = |all: &[String]| if all.is_empty() { "none".to_owned() } else { all.join("; ") };
        let line = format!("{part}: broken promises");
        let faults = Figure::new((&line, "none"), client, &list(&self.faults), self.faults.is_empty());
        let effects = Figure::without_goal(&format!("{part}: allowed effects"), client, &list(&self.effects));
        [faults].into_iter().chain((!self.effects.is_empty()).then_some(effects)).collect()
    }

    /// The allowed effects, or the faults.
    pub(super) fn into_result(self) -> Result<String, String> {
        match (&self.faults[..], &self.effects[..]) {
            ([], []) => Ok("no finding".to_owned()),
            ([], effects) => Ok(format!("allowed: {}", effects.join("; "))),
            (faults, _) => Err(faults.join("\n")),
        }
    }
}

/// Whether the producers of a library are idempotent by default.
pub(super) fn is_idempotent(library: ClientKind) -> bool {
    use ClientKind::{Franz, Java, Java37, Java39, Java44, KafkaPython};
    matches!(library, Java | Java37 | Java39 | Java44 | Franz | KafkaPython)
}

/// The values that a driver has consumed.
pub(super) fn consumed(events: &[Event]) -> Vec<&str> {
    events
        .iter()
        .filter_map(|event| if let Event::Rec { v, .. } = event { Some(&**v) } else { None })
        .collect()
}

/// The errors that an application got.
pub(super) fn errors(events: &[Event]) -> Vec<String> {
    let error = |event: &Event| match event {
        Event::Err { msg, .. } => Some(msg.chars().take(400).collect()),
        _ => None,
    };
    events.iter().filter_map(error).collect()
}

/// A driver's lines without its errors from before a time, such as those of its start.
pub(super) fn steady(events: &[Event], since: u64) -> Vec<Event> {
    let counts = |event: &&Event| !matches!(event, Event::Err { t, .. } if *t < since);
    events.iter().filter(counts).cloned().collect()
}
