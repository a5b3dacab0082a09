//! From the text of a file to its rules, or to all of its faults.

use super::RESOURCES;
use crate::{
    access::acl::{ANY, CLUSTER, Entry, Operation, Pattern, Permission, Resource},
    config::{
        ConfigErrors,
        error::{Mark, Problems},
        read::{Field, Keys, Table},
        yaml::{self, Value},
    },
    limits,
};
use std::{collections::BTreeSet, net::IpAddr};

const RULE: Keys = Keys {
    known: &[
        "allow",
        "deny",
        "operations",
        "topic",
        "group",
        "cluster",
        "transactional_id",
        "delegation_token",
        "user",
        "pattern",
        "host",
    ],
    later: &[],
};
const REMEDY: &str = "write e.g. - { allow: User:billing, operations: [READ], topic: invoices }";
/// Values of the largest file: a rule in a line has some 12, and each is counted again at every list and mapping around it.
const MAX_VALUES: usize = 40 * limits::ACLS;

/// Reads the rules of a file, which is named in errors.
///
/// # Errors
/// Every fault of the file, in its order.
pub fn parse(text: &str, file: &str) -> Result<BTreeSet<Entry>, ConfigErrors> {
    let mut problems = Problems::new(file);
    let entries = read(text, &mut problems);
    problems.finish(entries)
}

fn read(text: &str, problems: &mut Problems) -> Option<BTreeSet<Entry>> {
    let root = match yaml::parse_up_to(text, MAX_VALUES) {
        Ok(root) => root,
        Err(malformed) => {
            problems.add(malformed.mark, "", malformed.problem, malformed.remedy);
            return None;
        }
    };
    // An editor may have emptied the file to write it anew: that must not take everybody's rights.
    let Some(root) = root.filter(|root| !root.is_null()) else {
        problems.add(Mark::START, "", "the file is empty", "write [] for no rules at all");
        return None;
    };
    let mut entries = BTreeSet::new();
    if matches!(&root.value, Value::List(rules) if rules.is_empty()) {
        return Some(entries);
    }
    for rule in Field::root(&root).list("a list of rules", REMEDY, problems) {
        let Some(table) = rule.table(&RULE, "a rule", REMEDY, problems) else { continue };
        if let Some(rule) = read_rule(&table, problems) {
            rule.unfold(&mut entries);
        }
        if entries.len() > limits::ACLS {
            let problem = format!("expected at most {} rules", limits::ACLS);
            problems.add(rule.key, &rule.path, problem, "use prefixed patterns");
            return None;
        }
    }
    Some(entries)
}

/// One element of the file: a rule for each combination of its values.
struct Rule<'a> {
    permission: Permission,
    principals: Vec<&'a str>,
    operations: Vec<Operation>,
    resource: Resource,
    pattern: Pattern,
    names: Vec<&'a str>,
    hosts: Vec<&'a str>,
}

impl Rule<'_> {
    fn unfold(&self, entries: &mut BTreeSet<Entry>) {
        let each = self.principals.iter().flat_map(|p| self.names.iter().map(move |n| (p, n)));
        let each = each.flat_map(|(p, n)| self.hosts.iter().map(move |h| (p, n, h)));
        for (principal, name, host) in each {
            for operation in &self.operations {
                // One beyond the limit is enough to see that there are too many.
                if entries.len() > limits::ACLS {
                    return;
                }
                entries.insert(Entry {
                    resource: self.resource,
                    pattern: self.pattern,
                    name: (*name).to_owned(),
                    principal: (*principal).to_owned(),
                    host: (*host).to_owned(),
                    operation: *operation,
                    permission: self.permission,
                });
            }
        }
    }
}

