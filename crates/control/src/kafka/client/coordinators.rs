//! The group coordinators of one cluster. For many groups all are asked at once, with pipelined requests.

use super::{brokers::Brokers, fault::Fault, side::Side};
use crate::kafka::{Admin, CallError, admin::groups::Commits};
use std::{collections::BTreeMap, sync::Arc};

/// Requests in flight to one broker. They must fit into the buffers of a connection.
pub(crate) const PIPELINED: usize = 64;
/// Coordinators that are remembered.
const KNOWN: usize = 100_000;

pub(crate) type ByGroup<T> = BTreeMap<Arc<str>, T>;

/// The coordinators of one cluster.
pub(crate) struct Coordinators {
    pub(crate) brokers: Brokers,
    /// The connections of [`Self::call`].
    pipelined: Brokers,
    nodes: ByGroup<i32>,
}

#[derive(Clone, Copy)]
pub(crate) enum Call {
    /// With `true`, offsets of an unfinished transaction are an error.
    Read(bool),
    Write,
}

impl Coordinators {
    pub(crate) fn new(side: &Side) -> Self {
        Self { brokers: Brokers::new(side), pipelined: Brokers::new(side), nodes: BTreeMap::new() }
    }

    /// The coordinator of a group. It is looked up unless it is known.
    pub(crate) async fn of(&mut self, group: &str) -> Result<(&Side, Admin<'_>), Fault> {
        if !self.knows(group) {
            self.nodes.insert(group.into(), self.brokers.find_coordinator(group).await?);
        }
        self.brokers.admin(self.nodes[group]).await
    }

    /// The groups whose coordinator is known.
    pub(crate) fn known(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(|group| &**group)
    }

    pub(crate) fn knows(&self, group: &str) -> bool {
        self.nodes.contains_key(group)
    }

    /// The coordinator of a group, if it is known.
    pub(crate) fn node(&self, group: &str) -> Option<i32> {
        self.nodes.get(group).copied()
    }

    pub(crate) fn forget(&mut self, group: &str) {
        self.nodes.remove(group);
    }

    /// All groups that can have offsets. It stops at the first fault.
    pub(crate) async fn list(&mut self) -> Result<Vec<Arc<str>>, Fault> {
        self.nodes.clear();
        for node in self.brokers.side.nodes() {
            self.list_on(node).await?;
        }
        Ok(self.nodes.keys().cloned().collect())
    }

    /// Makes those the [known](Self::known) groups. After a fault it knows those of the other brokers.
    pub(crate) async fn refresh(&mut self) -> Result<(), Fault> {
        self.nodes.clear();
        let mut outcome = Ok(());
        for node in self.brokers.side.nodes() {
            let listed = self.list_on(node).await;
            outcome = outcome.and(listed);
        }
        outcome
    }

    async fn list_on(&mut self, node: i32) -> Result<(), Fault> {
        let (side, mut admin) = self.brokers.admin(node).await?;
        let groups = side.ask(admin.groups()).await?.into_iter().filter(|(_, kind)| kind != "share");
        self.nodes.extend(groups.map(|(group, _)| (group.into(), node)));
        Ok(())
    }

    /// Without the commits that stand for a deletion.
    pub(crate) async fn committed(&mut self, group: &str) -> Result<Commits, Fault> {
        let (side, mut admin) = self.of(group).await?;
        let mut all = side.ask(admin.committed(group)).await?;
        all.retain(|_, commit| commit.offset >= 0);
        Ok(all)
    }

    /// The same for many groups. Those with a fault are left out.
    pub(crate) async fn committed_each(
        &mut self,
        groups: impl Iterator<Item = Arc<str>>,
    ) -> ByGroup<Commits> {
        let mut asked = ByGroup::new();
        asked.extend(groups.map(|group| (group, Commits::new())));
        let mut found = ByGroup::new();
        for (group, answer) in self.call(Call::Read(false), asked).await.unwrap_or_default() {
            let Ok(mut commits) = answer else { continue };
            commits.retain(|_, commit| commit.offset >= 0);
            found.insert(group, commits);
        }
        found
    }

