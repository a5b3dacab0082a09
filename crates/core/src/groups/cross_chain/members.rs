//! The members of KIP-848 groups and share groups that send their heartbeats through this process, and the claims of those of its peers.

use super::member::{Claims, Member};
use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica},
    limits,
    routes::ChainIndex,
    support::table::{Kind, Table, Usage},
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

#[derive(Debug)]
pub(crate) struct Members {
    groups: Mutex<Table<Box<str>, Group>>,
    outlet: OnceLock<Outlet>,
}

#[derive(Debug, Default)]
struct Group {
    members: HashMap<Box<str>, Arc<Member>>,
    bytes: usize,
    /// When silent members are looked for next.
    sweep: Now,
}

impl Default for Members {
    fn default() -> Self {
        Self { groups: Mutex::new(Table::new(Usage::of(Kind::MeshMembers))), outlet: OnceLock::new() }
    }
}

impl Members {
    fn table(&self) -> MutexGuard<'_, Table<Box<str>, Group>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn usage(&self) -> Arc<Usage> {
        self.table().usage().clone()
    }

    /// A member whose last heartbeat has passed this process.
    pub(crate) fn get(&self, group: &str, id: &str) -> Option<Arc<Member>> {
        self.find(group, id).filter(|member| !member.is_elsewhere)
    }

    fn find(&self, group: &str, id: &str) -> Option<Arc<Member>> {
        self.table().peek(group)?.members.get(id).cloned()
    }

    /// Whether a group has no room for this member.
    pub(crate) fn is_full(&self, group: &str, id: &str, now: Now) -> bool {
        let table = self.table();
        let large = table.peek(group).filter(|group| group.members.len() >= limits::MESH_GROUP_MEMBERS);
        let members = large.into_iter().flat_map(|group| &group.members);
        members.filter(|(other, member)| ***other != *id && takes_room(member, now)).count()
            >= limits::MESH_GROUP_MEMBERS
    }

    /// Stores a member, or (`None`) removes it.
    pub(crate) fn set(&self, name: &str, id: &str, mut member: Option<Member>, now: Now) {
        if self.outlet.get().is_some() {
            let (before, claims) = (self.find(name, id), member.as_ref().map(Member::claims));
            let is_due =
                |known: &Member| known.is_elsewhere || now >= known.shared_at + limits::MESH_SESSION / 4;
            if before.as_deref().is_some_and(is_due) || before.map(|known| known.claims()) != claims {
                self.announce(name, id, claims);
                member.iter_mut().for_each(|member| member.shared_at = now);
            }
        }
        self.store(name, id, member, now);
    }

    /// Nobody waits for claims that are too large for an update.
    fn announce(&self, name: &str, id: &str, claims: Option<Claims>) {
        let fits = |all: &Claims| {
            let bytes =
                all.iter().flat_map(|claim| &claim.2).map(|topic| topic.len() + size_of::<Arc<str>>());
            bytes.sum::<usize>() <= limits::LOCKSTEP_MESSAGE / 2
                && all.iter().map(|claim| claim.3.len()).sum::<usize>() <= limits::LOCKSTEP_PARTITIONS
        };
        if let Some(outlet) = self.outlet.get() {
            outlet.announce(&(name, id, claims.filter(fits)));
        }
    }

    fn store(&self, name: &str, id: &str, member: Option<Member>, now: Now) {
        let mut table = self.table();
        table.at(now);
        let mut group = table.remove(name).unwrap_or_default();
        group.bytes -= group.members.remove(id).map_or(0, |before| id.len() + before.weight());
        // No broker has seen a member without a chain. It must not evict others, and loses nothing when it is fenced.
        let fits = |member: &Member| {
            !member.chains.is_empty()
                || table.has_room(limits::MESH_MEMBERS.bytes / 2 + group.bytes + member.weight())
        };
        if let Some(member) = member.filter(fits) {
            group.bytes += id.len() + member.weight();
            group.members.insert(id.into(), Arc::new(member));
        }
        let is_crowded = group.members.len() > limits::MESH_GROUP_MEMBERS;
        if is_crowded {
            group.members.retain(|_, member| takes_room(member, now));
        }
        if is_crowded || now >= group.sweep {
            group.sweep = now + limits::MESH_SESSION;
            group.members.retain(|_, member| member.last_heartbeat + limits::MESH_MEMBERS.unused > now);
            group.bytes = group.members.iter().map(|(id, member)| id.len() + member.weight()).sum();
        }
        if !group.members.is_empty() {
            let bytes = name.len() + group.bytes;
            table.insert(name.into(), group, bytes);
        }
    }

    pub(crate) fn has_live_member(&self, group: &str, now: Now) -> bool {
        self.any_live(group, now, &|_, member| !member.chains.is_empty())
    }

    /// Whether another member holds partitions that a chain assigned before this term. The new coordinator would assign them a second time.
    pub(crate) fn holds_older(
        &self,
        group: &str,
        except: &str,
        chain: ChainIndex,
        term: u64,
        now: Now,
    ) -> bool {
        self.any_live(group, now, &|id, member| {
            id != except && member.chains.get(&chain).is_some_and(|on| on.term < term && !on.held.is_empty())
        })
    }

    pub(crate) fn any_live(&self, group: &str, now: Now, fits: &dyn Fn(&str, &Member) -> bool) -> bool {
        let table = self.table();
        let mut members = table.peek(group).into_iter().flat_map(|group| &group.members);
        members.any(|(id, member)| member.last_heartbeat + limits::MESH_SESSION > now && fits(id, member))
    }
}

impl Replica for Members {
    fn connect(&self, outlet: Outlet) {
        self.outlet.get_or_init(|| outlet);
    }

    fn merge(&self, change: &str, _: u64, now: Now) {
        if let Ok((name, id, claims)) = serde_json::from_str::<(String, String, Option<Claims>)>(change) {
            self.store(&name, &id, claims.map(|claims| Member::elsewhere(claims, now)), now);
        }
    }

    fn announce_all(&self, now: Now) {
        for (name, group) in self.table().iter() {
            let is_here = |member: &Member| {
                !member.is_elsewhere && now < member.last_heartbeat + limits::MESH_SESSION / 4
            };
            for (id, member) in group.members.iter().filter(|(_, member)| is_here(member)) {
                self.announce(name, id, Some(member.claims()));
            }
        }
    }
}

/// Members that are silent, or that no broker has accepted, give way when their group is full.
fn takes_room(member: &Member, now: Now) -> bool {
    !member.chains.is_empty() && member.last_heartbeat + limits::MESH_SESSION > now
}
