//! What the last rehearsal says of a failover to one standby.

use super::kinds::{NOT_REHEARSED, REHEARSAL_FAILED};
use crate::state::rehearsals::{Identity, Rehearsed};
use pointsman_core::{
    observe::readiness::{Finding, LastRehearsal},
    support::date,
};
use std::sync::Arc;

/// A stored result, and the pair as it is now.
pub(super) struct Evidence<'a> {
    /// The error says why it was never read.
    pub(super) stored: Result<Option<&'a Rehearsed>, &'a str>,
    pub(super) clusters: [Identity; 2],
    pub(super) replication: &'static str,
}

impl Evidence<'_> {
    /// A result counts for the clusters that it was made on, and for its kind of replication.
    pub(super) fn judge(&self, standby: &Arc<str>) -> (Option<LastRehearsal>, Option<Finding>) {
        let stored = match self.stored {
            Ok(stored) => stored,
            Err(why) => {
                let problem = format!("the result of the last rehearsal cannot be read: {why}");
                return (None, Some(NOT_REHEARSED.found(standby, &problem)));
            }
        };
        let has_all = |last: &Rehearsed, is_same: fn(&Identity, &Identity) -> bool| {
            self.clusters
                .iter()
                .all(|now| last.clusters.iter().any(|then| then.id == now.id && is_same(then, now)))
        };
        let counts = |last: &&Rehearsed| last.replication == self.replication && has_all(last, |_, _| true);
        let other = self.clusters.iter().find(|cluster| !cluster.is_apache_kafka);
        let advice = |what: &str| {
            other.map(|other| {
                NOT_REHEARSED.found(standby, &format!("{} is not Apache Kafka, and {what}", other.name))
            })
        };
        let Some(last) = stored.filter(counts) else {
            return (
                None,
                advice(&format!("no {} failover was rehearsed on these clusters", self.replication)),
            );
        };
        let (at, same_versions) =
            (date::utc(last.at_ms), has_all(last, |then, now| then.version == now.version));
        let finding = match &last.failure {
            Some(why) => {
                Some(REHEARSAL_FAILED.found(standby, &format!("the rehearsal of {at} has failed at {why}")))
            }
            None if same_versions => None,
            None => advice(&format!("the brokers' versions have changed since the rehearsal of {at}")),
        };
        let (at_ms, passed, skipped) = (last.at_ms, last.failure.is_none(), last.skipped.clone());
        (Some(LastRehearsal { at_ms, passed, same_versions, skipped }), finding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::observe::readiness::Severity::{Blocker, Warning};

    fn cluster(id: &str, version: &str, is_apache_kafka: bool) -> Identity {
        Identity { name: id.into(), id: Some(id.into()), version: version.into(), is_apache_kafka }
    }

    #[test]
    fn a_failure_blocks_and_only_other_brokers_need_a_present_result() {
        let result = |replication: &str, id, version, failure: Option<&str>| Rehearsed {
            at_ms: 7,
            release: String::new(),
            replication: replication.into(),
            clusters: vec![cluster(id, version, true), cluster("a", "1", true)],
            skipped: Vec::new(),
            failure: failure.map(Into::into),
        };
        for (stored, is_shown, on_kafka, on_others) in [
            (None, false, None, Some(Warning)),
            (Some(result("synchronous", "b", "1", None)), true, None, None),
            (Some(result("synchronous", "b", "0", None)), true, None, Some(Warning)),
            (Some(result("asynchronous", "b", "1", None)), false, None, Some(Warning)),
            (Some(result("synchronous", "b", "0", Some("x"))), true, Some(Blocker), Some(Blocker)),
            (Some(result("synchronous", "replaced", "1", Some("x"))), false, None, Some(Warning)),
        ] {
            for (is_apache_kafka, expected) in [(true, on_kafka), (false, on_others)] {
                let clusters = [cluster("a", "1", true), cluster("b", "1", is_apache_kafka)];
                let evidence = Evidence { stored: Ok(stored.as_ref()), clusters, replication: "synchronous" };

                let (shown, finding) = evidence.judge(&"b".into());

                assert_eq!(
                    (shown.is_some(), finding.map(|of| of.severity)),
                    (is_shown, expected),
                    "{stored:?}"
                );
            }
        }
    }
}
