//! The checks and the start of a reset by client id, for consumers without a group. Sessions do the rest: see [`Seeks`].
//!
//! [`Seeks`]: pointsman_core::groups::reset::Seeks

use super::{
    error::{Code, ResetError},
    steps::Plan,
};
use pointsman_core::{
    Now,
    config::refusals,
    groups::reset::{Seek, Selection, Target},
    limits,
    snapshot::VirtualCluster,
};

/// Refuses a reset if its target is undefined, or may not reach the consumer. `serving`: as the consumer sees it.
pub(super) fn check(serving: &VirtualCluster, topics: &[Selection], to: &Target) -> Result<(), ResetError> {
    if topics.iter().any(|of| serving.is_zoned(&of.topic) && serving.chain_of(&of.topic).is_none()) {
        return Err(Code::NotByClientId.because(refusals::ZONE_LOGS_AS_ONE.to_string()));
    }
    if serving.home().commits.holders.is_partial() {
        return Err(Code::NotByClientId.because(refusals::FLEET_WITHOUT_PEERS.to_string()));
    }
    if matches!(to, Target::Shift(_)) {
        return Err(Code::OutOfRange.because("a consumer without a group has no committed offset to shift"));
    }
    Ok(())
}

pub(super) fn start(
    serving: &VirtualCluster,
    client_id: &str,
    plan: &Plan,
    now: Now,
) -> Result<(), ResetError> {
    let seeks = plan.partitions.iter().map(|moved| {
        let seek = Seek::new(moved.target, serving.offset_space(&moved.topic), now);
        ((moved.topic.clone(), moved.partition), seek)
    });
    if serving.home().members.seeks.start(client_id, seeks.collect(), now) {
        Ok(())
    } else {
        Err(Code::InProgress
            .because(format!("resets of {} other client ids are in progress", limits::RESETS)))
    }
}
