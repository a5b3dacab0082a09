//! Group members that a switch left behind.
//!
//! A consumer that is moved to another cluster never leaves its group on the old one; that cluster keeps the member until its session
//! times out (45 s by default), and starts the timeout anew after an outage. A consumer that returns would have to wait for its own stale
//! entry at each rebalance. So Pointsman remembers who joined where, and removes stale members from their group before the first join after
//! a failback. A broker may refuse that, most of all after an outage, when coordinators move. Then the next join tries again. Static members
//! replace themselves.
//!
//! The same table says whether a member belongs to another cluster than the one it asks, and how far it is with joining this one. `life.rs` has
//! its states, and `session/groups/rejoin.rs` acts on them. With `positions: one_log` it also has the positions that members of a group received.

mod arrivals;
mod drained;
pub mod inherited;
mod interruptions;
mod life;
mod owners;
mod placeholders;
mod presence;
mod restart;
mod revocation;
mod sharing;
#[cfg(test)]
mod tests;

use super::reported::{Positions, Reported};
pub use crate::failover::Placeholder;
use crate::{
    Now,
    fleet::{facts::Journal, lockstep::Outlet},
    groups::reset::{Holds, Seeks},
    limits,
    log::Position,
    support::table::{self, Kind, Usage},
};
use life::Member;
pub(crate) use life::{Join, Standing, Step};
pub(crate) use owners::Round;
use pointsman_wire::ApiKey;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Who joined which group on which cluster, through this process.
#[derive(Debug, Default)]
pub struct Members {
    table: Mutex<Table>,
    /// The groups whose members an offset reset has removed.
    pub resets: Arc<Holds>,
    /// The resets of consumers without a group. Only the home chain has any.
    pub seeks: Arc<Seeks>,
}

#[derive(Debug)]
struct Table {
    /// Ordered by last activity, the most recent last.
    groups: table::Table<Key, Group>,
    /// The cluster that was active last, and the generation of the switch that made it so.
    active: Option<(Arc<str>, u64)>,
    /// By cluster: generation of the last switch from it to another one.
    left: HashMap<Arc<str>, u64>,
    inheritance: inherited::Inheritance,
    restart: Option<restart::Restart>,
    now: Now,
    /// The first time that was told after the last switch.
    switched: Option<Now>,
    /// Number of interrupted rebalances so far.
    interruptions: u64,
    drained: Option<drained::Drained>,
    placeholders: placeholders::Placeholders,
    /// Only in a fleet.
    journal: Option<Arc<Journal>>,
    leaves: sharing::Leaves,
    /// Only with peers.
    outlet: Option<Outlet>,
}

impl Default for Table {
    fn default() -> Self {
        Self::new(Usage::of(Kind::GroupMembers))
    }
}

impl Table {
    fn new(usage: Arc<Usage>) -> Self {
        Self {
            groups: table::Table::new(usage),
            active: None,
            left: HashMap::new(),
            inheritance: inherited::Inheritance::default(),
            restart: None,
            now: Now::ZERO,
            switched: None,
            interruptions: 0,
            drained: None,
            placeholders: placeholders::Placeholders::default(),
            journal: None,
            leaves: sharing::Leaves::default(),
            outlet: None,
        }
    }

    /// A group, as it is from now on.
    fn keep(&mut self, key: Key, group: Group) {
        let is_needed = group.interruption.is_some() || !group.owners.is_empty();
        if group.members.is_empty() && group.reported.is_empty() && !is_needed {
            self.groups.remove(&key);
            return;
        }
        let ids: usize = group.members.iter().map(|m| size_of::<Member>() + m.id.len()).sum();
        let bytes = key.1.len() + ids + group.reported.holds() + group.owners.holds();
        self.groups.insert(key, group, bytes);
    }

    fn take(&mut self, key: &Key) -> Group {
        self.groups.remove(key).unwrap_or_default()
    }

