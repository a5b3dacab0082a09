//! The rule that no two clusters acknowledge one partition.
//!
//! With one log each switch gives the new cluster higher offsets than all before. So a cluster that acknowledges after its successor shows as
//! an offset that goes back, whereas a failback does not. The clusters' own logs say which one has taken a record.

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use super::promises::{Effect, Mode};
use super::{Evidence, Kind, Verdict, Write};

/// Where the records of producers that never resend were written, as read from the brokers.
#[derive(Clone, Debug, Default)]
pub struct Origins {
    /// Their name in findings.
    pub name: String,
    /// For each [id](Write::id) the clusters that have the record from its producer, and not as a copy.
    pub clusters: HashMap<String, Vec<String>>,
    /// Whether acknowledgements arrive in the order in which instances get them from the brokers.
    pub has_exact_times: bool,
}

/// An acknowledged record.
struct Ack<'a> {
    write: &'a Write,
    offset: u64,
    flight: Range<Duration>,
    cluster: &'a str,
}

pub(super) fn judge(evidence: &Evidence<'_>, origins: &Origins) -> Verdict {
    let (mut verdict, mut acks) = (Verdict::new(&origins.name, Vec::new()), Vec::new());
    for write in evidence.topic.writers.iter().flat_map(|writer| &writer.writes) {
        let Some((offset, at)) = write.offset.zip(write.acknowledged()) else { continue };
        let flight = write.sent..at;
        match origins.clusters.get(&write.id).map(Vec::as_slice).unwrap_or_default() {
            [cluster] => acks.push(Ack { write, offset, flight, cluster }),
            // No log says which of them has acknowledged it.
            [_, _, ..] if may_be_replayed(evidence, &flight) => {}
            clusters => verdict
                .add(Kind::UnclearOrigin, || format!("{} of {flight:.1?} is on {clusters:?}", write.id)),
        }
    }
    acks.sort_by_key(|ack| (ack.write.partition, ack.offset));
    for (index, low) in acks.iter().enumerate() {
        for high in acks[index + 1..].iter().take_while(|high| high.write.partition == low.write.partition) {
            if let Some(kind) = compare(low, high, origins.has_exact_times)
                && evidence.truncations(&high.write.id, Effect::OffsetsAgain).next().is_none()
            {
                verdict.add(kind, || format!("{high}, and {low}"));
            }
        }
    }
    verdict
}

/// With `synchronous` Pointsman itself resends a record whose cluster fails.
fn may_be_replayed(evidence: &Evidence<'_>, flight: &Range<Duration>) -> bool {
    evidence
        .during(flight)
        .any(|incident| incident.mode == Mode::Synchronous && incident.promise().allows(Effect::ResentPlain))
}

fn compare(low: &Ack, high: &Ack, has_exact_times: bool) -> Option<Kind> {
    let goes_back = high.flight.end < low.flight.start || high.offset == low.offset;
    let is_overtaken = has_exact_times && high.flight.end < low.flight.end;
    if low.cluster == high.cluster {
        goes_back.then_some(Kind::OffsetWentBack)
    } else {
        (goes_back || is_overtaken).then_some(Kind::TwoClusters)
    }
}

impl fmt::Display for Ack<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has offset {} from {} at {:.3?}", self.write.id, self.offset, self.cluster, self.flight)
    }
}
