//! The path of a decision that somebody waits for: propose, store, publish, confirm.
//!
//! A single instance is a fleet of one. Its store is a file, and it confirms a generation as soon as the file has it. Only the order differs: a
//! fleet publishes nothing before it is stored, whereas a single instance publishes at once, so that a slow disk delays no switch.

use super::{events::Event, reconciler::Reconciler};
use pointsman_core::fleet::Report;
use std::sync::Arc;

impl Reconciler {
    /// Proposes what has changed, in a generation that no earlier proposal has. Returns that generation.
    pub(super) fn decide(&mut self) -> u64 {
        self.publish_next();
        let (ticket, generation) = (self.save(), self.generation);
        if self.fleet.is_none() {
            let events = self.events.clone();
            self.around.tasks.spawn(async move {
                ticket.stored().await;
                events.send(Event::Stored(generation));
            });
        }
        generation
    }

    /// Whether a [decided](Self::decide) generation is stored, and no instance serves with an older one.
    pub(super) fn is_confirmed(&self, generation: u64) -> bool {
        self.fleet.as_ref().map_or(self.stored >= generation, |fleet| fleet.member.has_passed(generation))
    }

    /// The other registered instances. One that is not registered has no permit.
    pub(super) fn others(&self) -> impl Iterator<Item = (&Arc<str>, &Report)> {
        self.fleet.iter().flat_map(|fleet| {
            fleet.member.view().instances.iter().filter(|(name, _)| *name != fleet.member.name())
        })
    }
}
