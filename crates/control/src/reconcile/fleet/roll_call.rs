//! Roll calls: which instances of a fleet do not answer.
//!
//! An instance that has just stopped still has its lease, and is not behind until the next generation. So the asking instance raises a number
//! in its report, and all others repeat the highest one that they read. Nothing is written while nobody asks.

use super::super::{
    membership::{Fleet, RollCall},
    reconciler::Reconciler,
};
use pointsman_core::{Now, fleet::View};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// How long a roll call waits for answers.
const WAIT: Duration = Duration::from_secs(1);
/// How long an instance is named after it has left or lost its lease.
const REMEMBERED: Duration = Duration::from_secs(30);

impl Reconciler {
    /// Replies with the instances that do not answer. Without a fleet there are none.
    pub(in super::super) fn begin_roll_call(&mut self, reply: oneshot::Sender<Vec<Arc<str>>>) {
        let Some(fleet) = &mut self.fleet else { return drop(reply.send(Vec::new())) };
        let calls = &mut fleet.roll_calls;
        calls.newest = calls.newest.saturating_add(1);
        calls.open.push(RollCall { number: calls.newest, until: self.around.clock.now() + WAIT, reply });
    }

    /// Ends the roll calls that all instances have answered, or whose time is up.
    pub(super) fn end_roll_calls(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let (calls, now) = (&mut fleet.roll_calls, self.around.clock.now());
        calls.left.retain(|_, until| now < *until);
        for call in std::mem::take(&mut calls.open) {
            let mut silent = Vec::new();
            for (name, report) in &fleet.member.view().instances {
                if name != fleet.member.name() && report.roll_call.is_some_and(|read| read < call.number) {
                    silent.push(name.clone());
                }
            }
            if silent.is_empty() || now >= call.until {
                silent.extend(calls.left.keys().cloned());
                drop(call.reply.send(silent));
            } else {
                calls.open.push(call);
            }
        }
    }
}

impl Fleet {
    /// Notes the roll calls in a new view, and who has left since the last one.
    pub(super) fn note_roll_calls(&mut self, new: &View, now: Now) {
        let calls = &mut self.roll_calls;
        let numbers = new.instances.values().filter_map(|report| report.roll_call);
        calls.newest = numbers.fold(calls.newest, u64::max);
        let gone = self.member.view().instances.keys().filter(|name| !new.instances.contains_key(*name));
        calls.left.extend(gone.map(|name| (name.clone(), now + REMEMBERED)));
        calls.left.retain(|name, _| !new.instances.contains_key(name));
    }
}
