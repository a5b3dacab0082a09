//! What the gate counts: steps with their durations, and tests that passed, failed or were skipped.
//!
//! A test that cannot run here passes for cargo; it says `SKIPPED: reason` or `SKIPPED name: reason`, and counts as skipped.

use super::{lanes::Finished, times::Times};
use crate::tables;
use std::{collections::BTreeSet, fmt, time::Duration};

/// The counts so far.
#[derive(Debug, Default)]
pub(crate) struct Report {
    steps: Vec<(&'static str, Duration, bool)>,
    pub(super) times: Times,
    passed: usize,
    failed: usize,
    skips: BTreeSet<String>,
    /// Skips that no test counted as passed, e.g. of a generator.
    outside: usize,
    /// The panic messages of failed jobs. They are repeated at the end, because viewers cut the middle of a long log.
    panics: Vec<String>,
}

/// Lines of one panic that are repeated.
const PANIC_LINES: usize = 6;

impl Report {
    pub(crate) fn step(&mut self, name: &'static str, duration: Duration, good: bool) {
        self.steps.push((name, duration, good));
    }

    /// Something that could not run here; the same words count once.
    pub(crate) fn skip(&mut self, line: &str) {
        let line = line.trim();
        if line.is_empty() || !self.skips.insert(line.to_owned()) {
            return;
        }
        self.outside += usize::from(!line.starts_with("SKIPPED"));
    }

    pub(super) fn skipped(&self) -> usize {
        self.skips.len()
    }

    /// Counts the tests of a job. Returns what to print: its whole output if it failed, and a line if its group is complete.
    pub(super) fn job(&mut self, job: &Finished) -> String {
        let failed = self.failed;
        job.output.lines().for_each(|line| self.count(line));
        let group = self.times.add(job).unwrap_or_default();
        let Err(why) = &job.outcome else { return group };
        // A lint, or a program that crashes, reports no failed test.
        self.failed = self.failed.max(failed + 1);
        self.panics.extend(panics(&job.output));
        format!("---- {0}\n{1}\n{0}  FAILED ({why})\n{group}", job.name, job.output.trim_end())
    }

    fn count(&mut self, line: &str) {
        if line.starts_with("SKIPPED") || line.starts_with(tables::SKIPPED) {
            self.skip(line);
        }
        let Some(result) = line.strip_prefix("test result: ") else { return };
        let counts = result.split_whitespace().filter_map(|word| word.parse::<usize>().ok());
        for (total, count) in [&mut self.passed, &mut self.failed].into_iter().zip(counts) {
            *total += count;
        }
    }
}

/// The place and message of each panic in the output of a test program, without backtraces.
fn panics(output: &str) -> impl Iterator<Item = String> {
    let failures = output.split_once("\nfailures:\n").map_or("", |(_, failures)| failures);
    failures.split("\nthread '").skip(1).map(|panic| {
        let is_message = |line: &&str| !line.is_empty() && !line.starts_with("stack backtrace:");
        let lines: Vec<&str> = panic.lines().take_while(is_message).take(PANIC_LINES).collect();
        format!("'{}", lines.join("\n    "))
    })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for panic in &self.panics {
            writeln!(f, "failed: {panic}")?;
        }
        for line in &self.skips {
            writeln!(f, "skipped: {}", line.trim_start_matches("SKIPPED").trim_start_matches([':', ' ']))?;
        }
        for (name, duration, good) in &self.steps {
            let word = if *good { "ok" } else { "FAILED" };
            writeln!(f, "{name:16} {:7.1} s  {word}", duration.as_secs_f64())?;
        }
        let by_tests = self.skips.len() - self.outside;
        let passed = self.passed.saturating_sub(by_tests);
        let skipped = self.skips.len();
        writeln!(f, "{passed} passed, {} failed, {skipped} skipped", self.failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finished(output: &str, outcome: Result<(), String>) -> Finished {
        let (start, duration) = Default::default();
        Finished { name: "a".into(), group: "", start, duration, output: output.into(), outcome }
    }

    #[test]
    fn results_are_summed_and_skips_are_not_passes() {
        let mut report = Report::default();
        for line in [
            "running 3 tests",
            "test a ... ok",
            "SKIPPED: promtool is not installed",
            "SKIPPED real_kafka: no java",
            "SKIPPED real_kafka: no java",
            "test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s",
            "running 2 tests",
            "test result: FAILED. 1 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.01s",
        ] {
            report.count(line);
        }
        report.count("tables: skipped, java is needed");
        report.step("tests", Duration::from_millis(1_500), false);

        let expected = "\
skipped: real_kafka: no java
skipped: promtool is not installed
skipped: tables: skipped, java is needed
tests                1.5 s  FAILED
2 passed, 1 failed, 3 skipped
";
        assert_eq!(report.to_string(), expected);
    }

    #[test]
    fn the_summary_repeats_why_tests_failed() {
        let output = "successes:\n\nthread 'good' panicked at a.rs:1:1:\nexpected\n\nfailures:\n\n---- bad stdout ----\n\n\
                      thread 'bad' panicked at a.rs:2:1:\nno fence\nstack backtrace:\n   0: begin\n";
        let mut report = Report::default();
        let outcome = Err("why".into());

        report.job(&finished(output, outcome));

        let expected = "failed: 'bad' panicked at a.rs:2:1:\n    no fence\n0 passed, 1 failed, 0 skipped\n";
        assert_eq!(report.to_string(), expected);
    }

    #[test]
    fn output_is_shown_only_after_a_failure_and_a_crash_counts_as_one() {
        let mut report = Report::default();
        let mut shown = |output: &str, outcome| report.job(&finished(output, outcome));
        let good = shown("noise\ntest result: ok. 3 passed; 0 failed; 0 ignored", Ok(()));
        assert_eq!(good, "");
        for output in ["panicked\ntest result: FAILED. 1 passed; 2 failed; 0 ignored", "stack overflow"] {
            let bad = shown(output, Err("why".into()));
            assert!(bad.contains(output) && bad.ends_with("FAILED (why)\n"), "{bad}");
        }
        assert_eq!(report.to_string(), "4 passed, 3 failed, 0 skipped\n");
    }
}
