//! Group members in a fleet. A member may join through one instance, and come back after a switch through another.

use super::{Group, Member, Members, Placeholder, Standing, Table};
use crate::{
    cluster::forwarded::Fingerprint,
    fleet::facts::{Fact, GroupPartition, Journal, MemberPosition},
    groups::reported::Reported,
    limits,
    log::{self, ClusterId, Position},
};
use std::{collections::BTreeSet, sync::Arc};

/// The members that have left lately: the older and the newer half.
#[derive(Debug, Default)]
pub(super) struct Leaves([BTreeSet<(Arc<str>, Fingerprint)>; 2]);

impl Leaves {
    fn note(&mut self, (cluster, group): &super::Key, id: &str) {
        if self.0[1].len() >= limits::LEFT_MEMBERS / 2 {
            self.0[0] = std::mem::take(&mut self.0[1]);
        }
        self.0[1].insert((cluster.clone(), Fingerprint::of_member(group, id)));
    }

    fn has(&self, (cluster, group): &super::Key, id: &str) -> bool {
        let member = (cluster.clone(), Fingerprint::of_member(group, id));
        self.0.iter().any(|half| half.contains(&member))
    }
}

impl Members {
    /// Notes all further joins and leaves in a journal.
    pub fn share(&self, journal: Arc<Journal>) {
        self.table().journal = Some(journal);
    }

    /// Whether this is the table of an instance in a fleet.
    pub(crate) fn is_shared(&self) -> bool {
        self.table().journal.is_some()
    }

    /// Notes all members and their sidings for an instance that is new. It has to remove the stale ones when their group returns through it.
    pub fn share_all(&self) {
        let table = self.table();
        let Some(journal) = &table.journal else { return };
        for (key @ (cluster, name), group) in table.groups.iter() {
            group.owners.facts(name).into_iter().for_each(|fact| journal.note(fact));
            for member in &group.members {
                let named = (cluster.clone(), name.clone(), member.id.as_str().into());
                let reset = member.is_reset().then(|| Fact::BeforeReset(named.clone(), member.since));
                // A stale member must not look like a sign of life.
                journal.note(if member.has_claims() && member.since >= table.left(cluster) {
                    Fact::Joining(named, member.since)
                } else {
                    Fact::JoinedEarlier(named, member.since, member.heartbeat_api())
                });
                reset.into_iter().for_each(|fact| journal.note(fact));
            }
            for (topic, partition, reported) in group.reported.sidings() {
                journal.note(position_fact(key, topic, partition, &reported));
            }
        }
    }

    /// Consumers moved to another cluster in this generation: whoever joined on one of these clusters before has to join again. Sessions
    /// note that too, but an instance may have had no session, or have missed a term.
    pub fn moved<'a>(&self, clusters: impl Iterator<Item = &'a Arc<str>>, generation: u64) {
        if generation > self.last_switch() {
            self.table().switched = None;
        }
        clusters.for_each(|cluster| self.recall_all(cluster, generation));
    }

    /// Notifies the other instances, or else the next process, that members of a group must not rejoin with their positions.
    pub fn share_reset(&self, group: &str) {
        let mut table = self.table();
        table.reset_stale(group);
        if let Some(journal) = &table.journal {
            journal.note(Fact::Reset(group.into()));
        } else {
            table.note_reset(group);
        }
    }

    /// Applies a fact of another instance.
    pub fn learn(&self, fact: &Fact, now: crate::Now) {
        self.table().learn_owner(fact);
        if let Fact::Reported(cluster, partition, position) = fact {
            return self.table().learn_reported(cluster, partition, position, now);
        }
        if let Fact::Placeholder(cluster, group, named) = fact {
            let placeholder = named.clone().map(|(member, generation)| Placeholder { member, generation });
            return self.table().note_placeholder((cluster.clone(), group.clone()), placeholder, false);
        }
        if let Fact::Reset(group) = fact {
            self.table().reset_stale(group);
            if !self.resets.was_reset(group) {
                self.resets.hold(group, now);
            }
        }
        let (Fact::Joined((cluster, group, id), ..)
        | Fact::Joining((cluster, group, id), _)
        | Fact::JoinedEarlier((cluster, group, id), ..)
        | Fact::BeforeReset((cluster, group, id), _)
        | Fact::Left((cluster, group, id))) = fact
        else {
            return;
        };
        self.set_time(now);
        let mut table = self.table();
        let key = (cluster.clone(), group.clone());
        let mut of_group = table.take(&key);
        match *fact {
            Fact::Joining(_, since) => of_group.learn_join(id, since, Standing::NewWithoutClaims),
            // Its sender has missed the leave. A coordinator never takes the id of a classic member again.
            Fact::JoinedEarlier(.., None) if table.leaves.has(&key, id) => {}
            Fact::BeforeReset(_, since) => {
                let known = of_group.members.iter_mut().filter(|m| *m.id == **id && m.since == since);
                known.for_each(Member::reset);
            }
            Fact::JoinedEarlier(_, since, api) => of_group.learn_join(id, since, Standing::joined_by(api)),
            Fact::Joined(_, since, api) => {
                of_group.learn_join(id, since, Standing::joined_by(api));
                let known = of_group.members.iter_mut().find(|m| *m.id == **id && m.since == since);
                if let Some(member) = known {
                    member.confirm(Standing::joined_by(api));
                    member.joined_at = Some(now);
                }
            }
            _ => {
                of_group.members.retain(|m| *m.id != **id);
                table.leaves.note(&key, id);
            }
        }
        table.keep(key, of_group);
    }
}

