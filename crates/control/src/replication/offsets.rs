//! The offsets of many groups in one round trip: all coordinators are asked at once, with pipelined requests.

use crate::{
    kafka::{
        CallError,
        admin::groups::{Commit, Commits},
    },
    replication::{
        brokers::Brokers,
        commits::entry,
        link::{Fault, Link, Side},
    },
};
use pointsman_core::{log::Log, support::error::UNKNOWN_MEMBER_ID};
use std::{collections::BTreeMap, sync::Arc};
use tokio::task::JoinSet;

/// Requests in flight to one broker. They must fit into the buffers of a connection.
const PIPELINED: usize = 64;
/// Coordinators that are remembered.
const KNOWN: usize = 100_000;

pub(super) type ByGroup<T> = BTreeMap<Arc<str>, T>;

/// The coordinators of one cluster.
pub(super) struct Coordinators {
    pub(super) brokers: Brokers,
    each: BTreeMap<i32, Brokers>,
    nodes: ByGroup<i32>,
}

#[derive(Clone, Copy)]
pub(super) enum Call {
    /// With `true`, offsets of an unfinished transaction are an error.
    Read(bool),
    Write,
}

impl Coordinators {
    pub(super) fn new(side: &Side) -> Self {
        Self { brokers: Brokers::new(side), each: BTreeMap::new(), nodes: BTreeMap::new() }
    }

    /// All groups that can have offsets.
    pub(super) async fn list(&mut self) -> Result<Vec<Arc<str>>, Fault> {
        self.nodes.clear();
        for node in self.brokers.side.nodes() {
            let (side, mut admin) = self.brokers.admin(node).await?;
            let groups = side.ask(admin.groups()).await?.into_iter().filter(|(_, kind)| kind != "share");
            self.nodes.extend(groups.map(|(group, _)| (group.into(), node)));
        }
        Ok(self.nodes.keys().cloned().collect())
    }

    pub(super) async fn read(
        &mut self,
        groups: &[Arc<str>],
        only_stable: bool,
    ) -> Result<ByGroup<Commits>, Fault> {
        let asked = groups.iter().map(|group| (group.clone(), Commits::new())).collect();
        let answers = self.call(Call::Read(only_stable), asked).await?;
        answers
            .into_iter()
            .map(|(group, answer)| Ok((group, self.brokers.side.part(Some(answer))?)))
            .collect()
    }

    pub(super) async fn call(
        &mut self,
        call: Call,
        groups: ByGroup<Commits>,
    ) -> Result<ByGroup<Result<Commits, CallError>>, Fault> {
        self.find(groups.keys().cloned().collect()).await?;
        let (mut by_node, mut calls, mut found) =
            (BTreeMap::<i32, Vec<_>>::new(), JoinSet::new(), ByGroup::new());
        // Only a coordinator that answers is remembered.
        for (group, commits) in groups {
            by_node.entry(self.nodes.remove(&group).unwrap_or(-1)).or_default().push((group, commits));
        }
        for (node, groups) in by_node {
            let mut brokers = self.each.remove(&node).unwrap_or_else(|| Brokers::new(&self.brokers.side));
            calls.spawn(
                async move { (call_one(&mut brokers, node, call, &groups).await, node, brokers, groups) },
            );
        }
        while let Some(ended) = calls.join_next().await {
            let (answers, node, brokers, groups) =
                ended.map_err(|error| Fault::Transient(error.to_string()))?;
            self.each.insert(node, brokers);
            for ((group, _), answer) in groups.into_iter().zip(answers?) {
                self.nodes.extend(answer.is_ok().then(|| (group.clone(), node)));
                found.insert(group, answer);
            }
        }
        Ok(found)
    }

    /// Commits in the name of a group's placeholder.
    pub(super) async fn write_as(
        &mut self,
        placeholder: pointsman_core::failover::Placeholder,
        group: &Arc<str>,
        commits: &Commits,
    ) -> Result<(), Fault> {
        self.find(vec![group.clone()]).await?;
        let (side, mut admin) = self.brokers.admin(self.nodes[group]).await?;
        side.ask(admin.commit_in_parts(Some(placeholder), group, commits)).await
    }

    /// Removes the members that a group has left on a cluster that was active. Only they could commit there.
    pub(super) async fn remove_members(&mut self, group: &Arc<str>) -> Result<(), Fault> {
        self.find(vec![group.clone()]).await?;
        let (side, mut admin) = self.brokers.admin(self.nodes[group]).await?;
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(()) };
        side.ask(admin.remove_from_standby(&side.cluster.name, &found)).await
    }

    async fn find(&mut self, mut groups: Vec<Arc<str>>) -> Result<(), Fault> {
        if self.nodes.len() > KNOWN.max(groups.len()) {
            self.nodes.clear();
        }
        groups.retain(|group| !self.nodes.contains_key(group));
        for some in groups.chunks(PIPELINED) {
            let any = self
                .brokers
                .side
                .cluster
                .topology
                .load()
                .controller
                .or_else(|| self.brokers.side.nodes().pop());
            let (side, connection) = self.brokers.connection(any.unwrap_or(-1)).await?;
            self.nodes.extend(some.iter().cloned().zip(side.ask(connection.coordinators(some)).await?));
        }
        Ok(())
    }
}

/// The number that a commit on a cluster stands for.
pub(super) fn position(log: &Log, side: &Side, commit: &Commit) -> Option<i64> {
    Some(log.last_stamp(&[(side.id, entry(commit.clone())?.0)])?.at.number)
}

async fn call_one(
    brokers: &mut Brokers,
    node: i32,
    call: Call,
    groups: &[(Arc<str>, Commits)],
) -> Result<Vec<Result<Commits, CallError>>, Fault> {
    let ((side, connection), mut answers) = (brokers.connection(node).await?, Vec::new());
    for some in groups.chunks(PIPELINED) {
        match call {
            Call::Read(only_stable) => {
                let names = Vec::from_iter(some.iter().map(|(group, _)| group.clone()));
                answers.extend(side.ask(connection.committed_all(&names, only_stable)).await?);
            }
            Call::Write => answers.extend(
                side.ask(connection.commit_all(some))
                    .await?
                    .into_iter()
                    .map(|done| done.map(|()| Commits::new())),
            ),
        }
    }
    Ok(answers)
}

/// It removes the members that refuse a commit, so the next attempt succeeds.
pub(super) async fn write_commits(
    link: &Link,
    changed: ByGroup<Commits>,
    target: &mut Coordinators,
) -> Result<(), Fault> {
    let _writing = link.begin_write().await;
    for (group, answer) in target.call(Call::Write, changed).await? {
        if matches!(answer, Err(CallError::Code { code: UNKNOWN_MEMBER_ID, .. })) {
            if link.view().shared.contains(&link.target.id) {
                continue;
            }
            target.remove_members(&group).await?;
        }
        link.target.part(Some(answer))?;
    }
    Ok(())
}
