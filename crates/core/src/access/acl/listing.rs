//! The output of `kafka-acls.sh --list`, so that rules can be taken over from a cluster.

use super::{Entry, Operation, Pattern, Permission, Resource};

/// A line that is none of a listing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: expected {expected}")]
pub struct ListingFault {
    /// Counted from 1.
    pub line: usize,
    /// What was expected.
    pub expected: &'static str,
}

const PATTERN: &str = "`ResourcePattern(resourceType=…, name=…, patternType=…)`";
const ENTRY: &str = "(principal=…, host=…, operation=…, permissionType=…)";

/// Reads a listing.
pub fn read_listing(text: &str) -> Result<Vec<Entry>, ListingFault> {
    let mut entries = Vec::new();
    let mut about = None;
    for (number, line) in text.lines().enumerate() {
        let fault = |expected| ListingFault { line: number + 1, expected };
        let line = line.trim();
        // Rules first: a principal may contain the words of a heading.
        if line.starts_with('(') {
            let (resource, name, pattern) = about.clone().ok_or(fault(PATTERN))?;
            entries.push(entry(line, resource, name, pattern).ok_or(fault(ENTRY))?);
        } else if let Some(from) = line.find("ResourcePattern(") {
            about = Some(resource(&line[from..]).ok_or(fault(PATTERN))?);
        } else if !line.is_empty() {
            return Err(fault(if about.is_some() { ENTRY } else { PATTERN }));
        }
    }
    Ok(entries)
}

fn resource(text: &str) -> Option<(Resource, String, Pattern)> {
    let (kind, rest) = text.strip_prefix("ResourcePattern(resourceType=")?.split_once(", name=")?;
    // A name may contain anything, so the end is looked for from the right.
    let (name, rest) = rest.rsplit_once(", patternType=")?;
    let pattern = rest.split_once(')')?.0;
    Some((Resource::named(kind)?, name.to_owned(), Pattern::named(pattern)?))
}

fn entry(line: &str, resource: Resource, name: String, pattern: Pattern) -> Option<Entry> {
    let (principal, rest) = line.strip_prefix("(principal=")?.rsplit_once(", host=")?;
    let (host, rest) = rest.split_once(", operation=")?;
    let (operation, rest) = rest.split_once(", permissionType=")?;
    Some(Entry {
        resource,
        pattern,
        name,
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: Operation::named(operation)?,
        permission: Permission::named(rest.split_once(')')?.0)?,
    })
}
