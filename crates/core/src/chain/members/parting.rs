//! Members that join by heartbeats (KIP-848) and have to join again. First they give their partitions up, so they commit what they have read.
//!
//! A coordinator gives partitions to those who have joined, without waiting for others. So nobody joins again before all have given up what
//! they had, for a limited time.

use super::{Join, Member, Members};
use crate::{Now, limits::REVOCATION_DELAY};
use std::{sync::Arc, time::Duration};

/// Longest wait for all members. Applications commit between two polls, and brokers keep a silent member for 45 s by default.
const LIMIT: Duration = Duration::from_secs(15);
/// Nobody waits for a member that has been silent this long. Members send a heartbeat every 5 s by default.
const LIVES: Duration = Duration::from_secs(10);

/// The partitions of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Holding {
    /// Whether it has some.
    owns: bool,
    /// When its last heartbeat was accepted.
    last_seen: Now,
    /// When it was first allowed to keep them after a switch.
    postponed: Option<Now>,
    /// Its OffsetFetch was refused, so it does not read before it has joined again.
    is_stalled: bool,
    /// When it was asked to give them up.
    asked: Option<Now>,
}

impl Holding {
    /// After the cluster has accepted a heartbeat or a JoinGroup.
    pub(super) fn seen(before: Option<&Member>, join: Join, now: Now) -> Self {
        let owns = if let Join::Heartbeat { owns, .. } = join { owns } else { Some(true) };
        let owned = before.is_none_or(|before| before.holding.owns);
        Self { owns: owns.unwrap_or(owned), last_seen: now, postponed: None, is_stalled: false, asked: None }
    }

    /// Whether it has nothing that it could still commit.
    pub(super) fn is_empty(self) -> bool {
        !self.owns
    }
}

/// What a member has to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parting {
    /// Give its partitions up. `again`: it was already asked to.
    GivesUp { again: bool },
    /// Wait for others.
    Waits,
    /// Join again.
    Joins,
}

impl Members {
    /// A cluster has accepted the heartbeat of a classic member. If it joined through a former process, it counts as one of generation `since`.
    pub(crate) fn mark_seen(&self, cluster: &Arc<str>, group: &str, id: &str, since: u64) {
        let mut table = self.table();
        let now = table.now;
        if let Some(member) = table.find(cluster, group, id) {
            member.holding.last_seen = now;
            return;
        }
        drop(table);
        self.joined(cluster, group, id, since, Join::WithId);
    }

    /// A classic member that has to join again has committed, and begins to join.
    pub(crate) fn gave_up(&self, serving: &Arc<str>, group: &str, id: &str) {
        let Some((cluster, _)) = self.joined_on(serving, group, id) else { return };
        if let Some(member) = self.table().find(&cluster, group, id) {
            member.holding.owns = false;
        }
    }

    /// Forgets the positions that members of a cluster's group got before this generation.
    pub(crate) fn forget_reported_before(&self, cluster: &Arc<str>, group: &str, generation: u64) {
        let (mut table, key) = (self.table(), (cluster.clone(), group.into()));
        let mut group = table.take(&key);
        group.reported.forget_before(generation);
        table.keep(key, group);
    }

    /// Whether no living member still reads at a position that it got before this generation.
    pub fn have_rejoined(&self, generation: u64, now: Now) -> bool {
        let is_awaited = |member: &Member| {
            // A cooperative member keeps its partitions until it has got an empty assignment.
            let keeps = member.standing.has_claims();
            member.holding.owns
                && member.holding.last_seen + LIVES > now
                && (keeps || member.since < generation)
        };
        !self.table().groups.iter().any(|(_, group)| group.members.iter().any(is_awaited))
    }

    /// A member that has to join again asks for its positions in vain.
    pub(crate) fn stall(&self, serving: &Arc<str>, group: &str, id: &str) {
        let Some((cluster, _)) = self.joined_on(serving, group, id) else { return };
        if let Some(member) = self.table().find(&cluster, group, id) {
            member.holding.is_stalled = true;
        }
    }

    /// A member that has to join again sends a heartbeat while it may be validating its positions. Returns whether it keeps its partitions.
    pub(crate) fn postpone(&self, serving: &Arc<str>, group: &str, id: &str, now: Now) -> bool {
        let Some((cluster, _)) = self.joined_on(serving, group, id) else { return false };
        let mut table = self.table();
        let Some(Member { holding, .. }) = table.find(&cluster, group, id) else { return false };
        let keeps = holding.owns
            && !holding.is_stalled
            && holding.asked.is_none()
            && now < *holding.postponed.get_or_insert(now) + REVOCATION_DELAY;
        if keeps {
            // The other members have to wait for it.
            holding.last_seen = now;
        }
        keeps
    }

