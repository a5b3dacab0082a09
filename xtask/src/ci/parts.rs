//! The parts of the full run, of which the gate is one. [`Part::of`] gives every test exactly one.

use super::programs::{Program, Test};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Gate,
    Lints,
    Models,
    Seeds,
    Kafka,
    Clients,
    Console,
    Bench,
    Counts,
    System,
    Installation,
}

/// Each with its name and its help.
pub(super) const PARTS: [(Part, &str, &str); 11] = [
    (Part::Gate, "gate", "What `cargo xtask ci` runs"),
    (Part::Lints, "lints", "Clippy with other features, rustdoc, doc tests"),
    (Part::Models, "models", "Models and searches that compute for long"),
    (Part::Seeds, "seeds", "Long seed ranges and searches of the simulator, optimised"),
    (Part::Kafka, "kafka", "The other tests on Apache Kafka, and those on kfake"),
    (Part::Clients, "clients", "The client matrix, conformance, and client libraries on the sandbox"),
    (Part::Console, "console", "The console's routes and pages in a browser, and the manual's site"),
    (Part::Bench, "bench", "Short forms of the benchmarks, and the cost of the console"),
    (Part::Counts, "counts", "The instructions of a request, against the table in the manual"),
    (
        Part::System,
        "system",
        "All other tests: packages, Helm, Prometheus, shells, the manual's commands, network partitions",
    ),
    (Part::Installation, "installation", "`cargo install`, and the demo outside of the checkout"),
];

/// The mark of the fleet's tests.
pub(super) const ETCD: &str = "needs etcd";
/// How the mark of a test begins that builds the binary for release.
pub(super) const MEASUREMENT: &str = "a measurement";

/// The gate's tests beside the first tier and those marked [`ETCD`]. `tools --gate` of the testkit installs what they need.
const NAMED: [(&str, &str); 5] = [
    ("cli main", "console::the_console_passes_lint_and_type_check_and_its_libraries_are_those_of_npm"),
    ("testkit external", "python::python_passes_its_linter_and_type_checker"),
    ("cli main", "console::actions::operators_act_on_a_fleet"),
    ("cli main", "real_kafka::day::a_short_day_in_the_recommended_set_up_gives_no_wrong_result"),
    ("cli main", "real_kafka::replication::a_fleet_loses_no_acknowledged_record_with_a_destroyed_cluster"),
];

impl Part {
    pub(super) fn of(program: &Program, test: &Test) -> Self {
        let Some(mark) = test.mark.as_deref() else { return Self::Gate };
        match (&*program.name, &*test.name) {
            named if mark == ETCD || NAMED.contains(&named) => Self::Gate,
            ("simulator seeds", _) => Self::Seeds,
            ("testkit conformance", _) => Self::Clients,
            (_, name) if name.starts_with("matrix::") || mark.contains("client libraries") => Self::Clients,
            _ if mark.contains("Apache Kafka") || mark.contains("kfake") => Self::Kafka,
            _ if mark.contains("Chromium") => Self::Console,
            _ if mark.contains("all cores") || mark.starts_with(MEASUREMENT) => Self::Bench,
            _ if mark.starts_with("needs minutes") => Self::Models,
            _ => Self::System,
        }
    }

    pub(super) fn parse(word: &str) -> Result<Self, String> {
        PARTS.iter().find(|(_, name, _)| *name == word).map(|(part, ..)| *part).ok_or_else(|| {
            format!("unknown part {word:?}: expected one of {}", PARTS.map(|(_, name, _)| name).join(", "))
        })
    }

    pub(super) fn name(self) -> &'static str {
        PARTS.iter().find(|(part, ..)| *part == self).map_or("", |(_, name, _)| name)
    }

    pub(super) fn has_tests(self) -> bool {
        !matches!(self, Self::Lints | Self::Counts | Self::Installation)
    }
}

/// Fails if a test that the gate names is gone. After a renaming it would leave the gate unnoticed.
pub(super) fn check(programs: &[Program]) -> Result<(), String> {
    NAMED.iter().try_for_each(|(program, name)| {
        let mut tests = programs.iter().filter(|built| built.name == *program).flat_map(|built| &built.tests);
        match tests.any(|test| test.name == *name) {
            true => Ok(()),
            false => {
                Err(format!("the gate names the test {name}, which `{program}` lacks: correct {}", file!()))
            }
        }
    })
}

/// The list of parts in the help.
pub(crate) fn help() -> String {
    let lines = PARTS.map(|(_, name, help)| format!("  {name:16} {help}\n"));
    format!("Parts of `ci --full`:\n{}", lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gate_has_its_named_tests_and_fails_without_any_of_them() {
        let mut programs =
            NAMED.map(|(program, test)| Program::with(program, &[(test, "needs Apache Kafka")]));
        assert_eq!(check(&programs), Ok(()));
        for (at, (_, name)) in NAMED.iter().enumerate().rev() {
            assert_eq!(Part::of(&programs[at], &programs[at].tests[0]), Part::Gate);
            programs[at].tests[0].name += "_renamed";
            assert!(check(&programs).unwrap_err().contains(name));
        }
    }
}
