//! With switch points, a member keeps its numeric position over a move until it rejoins. On a cluster with a longer log it then reads old records.

use super::Play;
use crate::{stage::PATIENCE, sys};

impl Play {
    /// Lets the writers go on until no log of a chain is longer on its standby.
    pub(super) fn outgrow_standby(&mut self, chain: usize) -> Result<(), String> {
        let (active, deadline) = (self.stage.active(chain)?, sys::now() + PATIENCE);
        let clusters = [active, self.stage.setup.standby(chain, active)];
        while self.applications.names().iter().any(|topic| self.is_shorter(topic, clusters)) {
            if sys::now() >= deadline {
                return Err(format!("the logs on {active} do not grow"));
            }
            self.burst();
        }
        Ok(())
    }

    fn is_shorter(&self, topic: &str, clusters: [&str; 2]) -> bool {
        let [active, standby] = clusters.map(|name| self.stage.cluster(name).ends(&self.stage.real(topic)));
        standby.iter().any(|(index, end)| active.get(index).unwrap_or(&0) < end)
    }
}
