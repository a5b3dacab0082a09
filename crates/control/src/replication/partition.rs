//! What a copier knows of one partition, and the events that change it. All of it can be read from the clusters again.

use crate::kafka::Fault;
use pointsman_core::{
    Now,
    fleet::{Custody, Remark},
    log::{
        ClusterId, Log, Span,
        copy::{Cursor, ForeignTail, Writer},
        standby::{Delivered, Finding, Memory},
    },
};
use std::{fmt::Display, sync::Arc, time::Duration};

/// The pause after the first failure in a row. Each further one doubles it.
pub(super) const RETRY: Duration = Duration::from_millis(50);
const LONGEST_RETRY: Duration = Duration::from_secs(2);
/// The pause after a fault that needs an operator.
pub(super) const RETRY_STOPPED: Duration = Duration::from_secs(10);

/// Only the [table](super::table::Partitions) can change it, with [`Partition::apply`].
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) owner: Owner,
    /// Its handover between instances.
    pub(super) custody: Custody,
    /// A replay gets it in the place of the survey.
    pub(super) is_replayed: bool,
    /// When the survey takes it next.
    pub(super) due: Now,
    /// The end of the copy, as last checked or acknowledged. `None` while another instance copies it.
    pub(super) cursor: Option<Cursor>,
    /// Its lane has got all that is stable, and an open transaction holds back the rest.
    pub(super) is_held: bool,
    pub(super) memory: Memory,
    /// The log that `memory` refers to.
    log: Option<Log>,
    /// This copier has got further with it, or has found out why it cannot.
    pub(super) is_tried: bool,
    /// The last fault, until the copy gets further.
    pub(super) fault: Option<Fault>,
    pub(super) failures: u32,
    /// Why it needs an operator although the work goes on.
    pub(super) alarm: Option<String>,
    pub(super) announced: Option<Announced>,
    /// Until the delivery takes it.
    pub(super) order: Option<Box<Order>>,
    /// A leader epoch that a lane has met before the topology had it.
    seen_epoch: Option<i32>,
    /// The leader epoch of its last round.
    pub(super) tried_epoch: i32,
    pub(super) measured: Measured,
    pub(super) uncut: Option<Uncut>,
    /// Its log was found cut, and this copier has not compared the synchronous copy with it since.
    pub(super) is_cut: bool,
    /// The largest batch that its topic takes, once a lane has had it.
    pub(super) batch_bytes: Option<usize>,
}

/// What the next measurement needs of the last one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Measured {
    pub(super) was_empty: bool,
    /// The highest number at which its copy has ended.
    pub(super) longest_copy: i64,
    /// The standby's first offset, and since when it has been that.
    pub(super) start: (i64, Now),
}

/// A trouble that another instance has sent as a fact. It repeats that after each attempt.
#[derive(Debug, Clone)]
pub(super) struct Announced {
    /// `None`: it needs the leader, and no operator.
    why: Option<Arc<str>>,
    pub(super) until: Now,
}

/// The last leader on the active cluster that had all offsets before the open span.
#[derive(Debug, Clone, Copy)]
pub(super) struct Uncut {
    /// The first number of that span.
    pub(super) first: i64,
    pub(super) epoch: i32,
}

/// The task that works on a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Owner {
    #[default]
    Survey,
    Lane,
    /// Another instance of the fleet.
    Peer,
    Late,
    Audit,
    Replay,
}

/// A [`Step::Deliver`](pointsman_core::log::standby::Step::Deliver).
#[derive(Debug, Clone, Copy)]
pub(super) struct Order {
    pub(super) place: Span,
    pub(super) tail: Option<ForeignTail>,
    pub(super) is_table: bool,
    /// The order is void once the log has another open span.
    pub(super) open: Span,
    /// Where the standby's log begins, if the active cluster may have removed tombstones since the switch.
    pub(super) history: Option<i64>,
    /// The largest batch that the topic takes.
    pub(super) batch_bytes: usize,
    /// Where the log ends, if the standby has nothing behind the place.
    pub(super) log_end: Option<i64>,
}

