//! A file of users or ACLs in a fleet with `peer_listen`: its edits go to etcd, and the changes there go into the file
//! (docs/decisions/0040-shared-changes.md).

pub(crate) mod formats;
mod merge;

use crate::{
    clock::Clock,
    state::changes::{Changes, Section},
    tasks::{Tasks, spawn_blocking},
    text_file,
};
use formats::Format;
use merge::{Content, Lines, Merge, differing, newest};
use pointsman_core::limits::{FLEET_CHANGE_ATTEMPTS, FLEET_CHANGES_POLL};
use pointsman_socket::tls::Stamp;
use rustix::fs::{Access, access};
use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::{runtime::Handle, sync::watch, time::timeout};

/// Begins the line with [`Content::version`].
const MARK: &str = "# Has the changes of the fleet up to version ";

pub(crate) struct SharedFile {
    format: Format,
    path: PathBuf,
    /// Those of all virtual clusters with this file. Otherwise each would take what another one writes into it for an edit.
    sections: Vec<String>,
    changes: Arc<Changes>,
    runtime: Handle,
    local: Mutex<Local>,
    in_force: watch::Sender<InForce>,
}

/// The file with the changes of the fleet.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct InForce {
    /// `None`: the file has never been valid.
    pub(crate) lines: Option<Arc<Lines>>,
    /// Why the file cannot be used now. Its last valid content counts.
    pub(crate) fault: Option<String>,
}

#[derive(Default)]
struct Local {
    merge: Option<Merge>,
    fault: Option<String>,
    /// The file when it was read, and at the last look.
    read: Option<Stamp>,
    seen: Option<Stamp>,
    /// The changes that are in force.
    changes: Section,
    /// The sections that they were made of.
    parts: Vec<Arc<Section>>,
    is_written: bool,
}

