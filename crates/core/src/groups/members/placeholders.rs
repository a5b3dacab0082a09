//! Placeholders in the groups of a standby (`docs/decisions/0044-placeholders.md`). Such a group takes no commit without a member, so Pointsman
//! commits there in the placeholder's name.

use super::{Key, Members, Table};
use crate::{
    Now,
    failover::{Placeholder, SavedPlaceholders},
    fleet::facts::Fact,
    limits::{PLACEHOLDER_SESSION, PLACEHOLDERS},
};
use pointsman_wire::Struct;
use std::{collections::BTreeMap, sync::Arc};

#[derive(Debug, Default)]
pub(super) struct Placeholders {
    present: BTreeMap<Key, Present>,
    is_forming: bool,
    /// One has come or left since the state was stored.
    pub(super) has_news: bool,
}

#[derive(Debug)]
struct Present {
    placeholder: Placeholder,
    /// When its coordinator drops it.
    until: Now,
    /// Whether this process sends its heartbeats.
    is_own: bool,
}

impl Placeholder {
    /// Makes an OffsetCommit its own.
    pub fn adopt(&self, commit: Struct) -> Struct {
        commit.with("MemberId", &*self.member).with("GenerationIdOrMemberEpoch", self.generation)
    }
}

impl Table {
    pub(super) fn note_placeholder(&mut self, key: Key, placeholder: Option<Placeholder>, is_own: bool) {
        let (present, now) = (&mut self.placeholders.present, self.now);
        let (before, was_own) = present.remove(&key).map(|of| (of.placeholder, of.is_own)).unzip();
        // A former leader may still renew it.
        let is_own = is_own || (was_own == Some(true) && before == placeholder);
        self.placeholders.has_news |= self.journal.is_none() && before != placeholder;
        present.retain(|_, of| now < of.until);
        let until = now + PLACEHOLDER_SESSION;
        present.extend(placeholder.map(|placeholder| (key, Present { placeholder, until, is_own })));
    }
}

impl Members {
    /// At most so many of the classic groups that a switch would move away from this cluster.
    pub fn classic_groups(&self, cluster: &Arc<str>, most: usize) -> Vec<Box<str>> {
        let table = self.table();
        let left = table.left(cluster);
        let classic = table.groups.iter().filter(|((on, _), group)| {
            on == cluster && group.members.iter().any(|of| of.heartbeat_api().is_none() && !of.is_stale(left))
        });
        classic.take(most).map(|((_, name), _)| name.clone()).collect()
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
        table.note_placeholder((cluster.clone(), group.into()), placeholder, true);
    }

    /// A cluster with placeholders of another process.
    pub fn with_inherited_placeholders(&self) -> Option<Arc<str>> {
        let table = self.table();
        let mut present = table.placeholders.present.iter();
        present.find(|(_, of)| !of.is_own && table.now < of.until).map(|((cluster, _), _)| cluster.clone())
    }

    /// Makes those of a cluster this process's own. Returns each with its group.
    pub fn take_over_placeholders(&self, cluster: &Arc<str>) -> BTreeMap<Box<str>, Placeholder> {
        let mut taken = BTreeMap::new();
        let Table { placeholders, now, .. } = &mut *self.table();
        for ((on, group), of) in &mut placeholders.present {
            if on == cluster && !std::mem::replace(&mut of.is_own, true) && *now < of.until {
                taken.insert(group.clone(), of.placeholder.clone());
            }
        }
        taken
    }

    /// Those that the next process must take over. A fleet shares them as facts instead.
    pub fn saved_placeholders(&self) -> SavedPlaceholders {
        let Table { placeholders, now, journal, .. } = &mut *self.table();
        placeholders.has_news = false;
        let present = placeholders.present.iter().filter(|(_, of)| journal.is_none() && *now < of.until);
        present.map(|(key, of)| (key.clone(), of.placeholder.clone())).collect()
    }

    /// Notes those of a former process.
    pub fn restore_placeholders(&self, saved: &SavedPlaceholders) {
        for (key, placeholder) in saved.iter().take(PLACEHOLDERS).cloned() {
            self.table().note_placeholder(key, Some(placeholder), false);
        }
    }

    /// The placeholder in a cluster's group.
    pub fn placeholder(&self, cluster: &Arc<str>, group: &str) -> Option<Placeholder> {
        let table = self.table();
        let Present { placeholder, until, .. } =
            table.placeholders.present.get(&(cluster.clone(), group.into()))?;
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