/// What has happened to a partition.
#[derive(Debug)]
pub(super) enum Event {
    /// From the survey, which has it or has left it to another instance.
    Survey(SurveyEvent),
    /// From its lane.
    Lane(LaneEvent),
    /// From the fleet.
    Fleet(FleetEvent),
    /// Its task gives it back to the survey: at once, or after a fault with a pause.
    Returned(Result<(), Fault>),
    /// The delivery of late records has taken its order.
    DeliveryBegan,
    Delivered(Delivered, Writer),
    /// The standby may have compacted what the active cluster keeps; `false`: that is now the concern of another leader.
    AuditDue(bool),
    /// Whether the audit has found the copy equal.
    Audited(bool),
    Uncut(Uncut),
    /// The active cluster has cut the log of a synchronous topic.
    Cut,
    /// With the lag.
    Measured(Measured, Duration),
    ReplayBegan,
    ReplayEnded {
        is_accepted: bool,
    },
}

#[derive(Debug)]
pub(super) enum SurveyEvent {
    /// It has to check the partition.
    Claimed,
    /// Another instance does all that is needed.
    Left,
    /// The cause of its pause has passed.
    Hurried,
    /// So it has, because the standby has got other places.
    Placed(Log),
    /// Or because the active cluster has this new leader epoch.
    Elected(i32),
    /// A round has begun, in which the topology has this leader epoch.
    Began(i32),
    /// The round goes by this log.
    Read(Log),
    /// The machine has decided on a step for such a copy.
    Decided {
        is_whole: bool,
        is_empty: bool,
        alarm: Option<String>,
    },
    /// The step is a copy, and a lane gets the partition.
    Copies {
        cursor: Cursor,
        batch_bytes: usize,
        /// The standby's first offset at the check.
        start: i64,
    },
    /// The step is a copy, which another instance makes.
    Checked,
    Stores,
    Delivers(Box<Order>),
    Audits,
}

#[derive(Debug)]
pub(super) enum LaneEvent {
    /// The copy has got this far without a fault.
    Advanced(Cursor),
    /// See [`Partition::is_held`].
    Held,
    /// The next write has to begin with this cursor; `None`: the survey has to find one.
    Continues(Option<Cursor>),
    /// The copy has ended at this gap, or at the end of a span.
    Reached(Option<[i64; 2]>),
    /// It has fetched records of a leader epoch that was not checked.
    MetEpoch(i32),
    /// See [`Finding::Hole`].
    MetHole,
}

#[derive(Debug)]
pub(super) enum FleetEvent {
    /// The copy needs the leader.
    Stuck,
    /// On the leader: it has to check the copy itself.
    Taken,
    /// What the others report now, and whether this instance leads.
    Heard(Remark, bool),
    /// The outcome of [`Custody::next`].
    Reviewed(Custody),
    /// Another instance is stuck, or has stopped for this reason.
    Announced(Option<Arc<str>>),
    /// It has not repeated that.
    Expired,
}

impl Event {
    /// Whether healthy traffic causes it. It then gives neither the survey nor a lane a reason to act, unless it changes the custody.
    pub(super) fn is_routine(&self, partition: &Partition) -> bool {
        match self {
            Self::Lane(LaneEvent::Advanced(_) | LaneEvent::Held) => partition.fault.is_none(),
            Self::Measured(_, lag) => lag.is_zero(),
            Self::Fleet(FleetEvent::Heard(..)) => true,
            _ => false,
        }
    }
}

