//! The output of `kafka-acls.sh --list`: no rule is lost, and rules that are listed again are read as the same.

use crate::rng::Rng;
use pointsman_core::access::acl::{Entry, Operation, Pattern, Permission, Resource, read_listing};

const NAMES: [&str; 4] = ["orders", "*", "a, patternType=LITERAL)`: ", "(\u{732b})"];
const PRINCIPALS: [&str; 4] = [
    "User:*",
    "User:ResourcePattern(resourceType=GROUP, name=a, patternType=LITERAL)",
    "User:CN=billing, O=Example",
    "User:a, host=b",
];
const HOSTS: [&str; 3] = ["*", "192.0.2.7", "2001:db8:0:0:0:0:0:1"];

pub(super) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let entries = match read_listing(&text) {
        Ok(entries) => entries,
        Err(fault) => {
            assert!((1..=text.lines().count()).contains(&fault.line), "{fault}");
            return;
        }
    };
    let rules = text.lines().filter(|line| line.trim().starts_with("(principal=")).count();
    assert_eq!(entries.len(), rules, "one rule for each line with a principal");
    assert_eq!(read_listing(&listing(&entries)), Ok(entries));
}

fn listing(entries: &[Entry]) -> String {
    let lines = |Entry { resource, pattern, name, principal, host, operation, permission }: &Entry| {
        format!(
            "Current ACLs for resource `ResourcePattern(resourceType={resource}, name={name}, patternType={pattern})`: \n \
             \t(principal={principal}, host={host}, operation={operation}, permissionType={permission})\n"
        )
    };
    entries.iter().map(lines).collect::<Vec<_>>().join("\n")
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    listing(&entries(rng)).into_bytes()
}

fn entries(rng: &mut Rng) -> Vec<Entry> {
    let count = 1 + rng.below(4);
    let entry = |_| Entry {
        resource: any(Resource::ALL, rng),
        pattern: any(Pattern::ALL, rng),
        name: any(&NAMES, rng).to_owned(),
        principal: any(&PRINCIPALS, rng).to_owned(),
        host: any(&HOSTS, rng).to_owned(),
        operation: any(Operation::ALL, rng),
        permission: any(Permission::ALL, rng),
    };
    (0..count).map(entry).collect()
}

fn any<T: Copy>(values: &[T], rng: &mut Rng) -> T {
    values[rng.below(values.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undamaged_listings_are_read_as_their_rules() {
        for seed in 0..50 {
            let entries = entries(&mut Rng::new(seed));
            assert_eq!(read_listing(&listing(&entries)), Ok(entries));
        }
    }
}
