//! Rules as text that [`parse`](super::parse) reads.

use super::RESOURCES;
use crate::access::acl::{ANY, Entry, Pattern, Permission};
use std::{collections::BTreeMap, fmt::Write};

/// The rules as a file, one line for those that differ only in their operation. `before` is the file's former text: the comment at its
/// head stays.
pub fn written<'a>(entries: impl IntoIterator<Item = &'a Entry>, before: &str) -> String {
    let mut lines: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for entry in entries {
        let Entry { resource, pattern, name, principal, host, operation, permission } = entry;
        let line = (resource, name, pattern, principal, host, permission);
        lines.entry(line).or_default().push(operation.word());
    }
    let mut text: String = before
        .split_inclusive('\n')
        .take_while(|line| line.starts_with('#') || line.trim().is_empty())
        .collect();
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    if lines.is_empty() {
        text.push_str("[]\n");
    }
    for ((resource, name, pattern, principal, host, permission), operations) in lines {
        let key = RESOURCES.iter().find(|(_, known)| known == resource).map_or("", |(key, _)| *key);
        let verb = if *permission == Permission::Allow { "allow" } else { "deny" };
        let (principal, name, operations) = (quoted(principal), quoted(name), operations.join(", "));
        // A String takes everything.
        let _ = write!(text, "- {{ {verb}: {principal}, operations: [{operations}], {key}: {name}");
        if *pattern == Pattern::Prefixed {
            text.push_str(", pattern: prefixed");
        }
        if host != ANY {
            let _ = write!(text, ", host: {}", quoted(host));
        }
        text.push_str(" }\n");
    }
    text
}

/// Text in double quotes, with what YAML would read as something else as an escape.
fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => escape(c, &mut quoted),
            c if c.is_control() => escape(c, &mut quoted),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// All of these have four digits.
fn escape(c: char, quoted: &mut String) {
    let _ = write!(quoted, "\\u{:04x}", u32::from(c));
}
