//! The copy of a `LogAppendTime` topic has `CreateTime`, so that it keeps its timestamps. That has to end before clients write there.

use super::link::{Fault, Side};
use crate::kafka::Brokers;
use pointsman_core::{
    limits::SETTLE_WAIT,
    log::{
        Topics,
        settings::{APPEND_TIME, Ledger, TIMESTAMP_TYPE},
    },
};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// A controller takes 10,000 changes in one request.
const AT_ONCE: usize = 2_000;
const PAUSE: Duration = Duration::from_millis(5);

/// The topics whose copy on a cluster needs it back, each with its ledger.
pub(crate) fn lacking_append_time(target: &Side, stored: &Topics) -> Vec<(Arc<str>, Ledger)> {
    let (mut all, topology) = (stored.ledgers_with(APPEND_TIME), target.cluster.topology.load());
    all.retain(|(topic, ledger)| {
        ledger.wanted(TIMESTAMP_TYPE) == Some(APPEND_TIME)
            && ledger.knows(target.id)
            && topology.topics.contains_key(topic)
    });
    all
}

/// Gives it to these topics. The copy has to end first.
pub(crate) fn restore_append_time(
    target: Side,
    topics: Vec<Arc<str>>,
) -> impl Future<Output = ()> + Send + use<> {
    Box::pin(async move {
        let mut fault = target.no_answer();
        let written = async {
            while let Err(last) = write(&target, &topics).await {
                fault = last;
                sleep(10 * PAUSE).await;
            }
        };
        if timeout(SETTLE_WAIT, written).await.is_err() {
            tracing::warn!(
                "records may keep their producers' timestamps until topics have LogAppendTime again: {}",
                fault.words()
            );
        }
    })
}

/// Ends when each broker shows the last change.
async fn write(target: &Side, topics: &[Arc<str>]) -> Result<(), Fault> {
    let (Some(last), mut brokers) = (topics.last_chunk::<1>(), Brokers::new(target)) else { return Ok(()) };
    for some in topics.chunks(AT_ONCE) {
        let (side, mut admin) = brokers.controller().await?;
        let names = Vec::from_iter(some.iter().map(|topic| &**topic));
        side.ask(admin.alter_all(&names, &[(TIMESTAMP_TYPE, Some(APPEND_TIME))])).await?;
    }
    for node in target.nodes() {
        // One that is down reads the change when it starts.
        let Ok((side, mut admin)) = brokers.admin(node).await else { continue };
        loop {
            let found = side.ask(admin.settings(last, Some(&[TIMESTAMP_TYPE]))).await?;
            if found
                .iter()
                .flat_map(|(_, settings)| settings)
                .flatten()
                .any(|setting| setting.value.as_deref() == Some(APPEND_TIME))
            {
                break;
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}
