//! A linker script that orders functions by a profile.
//!
//! The kernel maps a binary in pieces of 64 KiB or more. If the functions that run lie between those that never do, nearly all of the code
//! becomes resident. The profile names functions with their hashes, so the script fits one build only and is not kept.

use std::{cmp::Reverse, collections::BTreeSet};

/// Takes profiles in LLVM's text format. Lists the functions that ran in the first, the most frequent first, then those that the next adds.
pub(super) fn script(profiles: &[String]) -> String {
    let mut listed = BTreeSet::new();
    let mut text = "SECTIONS {\n  .text.trained : {\n".to_owned();
    for profile in profiles {
        let mut functions: Vec<_> = profile.split("\n\n").filter_map(function).collect();
        functions.sort_unstable_by_key(|&(name, count)| (Reverse(count), name));
        for (name, _) in functions.into_iter().filter(|&(name, count)| count > 0 && listed.insert(name)) {
            // Link-time optimisation appends a suffix to some names.
            text.extend(["    *(.text.", name, "*)\n"]);
        }
    }
    text + "  }\n} INSERT BEFORE .text;\n"
}

/// The mangled name in a record, and its largest counter.
fn function(record: &str) -> Option<(&str, u64)> {
    let (head, counters) = record.split_once("# Counter Values:\n")?;
    let name = head.split_once("\n# Func Hash:")?.0.lines().last()?;
    // A local function has the name of its unit before its own.
    let name = name.rsplit(';').next().filter(|name| name.starts_with('_'))?;
    Some((name, counters.lines().map_while(|line| line.parse().ok()).max()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(functions: &[(&str, &str)]) -> String {
        let records = functions.iter().map(|(name, counters)| {
            format!("{name}\n# Func Hash:\n77\n# Num Counters:\n2\n# Counter Values:\n{counters}\n\n")
        });
        std::iter::once("# IR level Instrumentation Flag\n:ir\n".to_owned()).chain(records).collect()
    }

    #[test]
    fn functions_that_ran_are_listed_once_by_profile_and_frequency() {
        let first = profile(&[
            ("_ZN4rareE", "1\n0\n# Num Value Kinds:\n99"),
            ("_ZN5laterE", "0\n0"),
            ("unit.0;_ZN5oftenE", "0\n50"),
        ]);
        let second = profile(&[("_ZN4rareE", "9\n0"), ("_ZN5laterE", "800\n0"), ("_ZN5neverE", "0\n0")]);
        let script = script(&[first, second]);
        let listed: Vec<_> = script.lines().map(str::trim).filter(|line| line.starts_with('*')).collect();
        assert_eq!(listed, ["*(.text._ZN5oftenE*)", "*(.text._ZN4rareE*)", "*(.text._ZN5laterE*)"]);
    }
}
