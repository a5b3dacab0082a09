//! What the help of each release offered is still accepted: `tests/released/README.md`.

use super::{Command, tests::of};
use clap::CommandFactory;
use std::{collections::BTreeSet, fs};

/// Each command with its help, in every release. The general help has an empty name.
fn released() -> Vec<(String, String)> {
    let releases = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released")).expect("releases");
    let files = releases.flatten().flat_map(|release| fs::read_dir(release.path().join("help"))).flatten();
    let read = |file: fs::DirEntry| {
        let name = file.file_name().to_string_lossy().replace(".txt", "").replace("pointsman", "");
        (name, fs::read_to_string(file.path()).expect("text"))
    };
    let all: Vec<_> = files.flatten().map(read).collect();
    assert!(all.len() >= 9 + 24, "the help of a release is missing");
    all
}

/// From a heading to the next empty line.
fn section<'a>(help: &'a str, heading: &str) -> &'a str {
    help.split_once(heading).and_then(|(_, rest)| rest.split("\n\n").next()).unwrap_or_default()
}

fn help(line: &str) -> String {
    let shown = of(line).expect_err("only help");
    assert_eq!(shown.exit_code(), 0, "{line}: {shown}");
    shown.to_string()
}

#[test]
fn every_option_has_its_names_its_value_and_its_default() {
    let mut root = Command::command();
    root.build();
    for (name, text) in released() {
        let command = if name.is_empty() { &root } else { root.find_subcommand(&name).expect(&name) };
        let actions = command.get_subcommands().filter(|_| !name.is_empty());
        let args: Vec<_> = actions.chain([command]).flat_map(clap::Command::get_arguments).collect();
        let options = section(&text, "\nOptions:\n").replace("\n       ", " ");
        assert!(options.contains("--help"), "{name}");
        for line in options.lines().map(str::trim) {
            let (short, rest) = line.split("  ").next().and_then(|names| names.split_once("--")).expect(line);
            let arg = args.iter().find(|arg| arg.get_long() == rest.split(' ').next()).expect(line);
            let found = (arg.get_short(), arg.get_action().takes_values());
            assert_eq!(found, (short.chars().nth(1), rest.contains(' ')), "{name}: {line}");
            for default in arg.get_default_values().iter().filter(|_| found.1) {
                assert!(line.contains(&format!("[default: {}]", default.display())), "{name}: {line}");
            }
        }
    }
}

/// All command lines of a form: with and without each `[part]`, and with each of its alternatives.
fn lines_of(form: &str) -> Vec<String> {
    if let Some((before, rest)) = form.rsplit_once('[') {
        let (part, after) = rest.split_once(']').expect(form);
        return part
            .split(" | ")
            .chain([""])
            .flat_map(|one| lines_of(&format!("{before}{one}{after}")))
            .collect();
    }
    match form.split_whitespace().find(|word| word.contains('|')) {
        Some(word) => word.split('|').map(|one| form.replace(word, one)).collect(),
        None => vec![form.to_owned()],
    }
}

#[test]
fn every_form_of_the_usage_is_accepted() {
    let samples = [
        ("...", ""),
        ("[OPTIONS]", ""),
        ("[--token] [", "[--token | "),
        ("--operation NAME", "--operation READ"),
        ("ROLE", "viewer"),
        ("TARGET", "latest"),
        ("BYTES", "1"),
        ("SECONDS", "1"),
        (" N]", " 1]"),
    ];
    for (name, text) in released().iter().filter(|(name, _)| !name.is_empty()) {
        let usage = section(text, "\nUsage: pointsman ").to_owned();
        let usage = samples.iter().fold(usage, |usage, (word, sample)| usage.replace(word, sample));
        for line in usage.split(" pointsman ").flat_map(lines_of) {
            of(&line).unwrap_or_else(|error| panic!("{name}: {line}: {error}"));
        }
    }
}

/// The tests of the binary show their effects.
#[test]
fn every_environment_variable_and_exit_code_is_still_offered() {
    let words = |text: &str| -> BTreeSet<String> {
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').map(Into::into).collect()
    };
    let everything = words(&crate::manual::page().expect("a page").replace("\\fB", " "));
    for (name, text) in released() {
        let is_variable =
            |word: &&String| ["POINTSMAN_", "RUST_", "NO_"].iter().any(|own| word.starts_with(own));
        for variable in words(&text).iter().filter(is_variable) {
            assert!(everything.contains(variable), "{name}: {variable}");
        }
        let codes = words(section(&help(&format!("{name} --help")), "Exit codes:"));
        for code in words(section(&text, "Exit codes:")).iter().filter(|word| word.parse::<u8>().is_ok()) {
            assert!(codes.contains(code), "{name}: {code}");
        }
        assert!(help(&format!("help {name}")).contains(&format!("Usage: pointsman {name}")));
        assert_eq!(of(&format!("{name} --unknown")).expect_err("unknown").exit_code(), 2);
    }
    assert_eq!(help("help --help"), help("--help"));
}
