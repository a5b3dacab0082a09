//! Members that join by heartbeats (KIP-848) and have to join again. First they give their partitions up, so they commit what they have read.
//!
//! A coordinator gives partitions to those who have joined, without waiting for others. So nobody joins again before all have given up what
//! they had, for a limited time.

use super::{Join, Member, Members, Step, Table};
use crate::Now;
use std::sync::Arc;

impl Table {
    /// A member that has joined on a cluster has no partitions of its former ones, even if it never said so, as after a failover. Until it is
    /// removed there, its group would wait for it, and those clusters would refuse the group's commits.
    pub(super) fn give_up_elsewhere(&mut self, cluster: &Arc<str>, group: &str, member: &Member) {
        let others: Vec<Arc<str>> = self.left.keys().filter(|other| *other != cluster).cloned().collect();
        for other in &others {
            if let Some(former) = self.find(other, group, &member.id)
                && former.since < member.since
            {
                former.give_up();
            }
        }
    }
}

impl Members {
    /// A cluster has accepted the heartbeat of a classic member. If it joined through a former process, it counts as one of generation `since`.
    pub(crate) fn mark_seen(&self, cluster: &Arc<str>, group: &str, id: &str, since: u64) {
        let mut table = self.table();
        let now = table.now;
        if let Some(member) = table.find(cluster, group, id) {
            member.see(now);
            return;
        }
        drop(table);
        self.joined(cluster, group, id, since, Join::WithId);
    }

    /// Changes a member on the cluster that it joined last. `serving`: the cluster that serves its group.
    fn change<T>(
        &self,
        serving: &Arc<str>,
        group: &str,
        id: &str,
        change: impl FnOnce(&mut Member) -> T,
    ) -> Option<T> {
        let (cluster, _) = self.joined_on(serving, group, id)?;
        let mut table = self.table();
        let member = table.find(&cluster, group, id)?;
        let (result, member) = (change(member), member.clone());
        table.announce(&(cluster, group.into()), &member, false);
        Some(result)
    }

    /// A classic member that has to join again has committed, and begins to join.
    pub(crate) fn gave_up(&self, serving: &Arc<str>, group: &str, id: &str) {
        self.change(serving, group, id, Member::give_up);
        self.followed(group, id);
    }

