//! Reads and replaces text files of users, such as configurations and lists of brokers.

use pointsman_core::{limits::MAX_CONFIG, support::text};
use std::{
    fs::{self, File, Metadata, OpenOptions, Permissions, TryLockError},
    io::{self, Read, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

/// A change takes milliseconds: whoever holds the lock for longer hangs.
const LOCK_WAIT: Duration = Duration::from_secs(5);
const LOCK_PAUSE: Duration = Duration::from_millis(5);

/// Reads a text file in any encoding that [`text::decode`] knows. Lines end with LF.
///
/// # Errors
/// The file cannot be read, is larger than [`MAX_CONFIG`] bytes, or is not text. The error never quotes the file.
pub fn read(path: &Path) -> io::Result<String> {
    read_up_to(path, MAX_CONFIG)
}

/// As [`read`], with another limit.
///
/// # Errors
/// As [`read`].
pub fn read_up_to(path: &Path, most: usize) -> io::Result<String> {
    let limit = u64::try_from(most).unwrap_or(u64::MAX);
    let mut bytes = Vec::new();
    // The limit does not use the length of the file: pipes have none, and a file may grow.
    File::open(path)?.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() > most {
        let problem = format!("it has more than {most} bytes; check that this is the right file");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
    }
    text::decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Locks a file against changes by other tasks and processes, from reading it to [`replace`], so that no change is lost. Dropping the result
/// releases the lock. `None`: the file system has no locks, or the directory cannot be opened. Blocks for `LOCK_WAIT` at most.
///
/// # Errors
/// Somebody else has held the lock for all that time.
pub fn lock(path: &Path) -> io::Result<Option<File>> {
    lock_within(path, LOCK_WAIT)
}

fn lock_within(path: &Path, limit: Duration) -> io::Result<Option<File>> {
    // The directory, because the file itself is replaced.
    let Ok(directory) = File::open(directory_of(&target_of(path))) else { return Ok(None) };
    let begun = Instant::now();
    loop {
        match directory.try_lock() {
            Ok(()) => return Ok(Some(directory)),
            Err(TryLockError::Error(_)) => return Ok(None),
            Err(TryLockError::WouldBlock) if begun.elapsed() < limit => thread::sleep(LOCK_PAUSE),
            Err(TryLockError::WouldBlock) => {
                let problem = format!("another process has locked its directory for {limit:?}; try again");
                return Err(io::Error::new(io::ErrorKind::TimedOut, problem));
            }
        }
    }
}

/// The path without symbolic links.
fn target_of(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Replaces a file atomically: readers see either the old or the new content. The permissions stay the same. A new file belongs to its owner alone:
/// if root creates it, that is the owner of the directory, as a rule a service.
///
/// # Errors
/// The file cannot be written. The old one has not changed.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    let target = target_of(path);
    let mut new = target.clone().into_os_string();
    new.push(format!(".{}", std::process::id()));
    // In a container the number is always the same, so one may be left of a process that was killed.
    let _ = fs::remove_file(&new);
    let write = || {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
        match (fs::metadata(&target), fs::metadata(directory_of(&target))) {
            (Ok(old), _) => keep_access(&file, &old)?,
            (Err(_), Ok(directory)) => drop(fchown(&file, Some(directory.uid()), Some(directory.gid()))),
            _ => {}
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, &target)
    };
    write().inspect_err(|_| drop(fs::remove_file(&new)))
}

/// Owner, group and permissions of the old file. Only root can give a file away, so others become the owner of what they change.
fn keep_access(file: &File, old: &Metadata) -> io::Result<()> {
    let group = Some(old.gid());
    let kept = fchown(file, Some(old.uid()), group).or_else(|_| fchown(file, None, group));
    // What the old group might do, another one must not.
    let mode = if kept.is_ok() { old.mode() } else { old.mode() & !0o070 };
    file.set_permissions(Permissions::from_mode(mode))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_testkit::process::run_dir;
    use std::os::unix::fs::chown;

    fn scratch(name: &str) -> PathBuf {
        let directory = run_dir().join(name);
        fs::create_dir_all(&directory).expect("a writable directory");
        directory
    }

    #[test]
    fn who_could_use_a_file_still_can_after_a_change() {
        let directory = scratch("owner");
        let file = directory.join("users");
        fs::write(&file, "old").expect("a file");
        fs::set_permissions(&file, Permissions::from_mode(0o640)).expect("its owner");
        // Root only; anybody else has to be content with his own files.
        let _ = chown(&file, Some(1234), Some(1235));
        let access = || {
            let data = fs::metadata(&file).expect("a file");
            (data.uid(), data.gid(), data.mode())
        };
        let before = access();

        replace(&file, "new").expect("can be written");

        assert_eq!((access(), fs::read_to_string(&file).expect("text")), (before, "new".to_owned()));
        fs::remove_dir_all(directory).expect("removed");
    }

    #[test]
    fn a_new_file_is_for_the_owner_of_its_directory_alone() {
        let directory = scratch("new");
        let _ = chown(&directory, Some(1234), Some(1235));
        let file = directory.join("users");

        replace(&file, "new").expect("can be written");

        let [file, owner] = [&file, &directory].map(|path| fs::metadata(path).expect("there"));
        assert_eq!((file.uid(), file.gid(), file.mode() & 0o777), (owner.uid(), owner.gid(), 0o600));
        fs::remove_dir_all(directory).expect("removed");
    }

    #[test]
    fn a_lock_that_somebody_keeps_is_an_error() {
        let directory = scratch("kept");
        let file = directory.join("users");
        let kept = lock(&file).expect("nobody has it");
        assert!(kept.is_some());
        let error = lock_within(&file, Duration::ZERO).expect_err("it is taken");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        drop(kept);
        assert!(lock(&file).expect("free again").is_some());
        fs::remove_dir_all(directory).expect("removed");
    }

    #[test]
    fn of_changes_at_the_same_time_none_is_lost() {
        let directory = scratch("changes");
        let file = directory.join("users");
        fs::write(&file, "").expect("a file");
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..10 {
                        let _lock = lock_within(&file, Duration::MAX).expect("nobody hangs");
                        let text = read(&file).expect("text") + "x";
                        replace(&file, &text).expect("can be written");
                    }
                });
            }
        });
        assert_eq!(read(&file).expect("text").len(), 40);
        fs::remove_dir_all(directory).expect("removed");
    }
}