    /// A member of a cluster's group. It lives as long as it asks, and one that joined long ago may well be the last to go.
    fn find(&mut self, cluster: &Arc<str>, group: &str, id: &str) -> Option<&mut Member> {
        let Group { members, .. } = self.groups.get(&(cluster.clone(), group.into()))?;
        let at = members.iter().position(|m| m.id == id)?;
        members[at..].rotate_left(1);
        members.last_mut()
    }

    /// A reset removes only the members that the active cluster lists. This ends the commits of those that a switch has left behind.
    fn reset_stale(&mut self, group: &str) {
        for (cluster, left) in self.left.clone() {
            let members =
                self.groups.get(&(cluster, group.into())).into_iter().flat_map(|of| &mut of.members);
            members.filter(|member| member.is_stale(left)).for_each(Member::reset);
        }
    }

    fn is_active(&self, cluster: &Arc<str>) -> bool {
        self.active.as_ref().is_none_or(|(active, _)| active == cluster)
    }

    /// The generation in which a cluster was left last. Who joined there before has to join again.
    fn left(&self, cluster: &Arc<str>) -> u64 {
        self.left.get(cluster).copied().unwrap_or(0)
    }
}

/// A group on one cluster.
#[derive(Debug, Default)]
struct Group {
    interruption: Option<interruptions::Interruption>,
    owners: owners::Owners,
    members: Vec<Member>,
    reported: Positions,
}

/// Cluster and group.
type Key = (Arc<str>, Box<str>);

/// The key of what outlasts switches: a group's interruption and its owners.
fn without_cluster(group: &str) -> Key {
    ("".into(), group.into())
}

/// Where a member is, seen from the cluster that serves its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// It joined there.
    Here(Standing),
    /// It joined on another cluster, or on this one before traffic left it.
    Elsewhere,
    /// It did not join through this process, or was forgotten.
    Unknown,
}

impl Members {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How full the table is.
    pub fn usage(&self) -> Arc<Usage> {
        self.table().groups.usage().clone()
    }

    /// Says what time it is: groups that were silent for long are forgotten by it.
    pub fn set_time(&self, now: Now) {
        let mut table = self.table();
        table.switched.get_or_insert(now);
        table.now = now.max(table.now);
        table.groups.at(now);
        table.expire_awaited();
    }

    /// When the last switch was first noticed, at the latest `now`.
    pub(crate) fn switched_at(&self, now: Now) -> Now {
        *self.table().switched.get_or_insert(now)
    }

    /// A cluster became active. One that comes back without another in between was not left.
    pub(crate) fn activated(&self, cluster: &Arc<str>, since: u64) {
        let mut table = self.table();
        // A connection that still has to adopt the newest snapshot says nothing new.
        if table.active.as_ref().is_some_and(|(active, newest)| active == cluster || *newest > since) {
            return;
        }
        table.inheritance.note_active(cluster);
        if let Some((before, _)) = table.active.replace((cluster.clone(), since)) {
            table.left.insert(before, since);
            table.switched = None;
        } else if let Some(restart) = table.restart.as_mut().filter(|restart| restart.cluster != *cluster) {
            restart.switch = since;
        }
    }

    /// A member joined (or joined again), or was given its id for that.
    pub(crate) fn joined(&self, cluster: &Arc<str>, group: &str, id: &str, since: u64, join: Join) {
        let mut table = self.table();
        let key = (cluster.clone(), group.into());
        let mut of_group = table.take(&key);
        let members = &mut of_group.members;
        let before = members.iter().position(|m| m.id == id).map(|at| members.remove(at));
        // The present generation falls when a cluster that was taken in is left out again. Its positions would then look like a successor's.
        let known = before.as_ref().filter(|_| matches!(join, Join::Heartbeat { .. }));
        let since = known.map_or(since, |known| known.since.max(since));
        let member = Member::join(before.as_ref(), id, since, join, table.now);
        table.announce(&key, &member, before.as_ref().is_some_and(Member::is_recalled));
        if before.is_none_or(|old| old.since != since || old.has_claims() != member.has_claims()) {
            table.share_join(&key, &member);
            table.inheritance.note_change(group);
            if member.heartbeat_api().is_some() {
                table.give_up_elsewhere(cluster, group, &member);
            }
        }

        if members.len() >= limits::MEMBERS_OF_GROUP {
            // Who was silent for longest has most likely been gone for long.
            members.remove(0);
            table.groups.usage().evicted.add(1);
        }
        members.push(member);
        table.keep(key, of_group);
    }

