//! Selectors: the principals, client ids and topics that a rule applies to.

use crate::{
    config::{
        error::Problems,
        read::{Field, Keys, Table},
        user_principal,
    },
    limits::TRAFFIC_NAME,
    routes::TopicPattern,
};
use serde_json::Value;
use std::{fmt, sync::Arc};

const SELECTOR: Keys = Keys { known: &["principal", "client_id", "topic"], later: &[] };

/// What a rule applies to. A part that is `None` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selector {
    /// With its type: `User:alice`.
    pub principal: Option<NamePattern>,
    /// The client id in request headers.
    pub client_id: Option<NamePattern>,
    /// Topics as clients name them.
    pub topic: Option<TopicPattern>,
}

/// A name, or a prefix that is followed by `*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamePattern(pub Arc<str>);

impl NamePattern {
    /// Whether a name matches.
    pub fn matches(&self, name: &str) -> bool {
        self.0.strip_suffix('*').map_or(*self.0 == *name, |prefix| name.starts_with(prefix))
    }

    fn rank(&self) -> usize {
        if self.0.ends_with('*') { self.0.len() } else { usize::MAX }
    }

    pub(super) fn read(field: &Field<'_>, problems: &mut Problems) -> Option<Self> {
        let text = read_name(field, problems)?;
        if text.strip_suffix('*').unwrap_or(&text).contains('*') {
            field.expected("a name, or a prefix with `*` at its end", "write e.g. \"batch-*\"", problems);
            return None;
        }
        Some(Self(text))
    }
}

impl Selector {
    /// Reads the JSON of a command.
    ///
    /// # Errors
    /// Its faults, in words.
    pub fn parse(text: &str) -> Result<Self, String> {
        super::parse_command(text, |field, problems| {
            let table = field.table(&SELECTOR, "a mapping", "write { \"topic\": \"orders\" }", problems)?;
            Some(Self::read(&table, problems))
        })
    }

    /// Whether it applies to this client, for some topic or for all.
    pub fn matches_client(&self, principal: &str, client_id: &str) -> bool {
        self.principal.as_ref().is_none_or(|pattern| pattern.matches(principal))
            && self.client_id.as_ref().is_none_or(|pattern| pattern.matches(client_id))
    }

    /// Whether it applies to this topic.
    pub fn matches_topic(&self, topic: &str) -> bool {
        self.topic.as_ref().is_none_or(|pattern| pattern.matches(topic))
    }

    /// The higher rank takes precedence. For principals and client ids this is the order of Kafka's quotas.
    pub fn rank(&self) -> [usize; 3] {
        let topic = self.topic.as_ref().map_or(0, |topic| match (topic.exact(), topic.prefix()) {
            (Some(_), _) => usize::MAX,
            (_, Some("")) => 1,
            (_, prefix) => 2 + prefix.map_or(0, str::len),
        });
        let rank = |name: &Option<NamePattern>| name.as_ref().map_or(0, NamePattern::rank);
        [topic, rank(&self.principal), rank(&self.client_id)]
    }

    /// Whether it matches everything that the other one matches.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let covers = |wide: &Option<NamePattern>, narrow: &Option<NamePattern>, all: &str| {
            wide.as_ref().is_none_or(|wide| wide.matches(narrow.as_ref().map_or(all, |narrow| &narrow.0)))
        };
        covers(&self.principal, &other.principal, "User:*")
            && covers(&self.client_id, &other.client_id, "*")
            && self
                .topic
                .as_ref()
                .is_none_or(|wide| other.topic.as_ref().is_some_and(|narrow| wide.covers(narrow)))
    }

    /// A JSON object with the parts that are set.
    pub fn json(&self) -> Value {
        self.parts().collect()
    }

    fn parts(&self) -> impl Iterator<Item = (&'static str, String)> {
        let text = |name: &Option<NamePattern>| name.as_ref().map(|name| name.0.to_string());
        let parts =
            [text(&self.principal), text(&self.client_id), self.topic.as_ref().map(ToString::to_string)];
        SELECTOR.known.iter().zip(parts).filter_map(|(key, part)| Some((*key, part?)))
    }

    pub(super) fn read(table: &Table<'_>, problems: &mut Problems) -> Self {
        let typed = |name: NamePattern| NamePattern(user_principal(&name.0).into());
        Self {
            principal: table.get("principal").and_then(|f| NamePattern::read(f, problems)).map(typed),
            client_id: table.get("client_id").and_then(|f| NamePattern::read(f, problems)),
            topic: table.get("topic").and_then(|f| read_topic(f, problems)),
        }
    }
}

/// `principal=User:alice,topic=orders`, or `all`.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = self.parts().map(|(key, part)| format!("{key}={part}")).collect();
        if parts.is_empty() { f.write_str("all") } else { f.write_str(&parts.join(",")) }
    }
}

pub(super) fn read_topic(field: &Field<'_>, problems: &mut Problems) -> Option<TopicPattern> {
    const REMEDY: &str = "write e.g. orders, \"logs.*\" or \"/orders-[0-9]+/\"";
    let parsed = field.text("a name or a pattern", REMEDY, problems)?.parse();
    parsed.map_err(|problem: String| problems.add(field.node.mark, &field.path, problem, REMEDY)).ok()
}

/// One line of text, which may appear in logs and labels.
pub(super) fn read_name(field: &Field<'_>, problems: &mut Problems) -> Option<Arc<str>> {
    let text = field.text("a text", "write one, or remove the key", problems)?;
    if text.len() > TRAFFIC_NAME || text.contains(char::is_control) {
        field.expected(&format!("one line of at most {TRAFFIC_NAME} bytes"), "shorten it", problems);
        return None;
    }
    Some(text.into())
}
