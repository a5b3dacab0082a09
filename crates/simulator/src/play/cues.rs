//! Steps that go by what happens, not by the clock. So a case still meets its situation when the timing of Pointsman has changed.

use super::Play;
use crate::{
    log,
    plan::{Event, Fault, Step},
    stage::{PATIENCE, undecided_ids},
    sys,
};
use std::time::Duration;

/// How often the logs are read for an open transaction. A slow one stays open ten times as long after its last record.
const LOOK: Duration = Duration::from_millis(30);

impl Play {
    /// Prepares what the fault of a step needs, and carries the step out.
    pub(super) fn play(&mut self, mut step: Step) -> Result<(), String> {
        if let Some((_, fault)) = &mut step.fault {
            let down = Duration::ZERO;
            match fault {
                Fault::RestartLeader => *fault = Fault::Restart { instance: self.stage.leader()?, down },
                Fault::CrashLeader => *fault = Fault::Crash { instance: self.stage.leader()?, down },
                _ => {}
            }
        }
        step.cue.into_iter().for_each(log::expect);
        self.apply(&step)
    }

    /// Returns right after the turn in which a process has logged an expected text.
    pub(super) fn await_logged(&mut self, text: &str) -> Result<(), String> {
        self.stage.machine.run_until(PATIENCE, || !log::is_missing(text));
        if log::is_missing(text) { Err(format!("nobody has logged \"{text}\"")) } else { Ok(()) }
    }

    /// Returns when a transaction has just got its last record on the active cluster.
    pub(super) fn open_transaction(&mut self, commits: bool) -> Result<(), String> {
        let topic = self.payments.clone().ok_or("the day has no transactions")?;
        let active = self.stage.active(self.stage.setup.chains.len() - 1)?;
        let (cluster, real) = (self.stage.cluster(active).clone(), self.stage.real(&topic.name));
        let deadline = sys::now() + PATIENCE;
        // One that is complete already may be about to end.
        for is_complete in [false, true] {
            while (undecided_ids(&cluster, &real).len() == usize::from(topic.partitions)) != is_complete {
                if sys::now() >= deadline {
                    return Err("no further transaction begins".into());
                }
                self.stage.machine.run_for(LOOK);
            }
        }
        self.applications.decide_transaction(commits);
        Ok(())
    }
}

/// Looks for the text of each [`Event::Logged`] from now on.
pub(super) fn expect_lines(steps: &[Step]) {
    for step in steps {
        if let Event::Logged(text) = step.event {
            log::expect(text);
        }
    }
}
