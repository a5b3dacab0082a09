//! The mapping between the names of clients and those on a cluster. Every name of a client comes back unchanged.

use std::fmt;

/// Marks a topic that has no name on the cluster, such as one of another route in a subscription. Kafka allows it in no topic.
const ESCAPE: char = '!';
const INTERNAL: &str = "__";
const COORDINATOR_LOGS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// The prefixes of a route. At least one is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renaming {
    /// Removed from the topics of clients.
    pub strip: Box<str>,
    /// Added to topics, groups and transactional ids.
    pub add: Box<str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    ToCluster,
    ToClient,
}

/// What a name stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Named {
    Topic,
    Group,
    Transaction,
}

impl Renaming {
    /// Whether it is that of a route. A prefix that begins with `__` is that of a rehearsal on a whole cluster, which has to see
    /// the coordinators' logs as the chain does: they show whether a transaction's group offsets are described.
    pub fn is_of_tenant(&self) -> bool {
        !self.add.starts_with(INTERNAL)
    }

    /// The name on the other side. `None`: it is outside the prefix, so clients must not see it.
    pub(crate) fn name(&self, direction: Direction, named: Named, name: &str) -> Option<String> {
        // Only a group can have the empty name. Elsewhere it means that there is none.
        if name.is_empty() && named != Named::Group {
            return Some(String::new());
        }
        match (direction, named) {
            (_, Named::Topic) if COORDINATOR_LOGS.contains(&name) && !self.is_of_tenant() => {
                Some(name.into())
            }
            (Direction::ToCluster, Named::Topic) => Some(self.cluster_topic(name)),
            (Direction::ToClient, Named::Topic) => self.client_topic(name),
            (Direction::ToCluster, _) => Some([&self.add, name].concat()),
            (Direction::ToClient, _) => name.strip_prefix(&*self.add).map(Into::into),
        }
    }

    /// A topic without the stripped prefix; `None`: it is internal, or has no name on the cluster.
    pub(crate) fn stripped<'a>(&self, name: &'a str) -> Option<&'a str> {
        let is_plain =
            |rest: &&str| !(rest.is_empty() || rest.starts_with(ESCAPE) || rest.starts_with(INTERNAL));
        name.strip_prefix(&*self.strip).filter(is_plain)
    }

    /// Internal topics match no route, so they have no prefix to strip.
    fn cluster_topic(&self, name: &str) -> String {
        match self.stripped(name) {
            Some(rest) => [&self.add, rest].concat(),
            None if name.starts_with(INTERNAL) => [&self.add, name].concat(),
            None => format!("{}{ESCAPE}{name}", self.add),
        }
    }

    fn client_topic(&self, name: &str) -> Option<String> {
        let rest = name.strip_prefix(&*self.add).filter(|rest| !rest.is_empty())?;
        Some(match rest.strip_prefix(ESCAPE) {
            Some(escaped) => escaped.into(),
            None if rest.starts_with(INTERNAL) => rest.into(),
            None => [&self.strip, rest].concat(),
        })
    }

    /// A broker's message without the added prefix. A text does not say which names are topics, so a stripped prefix stays away.
    pub(crate) fn client_text(&self, text: &str) -> String {
        let words = text.split_inclusive(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
        words.map(|word| word.strip_prefix(&*self.add).unwrap_or(word)).collect()
    }

    /// A regular expression for transactional ids on the cluster. Kafka matches the whole id.
    pub(crate) fn cluster_pattern(&self, pattern: &str) -> String {
        format!("{}(?:{})", self.add.replace('.', r"\."), pattern.trim_start_matches('^'))
    }
}

impl fmt::Display for Renaming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}* as {}*", self.strip, self.add)
    }
}
