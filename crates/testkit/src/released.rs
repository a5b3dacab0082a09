//! Where the files of released versions are: `crates/cli/tests/released/README.md`.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// Releases that also have files in the archive outside the repository.
const ARCHIVED: [&str; 2] = ["c0147fae", "2f803542"];

/// The directory of the repository that has a folder for each release.
pub fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("cli/tests/released")
}

/// The entries of one folder, such as `help`, of every release. A release that the archive lacks counts as a skipped test.
pub fn files(kind: &str) -> Vec<PathBuf> {
    let beside = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/released");
    let archive = env::var_os("POINTSMAN_RELEASED").map_or_else(beside, PathBuf::from);
    let archived = ARCHIVED.map(|name| archive.join(name));
    for missing in archived.iter().filter(|release| !release.is_dir()) {
        let reason = format!("{} is missing; set POINTSMAN_RELEASED", missing.display());
        crate::skip::report(&format!("released {kind}"), &reason);
    }
    let folders = entries(&directory()).into_iter().chain(archived).map(|release| release.join(kind));
    let files = Vec::from_iter(folders.filter(|folder| folder.is_dir()).flat_map(|folder| entries(&folder)));
    assert!(!files.is_empty(), "no release has {kind}");
    files
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.unwrap_or_else(|e| panic!("{}: {e}", folder.display()));
    paths.sort();
    paths
}
