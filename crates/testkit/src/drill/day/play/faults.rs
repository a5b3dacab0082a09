//! Faults of Pointsman and etcd that no seed draws, and how a fault meets a command.

use std::fs;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use super::super::chain_status;
use super::{FLEET_FAULT, Instance, Play, Process, Rng};

/// The longest time from the first step of a command to its fault, in milliseconds. The bounds take turns, because a command's length varies.
const STRIKE_WITHIN: [usize; 3] = [400, 10, 50];

impl Play<'_> {
    /// Runs a command. After a pending fault the operator repeats it.
    pub(super) fn command(&mut self, line: &str) -> Result<(), String> {
        if let Some(fault) = self.pending_fault.take() {
            let (before, other) = (self.decisions(), (self.stage.chosen + 1) % self.stage.instances.len());
            let mut command = self.stage.command_at(other, line);
            let mut running = Process::spawn(line, command.stdout(Stdio::null()).stderr(Stdio::null()))?;
            while running.is_alive() && self.decisions() == before {
                sleep(Duration::from_millis(1));
            }
            let mut rng = Rng::new(self.journal.clock.now().subsec_nanos().into());
            sleep(rng.ms(0, STRIKE_WITHIN[self.step % STRIKE_WITHIN.len()]));
            let when = if running.is_alive() { "during" } else { "after" };
            self.journal.note(&format!("{} strikes {when} the command", fault.name()));
            self.perform(fault)?;
            running.wait_exit(self.options.patience)?;
        }
        self.stage.command(line)
    }

    /// `state`: the file that the next process finds.
    pub(super) fn crash_with_state(&mut self, state: Option<Vec<u8>>) -> Result<(), String> {
        self.instance().process.kill();
        let file = self.stage.state_file();
        let changed = state.map_or_else(|| fs::remove_file(&file), |state| fs::write(&file, state));
        changed.map_err(|e| format!("{}: {e}", file.display()))?;
        self.stage.launch(Instance::restart)
    }

    pub(super) fn kill_member(&mut self) -> Result<(), String> {
        self.stage.etcd[self.stage.chosen].kill();
        sleep(FLEET_FAULT);
        let written = self.applications.wait_written();
        self.stage.start_etcd().and(written)
    }

    pub(super) fn kill_instance(&mut self) -> Result<(), String> {
        self.instance().process.kill();
        sleep(FLEET_FAULT);
        let written = self.applications.wait_written();
        self.stage.launch(Instance::restart).and(written)
    }

    /// Something that changes with the first step of a command.
    fn decisions(&self) -> Option<Vec<u8>> {
        if !self.setup.is_fleet {
            return fs::read(self.stage.state_file()).ok();
        }
        let status = self.stage.instances[self.stage.chosen].get("/v1/status").ok()?;
        serde_json::to_vec(&[&status["fleet"]["generation"], &chain_status(&status, 0)["switching_to"]]).ok()
    }
}
