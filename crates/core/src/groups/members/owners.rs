//! With one log: the members of a classic group that took part in its last rebalance, on whichever cluster that was.
//!
//! Nobody else has got their partitions, so they may keep them over a planned switch (`session/groups/succession.rs`). The list belongs to
//! no cluster. A member stays in it while switches interrupt its joins, although its id is removed as stale meanwhile.

use super::{Members, Table, without_cluster};
use crate::{Now, fleet::facts::Fact, limits};
use std::sync::Arc;

/// A completed join phase: the generation of the switch, then that of the group.
pub(crate) type Round = (u64, i32);

/// The members of the last two rounds. The responses of a round arrive one by one, so its members are still judged by the round before.
#[derive(Debug, Default)]
pub(super) struct Owners {
    last: Round,
    before: Round,
    members: Vec<Owner>,
}

#[derive(Debug, Clone)]
struct Owner {
    cluster: Arc<str>,
    id: Box<str>,
    round: Round,
    /// The term of a later cluster, and the id that it has given to this member. The client does not know that id yet.
    successor: Option<(u64, Box<str>)>,
    /// It has to give its partitions up, although it has missed no round.
    is_disowned: bool,
    /// It has begun to join on another cluster, so it has made its last commit.
    has_followed: bool,
}

impl Owner {
    fn new(cluster: &Arc<str>, id: &str, round: Round) -> Self {
        Self {
            cluster: cluster.clone(),
            id: id.into(),
            round,
            successor: None,
            is_disowned: false,
            has_followed: false,
        }
    }

    fn fact(&self, group: &str) -> Fact {
        Fact::Owns((self.cluster.clone(), group.into(), self.id.clone()), self.round, self.successor.clone())
    }
}

impl Owners {
    fn get(&self, id: &str) -> Option<&Owner> {
        self.members.iter().find(|owner| *owner.id == *id)
    }

    fn add(&mut self, mut owner: Owner) {
        owner.has_followed |= owner.successor.is_some();
        if self.get(&owner.id).is_some_and(|known| known.round > owner.round) {
            return;
        }
        if owner.round != self.last {
            self.before = self.before.max(self.last.min(owner.round));
            self.last = self.last.max(owner.round);
        }
        let before = self.before;
        self.members.retain(|known| known.id != owner.id && known.round >= before);
        if self.members.len() >= 2 * limits::MEMBERS_OF_GROUP {
            self.members.remove(0);
        }
        self.members.push(owner);
    }

