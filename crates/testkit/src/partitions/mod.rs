//! Network partitions of a fleet, for the simulator and the drill `peers`.
//!
//! An [`Episode`] says what fails. [`Witnesses`] write one partition through every instance meanwhile, and judge by the records.

mod episode;
mod judge;
mod witnesses;

pub use episode::{Action, Episode, INSTANCES, Link, MEMBERS, NEWCOMER, Node, Scene};
pub use witnesses::Witnesses;

use serde_json::Value;

/// Checks by the status of an instance that it has etcd and a leader who may decide, and would outlive etcd.
pub fn check_settled(status: &Value) -> Result<(), String> {
    let fleet = &status["fleet"];
    let is_settled = fleet["lease"] == "held"
        && fleet["leader"].is_string()
        && fleet["failsafe"]["armed"] == true
        && fleet["failsafe"]["awaited"][0].is_null();
    is_settled.then_some(()).ok_or_else(|| {
        format!(
            "{} has lease {}, leader {} and failsafe {}",
            fleet["instance"], fleet["lease"], fleet["leader"], fleet["failsafe"]
        )
    })
}
