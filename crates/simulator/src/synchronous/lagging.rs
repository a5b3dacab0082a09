//! A lean day with `replication: asynchronous`: transactions up to the loss of the active cluster, often while the copy is in trouble.

use super::{
    Day, PROCESS,
    script::{Lag, Role, Trouble},
};
use crate::{stage::PATIENCE, sys};
use std::time::Duration;

/// The high watermark in the answer for a closed span is that of the last poll. After so long it is final.
const POLLED_AFTER: Duration = Duration::from_secs(2);

impl Day {
    /// Writes the records whose offsets the transactions commit, and waits for their copy.
    pub(super) fn copy_input(&mut self) -> Result<(), String> {
        self.stage.await_complete()?;
        let input = self.client(Role::Plain).write_input();
        self.finish(input)?;
        self.stage.await_ready()?;
        self.stage.verify_copies()
    }

    pub(super) fn lose_lagging_cluster(&mut self, lag: &Lag) -> Result<(), String> {
        let (loss, mut tasks) = (sys::now() + lag.loss_at, Vec::new());
        for &counter in &lag.producers {
            let client = self.client(Role::Counting).count_until(counter, loss);
            tasks.push(self.stage.machine.spawn(PROCESS, client));
        }
        self.stage.machine.run_for(lag.trouble_at);
        let plain = self.client(Role::Neighbour).write_beside();
        self.finish(plain)?;
        self.begin(lag.trouble)?;
        self.stage.machine.run_for(loss.saturating_sub(sys::now()));
        self.heal()?;
        if lag.trouble == Trouble::Switch {
            self.stage.await_ready()?;
        }
        let (standby, since) = (self.clusters[1], self.lose(false, lag.crash)?);
        self.wait("no failover", |chain| chain["active"] == standby)?;
        self.note_failover(since);
        for mut task in tasks {
            self.stage.machine.finish(&mut task, PATIENCE).ok_or("a client is stuck")?;
        }
        self.stage.machine.run_for(POLLED_AFTER);
        self.read_all()?;
        if lag.returns {
            self.end_outage(false)?;
            self.stage.await_complete()?;
            self.stage.await_ready()?;
            self.stage.verify_copies()?;
            self.read_all()?;
        }
        Ok(())
    }
}