    /// Disowns all. Rounds are counted anew, because the generations of a group that was deleted begin at 1 again.
    fn end(&mut self) {
        (self.last, self.before) = Default::default();
        for owner in &mut self.members {
            (owner.is_disowned, owner.round.1) = (true, 0);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Bytes that they take. A successor's id is about as long as the member's.
    pub(super) fn holds(&self) -> usize {
        self.members.iter().map(|owner| size_of::<Owner>() + 2 * owner.id.len()).sum()
    }

    /// The list, for another instance.
    pub(super) fn facts(&self, group: &str) -> Vec<Fact> {
        self.members.iter().filter(|owner| !owner.is_disowned).map(|owner| owner.fact(group)).collect()
    }
}

impl Table {
    fn owner(&self, group: &str, id: &str) -> Option<&Owner> {
        self.groups.peek(&without_cluster(group))?.owners.get(id)
    }

    /// Whether a member of a cluster's group has to give its positions up.
    fn gives_up(&self, cluster: &Arc<str>, group: &str, id: &str) -> bool {
        self.groups.peek(&(cluster.clone(), group.into())).is_some_and(|of| {
            of.reported.has_sidings() || of.members.iter().any(|m| m.id == id && m.must_give_up())
        })
    }

    fn change_owners(&mut self, group: &str, change: impl FnOnce(&mut Owners)) {
        let key = without_cluster(group);
        let mut of_group = self.take(&key);
        change(&mut of_group.owners);
        self.keep(key, of_group);
    }

    fn add_owner(&mut self, group: &str, owner: Owner) {
        if let Some(journal) = &self.journal {
            journal.note(owner.fact(group));
        }
        self.change_owners(group, |owners| owners.add(owner));
    }

    /// Applies a fact of another instance, if it is about an owner.
    pub(super) fn learn_owner(&mut self, fact: &Fact) {
        match fact {
            Fact::Owns((cluster, group, id), round, successor) => {
                let owner = Owner { successor: successor.clone(), ..Owner::new(cluster, id, *round) };
                self.change_owners(group, |owners| owners.add(owner));
            }
            // The member's entry goes now, and with it the reason why it must not keep its partitions.
            Fact::Left((cluster, group, id))
                if !self.is_active(cluster) || self.gives_up(cluster, group, id) =>
            {
                self.disown(group, id);
            }
            Fact::Disowned(group) => self.change_owners(group, Owners::end),
            _ => {}
        }
    }

    /// Sets [`Owner::has_followed`], and returns whether that is new.
    pub(super) fn note_followed(&mut self, group: &str, id: &str) -> bool {
        let mut owners =
            self.groups.get(&without_cluster(group)).into_iter().flat_map(|known| &mut known.owners.members);
        owners
            .find(|owner| *owner.id == *id)
            .is_some_and(|owner| !std::mem::replace(&mut owner.has_followed, true))
    }

    /// A member must not keep its partitions.
    pub(super) fn disown(&mut self, group: &str, id: &str) {
        let Some(of_group) = self.groups.get(&without_cluster(group)) else { return };
        if let Some(owner) = of_group.owners.members.iter_mut().find(|owner| *owner.id == *id) {
            owner.is_disowned = true;
        }
    }

    /// No member of a group may keep its partitions, until it joins or its coordinator accepts a heartbeat.
    pub(super) fn disown_all(&mut self, group: &str) {
        let of_group = self.groups.peek(&without_cluster(group));
        if of_group.is_none_or(|of| of.owners.members.iter().all(|owner| owner.is_disowned)) {
            return;
        }
        self.change_owners(group, Owners::end);
        if let Some(journal) = &self.journal {
            journal.note(Fact::Disowned(group.into()));
        }
    }

    /// A member has left its group.
    pub(super) fn remove_owner(&mut self, group: &str, id: &str) {
        if self.owner(group, id).is_some() {
            self.change_owners(group, |owners| owners.members.retain(|owner| *owner.id != *id));
        }
    }
}

impl Members {
    /// Whether a new member of some group waits for others to give up their partitions. Another cluster would give it those at once.
    pub fn has_newcomer(&self, cluster: &Arc<str>, now: Now) -> bool {
        let table = self.table();
        let left = table.left(cluster);
        table.groups.iter().filter(|((on, _), _)| on == cluster).any(|((_, name), group)| {
            let mut present = group
                .members
                .iter()
                .filter(|member| member.heartbeat_api().is_none() && !member.is_stale(left));
            let mut recent = present
                .clone()
                .filter(|member| member.joined_at.is_some_and(|at| now < at + limits::REBALANCE_WAIT));
            recent.any(|member| table.owner(name, &member.id).is_none())
                && present.any(|member| table.owner(name, &member.id).is_some())
        })
    }

    /// A cluster has accepted a JoinGroup.
    pub(crate) fn note_round(&self, cluster: &Arc<str>, group: &str, id: &str, round: Round) {
        self.table().add_owner(group, Owner::new(cluster, id, round));
    }

    /// Somebody who is no member sets or deletes a group's offsets. A coordinator accepts that if the members have expired or have not joined
    /// there yet, and then their positions must not replace these offsets.
    pub(crate) fn note_outside_change(&self, group: &str) {
        self.table().disown_all(group);
    }

    /// A cluster has accepted a heartbeat. So the member took part in the last round, perhaps through a former process.
    pub(crate) fn confirm_owner(&self, cluster: &Arc<str>, group: &str, id: &str) {
        let mut table = self.table();
        let Some(since) = table.find(cluster, group, id).map(|member| member.since) else { return };
        let last = table.groups.get(&without_cluster(group)).map(|of| of.owners.last).unwrap_or_default();
        let round = if last.0 == since { last } else { (since, 0) };
        if round >= last
            && table.owner(group, id).is_none_or(|owner| owner.is_disowned || owner.round < round)
        {
            table.add_owner(group, Owner::new(cluster, id, round));
        }
    }

    /// The generation in which a member joined, if it has missed no round since and is on no siding. `joins`: a round that it takes part in
    /// under another id.
    pub(crate) fn owns_since(&self, group: &str, id: &str, joins: Option<Round>) -> Option<u64> {
        let table = self.table();
        let owners = &table.groups.peek(&without_cluster(group))?.owners;
        let owner = owners.get(id).filter(|owner| !owner.is_disowned)?;
        let needed = if joins == Some(owners.last) { owners.before } else { owners.last };
        (owner.round >= needed && !table.gives_up(&owner.cluster, group, id)).then_some(owner.round.0)
    }

    /// Whether no other member has got the partitions of one that has joined on this cluster, as far as is known.
    pub(crate) fn still_owns(&self, cluster: &Arc<str>, group: &str, id: &str) -> bool {
        let has_heartbeats =
            self.table().find(cluster, group, id).is_some_and(|member| member.heartbeat_api().is_some());
        has_heartbeats || self.owns_since(group, id, None).is_some()
    }

    /// Whether a member of a group's last round, on such a cluster, has not begun to join again.
    pub(crate) fn awaits_owner(&self, group: &str, is_lost: impl Fn(&str) -> bool) -> bool {
        self.table().groups.peek(&without_cluster(group)).is_some_and(|known| {
            let mut last = known.owners.members.iter().filter(|owner| owner.round == known.owners.last);
            last.any(|owner| !owner.is_disowned && !owner.has_followed && is_lost(&owner.cluster))
        })
    }

    /// Whether a group's last round was on another cluster, and none of its members has begun to join again. Then one that joins is new.
    pub(crate) fn is_left_behind(&self, serving: &str, group: &str, joining: &str) -> bool {
        self.table().groups.peek(&without_cluster(group)).is_some_and(|known| {
            let last = || known.owners.members.iter().filter(|owner| owner.round == known.owners.last);
            last().any(|owner| !owner.is_disowned && *owner.cluster != *serving)
                && last().all(|owner| !owner.has_followed && *owner.id != *joining)
        })
    }

    /// Whether a member is known to have joined before this generation.
    pub(crate) fn joined_before(&self, group: &str, id: &str, generation: u64) -> bool {
        self.table().owner(group, id).is_some_and(|owner| owner.round.0 < generation)
    }

    /// The id that the cluster of this term has given to a member.
    pub(crate) fn successor(&self, group: &str, id: &str, term: u64) -> Option<Box<str>> {
        let successor = self.table().owner(group, id)?.successor.clone();
        successor.filter(|(given_in, _)| *given_in == term).map(|(_, successor)| successor)
    }

    /// Records that id.
    pub(crate) fn set_successor(&self, group: &str, id: &str, term: u64, successor: &str) {
        let mut table = self.table();
        if let Some(owner) = table.owner(group, id).cloned() {
            table.add_owner(group, Owner { successor: Some((term, successor.into())), ..owner });
        }
    }
}
