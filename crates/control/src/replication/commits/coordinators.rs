//! The requests to the group coordinators of one cluster.

use crate::{
    kafka::{
        Admin, CallError,
        admin::groups::{Commit, Commits},
    },
    replication::{
        brokers::Brokers,
        link::{Fault, Link, Side},
    },
};
use std::collections::BTreeMap;

/// Stands for the deletion of a commit. Consumers take it for none.
pub(super) const DELETED: Commit = Commit { offset: -1, metadata: String::new() };

pub(super) struct Coordinators {
    pub(super) brokers: Brokers,
    pub(super) nodes: BTreeMap<Box<str>, i32>,
}

impl Coordinators {
    pub(super) fn new(side: &Side) -> Self {
        Self { brokers: Brokers::new(side), nodes: BTreeMap::new() }
    }

    pub(super) async fn of(&mut self, group: &str) -> Result<(&Side, Admin<'_>), Fault> {
        if !self.nodes.contains_key(group) {
            let (side, mut admin) = self.brokers.controller().await?;
            self.nodes.insert(group.into(), side.ask(admin.coordinator(group)).await?);
        }
        self.brokers.admin(self.nodes[group]).await
    }

    pub(super) async fn committed(&mut self, group: &str) -> Result<Commits, Fault> {
        let (side, mut admin) = self.of(group).await?;
        let mut all = side.ask(admin.committed(group)).await?;
        all.retain(|_, commit| commit.offset >= 0);
        Ok(all)
    }

    /// Fills `nodes` with all groups that can have offsets. After a fault it has those of the other brokers.
    pub(super) async fn list(&mut self) -> Result<(), Fault> {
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

    /// Returns the coordinator's answer. If it refuses a deletion, which needs a further right, it gets [`DELETED`] as a commit.
    pub(super) async fn write(
        &mut self,
        link: &Link,
        group: &str,
        mut commits: Commits,
    ) -> Result<Result<(), CallError>, Fault> {
        let (side, mut admin) = self.of(group).await?;
        let _writing = link.begin_write().await;
        let deleted = Vec::from_iter(
            commits.iter().filter(|(_, commit)| commit.offset < 0).map(|(log, _)| log.clone()),
        );
        let placeholder = link.around.members.placeholder(&side.cluster.name, group);
        side.ask(async {
            if !deleted.is_empty() {
                match admin.delete_commits(group, &deleted).await {
                    Ok(()) => commits.retain(|_, commit| commit.offset >= 0),
                    Err(CallError::Code { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(if commits.is_empty() {
                Ok(())
            } else {
                admin.commit_in_parts(placeholder, group, &commits).await
            })
        })
        .await
    }
}
