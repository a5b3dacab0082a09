//! `cargo xtask instructions`: instructions per request of the session, counted by Callgrind, for one commit or two.
//!
//! Each commit is built in the same copy of the sources, so paths are equal and only what differs is compiled. The checkout is never changed.

use crate::{
    command::{Priority, cargo, command},
    tidy,
};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const BENCH: &str = "crates/core/benches/instructions.rs";
const MANIFEST: &str = "crates/core/Cargo.toml";
const TARGET: &str = "[[bench]]\nname = \"instructions\"\nharness = false\n";
/// A case that grows by more fails a comparison.
const TOLERATED_PERCENT: f64 = 2.0;

/// The page whose table has the counts, and the set-ups of its columns.
const PAGE: &str = "docs/reference/benchmarks.md";
const TABLE_HEAD: &str = "| | first term | after a switch | production | two clusters |";
const COLUMNS: [&str; 4] = ["first-term", "switched", "production", "two-clusters"];

/// Each case with its instructions per request.
type Counts = Vec<(String, u64)>;

/// Prints the counts. A missing second commit is the working tree.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let (profile, names) = match args {
        [flag, profile, names @ ..] | [names @ .., flag, profile] if flag == "--profile" => {
            (&**profile, names)
        }
        names => ("release", names),
    };
    if names.len() > 2 || names.iter().any(|name| name.starts_with('-')) {
        return Err(format!(
            "expected [OLD [NEW]] [--profile NAME] after `instructions`, got {}",
            args.join(" ")
        ));
    }
    let old = names.first().map(|name| commit(name)).transpose()?;
    let new = names.get(1).map_or_else(working_tree, |name| commit(name))?;
    let old = old.map(|old| count(&old, profile)).transpose()?.unwrap_or_default();
    judge(&old, &count(&new, profile)?)
}

/// The part `counts` of the full run: compares the working tree with the manual.
pub(crate) fn check_published() -> Result<(), String> {
    if !cfg!(target_arch = "x86_64") {
        return Err(format!("the counts in {PAGE} are those of x86-64"));
    }
    let page = fs::read_to_string(tidy::root().join(PAGE)).map_err(|e| format!("{PAGE}: {e}"))?;
    let (old, new) = (published(&page), count(&working_tree()?, "release")?);
    judge(&old, &new).map_err(|why| format!("{why}. Lower them, or correct the table in {PAGE}"))?;
    match new.iter().find(|(name, _)| old.iter().all(|(known, _)| known != name)) {
        Some((name, _)) => Err(format!("the table in {PAGE} lacks {name}")),
        None => Ok(()),
    }
}

fn published(page: &str) -> Counts {
    let rows = page.lines().skip_while(|line| *line != TABLE_HEAD).take_while(|line| line.starts_with('|'));
    let counts = rows.flat_map(|row| {
        let mut cells = row.split('|').skip(1).map(str::trim);
        let workload = cells.next().unwrap_or_default();
        cells.zip(COLUMNS).filter_map(move |(cell, setup)| {
            Some((format!("{workload}/{setup}"), cell.replace(',', "").parse().ok()?))
        })
    });
    counts.collect()
}

/// Prints the table, and fails for a case that has grown too much.
fn judge(old: &Counts, new: &Counts) -> Result<(), String> {
    let (table, worse) = compare(old, new);
    print!("{table}");
    if worse.is_empty() {
        Ok(())
    } else {
        Err(format!("over {TOLERATED_PERCENT} % more instructions: {}", worse.join(", ")))
    }
}

fn commit(name: &str) -> Result<String, String> {
    let found = output(git().args(["rev-parse", "--quiet", "--verify", &format!("{name}^{{commit}}")]));
    found.map_err(|_| format!("unknown commit {name:?}"))
}

/// A commit with the present content of all tracked files. No branch or stash refers to it.
fn working_tree() -> Result<String, String> {
    let changed = output(git().args(["stash", "create"]))?;
    if changed.is_empty() { commit("HEAD") } else { Ok(changed) }
}