fn read_rule<'a>(table: &Table<'a>, problems: &mut Problems) -> Option<Rule<'a>> {
    let words = [("allow", Permission::Allow), ("deny", Permission::Deny)];
    let (principals, permission) = one_of(table, &words, "`allow` or `deny`", problems)?;
    let (names, resource) = one_of(table, &RESOURCES, "a resource, e.g. `topic`", problems)?;
    let operations = table.require("operations", "write e.g. operations: [READ, WRITE]", problems)?;
    let patterns = [("literal", Pattern::Literal), ("prefixed", Pattern::Prefixed)];
    let pattern = table.get("pattern").map(|field| field.choice(&patterns, problems));
    let hosts = table.get("host").map(|field| texts(field, &is_host, "an IP address, or \"*\"", problems));
    let operations = texts(
        operations,
        &|word| Operation::named(word).is_some(),
        "an operation of Kafka, e.g. READ",
        problems,
    );
    let named: &dyn Fn(&str) -> bool =
        if resource == Resource::Cluster { &|name| name == CLUSTER } else { &|_| true };
    let expected = if resource == Resource::Cluster { "`kafka-cluster`" } else { "a name" };
    Some(Rule {
        permission,
        principals: texts(principals, &is_principal, "a principal, e.g. User:billing", problems)?,
        operations: operations?.into_iter().filter_map(Operation::named).collect(),
        resource,
        pattern: pattern.unwrap_or(Some(Pattern::Literal))?,
        names: texts(names, named, expected, problems)?,
        hosts: hosts.unwrap_or_else(|| Some(vec![ANY]))?,
    })
}

/// The one of several keys that is there.
fn one_of<'t, 'a, T: Copy>(
    table: &'t Table<'a>,
    words: &[(&str, T)],
    expected: &str,
    problems: &mut Problems,
) -> Option<(&'t Field<'a>, T)> {
    let mut found = words.iter().filter_map(|(word, value)| Some((table.get(word)?, *value)));
    match (found.next(), found.next()) {
        (Some(one), None) => Some(one),
        (None, _) => {
            problems.add(table.mark, &table.path, format!("expected {expected}, found none"), REMEDY);
            None
        }
        (_, Some((other, _))) => {
            let problem = format!("expected one of {expected}, found two");
            problems.add(other.key, &other.path, problem, "make two rules of it");
            None
        }
    }
}

/// The texts of a value or of a list, as they are written: spaces belong to names.
fn texts<'a>(
    field: &Field<'a>,
    valid: &dyn Fn(&str) -> bool,
    expected: &str,
    problems: &mut Problems,
) -> Option<Vec<&'a str>> {
    let elements = match &field.node.value {
        Value::List(_) => field.list(expected, REMEDY, problems),
        _ => vec![field.clone()],
    };
    let mut texts = Vec::with_capacity(elements.len());
    for element in &elements {
        match &element.node.value {
            Value::Scalar { text, .. } if !text.is_empty() && !element.node.is_null() && valid(text) => {
                texts.push(text.as_str());
            }
            _ => element.expected(expected, format!("write {expected}"), problems),
        }
    }
    (texts.len() == elements.len() && !texts.is_empty()).then_some(texts)
}

/// Why an entry cannot stand in the file, if so.
pub fn fault(entry: &Entry) -> Option<&'static str> {
    if entry.name.is_empty() {
        return Some("the name of the resource is empty");
    }
    if entry.resource == Resource::Cluster && entry.name != CLUSTER {
        return Some("the only name of a cluster is `kafka-cluster`");
    }
    if !is_principal(&entry.principal) {
        return Some("the principal lacks its type, e.g. User:billing");
    }
    (!is_host(&entry.host)).then_some("the host is neither an IP address nor `*`, so no client ever has it")
}

/// Whether text names a principal: its type, a colon and its name.
pub(crate) fn is_principal(text: &str) -> bool {
    text.split_once(':').is_some_and(|(kind, name)| !kind.is_empty() && !name.is_empty())
}

/// Whether text can be a client's address: Kafka never looks up a name.
fn is_host(text: &str) -> bool {
    text == ANY || text.parse::<IpAddr>().is_ok()
}
