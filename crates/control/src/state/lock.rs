//! The lock of a state file. Two processes with the same state could serve clients from two clusters.
//!
//! It is a separate file, because the state file is replaced at each write. The kernel releases the lock when the
//! process ends. The lock file is never removed: otherwise two processes could each hold one.

use super::{StateError, paths::beside};
use rustix::fs::OFlags;
use std::{
    fs::{File, OpenOptions, TryLockError},
    io::{self, ErrorKind, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// Largest description of the holder.
const HOLDER: u64 = 200;

/// The lock. It is released when this is dropped.
#[derive(Debug)]
pub(super) struct Lock {
    _file: File,
}

impl Lock {
    /// Takes the lock of a state file. `None`: the directory cannot be written or locked. Then storing the state
    /// reports the error.
    pub(super) fn take(state_file: &Path) -> Result<Option<Self>, StateError> {
        let path = beside(state_file, ".lock");
        let flags = i32::try_from(OFlags::NOFOLLOW.bits()).unwrap_or(0);
        let mut open = OpenOptions::new();
        open.read(true).write(true).create(true).truncate(false).mode(0o600).custom_flags(flags);
        let mut file = match open.open(&path) {
            Ok(file) => file,
            Err(error) if nothing_can_be_stored(&path, &error) => return Ok(without(&path, &error)),
            Err(error) => return Err(StateError::Unreadable(path, error)),
        };
        match file.try_lock() {
            Ok(()) => {
                if let Err(error) = introduce(&mut file) {
                    tracing::warn!("{}: {error}; other processes will not see who holds it", path.display());
                }
                Ok(Some(Self { _file: file }))
            }
            Err(TryLockError::WouldBlock) => {
                Err(StateError::InUse { path: state_file.to_owned(), holder: holder(file) })
            }
            Err(TryLockError::Error(error)) => Ok(without(&path, &error)),
        }
    }
}

/// Whether the directory is missing or read-only, without a lock file of another process.
fn nothing_can_be_stored(lock: &Path, error: &io::Error) -> bool {
    let kinds = [ErrorKind::NotFound, ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem];
    kinds.contains(&error.kind()) && lock.symlink_metadata().is_err()
}

fn without(path: &Path, error: &io::Error) -> Option<Lock> {
    tracing::warn!(
        "{} cannot be locked: {error}. Make sure that no other instance uses this state file",
        path.display()
    );
    None
}

fn introduce(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    writeln!(file, "{}", own_name())
}

/// This process, for others: `process 12 on kafka-proxy-0`.
pub(crate) fn own_name() -> String {
    format!("process {} on {}", std::process::id(), host())
}

/// The name of this machine.
pub(super) fn host() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if host.trim().is_empty() { "this host" } else { host.trim() }.to_owned()
}

/// The description that the holder has written.
fn holder(file: File) -> String {
    let mut bytes = Vec::new();
    // An unreadable description is left out.
    let _ = file.take(HOLDER).read_to_end(&mut bytes);
    let text = String::from_utf8_lossy(&bytes);
    let words: String = text.trim().chars().filter(|c| !c.is_control()).collect();
    if words.is_empty() { "another process".into() } else { words }
}
