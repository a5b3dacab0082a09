//! Carries out what the machine has decided.

use super::{Survey, questions::Subject};
use crate::{
    kafka,
    replication::{
        cuts,
        lane::{Checked, Copying, FIRST_IDLE_AFTER},
        link::{Change, Event, Fault, Link, Request, Vote},
        partition::{Order, SurveyEvent},
        topics::Settings,
    },
};
use pointsman_core::{
    Now,
    fleet::Duty,
    log::{
        OPEN, Places, Repeat, Span,
        copy::{Cursor, Packing},
        standby::{Cause, Facts, Halt, Holes, Step},
    },
};
use std::time::Duration;

/// Attempts after which an open transaction needs an operator: 90 s, which outlasts the default `transaction.timeout.ms`.
const OPEN_ATTEMPTS: u32 = 50;

impl Survey {
    /// Hands a partition to the task that goes on with it, or returns the change that has to be stored first.
    pub(super) async fn carry_out(&mut self, subject: &Subject, step: Step) -> Result<Option<Change>, Fault> {
        let (link, Subject { key, facts, .. }) = (self.link.clone(), subject);
        if link.topic_ids(&key.0) != Some(subject.ids) {
            return Err(Fault::transient("the topic was created again"));
        }
        let is_whole = facts.places().is_some_and(|places| places.is_whole);
        let (is_empty, alarm) = (facts.is_copy_empty(), raise_alarm(&link, subject, &step));
        link.send(key, Event::Survey(SurveyEvent::Decided { is_whole, is_empty, alarm }));
        check_mark(&link, subject, &step);
        match step {
            Step::Halt(halt) => return Err(fault(&link, subject, halt)),
            Step::Copy { cursor, rest, holes, .. } => self.copy(subject, (cursor, rest), holes).await?,
            _ if !link.view().share.leads => {
                link.note_stuck(key);
                return Err(Fault::transient("the leader has to store a new place"));
            }
            Step::Store { places, kept, former, cause } => {
                if let Some(Cause::Differs(number)) = cause {
                    cuts::exclude_at(&link, &mut self.source, key, number).await?;
                }
                cause.inspect(|cause| report(&link, subject, *cause));
                link.send(key, Event::Survey(SurveyEvent::Stores));
                let (log, before) = (key.clone(), facts.log.clone());
                return Ok(Some(Change {
                    log,
                    clusters: [facts.active, facts.standby],
                    before,
                    kept,
                    repeat: places.as_ref().and_then(|places| Repeat::new(key.1, places, &former)),
                    after: places,
                }));
            }
            Step::Deliver { place, tail, is_table } => {
                let Settings { batch_bytes, tombstones, .. } = self.configure(&key.0, self.begun).await?;
                let may_be_deleted = tail.is_none()
                    && place.cluster == facts.standby
                    && tombstones.is_some_and(|kept| has_outlasted(&link, facts, kept));
                let is_last = (place.cluster, place.end) == (facts.standby, facts.target.end);
                let log_end = is_last.then(|| facts.log.open().number(facts.source.end));
                let order = Box::new(Order {
                    place,
                    tail,
                    is_table,
                    open: *facts.log.open(),
                    history: may_be_deleted.then_some(facts.target.start),
                    batch_bytes,
                    log_end,
                });
                link.send(key, Event::Survey(SurveyEvent::Delivers(order)));
                link.late.notify_one();
            }
            Step::Audit => {
                link.send(key, Event::Survey(SurveyEvent::Audits));
                link.audits.notify_one();
            }
        }
        Ok(None)
    }

    async fn copy(
        &mut self,
        subject: &Subject,
        (cursor, rest): (Cursor, Span),
        holes: Holes,
    ) -> Result<(), Fault> {
        let (link, Subject { key, facts, ids, before }) = (self.link.clone(), subject);
        if cursor.offset == 0 && link.end_of_copy(key, link.partitions().get(key)) > Some(0) {
            // Its topic may have been created again. The copies would then count as records of the standby's own.
            self.target.present_epoch(key).await?;
        }
        // The first check of a copier knows no former leader, so no switch has to wait for it.
        if link.partitions().get(key).is_some_and(|known| known.uncut.is_some()) {
            cuts::exclude(&link, key, before.epoch)?;
        }
        if let Some((_, marks)) = link.synchronous.as_ref().filter(|_| facts.is_synchronous) {
            marks.note_check(&(key.clone(), ids[0]), before.epoch);
        }
        let view = link.view();
        if link.partitions().get(key).is_some_and(|known| link.duty(&view, key, known) != Duty::Copy) {
            link.send(key, Event::Survey(SurveyEvent::Checked));
            link.checked.notify_waiters();
            return Ok(());
        }
        let settings = self.configure(&key.0, Now::ZERO).await?;
        let (policy, is_whole) = (settings.policy(), facts.places().is_some_and(|places| places.is_whole));
        let stops_at_end = (!is_whole || holes == Holes::Audited) && rest.cluster == facts.active;
        let copying = Copying {
            rest,
            cursor,
            packing: Packing {
                batch_bytes: settings.batch_bytes,
                longest_gap: facts.places().map_or(0, Places::longest_gap),
            },
            ids: *ids,
            checked: Checked { epoch: before.epoch, start: facts.target.start, policy, at: link.now() },
            history_end: if stops_at_end { facts.source.end } else { OPEN },
            longest_lag: policy.longest_lag().filter(|_| is_whole),
            old_end: if holes == Holes::Suspect { facts.source.end } else { 0 },
            active_at: link.now(),
            idle_at: link.now() + FIRST_IDLE_AFTER,
            joined_end: facts.source.end,
            checked_starts: None,
            is_synchronous: is_whole && facts.is_synchronous,
        };
        self.lanes.add(&link, key, copying)
    }
}

