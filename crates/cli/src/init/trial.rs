//! A private directory in which a draft is loaded as `check` loads it, before anything is written to its real place.

use crate::output::{self, File};
use pointsman_control::reload::{self, LoadError};
use pointsman_core::config::Config;
use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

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

    /// Faults name only their key, because the user has no file to look at.
    pub(super) fn load(&self, text: String) -> Result<Config, String> {
        output::write(&self.0, &[File::public("draft.yaml".into(), text)], true)?;
        reload::check(&self.0.join("draft.yaml")).map_err(|error| match error {
            LoadError::Invalid(faults) | LoadError::Unusable(faults) => Vec::from_iter(
                faults.0.iter().map(|of| format!("{}: {}; {}", of.path, of.problem, of.remedy)),
            )
            .join("\n"),
            other => other.to_string(),
        })
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
