//! How a placeholder reaches the coordinator of its group. One unanswered request must not use up its session.

use crate::kafka::{
    Admin, CallError, Connection, Side,
    admin::groups::{Group, Protocol},
    within,
};
use pointsman_core::{
    cluster::topology::NodeId,
    groups::members::Placeholder,
    limits::PLACEHOLDER_SESSION,
    support::error::{
        COORDINATOR_LOAD_IN_PROGRESS, GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR, REBALANCE_IN_PROGRESS,
    },
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Deadline of a step that no broker delays, such as a login.
pub(super) const STEP: Duration = Duration::from_secs(3);
/// Deadline of a request that is repeated. A session outlasts two of them.
const ANSWER: Duration = Duration::from_secs(2);
/// Kafka replaces a silent coordinator after 9 s by default, and the next one begins all sessions anew.
const REPLACEMENT: Duration = Duration::from_secs(9);
const RETRY: Duration = Duration::from_millis(100);

/// A connection to the coordinator of a group.
pub(super) struct Coordinator {
    connection: Connection,
    pub(super) node: NodeId,
    pub(super) group: String,
}

/// What a heartbeat shows.
pub(super) enum Seen {
    Stable,
    Rebalancing(Group),
    /// The placeholder is no member any more.
    Gone,
}

impl Coordinator {
    /// Asks one broker after another, for as long as a placeholder lasts without a heartbeat. The one that has `failed` comes last.
    pub(super) async fn find(
        side: &Side,
        group: &str,
        mut failed: Option<NodeId>,
    ) -> Result<Self, CallError> {
        let until = Instant::now() + PLACEHOLDER_SESSION + failed.map_or(Duration::ZERO, |_| REPLACEMENT);
        loop {
            let asked = side.listed_after(failed);
            match side.open_coordinator(asked, group, [STEP, ANSWER]).await {
                Err(error) if !is_denied(&error) && Instant::now() < until => failed = Some(asked),
                found => {
                    return found.map(|(node, connection)| Self { connection, node, group: group.into() });
                }
            }
            sleep(RETRY).await;
        }
    }

    pub(super) fn admin(&mut self) -> Admin<'_> {
        Admin::Broker(&mut self.connection)
    }

    pub(super) async fn describe(&mut self) -> Result<Group, CallError> {
        let group = std::slice::from_ref(&self.group);
        let mut all = Admin::Broker(&mut self.connection).describe(Protocol::Classic, group).await?;
        all.pop().ok_or_else(|| CallError::Unanswered("a response lacks the group".into()))?
    }

    /// After an error this connection is of no use.
    pub(super) async fn heartbeat(&mut self, own: &Placeholder) -> Result<Seen, CallError> {
        match within(ANSWER, Admin::Broker(&mut self.connection).heartbeat(&self.group, own)).await? {
            0 => Ok(Seen::Stable),
            REBALANCE_IN_PROGRESS => within(ANSWER, self.describe()).await.map(Seen::Rebalancing),
            COORDINATOR_LOAD_IN_PROGRESS..=NOT_COORDINATOR => {
                Err(CallError::Unanswered("the coordinator has moved".into()))
            }
            _ => Ok(Seen::Gone),
        }
    }
}

pub(super) fn is_denied(error: &CallError) -> bool {
    matches!(error, CallError::Code { code: GROUP_AUTHORIZATION_FAILED, .. })
}
