//! The log on standard error: whoever logs never waits for who reads it, and repeated events become a count.
//!
//! Everything of the process goes through here by `tracing`'s macros alone: [`Repeats`] decides whether an event has a line,
//! [`Lines`] holds what is not written yet, and one thread writes. Nothing else of a service may write to standard error: a full
//! pipe blocks its writer.

mod lines;
mod repeats;

use crate::level;
use lines::Lines;
use pointsman_core::{config::LogFormat, limits, support::date};
use repeats::Repeats;
use serde_json::json;
use std::{
    backtrace::{Backtrace, BacktraceStatus},
    fs::File,
    io::{self, IsTerminal, Write},
    os::fd::AsFd,
    panic,
    sync::Arc,
    thread,
    time::Instant,
};
use tracing::warn;
use tracing_subscriber::{Layer, fmt, layer::SubscriberExt, util::SubscriberInitExt};

/// The running log. What it holds is written before it is dropped, if somebody reads it.
#[must_use = "lines are lost at the end"]
pub(crate) struct Log {
    lines: Arc<Lines>,
    repeats: Repeats,
    format: LogFormat,
}

/// Begins to log; `RUST_LOG` overrides the level.
pub(crate) fn start(default: &str, format: LogFormat) -> Log {
    let log = Log { lines: Arc::default(), repeats: Repeats::default(), format };
    let (filter, problem) = level::filter(default);
    if let Some(problem) = problem {
        log.say(&format!("pointsman: {problem}"));
    }
    let layer = fmt::layer().with_writer(log.lines.clone());
    let layer = match format {
        LogFormat::Text => layer.with_ansi(io::stderr().is_terminal()).boxed(),
        LogFormat::Json => layer.json().flatten_event(true).with_current_span(false).boxed(),
    };
    tracing_subscriber::registry().with(filter).with(layer).with(log.repeats.clone()).init();
    let (lines, repeats) = (log.lines.clone(), log.repeats.clone());
    thread::spawn(move || write(&lines, &repeats, &mut stderr()));
    log
}

impl Log {
    /// A line that no level hides: why the process ends.
    pub(crate) fn say(&self, line: &str) {
        self.lines.add(formatted(self.format, line).as_bytes());
    }

    /// Sends the messages of panics here too; a full pipe would keep the thread that panicked for ever.
    pub(crate) fn take_panics(&self) {
        let (lines, format) = (self.lines.clone(), self.format);
        panic::set_hook(Box::new(move |panic| {
            let trace = Backtrace::capture();
            let trace =
                if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
            lines.add(formatted(format, format!("pointsman: {panic}\n{trace}").trim_end()).as_bytes());
        }));
    }
}

/// A message that no event stands behind, as a line of the log.
fn formatted(format: LogFormat, message: &str) -> String {
    match format {
        LogFormat::Text => format!("{message}\n"),
        LogFormat::Json => {
            let timestamp = date::utc(crate::status::now_ms());
            let line = json!({ "timestamp": timestamp, "level": "ERROR", "message": message, "target": "pointsman" });
            format!("{line}\n")
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        report_suppressed(&self.lines, &self.repeats);
        self.lines.end(limits::LOG_FLUSH);
    }
}

/// Standard error without the lock of the standard library, which would be held for as long as nobody reads.
fn stderr() -> Box<dyn Write> {
    match io::stderr().as_fd().try_clone_to_owned() {
        Ok(stderr) => Box::new(File::from(stderr)),
        Err(_) => Box::new(io::sink()),
    }
}

/// Writes what comes until the end of the log.
fn write(lines: &Lines, repeats: &Repeats, to: &mut dyn Write) {
    let mut next = Instant::now() + limits::LOG_INTERVAL;
    while let Some(taken) = lines.take(next) {
        taken.write(to);
        if Instant::now() >= next {
            report_suppressed(lines, repeats);
            next = Instant::now() + limits::LOG_INTERVAL;
        }
    }
}

/// Says what had no line, and what was not written.
fn report_suppressed(lines: &Lines, repeats: &Repeats) {
    repeats.report_suppressed();
    let dropped = lines.dropped();
    if dropped > 0 {
        warn!(
            "{dropped} log lines were dropped: standard error is not read fast enough, or cannot be written"
        );
    }
}
