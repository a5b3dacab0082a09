//! Traffic governance of a virtual cluster: `usage`, `limits`, `breakers`, `policies`, `advice` and `zones`.
//!
//! Commands of the admin API use the same readers as the file, because JSON is YAML.

mod breakers;
mod limits;
mod policies;
mod selector;
#[cfg(test)]
mod tests;
mod units;

pub use breakers::{BreakerMode, BreakerRule, Flow, Triggers};
pub use limits::{Limit, Quantity, shadowed};
pub use policies::{Policy, Setting};
pub use selector::{NamePattern, Selector};
pub(super) use units::byte_rate;
pub use units::bytes_text;

use super::{
    error::Problems,
    read::{Field, Keys, Table},
    yaml::{self, Value},
    zones::read_zones,
};
use crate::{config::refusals, limits::TRAFFIC_RULES, routes::zones::Zones};
use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

const KEYS: [&str; 8] =
    ["usage", "limits", "breakers", "policies", "advice", "zones", "near_reads", "overrides_file"];
const USAGE: Keys = Keys { known: &["directory", "flush", "keep", "records_out"], later: &[] };
const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

/// What is measured and limited in a virtual cluster. By default nothing.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TrafficConfig {
    /// `None`: usage is not recorded.
    pub usage: Option<UsageConfig>,
    /// In the order of the file.
    pub limits: Vec<Limit>,
    /// Circuit breakers with triggers.
    pub breakers: Vec<BreakerRule>,
    /// Rules for topics and group ids.
    pub policies: Vec<Policy>,
    /// Whether clients are observed for advice.
    pub advice: bool,
    /// Where clients are.
    pub zones: Zones,
    /// Whether consumers read from the replica that the leader prefers for their zone (KIP-392).
    pub near_reads: bool,
    /// Keeps limits and breakers that commands have set; `None`: they end with the process.
    pub overrides_file: Option<PathBuf>,
}

/// How usage is recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsageConfig {
    /// `None`: in memory only.
    pub directory: Option<PathBuf>,
    /// Time between two writes, 1 s to 1 m.
    pub flush: Duration,
    /// Age at which files are deleted.
    pub keep: Duration,
    /// Whether the batch headers of streamed Fetch responses are read to count records.
    pub exact_records: bool,
}

impl TrafficConfig {
    /// The zone of the smallest network that contains this address.
    pub fn zone_of(&self, host: IpAddr) -> Option<&Arc<str>> {
        self.zones.of_address(host).map(|zone| self.zones.name(zone))
    }

    /// The keys whose values differ from those of `other`.
    pub fn differing_keys(&self, other: &Self) -> Vec<&'static str> {
        let differs = [
            self.usage != other.usage,
            self.limits != other.limits,
            self.breakers != other.breakers,
            self.policies != other.policies,
            self.advice != other.advice,
            self.zones != other.zones,
            self.near_reads != other.near_reads,
            self.overrides_file != other.overrides_file,
        ];
        KEYS.into_iter().zip(differs).filter_map(|(key, differs)| differs.then_some(key)).collect()
    }
}

/// `clusters`: the names that a breaker may use.
pub(super) fn read_traffic(
    table: &Table<'_>,
    is_passthrough: bool,
    clusters: &[&str],
    base_dir: &Path,
    problems: &mut Problems,
) -> TrafficConfig {
    if is_passthrough {
        for field in KEYS.iter().filter_map(|key| table.get(key)) {
            field.refuse(&refusals::PASSTHROUGH, problems);
        }
        return TrafficConfig::default();
    }
    let file = table.get("overrides_file");
    let file = file.and_then(|f| f.text("a path", "write overrides_file: overrides.json", problems));
    TrafficConfig {
        usage: table.get("usage").and_then(|field| read_usage(field, base_dir, problems)),
        limits: read_rules(table.get("limits"), limits::read, |limit| limit.selector.to_string(), problems),
        breakers: read_rules(
            table.get("breakers"),
            |field, problems| breakers::read(field, clusters, problems),
            |rule| format!("{} ({})", rule.name, rule.flow.word()),
            problems,
        ),
        policies: read_rules(table.get("policies"), policies::read, |rule| rule.name.to_string(), problems),
        advice: table.get("advice").and_then(|field| field.boolean(problems)).unwrap_or(false),
        zones: table.get("zones").map(|field| read_zones(field, problems)).unwrap_or_default(),
        near_reads: table.get("near_reads").and_then(|field| field.boolean(problems)).unwrap_or(false),
        overrides_file: file.map(|path| base_dir.join(path)),
    }
}

/// A list of rules with unique names. It may be empty.
fn read_rules<T>(
    field: Option<&Field<'_>>,
    read: impl Fn(&Field<'_>, &mut Problems) -> Option<T>,
    name: fn(&T) -> String,
    problems: &mut Problems,
) -> Vec<T> {
    let is_empty = |field: &Field<'_>| matches!(&field.node.value, Value::List(items) if items.is_empty());
    let Some(field) = field.filter(|field| !is_empty(field)) else { return Vec::new() };
    let elements = field.list("a list", "begin each rule with `- `", problems);
    if elements.len() > TRAFFIC_RULES {
        let problem = format!("expected at most {TRAFFIC_RULES} rules, found {}", elements.len());
        problems.add(field.key, &field.path, problem, "use patterns such as `batch-*`");
    }
    let (mut rules, mut names) = (Vec::new(), std::collections::BTreeSet::new());
    for element in &elements {
        let Some(rule) = read(element, problems) else { continue };
        if !names.insert(name(&rule)) {
            let problem = format!("there is already a rule `{}`", name(&rule));
            problems.add(element.key, &element.path, problem, "merge the two");
        }
        rules.push(rule);
    }
    rules
}

fn read_usage(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<UsageConfig> {
    const REMEDY: &str = "write usage: { directory: usage }";
    let default = UsageConfig { directory: None, flush: 10 * SECOND, keep: 90 * DAY, exact_records: false };
    if let Some(on) = field.node.boolean() {
        return on.then_some(default);
    }
    let table = field.table(&USAGE, "`true`, `false` or a mapping", REMEDY, problems)?;
    let directory = table.get("directory").and_then(|f| f.text("a path", REMEDY, problems));
    let flush = table.get("flush").and_then(|f| f.duration(SECOND..=60 * SECOND, problems));
    let keep = table.get("keep").and_then(|f| f.duration(DAY..=3_650 * DAY, problems));
    let words = [("offsets", false), ("exact", true)];
    Some(UsageConfig {
        directory: directory.map(|path| base_dir.join(path)),
        flush: flush.unwrap_or(default.flush),
        keep: keep.unwrap_or(default.keep),
        exact_records: table.get("records_out").and_then(|f| f.choice(&words, problems)).unwrap_or(false),
    })
}

/// Reads the body of a command. The error names every fault with its remedy.
fn parse_command<T>(
    text: &str,
    read: impl FnOnce(&Field<'_>, &mut Problems) -> Option<T>,
) -> Result<T, String> {
    let node = yaml::parse(text).map_err(|malformed| malformed.problem)?.ok_or("expected a JSON object")?;
    let mut problems = Problems::new("");
    let value = read(&Field::root(&node), &mut problems);
    problems.finish(value).map_err(|errors| {
        let faults = errors.0.iter().map(|fault| {
            let colon = if fault.path.is_empty() { "" } else { ": " };
            format!("{}{colon}{}; {}", fault.path, fault.problem, fault.remedy)
        });
        faults.collect::<Vec<_>>().join("\n")
    })
}