impl SharedFile {
    /// Reads the file now, and follows it and the fleet.
    pub(crate) fn watch(format: Format, path: &Path, changes: &Arc<Changes>, tasks: &Tasks) -> Arc<Self> {
        let owners = changes.virtual_clusters.iter().filter(|of| format.path(&of.security) == Some(path));
        let file = Arc::new(Self {
            format,
            path: path.into(),
            sections: owners.map(|of| format!("{}/{}", format.word(), of.name)).collect(),
            changes: changes.clone(),
            runtime: Handle::current(),
            local: Mutex::default(),
            in_force: watch::Sender::default(),
        });
        file.read(&mut file.local());
        let (followed, stop) = (file.clone(), tasks.stop.clone());
        // Not `tasks.spawn`: an edit just before a restart has to be stored too.
        tasks.spawn_to_end(async move {
            let mut is_last = false;
            while !is_last {
                is_last = timeout(FLEET_CHANGES_POLL, stop.cancelled()).await.is_ok();
                let file = followed.clone();
                drop(spawn_blocking(move || file.look(is_last)).await);
            }
        });
        file
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<InForce> {
        self.in_force.subscribe()
    }

    pub(crate) fn lines(&self) -> Result<Arc<Lines>, String> {
        let InForce { lines, fault } = self.in_force.borrow().clone();
        lines.ok_or_else(|| fault.unwrap_or_default())
    }

    /// Stores what `edit` makes of the lines in force, and blocks until then. It is called again if another instance comes first.
    pub(crate) fn change<T>(
        &self,
        mut edit: impl FnMut(&Lines) -> Result<(Lines, T), String>,
    ) -> Result<T, String> {
        self.store(&mut self.local(), false, |merge, changes| {
            let before = merge.in_force(changes);
            let (after, result) = edit(&before)?;
            Ok((merge.changes_between([&before, &after], changes, Clock::unix_ms()), result))
        })
    }

    fn look(&self, is_last: bool) {
        let (local, stamp) = (&mut *self.local(), Stamp::of(&self.path));
        // A file that is half written would delete the rest on all instances.
        let is_steady = std::mem::replace(&mut local.seen, stamp) == stamp || is_last;
        if stamp != local.read && is_steady {
            self.read(local);
        } else if !self.parts().iter().map(Arc::as_ptr).eq(local.parts.iter().map(Arc::as_ptr)) {
            self.publish(local);
        }
        while local.merge.as_ref().is_some_and(Merge::has_edits) {
            if let Err(why) = self.store(local, true, |merge, changes| {
                Ok((merge.changes_of_edits(changes, Clock::unix_ms()), ()))
            }) {
                return tracing::warn!(
                    "{}: its edits count only on this instance so far: {why}",
                    self.path.display()
                );
            }
        }
        if !std::mem::replace(&mut local.is_written, true)
            && let Err(why) = self.write(local)
        {
            tracing::warn!(
                "{} cannot be written: {why}. The changes of the fleet count all the same",
                self.path.display()
            );
        }
    }

    fn read(&self, local: &mut Local) {
        let (stamp, had_several) =
            (Stamp::of(&self.path), local.merge.as_ref().is_some_and(|of| of.file.lines.len() > 1));
        let content = self.text().and_then(|text| {
            if text.is_empty() && had_several {
                return Err("it is empty; to delete all entries, leave a comment in it".into());
            }
            let version =
                text.lines().find_map(|line| line.strip_prefix(MARK)?.trim().parse().ok()).unwrap_or(0);
            Ok(Content { lines: self.format.parse(&text)?, version, is_writable: is_writable(&self.path) })
        });
        if Stamp::of(&self.path) != stamp && local.merge.is_some() {
            return;
        }
        (local.read, local.fault) =
            (stamp, content.as_ref().err().map(|why| format!("{}: {why}", self.path.display())));
        match (content, &mut local.merge) {
            (Ok(content), Some(merge)) => merge.read(content),
            (Ok(content), None) => {
                let changes = latest(&self.parts());
                let merge = local.merge.insert(Merge::new(content, &changes));
                if let count @ 1.. = differing(&merge.file.lines, &merge.in_force(&changes)).count() {
                    tracing::info!(
                        "{}: the fleet has changed {count} entries since this file was written",
                        self.path.display()
                    );
                }
            }
            (Err(why), _) => {
                tracing::error!("{}: {why}; the last valid content stays in force", self.path.display());
            }
        }
        self.publish(local);
    }

    fn publish(&self, local: &mut Local) {
        local.parts = self.parts();
        (local.changes, local.is_written) = (latest(&local.parts), false);
        let lines = local.merge.as_mut().map(|merge| {
            let overruled = merge.settle(&local.changes);
            if let Some(name) = overruled.first() {
                tracing::warn!(
                    entries = overruled.len(),
                    "{}: {name:?} is ignored, because the fleet has deleted or replaced it; set it with Kafka's tools if you want it back",
                    self.path.display()
                );
            }
            Arc::new(merge.in_force(&local.changes))
        });
        let new = InForce { lines, fault: local.fault.clone() };
        self.in_force.send_if_modified(|known| std::mem::replace(known, new) != *known);
    }

    fn store<T>(
        &self,
        local: &mut Local,
        are_edits: bool,
        mut make: impl FnMut(&Merge, &Section) -> Result<(Section, T), String>,
    ) -> Result<T, String> {
        for _ in 0..FLEET_CHANGE_ATTEMPTS {
            self.changes.problem().map_or(Ok(()), Err)?;
            let turn = self.runtime.block_on(self.changes.begin())?;
            self.publish(local);
            let merge = local.merge.as_mut().ok_or_else(|| local.fault.clone().unwrap_or_default())?;
            let (new, result) = make(merge, &local.changes)?;
            if self.runtime.block_on(turn.write(&self.sections, &new))? {
                merge.stored(&new, are_edits);
                self.publish(local);
                return Ok(result);
            }
        }
        Err("other instances made changes at the same time; try again".into())
    }

    /// Writes the changes into the file, unless that has an edit which was not read yet.
    fn write(&self, local: &mut Local) -> Result<(), String> {
        let Some(merge) = local.merge.as_mut().filter(|of| of.file.is_writable && local.fault.is_none())
        else {
            return Ok(());
        };
        let (lines, version) = (merge.in_force(&local.changes), newest(&local.changes));
        if lines == merge.file.lines && version <= merge.file.version {
            return Ok(());
        }
        let _lock = text_file::lock(&self.path).map_err(|error| error.to_string())?;
        let text: String =
            self.text()?.split_inclusive('\n').filter(|line| !line.starts_with(MARK)).collect();
        let text = format!("{MARK}{version}\n{}", self.format.rewritten(&text, [&merge.file.lines, &lines])?);
        if text.len() > self.format.max_bytes() {
            return Err(format!("it would have more than {} bytes", self.format.max_bytes()));
        }
        if Stamp::of(&self.path) == local.read {
            text_file::replace(&self.path, &text).map_err(|error| error.to_string())?;
            // The next looks read it again, and find whatever an editor has written just now.
            merge.written(lines, version);
        }
        Ok(())
    }

    fn parts(&self) -> Vec<Arc<Section>> {
        self.sections.iter().map(|section| self.changes.section(section)).collect()
    }

    fn text(&self) -> Result<String, String> {
        text_file::read_up_to(&self.path, self.format.max_bytes()).map_err(|error| error.to_string())
    }

    fn local(&self) -> MutexGuard<'_, Local> {
        self.local.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for SharedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedFile").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The last change of each name in any of the sections.
fn latest(sections: &[Arc<Section>]) -> Section {
    let mut all = Section::new();
    for (name, change) in sections.iter().flat_map(|section| section.iter()) {
        if all.get(name).is_none_or(|known| known.version < change.version) {
            all.insert(name.clone(), change.clone());
        }
    }
    all
}

/// Whether a file can be replaced, and its mode does not forbid that.
fn is_writable(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let may_write = |path: &Path| access(path, Access::WRITE_OK).is_ok();
    path.metadata().is_ok_and(|of| !of.permissions().readonly())
        && may_write(&path)
        && path.parent().is_some_and(may_write)
}
