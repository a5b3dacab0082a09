//! Waits for the log, metrics and status of a running process.
//!
//! A thread of its own writes the log, and a connection is counted after its socket has closed. So a test that reads
//! either of them once fails on a busy machine. These methods also work in tests on a multi-threaded runtime.

use super::Proxy;
use pointsman_testkit::process::wait_for;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);

impl Proxy {
    /// Repeats `check` until it succeeds. At the deadline it panics with the last error and the log.
    pub(crate) fn until<T>(&self, check: impl FnMut() -> Result<T, String>) -> T {
        block_in_place(|| wait_for(LIMIT, check)).unwrap_or_else(|e| panic!("{e}\n{}", self.log()))
    }

    /// Waits for a complete log line with all of these words, and returns it.
    pub(crate) fn until_logged(&self, words: &[&str]) -> String {
        let matches = |line: &&str| line.ends_with('\n') && words.iter().all(|word| line.contains(word));
        self.until(|| {
            let log = self.log();
            let line = log.split_inclusive('\n').find(matches);
            line.map(|line| line.trim_end().to_owned()).ok_or_else(|| format!("no log line with {words:?}"))
        })
    }

    /// Waits for this line of the metrics: name, labels and value.
    pub(crate) fn until_metric(&self, sample: &str) {
        self.until(|| match self.get("/metrics")? {
            page if page.lines().any(|line| line == sample) => Ok(()),
            page => Err(format!("no {sample} in\n{page}")),
        });
    }

    /// Waits until the cluster at this index of the status has quorum. Until then a switch to it is refused.
    pub(crate) fn until_quorum(&self, cluster: usize) {
        self.until(|| {
            let status = self.status();
            let found = &status["clusters"][cluster];
            if found["quorum"] == true { Ok(()) } else { Err(format!("no quorum: {found}")) }
        });
    }

    /// Waits for a poll of the end offsets of these clusters that began after this call.
    pub(crate) fn until_polled(&self, clusters: &[usize]) {
        let begun = Instant::now();
        self.until(|| {
            // Before the request: if the status is late, an older poll must not pass for a new one.
            let elapsed = begun.elapsed().as_secs_f64();
            let status = self.status();
            let mut ages = clusters.iter().map(|at| status["clusters"][*at]["offsets_age_s"].as_f64());
            let are_new = ages.all(|age| age.is_some_and(|age| age < elapsed));
            if are_new { Ok(()) } else { Err(format!("polled: {status:#}")) }
        });
    }

    /// The log with every line from before this call, to count lines or to assert that one is absent. Lines are written
    /// in order, so it reloads the unchanged configuration and waits for that line.
    pub(crate) fn flushed_log(&self) -> String {
        let reloads = |log: &str| log.matches("reload: the configuration has not changed").count();
        let before = reloads(&self.log());
        let answer = self.post("/v1/config/reload");
        self.until(|| {
            Some(self.log()).filter(|log| reloads(log) > before).ok_or_else(|| format!("{answer:?}"))
        })
    }

    /// Stops the process, and returns its complete log.
    pub(crate) fn final_log(&mut self) -> String {
        self.process.terminate();
        block_in_place(|| self.process.wait_exit(LIMIT)).expect("it ends");
        self.log()
    }
}
