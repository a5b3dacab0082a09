//! Runs jobs in lanes: all lanes at once, and the jobs of a lane in order, as many at a time as fit.
//!
//! A job writes to a file of its own. So outputs never mix, and a child process that outlives its job blocks nothing.

use std::{
    collections::{BTreeMap, VecDeque},
    fs::{self, File},
    io,
    path::Path,
    process::{Command, ExitStatus, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

/// So often the running jobs are named, so that a job that hangs can be found.
const PROGRESS: Duration = Duration::from_secs(60);

/// How much of its lane a job takes.
#[derive(Clone, Copy)]
pub(super) enum Share {
    /// A test that mostly waits for probes, heartbeats and polls. Five run at once.
    Small = 2,
    Half = 5,
    Whole = 10,
}

/// A command with a unique name.
pub(super) struct Job {
    pub(super) name: String,
    /// The report adds up the times of a group.
    pub(super) group: &'static str,
    pub(super) share: Share,
    pub(super) command: Command,
}

/// The result of a job.
pub(super) struct Finished {
    pub(super) name: String,
    pub(super) group: &'static str,
    /// Since the start of all jobs.
    pub(super) start: Duration,
    pub(super) duration: Duration,
    /// Standard output and standard error.
    pub(super) output: String,
    pub(super) outcome: Result<(), String>,
}

struct Lane {
    waiting: VecDeque<Job>,
    running: BTreeMap<String, Share>,
}

/// Runs every job, also after a failure, and passes each result on at once. Outputs stay in the directory `logs`.
pub(super) fn run(lanes: Vec<Vec<Job>>, logs: &Path, mut on_finished: impl FnMut(Finished)) {
    let mut lanes = Vec::from_iter(lanes.into_iter().map(Lane::new));
    let (sender, results) = mpsc::channel();
    let (origin, mut next_progress) = (Instant::now(), PROGRESS);
    thread::scope(|scope| {
        while lanes.iter().any(|lane| !lane.waiting.is_empty() || !lane.running.is_empty()) {
            for (at, lane) in lanes.iter_mut().enumerate() {
                while let Some(job) = lane.admit() {
                    let sender = &sender;
                    scope.spawn(move || drop(sender.send((at, job.run(logs, origin)))));
                }
            }
            if let Ok((at, finished)) = results.recv_timeout(next_progress.saturating_sub(origin.elapsed())) {
                lanes[at].running.remove(&finished.name);
                on_finished(finished);
            } else {
                print_progress(&lanes, next_progress);
                next_progress += PROGRESS;
            }
        }
    });
}

fn print_progress(lanes: &[Lane], elapsed: Duration) {
    let waiting: usize = lanes.iter().map(|lane| lane.waiting.len()).sum();
    let running = Vec::from_iter(lanes.iter().flat_map(|lane| lane.running.keys().cloned())).join("; ");
    println!("after {} s, {waiting} jobs wait. Running: {running}", elapsed.as_secs());
}

impl Lane {
    fn new(jobs: Vec<Job>) -> Self {
        Self { waiting: jobs.into(), running: BTreeMap::new() }
    }

    /// The next job, if it fits beside those that run.
    fn admit(&mut self) -> Option<Job> {
        let taken: usize = self.running.values().map(|share| *share as usize).sum();
        let job = self.waiting.pop_front_if(|job| taken + job.share as usize <= Share::Whole as usize)?;
        self.running.insert(job.name.clone(), job.share);
        Some(job)
    }
}

impl Job {
    fn run(mut self, logs: &Path, origin: Instant) -> Finished {
        let log = logs.join(self.name.replace(|c: char| !c.is_alphanumeric(), "-")).with_extension("log");
        let begun = Instant::now();
        let status = fs::create_dir_all(logs).and_then(|()| self.status(&log));
        let (outcome, output) = match status.and_then(|status| Ok((status, fs::read(&log)?))) {
            Ok((status, output)) if status.success() => (Ok(()), output),
            Ok((status, output)) => (Err(status.to_string()), output),
            Err(error) => (Err(format!("cannot run with the log {}: {error}", log.display())), Vec::new()),
        };
        let output = String::from_utf8_lossy(&output).into_owned();
        Finished {
            name: self.name,
            group: self.group,
            start: begun - origin,
            duration: begun.elapsed(),
            output,
            outcome,
        }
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
            Job { name: number.to_string(), group: "", share: Share::Whole, command }
        };
        let mut all = Vec::new();
        run(lanes.iter().map(|lane| lane.iter().map(&mut job).collect()).collect(), &dir, |f| all.push(f));
        fs::remove_dir_all(&dir).unwrap();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.into_iter().map(|finished| (finished.output, finished.outcome.is_ok())).collect()
    }

    #[test]
    fn five_small_jobs_run_at_once_and_none_passes_a_job_that_needs_the_whole_lane() {
        let shares = [Share::Small; 6].into_iter().chain([Share::Whole, Share::Half, Share::Small]);
        let job =
            |(share, name): (_, char)| Job { name: name.into(), group: "", share, command: Command::new("") };
        let mut lane = Lane::new(shares.zip('a'..).map(job).collect());

        let started = ["", "b", "acde", "f", "g"].map(|ended| {
            lane.running.retain(|name, _| !ended.contains(name));
            std::iter::from_fn(|| lane.admit()).map(|job| job.name).collect::<String>()
        });

        assert_eq!(started, ["abcde", "f", "", "g", "hi"]);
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
