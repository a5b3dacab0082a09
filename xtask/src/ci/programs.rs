//! The test programs that cargo has built, and the lane of each.
//!
//! Programs with sockets, processes or deadlines run one at a time and at normal priority: their health probes and logins depend on real time.
//! A new program counts as one of those. They wait much of the time, and tests that only compute use that time at the lowest priority.

use super::lanes::Job;
use crate::command::{Priority, command};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Crates without sockets and clocks.
const PURE: [&str; 2] = ["core", "wire"];
/// The unit tests of the testkit that run on a virtual clock.
const SIMULATORS: &str = "sim::";
/// These run last, when their tools are installed and the background has little left to do. Most start real Kafka. `pipelines` leaves
/// no CPU time to the background. `package` runs cargo, which waits for any other cargo.
const LAST: [&str; 16] = [
    "idempotent_drivers",
    "kafkajs_sequences",
    "kafkajs_rejoin",
    "console",
    "authorization",
    "credentials",
    "entrance",
    "rust_clients",
    "real_clients",
    "outage",
    "new_groups",
    "conformance",
    "matrix",
    "real_kafka",
    "pipelines",
    "package",
];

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

    /// Programs of `cli` need more tools than others, so they run later.
    fn rank(&self) -> (Option<usize>, bool, String) {
        let last = LAST.iter().position(|name| self.kind == "test" && *name == self.target);
        (last, self.package() == "cli", self.name())
    }

    /// Runs tests in the directory of their package, as cargo does.
    fn job(&self, priority: Priority, filter: &[&str]) -> Job {
        let mut command = command(&self.executable, priority);
        command.arg("--show-output").args(filter).current_dir(&self.directory);
        command.env("CARGO_MANIFEST_DIR", &self.directory);
        Job { name: [&[&*self.name()], filter].concat().join(" "), command }
    }
}

impl Plan {
    pub(super) fn new(programs: Vec<Program>) -> Self {
        let (mut tests, others): (Vec<_>, Vec<_>) = programs.into_iter().partition(|program| program.is_test);
        let mut plan = Self::default();
        if let Some(tools) = others.iter().find(|program| program.target == "tools") {
            let command = command(&tools.executable, Priority::Low);
            plan.background.push(Job { name: "tools for tests".into(), command });
        }
        tests.sort_by_key(Program::rank);
        tests.iter().for_each(|program| plan.add(program));
        plan
    }

    fn add(&mut self, program: &Program) {
        let name = program.name();
        if name == "testkit lib" {
            self.background.push(program.job(Priority::Idle, &[SIMULATORS]));
            self.timed.push(program.job(Priority::Normal, &["--skip", SIMULATORS]));
        } else if name == "testkit fuzz" || PURE.contains(&program.package()) {
            self.background.push(program.job(Priority::Idle, &[]));
        } else {
            self.timed.push(program.job(Priority::Normal, &[]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_test_runs_once_and_an_unknown_program_keeps_its_priority() {
        let built = [
            ("cli", "test", "real_kafka", true),
            ("cli", "test", "unknown", true),
            ("cli", "bin", "pointsman", false),
            ("cli", "bin", "pointsman", true),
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

        let plan = Plan::new(messages.iter().filter_map(|line| Program::parse(&line.to_string())).collect());

        let names = |jobs: &[Job]| jobs.iter().map(|job| job.name.clone()).collect::<Vec<_>>();
        assert_eq!(
            names(&plan.timed),
            ["testkit lib --skip sim::", "cli bin pointsman", "cli unknown", "cli real_kafka"]
        );
        assert_eq!(names(&plan.background), ["tools for tests", "core session", "testkit lib sim::"]);
        assert!(plan.timed.iter().all(|job| job.command.get_program() != "nice"));
        assert!(plan.background.iter().all(|job| job.command.get_program() == "nice"));
    }
}
