//! Paths in security settings.

use crate::config::{
    error::Problems,
    read::{Field, Table},
};
use std::path::{Path, PathBuf};

/// The path of a file, relative to the directory of the configuration.
pub(super) fn file(
    field: &Field<'_>,
    base_dir: &Path,
    what: &str,
    problems: &mut Problems,
) -> Option<PathBuf> {
    let path = field.text(&format!("the path of {what}"), "write e.g. tls/ca.pem", problems)?;
    Some(base_dir.join(path))
}

/// The path of a file with certificates or a key, if the key exists.
pub(super) fn pem(table: &Table<'_>, key: &str, base_dir: &Path, problems: &mut Problems) -> Option<PathBuf> {
    table.get(key).and_then(|field| file(field, base_dir, "a file", problems))
}

/// A certificate with its key, which need each other.
pub(super) fn identity(
    table: &Table<'_>,
    base_dir: &Path,
    problems: &mut Problems,
) -> Option<(PathBuf, PathBuf)> {
    match (table.get("cert_file"), table.get("key_file")) {
        (None, None) => None,
        (Some(_), Some(_)) => {
            let certificate = pem(table, "cert_file", base_dir, problems);
            certificate.zip(pem(table, "key_file", base_dir, problems))
        }
        (Some(lone), None) | (None, Some(lone)) => {
            let problem = "`cert_file` and `key_file` go together";
            problems.add(lone.key, &lone.path, problem, "give both, or none of them");
            None
        }
    }
}
