//! The programs that cargo has built, and their tests.

use crate::command::{Priority, command};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// An executable that cargo has built.
pub(super) struct Program {
    /// The directory of its package and its target, such as `core lib`, `cli main` or `testkit bin tools`.
    pub(super) name: String,
    directory: PathBuf,
    executable: PathBuf,
    pub(super) is_test: bool,
    pub(super) tests: Vec<Test>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Test {
    pub(super) name: String,
    /// The text of its `#[ignore = "needs …"]`. `None` in the first tier.
    pub(super) mark: Option<String>,
}

impl Program {
    /// Reads a line of `cargo --message-format json`.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        let directory = Path::new(message["manifest_path"].as_str()?).parent()?.to_owned();
        let (package, target) = (directory.file_name()?.to_str()?, message["target"]["name"].as_str()?);
        let name = match message["target"]["kind"][0].as_str()? {
            "lib" => format!("{package} lib"),
            "test" => format!("{package} {target}"),
            kind => format!("{package} {kind} {target}"),
        };
        let (executable, is_test) =
            (message["executable"].as_str()?.into(), message["profile"]["test"] == true);
        Some(Self { name, directory, executable, is_test, tests: Vec::new() })
    }

    /// Asks a test program for its tests and their marks. No test runs.
    pub(super) fn list_tests(&mut self) -> Result<(), String> {
        if !self.is_test {
            return Ok(());
        }
        let (all, ignored) = (self.output(&["--list"])?, self.output(&["--list", "--ignored"])?);
        let ignored = Vec::from_iter(names(&ignored));
        // No list has the marks. A run of only ignored tests prints them.
        let run = match ignored.is_empty() {
            true => String::new(),
            false => self.output(&[&["--exact"], &ignored[..]].concat())?,
        };
        self.tests = tests(&all, &ignored, &run).map_err(|why| format!("{}: {why}", self.name))?;
        Ok(())
    }

    /// Starts it in the directory of its package, as cargo does.
    pub(super) fn command(&self, priority: Priority) -> Command {
        let mut command = command(&self.executable, priority);
        command.current_dir(&self.directory).env("CARGO_MANIFEST_DIR", &self.directory);
        command
    }

    fn output(&self, args: &[&str]) -> Result<String, String> {
        match self.command(Priority::Normal).args(args).output() {
            Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            failure => Err(format!("{} lists no tests: {failure:?}", self.name)),
        }
    }

    /// Each test has its name and its mark, which is empty in the first tier.
    #[cfg(test)]
    pub(super) fn with(name: &str, tests: &[(&str, &str)]) -> Self {
        let test = |&(name, mark): &(&str, &str)| Test {
            name: name.into(),
            mark: (!mark.is_empty()).then(|| mark.into()),
        };
        let (is_test, tests) = (!tests.is_empty(), tests.iter().map(test).collect());
        Self { name: name.into(), directory: ".".into(), executable: name.into(), is_test, tests }
    }
}

fn names(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter_map(|line| line.strip_suffix(": test"))
}

fn tests(all: &str, ignored: &[&str], run: &str) -> Result<Vec<Test>, String> {
    let mark = |name: &str| {
        let start = format!("test {name} ... ignored, ");
        let mark = run.lines().find_map(|line| line.strip_prefix(&start).map(str::to_owned));
        mark.ok_or_else(|| format!("{name} is ignored without a reason: write #[ignore = \"needs …\"]"))
    };
    names(all)
        .map(|name| {
            Ok(Test { name: name.into(), mark: ignored.contains(&name).then(|| mark(name)).transpose()? })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "a: test\na::b: test\n\n2 tests, 0 benchmarks\n";

    #[test]
    fn an_ignored_test_gets_its_mark() {
        let found = tests(LIST, &["a::b"], "running 1 test\ntest a::b ... ignored, needs npm, and etcd\n");
        assert_eq!(found, Ok(Program::with("", &[("a", ""), ("a::b", "needs npm, and etcd")]).tests));
    }

    #[test]
    fn an_ignored_test_without_a_reason_is_refused() {
        let error = tests(LIST, &["a"], "test a ... ignored\n").unwrap_err();
        assert!(error.starts_with("a is ignored without a reason"), "{error}");
    }
}
