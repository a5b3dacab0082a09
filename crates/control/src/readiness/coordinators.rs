//! The logs of coordinators. A cluster creates them at their first use, which on a standby is the failover.

use super::kinds::NO_COORDINATOR;
use crate::kafka::{Admin, CallError, Connection};
use pointsman_core::{
    cluster::topology::Topology, observe::readiness::Finding, support::error::COORDINATOR_NOT_AVAILABLE,
};
use std::sync::Arc;

/// A group and a transactional id of the active cluster, if it has any. Their places are the key types of FindCoordinator.
pub(super) type Samples = [Option<Arc<str>>; 2];

/// Each topic with the broker's setting for its replicas, in the order of [`Samples`].
const LOGS: [(&str, &str); 2] = [
    ("__consumer_offsets", "offsets.topic.replication.factor"),
    ("__transaction_state", "transaction.state.log.replication.factor"),
];

pub(super) const LONGEST_TRANSACTION: &str = "transaction.max.timeout.ms";

pub(super) fn is_log(topic: &str) -> bool {
    LOGS.iter().any(|(name, _)| *name == topic)
}

pub(super) fn samples(names: &[Vec<Arc<str>>; 2]) -> Samples {
    names.each_ref().map(|all| all.first().cloned())
}

/// A broker's limit for the time-out of a transaction, in milliseconds; `None`: it does not show that.
pub(super) async fn longest_transaction(node: i32, connection: &mut Connection) -> Option<u64> {
    Admin::Broker(connection).broker_setting(node, LONGEST_TRANSACTION).await.ok()??.parse().ok()
}

/// The logs for which a standby has too few brokers. A broker that hides its settings leaves this to the canary.
pub(super) async fn check(
    (name, topology): (&Arc<str>, &Topology),
    (node, mut connection): (i32, Connection),
    samples: &Samples,
) -> Vec<Finding> {
    let (mut admin, brokers, mut found) =
        (Admin::Broker(&mut connection), topology.brokers.len(), Vec::new());
    for (key_type, ((topic, key), sample)) in (0..).zip(LOGS.into_iter().zip(samples)) {
        let Some(sample) = sample.as_ref().filter(|_| !topology.topics.contains_key(topic)) else { continue };
        let Ok(Some(value)) = admin.broker_setting(node, key).await else { continue };
        // The topic may only be hidden from this user. With too few brokers the lookup creates nothing.
        if value.parse().is_ok_and(|needed: usize| needed > brokers)
            && let Err(CallError::Code { code: COORDINATOR_NOT_AVAILABLE, .. }) =
                admin.coordinator_of(key_type, sample).await
        {
            let problem = format!(
                "{name} cannot create {topic}: it has {brokers} of the {value} brokers that {key} needs"
            );
            found.push(NO_COORDINATOR.found(name, &problem));
        }
    }
    found
}
