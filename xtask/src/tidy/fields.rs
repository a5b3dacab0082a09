//! Names of Kafka's fields: code names a field by a string, and one that no message has reads as a default.
//!
//! This finds such names in all code, also in what no test runs. [`crate::ci`] finds a real name on the wrong structure.

use super::{Faults, File};
use std::collections::BTreeSet;

const TABLES: &str = "crates/wire/src/tables/";
/// Methods of `Struct` whose first argument is a field.
const ACCESSORS: [&str; 12] = [
    "array",
    "array_mut",
    "bool",
    "i16",
    "i32",
    "int",
    "nested",
    "opt_str",
    "str",
    "structs",
    "structs_mut",
    "uuid",
];
/// Other types have these too. Their argument counts as a field if it is written like one.
const COMMON: [&str; 7] = ["bytes", "get", "get_mut", "has", "remove", "set", "with"];
/// Strings that these rules would take for fields.
const NO_FIELDS: [&str; 1] = ["ACLs"];

pub(super) fn check(files: &[File]) -> Faults {
    let tables = files.iter().filter(|file| file.path.starts_with(TABLES));
    let known: BTreeSet<&str> = tables.flat_map(declared).collect();
    let is_code = |file: &&File| {
        file.path.ends_with(".rs") && !file.path.starts_with(TABLES) && !file.path.starts_with("xtask/")
    };
    files.iter().filter(is_code).flat_map(|file| unknown(file, &known)).collect()
}

fn unknown(file: &File, known: &BTreeSet<&str>) -> Faults {
    // A test may make up a schema.
    let own = Vec::from_iter(declared(file).chain(NO_FIELDS));
    let mut faults = Faults::new();
    for (before, name) in quoted(&file.text).filter(|(_, name)| !known.contains(name) && !own.contains(name))
    {
        let is_argument = method(before).is_some_and(|method| {
            ACCESSORS.contains(&method) || (COMMON.contains(&method) && words(name) > 0)
        });
        if !is_argument && words(name) < 2 {
            continue;
        }
        // Tables and helper functions have names too. There, only a name that is nearly a field is a fault.
        let similar = known.iter().find(|field| is_one_slip_apart(field, name));
        if is_argument || similar.is_some() {
            let line = before.matches('\n').count() + 1;
            let advice = similar.map_or("correct it".into(), |field| format!("write {field:?}"));
            faults.push(format!(
                "{}:{line}: no Kafka message has the field {name:?}: {advice}, or list it as no field in {}",
                file.path,
                file!()
            ));
        }
    }
    faults
}

/// The names in calls of `Field::new`.
fn declared(file: &File) -> impl Iterator<Item = &str> {
    file.text.split("Field::new(").skip(1).filter_map(|call| call.split('"').nth(1))
}

/// What stands between any two quotes, with all text before it. So no quote in a comment or a character can hide a literal.
fn quoted(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let quotes = || text.match_indices('"').map(|(at, _)| at);
    quotes().zip(quotes().skip(1)).map(|(open, close)| (&text[..open], &text[open + 1..close]))
}

/// The method whose arguments begin at the end of this text.
fn method(before: &str) -> Option<&str> {
    let call = before.trim_end().strip_suffix('(')?;
    let receiver = call.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    receiver.ends_with('.').then(|| &call[receiver.len()..])
}

/// How many words a name in upper camel case has; 0 for any other text.
fn words(name: &str) -> usize {
    let is_camel = name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.bytes().all(|c| c.is_ascii_alphanumeric())
        && name.bytes().any(|c| c.is_ascii_lowercase());
    if is_camel { name.bytes().filter(u8::is_ascii_uppercase).count() } else { 0 }
}

/// Whether they differ only in case, in one letter, or in the order of two neighbours.
fn is_one_slip_apart(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let same = |(a, b): &(&u8, &u8)| a.eq_ignore_ascii_case(b);
    let start = one.iter().zip(other).take_while(same).count();
    let (one, other) = (&one[start..], &other[start..]);
    let end = one.iter().rev().zip(other.iter().rev()).take_while(same).count();
    match (&one[..one.len() - end], &other[..other.len() - end]) {
        ([] | [_], [] | [_]) => true,
        ([a, b], [c, d]) => a.eq_ignore_ascii_case(d) && b.eq_ignore_ascii_case(c),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    fn faults(code: &str) -> Faults {
        let table = include_str!("../../../crates/wire/src/tables/k09_offset_fetch.rs");
        check(&[file(&format!("{TABLES}k09.rs"), table), file("crates/core/src/a.rs", code)])
    }

    #[test]
    fn a_misspelt_error_code_is_a_fault() {
        assert_eq!(faults(r#"answer.i16("ErrorCode") == 0"#), Faults::new());
        for name in ["ErorCode", "Errorcode", "errorCode", "ErrorCdoe", "ErrorCodes", "Error Code"] {
            let found = faults(&format!("let quote = '\"';\nanswer.i16(\n    {name:?}\n) == 0"));
            let expected = format!(
                "crates/core/src/a.rs:3: no Kafka message has the field {name:?}: write \"ErrorCode\", "
            );
            assert!(matches!(&found[..], [only] if only.starts_with(&expected)), "{found:?}");
        }
    }

    #[test]
    fn names_are_checked_in_all_accessors_and_in_tables() {
        for code in
            [r#"a.structs("Things")"#, r#"a.with("Status", 0)"#, r#"Layout(["Topics", "PartitonIndex"])"#]
        {
            assert_eq!(faults(code).len(), 1, "{code}");
        }
    }

    #[test]
    fn other_strings_are_no_fields() {
        let made_up = r#"Field::new(0, "Witness", Type::Int32, 0, 1); a.i32("Witness")"#;
        for code in [r#"map.get("orders")"#, r#"env.remove("HOME")"#, r#"["OffsetFetch", "Group"]"#, made_up]
        {
            assert_eq!(faults(code), Faults::new(), "{code}");
        }
    }
}
