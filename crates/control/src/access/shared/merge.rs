//! How a file of users or ACLs and the changes of a fleet combine. It does no I/O.
//!
//! A change wins over the file. An edit of the file becomes a change, unless it only brings back what a change has replaced.

use crate::state::{
    changes::{Change, Section},
    checksum::digest,
};
use std::collections::{BTreeMap, BTreeSet};

/// Former values of a name that are recognised in an old file.
const FORMER: usize = 8;

/// Users by name, or ACLs with empty values.
pub(crate) type Lines = BTreeMap<String, String>;

/// A file as it was read.
#[derive(Clone, Default)]
pub(super) struct Content {
    pub(super) lines: Lines,
    /// An instance has written all changes up to this version into it.
    pub(super) version: u64,
    pub(super) is_writable: bool,
}

/// A file with its edits that the fleet does not have yet.
#[derive(Default)]
pub(super) struct Merge {
    pub(super) file: Content,
    edits: BTreeMap<String, Edit>,
    /// The versions of the changes that were made of this file since it was written last.
    own: BTreeSet<u64>,
}

struct Edit {
    before: Option<String>,
    /// The version of the file.
    version: u64,
    /// Another instance has written the file.
    is_copy: bool,
}

impl Merge {
    /// At a start. Where a file differs from a change that was written into it, it was edited meanwhile.
    pub(super) fn new(file: Content, changes: &Section) -> Self {
        let edited = changes.iter().filter(|(name, change)| {
            file.is_writable
                && change.version <= file.version
                && change.value.as_ref() != file.lines.get(*name)
        });
        let edit = |(name, change): (&String, &Change)| {
            (name.clone(), Edit { before: change.value.clone(), version: file.version, is_copy: true })
        };
        Self { edits: edited.map(edit).collect(), file, own: BTreeSet::new() }
    }

    /// Takes a changed file in.
    pub(super) fn read(&mut self, new: Content) {
        for name in differing(&self.file.lines, &new.lines) {
            let edit = Edit {
                before: self.file.lines.get(name).cloned(),
                version: new.version,
                is_copy: new.version > self.file.version,
            };
            self.edits.insert(name.clone(), edit);
        }
        self.file = new;
    }

    /// This instance has written the file.
    pub(super) fn written(&mut self, lines: Lines, version: u64) {
        (self.file.lines, self.file.version) = (lines, version);
        self.own.clear();
    }

    /// Forgets the edits that are stored or do not count. Returns the names of those that a change overrules.
    pub(super) fn settle(&mut self, changes: &Section) -> Vec<String> {
        let mut overruled = Vec::new();
        self.edits.retain(|name, edit| {
            let value = self.file.lines.get(name);
            // Whoever deploys a read-only file gives it to all instances.
            let Some(change) = changes.get(name) else { return self.file.is_writable };
            if change.value.as_ref() == value {
                return false;
            }
            let knows_change = edit.version >= change.version || self.own.contains(&change.version);
            let is_old =
                value.is_some_and(|value| change.value.is_none() || change.former.contains(&digest(value)));
            let counts = knows_change || !(edit.is_copy || is_old);
            overruled.extend((!counts).then(|| name.clone()));
            counts
        });
        overruled
    }

    pub(super) fn has_edits(&self) -> bool {
        !self.edits.is_empty()
    }

    /// What counts on this instance, after [`settle`](Self::settle).
    pub(super) fn in_force(&self, changes: &Section) -> Lines {
        let mut lines = self.file.lines.clone();
        for (name, change) in changes.iter().filter(|(name, _)| !self.edits.contains_key(*name)) {
            match &change.value {
                Some(_) if change.needs_line && !lines.contains_key(name) => {}
                Some(value) => drop(lines.insert(name.clone(), value.clone())),
                None => drop(lines.remove(name)),
            }
        }
        lines
    }

    /// The edits as changes. Deletions come first and alone, because they find room when nothing else does.
    pub(super) fn changes_of_edits(&self, changes: &Section, now_ms: u64) -> Section {
        let all =
            || self.edits.iter().map(|(name, edit)| (name, edit.before.as_ref(), self.file.lines.get(name)));
        let deletes = all().any(|(.., value)| value.is_none());
        self.changes(all().filter(|(.., value)| value.is_none() == deletes), changes, now_ms)
    }

