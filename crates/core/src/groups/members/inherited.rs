//! Stale members that joined through a former process.
//!
//! The state that a switch stores lists the members that it leaves behind, so a restart forgets none of them. They are removed before their
//! group returns. With one log they can still commit on the cluster that they come from. Valid members are not stored: the list would be out
//! of date at each rebalance. With one log, sessions find those that the list lacks (`session/groups/inherited.rs`).
//!
//! A member leaves the stored list when it is removed or joins again, and at the latest when its session must have timed out.
//!
//! Nothing of this happens in a fleet. Its instances share their members, and an unknown member may belong to another instance.

use super::{Key, Member, Members, Standing, Table};
use crate::{
    Now, TopicPartition,
    limits::{INHERITED_MEMBERS, LONGEST_SESSION, MEMBERS_OF_GROUP, SAVED_MEMBERS},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

/// Stale members by cluster and group, for the state store. Bounded by [`SAVED_MEMBERS`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SavedMembers(BTreeMap<Arc<str>, SavedByGroup>);

type SavedByGroup = BTreeMap<Box<str>, Vec<SavedMember>>;

/// Groups that were reset are stored without members under this name, which no cluster has, so that every release reads the state.
const RESET: &str = "";

/// A stale member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedMember {
    pub(crate) id: String,
    /// The generation in which it joined.
    pub(crate) since: u64,
    /// The API of its heartbeats; `None`: its group is a classic one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) api: Option<i16>,
    /// Whether it has partitions.
    pub(crate) owns: bool,
}

/// The active cluster of a state, and the generation that took a cluster in last.
type Home = Option<(Arc<str>, u64)>;

/// What a process notes while it may meet members of a former one.
#[derive(Debug, Default)]
pub(super) struct Inheritance {
    /// When that time ends; zero: there was no former process.
    until: Now,
    /// The first generation for which [`Members::predates`] holds; `None`: there was no former process.
    doubted_from: Option<u64>,
    /// Until when the active cluster may list members of an earlier term that no state has.
    doubted_until: Now,
    /// The cluster on which a former process has served groups last, and until when its members may appear.
    former: Option<(Arc<str>, Now)>,
    /// This process has served groups on another cluster.
    has_moved: bool,
    /// The stale members may have changed since the state was stored.
    has_news: bool,
    /// The groups that have members in the stored state, and the `home` of that state.
    stored: (HashSet<Box<str>>, Home),
    /// When all clusters have forgotten the stale members.
    expiry: Now,
    /// The groups whose coordinators have listed their members.
    described: HashSet<Key>,
    /// The groups that were reset, and until when their removed members may appear. Bounded by [`SAVED_MEMBERS`].
    resets: BTreeMap<Box<str>, Now>,
    /// The partitions in which a reader has waited at the end of a siding. Bounded by [`SAVED_MEMBERS`].
    sidings: BTreeSet<TopicPartition>,
    /// How many of them there were when each group was checked. Bounded by [`SAVED_MEMBERS`].
    checked: BTreeMap<Box<str>, usize>,
}

impl Inheritance {
    /// A member of this group has joined or left.
    pub(super) fn note_change(&mut self, group: &str) {
        self.has_news |= self.stored.0.contains(group);
    }

    /// Sessions serve groups on this cluster.
    pub(super) fn note_active(&mut self, cluster: &Arc<str>) {
        self.has_moved |= self.former.as_ref().is_some_and(|(former, _)| former != cluster);
    }
}

impl SavedMembers {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Members {
    /// The table of a process that starts at `now` from a stored state.
    pub fn restore(saved: &SavedMembers, now: Now) -> Self {
        let members = Self::restore_listed(saved, now);
        members.table().inheritance.until = now + INHERITED_MEMBERS;
        members
    }

    /// The same without one log. The cluster decides about members that the state lacks.
    pub fn restore_listed(saved: &SavedMembers, now: Now) -> Self {
        let members = Self::default();
        let mut table = members.table();
        table.now = now;
        table.groups.at(now);
        for (cluster, groups) in &saved.0 {
            if &**cluster == RESET {
                table.inheritance.resets =
                    groups.keys().map(|group| (group.clone(), now + INHERITED_MEMBERS)).collect();
                continue;
            }
            table.inheritance.stored.0.extend(groups.keys().cloned());
            for (group, stale) in groups {
                stale.iter().for_each(|member| table.inherit(cluster, group, member));
            }
        }
        saved.0.get(RESET).into_iter().flat_map(BTreeMap::keys).for_each(|group| table.reset_stale(group));
        drop(table);
        members
    }

