//! The file of rules, read and written.

use super::*;
use crate::{
    access::acl::{Entry, Operation, Pattern, Permission},
    support::seeded::Seeded,
};
use std::collections::BTreeSet;

fn entry(name: &str) -> Entry {
    Entry {
        resource: Resource::Topic,
        pattern: Pattern::Literal,
        name: name.into(),
        principal: "User:billing".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

#[test]
fn lists_stand_for_a_rule_each() {
    let text = "# ours\n- { allow: [User:billing, 'User:CN=a, O=b'], operations: [READ, DescribeConfigs], topic: [a, b] }\n\
                - deny: User:billing\n  operations: all\n  group: x-\n  pattern: prefixed\n  host: 10.0.0.7\n\
                - { allow: 'User:*', operations: CREATE, cluster: kafka-cluster }\n";
    let entries = parse(text, "acls.yaml").expect("valid");
    assert_eq!(entries.len(), 2 * 2 * 2 + 2);
    assert!(entries.contains(&entry("a")) && entries.contains(&entry("b")));
    let denied = Entry {
        resource: Resource::Group,
        pattern: Pattern::Prefixed,
        host: "10.0.0.7".into(),
        operation: Operation::All,
        permission: Permission::Deny,
        ..entry("x-")
    };
    assert!(entries.contains(&denied));
    assert_eq!(parse("[]", "acls.yaml"), Ok(BTreeSet::new()));
}

#[test]
fn each_fault_is_named_in_its_place() {
    let cases = [
        ("", "1:1: the file is empty"),
        ("a: b", "expected a list of rules, found a mapping"),
        ("- { allow: billing, operations: READ, topic: a }", "[0].allow: expected a principal"),
        ("- { operations: READ, topic: a }", "expected `allow` or `deny`, found none"),
        ("- { allow: User:a, operations: READ }", "expected a resource"),
        ("- { allow: User:a, deny: User:b, operations: READ, topic: a }", "[0].deny: expected one of"),
        ("- { allow: User:a, operations: FETCH, topic: a }", "expected an operation of Kafka"),
        ("- { allow: User:a, operation: READ, topic: a }", "did you mean `operations`?"),
        ("- { allow: User:a, operations: READ, cluster: main }", "expected `kafka-cluster`"),
        ("- { allow: User:a, operations: READ, topic: a, host: app.example.com }", "expected an IP address"),
        ("- { allow: User:a, operations: READ, topic: }", "[0].topic: expected a name, found nothing"),
        ("- {", "this is not valid YAML"),
    ];
    for (text, expected) in cases {
        let faults = parse(text, "acls.yaml").expect_err(text).to_string();
        assert!(faults.starts_with("acls.yaml:") && faults.contains(expected), "{text}: {faults}");
    }
}

#[test]
fn what_is_written_is_read_again_whatever_names_hold() {
    let names = [
        "*",
        "null",
        "1",
        "a\"b\\",
        " x ",
        "line\nbreak",
        "\u{85}\u{7f}\u{2028}\u{feff}",
        "grün 😀",
        "- a: b",
    ];
    let mut entries: BTreeSet<Entry> = names.iter().copied().map(entry).collect();
    entries.extend(names.iter().map(|name| Entry {
        resource: Resource::TransactionalId,
        pattern: Pattern::Prefixed,
        principal: format!("User:{name}"),
        host: "::1".into(),
        permission: Permission::Deny,
        ..entry(name)
    }));
    entries.insert(Entry { operation: Operation::Write, ..entry("*") });
    let text = written(&entries, "# who may what\n\n- { allow: User:x, operations: ALL, topic: y } # gone\n");
    assert!(text.starts_with("# who may what\n\n- { allow: "), "{text}");
    assert!(text.contains("operations: [READ, WRITE], topic: \"*\" }"), "{text}");
    assert_eq!(parse(&text, "acls.yaml"), Ok(entries));
    assert_eq!(parse(&written([], ""), "acls.yaml"), Ok(BTreeSet::new()));
}

impl Seeded {
    /// Text with whatever means something to YAML or in a listing.
    fn name(&mut self) -> String {
        let parts = [
            "a",
            "*",
            " ",
            ", ",
            "name=",
            ")",
            "(",
            "\"",
            "'",
            "\\",
            "#",
            ": ",
            "- ",
            "ü",
            "patternType=",
            "]",
        ];
        (0..=self.below(4)).map(|_| self.pick(&parts)).collect()
    }

    fn entry(&mut self) -> Entry {
        let resource = self.pick(Resource::ALL);
        let cluster = resource == Resource::Cluster;
        Entry {
            resource,
            pattern: self.pick(Pattern::ALL),
            name: if cluster { crate::access::acl::CLUSTER.into() } else { self.name() },
            principal: format!("User:{}", self.name()),
            host: self.pick(&["*", "10.0.0.7", "::1"]).into(),
            operation: self.pick(Operation::ALL),
            permission: self.pick(Permission::ALL),
        }
    }

    /// The text with some of its characters gone, doubled or replaced.
    fn damaged(&mut self, text: &str) -> String {
        let mut chars: Vec<char> = text.chars().collect();
        for _ in 0..=self.below(3) {
            let at = self.below(chars.len());
            match self.below(3) {
                0 => drop(chars.remove(at)),
                1 => chars.insert(at, chars[at]),
                _ => chars[at] = self.pick(&['\0', '{', ']', '&', '!', '\n', '\t', '|', '\u{feff}', '%']),
            }
        }
        chars.into_iter().collect()
    }
}

/// As `kafka-acls.sh --list` prints them.
fn listing(entries: &BTreeSet<Entry>) -> String {
    let mut text = String::new();
    for entry in entries {
        let Entry { resource, pattern, name, principal, host, operation, permission } = entry;
        text += &format!(
            "Current ACLs for resource `ResourcePattern(resourceType={resource}, name={name}, patternType={pattern})`: \n \
             \t(principal={principal}, host={host}, operation={operation}, permissionType={permission}) \n\n"
        );
    }
    text
}

#[test]
fn any_acls_survive_their_file_and_a_listing_and_damage_is_no_panic() {
    for seed in 1..3_000 {
        let mut seeded = Seeded(seed);
        let entries: BTreeSet<Entry> = (0..=seeded.below(4)).map(|_| seeded.entry()).collect();
        let file = written(&entries, "");
        assert_eq!(parse(&file, "acls.yaml").as_ref(), Ok(&entries), "seed {seed}:\n{file}");
        let printed = listing(&entries);
        let read = crate::access::acl::read_listing(&printed).map(BTreeSet::from_iter);
        assert_eq!(read.as_ref(), Ok(&entries), "seed {seed}:\n{printed}");
        for _ in 0..3 {
            // What is still read can be written.
            if let Ok(other) = parse(&seeded.damaged(&file), "acls.yaml") {
                assert_eq!(parse(&written(&other, ""), "acls.yaml"), Ok(other), "seed {seed}");
            }
            drop(crate::access::acl::read_listing(&seeded.damaged(&printed)));
        }
    }
}
