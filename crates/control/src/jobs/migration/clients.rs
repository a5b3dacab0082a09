//! What only the instance that serves a client knows, and forbids a cut. In a fleet each instance checks its own clients.

use super::{chain_checks, job::Topics};
use pointsman_core::{Now, snapshot::Chain};

/// Why topics cannot leave their chain now, although produces are held. It asks a fleet about failed batches, for the next attempt.
pub(crate) fn objection(source: &Chain, topics: &Topics, now: Now) -> Option<String> {
    source.order_guard.inquire(|topic| topics.contains(topic), now);
    topics.iter().find_map(|topic| {
        let retry =
            source.order_guard.awaits(topic, now).then_some("a producer has yet to resend a failed batch");
        retry
            .or_else(|| chain_checks::awaited_rejoin(source, topic, now))
            .map(|why| format!("topic {topic}: {why}"))
    })
}