    /// A former process has seen the term that began in this generation. `returned`: how long ago that has made a cluster active again.
    pub fn note_former_term(&self, since: u64, returned: Option<Duration>) {
        let lists_stale = returned.is_some_and(|age| age < LONGEST_SESSION);
        self.table().inheritance.doubted_from = Some(since + u64::from(!lists_stale));
    }

    /// Whether an unknown member may have joined before the term that began in this generation, on a cluster that still lists its former self.
    pub(crate) fn predates(&self, since: u64) -> bool {
        self.table().inheritance.doubted_from.is_some_and(|first| first <= since)
    }

    /// A former process has served groups on this cluster last.
    pub fn note_former_cluster(&self, cluster: &str) {
        let Table { inheritance, now, .. } = &mut *self.table();
        inheritance.former = Some((cluster.into(), *now + INHERITED_MEMBERS));
    }

    /// Whether an unknown member has missed a switch, because this process has left the cluster of the former one.
    pub(crate) fn has_left_former_cluster(&self) -> bool {
        let Table { inheritance, now, journal, .. } = &*self.table();
        let is_recent = inheritance.former.as_ref().is_some_and(|(_, until)| now < until);
        inheritance.has_moved && is_recent && journal.is_none()
    }

    /// The members that are stale in a state. `home`: its active cluster, and the generation that took a cluster in last; `None`: nobody
    /// can be stale. The state may be that of a switch that sessions do not know yet.
    pub fn saved(&self, home: Option<(&Arc<str>, u64)>) -> SavedMembers {
        let mut table = self.table();
        table.inheritance.has_news = false;
        table.inheritance.stored.0.clear();
        let mut saved = SavedMembers::default();
        let now = table.now;
        table.inheritance.resets.retain(|_, until| now < *until);
        let Some((home, taken_in)) = home.filter(|_| table.journal.is_none()) else { return saved };
        for group in table.inheritance.resets.keys() {
            saved.0.entry(RESET.into()).or_default().insert(group.clone(), Vec::new());
        }
        let state = Some((home.clone(), taken_in));
        if table.inheritance.stored.1 != state {
            table.inheritance.stored.1 = state;
            table.keep_stale();
        } else if table.now >= table.inheritance.expiry {
            return saved;
        }
        let left = table.left(home).max(taken_in);
        let mut room = SAVED_MEMBERS;
        for ((cluster, name), group) in table.groups.iter() {
            let at_home = table.groups.peek(&(home.clone(), name.clone()));
            // A member that joins by heartbeats has the same id on all clusters.
            let is_valid = |member: &Member| {
                at_home.is_some_and(|of| of.members.iter().any(|m| m.id == member.id && !m.is_stale(left)))
            };
            let stale = group
                .members
                .iter()
                .filter(|member| if cluster == home { member.is_stale(left) } else { !is_valid(member) });
            let stale: Vec<SavedMember> = stale.take(room).map(Member::saved).collect();
            room -= stale.len();
            if !stale.is_empty() {
                saved.0.entry(cluster.clone()).or_default().insert(name.clone(), stale);
            }
            if room == 0 {
                break;
            }
        }
        let with_members = saved.0.values().flatten().filter(|(_, stale)| !stale.is_empty());
        table.inheritance.stored.0.extend(with_members.map(|(group, _)| group.clone()));
        saved
    }

    /// Whether [`saved`](Self::saved) or [`saved_placeholders`](Self::saved_placeholders) may differ from its last result.
    pub fn has_news(&self) -> bool {
        let Table { inheritance, placeholders, now, .. } = &*self.table();
        inheritance.has_news
            || placeholders.has_news
            || (*now >= inheritance.expiry && !inheritance.stored.0.is_empty())
            || inheritance.resets.values().any(|until| now >= until)
    }

    /// A cluster is left out. The sessions of its stale members begin anew when it returns, so they stay stored.
    pub fn note_outage(&self) {
        let mut table = self.table();
        if table.now < table.inheritance.expiry {
            table.keep_stale();
        }
    }

