//! Looks up the time-outs of transactional producers that began before this process.
//!
//! After a switch Pointsman registers a producer on the new cluster. With the default there, a long transaction would be aborted.

use super::link::{Fault, Link, Producers};
use crate::kafka::Brokers;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a fault.
const RETRY: Duration = Duration::from_secs(1);

pub(super) async fn run(link: Arc<Link>) {
    let Some(Producers { commits, ids, .. }) = &link.around.producers else { return };
    let mut source = Brokers::new(&link.source);
    loop {
        let Some(name) = commits.take_missed_timeout(ids.term()) else {
            source.close();
            sleep(INTERVAL).await;
            continue;
        };
        match look_up(&mut source, &name).await {
            Ok(Some(ms @ 1..)) => {
                commits.set_timeout(&name, ms);
                commits.holders.set_timeout(&name, Duration::from_millis(ms.unsigned_abs().into()));
            }
            Err(why) if why.is_transient() => {
                tracing::debug!(transactional_id = ?name, "a time-out is looked up later: {why}");
                commits.miss_timeout(&name, ids.term());
                sleep(RETRY).await;
            }
            Ok(_) | Err(_) => {}
        }
    }
}

async fn look_up(source: &mut Brokers, name: &str) -> Result<Option<i32>, Fault> {
    let Some((side, mut coordinator)) = source.transaction_coordinator(name).await? else { return Ok(None) };
    side.ask(coordinator.transaction_timeout(name)).await
}
