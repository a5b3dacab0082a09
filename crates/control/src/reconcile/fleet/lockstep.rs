//! Tells the [lockstep](pointsman_core::fleet::lockstep) of an instance who may serve, before each extension of its permit.

use super::super::membership::Fleet;
use crate::clock::Clock;
use pointsman_core::{
    Now,
    fleet::{
        Lease,
        lockstep::{Pace, Roster},
    },
};

impl Fleet {
    /// Returns whether this instance may serve, as far as the tables of its peers are concerned.
    pub(super) fn keep_step(&mut self, now: Now) -> bool {
        let Some(steps) = &self.steps else { return true };
        let (peers, boot) = (self.member.peers().all, Clock::boot_time());
        let without_port = || {
            self.member
                .view()
                .instances
                .iter()
                .filter(|(name, report)| report.peer.is_none() && *name != self.member.name())
        };
        let outsiders =
            || without_port().filter(|(_, report)| !report.version.is_empty()).map(|(name, _)| &**name);
        let roster = Roster {
            members: peers.iter().map(|peer| peer.id.0).collect(),
            has_starting: without_port().any(|(_, report)| report.version.is_empty()),
            has_outsider: outsiders().next().is_some(),
            permit: self.member.serves_until(),
            is_unregistered: self.member.lease() == Lease::ServingWithout,
        };
        let mut lockstep = steps.lock();
        let (may_serve, pace) = (lockstep.tick(&roster, boot, now), lockstep.updates().pace());
        match (std::mem::replace(&mut self.figures.pace, pace), pace) {
            (Pace::CatchingUp | Pace::InStep, Pace::OutOfStep) => {
                let missed = peers.iter().filter(|peer| lockstep.missed(boot).any(|id| id == peer.id.0));
                tracing::warn!(
                    unreachable = ?Vec::from_iter(missed.map(|peer| &*peer.name).chain(outsiders())),
                    "not all instances reach each other, so a switch aborts transactions; check `peer_listen` on all of them"
                );
            }
            (Pace::OutOfStep, Pace::InStep) => tracing::info!("all instances reach each other again"),
            _ => {}
        }
        may_serve
    }
}