impl Group {
    /// Adds a member of another instance, unless it is known.
    pub(super) fn learn_join(&mut self, id: &str, since: u64, standing: Standing) {
        if self.members.iter().any(|m| m.id == id && m.since >= since) {
            return;
        }
        self.members.retain(|m| m.id != id);
        if self.members.len() >= limits::MEMBERS_OF_GROUP {
            self.members.remove(0);
        }
        self.members.push(Member::of_other_instance(id, since, standing));
        // The group gets new positions, perhaps through another instance.
        self.reported.forget_before(since);
    }
}

impl Table {
    /// Shares a position if another instance could not do without it. Otherwise a commit needs only the generation in which its member joined.
    pub(super) fn share_reported(&mut self, key: &super::Key, topic: &str, partition: i32, new: &Reported) {
        let Some(journal) = self.journal.clone() else { return };
        let group = self.groups.get(key).map(|group| &*group);
        let old = group.and_then(|group| group.reported.get(topic, partition));
        let joined = group.and_then(|group| group.members.iter().map(|member| member.since).max());
        let generation = new.member.generation;
        let is_on_siding = |reported: &Reported| reported.at.is_some_and(|at| at.siding);
        let is_after_join = joined.is_some_and(|joined| joined < generation)
            && old.is_none_or(|old| old.member.generation != generation);
        if is_on_siding(new) || old.as_ref().is_some_and(is_on_siding) || is_after_join {
            journal.note(position_fact(key, topic, partition, new));
        }
    }

    fn learn_reported(
        &mut self,
        cluster: &Arc<str>,
        (group, topic, partition): &GroupPartition,
        position: &MemberPosition,
        now: crate::Now,
    ) {
        let MemberPosition { generation, home, read_at_home, began, at } = *position;
        let key = (cluster.clone(), group.clone());
        let mut of_group = self.take(&key);
        if of_group.reported.get(topic, *partition).is_none_or(|old| old.member.generation <= generation) {
            let member =
                log::Member { generation, home: ClusterId(home), read_at_home, began, entered: None };
            let reported =
                Reported { member, is_new: false, written: now, at: at.map(Position::from_client) };
            of_group.reported.set(&Arc::from(&**topic), *partition, reported);
        }
        self.keep(key, of_group);
    }

    pub(super) fn share_join(&self, (cluster, group): &super::Key, member: &Member) {
        let Some(journal) = &self.journal else { return };
        let named = (cluster.clone(), group.clone(), member.id.as_str().into());
        journal.note(if member.has_claims() {
            Fact::Joining(named, member.since)
        } else {
            Fact::Joined(named, member.since, member.heartbeat_api())
        });
    }

    pub(super) fn share_leave(&mut self, key @ (cluster, group): &super::Key, id: &str) {
        if let Some(journal) = &self.journal {
            journal.note(Fact::Left((cluster.clone(), group.clone(), id.into())));
            self.leaves.note(key, id);
        }
    }
}

