//! `virtual_clusters.NAME.policies`: the topics that clients may create, and the group ids that they may use.

use super::selector::{Selector, read_name, read_topic};
use crate::{
    config::{
        error::Problems,
        read::{Field, Keys},
        yaml::Value,
    },
    routes::TopicPattern,
};
use std::{fmt, sync::Arc};

const POLICY: Keys = Keys {
    known: &[
        "name",
        "mode",
        "principal",
        "client_id",
        "topic",
        "topic_names",
        "partitions",
        "replication_factor",
        "configs",
        "group_ids",
    ],
    later: &[],
};
const RANGE: Keys = Keys { known: &["min", "max"], later: &[] };
const REMEDY: &str = "write e.g. { name: sizes, partitions: { max: 48 } }";

/// One policy. A request has to meet all policies that apply to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// Named in errors and in the log.
    pub name: Arc<str>,
    /// Whether violations are refused. Otherwise they are only reported.
    pub enforced: bool,
    /// What it applies to.
    pub selector: Selector,
    /// A new topic matches one of these; empty: any name.
    pub topic_names: Vec<TopicPattern>,
    /// Partitions of a topic.
    pub partitions: Option<Setting>,
    /// Replicas of a new topic.
    pub replication_factor: Option<Setting>,
    /// Settings of topics, where a request sets them.
    pub configs: Vec<(String, Setting)>,
    /// A group id matches one of these; empty: any id.
    pub group_ids: Vec<TopicPattern>,
}

/// The allowed values of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Setting {
    /// Numbers from the first to the second.
    Range(u64, u64),
    /// One of these.
    OneOf(Vec<Arc<str>>),
}

impl Setting {
    /// Whether a value is allowed. A negative number means "unlimited" in Kafka's settings, so it is above every maximum.
    pub fn allows(&self, value: &str) -> bool {
        match self {
            Self::Range(min, max) => {
                let number = value.trim().parse::<i64>().map(|n| u64::try_from(n).unwrap_or(u64::MAX));
                number.is_ok_and(|number| (min..=max).contains(&&number))
            }
            Self::OneOf(values) => value.split(',').all(|part| values.iter().any(|v| **v == *part.trim())),
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Range(min, u64::MAX) => write!(f, "at least {min}"),
            Self::Range(0, max) => write!(f, "at most {max}"),
            Self::Range(min, max) => write!(f, "{min} to {max}"),
            Self::OneOf(values) => f.write_str(&values.join(" or ")),
        }
    }
}

pub(super) fn read(field: &Field<'_>, problems: &mut Problems) -> Option<Policy> {
    let table = field.table(&POLICY, "a mapping", REMEDY, problems)?;
    let demands = ["topic_names", "partitions", "replication_factor", "configs", "group_ids"];
    if demands.iter().all(|key| table.get(key).is_none()) {
        problems.add(table.mark, &table.path, "this policy demands nothing", REMEDY);
    }
    if let Some(field) = table.get("group_ids").filter(|_| table.get("topic").is_some()) {
        let problem = "`group_ids` cannot be combined with `topic`";
        problems.add(field.key, &field.path, problem, "move it to a policy of its own");
    }
    let mut patterns = |key| {
        let each = table.get(key).map(|field| one_or_more(field, problems)).unwrap_or_default();
        each.iter().filter_map(|field| read_topic(field, problems)).collect()
    };
    let (topic_names, group_ids) = (patterns("topic_names"), patterns("group_ids"));
    let remedy = "write configs: { retention.ms: { max: 604800000 } }";
    let configs = table.get("configs").and_then(|field| field.mapping("a mapping", remedy, problems));
    let mut settings = Vec::new();
    if let Some(configs) = configs {
        for (key, field) in configs.entries() {
            settings.extend(read_setting(field, problems).map(|setting| (key.to_owned(), setting)));
        }
    }
    let modes = [("enforce", true), ("report", false)];
    Some(Policy {
        enforced: table.get("mode").and_then(|f| f.choice(&modes, problems)).unwrap_or(true),
        selector: Selector::read(&table, problems),
        topic_names,
        partitions: table.get("partitions").and_then(|f| read_count(f, problems)),
        replication_factor: table.get("replication_factor").and_then(|f| read_count(f, problems)),
        configs: settings,
        group_ids,
        name: read_name(table.require("name", REMEDY, problems)?, problems)?,
    })
}

fn one_or_more<'a>(field: &Field<'a>, problems: &mut Problems) -> Vec<Field<'a>> {
    if field.is_list() { field.list("a list", "write a value", problems) } else { vec![field.clone()] }
}

fn read_count(field: &Field<'_>, problems: &mut Problems) -> Option<Setting> {
    let setting = read_setting(field, problems)?;
    if matches!(&setting, Setting::OneOf(values) if values.iter().any(|value| value.parse::<u32>().is_err()))
    {
        field.expected("numbers or a range", "write e.g. 3, [6, 12] or { min: 3, max: 48 }", problems);
    }
    Some(setting)
}

fn read_setting(field: &Field<'_>, problems: &mut Problems) -> Option<Setting> {
    const REMEDY: &str = "write e.g. { min: 3, max: 48 }";
    if !matches!(field.node.value, Value::Mapping(_)) {
        let values = one_or_more(field, problems);
        return Some(Setting::OneOf(values.iter().filter_map(|value| read_name(value, problems)).collect()));
    }
    let table = field.table(&RANGE, "a range", REMEDY, problems)?;
    let mut bound = |key| {
        let field = table.get(key)?;
        let number = field.text("a number", REMEDY, problems)?.parse::<u64>();
        number.map_err(|_| field.expected("a whole number of 0 or more", REMEDY, problems)).ok()
    };
    let (min, max) = (bound("min").unwrap_or(0), bound("max").unwrap_or(u64::MAX));
    if min > max {
        problems.add(field.key, &field.path, "`min` is above `max`", REMEDY);
    }
    Some(Setting::Range(min, max))
}
