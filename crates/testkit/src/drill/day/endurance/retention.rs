//! The deletion of all records between two rounds. Like retention it happens on the brokers, and Pointsman has to notice it.

use std::time::Duration;

use super::super::{Setup, direct, play::PRICES, poll, stage::Stage};
use crate::drill::copies::Copies;
use crate::kafka::Cluster;

/// The age of what Pointsman knows of a log: it polls each second, and measures the lag each second.
const POLLED: Duration = Duration::from_millis(2500);
/// A fleet keeps what it has learnt from clients in etcd for 10 s. The number of those keys is chance.
const FACTS_EXPIRED: Duration = Duration::from_secs(11);

/// Returns when Pointsman is at rest.
pub(super) fn delete_records(stage: &Stage<'_>, setup: &Setup, patience: Duration) -> Result<(), String> {
    if setup.is_replicated {
        std::thread::sleep(POLLED);
        poll(patience, || Copies::read(&stage.instances[0])?.check(|topic| topic.lag_records == 0))?;
    }
    stage.chains.iter().flatten().try_for_each(|cluster| poll(patience, || empty(cluster)))?;
    std::thread::sleep(if setup.is_fleet { FACTS_EXPIRED } else { POLLED });
    Ok(())
}

fn empty(cluster: &Cluster) -> Result<(), String> {
    if direct::has_topic(cluster, PRICES)? {
        direct::set(cluster, Some(PRICES), "cleanup.policy", Some("compact,delete"))?;
    }
    direct::delete_records(cluster, |topic| !topic.starts_with("__"))
}
