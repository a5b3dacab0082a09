//! One cluster as its client knows it: who leads what, and how long a request may take.

use super::{
    asker::Asker,
    fault::{Cause, Fault},
};
use crate::{
    kafka::{
        Admin, CallError, Connection,
        admin::groups::{Group, Protocol},
    },
    tasks::Boxed,
};
use pointsman_core::{
    TopicPartition,
    cluster::{Cluster, NodeId},
    config::Address,
    limits::COPY_REQUEST,
    log::ClusterId,
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

/// A cluster, with the handles of the tasks that watch it.
#[derive(Clone)]
pub(crate) struct Side {
    pub(crate) id: ClusterId,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) dialer: Dialer,
    pub(crate) asker: Asker,
    pub(crate) look_up: Arc<LookUp>,
}

/// Polls the metadata of topics soon.
type LookUp = dyn Fn(&[Arc<str>]) + Send + Sync;

impl Side {
    /// For work outside a chain's logs: its id means nothing, and it can request no polls. `dialer`: that of the cluster.
    pub(crate) fn detached(cluster: Arc<Cluster>, dialer: Dialer) -> Self {
        let look_up = Arc::new(|_: &[Arc<str>]| ());
        Self { id: ClusterId(0), cluster, dialer, asker: Asker::detached(), look_up }
    }

    pub(crate) fn leader(&self, log @ (topic, index): &TopicPartition) -> Result<i32, Fault> {
        self.cluster.topology.load().leader(topic, *index).ok_or_else(|| self.fault(Cause::NoLeader).at(log))
    }

    /// Each leader's parts, in their order. Partitions without a leader are left out.
    pub(crate) fn by_leader<T>(
        &self,
        parts: impl IntoIterator<Item = (TopicPartition, T)>,
    ) -> BTreeMap<NodeId, Vec<(TopicPartition, T)>> {
        let mut led = BTreeMap::<NodeId, Vec<_>>::new();
        for (log, part) in parts {
            if let Ok(node) = self.leader(&log) {
                led.entry(node).or_default().push((log, part));
            }
        }
        led
    }

    /// −1: it is unknown.
    pub(crate) fn leader_epoch(&self, (topic, index): &TopicPartition) -> i32 {
        let topology = self.cluster.topology.load();
        let partition = topology.topics.get(topic).zip(usize::try_from(*index).ok());
        partition.and_then(|(topic, at)| topic.partitions.get(at)).map_or(-1, |partition| partition.epoch)
    }

    pub(crate) fn topic_id(&self, topic: &str) -> Option<uuid::Uuid> {
        self.cluster.topology.load().topics.get(topic).map(|topic| topic.id)
    }

    pub(crate) fn landmark(&self) -> Option<pointsman_core::cluster::Landmark> {
        pointsman_core::cluster::Landmark::of(&self.cluster.topology.load())
    }

    /// The brokers that the cluster lists.
    pub(crate) fn nodes(&self) -> Vec<i32> {
        self.cluster
            .topology
            .load()
            .brokers
            .iter()
            .filter(|(_, of)| of.listed)
            .map(|(node, _)| *node)
            .collect()
    }

    /// The next listed broker in a circle, or −1.
    pub(crate) fn listed_after(&self, last: Option<NodeId>) -> NodeId {
        self.nodes().into_iter().min_by_key(|node| (Some(*node) <= last, *node)).unwrap_or(-1)
    }

    /// The controller, or else any listed broker, or −1.
    pub(super) fn controller(&self) -> NodeId {
        self.cluster.topology.load().controller.or_else(|| self.nodes().pop()).unwrap_or(-1)
    }

    pub(crate) fn address(&self, node: NodeId) -> Result<Address, CallError> {
        let address = self.cluster.topology.load().address(node).cloned();
        address.ok_or_else(|| CallError::Unanswered("a broker has no address".into()))
    }

    /// A new connection, which the caller keeps.
    pub(crate) async fn open(&self, node: NodeId, deadline: Duration) -> Result<Connection, CallError> {
        let address = self.address(node)?;
        within(deadline, Connection::open(&self.dialer, &address, deadline)).await
    }

    /// The same to the coordinator that one broker names for a group. The deadlines are those of each login, and of the answer.
    pub(crate) async fn open_coordinator(
        &self,
        asked: NodeId,
        group: &str,
        [login, answer]: [Duration; 2],
    ) -> Result<(NodeId, Connection), CallError> {
        let mut broker = self.open(asked, login).await?;
        let node = within(answer, Admin::Broker(&mut broker).coordinator(group)).await?;
        Ok((node, if node == asked { broker } else { self.open(node, login).await? }))
    }

    /// Gives a request its deadline.
    pub(crate) fn ask<'a, T: 'a>(
        &'a self,
        request: impl Future<Output = Result<T, CallError>> + Send + 'a,
    ) -> impl Future<Output = Result<T, Fault>> + Send + 'a {
        self.ask_within(COPY_REQUEST, request)
    }

    /// The same for a request that the broker may hold for longer.
    pub(crate) fn ask_within<'a, T: 'a>(
        &'a self,
        deadline: Duration,
        request: impl Future<Output = Result<T, CallError>> + Send + 'a,
    ) -> impl Future<Output = Result<T, Fault>> + Send + 'a {
        self.ask_boxed(deadline, Box::pin(request))
    }

    /// Compiled once for each type of answer, and not for each request.
    async fn ask_boxed<T>(
        &self,
        deadline: Duration,
        request: Boxed<'_, Result<T, CallError>>,
    ) -> Result<T, Fault> {
        let answer = timeout(deadline, request).await;
        answer.map_err(|_| self.no_answer())?.map_err(|error| self.fault(&error))
    }

    /// The part of a response about one partition.
    pub(crate) fn part<T>(&self, part: Option<Result<T, CallError>>) -> Result<T, Fault> {
        part.ok_or_else(|| self.transient("a response lacks the partition"))?
            .map_err(|error| self.fault(&error))
    }

    /// A group of either protocol; `None`: it has no members.
    pub(crate) async fn members(
        &self,
        coordinator: &mut Admin<'_>,
        group: &str,
    ) -> Result<Option<Group>, Fault> {
        for protocol in [Protocol::Classic, Protocol::Heartbeat] {
            let described = self.ask(coordinator.describe(protocol, &[group.to_owned()])).await?.pop();
            if let Some(found) = described.and_then(Result::ok).filter(|found| !found.members.is_empty()) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// A condition on this cluster that should end by itself.
    pub(crate) fn transient(&self, why: &str) -> Fault {
        Fault::transient(why).on(&self.cluster)
    }

    /// A fault of this cluster. Its cause decides whether it needs an operator.
    pub(crate) fn fault(&self, cause: impl Into<Cause>) -> Fault {
        let cause: Cause = cause.into();
        Fault::from(cause).on(&self.cluster)
    }

    pub(crate) fn no_answer(&self) -> Fault {
        self.fault(Cause::NoAnswer)
    }
}

/// Gives one or several requests a deadline of the caller's choice.
pub(crate) fn within<T>(
    deadline: Duration,
    requests: impl Future<Output = Result<T, CallError>>,
) -> impl Future<Output = Result<T, CallError>> {
    let requests = Box::pin(requests);
    async move { timeout(deadline, requests).await.map_err(|_| CallError::late(deadline))? }
}
