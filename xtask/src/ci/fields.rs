//! Reads of a field that a decoded structure has in no version. Debug builds report them while tests run, and they fail the run.

use crate::tidy;
use std::collections::BTreeSet;

/// Names the file of the report; see `value::origin` of `pointsman-wire`.
pub(super) const REPORT: &str = "POINTSMAN_UNKNOWN_FIELDS";
/// Their tests and the test tools search any answer for what they need, so only the rest of these crates counts.
const CRATES: [&str; 7] = ["cli", "control", "core", "net", "sandbox", "socket", "wire"];
/// The functions that take structures of several kinds, as `file function`. Elsewhere, ask with `Struct::has` first.
const GENERIC: &str = include_str!("generic_readers.txt");

fn generic() -> impl Iterator<Item = (&'static str, &'static str)> {
    GENERIC.lines().filter_map(|line| line.split_once(' '))
}

/// An error names each read in a report. `source` gives the text of a file.
pub(super) fn check(report: &str, source: impl Fn(&str) -> String) -> Result<(), String> {
    let faults = BTreeSet::from_iter(report.lines().filter_map(|read| fault(read, &source)));
    if faults.is_empty() {
        return Ok(());
    }
    Err(format!(
        "fields that do not exist were read: correct the code, or list a function for several messages in xtask/src/ci/generic_readers.txt\n{}",
        Vec::from_iter(faults).join("\n")
    ))
}

/// `read` is `file:line field structure`.
fn fault(read: &str, source: impl Fn(&str) -> String) -> Option<String> {
    let (place, rest) = read.split_once(' ')?;
    let ((path, line), (field, structure)) = (place.rsplit_once(':')?, rest.rsplit_once(' ')?);
    let inner = path.strip_prefix("crates/").filter(|_| !tidy::is_test_file(path))?;
    CRATES.iter().find(|name| inner.starts_with(&format!("{name}/src/")))?;
    let text = source(path);
    let above = Vec::from_iter(text.lines().take(line.parse().ok()?));
    let is_test = above.windows(2).any(|pair| pair == ["#[cfg(test)]", "mod tests {"]);
    let function = above.iter().rev().find_map(|line| function(line)).unwrap_or_default();
    let is_generic = generic().any(|listed| listed == (inner, function));
    (!is_test && !is_generic)
        .then(|| format!("{place}: `{function}` reads {field:?}, which {structure} lacks"))
}

/// The name of the function that this line begins.
fn function(line: &str) -> Option<&str> {
    let (before, rest) = line.split_once("fn ")?;
    let is_qualifier = |word: &str| word.starts_with("pub") || ["const", "async"].contains(&word);
    before.split_whitespace().all(is_qualifier).then(|| rest.split(['(', '<']).next())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(path: &str, line: usize, function: &str) -> Result<(), String> {
        let source = format!(
            "pub(crate) fn {function}() {{\n    read()\n}}\n#[cfg(test)]\nmod tests {{\n    read()\n"
        );
        check(&format!("crates/{path}:{line} ErrorCode ProduceResponse\n"), |_| source.clone())
    }

    #[test]
    fn a_read_in_the_product_fails_the_run_unless_its_function_is_listed() {
        let error = checked("core/src/a.rs", 2, "is_written").unwrap_err();
        let expected =
            "crates/core/src/a.rs:2: `is_written` reads \"ErrorCode\", which ProduceResponse lacks";
        assert!(error.ends_with(expected), "{error}");
        let (file, listed) = generic().next().unwrap();
        assert_eq!(checked(file, 2, listed), Ok(()));
        assert!(checked(file, 2, "is_written").is_err());
    }

    #[test]
    fn a_read_in_a_test_does_not() {
        for (path, line) in [("core/src/a.rs", 6), ("core/tests/a.rs", 2), ("testkit/src/a.rs", 2)] {
            assert_eq!(checked(path, line, "is_written"), Ok(()), "{path}");
        }
    }

    #[test]
    fn every_listed_function_exists() {
        for (file, name) in generic() {
            let text = std::fs::read_to_string(tidy::root().join("crates").join(file)).unwrap();
            assert!(text.lines().any(|line| function(line) == Some(name)), "{file} lacks `{name}`");
        }
    }
}
