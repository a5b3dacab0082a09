//! The rules for a day on three sites: who has to be served, when the copy has to go on, and how much a destroyed cluster may take with it.

mod network;
#[cfg(test)]
mod tests;

pub use network::{Cause, Move, Network};

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::promises::{COPIED_WITHIN, COPY_RESUMES_WITHIN, Mode, NOTICED_WITHIN};
use super::{Copied, Day, Kind, Reader, Topic, Verdict, Write, Writer};
use crate::sites::{Links, Site};
use network::Stretch;

/// What Pointsman has said of a topic's copy. It excuses nothing, and only bounds a loss that a row allows.
#[derive(Clone, Copy, Debug)]
pub struct Announcement {
    /// When.
    pub at: Duration,
    /// The most offsets that any instance has called uncopied.
    pub uncopied: u64,
    /// An instance has said that it does not know. That lifts the bound only if the links left no instance that had to know.
    pub is_uncertain: bool,
}

impl Announcement {
    /// From the lag that each instance shows. `None`: it does not know.
    pub fn of(at: Duration, lags: &[Option<u64>]) -> Self {
        let uncopied = lags.iter().flatten().copied().max().unwrap_or(0);
        Self { at, uncopied, is_uncertain: lags.contains(&None) }
    }
}

/// A topic, without the incidents of cuts.
struct Rules<'a> {
    day: &'a Day,
    topic: &'a Topic,
    network: &'a Network,
    stretches: &'a [Stretch<'a>],
}

/// Each site has other incidents. So the day is judged once for each, and a client gets the verdict of its own site.
pub(super) fn judge(day: &Day, network: &Network) -> Vec<Verdict> {
    let whole = Links::default();
    let stretches = network.stretches(&whole);
    let with_waits = |topic: &Topic| {
        let incidents = [topic.incidents.clone(), network.waits(&stretches, topic, &day.topics)].concat();
        Topic { incidents, ..topic.clone() }
    };
    let day = &Day { topics: day.topics.iter().map(with_waits).collect(), ..day.clone() };
    let (mut view, mut verdicts) = (Day { network: None, ..day.clone() }, Vec::new());
    for site in
        BTreeSet::from_iter(day.topics.iter().flat_map(sites_of_clients).map(|(_, site)| site).chain([None]))
    {
        let incidents = network.incidents(&stretches, site);
        for (seen, topic) in view.topics.iter_mut().zip(&day.topics) {
            seen.incidents = [&topic.incidents[..], &incidents].concat();
        }
        let site_of = |verdict: &Verdict| {
            let mut clients = day.topics.iter().flat_map(sites_of_clients);
            clients.find(|(name, _)| *name == verdict.client).and_then(|(_, site)| site)
        };
        verdicts.extend(view.judge().into_iter().filter(|verdict| site_of(verdict) == site));
    }
    for topic in &day.topics {
        Rules { day, topic, network, stretches: &stretches }.judge(&mut verdicts);
    }
    if let Some(moved) = network
        .moves
        .iter()
        .find(|moved| moved.cause == Cause::Failover && !network::has_reason(moved, &stretches))
    {
        let mut verdict = Verdict::new("the fleet", Vec::new());
        verdict.add(Kind::NeedlessFailover, || format!("at {:.1?}", moved.time.end));
        verdicts.push(verdict);
    }
    verdicts
}

fn sites_of_clients(topic: &Topic) -> impl Iterator<Item = (&str, Option<Site>)> {
    let writers = topic.writers.iter().map(|writer| (&*writer.name, writer.site));
    writers.chain(topic.readers.iter().map(|reader| (&*reader.name, reader.site)))
}

