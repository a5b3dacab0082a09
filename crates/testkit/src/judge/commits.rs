//! The rules for a group that looks up its offset: a commit never goes back, and one in a transaction stands and falls with its records.

use std::time::Duration;

use super::outage::Outage;
use super::promises::{COPIED_WITHIN, Effect, Event};
use super::{Evidence, Extent, Kind, Outcome, Reader, Topic, Verdict};

/// A group with one client, which commits rising offsets of one partition.
#[derive(Clone, Debug, Default)]
pub struct Committer {
    /// Its name in findings.
    pub name: String,
    /// The partition.
    pub partition: u32,
    /// The place in the day of the topic that its transactions write to.
    pub output: usize,
    /// Its commits, in the order in which it sent them.
    pub commits: Vec<Commit>,
    /// What it was told. It asks only between transactions.
    pub lookups: Vec<OffsetLookup>,
}

/// An offset that was sent, or may have been.
#[derive(Clone, Debug, Default)]
pub struct Commit {
    /// The offset.
    pub offset: u64,
    /// When it was sent.
    pub sent: Duration,
    /// What its application knows.
    pub outcome: Outcome,
    /// The [ids](super::Write::id) of the records of its transaction. Empty without one.
    pub records: Vec<String>,
}

/// An OffsetFetch.
#[derive(Clone, Copy, Debug)]
pub struct OffsetLookup {
    /// When it was first sent.
    pub asked: Duration,
    /// When it was answered.
    pub at: Duration,
    /// `None`: the group has no offset.
    pub offset: Option<u64>,
}

/// One lookup, with the commits before it.
struct Check<'a> {
    evidence: &'a Evidence<'a>,
    committer: &'a Committer,
    lookup: OffsetLookup,
}

pub(super) fn judge<'a>(evidence: &'a Evidence<'a>, committer: &'a Committer) -> Verdict {
    let mut verdict =
        Verdict::new(&committer.name, committer.commits.iter().filter_map(Commit::acknowledged).collect());
    for &lookup in &committer.lookups {
        let check = Check { evidence, committer, lookup };
        let missing = check.commits().filter(|commit| lookup.offset < Some(commit.offset));
        let (in_gap, missing): (Vec<&Commit>, Vec<&Commit>) =
            missing.partition(|commit| check.is_in_gap(commit));
        for commit in missing {
            let example = || {
                format!(
                    "{} of {:.1?} is {:?} at {:.1?}",
                    commit.offset, commit.sent, lookup.offset, lookup.at
                )
            };
            if commit.acknowledged().is_some_and(|at| !check.may_be_uncopied(at)) {
                verdict.add(Kind::CommitLost, example);
            }
            if check.has_records(commit) == Some(true) && !check.may_be_forgotten(commit) {
                verdict.add(Kind::RecordsWithoutOffset, example);
            }
        }
        // The beginning of a gap can be any offset.
        let has_gone_back = in_gap.iter().any(|commit| commit.acknowledged().is_some());
        let sources = Vec::from_iter(check.commits().filter(|commit| lookup.offset == Some(commit.offset)));
        if let Some(last) = sources.last()
            && sources.iter().all(|commit| check.has_records(commit) == Some(false))
            && !has_gone_back
        {
            verdict.add(Kind::OffsetWithoutRecords, || {
                format!("{} at {:.1?}, without {:?}", last.offset, lookup.at, last.records)
            });
        }
    }
    verdict
}

impl Commit {
    fn acknowledged(&self) -> Option<Duration> {
        match self.outcome {
            Outcome::Acknowledged(at) => Some(at),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }
}

impl Check<'_> {
    fn commits(&self) -> impl Iterator<Item = &Commit> {
        self.committer.commits.iter().filter(|commit| commit.sent < self.lookup.asked)
    }

    /// Whether the next snapshot has records of a transaction. `None`: there is no transaction, or no snapshot.
    fn has_records(&self, commit: &Commit) -> Option<bool> {
        let output =
            self.evidence.day.topics.get(self.committer.output).filter(|_| !commit.records.is_empty())?;
        Some(self.next_snapshot(output)?.reads.iter().any(|read| commit.records.contains(&read.id)))
    }

    /// Where clients have waited for the lost cluster, its uncopied offsets are a gap. All positions in it lead to the same record.
    fn is_in_gap(&self, commit: &Commit) -> bool {
        let (Some(found), Some(snapshot)) = (self.lookup.offset, self.next_snapshot(self.evidence.topic))
        else {
            return false;
        };
        let mut offsets = snapshot
            .reads
            .iter()
            .filter(|read| read.partition == self.committer.partition)
            .map(|read| read.offset);
        self.outages(Effect::UncopiedCommits).any(|outage| outage.promise.allows(Effect::Lasts))
            && !offsets.any(|offset| (found..commit.offset).contains(&offset))
    }

    /// Whether a commit that was acknowledged at this time may be only on a lost cluster, for which nobody has waited.
    fn may_be_uncopied(&self, at: Duration) -> bool {
        self.outages(Effect::UncopiedCommits).any(|outage| {
            let calm = self.evidence.calm(&(at..outage.time.start));
            !outage.promise.allows(Effect::Lasts)
                && at <= outage.last_answer
                && calm <= COPIED_WITHIN + self.evidence.day.delay
        })
    }

    /// Only the instance knows which offsets belong to a transaction, unless it has peers.
    fn may_be_forgotten(&self, commit: &Commit) -> bool {
        self.outages(Effect::OffsetsForgotten).any(|outage| {
            let time = commit.sent..outage.time.start;
            let mut stops =
                self.evidence.during(&time).filter(|incident| incident.event == Event::LoneInstance);
            commit.sent <= outage.time.start && stops.any(|stop| stop.time.start < outage.time.start)
        })
    }

    /// The outages before the answer that allow an effect.
    fn outages(&self, effect: Effect) -> impl Iterator<Item = &Outage<'_>> {
        let all = self.evidence.outages.iter();
        all.filter(move |outage| outage.time.start <= self.lookup.at && outage.promise.allows(effect))
    }

    fn next_snapshot<'a>(&self, topic: &'a Topic) -> Option<&'a Reader> {
        let snapshots = topic.readers.iter().filter(|reader| reader.extent == Extent::Snapshot);
        snapshots.filter(|reader| reader.started >= self.lookup.at).min_by_key(|reader| reader.started)
    }
}
