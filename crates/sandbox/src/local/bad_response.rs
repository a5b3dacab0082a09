//! The check that no Pointsman under test closes a connection with `bad_response`.
//!
//! Clients reconnect and hide it. But with a well-behaved broker it always is a fault of Pointsman.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// Watches a log file. Dropping it panics if the log has a `bad_response` that nobody has [taken](Self::take).
#[derive(Debug)]
pub struct Watch(Option<File>);

impl Watch {
    /// Watches all of a log. The file may be removed afterwards. A file that does not exist has no lines.
    pub fn whole(log: &Path) -> Self {
        Self(File::open(log).ok())
    }

    /// Watches the lines that are yet to be written. It creates the file if necessary.
    pub fn appended(log: &Path) -> Result<Self, String> {
        let opened = File::options().create(true).append(true).read(true).open(log);
        let at_end = opened.and_then(|mut file| file.seek(SeekFrom::End(0)).map(|_| file));
        at_end.map(|file| Self(Some(file))).map_err(|e| format!("{}: {e}", log.display()))
    }

    /// Returns the lines with `bad_response` since the last call.
    pub fn take(&mut self) -> Vec<String> {
        let mut bytes = Vec::new();
        if let Some(Err(error)) = self.0.as_mut().map(|file| file.read_to_end(&mut bytes)) {
            return vec![format!("cannot read the log: {error}")];
        }
        let text = String::from_utf8_lossy(&bytes);
        // A command may have printed the metric.
        text.lines()
            .filter(|line| line.contains("bad_response") && !line.ends_with("} 0"))
            .map(str::to_owned)
            .collect()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let lines = self.take();
        assert!(
            lines.is_empty() || std::thread::panicking(),
            "unprovoked bad_response:\n{}",
            lines.join("\n")
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, panic::catch_unwind};

    #[test]
    fn a_bad_response_fails_unless_it_is_taken_or_older_than_the_watch() {
        let log = crate::local::process::run_dir().join("watched.log");
        let before = Watch::appended(&log).unwrap();
        fs::write(&log, "INFO reason=idle\nWARN reason=bad_response\n").unwrap();
        let (after, mut whole) = (Watch::appended(&log).unwrap(), Watch::whole(&log));
        fs::remove_file(&log).unwrap();

        assert_eq!(whole.take(), ["WARN reason=bad_response"]);
        let fails = |watch: Watch| catch_unwind(|| drop(watch)).is_err();
        assert_eq!([before, after, whole].map(fails), [true, false, false]);
    }
}
