//! Groups that were running on another cluster at the last switch.

use super::Members;
use crate::limits::ARRIVAL;
use std::sync::Arc;

impl Members {
    /// Whether members may still be rejoining after a switch.
    pub(crate) fn has_just_switched(&self) -> bool {
        let table = self.table();
        !table.left.is_empty() && table.switched.is_none_or(|switched| table.now <= switched + ARRIVAL)
    }

    /// Whether a group has a member on the cluster that was active last.
    pub(crate) fn is_running(&self, group: &str) -> bool {
        let active = self.table().active.clone();
        active.is_some_and(|(cluster, _)| self.has_some(&cluster, group))
    }

    /// Whether a switch has just taken members of this group from another cluster than `serving`.
    pub(crate) fn is_arriving(&self, serving: &Arc<str>, group: &str) -> bool {
        let is_recent = self.has_just_switched();
        let table = self.table();
        let has_members = |cluster: &Arc<str>| {
            table.groups.peek(&(cluster.clone(), group.into())).is_some_and(|group| !group.members.is_empty())
        };
        is_recent && table.left.keys().filter(|cluster| *cluster != serving).any(has_members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_no_switch() {
        let members = Members::default();
        members.activated(&"a".into(), 5);
        assert!(!members.has_just_switched());
        members.activated(&"b".into(), 7);
        assert!(members.has_just_switched());
    }
}