impl Rules<'_> {
    fn judge(&self, verdicts: &mut [Verdict]) {
        for verdict in verdicts {
            if let Some(writer) = self.topic.writers.iter().find(|writer| writer.name == verdict.client) {
                self.check_writer(writer, verdict);
                self.check_copies(writer, verdict);
                self.check_announcements(writer, verdict);
            } else if let Some(reader) =
                self.topic.readers.iter().find(|reader| reader.name == verdict.client)
            {
                self.check_reader(reader, verdict);
            }
        }
    }

    fn check_writer(&self, writer: &Writer, verdict: &mut Verdict) {
        let Some(site) = writer.site else { return };
        let first = writer.writes.first().map(|write| write.sent);
        let answers =
            writer.writes.iter().filter_map(Write::acknowledged).chain(writer.chosen_aborts.clone());
        let progress = answers.chain(first).chain([writer.alive_at]);
        for wait in self.unserved(progress.filter(|at| Some(*at) >= first).collect(), site, Duration::ZERO) {
            verdict.add(Kind::Unserved, || format!("no acknowledgement in {site:?} at {wait:.1?}"));
        }
    }

    /// An open transaction of a site that is cut off holds readers back, as it does without Pointsman.
    fn check_reader(&self, reader: &Reader, verdict: &mut Verdict) {
        let Some(site) = reader.site.filter(|_| self.topic.transaction_timeout.is_zero()) else { return };
        let session = reader.group.map_or(Duration::ZERO, |group| group.session_timeout);
        let progress = reader.reads.iter().map(|read| read.at).chain([reader.started]).collect();
        for wait in self.unserved(progress, site, session) {
            let due = wait.start..wait.end - self.day.settling;
            if self.writes().filter_map(Write::acknowledged).any(|at| due.contains(&at)) {
                verdict.add(Kind::Unserved, || format!("no record in {site:?} at {wait:.1?}"));
            }
        }
    }

    /// The times without progress in which a client had to be served, and which its own pace does not explain.
    fn unserved(&self, mut progress: Vec<Duration>, site: Site, session: Duration) -> Vec<Range<Duration>> {
        progress.sort_unstable();
        let mut waits = Vec::new();
        for stretch in self.stretches {
            let Some(possible) = self.network.possible(stretch, Some(site)) else { continue };
            let from = possible.start.max(stretch.settled_at) + session;
            let owed = progress.windows(2).map(|gap| gap[0].max(from)..gap[1].min(possible.end));
            waits.extend(
                owed.filter(|wait| wait.start + self.day.settling < wait.end && self.is_calm(wait, session)),
            );
        }
        waits
    }

    /// Compaction removes records of a table from either cluster. The rule for all days covers those.
    fn check_copies(&self, writer: &Writer, verdict: &mut Verdict) {
        for copied in self.topic.copies.iter().filter(|_| !self.topic.is_table && !writer.is_direct) {
            let Some(stretch) = self.stretches.iter().find(|stretch| stretch.time.contains(&copied.at))
            else {
                continue;
            };
            if !stretch.is_copying
                || !self.is_calm(&(copied.at.saturating_sub(COPIED_WITHIN)..copied.at), Duration::ZERO)
            {
                continue;
            }
            for write in writer.writes.iter().filter(|write| !copied.ids.contains(&write.id)) {
                if let Some(kind) = self.kind_of_lack(write, copied, stretch) {
                    verdict.add(kind, || format!("{} of {:.1?}, at {:.1?}", write.id, write.sent, copied.at));
                }
            }
        }
    }

    /// What it means that a record has no copy while one can be made. `None`: that is allowed.
    fn kind_of_lack(&self, write: &Write, copied: &Copied, stretch: &Stretch) -> Option<Kind> {
        let acknowledged = write.acknowledged().filter(|at| *at + self.day.delay < copied.at)?;
        if !self.topic.custody.is_owed(write, copied.at) || self.was_destroyed(write, copied.at) {
            return None;
        }
        // The journal has the records of a transaction before the log does.
        let is_protected = self.network.mode == Mode::Synchronous
            && write.transaction.is_none()
            && stretch.in_sync_from.is_some_and(|from| from + self.day.delay <= acknowledged);
        let is_late =
            self.network.moves.iter().any(|moved| write.sent < moved.time.end && moved.time.end <= copied.at);
        let behind_transaction = if is_late { self.topic.transaction_timeout } else { Duration::ZERO };
        let resumed = stretch.time.start + COPY_RESUMES_WITHIN + behind_transaction;
        let is_overdue = resumed.max(acknowledged + COPIED_WITHIN) + self.day.delay < copied.at;
        if is_protected { Some(Kind::Unprotected) } else { is_overdue.then_some(Kind::CopyStalled) }
    }

    /// A destroyed cluster takes no more with it than Pointsman had called uncopied, apart from what it has not had the time to notice.
    fn check_announcements(&self, writer: &Writer, verdict: &mut Verdict) {
        for destroyed in self.network.destructions.iter().filter(|_| !self.topic.is_table) {
            let Some(announced) =
                self.topic.announcements.iter().rfind(|announced| announced.at <= *destroyed)
            else {
                continue;
            };
            if announced.is_uncertain && !network::has_steady_instance(announced.at, self.stretches) {
                continue;
            }
            let is_lost = |write: &&Write| {
                write.acknowledged().is_some_and(|at| at + NOTICED_WITHIN + self.day.delay < announced.at)
                    && self.is_lost_at(write, *destroyed)
                    && !self.was_destroyed(write, *destroyed)
            };
            let (lost, uncopied) = (self.writes().filter(is_lost).count() as u64, announced.uncopied);
            if lost > uncopied
                && let Some(write) = writer.writes.iter().find(is_lost)
            {
                verdict.add(Kind::Unannounced, || {
                    format!("{lost} at {destroyed:.1?}, such as {}, and {uncopied} were announced", write.id)
                });
            }
        }
    }

    /// Whether a record's only cluster may have been destroyed before this time.
    fn was_destroyed(&self, write: &Write, before: Duration) -> bool {
        self.network.destructions.iter().any(|at| *at < before && self.is_lost_at(write, *at))
    }

    fn is_lost_at(&self, write: &Write, destroyed: Duration) -> bool {
        let copied = self.topic.copies.iter().rfind(|copied| copied.at <= destroyed);
        write.sent <= destroyed + self.day.delay
            && copied.is_none_or(|copied| !copied.ids.contains(&write.id))
    }

    /// Whether no event but the cuts reaches into a time.
    fn is_calm(&self, time: &Range<Duration>, session: Duration) -> bool {
        !self
            .topic
            .incidents
            .iter()
            .any(|incident| incident.meets(time, incident.pause(session) + self.day.settling))
    }

    fn writes(&self) -> impl Iterator<Item = &Write> {
        self.topic.writers.iter().flat_map(|writer| &writer.writes)
    }
}
