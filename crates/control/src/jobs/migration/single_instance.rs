//! The topics that a fleet without peers cannot migrate: it renews no transactional producer.

use super::{
    job::{Stop, Topics, refuse},
    requests::Requests,
    transactions::Held,
};
use pointsman_core::{config::refusals, log::migration::Extent};

/// Checks again while produces are held: a producer may have begun meanwhile. `ends`: one for each topic.
pub(super) async fn check_held(
    source: &mut Requests,
    held: &Held,
    topics: &Topics,
    ends: &[Extent],
) -> Result<(), Stop> {
    if let Some(id) = held.any_producer() {
        let fact = format!("the transactions of {id:?} use these topics");
        return refuse(refusals::FLEET_WITHOUT_PEERS.after(fact));
    }
    for (topic, extent) in topics.iter().zip(ends) {
        check_producers(source, topic, extent).await.map_err(|stop| stop.of(topic))?;
    }
    Ok(())
}

/// Leaders know the producers of all instances.
pub(super) async fn check_producers(source: &mut Requests, topic: &str, extent: &Extent) -> Result<(), Stop> {
    match source.transactional_producer(topic, extent.partitions.len(), false).await? {
        Some(id) => {
            let fact = format!("the producer with id {id} writes to it in transactions");
            refuse(refusals::FLEET_WITHOUT_PEERS.after(fact))
        }
        None => Ok(()),
    }
}
