//! Runs jobs in lanes: the jobs of a lane one after another, and all lanes at once.
//!
//! A job writes to a file of its own. So outputs never mix, and a child process that outlives its job blocks nothing.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::Path,
    process::{Command, ExitStatus, Stdio},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

/// After this time without output the running jobs are named, so that a job that hangs can be found.
const SILENCE: Duration = Duration::from_secs(120);

/// A command with a unique name.
pub(super) struct Job {
    pub(super) name: String,
    pub(super) command: Command,
}

/// The result of a job.
pub(super) struct Finished {
    pub(super) name: String,
    pub(super) duration: Duration,
    /// Standard output and standard error.
    pub(super) output: String,
    pub(super) outcome: Result<(), String>,
}

enum Event {
    Started(String),
    Finished(Finished),
}

/// Runs every job, also after a failure, and passes each result on at once. Outputs stay in the directory `logs`.
pub(super) fn run(lanes: Vec<Vec<Job>>, logs: &Path, mut on_finished: impl FnMut(Finished)) {
    let (sender, events) = mpsc::channel();
    thread::scope(|scope| {
        for lane in lanes {
            let sender = sender.clone();
            scope.spawn(move || {
                lane.into_iter().try_for_each(|job| {
                    sender.send(Event::Started(job.name.clone())).ok()?;
                    sender.send(Event::Finished(job.run(logs))).ok()
                })
            });
        }
        drop(sender);
        let mut running = BTreeSet::new();
        loop {
            match events.recv_timeout(SILENCE) {
                Ok(Event::Started(name)) => drop(running.insert(name)),
                Ok(Event::Finished(finished)) => {
                    running.remove(&finished.name);
                    on_finished(finished);
                }
                Err(RecvTimeoutError::Timeout) => {
                    println!("still running: {}", Vec::from_iter(running.clone()).join(", "));
                }
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
    });
}

impl Job {
    fn run(mut self, logs: &Path) -> Finished {
        let log = logs.join(self.name.replace(|c: char| !c.is_alphanumeric(), "-")).with_extension("log");
        let begun = Instant::now();
        let status = fs::create_dir_all(logs).and_then(|()| self.status(&log));
        let (outcome, output) = match status.and_then(|status| Ok((status, fs::read(&log)?))) {
            Ok((status, output)) if status.success() => (Ok(()), output),
            Ok((status, output)) => (Err(status.to_string()), output),
            Err(error) => (Err(format!("cannot run with the log {}: {error}", log.display())), Vec::new()),
        };
        let output = String::from_utf8_lossy(&output).into_owned();
        Finished { name: self.name, duration: begun.elapsed(), output, outcome }
    }

    fn status(&mut self, log: &Path) -> io::Result<ExitStatus> {
        let file = File::create(log)?;
        self.command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).status()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs shell scripts in a new directory. Results are sorted by lane, then by position.
    fn results(test: &str, lanes: &[&[&str]]) -> Vec<(String, bool)> {
        let dir = std::env::temp_dir().join(format!("pointsman-lanes-{test}-{}", std::process::id()));
        let mut number = 0;
        let mut job = |script: &&str| {
            number += 1;
            let mut command = Command::new("timeout");
            command.args(["120", "sh", "-c", script]).current_dir(&dir);
            Job { name: number.to_string(), command }
        };
        let mut all = Vec::new();
        run(lanes.iter().map(|lane| lane.iter().map(&mut job).collect()).collect(), &dir, |f| all.push(f));
        fs::remove_dir_all(&dir).unwrap();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.into_iter().map(|finished| (finished.output, finished.outcome.is_ok())).collect()
    }

    #[test]
    fn lanes_run_at_once() {
        let [writer, reader] =
            ["echo met >pipe", "cat pipe"].map(|end| format!("mkfifo pipe 2>/dev/null; {end}"));
        assert_eq!(
            results("at-once", &[&[&writer], &[&reader]]),
            [(String::new(), true), ("met\n".into(), true)]
        );
    }

    #[test]
    fn a_lane_continues_in_order_after_a_failure_and_keeps_both_outputs() {
        let found = results("failure", &[&["echo out; echo err >&2; echo first >file; exit 3", "cat file"]]);
        assert_eq!(found, [("out\nerr\n".into(), false), ("first\n".into(), true)]);
    }
}
