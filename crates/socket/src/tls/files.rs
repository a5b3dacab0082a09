//! Certificates and keys in files, which are read again when they change.

use std::{
    fmt, fs,
    os::unix::fs::MetadataExt,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

/// Time between two checks of the files.
const MAX_AGE: Duration = Duration::from_secs(1);

/// An error in a file. It never contains the content of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {problem}; {remedy}")]
pub struct FileFault {
    /// The key of `tls` that names the file.
    pub key: &'static str,
    /// The file and the problem.
    pub problem: String,
    /// What to do.
    pub remedy: String,
}

/// Changes whenever a file does, also if it is replaced by one with the same time and length, or if only its permissions change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// Time of the last change of the inode, which cannot be set.
    changed: (i64, i64),
    inode: u64,
    len: u64,
}

impl Stamp {
    /// The stamp of a file; `None`: it is missing or not accessible.
    pub fn of(file: &Path) -> Option<Self> {
        let data = fs::metadata(file).ok()?;
        Some(Self { changed: (data.ctime(), data.ctime_nsec()), inode: data.ino(), len: data.len() })
    }
}

/// A part of the configuration that names files.
pub trait Reads {
    /// The result of reading the files.
    type Config;

    /// The paths of the files.
    fn files(&self) -> Vec<&Path>;

    /// Reads the files.
    ///
    /// # Errors
    /// A file is missing or invalid.
    fn read(&self) -> Result<Self::Config, FileFault>;
}

/// The last valid content of some files. They are read when the content is requested.
#[derive(Debug)]
pub struct Watched<R: Reads> {
    rules: R,
    seen: Mutex<Seen<R::Config>>,
}

#[derive(Debug)]
struct Seen<T> {
    looked: Option<Instant>,
    stamps: Vec<Option<Stamp>>,
    good: Option<Arc<T>>,
    fault: Option<FileFault>,
}

impl<R: Reads> From<R> for Watched<R> {
    fn from(rules: R) -> Self {
        let seen = Seen { looked: None, stamps: Vec::new(), good: None, fault: None };
        Self { rules, seen: Mutex::new(seen) }
    }
}

impl<R: Reads> Watched<R> {
    /// The present content. If the files are invalid now, it is the last valid one.
    ///
    /// # Errors
    /// The files have never been valid.
    pub fn current(&self) -> Result<Arc<R::Config>, FileFault> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.looked.is_none_or(|looked| looked.elapsed() >= MAX_AGE) {
            seen.looked = Some(Instant::now());
            // The stamps come first, so that a change during the read is noticed later.
            let stamps: Vec<_> = self.rules.files().into_iter().map(Stamp::of).collect();
            if stamps != seen.stamps || seen.good.is_none() || seen.fault.is_some() {
                match self.rules.read() {
                    Ok(read) => (seen.good, seen.fault) = (Some(Arc::new(read)), None),
                    Err(fault) => seen.fault = Some(fault),
                }
                seen.stamps = stamps;
            }
        }
        let fault = seen.fault.clone();
        seen.good.clone().ok_or_else(|| fault.unwrap_or_else(|| internal("nothing was read")))
    }

    /// The error in the present files, if there is one.
    pub fn fault(&self) -> Option<FileFault> {
        let unread = self.current().err();
        unread.or_else(|| self.seen.lock().unwrap_or_else(PoisonError::into_inner).fault.clone())
    }

    /// The part of the configuration that names the files.
    pub fn rules(&self) -> &R {
        &self.rules
    }
}

pub(super) fn internal(error: impl fmt::Display) -> FileFault {
    FileFault { key: "cert_file", problem: error.to_string(), remedy: "report it".into() }
}

#[cfg(test)]
mod tests {
    use super::Stamp;
    use pointsman_testkit::process::run_dir;
    use std::{
        fs::{self, File, Permissions},
        os::unix::fs::PermissionsExt,
    };

    /// `cp -p` and the like keep the time of a file, and a new password has the length of the old one.
    #[test]
    fn every_change_of_a_file_is_noticed() {
        let file = run_dir().join("stamp");
        let (new, other) = (file.with_extension("new"), Permissions::from_mode(0o600));
        assert_eq!(Stamp::of(&file), None);
        fs::write(&file, "one").expect("a writable directory");
        let first = Stamp::of(&file);
        assert!(first.is_some() && first == Stamp::of(&file));
        fs::write(&new, "two").expect("a writable directory");
        let time = fs::metadata(&file).and_then(|data| data.modified()).expect("a time");
        File::options().write(true).open(&new).and_then(|f| f.set_modified(time)).expect("its owner");

        fs::rename(&new, &file).expect("a writable directory");
        let second = Stamp::of(&file);
        assert_ne!(second, first);

        // The time of a change has the grain of the kernel's clock: some milliseconds.
        let changed = (0..100_000).any(|_| {
            fs::set_permissions(&file, other.clone()).expect("its owner");
            Stamp::of(&file) != second
        });
        assert!(changed, "{second:?}");
        fs::remove_file(&file).expect("a file");
    }
}
