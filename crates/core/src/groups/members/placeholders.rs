//! Placeholders in the groups of a standby (`docs/decisions/0044-placeholders.md`). Such a group takes no commit without a member, so Pointsman
//! commits there in the placeholder's name.

use super::{Key, Members, Table};
use crate::{Now, fleet::facts::Fact, limits::PLACEHOLDER_SESSION};
use pointsman_wire::Struct;
use std::{collections::BTreeMap, sync::Arc};

/// A member without topics, in one generation of its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placeholder {
    /// Its member id.
    pub member: String,
    /// The only generation that it takes part in.
    pub generation: i32,
}

#[derive(Debug, Default)]
pub(super) struct Placeholders {
    /// Each with the time at which its coordinator drops it.
    present: BTreeMap<Key, (Placeholder, Now)>,
    is_forming: bool,
}

impl Placeholder {
    /// Makes an OffsetCommit its own.
    pub fn adopt(&self, commit: Struct) -> Struct {
        commit.with("MemberId", &*self.member).with("GenerationIdOrMemberEpoch", self.generation)
    }
}

impl Table {
    pub(super) fn note_placeholder(&mut self, key: Key, placeholder: Option<Placeholder>) {
        let (present, now) = (&mut self.placeholders.present, self.now);
        present.retain(|other, (_, until)| *other != key && now < *until);
        present.extend(placeholder.map(|placeholder| (key, (placeholder, now + PLACEHOLDER_SESSION))));
    }
}

impl Members {
    /// The classic groups that a switch would move away from this cluster.
    pub fn classic_groups(&self, cluster: &Arc<str>) -> Vec<Box<str>> {
        let table = self.table();
        let left = table.left(cluster);
        let classic = table.groups.iter().filter(|((on, _), group)| {
            on == cluster && group.members.iter().any(|of| of.heartbeat_api().is_none() && !of.is_stale(left))
        });
        classic.map(|((_, name), _)| name.clone()).collect()
    }

    /// Whether a client of this instance still has partitions from its group on this cluster.
    pub fn has_readers(&self, cluster: &Arc<str>, group: &str) -> bool {
        let table = self.table();
        let group = table.groups.peek(&(cluster.clone(), group.into()));
        group.is_some_and(|group| group.members.iter().any(|member| member.is_reading(table.now)))
    }

    /// A coordinator has accepted a request of a placeholder, or (`None`) that has left.
    pub fn set_placeholder(&self, cluster: &Arc<str>, group: &str, placeholder: Option<Placeholder>) {
        let mut table = self.table();
        if let Some(journal) = &table.journal {
            let named = placeholder.clone().map(|of| (of.member, of.generation));
            journal.note(Fact::Placeholder(cluster.clone(), group.into(), named));
        }
        table.note_placeholder((cluster.clone(), group.into()), placeholder);
    }

    /// The placeholder in a cluster's group.
    pub fn placeholder(&self, cluster: &Arc<str>, group: &str) -> Option<Placeholder> {
        let table = self.table();
        let (placeholder, until) = table.placeholders.present.get(&(cluster.clone(), group.into()))?;
        (table.now < *until).then(|| placeholder.clone())
    }

    /// Whether a planned switch has begun to form groups, and has not reached its fence. Its target may refuse commits.
    pub fn is_forming(&self) -> bool {
        self.table().placeholders.is_forming
    }

    /// Sets that.
    pub fn set_forming(&self, is_forming: bool) {
        self.table().placeholders.is_forming = is_forming;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::facts::Journal;

    #[test]
    fn other_instances_know_a_placeholder_until_it_leaves_or_its_session_ends() {
        let (leader, other, journal) = (Members::default(), Members::default(), Arc::<Journal>::default());
        let (cluster, some) = ("b".into(), Some(Placeholder { member: "m".into(), generation: 4 }));
        leader.share(journal.clone());

        for placeholder in [some.clone(), None, some] {
            leader.set_placeholder(&cluster, "billing", placeholder.clone());
            journal.take(&mut 10_000).iter().for_each(|fact| other.learn(fact, Now::ZERO));
            assert_eq!(other.placeholder(&cluster, "billing"), placeholder);
        }

        other.set_time(PLACEHOLDER_SESSION);
        assert_eq!(other.placeholder(&cluster, "billing"), None);
    }
}