    /// Without one log: a former process made a cluster active again, `age` ago.
    pub fn note_failback(&self, age: Duration, now: Now) {
        self.table().inheritance.doubted_until = now + LONGEST_SESSION.saturating_sub(age);
    }

    /// Whether a member that the active cluster lists may have positions of another cluster, without this table knowing it.
    pub(crate) fn may_list_stale(&self, now: Now) -> bool {
        now < self.table().inheritance.doubted_until
    }

    /// Whether an unknown member may have joined through a former process.
    pub(crate) fn may_inherit(&self) -> bool {
        let table = self.table();
        table.now < table.inheritance.until && table.journal.is_none()
    }

    /// A reader waits at the end of a siding. A former process may have taken its last commit, and ended before it could make it join again.
    pub(crate) fn note_end_of_siding(&self, topic: &Arc<str>, partition: i32) {
        let Table { inheritance, now, .. } = &mut *self.table();
        if *now < inheritance.until && inheritance.sidings.len() < SAVED_MEMBERS {
            inheritance.sidings.insert((topic.clone(), partition));
        }
    }

    /// Makes a group join again if it `reads` such a partition at a position that this process does not know.
    pub(crate) fn recall_from_former_sidings(
        &self,
        cluster: &Arc<str>,
        group: &str,
        reads: impl Fn(&str, i32) -> bool,
    ) {
        let key = (cluster.clone(), group.into());
        if self.table().groups.peek(&key).is_none_or(|group| group.members.is_empty()) {
            return;
        }
        let sidings = {
            let Inheritance { sidings, checked, .. } = &mut self.table().inheritance;
            if checked.get(group).copied().unwrap_or(0) == sidings.len() || checked.len() >= SAVED_MEMBERS {
                return;
            }
            checked.insert(group.into(), sidings.len());
            sidings.clone()
        };
        if sidings.iter().any(|(topic, index)| {
            reads(topic, *index) && self.reported(cluster, group, topic, *index).is_none()
        }) && let Some(group) = self.table().groups.get(&key)
        {
            group.members.iter_mut().for_each(Member::recall);
        }
    }

    /// Whether a reset may have removed an unknown member of this group.
    pub(crate) fn may_be_removed(&self, group: &str) -> bool {
        self.table().inheritance.resets.contains_key(group)
    }

    /// Adds a stale member to a cluster's group, unless the group has that id.
    pub(crate) fn inherit(&self, cluster: &Arc<str>, group: &str, member: &SavedMember) {
        let mut table = self.table();
        table.inherit(cluster, group, member);
        table.inheritance.has_news = true;
    }

    /// Whether a switch has moved a group, and its coordinator on the `serving` cluster has yet to list its members.
    pub(crate) fn needs_description(&self, serving: &Arc<str>, group: &str) -> bool {
        let table = self.table();
        let has_stale = |cluster: &Arc<str>| {
            let of_group = table.groups.peek(&(cluster.clone(), group.into()));
            of_group.is_some_and(|of| of.members.iter().any(|member| member.is_stale(table.left(cluster))))
        };
        let described = &table.inheritance.described;
        described.len() < SAVED_MEMBERS
            && !described.contains(&(serving.clone(), group.into()))
            && table.left.keys().any(has_stale)
    }

    /// Records that it has listed them.
    pub(crate) fn note_description(&self, serving: &Arc<str>, group: &str) {
        self.table().inheritance.described.insert((serving.clone(), group.into()));
    }
}

impl Table {
    /// A reset is about to remove the members of a group.
    pub(super) fn note_reset(&mut self, group: &str) {
        if self.inheritance.resets.len() < SAVED_MEMBERS {
            self.inheritance.resets.insert(group.into(), self.now + INHERITED_MEMBERS);
            self.inheritance.has_news = true;
        }
    }

    fn keep_stale(&mut self) {
        self.inheritance.expiry = self.now + INHERITED_MEMBERS;
    }