    /// The changes that lead from one content to another.
    pub(super) fn changes_between(
        &self,
        [before, after]: [&Lines; 2],
        changes: &Section,
        now_ms: u64,
    ) -> Section {
        self.changes(
            differing(before, after).map(|name| (name, before.get(name), after.get(name))),
            changes,
            now_ms,
        )
    }

    /// The fleet has these changes, which replace the edits of their names.
    pub(super) fn stored(&mut self, changes: &Section, are_edits: bool) {
        self.edits.retain(|name, _| !changes.contains_key(name));
        self.own.extend(changes.values().map(|change| change.version).filter(|_| are_edits));
    }

    fn changes<'a>(
        &self,
        new: impl Iterator<Item = (&'a String, Option<&'a String>, Option<&'a String>)>,
        known: &Section,
        now_ms: u64,
    ) -> Section {
        // With the time, versions also grow over a loss of etcd.
        let mut version = newest(known).max(now_ms);
        let changes = new.map(|(name, before, value)| {
            let last = known.get(name).cloned().unwrap_or_default();
            let mut former = last.former;
            former.extend(before.into_iter().chain(&last.value).map(|value| digest(value)));
            former.dedup();
            // The first one is that of the deployed file.
            while former.len() > FORMER {
                former.remove(1);
            }
            version = version.saturating_add(1);
            let needs_line = !self.file.is_writable && self.file.lines.contains_key(name);
            (name.clone(), Change { version, value: value.cloned(), former, needs_line })
        });
        changes.collect()
    }
}

pub(super) fn newest(changes: &Section) -> u64 {
    changes.values().map(|change| change.version).max().unwrap_or(0)
}

/// The names that have another value or none in one of the two.
pub(crate) fn differing<'a>(one: &'a Lines, other: &'a Lines) -> impl Iterator<Item = &'a String> {
    let changed = one.iter().filter(|(name, value)| other.get(*name) != Some(value)).map(|(name, _)| name);
    changed.chain(other.keys().filter(|name| !one.contains_key(*name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn file(password: Option<&str>, version: u64, is_writable: bool) -> Content {
        Content {
            lines: password.map(|text| ("alice".into(), text.into())).into_iter().collect(),
            version,
            is_writable,
        }
    }

    /// A change of version 10, through an instance whose file has the password `old`.
    fn changed(password: Option<&str>, is_writable: bool) -> (Merge, Section) {
        let merge = Merge::new(file(Some("old"), 0, is_writable), &Section::new());
        let changes =
            merge.changes_between([&merge.file.lines, &file(password, 0, true).lines], &Section::new(), 9);
        (merge, changes)
    }

    fn password(merge: &mut Merge, changes: &Section) -> Option<String> {
        merge.settle(changes);
        merge.in_force(changes).remove("alice")
    }

    #[test]
    fn a_deployed_file_sets_a_new_password_but_no_former_one() {
        for (deployed, expected) in [(Some("old"), Some("new")), (Some("newer"), Some("newer")), (None, None)]
        {
            let (mut merge, changes) = changed(Some("new"), true);
            merge.written(merge.in_force(&changes), 10);
            merge.read(file(deployed, 0, true));
            assert_eq!(password(&mut merge, &changes).as_deref(), expected);
        }
    }

    #[test]
    fn a_user_with_a_changed_password_is_removed_while_no_instance_runs() {
        for (version, is_writable) in [(10, true), (0, false)] {
            let (_, changes) = changed(Some("new"), is_writable);
            assert_eq!(password(&mut Merge::new(file(None, version, is_writable), &changes), &changes), None);
        }
    }

    proptest! {
        #[test]
        fn no_file_from_before_a_deletion_brings_the_user_back(
            files in prop::collection::vec((prop::option::of("old|other"), 0..10_u64, any::<[bool; 2]>()), 1..8),
        ) {
            let (mut merge, changes) = changed(None, true);
            for (text, version, [is_writable, restarts]) in files {
                let content = file(text.as_deref(), version, is_writable);
                if restarts { merge = Merge::new(content, &changes) } else { merge.read(content) }
                prop_assert_eq!(password(&mut merge, &changes), None);
                prop_assert!(!merge.has_edits());
            }
        }
    }
}