fn count(commit: &str, profile: &str) -> Result<Counts, String> {
    output(Command::new("valgrind").arg("--version")).map_err(|why| format!("{why}; install Valgrind"))?;
    eprintln!("building {commit:.10}");
    let dir = tidy::root().join("target/instructions");
    let program = build(&export(commit, &dir)?, &dir, profile)?;
    let case = |name: &str| {
        let file = dir.join(format!("{commit:.10}-{}.callgrind", name.replace('/', "-")));
        let mut valgrind = Command::new("valgrind");
        valgrind.args(["--quiet", "--tool=callgrind", "--toggle-collect=*counted_by_callgrind*"]);
        valgrind.arg(format!("--callgrind-out-file={}", file.display())).arg(&program).arg(name);
        let requests = output(&mut valgrind)?;
        let text = fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
        let count = per_request(&text, &requests).ok_or_else(|| format!("{name}: nothing was counted"))?;
        Ok((name.to_owned(), count))
    };
    output(&mut Command::new(&program))?.lines().map(case).collect()
}

/// Returns the sources of a commit. One that has no workloads gets those of the checkout.
fn export(commit: &str, dir: &Path) -> Result<PathBuf, String> {
    let sources = dir.join("sources");
    let explain = |error: std::io::Error| format!("{}: {error}", sources.display());
    fs::create_dir_all(&sources).map_err(explain)?;
    let mut git = git();
    git.env("GIT_INDEX_FILE", dir.join("index")).arg("--work-tree").arg(&sources);
    output(git.args(["read-tree", "--reset", "-u", commit]))?;
    let manifest = fs::read_to_string(sources.join(MANIFEST)).map_err(explain)?;
    if !manifest.contains(TARGET) {
        fs::write(sources.join(MANIFEST), manifest + TARGET).map_err(explain)?;
        fs::copy(tidy::root().join(BENCH), sources.join(BENCH)).map_err(explain)?;
    }
    Ok(sources)
}

fn build(sources: &Path, dir: &Path, profile: &str) -> Result<PathBuf, String> {
    let args = "build --quiet --locked --package pointsman-core --bench instructions --message-format json-render-diagnostics";
    let mut cargo = cargo(args, Priority::Normal);
    cargo.current_dir(sources).args(["--profile", profile, "--target-dir"]).arg(dir);
    let program =
        |line: &str| serde_json::from_str::<Value>(line).ok()?["executable"].as_str().map(PathBuf::from);
    let messages = output(&mut cargo)?;
    messages.lines().find_map(program).ok_or_else(|| "cargo built no program".to_owned())
}

fn per_request(callgrind: &str, requests: &str) -> Option<u64> {
    let total: u64 = callgrind.lines().find_map(|line| line.strip_prefix("totals: "))?.parse().ok()?;
    total.checked_div(requests.parse().ok()?).filter(|count| *count > 0)
}

/// Returns the table, and the cases that have grown too much.
fn compare(old: &Counts, new: &Counts) -> (String, Vec<String>) {
    let (mut table, mut worse) = ("instructions per request and its response\n".to_owned(), Vec::new());
    for (name, count) in new {
        table += &format!("{name:24} {count:9}");
        if let Some((_, before)) = old.iter().find(|(other, _)| other == name) {
            let percent = (*count as f64 / *before as f64 - 1.0) * 100.0;
            table += &format!("  {percent:+6.2} % from {before}");
            worse.extend((percent > TOLERATED_PERCENT).then(|| name.clone()));
        }
        table.push('\n');
    }
    (table, worse)
}

fn git() -> Command {
    command("git", Priority::Normal)
}

fn output(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().display().to_string();
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|e| format!("cannot start {name}: {e}"))?;
    if !output.status.success() {
        return Err(format!("{name}: {}", output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_zero_is_no_result() {
        let counts = ["events: Ir\ntotals: 1200\n", "totals: 0\n", ""].map(|text| per_request(text, "100"));
        assert_eq!(counts, [Some(12), None, None]);
    }

    #[test]
    fn the_manual_has_a_count_for_each_workload_and_set_up() {
        let counts = published(&fs::read_to_string(tidy::root().join(PAGE)).unwrap());
        let names = Vec::from_iter(counts.iter().map(|(name, _)| &**name));
        assert_eq!(names.len(), 4 * 3 + 1, "{names:?}");
        assert_eq!((names[0], names[6]), ("small/first-term", "produce/two-clusters"));
    }

    #[test]
    fn only_a_case_that_has_grown_beyond_the_tolerance_is_worse() {
        let counts =
            |all: &[u64]| ["a", "b", "c", "new"].map(str::to_owned).into_iter().zip(all.to_vec()).collect();
        let (table, worse) = compare(&counts(&[100; 3]), &counts(&[50, 101, 103, 900]));
        assert_eq!(worse, ["c"]);
        assert!(table.contains("-50.00 % from 100"), "{table}");
    }
}
