//! The one log of all simulated processes, and the lines in it that fail a seed.

use crate::sys;
use std::{
    io::{self, Write},
    panic,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tracing::Level;

/// A log is unsound, Pointsman cannot use a response, a client cannot, or a task has panicked. Clients reconnect and hide these.
const FAULTS: [&str; 4] = ["breaks an invariant", "bad_response", "unexpected answer of", "panicked"];

static LOG: Mutex<Log> =
    Mutex::new(Log { process: String::new(), is_shown: false, missing: Vec::new(), faults: Vec::new() });

struct Log {
    /// The process that runs.
    process: String,
    is_shown: bool,
    /// The texts that have yet to be logged.
    missing: Vec<&'static str>,
    faults: Vec<String>,
}

/// Takes one event with each write.
struct Writer;

fn log() -> MutexGuard<'static, Log> {
    LOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Collects events and panics, and prints those of the level `shown`.
pub(crate) fn start(shown: Option<Level>) {
    log().is_shown = shown.is_some();
    let level = shown.map_or(Level::INFO, |shown| shown.max(Level::INFO));
    let format = tracing_subscriber::fmt().without_time().with_ansi(false).with_target(false);
    format.with_max_level(level).with_writer(|| Writer).init();
    panic::set_hook(Box::new(|panic| note(&panic.to_string())));
}

/// Attributes the lines of `run` to a process.
pub(crate) fn as_process(name: &str, run: impl FnOnce()) {
    name.clone_into(&mut log().process);
    run();
    log().process.clear();
}

pub(crate) fn note(text: &str) {
    let mut log = log();
    // The simulator's own lines quote the steps.
    if !log.process.is_empty() {
        log.missing.retain(|expected| !text.contains(expected));
    }
    let is_fault = FAULTS.iter().any(|fault| text.contains(fault));
    if !is_fault && !log.is_shown {
        return;
    }
    let line = format!("{:9.4} {:8} {}", sys::now().as_secs_f64(), log.process, text.trim_end());
    if log.is_shown {
        // A closed pipe must not panic: the panic would be logged.
        let _ = writeln!(io::stdout(), "{line}");
    }
    if is_fault {
        log.faults.push(line);
    }
}

/// Looks for a text in all further lines of the simulated processes.
pub(crate) fn expect(text: &'static str) {
    log().missing.push(text);
}

/// Whether a text is expected, and no line has had it yet.
pub(crate) fn is_missing(text: &str) -> bool {
    log().missing.contains(&text)
}

/// The first line that fails the seed.
pub(crate) fn fault() -> Option<String> {
    let faults = &log().faults;
    faults.first().map(|first| format!("bad responses and panics in the log: {}; {first}", faults.len()))
}

impl Write for Writer {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        note(&String::from_utf8_lossy(event));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