    /// A member that has to join again sends a heartbeat. `serving`: the cluster that serves its group; `owns`: whether it has partitions, if it
    /// says so.
    pub(crate) fn part(
        &self,
        serving: &Arc<str>,
        group: &str,
        id: &str,
        owns: Option<bool>,
        now: Now,
    ) -> Parting {
        let Some((cluster, _)) = self.joined_on(serving, group, id) else { return Parting::Joins };
        let mut table = self.table();
        let left = table.left(&cluster);
        let members = table.groups.get(&(cluster, group.into())).map(|group| &mut group.members);
        let Some(members) = members else { return Parting::Joins };
        let own = members.iter_mut().find(|member| member.id == id).map(|member| &mut member.holding);
        let Some(own) = own else { return Parting::Joins };
        let again = own.asked.is_some() && owns.is_none();
        let asked = *own.asked.get_or_insert(now);
        let is_late = now >= asked + LIMIT;
        own.owns = owns.unwrap_or(own.owns) && !is_late;
        if own.owns {
            return Parting::GivesUp { again };
        }
        let is_awaited = |other: &Member| {
            other.holding.owns && other.is_over(left) && other.holding.last_seen + LIVES > asked
        };
        if !is_late && members.iter().any(is_awaited) { Parting::Waits } else { Parting::Joins }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_wire::ApiKey;

    const S: Duration = Duration::from_secs(1);

    fn joined(members: &Members, cluster: &Arc<str>, id: &str, owns: bool) {
        let join = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(owns) };
        members.joined(cluster, "g", id, 1, join);
    }

    /// `one` and `two` have partitions of the first cluster, and `idle` has none.
    fn after_switch() -> (Members, Arc<str>) {
        let (members, a, b) = (Members::default(), Arc::<str>::from("a"), Arc::<str>::from("b"));
        members.activated(&a, 1);
        members.set_time(100 * S);
        joined(&members, &a, "one", true);
        joined(&members, &a, "two", true);
        joined(&members, &a, "idle", false);
        members.activated(&b, 3);
        (members, b)
    }

    #[test]
    fn members_join_again_when_all_have_given_up_their_partitions() {
        let (members, b) = after_switch();
        let part = |id, owns| members.part(&b, "g", id, owns, 101 * S);
        assert_eq!(part("one", None), Parting::GivesUp { again: false });
        assert_eq!(part("one", None), Parting::GivesUp { again: true }, "it still commits");
        assert_eq!(part("one", Some(true)), Parting::GivesUp { again: false }, "the answer was lost");
        assert_eq!((part("one", Some(false)), part("idle", None)), (Parting::Waits, Parting::Waits));
        assert_eq!(part("two", None), Parting::GivesUp { again: false });
        assert_eq!(part("two", Some(false)), Parting::Joins);
        assert_eq!((part("one", None), part("idle", None)), (Parting::Joins, Parting::Joins));
    }

    #[test]
    fn readers_wait_until_the_last_living_member_has_given_up_its_partitions() {
        let (members, b) = after_switch();
        members.mark_seen(&"a".into(), "classic", "of a former process", 1);
        for id in ["one", "two"] {
            members.part(&b, "g", id, Some(false), 101 * S);
        }
        assert!(!members.have_rejoined(3, 101 * S));
        assert!(members.have_rejoined(3, 110 * S), "it is silent");
        members.gave_up(&b, "classic", "of a former process");
        assert!(members.have_rejoined(3, 101 * S));
    }

    #[test]
    fn nobody_is_waited_for_without_end() {
        let (members, b) = after_switch();
        let part = |id, owns, at| members.part(&b, "g", id, owns, at);
        assert_eq!(part("one", Some(false), 101 * S), Parting::Waits);
        assert_eq!(part("two", None, 115 * S), Parting::GivesUp { again: false });
        assert_eq!(part("one", None, 116 * S), Parting::Joins);
        assert_eq!(part("two", None, 130 * S), Parting::Joins);
        let (members, b) = after_switch();
        assert_eq!(members.part(&b, "g", "one", Some(false), 110 * S), Parting::Joins, "`two` is silent");
    }
}
