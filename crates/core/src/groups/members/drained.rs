//! Members that have yet to rejoin after a consumer drain (see `session/switch_points/validation.rs`).

use super::{Members, Table};
use crate::limits::REJOIN_AFTER_DRAIN;
use std::collections::{BTreeSet, HashSet};

/// The last switch with a consumer drain.
#[derive(Debug)]
pub(super) struct Drained {
    generation: u64,
    /// Ids and groups of the members that had to rejoin at the first validation. An entry goes when its group is found to have rejoined, so a
    /// validation looks at no group that an earlier one has finished with.
    awaited: Option<BTreeSet<(String, Box<str>)>>,
}

impl Table {
    fn is_just_after_switch(&self) -> bool {
        self.switched.is_none_or(|switched| self.now < switched + REJOIN_AFTER_DRAIN)
    }

    /// Frees the list of awaited members when nobody waits for them any more.
    pub(super) fn expire_awaited(&mut self) {
        let is_over = !self.is_just_after_switch();
        if let Some(drained) = self.drained.as_mut().filter(|_| is_over) {
            drained.awaited = None;
        }
    }

    fn list_awaited(&self) -> BTreeSet<(String, Box<str>)> {
        let mut awaited = BTreeSet::new();
        for ((cluster, name), group) in self.groups.iter() {
            let left = self.left(cluster);
            let members = group.members.iter().filter(|m| m.is_stale(left) || m.has_claims());
            awaited.extend(members.map(|member| (member.id.clone(), name.clone())));
        }
        awaited
    }

    /// Whether members of a group whose ids have this prefix may still have their former partitions.
    fn group_awaits(&self, group: &str, prefix: &str) -> bool {
        let active = self.active.iter().map(|(active, _)| active);
        let (mut stale, mut joined) = (0_usize, 0_usize);
        for cluster in self.left.keys().chain(active.filter(|active| !self.left.contains_key(*active))) {
            let Some(of_group) = self.groups.peek(&(cluster.clone(), group.into())) else { continue };
            for member in of_group.members.iter().filter(|member| member.id.starts_with(prefix)) {
                if member.is_stale(self.left(cluster)) {
                    stale += 1;
                } else if member.has_claims() {
                    return true;
                } else {
                    joined += 1;
                }
            }
        }
        stale > joined
    }
}

impl Members {
    /// Records that the switch of this generation has a consumer drain.
    pub(crate) fn note_drain(&self, generation: u64) {
        let mut table = self.table();
        if table.drained.as_ref().is_none_or(|drained| drained.generation < generation) {
            table.drained = Some(Drained { generation, awaited: None });
        }
    }

    /// Whether consumers have just followed the switch of this generation after a drain, and members with this client id may still have
    /// their former partitions. Kafka begins the id of a dynamic member with its client id and a hyphen.
    pub(crate) fn awaits_rejoin(&self, generation: u64, client: &[u8]) -> bool {
        let mut table = self.table();
        let is_recent = table.is_just_after_switch();
        let Some(drained) = table.drained.take_if(|drained| is_recent && drained.generation == generation)
        else {
            return false;
        };
        let mut awaited = drained.awaited.unwrap_or_else(|| table.list_awaited());
        let (prefix, mut rejoined) =
            (format!("{}-", String::from_utf8_lossy(client)), HashSet::<Box<str>>::new());
        let from = (prefix.clone(), Box::<str>::default());
        let awaits = loop {
            let next = awaited.range(&from..).next().filter(|(id, _)| id.starts_with(&prefix)).cloned();
            let Some(entry) = next else { break false };
            if !rejoined.contains(&entry.1) && table.group_awaits(&entry.1, &prefix) {
                break true;
            }
            awaited.remove(&entry);
            rejoined.insert(entry.1);
        };
        table.drained = Some(Drained { generation, awaited: Some(awaited) });
        awaits
    }
}
