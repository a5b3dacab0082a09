//! The write of one group's commits and deletions.

use crate::{
    kafka::{
        CallError, Coordinators,
        admin::groups::{Commit, Commits},
    },
    replication::link::{Fault, Link},
};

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
