//! One JVM for all Java clients of a day or of a site, because the start of a JVM costs seconds of CPU time.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::clients::{DriverSpec, Event, Program, java};
use crate::kafka::install::LINES;
use crate::process::{Process, wait_for};

const SOURCE: (&str, &str) = ("Day.java", include_str!("../../../clients/java/day/Day.java"));
/// Longer than the admin client's own time-out of 60 s.
const ADMIN_LIMIT: Duration = Duration::from_secs(180);

pub(super) struct Jvm {
    _process: Process,
    input: ChildStdin,
    events: Arc<Mutex<HashMap<String, Vec<Event>>>>,
    admins: usize,
}

#[derive(Deserialize)]
struct Line {
    client: String,
    #[serde(flatten)]
    event: Event,
}

impl Jvm {
    pub(super) fn install() -> Result<Program, String> {
        java::with_tokens("Day", &[SOURCE, LINES])
    }

    pub(super) fn start(log: &Path) -> Result<Self, String> {
        let mut command = Self::install()?.command();
        let log = File::create(log).map_err(|e| format!("{}: {e}", log.display()))?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut process = Process::spawn("Java clients", &mut command)?;
        let (input, output) = process.take_stdin().zip(process.take_stdout()).ok_or("a JVM without pipes")?;
        let jvm = Self { _process: process, input, events: Arc::default(), admins: 0 };
        let events = jvm.events.clone();
        std::thread::spawn(move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            for Line { client, event } in lines.filter_map(|line| serde_json::from_str(&line).ok()) {
                events.lock().unwrap_or_else(PoisonError::into_inner).entry(client).or_default().push(event);
            }
        });
        Ok(jvm)
    }

    /// Starts, pauses or stops a client. `Day.java` lists the operations.
    pub(super) fn send(&self, op: &str, spec: &DriverSpec) -> Result<(), String> {
        let line = format!("{}\n", json!({ "op": op, "spec": spec }));
        (&self.input).write_all(line.as_bytes()).map_err(|e| format!("the JVM of the clients: {e}"))
    }

    /// Changes topics, and waits for the result.
    pub(super) fn administer(&mut self, op: &str, spec: DriverSpec) -> Result<(), String> {
        self.complete(op, spec).map(drop)
    }

    /// The ids of all records of a cluster.
    pub(super) fn inventory(&mut self, spec: DriverSpec) -> Result<Vec<String>, String> {
        let id = |event| if let Event::Rec { v, .. } = event { Some(v) } else { None };
        Ok(self.complete("inventory", spec)?.into_iter().filter_map(id).collect())
    }

    fn complete(&mut self, op: &str, mut spec: DriverSpec) -> Result<Vec<Event>, String> {
        self.admins += 1;
        spec.client = format!("admin-{}", self.admins);
        self.send(op, &spec)?;
        let what = format!("{op} {} at {}", spec.topic, spec.bootstrap);
        let is_done = |events: &Vec<Event>| matches!(events.last(), Some(Event::Done { .. }));
        let events = wait_for(ADMIN_LIMIT, || {
            Some(self.events(&spec.client)).filter(is_done).ok_or_else(|| what.clone())
        })?;
        match &events[..] {
            [.., Event::Err { msg, .. }, _] => Err(format!("{what}: {msg}")),
            _ => Ok(events),
        }
    }

    pub(super) fn events(&self, client: &str) -> Vec<Event> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner).get(client).cloned().unwrap_or_default()
    }
}
