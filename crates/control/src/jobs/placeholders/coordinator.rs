//! How a placeholder reaches the coordinator of its group. One unanswered request must not use up its session.

use crate::kafka::{
    Admin, CallError, Connection,
    admin::groups::{Group, Protocol},
};
use pointsman_core::{
    cluster::{Cluster, topology::NodeId},
    groups::members::Placeholder,
    limits::PLACEHOLDER_SESSION,
    support::error::{
        COORDINATOR_LOAD_IN_PROGRESS, GROUP_AUTHORIZATION_FAILED, NOT_COORDINATOR, REBALANCE_IN_PROGRESS,
    },
};
use pointsman_socket::Dialer;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Deadline of a step that no broker delays, such as a login.
pub(super) const STEP: Duration = Duration::from_secs(3);
/// Deadline of a request that is repeated. A session outlasts two of them.
const ANSWER: Duration = Duration::from_secs(2);
/// Kafka replaces a silent coordinator after 9 s by default, and the next one begins all sessions anew.
const REPLACEMENT: Duration = Duration::from_secs(9);
const RETRY: Duration = Duration::from_millis(100);

/// The brokers of a cluster, with its dialer.
pub(super) struct Brokers<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) dialer: Dialer,
}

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

impl Brokers<'_> {
    /// Asks one broker after another, for as long as a placeholder lasts without a heartbeat. The one that has `failed` comes last.
    pub(super) async fn coordinator(
        &self,
        group: &str,
        mut failed: Option<NodeId>,
    ) -> Result<Coordinator, CallError> {
        let until = Instant::now() + PLACEHOLDER_SESSION + failed.map_or(Duration::ZERO, |_| REPLACEMENT);
        loop {
            let asked = self.listed_after(failed);
            match self.ask(asked, group).await {
                Err(error) if !is_denied(&error) && Instant::now() < until => failed = Some(asked),
                found => return found,
            }
            sleep(RETRY).await;
        }
    }

    async fn ask(&self, asked: NodeId, group: &str) -> Result<Coordinator, CallError> {
        let mut broker = self.open(asked).await?;
        let node = within(ANSWER, Admin::Broker(&mut broker).coordinator(group)).await?;
        let connection = if node == asked { broker } else { self.open(node).await? };
        Ok(Coordinator { connection, node, group: group.into() })
    }

    pub(super) async fn open(&self, node: NodeId) -> Result<Connection, CallError> {
        let address = self.cluster.topology.load().brokers.get(&node).map(|of| of.address.clone());
        let address = address.ok_or_else(|| CallError::Unanswered("a broker has no address".into()))?;
        within(STEP, Connection::open(&self.dialer, &address, STEP)).await
    }

    /// The next listed broker in a circle, or -1.
    pub(super) fn listed_after(&self, last: Option<NodeId>) -> NodeId {
        let topology = self.cluster.topology.load();
        let listed = topology.brokers.iter().filter(|(_, of)| of.listed).map(|(node, _)| *node);
        listed.min_by_key(|node| (Some(*node) <= last, *node)).unwrap_or(-1)
    }
}

impl Coordinator {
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

pub(super) async fn within<T>(
    patience: Duration,
    step: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    timeout(patience, step).await.unwrap_or_else(|_| Err(CallError::Unanswered("no answer in time".into())))
}

pub(super) fn is_denied(error: &CallError) -> bool {
    matches!(error, CallError::Code { code: GROUP_AUTHORIZATION_FAILED, .. })
}
