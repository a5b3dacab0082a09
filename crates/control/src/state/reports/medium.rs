//! Where the texts of reports are kept.

use crate::{
    kafka::within,
    state::{etcd::reports::Keys, paths::beside, place::place},
    tasks::spawn_blocking,
    text_file,
};
use pointsman_core::{
    config::StateConfig,
    limits::{REPORT_BYTES, REPORT_STORE},
};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

/// The version of a text. Only etcd has several writers, so elsewhere it is empty.
pub(super) type Version = String;

#[derive(Debug, Default)]
pub(super) enum Medium {
    /// With `state: none`.
    #[default]
    Memory,
    /// `STATE.reports/ID.json`, for the state file that this configuration leads to.
    Files(StateConfig),
    Etcd(Box<Keys>),
}

impl Medium {
    pub(super) fn new(state: &StateConfig) -> Self {
        match state {
            StateConfig::None => Self::Memory,
            StateConfig::Etcd(etcd) => Self::Etcd(Keys::new(etcd).into()),
            StateConfig::File(_) | StateConfig::Default(_) => Self::Files(state.clone()),
        }
    }

    /// `None`: nothing is stored.
    pub(super) async fn list(&self) -> Result<Option<BTreeMap<u64, Version>>, String> {
        match self {
            Self::Memory => Ok(None),
            Self::Files(state) => on_disk(state, list_files).await.map(Some),
            Self::Etcd(keys) => in_time(keys.list()).await.map(Some),
        }
    }

    /// What is no text is returned as an empty one.
    pub(super) async fn read(&self, id: u64) -> Result<String, String> {
        let read = move |directory: &Path| match text_file::read_up_to(&file(directory, id), REPORT_BYTES) {
            Err(error)
                if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::FileTooLarge) =>
            {
                Ok(String::new())
            }
            text => text,
        };
        match self {
            Self::Memory => Ok(String::new()),
            Self::Files(state) => on_disk(state, read).await,
            Self::Etcd(keys) => in_time(keys.read(id)).await,
        }
    }

    /// Replaces or deletes a text. Returns its new version; `None`: another instance has changed it.
    pub(super) async fn write(
        &self,
        id: u64,
        text: Option<String>,
        before: Option<&str>,
    ) -> Result<Option<Version>, String> {
        match self {
            Self::Memory => {}
            Self::Files(state) => on_disk(state, move |at| write_file(at, id, text.as_deref())).await?,
            Self::Etcd(keys) => return in_time(keys.write(id, text.as_deref(), before)).await,
        }
        Ok(Some(Version::new()))
    }
}

fn file(directory: &Path, id: u64) -> PathBuf {
    directory.join(format!("{id}.json"))
}

fn list_files(directory: &Path) -> io::Result<BTreeMap<u64, Version>> {
    let mut ids = BTreeMap::new();
    if directory.try_exists()? {
        for entry in fs::read_dir(directory)? {
            let name = entry?.file_name();
            let id = name.to_str().and_then(|name| name.strip_suffix(".json")?.parse().ok());
            ids.extend(id.map(|id| (id, Version::new())));
        }
    }
    Ok(ids)
}

fn write_file(directory: &Path, id: u64, text: Option<&str>) -> io::Result<()> {
    let Some(text) = text else { return fs::remove_file(file(directory, id)) };
    fs::create_dir_all(directory)?;
    text_file::replace(&file(directory, id), text)
}

async fn on_disk<T: Send + 'static>(
    state: &StateConfig,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let state = state.clone();
    let done = spawn_blocking(move || {
        let file = place(&state).map_err(|error| error.to_string())?.ok_or("there is no state file")?;
        let directory = beside(&file, ".reports");
        work(&directory).map_err(|error| format!("{}: {error}", directory.display()))
    });
    in_time(async { done.await.map_err(|error| error.to_string())? }).await
}

async fn in_time<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let work = Box::pin(work);
    within(REPORT_STORE, async { Ok(work.await) }).await.map_err(|late| late.to_string())?
}