    /// A member has its assignment.
    pub(crate) fn assigned(&self, cluster: &Arc<str>, group: &str, id: &str) {
        let mut table = self.table();
        let of_group = table.groups.get(&(cluster.clone(), group.into()));
        if let Some(member) = of_group.and_then(|of| of.members.iter_mut().find(|m| m.id == id)) {
            member.assign();
        }
    }

    /// Whether a member is known to have joined on a cluster, through this process or its fleet.
    pub fn has_joined(&self, cluster: &Arc<str>, group: &str, id: &str) -> bool {
        self.table().find(cluster, group, id).is_some()
    }

    /// The same, unless it has joined on the cluster that serves its group since.
    pub fn has_stayed(&self, cluster: &Arc<str>, serving: &Arc<str>, group: &str, id: &str) -> bool {
        let since = |cluster| self.table().find(cluster, group, id).map(|member| member.since);
        since(cluster).is_some_and(|there| since(serving).is_none_or(|here| here <= there))
    }

    /// Where a member of a group is, seen from the cluster that serves the group.
    pub(crate) fn place(&self, cluster: &Arc<str>, group: &str, id: &str) -> Place {
        let mut table = self.table();
        let left = table.left(cluster);
        if let Some(member) = table.find(cluster, group, id) {
            return if member.is_stale(left) { Place::Elsewhere } else { Place::Here(member.standing()) };
        }
        let others: Vec<Arc<str>> = table.left.keys().cloned().collect();
        let is_elsewhere = others.iter().any(|other| table.find(other, group, id).is_some());
        if is_elsewhere { Place::Elsewhere } else { Place::Unknown }
    }

    /// The cluster that a member joined on last, and the generation in which it did. One that joins by heartbeats has the same id on all
    /// clusters, so `serving` may still list it from an earlier term.
    pub(crate) fn joined_on(&self, serving: &Arc<str>, group: &str, id: &str) -> Option<(Arc<str>, u64)> {
        let mut table = self.table();
        let left = table.left(serving);
        let here = table.find(serving, group, id);
        // A new process knows of no switch that has left `serving`, and has its members of that time as recalled ones.
        let is_current = here.as_ref().is_some_and(|member| !member.is_stale(left));
        let here = here.map(|member| (serving.clone(), member.since));
        if is_current {
            return here;
        }
        let others: Vec<Arc<str>> = table.left.keys().filter(|other| *other != serving).cloned().collect();
        let elsewhere = others.into_iter().filter_map(|cluster| {
            table.find(&cluster, group, id).map(|member| member.since).map(|since| (cluster, since))
        });
        elsewhere.chain(here).max_by_key(|(_, since)| *since)
    }

    /// Whether a member joined before this generation or has the empty assignment, on whichever cluster it joined. `serving`: where it is
    /// looked for first.
    pub(crate) fn has_former_positions(&self, serving: &Arc<str>, group: &str, id: &str, since: u64) -> bool {
        let Some((cluster, joined)) = self.joined_on(serving, group, id) else { return false };
        joined < since
            || self
                .table()
                .find(&cluster, group, id)
                .is_some_and(|m| m.standing() == Standing::Unassigned || m.is_reset())
    }

    /// Whether a member that joined on this cluster has positions from before a reset.
    pub(crate) fn is_reset(&self, cluster: &Arc<str>, group: &str, id: &str) -> bool {
        self.table().find(cluster, group, id).is_some_and(|member| member.is_reset())
    }

    /// Whether a member had the empty assignment when its cluster was left.
    pub(crate) fn was_unassigned(&self, group: &str, id: &str) -> bool {
        let mut table = self.table();
        let left: Vec<Arc<str>> = table.left.keys().cloned().collect();
        left.iter().any(|cluster| {
            table.find(cluster, group, id).is_some_and(|m| m.standing() == Standing::Unassigned)
        })
    }

