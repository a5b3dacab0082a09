//! The rules for one writer, and for the copies of its records.

use std::collections::HashSet;
use std::time::Duration;

use super::promises::{COPIED_WITHIN, Effect, Event};
use super::{Copied, Error, Evidence, Incident, Kind, Verdict, Write, Writer};

pub(super) fn judge(evidence: &Evidence<'_>, writer: &Writer) -> Verdict {
    let acknowledged = || writer.writes.iter().filter_map(Write::acknowledged);
    let mut verdict = Verdict::new(&writer.name, acknowledged().collect());
    for error in &writer.errors {
        verdict.add(kind_of(evidence, writer, error), || error.text());
    }
    for refusal in &writer.refusals {
        verdict.add(kind_of_refusal(evidence, refusal), || refusal.text());
    }
    for time in &writer.steady {
        let mut times =
            Vec::from_iter(acknowledged().filter(|at| time.contains(at)).chain([time.start, time.end]));
        times.sort_unstable();
        for gap in times.windows(2).map(|pair| pair[0]..pair[1]) {
            if evidence.is_too_long(&gap, Duration::ZERO) {
                verdict.add(Kind::Silence, || format!("no acknowledgement at {gap:.1?}"));
            }
        }
    }
    if !writer.is_optional && acknowledged().all(|at| at < writer.alive_at) {
        verdict.add(Kind::Dead, || format!("no acknowledgement after {:.1?}", writer.alive_at));
    }
    for write in &writer.writes {
        let flight = write.commit_sent.unwrap_or(write.sent)..write.flight(write.sent).end;
        if evidence.is_too_long(&evidence.unrefused(&flight), Duration::ZERO) {
            verdict.add(Kind::Silence, || format!("{} was in flight at {flight:.1?}", write.id));
        }
    }
    let is_due = |copied: &&Copied| !evidence.allows(Effect::NoCopyYet, &(Duration::ZERO..copied.at));
    for copied in evidence.topic.copies.iter().filter(is_due) {
        for write in overdue(evidence, writer, copied) {
            verdict
                .add(Kind::Uncopied, || format!("{} of {:.1?}, at {:.1?}", write.id, write.sent, copied.at));
        }
    }
    super::refusal::judge(evidence, writer, &mut verdict);
    super::custody::judge(evidence, writer, &mut verdict);
    verdict
}

fn kind_of(evidence: &Evidence<'_>, writer: &Writer, error: &Error) -> Kind {
    if error.is_fatal && evidence.outages.iter().any(|outage| outage.explains_doubt(writer, error.at)) {
        return Kind::CommitInDoubt;
    }
    let has_transactions = writer.writes.iter().any(|write| write.transaction.is_some());
    evidence.kind_of(error, if has_transactions { Effect::Abort } else { Effect::ProducerError })
}

fn kind_of_refusal(evidence: &Evidence<'_>, refusal: &Error) -> Kind {
    let time = refusal.at..refusal.at;
    let aborts_it = |incident: &Incident| {
        incident.event != Event::LoneInstance && incident.promise().allows(Effect::Abort)
    };
    let is_explained = evidence.pauses(&time, Duration::ZERO).any(|(incident, _)| aborts_it(incident));
    if evidence.allows_error(Effect::Continued, refusal.at) && !is_explained {
        Kind::Discontinued
    } else {
        evidence.kind_of(refusal, Effect::Abort)
    }
}

/// The records that the standby lacks, although the copier has had the time.
fn overdue<'a>(evidence: &Evidence<'_>, writer: &'a Writer, copied: &Copied) -> Vec<&'a Write> {
    let Evidence { topic, day, .. } = evidence;
    let returns = topic.incidents.iter().filter(|incident| incident.event == Event::Return);
    let returned = returns
        .map(|incident| incident.time.start)
        .filter(|at| *at <= copied.at)
        .max()
        .map(|at| evidence.rejoined(at));
    let damages = topic.incidents.iter().filter(|incident| incident.promise().allows(Effect::CopiedAgain));
    let damaged =
        damages.filter(|incident| incident.time.start < copied.at).map(|incident| incident.time.end).max();
    let mut keys = HashSet::new();
    let sent =
        writer.writes.iter().rev().filter(|write| write.sent <= copied.at || copied.ids.contains(&write.id));
    // Compaction may have removed the others.
    let kept = sent.filter(|write| !topic.is_table || (keys.insert(&write.key) && !write.is_tombstone));
    let had_time = |at: Duration| {
        evidence.calm(&(at.max(returned.max(damaged).unwrap_or_default())..copied.at))
            > COPIED_WITHIN + day.delay
    };
    let was_destroyed = |write| {
        evidence.outages.iter().any(|outage| outage.time.start < copied.at && outage.has_destroyed(write))
    };
    // A chain of three is also looked at while one of its clusters is away.
    let is_away = |write| {
        let mut outages = evidence.outages.iter();
        outages.any(|outage| {
            outage.time.start < copied.at && copied.at < outage.time.end && outage.may_withhold(write)
        })
    };
    // Only a destroyed or damaged cluster takes copies with it.
    let losses = topic.incidents.iter().filter(|incident| incident.loss.is_some_and(|loss| loss.is_final));
    let destroyed = losses.map(|incident| incident.time.start).filter(|at| *at < copied.at).max();
    // A comparison says nothing about a cluster that it has left out.
    let comparable =
        |before: &&Copied| before.left_out.iter().all(|cluster| copied.left_out.contains(cluster));
    let mut earlier = topic.copies.iter().filter(comparable);
    let before = earlier.rfind(|before| before.at < copied.at && Some(before.at) > destroyed.max(damaged));
    let was_copied = |write: &Write| before.is_some_and(|before| before.ids.contains(&write.id));
    let journal = topic.journals.iter().find(|journal| journal.at == copied.at);
    kept.filter(|write| !copied.ids.contains(&write.id) && topic.custody.is_owed(write, copied.at))
        .filter(|write| journal.is_none_or(|journal| !journal.ids.contains(&write.id)))
        .filter(|write| {
            write.acknowledged().is_some_and(|at| was_copied(write) || had_time(at)) && !was_destroyed(write)
        })
        .filter(|write| !is_away(write))
        .collect()
}