    fn inherit(&mut self, cluster: &Arc<str>, group: &str, saved: &SavedMember) {
        self.keep_stale();
        // Members are looked for on the clusters that were left.
        self.left.entry(cluster.clone()).or_default();
        let key: Key = (cluster.clone(), group.into());
        let mut of_group = self.take(&key);
        let members = &mut of_group.members;
        if members.len() < MEMBERS_OF_GROUP && members.iter().all(|member| member.id != saved.id) {
            let standing = Standing::joined_by(saved.api);
            members.push(Member::of_former_process(&saved.id, saved.since, standing, saved.owns, self.now));
        }
        self.keep(key, of_group);
    }
}

impl Member {
    fn saved(&self) -> SavedMember {
        SavedMember { id: self.id.clone(), since: self.since, api: self.heartbeat_api(), owns: self.owns() }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Join, *};
    use pointsman_wire::ApiKey;

    #[test]
    fn a_member_has_joined_last_on_the_cluster_that_a_new_process_leaves() {
        let (former, a, b) = (Members::default(), Arc::<str>::from("a"), Arc::<str>::from("b"));
        let beats = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(true) };
        former.joined(&a, "g", "one", 1, beats);
        let members = Members::restore(&former.saved(Some((&b, 0))), Now::ZERO);
        members.activated(&b, 3);
        members.joined(&b, "g", "one", 3, beats);

        members.activated(&a, 5);

        assert_eq!(members.joined_on(&a, "g", "one"), Some((b, 3)));
    }

    #[test]
    fn only_stale_members_are_stored() {
        let (members, a, b) = (Members::default(), Arc::<str>::from("a"), Arc::<str>::from("b"));
        let beats = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(true) };
        members.joined(&a, "classic", "one", 1, Join::WithId);
        members.joined(&a, "new", "two", 1, beats);
        assert!(members.saved(Some((&a, 0))).is_empty());
        assert!(!members.saved(Some((&a, 2))).is_empty(), "a cluster is taken in");

        members.joined(&b, "new", "two", 3, beats);

        let saved = members.saved(Some((&b, 0)));
        let text = serde_json::to_string(&saved).expect("it is JSON");
        assert_eq!(text, r#"{"a":{"classic":[{"id":"one","since":1,"owns":true}]}}"#);
        let restored = Members::restore(&serde_json::from_str(&text).expect("as written"), Now::ZERO);
        assert_eq!(restored.saved(Some((&a, 0))), saved, "it stays stale when its cluster is active again");
    }

    #[test]
    fn the_state_is_stored_again_without_a_member_that_has_left_rejoined_or_timed_out() {
        let (a, b) = (Arc::<str>::from("a"), Arc::<str>::from("b"));
        let beats = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(false) };
        for end in ["left", "removed", "rejoined", "timed out"] {
            let members = Arc::new(Members::default());
            members.activated(&a, 1);
            members.joined(&a, "g", "one", 1, beats);
            members.activated(&b, 2);
            assert!(!members.saved(Some((&b, 0))).is_empty() && !members.has_news());

            match end {
                "left" => members.left(&a, "g", "one"),
                "removed" => members.take_stale(&a, "g").remove(0).forget(),
                "rejoined" => members.joined(&b, "g", "one", 2, beats),
                _ => members.set_time(INHERITED_MEMBERS),
            }

            assert!(members.has_news(), "{end}");
            assert!(members.saved(Some((&b, 0))).is_empty() && !members.has_news(), "{end}");
        }
    }

    #[test]
    fn members_stay_stored_while_a_cluster_is_left_out() {
        let (members, home) = (Members::default(), Arc::<str>::from("b"));
        members.joined(&"a".into(), "g", "one", 1, Join::WithId);
        let stored = members.saved(Some((&home, 0)));

        for half in 1..5 {
            members.set_time(INHERITED_MEMBERS * half / 2);
            members.note_outage();
        }

        assert_eq!((members.has_news(), members.saved(Some((&home, 0)))), (false, stored));
    }

    #[test]
    fn members_are_inherited_for_a_limited_time_and_not_in_a_fleet() {
        let restored = || Members::restore(&SavedMembers::default(), Now::ZERO);
        let (late, shared) = (restored(), restored());
        late.set_time(INHERITED_MEMBERS);
        shared.share(Arc::default());
        let inherit = [restored(), Members::default(), late, shared].map(|members| members.may_inherit());
        assert_eq!(inherit, [true, false, false, false]);
    }
}
