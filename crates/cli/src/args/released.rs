//! What the help of each release offered is still accepted: `tests/released/README.md`.

use super::{Command, tests::of};
use clap::CommandFactory;
use std::{collections::BTreeSet, fs, path::PathBuf};

/// Each command or action with its help, in every release. The general help has an empty name.
fn released() -> Vec<(String, String)> {
    let read = |file: PathBuf| {
        let name = file.file_stem().expect("a name").to_string_lossy().replace("pointsman", "");
        let text = fs::read_to_string(file).expect("text");
        // `reset-offsets` is a command, and `users-add` an action.
        (if text.contains(&format!("Usage: pointsman {name}")) { name } else { name.replace('-', " ") }, text)
    };
    let all: Vec<_> = pointsman_testkit::released::files("help").into_iter().map(read).collect();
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
        let command =
            name.split_whitespace().fold(&root, |parent, word| parent.find_subcommand(word).expect(&name));
        let actions = command.get_subcommands().filter(|_| !name.is_empty());
        let args: Vec<_> = actions.chain([command]).flat_map(clap::Command::get_arguments).collect();
        // Options can stand under further headings, and their descriptions on further lines.
        let options = text.split_once("\nOptions:\n").expect(&name).1.replace("\n       ", " ");
        assert!(options.contains("--help"), "{name}");
        let is_option = |line: &&str| {
            line.starts_with("      --") || line.get(4..8) == Some(", --") || line.starts_with("  --")
        };
        for line in options.lines().filter(is_option).map(str::trim) {
            let (short, rest) = line.split("  ").next().and_then(|names| names.split_once("--")).expect(line);
            let arg = args.iter().find(|arg| arg.get_long() == rest.split(' ').next()).expect(line);
            let found = (arg.get_short(), arg.get_action().takes_values());
            assert_eq!(found, (short.chars().nth(1), rest.contains(' ')), "{name}: {line}");
            let line = Vec::from_iter(line.split_whitespace()).join(" ");
            if let Some((_, rest)) = line.split_once("[env: ") {
                assert!(
                    help(&format!("{name} --help")).contains(rest.split(']').next().expect(&line)),
                    "{name}: {line}"
                );
            }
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
        ("<--to <CLUSTER>|--automatic>", "--to=CLUSTER|--automatic"),
        ("<GROUP|--client-id <ID>>", "GROUP|--client-id=ID"),
        ("<SHELL>", "bash|elvish|fish|powershell|zsh"),
        ("<PROXY>", "envoy|kroxylicious|conduktor|grepplabs"),
        ("admins add [OPTIONS]", "admins add --role viewer|operator"),
        ("<PRIMARY> <SECONDARY>", "kafka-a0:9092 kafka-b0:9092"),
        ("[COMMAND]", ""),
        ("<", ""),
        (">", ""),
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
        // Each of these actions has a help of its own.
        if usage.contains("<COMMAND>") {
            continue;
        }
        let usage = samples.iter().fold(usage, |usage, (word, sample)| usage.replace(word, sample));
        // Only the usage of their command names this option.
        let file =
            if name.starts_with("users ") || name.starts_with("admins ") { " --file FILE" } else { "" };
        for line in usage.split(" pointsman ").flat_map(lines_of).map(|line| line + file) {
            of(&line).unwrap_or_else(|error| panic!("{name}: {line}: {error}"));
        }
    }
}

#[test]
fn every_example_is_accepted() {
    let mut count = 0;
    for (name, text) in released() {
        let lines =
            ["\nExample:\n", "\nExamples:\n"].into_iter().flat_map(|heading| section(&text, heading).lines());
        for (_, line) in lines.filter_map(|line| line.split_once("pointsman ")) {
            let words = line.split(['>', ')', '|']).next().expect(line);
            of(words).unwrap_or_else(|error| panic!("{name}: {line}: {error}"));
            count += 1;
        }
    }
    assert!(count >= 12, "examples are missing");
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