    /// Whether a cluster's group has a member that need not join again.
    pub(crate) fn has_some(&self, cluster: &Arc<str>, group: &str) -> bool {
        let mut table = self.table();
        let left = table.left(cluster);
        let group = table.groups.get(&(cluster.clone(), group.into()));
        group.is_some_and(|group| group.members.iter().any(|member| !member.is_stale(left)))
    }

    /// Whether a standby lists members of a group that [`Self::take_stale`] would return.
    pub(crate) fn has_stale(&self, standby: &Arc<str>, group: &str) -> bool {
        let table = self.table();
        let Some(left) = table.left.get(standby).filter(|_| !table.is_active(standby)) else { return false };
        let group = table.groups.peek(&(standby.clone(), group.into()));
        group.is_some_and(|of| {
            of.members.iter().any(|member| member.is_stale(*left) && member.is_removable(false))
        })
    }

    /// All who joined on a cluster before this generation have to join again.
    pub(crate) fn recall_all(&self, cluster: &Arc<str>, since: u64) {
        let mut table = self.table();
        let left = table.left.entry(cluster.clone()).or_default();
        *left = since.max(*left);
    }

    /// Ends a recall above the `present` generation. That falls when a cluster that was taken in is left out again, and nobody could join any more.
    pub fn limit_recall(&self, cluster: &str, present: u64) {
        if let Some(left) = self.table().left.get_mut(cluster) {
            *left = present.min(*left);
        }
    }

    /// Generation of the last switch from one cluster to another; 0: there was none.
    pub(crate) fn last_switch(&self) -> u64 {
        let table = self.table();
        let unseen = table.restart.as_ref().filter(|_| table.journal.is_none()).map(|restart| restart.switch);
        table.left.values().copied().chain(unseen).max().unwrap_or(0)
    }

    /// A member that joined before this generation has to join its group again. Returns whether it has to, for this or another reason.
    pub(crate) fn recall_older(&self, cluster: &Arc<str>, group: &str, id: &str, since: u64) -> bool {
        if since > 0 {
            self.adopt_unknown(cluster, group, id);
        }
        self.table().find(cluster, group, id).is_some_and(|member| {
            if member.since < since {
                member.recall();
            }
            member.is_recalled()
        })
    }

    /// A member has to join its group again.
    pub(crate) fn recall(&self, cluster: &Arc<str>, group: &str, id: &str) {
        if let Some(member) = self.table().find(cluster, group, id) {
            member.recall();
        }
    }

    /// If sidings of a group are finished, all its members have to join again: which of them is there is not known. It is asked for once.
    pub(crate) fn recall_from_sidings(
        &self,
        cluster: &Arc<str>,
        group: &str,
        is_finished: impl Fn(&str, i32, Position) -> bool,
    ) {
        if let Some(group) = self.table().groups.get(&(cluster.clone(), group.into()))
            && group.reported.take_finished(is_finished)
        {
            group.members.iter_mut().for_each(Member::recall);
        }
    }

    /// The position that a member of a cluster's group received for a partition.
    pub(crate) fn reported(
        &self,
        cluster: &Arc<str>,
        group: &str,
        topic: &str,
        partition: i32,
    ) -> Option<Reported> {
        self.table().groups.get(&(cluster.clone(), group.into()))?.reported.get(topic, partition)
    }

    /// Records that a member of a cluster's group received a position, or has committed since.
    pub(crate) fn set_reported(
        &self,
        cluster: &Arc<str>,
        group: &str,
        topic: &Arc<str>,
        partition: i32,
        reported: Reported,
    ) {
        let mut table = self.table();
        let key = (cluster.clone(), group.into());
        table.share_reported(&key, topic, partition, &reported);
        if let Some(of_group) = table.groups.get(&key)
            && of_group.reported.get(topic, partition).is_some()
        {
            // It takes no more room than before, so nothing has to be counted for each partition of a commit.
            return of_group.reported.set(topic, partition, reported);
        }
        let mut of_group = table.take(&key);
        of_group.reported.set(topic, partition, reported);
        table.keep(key, of_group);
    }

