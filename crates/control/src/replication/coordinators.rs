//! A cluster creates the logs of its coordinators at the first question for one. That takes seconds, which no switch should wait for.

use super::link::Link;
use crate::kafka::Brokers;
use pointsman_core::cluster::complaints::{GROUP_LOG, TRANSACTION_LOG};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// Time between two checks: at first, and at most after attempts in vain.
const PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(600)];

/// Asks the standby for each kind of coordinator that only the active cluster has. Readiness says why one cannot be created.
pub(super) async fn run(link: Arc<Link>) {
    let mut pause = PAUSES[0];
    loop {
        sleep(pause).await;
        let has = |log| {
            [&link.source, &link.target].map(|side| side.cluster.topology.load().topics.contains_key(log))
        };
        let lacking = Vec::from_iter(
            (0..).zip([GROUP_LOG, TRANSACTION_LOG]).filter(|(_, log)| has(*log) == [true, false]),
        );
        if lacking.is_empty() || !link.is_up() || !link.view().share.leads {
            pause = PAUSES[0];
            continue;
        }
        let mut target = Brokers::new(&link.target);
        for (key_type, _) in lacking {
            if let Ok((side, mut admin)) = target.controller().await {
                drop(side.ask(admin.coordinator_of(key_type, "pointsman")).await);
            }
        }
        pause = PAUSES[1].min(2 * pause);
    }
}
