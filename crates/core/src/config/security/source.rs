//! Where a secret comes from: `{ env: NAME }`, `{ file: PATH }`, `{ exec: [PROGRAM, …] }`, or the text itself.

use super::files::file;
use crate::{
    config::{
        error::Problems,
        read::{Field, Keys},
        yaml::Value,
    },
    support::secret::Secret,
};
use std::path::{Path, PathBuf};

const SOURCE: Keys = Keys { known: &["file", "exec"], later: &[] };
const REMEDY: &str = "write { env: NAME }, { file: PATH } or { exec: [PROGRAM, ARGUMENT] }";

/// The source of a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    /// It stands in the file. `check` warns of it.
    Text(Secret),
    /// An environment variable, read once.
    Env(String),
    /// The content of a file without the line break at its end, read for each login.
    File(PathBuf),
    /// What a program prints, without the line break at its end. It is run for each login.
    Exec(Vec<String>),
}

impl SecretSource {
    /// Reads a value; it is never quoted in an error.
    pub(in crate::config) fn read(
        field: &Field<'_>,
        base_dir: &Path,
        problems: &mut Problems,
    ) -> Option<Self> {
        // A variable has been put in its place. It is read again where it is needed, so that its value is in no configuration.
        if let Some(name) = &field.node.env {
            if matches!(&field.node.value, Value::Scalar { text, .. } if text.is_empty()) {
                field.expected("a secret", "set the variable, or name another one", problems);
                return None;
            }
            return Some(Self::Env(name.clone()));
        }
        match &field.node.value {
            Value::Scalar { text, .. } if !text.is_empty() && !field.node.is_null() => {
                return Some(Self::Text(Secret::new(text.clone())));
            }
            Value::Mapping(_) => {}
            _ => {
                problems.add(field.node.mark, &field.path, "expected a secret, found none", REMEDY);
                return None;
            }
        }
        let table = field.table(&SOURCE, "the source of a secret", REMEDY, problems)?;
        let mut entries = table.entries();
        let (Some((key, value)), None) = (entries.next(), entries.next()) else {
            problems.add(field.key, &field.path, "expected one source of the secret", REMEDY);
            return None;
        };
        match key {
            "file" => file(value, base_dir, "a file with the secret", problems).map(Self::File),
            "exec" => {
                let remedy = "write { exec: [PROGRAM, ARGUMENT] }";
                let words = value.list("a program with its arguments", remedy, problems);
                let text = |f: &Field<'_>| f.text("text", remedy, problems).map(str::to_owned);
                let words: Option<Vec<_>> = words.iter().map(text).collect();
                words.filter(|words| !words.is_empty()).map(Self::Exec)
            }
            _ => None,
        }
    }

    /// In words, without the secret.
    pub fn words(&self) -> String {
        match self {
            Self::Text(_) => "the text in the configuration".into(),
            Self::Env(name) => format!("the environment variable {name}"),
            Self::File(path) => format!("the file {}", path.display()),
            Self::Exec(words) => format!("the program {}", words.first().map_or("", String::as_str)),
        }
    }
}
