//! Carries out each [`Step::Audit`](pointsman_core::log::standby::Step::Audit), one partition at a time.

use super::{compare::Outcome, partitions::Comparer};
use crate::replication::link::{Event, Link, Owner};
use std::sync::Arc;

pub(in crate::replication) async fn run(link: Arc<Link>) {
    loop {
        link.audits.notified().await;
        let due = Vec::from_iter(
            link.partitions()
                .iter()
                .filter(|(_, partition)| partition.owner == Owner::Audit)
                .map(|(key, _)| key.clone()),
        );
        let mut comparer = Comparer::new(&link);
        for key in due {
            let outcome = comparer.audit(&key).await.map(|outcome| {
                link.send(&key, Event::Audited(matches!(outcome, Outcome::Equal(_))));
            });
            if link.view().share.leads {
                link.take_over(&key);
            }
            link.give_back(&key, outcome);
        }
    }
}
