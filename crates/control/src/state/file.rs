//! The state in a local file, which one process uses at a time.

use super::{
    State, StateError, StateStore,
    amendment::{self, Amender},
    lock::Lock,
    paths::{beside, directory},
    text::Unusable,
};
use pointsman_core::limits::MAX_STATE;
use rustix::fs::OFlags;
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

/// Longest chain of symbolic links, as in Linux.
const LINKS: usize = 40;

/// A file that is replaced atomically, or gets one more line.
#[derive(Debug)]
pub struct FileStore {
    /// The path without symbolic links.
    path: PathBuf,
    /// Largest size of the file.
    limit: usize,
    /// Held until this value is dropped.
    _lock: Option<Lock>,
    /// `None`: the last write has failed, or there was none.
    written: Mutex<Option<Written>>,
}

/// The file as this process has left it.
#[derive(Debug)]
struct Written {
    file: File,
    identity: Identity,
    amender: Amender,
}

/// Device, inode, length, and the time of the last write.
type Identity = ([u64; 3], [i64; 2]);

fn identity(of: &fs::Metadata) -> Identity {
    ([of.dev(), of.ino(), of.len()], [of.mtime(), of.mtime_nsec()])
}

impl Written {
    /// `None`: the state has to be written whole, for example because somebody has removed or changed the file.
    fn amended(mut self, path: &Path, state: &State) -> Option<Self> {
        let line = self.amender.amend(state)?;
        let found = fs::metadata(path).ok().filter(|found| identity(found) == self.identity)?;
        let appended = self.file.write_all(line.as_bytes()).and_then(|()| self.file.sync_all());
        appended.inspect_err(|_| drop(self.file.set_len(found.len()))).ok()?;
        Some(Self { identity: identity(&self.file.metadata().ok()?), ..self })
    }
}

impl FileStore {
    /// Opens the file for this process alone. The directory should exist.
    ///
    /// # Errors
    /// Another process uses the file.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, StateError> {
        let path = follow(path.into());
        let lock = Lock::take(&path)?;
        Ok(Self { path, limit: MAX_STATE, _lock: lock, written: Mutex::default() })
    }

    /// Opens the file to read it, even if another process uses it.
    pub fn shared(path: impl Into<PathBuf>) -> Self {
        Self { path: follow(path.into()), limit: MAX_STATE, _lock: None, written: Mutex::default() }
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        // Otherwise opening a pipe would wait for its writer.
        let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or(0);
        let file = OpenOptions::new().read(true).custom_flags(flags).open(&self.path)?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "expected a regular file"));
        }
        let mut bytes = Vec::new();
        file.take(u64::try_from(self.limit).unwrap_or(u64::MAX).saturating_add(1)).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn parse(&self, bytes: &[u8]) -> Result<State, StateError> {
        amendment::decode(bytes, self.limit).map_err(|unusable| match unusable {
            Unusable::Damaged(what) => StateError::Damaged(self.path.clone(), what),
            Unusable::Newer(format) => StateError::Newer(self.path.clone(), format),
        })
    }
}

impl StateStore for FileStore {
    fn load(&self) -> Result<Option<State>, StateError> {
        match self.read() {
            Ok(bytes) => self.parse(&bytes).map(Some),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(StateError::Unreadable(self.path.clone(), e)),
        }
    }

    fn store(&self, state: &State) -> io::Result<()> {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        *written = written.take().and_then(|written| written.amended(&self.path, state));
        if written.is_some() {
            return Ok(());
        }
        let (text, amender) = Amender::begin(state, self.limit)?;
        let directory = directory(&self.path);
        let new = beside(&self.path, ".new");
        let file = write_new(&new, text.as_bytes())
            .and_then(|file| fs::rename(&new, &self.path).map(|()| file))
            .inspect_err(|_| drop(fs::remove_file(&new)))?;
        File::open(directory)?.sync_all()?;
        *written = file.metadata().ok().map(|of| Written { file, identity: identity(&of), amender });
        Ok(())
    }
}

/// Creates a file that only its owner may read. A file that is left from a failed attempt is removed first, because it
/// may be a symbolic link.
fn write_new(path: &Path, bytes: &[u8]) -> io::Result<File> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all().map(|()| file)
}

/// Resolves symbolic links, because replacing a link would not change its target.
fn follow(path: PathBuf) -> PathBuf {
    let mut found = path.clone();
    for _ in 0..LINKS {
        match fs::read_link(&found) {
            Ok(target) => found = directory(&found).join(target),
            Err(_) => return found,
        }
    }
    // The links form a loop. Opening the file reports that.
    path
}

#[cfg(test)]
mod tests;
