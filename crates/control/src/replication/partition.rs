//! What a copier knows of one partition. All of it can be read from the clusters again.

use crate::kafka::Fault;
use pointsman_core::{
    Now,
    log::{
        ClusterId, Log, Span,
        copy::{Cursor, ForeignTail},
        standby::Memory,
    },
};
use std::fmt::Display;

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) owner: Owner,
    /// A replay gets it in the place of the survey.
    pub(super) is_replayed: bool,
    /// When the survey takes it next, or when the fault of another instance expires.
    pub(super) due: Now,
    /// The end of the copy, as last checked or acknowledged.
    pub(super) cursor: Option<Cursor>,
    pub(super) memory: Memory,
    /// The log that `memory` refers to.
    log: Option<Log>,
    /// The last fault, until the copy gets further.
    pub(super) fault: Option<Fault>,
    pub(super) failures: u32,
    /// Why it needs an operator although the work goes on.
    pub(super) alarm: Option<String>,
    /// Until the delivery takes it.
    pub(super) order: Option<Box<Order>>,
    /// A leader epoch that a lane has met before the topology had it.
    pub(super) seen_epoch: Option<i32>,
    /// The leader epoch of its last round.
    pub(super) tried_epoch: i32,
    /// While this instance checks the copy of another one: why that one has stopped.
    pub(super) peers_stop: Option<String>,
    /// Its log was empty at the last measurement.
    pub(super) was_empty: bool,
    /// The highest number at which a measurement has found its copy to end.
    pub(super) longest_copy: i64,
    /// The standby's first offset at the last measurement, and since when it has been that.
    pub(super) seen_start: (i64, Now),
    pub(super) uncut: Option<Uncut>,
    /// On a follower: until when the leader may not have seen that the copy needs an audit.
    pub(super) doubted_until: Now,
    /// Until when the leader works on it in the place of another instance.
    pub(super) taken_until: Now,
    /// The largest batch that its topic takes, once a lane has had it.
    pub(super) batch_bytes: Option<usize>,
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
    /// When clients left the standby.
    pub(super) left_ms: Option<i64>,
    /// The largest batch that the topic takes.
    pub(super) batch_bytes: usize,
    /// Where the log ends, if the standby has nothing behind the place.
    pub(super) log_end: Option<i64>,
}

impl Partition {
    /// Progress belongs to the stored places, so it outlasts a change that was refused.
    pub(super) fn follow(&mut self, log: &Log, standby: ClusterId) {
        if self.log.replace(log.clone()).is_some_and(|before| {
            (before.places(standby), before.open()) != (log.places(standby), log.open())
        }) {
            self.memory.note_store();
        }
    }

    /// Whether the standby has got other places since the last step.
    pub(super) fn has_new_places(&self, log: &Log, standby: ClusterId) -> bool {
        self.log.as_ref().is_some_and(|before| before.places(standby) != log.places(standby))
    }

    /// What an operator has to do.
    pub(super) fn need(&self) -> Option<&dyn Display> {
        match (&self.fault, self.alarm.as_ref().or(self.peers_stop.as_ref())) {
            (Some(fault), _) if fault.is_lasting() => Some(fault),
            (_, Some(why)) => Some(why),
            (_, None) => None,
        }
    }

    /// That, or else why it is retried.
    pub(super) fn reason(&self) -> Option<String> {
        self.need().map(ToString::to_string).or_else(|| self.fault.as_ref().map(Fault::to_string))
    }
}
