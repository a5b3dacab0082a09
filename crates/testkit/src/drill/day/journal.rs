//! The clock of a day, its time line, and the directory of its logs.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use crate::drill::bench::{now_ns, results_dir};
use crate::process::wait_for;

/// The start of the day on the drivers' clock.
#[derive(Clone, Copy)]
pub(in crate::drill) struct Clock(u64);

pub(super) struct Journal {
    pub(super) clock: Clock,
    pub(super) dir: PathBuf,
    time_line: File,
}

impl Clock {
    pub(in crate::drill) fn since(start: u64) -> Self {
        Self(start)
    }

    pub(in crate::drill) fn at(self, stamp: u64) -> Duration {
        Duration::from_nanos(stamp.saturating_sub(self.0))
    }

    pub(in crate::drill) fn now(self) -> Duration {
        self.at(now_ns())
    }
}

impl Journal {
    pub(super) fn create(setup: &str, seed: u64) -> Result<Self, String> {
        let start = now_ns();
        let dir = results_dir()?.join(format!("day-{setup}-{seed}-{start}"));
        let created = fs::create_dir(&dir).and_then(|()| File::create(dir.join("time-line.txt")));
        let time_line = created.map_err(|e| format!("{}: {e}", dir.display()))?;
        Ok(Self { clock: Clock(start), dir, time_line })
    }

    /// Adds a line with the time in UTC, as logs have it, and the time since the start, as findings have it.
    pub(super) fn note(&self, text: &str) {
        let utc = now_ns() / 1_000_000_000;
        let (hour, minute, second) = (utc / 3600 % 24, utc / 60 % 60, utc % 60);
        let line =
            format!("{hour:02}:{minute:02}:{second:02} {:6.1}s  {text}", self.clock.now().as_secs_f64());
        eprintln!("{line}");
        let _ = writeln!(&self.time_line, "{line}");
    }

    /// A file that cannot be written must not hide the verdict.
    pub(super) fn save(&self, name: &str, text: &str) {
        if let Err(error) = fs::write(self.dir.join(name), text) {
            self.note(&format!("{name}: {error}"));
        }
    }
}

/// Like [`wait_for`], for checks that cost much CPU time.
pub(in crate::drill) fn poll<T>(
    limit: Duration,
    mut check: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    wait_for(limit, || check().inspect_err(|_| std::thread::sleep(Duration::from_millis(400))))
}
