//! Network partitions of a fleet, for the simulator. The drill `peers` uses only a witness.
//!
//! An [`Episode`] says what fails. [`Witnesses`] write one partition through every instance meanwhile, and take notes for the judge.

mod episode;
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
