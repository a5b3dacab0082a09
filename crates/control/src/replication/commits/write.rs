//! The writes of commits and deletions.

use crate::{
    kafka::{
        ByGroup, Call, CallError, Coordinators,
        admin::groups::{Commit, Commits},
    },
    replication::link::{Fault, Link},
};
use std::sync::Arc;

/// Stands for the deletion of a commit. Consumers take it for none.
pub(super) const DELETED: Commit = Commit { offset: -1, metadata: String::new() };

/// Returns the coordinator's answer. If it refuses a deletion, which needs a further right, it gets [`DELETED`] as a commit.
pub(super) async fn write(
    coordinators: &mut Coordinators,
    link: &Link,
    group: &str,
    mut commits: Commits,
) -> Result<Result<(), CallError>, Fault> {
    let (side, mut admin) = coordinators.of(group).await?;
    let _writing = link.begin_write().await;
    let deleted =
        Vec::from_iter(commits.iter().filter(|(_, commit)| commit.offset < 0).map(|(log, _)| log.clone()));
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

/// Writes the commits of many groups without a member's name. Returns the groups whose coordinator has taken them.
pub(super) async fn write_each(
    coordinators: &mut Coordinators,
    link: &Link,
    commits: ByGroup<Commits>,
) -> Vec<Arc<str>> {
    if commits.is_empty() {
        return Vec::new();
    }
    let _writing = link.begin_write().await;
    let answers = coordinators.call(Call::Write, commits).await.unwrap_or_default();
    answers.into_iter().filter_map(|(group, answer)| answer.is_ok().then_some(group)).collect()
}
