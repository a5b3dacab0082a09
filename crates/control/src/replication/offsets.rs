//! Commits on a standby: what they stand for, and how many are written at once.

use crate::{
    kafka::{
        ByGroup, Call, CallError, Coordinators,
        admin::groups::{Commit, Commits},
    },
    replication::{
        commits::entry,
        link::{Fault, Link, Side},
    },
};
use pointsman_core::{log::Log, support::error::UNKNOWN_MEMBER_ID};

/// The number that a commit on a cluster stands for.
pub(super) fn position(log: &Log, side: &Side, commit: &Commit) -> Option<i64> {
    Some(log.last_stamp(&[(side.id, entry(commit.clone())?.0)])?.at.number)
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
