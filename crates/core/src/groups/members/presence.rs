//! Whether KIP-848 members of other instances have partitions. With that a group waits for all its members after a switch, and a member
//! that has changed its instance still commits before it joins again.
//!
//! No request waits for these updates: a late one can only repeat records.

use super::{Key, Member, Members, Standing, Table};
use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica},
};
use pointsman_wire::ApiKey;

const API: Option<i16> = Some(ApiKey::CONSUMER_GROUP_HEARTBEAT.0);

/// A group, the id of a member, the generation of its join, whether it has partitions, and whether it has just followed a recall.
type Change = (Key, String, u64, bool, bool);

impl Table {
    /// A member has sent a heartbeat.
    pub(super) fn announce(&self, key: &Key, member: &Member, has_rejoined: bool) {
        if let Some(outlet) = self.outlet.as_ref().filter(|_| member.heartbeat_api() == API) {
            outlet.announce(&(key, &member.id, member.since, member.owns(), has_rejoined));
        }
    }
}

impl Replica for Members {
    fn connect(&self, outlet: Outlet) {
        self.table().outlet = Some(outlet);
    }

    fn merge(&self, change: &str, _: u64, now: Now) {
        // See `Members::followed`.
        if let Ok((group, id)) = serde_json::from_str::<(String, String)>(change) {
            self.table().note_followed(&group, &id);
        }
        let Ok((key, id, since, owns, has_rejoined)) = serde_json::from_str::<Change>(change) else { return };
        self.set_time(now);
        let mut table = self.table();
        let mut group = table.take(&key);
        group.learn_join(&id, since, Standing::joined_by(API));
        if let Some(member) = group.members.iter_mut().find(|member| member.id == id && member.since == since)
        {
            if has_rejoined {
                *member = Member::of_other_instance(&id, since, Standing::joined_by(API));
            }
            member.see_elsewhere(owns, now);
        }
        table.keep(key, group);
    }

    fn announce_all(&self, now: Now) {
        let table = self.table();
        for (key, group) in table.groups.iter() {
            group
                .members
                .iter()
                .filter(|member| member.is_reading(now))
                .for_each(|member| table.announce(key, member, false));
        }
    }
}
