//! The course of one round of `--endurance`. The servers outlive it, and the clients do not.

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use super::{Applications, Event, Play, Rng};

/// The time after each event. A member may learn of a switch only with its next heartbeat, after up to 5 s.
const AFTERMATH: Duration = Duration::from_secs(6);

/// The events of a round, each with the time until its clients worked again.
pub(in crate::drill::day) type Windows = Vec<(Event, Range<Duration>)>;

impl Play<'_> {
    /// Plays to the end, also after an event that fails. The topics must be empty.
    pub(in crate::drill::day) fn round(
        &mut self,
        events: &[Event],
        rng: &mut Rng,
    ) -> Result<Windows, String> {
        (self.round, self.step, self.has_migrated) = (self.round + 1, 0, self.orders_chain != 0);
        if self.round > 1 {
            self.applications = Applications::new(self.options, None, self.journal)?;
        }
        self.start_clients()?;
        let played: Result<Windows, String> = events.iter().map(|event| self.timed(*event, rng)).collect();
        let finished = self.finish();
        self.applications.wait_ended();
        played.and_then(|windows| finished.map(|()| windows))
    }

    fn timed(&mut self, event: Event, rng: &mut Rng) -> Result<(Event, Range<Duration>), String> {
        self.step += 1;
        let event = self.spare_first_instance(event, rng);
        self.journal.note(&format!("{}.{} {}", self.round, self.step, event.name()));
        let begun = self.journal.clock.now();
        self.perform(event).map_err(|why| format!("event {}, {}: {why}", self.step, event.name()))?;
        sleep(AFTERMATH);
        self.applications.wait_steady();
        // Before a loss the drill itself pauses the readers.
        let begun = self.lost.as_ref().map_or(begun, |lost| lost.failover.start.max(begun));
        Ok((event, begun..self.journal.clock.now()))
    }

    /// Chooses the event's instance. The first one never ends, because a new process would hide a leak. As the leader it is paused instead.
    fn spare_first_instance(&mut self, event: Event, rng: &mut Rng) -> Event {
        if event == Event::KillLeader && !self.stage.instances[1..].iter().any(super::Instance::leads) {
            self.stage.chosen = 0;
            return Event::PauseInstance;
        }
        let spared = usize::from(event.ends_process());
        self.stage.chosen = spared + rng.below(self.stage.instances.len() - spared);
        event
    }
}
