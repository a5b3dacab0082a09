//! `cargo xtask messages`: a snapshot of the product's messages, so that a change of wording can be reviewed as a list.
//!
//! A message is a string literal of two or more words outside of tests: errors, log lines, status texts and descriptions of metrics. They are
//! taken from the source, because no test provokes all of them. Help texts have a snapshot of their own.

use crate::tidy::{self, File};
use std::{collections::BTreeSet, fs};

const SNAPSHOT: &str = "crates/cli/tests/messages.txt";
const CRATES: [&str; 6] = ["cli", "control", "core", "net", "socket", "wire"];
/// Longer literals are help texts, scripts or templates.
const MAX_LINES: usize = 4;
/// What stands before a literal that is meant for developers.
const INTERNAL: [&str; 2] = [".expect(", "unreachable!("];

/// Writes the snapshot, or with `--check` compares it.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    match args {
        [] => fs::write(tidy::root().join(SNAPSHOT), current()?).map_err(|e| format!("{SNAPSHOT}: {e}")),
        [flag] if flag == "--check" => check(),
        _ => Err(format!("expected nothing or --check after `messages`, got {}", args.join(" "))),
    }
}

/// Fails with the list of messages that differ from the snapshot.
fn check() -> Result<(), String> {
    let stored = fs::read_to_string(tidy::root().join(SNAPSHOT)).map_err(|e| format!("{SNAPSHOT}: {e}"))?;
    compare(&stored, &current()?)
}

fn compare(stored: &str, current: &str) -> Result<(), String> {
    if stored == current {
        return Ok(());
    }
    let [old, new] = [stored, current].map(|text| text.lines().collect::<BTreeSet<_>>());
    let removed = old.difference(&new).map(|line| format!("\n-{line}"));
    let changes: String = removed.chain(new.difference(&old).map(|line| format!("\n+{line}"))).collect();
    Err(format!("messages differ from {SNAPSHOT}; if that is intended, run `cargo xtask messages`{changes}"))
}

fn current() -> Result<String, String> {
    let is_product = |file: &&File| {
        CRATES.iter().any(|name| file.path.starts_with(&format!("crates/{name}/src/")))
            && file.path.ends_with(".rs")
            && !tidy::is_test_file(&file.path)
    };
    let section = |file: &File| {
        let lines = Vec::from_iter(messages(&file.text));
        (!lines.is_empty()).then(|| format!("{}\n  {}\n", file.path, lines.join("\n  ")))
    };
    Ok(tidy::files(&tidy::root())?.iter().filter(is_product).filter_map(section).collect())
}

/// The messages of a source file. They are sorted, so that moving code changes nothing.
fn messages(source: &str) -> BTreeSet<String> {
    let mut rest = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut found = BTreeSet::new();
    while let Some(at) = rest.find(['"', '\'', '/']) {
        let (before, token) = rest.split_at(at);
        rest = if let Some(opened) = token.strip_prefix('"') {
            let (text, after) = split_literal(before, opened);
            if is_message(text) && !INTERNAL.iter().any(|call| before.trim_end().ends_with(call)) {
                found.insert(one_line(text));
            }
            after
        } else if token.starts_with("//") {
            token.split_once('\n').map_or("", |(_, after)| after)
        } else {
            ["'\"'", "'\\\"'"].iter().find_map(|quote| token.strip_prefix(quote)).unwrap_or(&token[1..])
        };
    }
    found
}

/// Splits the text after an opening quote into the literal and the code that follows it.
fn split_literal<'a>(before: &str, opened: &'a str) -> (&'a str, &'a str) {
    let prefix = before.trim_end_matches('#');
    let mut is_escaped = false;
    let parts = if prefix.ends_with('r') {
        opened.split_once(&format!("\"{}", &before[prefix.len()..]))
    } else {
        opened.split_once(|c| {
            let is_end = c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            is_end
        })
    };
    parts.unwrap_or((opened, ""))
}

fn is_message(text: &str) -> bool {
    let is_word = |part: &str| part.starts_with(char::is_alphabetic) && part.len() > 1;
    let lines = text.lines().filter(|line| !line.ends_with('\\')).count();
    text.trim().contains(' ') && text.split(' ').any(is_word) && lines <= MAX_LINES
}

fn one_line(text: &str) -> String {
    text.split("\\\n").map(str::trim_start).collect::<String>().trim_end().replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_literals_of_several_words_outside_comments_and_tests() {
        let source = r##"
            // "a comment"
            fn f<'a>(x: &'a str) { g('"', '\"', "key", "{a} {b}", "\\", "see http://host", 4 / 2).expect("for developers"); }
            warn!("unknown key \"{key}\": \
                   remove it", r#"a "raw" text"#);
        "##;
        let found = messages(&format!("{source}#[cfg(test)]\nmod tests {{ \"in a test\" }}"));
        assert_eq!(
            Vec::from_iter(found),
            [r#"a "raw" text"#, "see http://host", r#"unknown key \"{key}\": remove it"#]
        );
    }

    #[test]
    fn a_change_is_listed() {
        assert_eq!(compare("a.rs\n  old text\n", "a.rs\n  old text\n"), Ok(()));
        let error = compare("a.rs\n  old text\n", "a.rs\n  new text\n").unwrap_err();
        assert!(error.ends_with("`\n-  old text\n+  new text"), "{error}");
    }
}
