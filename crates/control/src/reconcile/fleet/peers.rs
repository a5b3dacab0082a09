//! What the log says of the instances of a fleet: who comes and goes, and whose configuration differs.

use super::super::membership::Fleet;
use pointsman_core::fleet::{DifferingPart, View};
use std::collections::BTreeSet;

impl Fleet {
    /// Logs what has changed between the last view and this one.
    pub(super) fn log_peers(&mut self, new: &View, is_switching: bool) {
        let (old, own) = (&self.member.view().instances, self.member.name());
        for name in new.instances.keys().filter(|name| *name != own && !old.contains_key(*name)) {
            tracing::info!("instance {name} is in the fleet");
        }
        let gone = old.iter().filter(|(name, _)| !new.instances.contains_key(*name));
        for (name, _) in gone.filter(|(_, report)| !self.member.failsafe.has_promised(report)) {
            if is_switching {
                tracing::warn!("instance {name} has left or lost its lease; the switch goes on without it");
            } else {
                tracing::info!("instance {name} has left or lost its lease");
            }
        }
        self.log_differences(new);
    }

    fn log_differences(&mut self, view: &View) {
        let Some(leader) = &view.leader else { return };
        let mut found = BTreeSet::new();
        for (name, report) in &view.instances {
            found.extend(view.differences(report).into_iter().map(|part| (name.clone(), part)));
        }
        for (name, DifferingPart { virtual_cluster, part }) in found.difference(&self.figures.differences) {
            tracing::warn!(
                virtual_cluster = &**virtual_cluster,
                leader = &*leader.instance,
                "instance {name} differs from the leader in `{part}`; give all instances the same configuration"
            );
        }
        if found.is_empty() && !self.figures.differences.is_empty() {
            tracing::info!("no instance differs from the leader any more");
        }
        self.figures.differences = found;
    }
}