    /// A classic member that has to join again will commit no more.
    pub(crate) fn followed(&self, group: &str, id: &str) {
        let mut table = self.table();
        if table.note_followed(group, id)
            && let Some(outlet) = &table.outlet
        {
            outlet.announce(&(group, id));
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
        // A cooperative member keeps its partitions until it has got an empty assignment.
        let is_awaited =
            |member: &Member| member.is_reading(now) && (member.has_claims() || member.since < generation);
        !self.table().groups.iter().any(|(_, group)| group.members.iter().any(is_awaited))
    }

    /// The other members that join by heartbeats, and still read partitions that they got on another cluster.
    pub(crate) fn readers_elsewhere(
        &self,
        serving: &Arc<str>,
        group: &str,
        joining: &str,
        now: Now,
    ) -> Vec<String> {
        let table = self.table();
        let former = table.left.keys().filter(|cluster| *cluster != serving);
        let members = former.filter_map(|cluster| table.groups.peek(&(cluster.clone(), group.into())));
        let reads = |member: &&Member| {
            member.heartbeat_api().is_some() && member.is_reading(now) && member.id != joining
        };
        let ids =
            Vec::from_iter(members.flat_map(|of| &of.members).filter(reads).map(|member| member.id.clone()));
        drop(table);
        ids.into_iter()
            .filter(|id| self.joined_on(serving, group, id).is_some_and(|(on, _)| on != *serving))
            .collect()
    }

    /// A member that has to join again asks for its positions in vain.
    pub(crate) fn stall(&self, serving: &Arc<str>, group: &str, id: &str) {
        self.change(serving, group, id, Member::stall);
    }

    /// A member that has to join again sends a heartbeat while it may be validating its positions. Returns whether it keeps its partitions.
    pub(crate) fn postpone(&self, serving: &Arc<str>, group: &str, id: &str, now: Now) -> bool {
        self.change(serving, group, id, |member| member.postpone(now)).unwrap_or(false)
    }

    /// A member that has to join again sends a heartbeat. `serving`: the cluster that serves its group; `owns`: whether it has partitions, if it
    /// says so.
    pub(crate) fn revoke(
        &self,
        serving: &Arc<str>,
        group: &str,
        id: &str,
        owns: Option<bool>,
        now: Now,
    ) -> Step {
        let Some((cluster, _)) = self.joined_on(serving, group, id) else { return Step::Rejoin };
        let Some((step, asked)) = self.change(serving, group, id, |own| own.revoke(owns, now)) else {
            return Step::Rejoin;
        };
        let mut table = self.table();
        let left = table.left(&cluster);
        let members = table.groups.get(&(cluster, group.into())).map(|group| &group.members);
        let Some(members) = members else { return Step::Rejoin };
        let is_awaited = |other: &Member| other.is_reading(asked) && other.is_stale(left);
        if step == Step::Wait && !members.iter().any(is_awaited) { Step::Rejoin } else { step }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_wire::ApiKey;
    use std::time::Duration;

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
        let revoke = |id, owns| members.revoke(&b, "g", id, owns, 101 * S);
        assert_eq!(revoke("one", None), Step::Revoke { is_repeated: false });
        assert_eq!(revoke("one", None), Step::Revoke { is_repeated: true }, "it still commits");
        assert_eq!(revoke("one", Some(true)), Step::Revoke { is_repeated: false }, "the answer was lost");
        assert_eq!((revoke("one", Some(false)), revoke("idle", None)), (Step::Wait, Step::Wait));
        assert_eq!(revoke("two", None), Step::Revoke { is_repeated: false });
        assert_eq!(revoke("two", Some(false)), Step::Rejoin);
        assert_eq!((revoke("one", None), revoke("idle", None)), (Step::Rejoin, Step::Rejoin));
    }

    #[test]
    fn readers_wait_until_the_last_living_member_has_given_up_its_partitions() {
        let (members, b) = after_switch();
        members.mark_seen(&"a".into(), "classic", "of a former process", 1);
        for id in ["one", "two"] {
            members.revoke(&b, "g", id, Some(false), 101 * S);
        }
        assert!(!members.have_rejoined(3, 101 * S));
        assert!(members.have_rejoined(3, 110 * S), "it is silent");
        members.gave_up(&b, "classic", "of a former process");
        assert!(members.have_rejoined(3, 101 * S));
    }

    #[test]
    fn a_member_that_has_joined_elsewhere_is_not_awaited_and_can_be_removed() {
        let ((members, b), a) = (after_switch(), Arc::<str>::from("a"));
        let join = Join::Heartbeat { api: ApiKey::CONSUMER_GROUP_HEARTBEAT, owns: Some(true) };
        members.left(&a, "g", "idle");
        assert!(!members.has_stale(&a, "g"), "both may still commit there");

        members.joined(&b, "g", "one", 3, join);

        assert!(members.has_stale(&a, "g"));
        assert_eq!(members.revoke(&b, "g", "two", Some(false), 101 * S), Step::Rejoin);
    }

    #[test]
    fn nobody_is_waited_for_without_end() {
        let (members, b) = after_switch();
        let revoke = |id, owns, at| members.revoke(&b, "g", id, owns, at);
        assert_eq!(revoke("one", Some(false), 101 * S), Step::Wait);
        assert_eq!(revoke("two", None, 115 * S), Step::Revoke { is_repeated: false });
        assert_eq!(revoke("one", None, 116 * S), Step::Rejoin);
        assert_eq!(revoke("two", None, 130 * S), Step::Rejoin);
        let (members, b) = after_switch();
        assert_eq!(members.revoke(&b, "g", "one", Some(false), 110 * S), Step::Rejoin, "`two` is silent");
    }
}
