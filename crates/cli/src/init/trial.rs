//! A private directory in which a draft is loaded as `check` loads it, before anything is written to its real place.

use super::{draft::Draft, origin};
use crate::output::{self, File};
use pointsman_control::reload::{self, LoadError};
use pointsman_core::config::{Config, ConfigError};
use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

const DRAFT: &str = "draft.yaml";

/// Dropping it removes the directory.
pub(super) struct Trial(PathBuf);

impl Trial {
    /// It lies in `directory` or the nearest existing one above it, so that secrets reach no other disk.
    pub(super) fn new(directory: &Path, files: &[File]) -> Result<Self, String> {
        let parent = directory.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("."));
        let path = parent.join(format!(".pointsman-init-{}", std::process::id()));
        let made = DirBuilder::new().mode(0o700).create(&path);
        made.map_err(|error| format!("{} cannot be written: {error}", parent.display()))?;
        let trial = Self(path);
        trial.add(files).map(|()| trial)
    }

    pub(super) fn add(&self, files: &[File]) -> Result<(), String> {
        output::write(&self.0, files, false)
    }

    pub(super) fn load(&self, draft: &Draft<'_>) -> Result<Config, String> {
        output::write(&self.0, &[File::public(DRAFT.into(), draft.text()?)], true)?;
        reload::check(&self.0.join(DRAFT)).map_err(|error| match error {
            LoadError::Invalid(faults) | LoadError::Unusable(faults) => {
                // Both clusters may have the same properties.
                let mut seen = BTreeSet::new();
                let lines = faults.0.iter().map(|fault| self.describe(fault, draft));
                Vec::from_iter(lines.filter(|line| seen.insert(line.clone()))).join("\n")
            }
            other => other.to_string(),
        })
    }

    /// Names what the user has written, because the files of the trial are gone when the message is read.
    fn describe(&self, fault: &ConfigError, draft: &Draft<'_>) -> String {
        if !Path::new(&*fault.file).starts_with(&self.0) {
            return fault.to_string();
        }
        let of_cluster = draft.clusters.iter().find_map(|cluster| {
            let key = fault.path.strip_prefix(&format!("clusters.{}.", cluster.name))?;
            Some(cluster.origin.fault(key, fault))
        });
        let text = of_cluster.unwrap_or_else(|| origin::option_fault(fault));
        let copies = fs::read_dir(&self.0).into_iter().flatten().flatten();
        copies.fold(text, |text, copy| {
            let path = copy.path().display().to_string();
            text.replace(&format!(" in {path}"), "").replace(&path, "its content")
        })
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