    /// The offset of a group at a partition was deleted, or (`None`) the group: should it come again, it is new.
    pub(crate) fn forget_reported(&self, group: &str, partition: Option<(&str, i32)>) {
        self.table().disown_all(group);
        self.forget_positions(group, partition);
    }

    /// Forgets the positions that members of a group received on any cluster, of one partition or (`None`) of all.
    pub(crate) fn forget_positions(&self, group: &str, partition: Option<(&str, i32)>) {
        let mut table = self.table();
        let left = table.left.keys().cloned();
        let clusters: Vec<Arc<str>> =
            left.chain(table.active.iter().map(|(active, _)| active.clone())).collect();
        for cluster in clusters {
            let key = (cluster, group.into());
            let mut of_group = table.take(&key);
            match partition {
                Some((topic, partition)) => of_group.reported.remove(topic, partition),
                None => of_group.reported = Positions::default(),
            }
            table.keep(key, of_group);
        }
    }

    /// A member left its group.
    pub(crate) fn left(&self, cluster: &Arc<str>, group: &str, id: &str) {
        let mut table = self.table();
        table.remove_owner(group, id);
        let key = (cluster.clone(), group.into());
        let mut group = table.take(&key);
        group.members.retain(|m| m.id != id);
        table.share_leave(&key, id);
        table.inheritance.note_change(&key.1);
        table.keep(key, group);
    }

    /// The members that joined before the cluster was left for another one; they are in the table no more. Those that join by heartbeats are
    /// among them if the cluster is not active, and they have nothing to commit there.
    pub(crate) fn take_stale(self: &Arc<Self>, cluster: &Arc<str>, group: &str) -> Vec<StaleMember> {
        let mut table = self.table();
        let left = table.left(cluster);
        let is_active = table.is_active(cluster);
        let key = (cluster.clone(), group.into());
        let Group { members, reported, .. } = table.take(&key);
        let (stale, members): (Vec<Member>, _) =
            members.into_iter().partition(|member| member.is_stale(left) && member.is_removable(is_active));
        table.keep(key.clone(), Group { members, reported, ..Group::default() });
        // A cluster that is not active loses its members because somebody else commits for their group.
        for member in stale.iter().filter(|member| !is_active || member.must_give_up()) {
            table.disown(group, &member.id);
        }
        let stale_member =
            |member| StaleMember { members: self.clone(), key: key.clone(), member: Some(member) };
        stale.into_iter().map(stale_member).collect()
    }
}

/// A member that is asked to leave the group it is no longer in. It is back in the table when this is dropped without
/// [`forget`](Self::forget): whatever happened to the question, the next join asks again.
#[derive(Debug)]
pub(crate) struct StaleMember {
    members: Arc<Members>,
    key: Key,
    member: Option<Member>,
}

impl StaleMember {
    /// Its member id.
    pub(crate) fn id(&self) -> &str {
        self.member.as_ref().map_or("", |m| &m.id)
    }

    /// The API by which it leaves.
    pub(crate) fn leaves_by(&self) -> ApiKey {
        self.member.as_ref().and_then(Member::heartbeat_api).map_or(ApiKey::LEAVE_GROUP, ApiKey)
    }

    /// Its cluster has no such member any more.
    pub(crate) fn forget(mut self) {
        self.members.table().share_leave(&self.key, self.id());
        self.members.table().inheritance.note_change(&self.key.1);
        self.member = None;
    }
}

impl Drop for StaleMember {
    fn drop(&mut self) {
        let Some(member) = self.member.take() else { return };
        let mut table = self.members.table();
        let mut group = table.take(&self.key);
        if group.members.len() < limits::MEMBERS_OF_GROUP {
            group.members.insert(0, member);
        }
        table.keep(self.key.clone(), group);
    }
}