impl Partition {
    pub(super) fn apply(&mut self, event: Event, standby: ClusterId, now: Now) {
        match event {
            Event::Survey(event) => self.on_survey(event, standby, now),
            Event::Lane(event) => self.on_lane(&event),
            Event::Fleet(event) => self.on_fleet(event, now),
            Event::Returned(outcome) => self.on_return(outcome.err(), now),
            Event::DeliveryBegan => self.order = None,
            Event::Delivered(last, writer) => self.memory.note_delivery(last, writer, now),
            Event::AuditDue(true) => self.memory.needs_audit = true,
            Event::AuditDue(false) => (self.memory.needs_audit, self.memory.finding) = (false, Finding::None),
            Event::Audited(is_equal) => self.memory.note_audit(is_equal, now),
            Event::Uncut(uncut) => self.uncut = Some(uncut),
            Event::Cut => self.is_cut = true,
            Event::Measured(measured, lag) => (self.measured, self.memory.lag) = (measured, lag),
            Event::ReplayBegan => {
                self.is_replayed = true;
                if self.owner == Owner::Peer {
                    self.owner = Owner::Replay;
                }
            }
            Event::ReplayEnded { is_accepted } => {
                self.is_replayed = false;
                if self.owner == Owner::Replay && !is_accepted {
                    (self.owner, self.cursor) = (Owner::Survey, None);
                }
            }
        }
        debug_assert!(self.owner != Owner::Peer || self.cursor.is_none(), "{self:?}");
        debug_assert!(self.owner == Owner::Late || self.order.is_none(), "{self:?}");
    }

    fn on_survey(&mut self, event: SurveyEvent, standby: ClusterId, now: Now) {
        match event {
            SurveyEvent::Claimed => (self.owner, self.due) = (Owner::Survey, Now::ZERO),
            SurveyEvent::Left => self.leave(),
            SurveyEvent::Hurried => (self.due, self.failures) = (Now::ZERO, 0),
            SurveyEvent::Placed(log) => {
                self.follow(log, standby);
                (self.due, self.failures) = (Now::ZERO, 0);
            }
            SurveyEvent::Elected(epoch) => {
                (self.tried_epoch, self.due, self.failures) = (epoch, Now::ZERO, 0);
            }
            SurveyEvent::Began(epoch) => self.tried_epoch = epoch.max(self.seen_epoch.take().unwrap_or(-1)),
            SurveyEvent::Read(log) => self.follow(log, standby),
            SurveyEvent::Decided { is_whole, is_empty, alarm } => {
                self.memory.note_step(is_whole, is_empty, now);
                self.alarm = alarm;
            }
            SurveyEvent::Copies { cursor, batch_bytes, start } => {
                (self.owner, self.cursor, self.batch_bytes) = (Owner::Lane, Some(cursor), Some(batch_bytes));
                (self.memory.checked_start, self.is_cut) = (start, false);
            }
            SurveyEvent::Checked => {
                self.leave();
                // A fault that only its lane meets has to bring the partition back to the leader at once.
                self.failures = if self.keeps_failing() { self.failures } else { 0 };
                self.is_cut = false;
            }
            SurveyEvent::Stores => {
                self.custody.note_progress();
                self.cursor = None;
            }
            SurveyEvent::Delivers(order) => {
                (self.owner, self.order, self.is_tried) = (Owner::Late, Some(order), true);
            }
            SurveyEvent::Audits => (self.owner, self.is_tried) = (Owner::Audit, true),
        }
    }

    fn on_lane(&mut self, event: &LaneEvent) {
        let stands_still = matches!(event, LaneEvent::Advanced(cursor) if self.cursor == Some(*cursor));
        self.is_held = matches!(event, LaneEvent::Held) || (self.is_held && stands_still);
        match *event {
            LaneEvent::Advanced(cursor) => {
                self.custody.note_progress();
                (self.cursor, self.fault, self.failures, self.is_tried) = (Some(cursor), None, 0, true);
            }
            LaneEvent::Held => {}
            LaneEvent::Continues(cursor) => self.cursor = cursor,
            LaneEvent::Reached(gap) => self.memory.gap = gap,
            LaneEvent::MetEpoch(epoch) => self.seen_epoch = Some(epoch),
            LaneEvent::MetHole => self.memory.finding = Finding::Hole,
        }
    }