/// Whether the active cluster has all of a log, and has gone on without the standby's tail for so long.
fn has_outlasted(link: &Link, facts: &Facts, time: Duration) -> bool {
    let left_ms = facts.left_ms.or_else(|| link.view().left_ms.iter().map(|(_, ms)| ms.cast_signed()).min());
    facts.log.spans().iter().all(|span| span.cluster == facts.active)
        && left_ms.is_none_or(|ms| Duration::from_millis(facts.now_ms.abs_diff(ms)) >= time)
}

/// An alarm stands while the work goes on, and ends only with a step that no longer finds its cause.
fn raise_alarm(link: &Link, Subject { key, .. }: &Subject, step: &Step) -> Option<String> {
    let (before, failures) = link.partitions().get(key).map(|known| (known.alarm.clone(), known.failures))?;
    let cluster = &*link.target.cluster.name;
    let alarm = match step {
        Step::Halt(halt @ Halt::DirectWriter) => Some(halt.to_string()),
        Step::Halt(halt @ (Halt::OpenTransaction(_) | Halt::Undecided | Halt::Cut))
            if failures > OPEN_ATTEMPTS =>
        {
            Some(halt.to_string())
        }
        Step::Copy { lacks: Some(numbers), .. } => Some(format!(
            "{cluster} has deleted records before offset {} that have not expired: delete the topic there to copy it again, or give \
             them up with DeleteRecords",
            numbers.end
        )),
        Step::Deliver { .. } | Step::Halt(Halt::OpenTransaction(_)) => before.clone(),
        _ => None,
    };
    if let Some(why) = &alarm {
        if alarm != before {
            tracing::error!(cluster, topic = &*key.0, partition = key.1, "the copy needs an operator: {why}");
        }
        link.announce(key, Some(why));
    }
    alarm
}

/// A standby is not in sync if it has less than answers have relied on.
fn check_mark(link: &Link, Subject { key, facts, before, .. }: &Subject, step: &Step) {
    let proved = match step {
        Step::Copy { rest, .. } => rest.first,
        Step::Store { places: Some(places), .. } => places.diverged().unwrap_or(places.end(facts.target.end)),
        _ => return,
    };
    if let Some((synchronous, marks)) = link.synchronous.as_ref().filter(|_| proved < before.mark) {
        marks.forget_partition(key, None);
        let why =
            format!("partition {} of topic {}: the clusters differ from offset {proved} on", key.1, key.0);
        (link.around.ask)(Request::Vote(
            synchronous.term,
            link.target.id,
            Vote::TopicsBehind([(key.0.clone(), why)].into()),
        ));
    }
}

fn fault(link: &Link, subject: &Subject, halt: Halt) -> Fault {
    match halt {
        Halt::Occupied => link.target.fault(kafka::Cause::Unfit(halt.to_string())),
        Halt::Excluded if subject.facts.places().is_none() => Fault::transient(halt.to_string()),
        Halt::Excluded | Halt::Stranger | Halt::Unrelated => Fault::lasting(halt.to_string()),
        Halt::OpenTransaction(_) | Halt::Undecided | Halt::Cut | Halt::DirectWriter => {
            Fault::transient(halt.to_string())
        }
    }
}

fn report(link: &Link, Subject { key: (topic, partition), .. }: &Subject, cause: Cause) {
    let cluster = &*link.target.cluster.name;
    match cause {
        Cause::Halt(Halt::Excluded) => {}
        Cause::Halt(_) => tracing::error!(cluster, %topic, partition, "{cause}"),
        _ => tracing::warn!(cluster, %topic, partition, "{cause}"),
    }
}
