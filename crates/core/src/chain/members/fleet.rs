//! Group members in a fleet. A member may join through one instance, and come back after a switch through another.

use super::{Holding, Member, Members, Standing, Table};
use crate::{
    journal::{Fact, Journal},
    limits,
};
use pointsman_wire::ApiKey;
use std::sync::Arc;

impl Members {
    /// Notes all further joins and leaves in a journal.
    pub fn share(&self, journal: Arc<Journal>) {
        self.table().journal = Some(journal);
    }

    /// Notes all members for an instance that is new. It has to remove the stale ones when their group returns through it.
    pub fn share_all(&self) {
        let table = self.table();
        let Some(journal) = &table.journal else { return };
        for ((cluster, name), group) in table.groups.iter() {
            for Member { id, since, standing, .. } in &group.members {
                let member = (cluster.clone(), name.clone(), id.as_str().into());
                journal.note(Fact::JoinedEarlier(member, *since, heartbeat_api(*standing)));
            }
        }
    }

    /// Consumers moved to another cluster in this generation: whoever joined on one of these clusters before has to join again. Sessions
    /// note that too, but an instance may have had no session, or have missed a term.
    pub fn moved<'a>(&self, clusters: impl Iterator<Item = &'a Arc<str>>, generation: u64) {
        clusters.for_each(|cluster| self.recall_all(cluster, generation));
    }

    /// Notifies the other instances that members of a group must not rejoin with their positions.
    pub fn share_reset(&self, group: &str) {
        if let Some(journal) = &self.table().journal {
            journal.note(Fact::Reset(group.into()));
        }
    }

    /// Applies a fact of another instance.
    pub fn learn(&self, fact: &Fact, now: crate::Now) {
        if let Fact::Reset(group) = fact
            && !self.resets.was_reset(group)
        {
            self.resets.hold(group, now);
        }
        let (Fact::Joined((cluster, group, id), ..)
        | Fact::JoinedEarlier((cluster, group, id), ..)
        | Fact::Left((cluster, group, id))) = fact
        else {
            return;
        };
        self.set_time(now);
        let mut table = self.table();
        let key = (cluster.clone(), group.clone());
        let mut of_group = table.take(&key);
        let members = &mut of_group.members;
        let is_known = |since: u64| members.iter().any(|m| *m.id == **id && m.since >= since);
        match *fact {
            Fact::Joined(_, since, _) | Fact::JoinedEarlier(_, since, _) if is_known(since) => {}
            Fact::Joined(_, since, api) | Fact::JoinedEarlier(_, since, api) => {
                members.retain(|m| *m.id != **id);
                if members.len() >= limits::MEMBERS_OF_GROUP {
                    members.remove(0);
                }
                let standing = api.map_or(Standing::Joined, |api| Standing::Heartbeats(ApiKey(api)));
                let holding = Holding::default();
                members.push(Member { id: id.to_string(), since, standing, recalled: false, holding });
            }
            _ => members.retain(|m| *m.id != **id),
        }
        table.keep(key, of_group);
    }
}

impl Table {
    pub(super) fn share_join(&self, (cluster, group): &super::Key, id: &str, since: u64, standing: Standing) {
        let Some(journal) = &self.journal else { return };
        journal.note(Fact::Joined(
            (cluster.clone(), group.clone(), id.into()),
            since,
            heartbeat_api(standing),
        ));
    }

    pub(super) fn share_leave(&self, (cluster, group): &super::Key, id: &str) {
        if let Some(journal) = &self.journal {
            journal.note(Fact::Left((cluster.clone(), group.clone(), id.into())));
        }
    }
}

fn heartbeat_api(standing: Standing) -> Option<i16> {
    if let Standing::Heartbeats(api) = standing { Some(api.0) } else { None }
}
