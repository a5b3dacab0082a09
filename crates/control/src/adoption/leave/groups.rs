//! The commits of groups, as clients of Pointsman see them and as the active cluster has them.

use super::{
    report::{GroupReport, GroupState},
    site::{Site, retried},
    topics::Flaws,
};
use crate::kafka::{
    Admin, Fault, OwnClient,
    admin::groups::{Commit, Commits},
};
use pointsman_core::{TopicPartition, access::reserved, log::OPEN};
use pointsman_wire::ApiKey;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A group that reads some of the topics.
pub(super) struct Group {
    pub(super) name: Arc<str>,
    pub(super) is_running: bool,
    pub(super) positions: BTreeMap<TopicPartition, Position>,
}

pub(super) struct Position {
    /// What a direct consumer needs: the cluster's own offset, and metadata without a stamp.
    pub(super) direct: Commit,
    /// The offset that clients of Pointsman see.
    pub(super) seen: i64,
    /// Whether the cluster has that direct commit.
    pub(super) is_stored: bool,
    has_same_offset: bool,
}

/// The groups with commits or partitions in these topics. `names`: only these, unless it is empty.
pub(super) async fn read(
    site: &mut Site<'_>,
    names: &BTreeSet<Arc<str>>,
    topics: &BTreeSet<Arc<str>>,
) -> Result<Vec<Group>, Fault> {
    let mut groups = Vec::new();
    for (mut group, seen) in retried!(site, as_clients_see(site, names, topics))? {
        let stored = site.committed(&group.name).await?;
        for (key, seen) in seen {
            let (log, active, stored) = (site.log(&key), site.chain.active.id, stored.get(&key));
            let is_right = |stored: &&Commit| {
                stored.metadata == seen.metadata && log.read_at_least(active, stored.offset) == seen.offset
            };
            let offset = stored
                .filter(is_right)
                .map(|stored| stored.offset)
                .or_else(|| log.unread_on(active, seen.offset));
            let (has_same_offset, seen, direct) =
                (offset == Some(seen.offset), seen.offset, Commit { offset: offset.unwrap_or(0), ..seen });
            group
                .positions
                .insert(key, Position { is_stored: stored == Some(&direct), direct, seen, has_same_offset });
        }
        groups.push(group);
    }
    Ok(groups)
}

/// Those of a topic. Fails if one is running.
pub(super) async fn stopped(site: &mut Site<'_>, topic: &Arc<str>) -> Result<Vec<Group>, Fault> {
    let groups = read(site, &BTreeSet::new(), &[topic.clone()].into()).await?;
    match groups.iter().find(|group| group.is_running) {
        Some(group) => {
            Err(Fault::lasting(format!("group {:?} reads topic {topic}: stop it first", group.name)))
        }
        None => Ok(groups),
    }
}

/// A session knows of commits that only a standby has, and of groups that another chain coordinates.
async fn as_clients_see(
    site: &mut Site<'_>,
    names: &BTreeSet<Arc<str>>,
    topics: &BTreeSet<Arc<str>>,
) -> Result<Vec<(Group, Commits)>, Fault> {
    let (side, snapshot) = (&site.chain.active, site.handle.snapshot().await.ok());
    let virtual_cluster =
        snapshot.as_ref().and_then(|snapshot| snapshot.virtual_cluster(site.chain.id.virtual_cluster()));
    let virtual_cluster = virtual_cluster.ok_or_else(|| Fault::lasting("the process is shutting down"))?;
    let mut client = OwnClient::new(virtual_cluster, side.dialer.clone(), site.clock);
    let (mut admin, mut found) = (Admin::Session(&mut client), Vec::new());
    // Groups of Streams (KIP-1071) and of later protocols are described as dead.
    let has_states = admin.offers(ApiKey::LIST_GROUPS, 4..=5);
    let occupied =
        BTreeSet::from_iter(if has_states { side.ask(admin.occupied_groups()).await? } else { Vec::new() });
    for described in side.ask(admin.described_groups()).await? {
        let is_running =
            !described.members.is_empty() || (described.state == "Dead" && occupied.contains(&described.id));
        let name = Arc::<str>::from(described.id);
        if reserved::is_group(&*name) || !(names.is_empty() || names.contains(&name)) {
            continue;
        }
        let mut commits = side.ask(admin.committed(&name)).await?;
        commits.retain(|(topic, _), commit| commit.offset >= 0 && topics.contains(topic));
        let mut assigned = described.members.iter().flat_map(|member| member.assignment.iter().flatten());
        if !commits.is_empty() || assigned.any(|(topic, _)| topics.contains(topic.as_str())) {
            found.push((Group { name, is_running, positions: BTreeMap::new() }, commits));
        }
    }
    Ok(found)
}

impl Group {
    /// Writes the commits that a direct consumer needs, if the group is stopped.
    pub(super) async fn prepare(
        &self,
        site: &mut Site<'_>,
        flaws: &Flaws,
        is_dry_run: bool,
    ) -> Result<GroupReport, Fault> {
        let unfit =
            self.positions.iter().filter(|(log, position)| flaws.get(*log) > Some(&position.direct.offset));
        let unfit_topics = BTreeSet::from_iter(unfit.map(|((topic, _), _)| topic.clone()));
        // Only its stamp has a position on another cluster.
        let due = self
            .positions
            .iter()
            .filter(|(log, position)| !position.is_stored && flaws.get(*log) != Some(&OPEN));
        let due = Commits::from_iter(due.map(|(log, position)| (log.clone(), position.direct.clone())));
        let state = match () {
            () if !unfit_topics.is_empty() => GroupState::Blocked,
            () if self.is_running => GroupState::Running,
            () if due.is_empty() => GroupState::Ready,
            () if is_dry_run => GroupState::Unprepared,
            () => site.commit(&self.name, &due).await.map(|()| GroupState::Ready)?,
        };
        Ok(GroupReport {
            group: self.name.clone(),
            cluster: site.chain.active.cluster.name.clone(),
            state,
            same_offsets: self.positions.values().all(|position| position.has_same_offset),
            unfit_topics,
        })
    }
}
