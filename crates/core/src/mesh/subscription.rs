//! The topics that a member subscribes to. Pointsman expands a regular expression itself, because a broker would also match topics of its
//! cluster that a route gives to another chain.

use crate::{cluster::topology::Topology, limits, routes::ChainIndex};
use regex::bytes::{Regex, RegexBuilder};
use std::sync::Arc;

/// What is known of the cluster that serves a chain's consumers, and the generation in which it began to.
pub(crate) type Source = (ChainIndex, u64, Arc<Topology>);

#[derive(Debug, Clone, Default)]
pub(crate) struct Subscription {
    pub(crate) names: Vec<Arc<str>>,
    /// Empty: there is none.
    regex: Box<str>,
    /// The topics of each cluster that match it, wherever their routes lead.
    matches: Vec<(ChainIndex, Arc<str>)>,
    /// Generation and revision of each topology that was searched.
    searched: Vec<(u64, u64)>,
}

impl Subscription {
    pub(crate) fn regex(&self) -> Option<&str> {
        Some(&*self.regex).filter(|regex| !regex.is_empty())
    }

    pub(crate) fn set_regex(&mut self, regex: &str) {
        if *self.regex != *regex {
            (self.regex, self.matches, self.searched) = (regex.into(), Vec::new(), Vec::new());
        }
    }

    /// The topics that match the regular expression. They are searched again only if a topology has changed.
    pub(crate) fn matches(&mut self, sources: &[Source]) -> Result<&[(ChainIndex, Arc<str>)], String> {
        let revisions = || sources.iter().map(|(_, since, topology)| (*since, topology.revision));
        if let Some(regex) = self.regex().filter(|_| !revisions().eq(self.searched.iter().copied())) {
            let regex = compile(regex)?;
            self.matches.clear();
            for (chain, _, topology) in sources {
                let names = topology.topics.keys().filter(|name| regex.is_match(name.as_bytes()));
                self.matches.extend(names.map(|name| (*chain, name.clone())));
            }
            self.searched = revisions().collect();
        }
        Ok(&self.matches)
    }

    /// Bytes that it points to. Names of matches are shared with topologies.
    pub(super) fn heap(&self) -> usize {
        let names: usize = self.names.iter().map(|name| 2 * size_of_val(name) + name.len()).sum();
        names + self.regex.len() + size_of_val(&self.matches[..]) + size_of_val(&self.searched[..])
    }
}

/// As in Kafka the whole name must match. Names of topics are ASCII.
fn compile(text: &str) -> Result<Regex, String> {
    let build =
        |text: &str| RegexBuilder::new(text).unicode(false).size_limit(limits::SUBSCRIPTION_REGEX).build();
    // On its own first: a surplus parenthesis must not close the group around it.
    build(text).and_then(|_| build(&format!(r"\A(?:{text})\z"))).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("SubscribedTopicRegex is not a valid regular expression: {reason}")
    })
}
