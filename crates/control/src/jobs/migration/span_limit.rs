//! The limits on spans, which a migration adds to like a planned switch.

use super::{
    Run,
    job::{Stop, refuse},
};
use pointsman_core::{failover::Refusal, snapshot::VirtualCluster};

/// Refuses a migration while the logs of its virtual cluster are full.
pub(super) async fn check(run: &Run, of: &VirtualCluster) -> Result<(), Stop> {
    let status = run.handle.status().await.map_err(|_| Stop::Interrupted)?;
    let own = status.virtual_clusters.iter().find(|own| own.name == of.name);
    let Some(topic) = own.and_then(|own| own.spans.full_topic()) else { return Ok(()) };
    let refusal = Refusal::TooManySpans(topic.clone());
    refuse(format!("{refusal}: {}", refusal.remedy()))
}
