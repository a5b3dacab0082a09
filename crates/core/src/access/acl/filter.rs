//! Filters of DescribeAcls and DeleteAcls, as Kafka matches them.

use super::{ANY, Entry, Operation, Pattern, Permission, Resource};

/// What a filter wants of how names are meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Patterns {
    /// Any pattern; a name must be the pattern's own.
    #[default]
    Any,
    /// Any pattern that matches the name.
    Matching,
    /// This one.
    One(Pattern),
}

/// Which entries are meant; `None` means any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The resource type to match.
    pub resource: Option<Resource>,
    /// With such patterns.
    pub patterns: Patterns,
    /// With this name.
    pub name: Option<String>,
    /// About this principal.
    pub principal: Option<String>,
    /// About this host.
    pub host: Option<String>,
    /// About this operation.
    pub operation: Option<Operation>,
    /// Which say this.
    pub permission: Option<Permission>,
}

impl Filter {
    /// Whether an entry is meant.
    pub fn matches(&self, entry: &Entry) -> bool {
        is(self.resource.as_ref(), &entry.resource)
            && self.matches_name(entry)
            && is(self.principal.as_ref(), &entry.principal)
            && is(self.host.as_ref(), &entry.host)
            && is(self.operation.as_ref(), &entry.operation)
            && is(self.permission.as_ref(), &entry.permission)
    }

    fn matches_name(&self, entry: &Entry) -> bool {
        let Some(name) = &self.name else {
            return !matches!(self.patterns, Patterns::One(pattern) if pattern != entry.pattern);
        };
        match self.patterns {
            Patterns::Any => *name == entry.name,
            Patterns::One(pattern) => pattern == entry.pattern && *name == entry.name,
            Patterns::Matching => match entry.pattern {
                Pattern::Literal => *name == entry.name || entry.name == ANY,
                Pattern::Prefixed => name.starts_with(&entry.name),
            },
        }
    }
}

fn is<T: PartialEq>(wanted: Option<&T>, found: &T) -> bool {
    wanted.is_none_or(|wanted| wanted == found)
}
