//! The topics that a member subscribes to. Pointsman expands a regular expression itself, because a broker would also match topics of its
//! cluster that a route gives to another chain.

use crate::{cluster::topology::Topology, limits, routes::ChainIndex, support::work::IsOverdue};
use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ast::{self, Ast, Flag, Visitor};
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

/// Why a regular expression was not expanded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SearchError {
    #[error("SubscribedTopicRegex is not a valid regular expression: {0}")]
    Invalid(String),
    #[error(
        "SubscribedTopicRegex took more than {:?} to match with all topics: simplify it",
        limits::JOB_TIME
    )]
    Overdue,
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

    /// The topics that the last search has found.
    pub(crate) fn matches(&self) -> &[(ChainIndex, Arc<str>)] {
        &self.matches
    }

    /// Whether the regular expression or a topology has changed since the last search.
    pub(crate) fn needs_search(&self, sources: &[Source]) -> bool {
        self.regex().is_some() && !sources.iter().map(revision).eq(self.searched.iter().copied())
    }

    /// Finds the topics that match the regular expression. The client decides what that costs, so no serving thread may call it.
    pub(crate) fn search(
        &mut self,
        sources: &[Source],
        is_overdue: IsOverdue<'_>,
    ) -> Result<(), SearchError> {
        let (regex, mut matches) = (compile(&self.regex).map_err(SearchError::Invalid)?, Vec::new());
        for (chain, _, topology) in sources {
            for name in topology.topics.keys() {
                if is_overdue() {
                    return Err(SearchError::Overdue);
                }
                matches.extend(regex.is_match(name.as_bytes()).then(|| (*chain, name.clone())));
            }
        }
        (self.matches, self.searched) = (matches, sources.iter().map(revision).collect());
        Ok(())
    }

    /// Bytes that it points to. Names of matches are shared with topologies.
    pub(super) fn heap(&self) -> usize {
        let names: usize = self.names.iter().map(|name| 2 * size_of_val(name) + name.len()).sum();
        names + self.regex.len() + size_of_val(&self.matches[..]) + size_of_val(&self.searched[..])
    }
}

fn revision((_, since, topology): &Source) -> (u64, u64) {
    (*since, topology.revision)
}

/// As in Kafka the whole name must match. Names of topics are ASCII.
fn compile(text: &str) -> Result<Regex, String> {
    // On its own first: a surplus parenthesis must not close the group around it.
    let parsed = ast::parse::Parser::new().parse(text).map_err(|error| error.kind().to_string())?;
    ast::visit(&parsed, AsciiOnly)?;
    let mut whole = RegexBuilder::new(&format!(r"\A(?:{text})\z"));
    whole.unicode(false).size_limit(limits::SUBSCRIPTION_REGEX).build().map_err(|error| {
        error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
    })
}

/// Refuses the flag `u`, which Kafka's RE2/J does not have either. Folding the case of one Unicode class takes milliseconds, before any
/// size limit applies.
struct AsciiOnly;

impl Visitor for AsciiOnly {
    type Output = ();
    type Err = &'static str;

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Self::Err> {
        let flags = match node {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        match flags.and_then(|flags| flags.flag_state(Flag::Unicode)) {
            Some(true) => Err("the flag `u` is not supported"),
            _ => Ok(()),
        }
    }

    fn finish(self) -> Result<(), Self::Err> {
        Ok(())
    }
}
