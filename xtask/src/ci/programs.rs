//! The test programs that cargo has built, and the jobs that run them.
//!
//! Tests of the first tier need Rust alone. Those of the second are marked `#[ignore = "needs …"]`. Tests with sockets, processes or
//! deadlines run at normal priority, because their probes and logins depend on real time. They wait much of the time, and tests that only
//! compute use that time at the lowest priority.

use super::lanes::Job;
use crate::command::{Priority, command};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// Crates without sockets and clocks.
const PURE: [&str; 2] = ["core", "wire"];
/// The unit tests of the testkit that run on a virtual clock.
const SIMULATORS: &str = "sim::";
/// Makes a test of the first tier fail if it looks for another program; see `pointsman_testkit::cache`.
const RUST_ONLY: &str = "POINTSMAN_RUST_ONLY";
/// Ignored tests that are measurements.
const MEASUREMENTS: &str = "console::cost::";
/// Tests of the binary that run at once. They mostly wait for probes, heartbeats and polls.
const WAITING_TESTS: &str = "--test-threads=5";

/// An executable that cargo has built.
pub(super) struct Program {
    /// The directory of its package.
    directory: PathBuf,
    kind: String,
    target: String,
    executable: PathBuf,
    pub(super) is_test: bool,
}

/// The jobs of a test run.
#[derive(Default)]
pub(super) struct Plan {
    /// Tests that depend on real time.
    pub(super) timed: Vec<Job>,
    /// The installation of tools, and then tests that only compute.
    pub(super) background: Vec<Job>,
}

impl Program {
    /// Reads a line of `cargo --message-format json`.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        Some(Self {
            executable: message["executable"].as_str()?.into(),
            directory: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
            kind: message["target"]["kind"][0].as_str()?.to_owned(),
            target: message["target"]["name"].as_str()?.to_owned(),
            is_test: message["profile"]["test"] == true,
        })
    }

    fn package(&self) -> &str {
        self.directory.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }

    fn name(&self) -> String {
        match &*self.kind {
            "lib" => format!("{} lib", self.package()),
            "test" => format!("{} {}", self.package(), self.target),
            kind => format!("{} {kind} {}", self.package(), self.target),
        }
    }

    /// The names of its tests of the second tier.
    pub(super) fn ignored(&self, filters: &[String]) -> Result<Vec<String>, String> {
        let mut list = command(&self.executable, Priority::Normal);
        let output = list.args(["--list", "--ignored", "--skip", MEASUREMENTS]).args(filters).output();
        let output = output
            .ok()
            .filter(|output| output.status.success())
            .ok_or(format!("{} lists no tests", self.name()))?;
        let listed = String::from_utf8_lossy(&output.stdout);
        Ok(listed.lines().filter_map(|line| line.strip_suffix(": test")).map(Into::into).collect())
    }

    /// Runs tests in the directory of their package, as cargo does.
    fn job(&self, part: &str, priority: Priority, options: &[&str], filters: &[String]) -> Job {
        let mut command = command(&self.executable, priority);
        command.arg("--show-output").args(options).args(filters).current_dir(&self.directory);
        command.env("CARGO_MANIFEST_DIR", &self.directory);
        Job { name: format!("{}{part}", self.name()), command }
    }
}

impl Plan {
    /// Plans the tests whose names contain one of `filters`, or all. `ignored` lists a program's second tier.
    pub(super) fn new(
        programs: Vec<Program>,
        filters: &[String],
        ignored: impl Fn(&Program, &[String]) -> Result<Vec<String>, String>,
    ) -> Result<Self, String> {
        let (mut tests, others): (Vec<_>, Vec<_>) = programs.into_iter().partition(|program| program.is_test);
        let mut plan = Self::default();
        // A few selected tests install only the tools that they need.
        if let Some(tools) = others.iter().find(|program| program.target == "tools" && filters.is_empty()) {
            let command = command(&tools.executable, Priority::Low);
            plan.background.push(Job { name: "tools for tests".into(), command });
        }
        tests.sort_by_key(Program::name);
        tests.iter().for_each(|program| plan.add_first_tier(program, filters));
        for program in &tests {
            plan.add_second_tier(program, ignored(program, filters)?);
        }
        // It runs cargo, which waits for any other cargo.
        plan.timed.sort_by_key(|job| job.name.ends_with(" package"));
        Ok(plan)
    }

    fn add_first_tier(&mut self, program: &Program, filters: &[String]) {
        let job = |part, priority, options: &[&str]| {
            let mut job = program.job(part, priority, options, filters);
            job.command.env(RUST_ONLY, "1");
            job
        };
        let name = program.name();
        if name == "testkit lib" && filters.is_empty() {
            self.background.push(job(" simulators", Priority::Idle, &[SIMULATORS]));
            self.timed.push(job("", Priority::Normal, &["--skip", SIMULATORS]));
        } else if name == "testkit fuzz" || name == "simulator seeds" || PURE.contains(&program.package()) {
            self.background.push(job("", Priority::Idle, &[]));
        } else {
            self.timed.push(job(
                "",
                Priority::Normal,
                (name == "cli main").then_some(WAITING_TESTS).as_slice(),
            ));
        }
    }

    /// One module after another: most start real Kafka, and two cores carry no more.
    fn add_second_tier(&mut self, program: &Program, tests: Vec<String>) {
        let mut modules: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for test in tests {
            let module = test.split_once("::").map_or("tools", |(module, _)| module);
            modules.entry(format!(" + {module}")).or_default().push(test);
        }
        for (module, tests) in modules {
            self.timed.push(program.job(&module, Priority::Normal, &["--ignored", "--exact"], &tests));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_test_runs_once_and_only_the_second_tier_may_use_tools() {
        let built = [
            ("cli", "test", "main", true),
            ("net", "test", "unknown", true),
            ("cli", "bin", "pointsman", false),
            ("core", "test", "session", true),
            ("testkit", "lib", "pointsman_testkit", true),
            ("testkit", "bin", "tools", false),
        ];
        let messages = built.map(|(package, kind, name, test)| {
            json!({
                "executable": name,
                "manifest_path": format!("/crates/{package}/Cargo.toml"),
                "target": { "kind": [kind], "name": name },
                "profile": { "test": test },
            })
        });
        let programs = messages.iter().filter_map(|line| Program::parse(&line.to_string())).collect();
        let ignored = ["package::a", "state::a", "state::b::c"].map(String::from);

        let plan = Plan::new(programs, &[], |program, _| {
            Ok(ignored.iter().filter(|_| program.target == "main").cloned().collect())
        });

        let plan = plan.unwrap();
        let names = |jobs: &[Job]| jobs.iter().map(|job| job.name.clone()).collect::<Vec<_>>();
        assert_eq!(
            names(&plan.timed),
            ["cli main", "net unknown", "testkit lib", "cli main + state", "cli main + package"]
        );
        assert!(plan.timed[3].command.get_args().skip(1).eq([
            "--ignored",
            "--exact",
            "state::a",
            "state::b::c"
        ]));
        assert!(
            plan.timed.iter().all(
                |job| job.command.get_envs().any(|(name, _)| name == RUST_ONLY) != job.name.contains('+')
            )
        );
        assert_eq!(names(&plan.background), ["tools for tests", "core session", "testkit lib simulators"]);
        assert!(plan.timed.iter().all(|job| job.command.get_program() != "nice"));
        assert!(plan.background.iter().all(|job| job.command.get_program() == "nice"));
    }
}
