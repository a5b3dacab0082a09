//! The jobs of `Jobs.java`. They share one JVM, because the start of one costs seconds of CPU time.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::clients::java;
use crate::kafka::{VERSION, install::LINES};
use crate::process::Process;

const SOURCE: (&str, &str) = ("Jobs.java", include_str!("../../../clients/java/replication/Jobs.java"));
const CODECS: [&str; 4] = ["gzip", "snappy", "lz4", "zstd"];
/// Longer than the producer's own time-out of 120 s.
const ANSWER_LIMIT: Duration = Duration::from_secs(180);

pub(crate) struct Jobs {
    _process: Process,
    input: ChildStdin,
    lines: Receiver<Value>,
    /// Answers that came while another job was awaited.
    answers: RefCell<HashMap<Option<u64>, Value>>,
    last_id: Cell<u64>,
}

/// A job that has been started.
pub(crate) struct Job {
    id: u64,
    title: String,
}

/// A record, as its producer or a consumer saw it.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Record {
    /// When it was acknowledged or read, on the drivers' clock.
    pub(super) at: u64,
    pub(super) partition: u32,
    pub(super) offset: u64,
    pub(super) timestamp: i64,
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
    pub(super) header: Option<String>,
}

/// What a producer writes.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct Writing {
    /// Each has 12 records, in one batch for each partition.
    pub(super) rounds: u32,
    pub(super) pause_ms: u32,
    /// Whether each round is a transaction. Every third one is aborted.
    pub(super) transacts: bool,
    /// Whether some records are tombstones.
    pub(super) deletes: bool,
    /// How old the timestamps are.
    pub(super) age_ms: u64,
}

impl Jobs {
    pub(super) fn start(dir: &Path) -> Result<Self, String> {
        let mut command = java::program(java::CLIENTS, VERSION, "Jobs", &[SOURCE, LINES])?.command();
        let log = File::create(dir.join("java.log")).map_err(|e| format!("java.log: {e}"))?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut process = Process::spawn("Java clients", &mut command)?;
        let (input, output) = process.take_stdin().zip(process.take_stdout()).ok_or("a JVM without pipes")?;
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            lines.filter_map(|line| serde_json::from_str(&line).ok()).try_for_each(|line| sender.send(line))
        });
        Ok(Self { _process: process, input, lines, answers: RefCell::default(), last_id: Cell::new(0) })
    }

    pub(crate) fn begin(
        &self,
        op: &str,
        bootstrap: &str,
        topic: &str,
        mut fields: Value,
    ) -> Result<Job, String> {
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        (fields["id"], fields["op"]) = (id.into(), op.into());
        (fields["bootstrap"], fields["topic"]) = (bootstrap.into(), topic.into());
        self.send(&fields).map(|()| Job { id, title: format!("{op} {topic} at {bootstrap}") })
    }

    /// Asks a producer to end early.
    pub(crate) fn stop(&self, job: &Job) -> Result<(), String> {
        self.send(&json!({ "id": job.id, "op": "stop" }))
    }

    pub(crate) fn finish<T: DeserializeOwned>(&self, Job { id, title }: &Job) -> Result<T, String> {
        let mut answers = self.answers.borrow_mut();
        loop {
            if let Some(answer) = answers.remove(&Some(*id)) {
                return match answer["error"].as_str() {
                    Some(why) => Err(format!("{title}: {why}")),
                    None => T::deserialize(&answer["result"]).map_err(|e| format!("{title}: {e}")),
                };
            }
            let line =
                self.lines.recv_timeout(ANSWER_LIMIT).map_err(|e| format!("{title}: no result: {e}"))?;
            answers.insert(line["id"].as_u64(), line);
        }
    }

    pub(crate) fn run<T: DeserializeOwned>(
        &self,
        op: &str,
        bootstrap: &str,
        topic: &str,
        fields: Value,
    ) -> Result<T, String> {
        self.finish(&self.begin(op, bootstrap, topic, fields)?)
    }

    pub(super) fn begin_writer(
        &self,
        bootstrap: &str,
        topic: &str,
        writing: Writing,
        codec: &str,
    ) -> Result<Job, String> {
        let mut fields = json!(writing);
        fields["codec"] = codec.into();
        self.begin("write", bootstrap, topic, fields)
    }

    /// Starts a producer for each codec.
    pub(super) fn begin_writers(
        &self,
        bootstrap: &str,
        topic: &str,
        writing: Writing,
    ) -> Result<Vec<Job>, String> {
        CODECS.iter().map(|codec| self.begin_writer(bootstrap, topic, writing, codec)).collect()
    }

    /// The records that were acknowledged and not aborted.
    pub(super) fn written(&self, writers: &[Job]) -> Result<Vec<Record>, String> {
        Ok(writers.iter().map(|job| self.finish(job)).collect::<Result<Vec<Vec<Record>>, _>>()?.concat())
    }

    pub(super) fn write(
        &self,
        bootstrap: &str,
        topic: &str,
        writing: Writing,
    ) -> Result<Vec<Record>, String> {
        self.written(&self.begin_writers(bootstrap, topic, writing)?)
    }

    /// All committed records.
    pub(super) fn read(&self, bootstrap: &str, topic: &str) -> Result<Vec<Record>, String> {
        self.run("read", bootstrap, topic, json!({ "isolation": "read_committed" }))
    }

    fn send(&self, line: &Value) -> Result<(), String> {
        (&self.input)
            .write_all(format!("{line}\n").as_bytes())
            .map_err(|e| format!("the JVM of the clients: {e}"))
    }
}

impl Writing {
    pub(super) fn plain(rounds: u32) -> Self {
        Self { rounds, ..Self::default() }
    }

    pub(super) fn transactions(rounds: u32) -> Self {
        Self { transacts: true, ..Self::plain(rounds) }
    }
}
