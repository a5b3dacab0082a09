//! `virtual_clusters.NAME.limits`: rates and connections of clients, topics and the whole virtual cluster.

use super::{SECOND, selector::Selector, units};
use crate::config::{
    error::Problems,
    read::{Field, Keys, duration_text},
};
use serde_json::Value;
use std::{cmp::Reverse, time::Duration};

const LIMIT: Keys = Keys {
    known: &[
        "principal",
        "client_id",
        "topic",
        "produce",
        "fetch",
        "requests",
        "connections",
        "connection_rate",
        "burst",
        "shared",
    ],
    later: &[],
};
const REMEDY: &str = "write e.g. { client_id: \"batch-*\", produce: 20MB/s }";

/// One limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limit {
    /// What it applies to.
    pub selector: Selector,
    /// By [`Quantity`].
    pub values: [Option<u64>; 5],
    /// For how long an unused rate is saved up.
    pub burst: Duration,
    /// Whether all names that match have one budget. Otherwise each has its own.
    pub shared: bool,
}

/// What can be limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Quantity {
    /// Bytes of produced batches per second.
    Produce,
    /// Bytes of fetched batches per second.
    Fetch,
    /// Requests per second.
    Requests,
    /// Open connections.
    Connections,
    /// New connections per second.
    ConnectionRate,
}

impl Quantity {
    /// All quantities, in the order of their numbers.
    pub const ALL: [Self; 5] =
        [Self::Produce, Self::Fetch, Self::Requests, Self::Connections, Self::ConnectionRate];

    /// The key in the configuration.
    pub fn word(self) -> &'static str {
        match self {
            Self::Produce => "produce",
            Self::Fetch => "fetch",
            Self::Requests => "requests",
            Self::Connections => "connections",
            Self::ConnectionRate => "connection_rate",
        }
    }

    /// Whether its unit is bytes per second.
    pub fn is_bytes(self) -> bool {
        matches!(self, Self::Produce | Self::Fetch)
    }
}

impl Limit {
    /// A limit without values yet.
    pub fn new(selector: Selector) -> Self {
        Self { selector, values: [None; 5], burst: SECOND, shared: false }
    }

    /// Reads the JSON of a command.
    ///
    /// # Errors
    /// Its faults, in words.
    pub fn parse(text: &str) -> Result<Self, String> {
        super::parse_command(text, read)
    }

    /// The quantities that it limits.
    pub fn quantities(&self) -> impl Iterator<Item = (Quantity, u64)> {
        Quantity::ALL.into_iter().zip(self.values).filter_map(|(quantity, value)| Some((quantity, value?)))
    }

    /// The command that sets this limit.
    pub fn command(&self) -> Value {
        let mut command = self.selector.json();
        for (quantity, value) in self.quantities() {
            command[quantity.word()] =
                if quantity.is_bytes() { format!("{value}B/s").into() } else { value.into() };
        }
        command["burst"] = duration_text(self.burst).into();
        command["shared"] = self.shared.into();
        command
    }
}

/// A warning for each value that never applies, because a limit with precedence has that quantity for all of its clients and topics.
pub fn shadowed<'a>(limits: impl IntoIterator<Item = &'a Limit>) -> Vec<String> {
    // The limit of the whole virtual cluster always applies, and so does one with a topic beside one without.
    let mut limits: Vec<&Limit> =
        limits.into_iter().filter(|limit| limit.selector != Selector::default()).collect();
    limits.sort_by_key(|limit| Reverse(limit.selector.rank()));
    let mut warnings = Vec::new();
    for (at, limit) in limits.iter().enumerate() {
        let own = &limit.selector;
        let rivals =
            limits[..at].iter().filter(|other| other.selector.topic.is_some() == own.topic.is_some());
        // A command with the same selector is meant to replace the value.
        let wider: Vec<_> =
            rivals.filter(|other| other.selector.covers(own) && other.selector != *own).collect();
        for (quantity, _) in limit.quantities() {
            let Some(first) = wider.iter().find(|other| other.values[quantity as usize].is_some()) else {
                continue;
            };
            let (key, first) = (quantity.word(), &first.selector);
            let remedy = match (&first.principal, &own.principal, &own.client_id) {
                (Some(_), None, Some(_)) => "give it the principal \"*\" too",
                _ => "remove it from one of them",
            };
            warnings.push(format!(
                "`{key}` of the limit {own} has no effect, because {first} takes precedence; {remedy}"
            ));
        }
    }
    warnings
}

pub(super) fn read(field: &Field<'_>, problems: &mut Problems) -> Option<Limit> {
    let table = field.table(&LIMIT, "a mapping", REMEDY, problems)?;
    let mut limit = Limit::new(Selector::read(&table, problems));
    for quantity in Quantity::ALL {
        let Some(field) = table.get(quantity.word()) else { continue };
        if table.get("topic").is_some() && !quantity.is_bytes() {
            let problem = "a limit with `topic` can only have `produce` and `fetch`";
            problems.add(field.key, &field.path, problem, "move it to a limit without `topic`");
        }
        limit.values[quantity as usize] = match quantity {
            Quantity::Produce | Quantity::Fetch => units::byte_rate(field, problems),
            Quantity::Requests | Quantity::ConnectionRate => units::rate(field, problems),
            Quantity::Connections => units::count(field, problems),
        };
    }
    if Quantity::ALL.iter().all(|quantity| table.get(quantity.word()).is_none()) {
        let problem = "expected `produce`, `fetch`, `requests`, `connections` or `connection_rate`";
        problems.add(table.mark, &table.path, problem, REMEDY);
    }
    let burst = table.get("burst").and_then(|f| f.duration(SECOND / 10..=600 * SECOND, problems));
    limit.burst = burst.unwrap_or(limit.burst);
    limit.shared = table.get("shared").and_then(|f| f.boolean(problems)).unwrap_or(false);
    Some(limit)
}
