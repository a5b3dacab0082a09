//! Passwords of encrypted keys and of PKCS #12 stores.

use super::source::SecretSource;
use crate::config::{error::Problems, read::Table};
use std::{path::Path, sync::Arc};

/// The passwords in one `tls`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Passwords {
    /// Of `key_file` and `cert_file`.
    pub key: Option<SecretSource>,
    /// Of `ca_file` or `client_ca_file`.
    pub trusted: Option<SecretSource>,
}

impl Passwords {
    /// The files that contain them.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        self.key.iter().chain(&self.trusted).filter_map(|source| match source {
            SecretSource::File(path) => Some(path.as_path()),
            _ => None,
        })
    }

    /// `trusted`: what the keys of the trusted file and its password begin with, if there are such keys.
    pub(super) fn read(
        table: &Table<'_>,
        trusted: Option<&str>,
        base_dir: &Path,
        problems: &mut Problems,
    ) -> Arc<Self> {
        let mut read = |of: &str| {
            let field = table.get(&format!("{of}_password"))?;
            if table.get(&format!("{of}_file")).is_none() {
                problems.add(
                    field.key,
                    &field.path,
                    format!("this key needs `{of}_file`"),
                    "add that, or remove it",
                );
            }
            let source = SecretSource::read(field, base_dir, problems)?;
            if matches!(source, SecretSource::Exec(_)) {
                let problem =
                    "this password cannot come from a program, because handshakes would wait for it";
                problems.add(field.key, &field.path, problem, "write { env: NAME } or { file: PATH }");
            }
            Some(source)
        };
        Arc::new(Self { key: read("key"), trusted: trusted.and_then(read) })
    }
}