    fn on_fleet(&mut self, event: FleetEvent, now: Now) {
        match event {
            FleetEvent::Stuck => self.custody.note_stuck(),
            FleetEvent::Taken => self.custody.take(),
            FleetEvent::Heard(remark, leads) => self.custody.hear(remark, leads),
            FleetEvent::Reviewed(custody) => self.custody = custody,
            FleetEvent::Announced(why) => {
                let pause = if why.is_some() { RETRY_STOPPED } else { LONGEST_RETRY };
                self.announced = Some(Announced { why, until: now + pause * 3 / 2 });
            }
            FleetEvent::Expired => self.announced = None,
        }
    }

    fn on_return(&mut self, fault: Option<Fault>, now: Now) {
        let pause = match &fault {
            None => Duration::ZERO,
            Some(fault) if fault.is_transient() => self.retry_pause(),
            Some(_) => RETRY_STOPPED,
        };
        self.owner = if self.is_replayed { Owner::Replay } else { Owner::Survey };
        (self.due, self.is_held) = (now + pause, false);
        self.failures = self.failures.saturating_add(fault.is_some().into());
        self.is_tried |= fault.is_some();
        self.fault = fault;
    }

    fn leave(&mut self) {
        self.custody.note_left();
        // Its next copier meets the same hole.
        self.memory.finding = Finding::None;
        (self.owner, self.cursor, self.fault, self.alarm) = (Owner::Peer, None, None, None);
    }

    /// Progress belongs to the stored places, so it outlasts a change that was refused.
    fn follow(&mut self, log: Log, standby: ClusterId) {
        let has_changed =
            |before: &Log| (before.places(standby), before.open()) != (log.places(standby), log.open());
        if self.log.as_ref().is_some_and(has_changed) {
            self.memory.note_store();
        }
        self.log = Some(log);
    }

    fn retry_pause(&self) -> Duration {
        LONGEST_RETRY.min(RETRY * (1 << self.failures.min(8)))
    }

    /// Whether a further failure would make it [stuck](FleetEvent::Stuck).
    pub(super) fn keeps_failing(&self) -> bool {
        self.retry_pause() == LONGEST_RETRY
    }

    /// Whether the standby has got other places since the last step.
    pub(super) fn has_new_places(&self, log: &Log, standby: ClusterId) -> bool {
        self.log.as_ref().is_some_and(|before| before.places(standby) != log.places(standby))
    }

    /// What an operator has to do, by the checks of this instance.
    pub(super) fn own_need(&self) -> Option<&dyn Display> {
        match (&self.fault, &self.alarm) {
            (Some(fault), _) if fault.is_lasting() => Some(fault),
            (_, Some(why)) => Some(why),
            (_, None) => None,
        }
    }

    fn is_left_to_peer(&self) -> bool {
        self.owner == Owner::Peer && !self.custody.is_taken()
    }

    /// Whether another instance copies it, and none says that it does not get further.
    pub(super) fn is_well_elsewhere(&self) -> bool {
        self.is_left_to_peer() && !self.custody.remark().is_troubled && self.announced.is_none()
    }

    fn peers_stop(&self) -> Option<&Arc<str>> {
        let announced = self.announced.as_ref().filter(|_| self.is_left_to_peer());
        self.custody.remark().stop.as_ref().or_else(|| announced?.why.as_ref())
    }

    /// The same, or on a follower by the word of another instance.
    pub(super) fn need(&self) -> Option<&dyn Display> {
        self.own_need().or_else(|| self.peers_stop().map(|why| why as &dyn Display))
    }

    /// Whether its copy does not go on without an operator.
    pub(super) fn is_stopped(&self) -> bool {
        self.fault.as_ref().is_some_and(Fault::is_lasting) || self.peers_stop().is_some()
    }

    /// What an operator has to do, or else why it is retried.
    pub(super) fn reason(&self) -> Option<String> {
        self.need().map(ToString::to_string).or_else(|| self.fault.as_ref().map(Fault::to_string))
    }

    /// See [`CopyReport::troubled`](pointsman_core::fleet::CopyReport::troubled).
    pub(super) fn is_troubled(&self) -> bool {
        self.custody.is_troubled(self.own_need().is_some())
    }
}
