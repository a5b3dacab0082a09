//! The unavailable partitions of a cluster, for operators.

use crate::{
    Now,
    cluster::{
        availability::{Availability, Cause},
        complaints::is_coordinator_log,
    },
};
use std::fmt;

const NAMED: usize = 10;

/// Partitions or coordinators that are unavailable for one cause.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
pub struct Unavailable {
    /// `partition`, or `coordinator`: a partition of `__consumer_offsets` or `__transaction_state`.
    #[schemars(extend("enum" = ["partition", "coordinator"]))]
    pub kind: &'static str,
    /// The cause.
    pub cause: Cause,
    /// How many there are.
    pub count: usize,
    /// How many of them clients of this instance keep trying.
    pub in_use: usize,
    /// For how long the oldest has been unavailable.
    pub seconds: u64,
    /// Up to 10 of them as `topic-index`, those in use first.
    pub names: Vec<String>,
}

impl Unavailable {
    /// The values of `kind`.
    pub const KINDS: [&str; 2] = ["partition", "coordinator"];

    /// Those of a cluster.
    pub fn list(availability: &Availability, now: Now) -> Vec<Self> {
        let group = |(kind, cause): (&'static str, Cause)| {
            let mut own = Vec::from_iter(availability.troubles().iter().filter(|((topic, _), trouble)| {
                trouble.cause == cause && Self::KINDS[usize::from(is_coordinator_log(topic))] == kind
            }));
            own.sort_by_key(|(_, trouble)| trouble.stuck.is_none());
            Some(Self {
                kind,
                cause,
                seconds: now.saturating_sub(own.iter().map(|(_, trouble)| trouble.since).min()?).as_secs(),
                count: own.len(),
                in_use: own.partition_point(|(_, trouble)| trouble.stuck.is_some()),
                names: own.iter().take(NAMED).map(|((topic, index), _)| format!("{topic}-{index}")).collect(),
            })
        };
        Self::KINDS
            .into_iter()
            .flat_map(|kind| Cause::ALL.map(|cause| (kind, cause)))
            .filter_map(group)
            .collect()
    }
}

/// `2 partitions without a leader for 12 s, 1 in use: orders-4, audit-0`.
impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, cause, count, in_use, seconds, names } = self;
        // Clients of another instance may use them.
        let in_use = if *in_use > 0 { format!(", {in_use} in use") } else { String::new() };
        let (plural, more) =
            (if *count == 1 { "" } else { "s" }, if *count > names.len() { ", …" } else { "" });
        write!(
            f,
            "{count} {kind}{plural} {} for {seconds} s{in_use}: {}{more}",
            cause.words(),
            names.join(", ")
        )
    }
}
