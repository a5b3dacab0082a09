//! Lines that wait to be written: bounded, and dropped rather than waited for.

use pointsman_core::{limits, observe::metrics::PROCESS};
use std::{
    io::{self, ErrorKind, Write},
    mem,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread::sleep,
    time::{Duration, Instant},
};

/// How long the writer waits where standard error is not blocking and full.
const FULL: Duration = Duration::from_millis(20);

/// The lines of the process.
#[derive(Default)]
pub(super) struct Lines {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Whole lines, [`limits::LOG_QUEUE`] bytes at most.
    waiting: Vec<u8>,
    /// The writer has taken lines and is not done with them.
    writing: bool,
    ended: bool,
    /// Dropped lines that have not been reported yet.
    dropped: u64,
}

impl Lines {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a line, or several, if there is room.
    pub(super) fn add(&self, lines: &[u8]) {
        let mut state = self.state();
        if state.waiting.len() + lines.len() > limits::LOG_QUEUE {
            drop(state);
            return self.count_dropped(lines);
        }
        state.waiting.extend_from_slice(lines);
        drop(state);
        self.changed.notify_all();
    }

    fn count_dropped(&self, lines: &[u8]) {
        let count = lines.iter().filter(|byte| **byte == b'\n').count() as u64;
        PROCESS.log_lines_dropped.add(count);
        self.state().dropped += count;
    }

    /// Lines dropped since the last call.
    pub(super) fn dropped(&self) -> u64 {
        mem::take(&mut self.state().dropped)
    }

    /// Waits for lines, until then at most; `None` after the end.
    pub(super) fn take(&self, until: Instant) -> Option<Taken<'_>> {
        let wait = until.saturating_duration_since(Instant::now());
        let idle = |state: &mut State| state.waiting.is_empty() && !state.ended;
        let waited = self.changed.wait_timeout_while(self.state(), wait, idle);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if state.waiting.is_empty() && state.ended {
            return None;
        }
        state.writing = true;
        Some(Taken { lines: self, bytes: mem::take(&mut state.waiting) })
    }

    /// Waits until everything is written, but no longer than this.
    pub(super) fn end(&self, wait: Duration) {
        self.state().ended = true;
        self.changed.notify_all();
        let busy = |state: &mut State| state.writing || !state.waiting.is_empty();
        drop(self.changed.wait_timeout_while(self.state(), wait, busy));
    }
}

/// The formatter writes each event at once.
impl Write for &Lines {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.add(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Lines that the writer has.
pub(super) struct Taken<'a> {
    lines: &'a Lines,
    bytes: Vec<u8>,
}

impl Taken<'_> {
    /// Writes them; what cannot be written is dropped.
    pub(super) fn write(self, to: &mut dyn Write) {
        let mut rest = &self.bytes[..];
        while !rest.is_empty() {
            match to.write(rest) {
                Ok(written) if written > 0 => rest = &rest[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => sleep(FULL),
                _ => return self.lines.count_dropped(rest),
            }
        }
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.lines.state().writing = false;
        self.lines.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    const SOON: Duration = Duration::from_secs(20);

    fn soon() -> Instant {
        Instant::now() + SOON
    }

    #[test]
    fn lines_beyond_the_room_are_dropped_and_counted_and_nobody_waits() {
        let lines = Lines::default();
        let line = [&[b'x'; 99][..], b"\n"].concat();
        let room = limits::LOG_QUEUE / line.len();
        for _ in 0..room + 7 {
            lines.add(&line);
        }
        assert_eq!((lines.dropped(), lines.dropped()), (7, 0));
        let mut written = Vec::new();
        lines.take(soon()).expect("lines").write(&mut written);
        assert_eq!(written.len(), room * line.len());
        lines.add(b"there is room again\n");
        assert_eq!(lines.take(soon()).expect("a line").bytes, b"there is room again\n");
    }

    #[test]
    fn the_end_waits_for_a_reader_who_reads_and_for_no_other() {
        let lines = Lines::default();
        lines.add(b"last words\n");
        std::thread::scope(|scope| {
            let ((sender, receiver), lines) = (mpsc::channel(), &lines);
            scope.spawn(move || {
                let taken = lines.take(soon()).expect("a line");
                let mut written = Vec::new();
                taken.write(&mut written);
                sender.send(written).expect("somebody waits");
                assert!(lines.take(soon()).is_none());
            });
            lines.end(SOON);
            assert_eq!(receiver.recv_timeout(SOON).expect("written"), b"last words\n");
        });
        let stuck = Lines::default();
        stuck.add(b"never read\n");
        stuck.end(Duration::ZERO);
    }

    #[test]
    fn what_cannot_be_written_is_counted() {
        struct Closed;
        impl Write for Closed {
            fn write(&mut self, _: &[u8]) -> io::Result<usize> {
                Err(ErrorKind::BrokenPipe.into())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let lines = Lines::default();
        lines.add(b"one\ntwo\n");
        lines.take(soon()).expect("lines").write(&mut Closed);
        assert_eq!(lines.dropped(), 2);
    }
}