    pub(crate) async fn read(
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

    /// Connects to the coordinators of these groups, so that a [call](Self::call) only has to write. Returns those for which that succeeds.
    pub(crate) async fn connect(&mut self, mut groups: ByGroup<Commits>) -> Result<ByGroup<Commits>, Fault> {
        self.find(groups.keys().cloned().collect()).await?;
        let mut nodes = BTreeMap::new();
        nodes.extend(groups.keys().filter_map(|group| Some((self.node(group)?, ()))));
        let mut logins = self.pipelined.fan_out(nodes, |mut brokers, node, ()| async move {
            let failed = brokers.connection(node).await.is_err().then_some(node);
            (brokers, failed)
        });
        while let Some(ended) = logins.next().await {
            if let Ok(Some(failed)) = ended {
                self.nodes.retain(|_, node| *node != failed);
            }
        }
        groups.retain(|group, _| self.nodes.contains_key(group));
        Ok(groups)
    }

    pub(crate) async fn call(
        &mut self,
        call: Call,
        groups: ByGroup<Commits>,
    ) -> Result<ByGroup<Result<Commits, CallError>>, Fault> {
        self.find(groups.keys().cloned().collect()).await?;
        let (mut by_node, mut found) = (BTreeMap::<i32, Vec<_>>::new(), ByGroup::new());
        // Only a coordinator that answers is remembered.
        for (group, commits) in groups {
            by_node.entry(self.nodes.remove(&group).unwrap_or(-1)).or_default().push((group, commits));
        }
        let mut calls = self.pipelined.fan_out(by_node, |mut brokers, node, groups| async move {
            let answers = call_one(&mut brokers, node, call, &groups).await;
            if answers.is_err() {
                // A commit in flight must not arrive after a newer one.
                brokers.close();
            }
            (brokers, (answers, node, groups))
        });
        // Every broker answers first, so that no commit is in flight when this returns.
        let mut outcome = Ok(());
        while let Some(ended) = calls.next().await {
            let (answers, node, groups) = ended.map_err(|error| Fault::transient(error.to_string()))?;
            let answers = answers.map_err(|fault| outcome = Err(fault)).unwrap_or_default();
            for ((group, _), answer) in groups.into_iter().zip(answers) {
                self.nodes.extend(answer.is_ok().then(|| (group.clone(), node)));
                found.insert(group, answer);
            }
        }
        outcome.map(|()| found)
    }

    /// Commits in the name of a group's placeholder.
    pub(crate) async fn write_as(
        &mut self,
        placeholder: pointsman_core::failover::Placeholder,
        group: &str,
        commits: &Commits,
    ) -> Result<(), Fault> {
        let (side, mut admin) = self.of(group).await?;
        side.ask(admin.commit_in_parts(Some(placeholder), group, commits)).await
    }

    /// Removes the members that a group has left on a cluster that was active. Only they could commit there.
    pub(crate) async fn remove_members(&mut self, group: &str) -> Result<(), Fault> {
        let (side, mut admin) = self.of(group).await?;
        let Some(found) = side.members(&mut admin, group).await? else { return Ok(()) };
        side.ask(admin.remove_from_standby(&side.cluster.name, &found)).await
    }

    async fn find(&mut self, mut groups: Vec<Arc<str>>) -> Result<(), Fault> {
        if self.nodes.len() > KNOWN.max(groups.len()) {
            self.nodes.clear();
        }
        groups.retain(|group| !self.nodes.contains_key(group));
        for some in groups.chunks(PIPELINED) {
            let (side, connection) = self.brokers.connection(self.brokers.side.controller()).await?;
            self.nodes.extend(some.iter().cloned().zip(side.ask(connection.coordinators(some)).await?));
        }
        Ok(())
    }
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