fn position_fact((cluster, group): &super::Key, topic: &str, partition: i32, reported: &Reported) -> Fact {
    let log::Member { generation, home, read_at_home, began, .. } = reported.member;
    // A new group may begin anywhere.
    let (began, at) = (if reported.is_new { 0 } else { began }, reported.at.map(Position::to_client));
    let position = MemberPosition { generation, home: home.0, read_at_home, began, at };
    Fact::Reported(cluster.clone(), (group.clone(), topic.into(), partition), position)
}

#[cfg(test)]
mod tests {
    use super::{super::Join, *};
    use crate::Now;

    #[test]
    fn other_instances_know_a_siding_until_its_group_joins_in_a_later_generation() {
        let (here, there, journal) = (Members::default(), Members::default(), Arc::<Journal>::default());
        let (cluster, topic) = (Arc::<str>::from("a"), Arc::<str>::from("orders"));
        here.share(journal.clone());
        let known_there = || {
            journal.take(&mut 10_000).iter().for_each(|fact| there.learn(fact, Now::ZERO));
            there.reported(&cluster, "g", &topic, 0)
        };
        let at = |siding| Reported {
            member: log::Member {
                generation: 5,
                home: ClusterId(1),
                read_at_home: 30,
                began: 2,
                entered: None,
            },
            is_new: false,
            written: Now::ZERO,
            at: Some(Position { number: 120, siding }),
        };
        here.joined(&cluster, "g", "one", 5, Join::WithId);

        here.set_reported(&cluster, "g", &topic, 0, at(false));
        assert_eq!(known_there(), None, "an ordinary position is not sent");
        for siding in [true, false] {
            here.set_reported(&cluster, "g", &topic, 0, at(siding));
            assert_eq!(known_there(), Some(at(siding)));
        }
        here.joined(&cluster, "g", "one", 8, Join::WithId);
        assert_eq!(known_there(), None);
    }

    #[test]
    fn a_new_instance_learns_that_a_stale_member_has_positions_from_before_a_reset() {
        let (here, new, journal) = (Members::default(), Members::default(), Arc::<Journal>::default());
        let clusters = ["a", "b"].map(Arc::<str>::from);
        here.joined(&clusters[0], "g", "one", 1, Join::WithId);
        for members in [&here, &new] {
            members.moved(clusters.iter(), 2);
        }
        here.share_reset("g");
        here.joined(&clusters[1], "g", "later", 2, Join::WithId);
        for members in [&here, &new] {
            members.moved(clusters.iter(), 3);
        }
        here.share(journal.clone());

        here.share_all();

        journal.take(&mut 10_000).iter().for_each(|fact| new.learn(fact, Now::ZERO));
        assert!(new.is_reset(&clusters[0], "g", "one") && !new.is_reset(&clusters[1], "g", "later"));
    }

    #[test]
    fn an_instance_that_has_missed_a_leave_brings_no_classic_member_back() {
        let (members, cluster) = (Members::default(), Arc::<str>::from("a"));
        let named = |id: &str| (cluster.clone(), "g".into(), id.into());
        members.share(Arc::default());
        members.left(&cluster, "g", "here");
        members.learn(&Fact::Left(named("elsewhere")), Now::ZERO);

        let are_back = ["here", "elsewhere", "staying"].map(|id| {
            members.learn(&Fact::JoinedEarlier(named(id), 1, None), Now::ZERO);
            members.has_joined(&cluster, "g", id)
        });

        assert_eq!(are_back, [false, false, true]);
    }

    #[test]
    fn a_switch_is_recent_also_on_an_instance_that_had_no_session() {
        let (members, clusters) = (Members::default(), ["a", "b"].map(Arc::<str>::from));
        let is_recent_after = |generation: u64, seconds: u64| {
            members.moved(clusters.iter(), generation);
            members.set_time(crate::Now::from_secs(seconds));
            members.has_just_switched()
        };
        assert!(is_recent_after(5, 0));
        assert!(!is_recent_after(5, 1_000), "another snapshot of the same term");
        assert!(is_recent_after(9, 2_000));
    }
}
