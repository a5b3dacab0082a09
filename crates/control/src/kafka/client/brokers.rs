//! The connections of one task to the brokers of a cluster. Each request has a deadline.

use super::{fault::Fault, side::Side};
use crate::kafka::{Admin, CallError, Connection};
use pointsman_core::{TopicPartition, limits::COPY_REQUEST};
use std::collections::BTreeMap;
use tokio::{
    task::{JoinError, JoinSet},
    time::timeout,
};

/// How long a leader may wait for its followers: less than [`COPY_REQUEST`].
pub(crate) const ACKS_MS: i32 = 10_000;

pub(crate) struct Brokers {
    pub(crate) side: Side,
    connections: BTreeMap<i32, Connection>,
}

/// The tasks of [`Brokers::fan_out`]. Dropping this ends them, and closes their connections.
pub(crate) struct InFlight<'a, T> {
    lender: &'a mut Brokers,
    tasks: JoinSet<(Brokers, T)>,
}

impl Drop for Brokers {
    fn drop(&mut self) {
        self.close();
    }
}

impl Brokers {
    pub(crate) fn new(side: &Side) -> Self {
        Self { side: side.clone(), connections: BTreeMap::new() }
    }

    pub(crate) async fn connection(&mut self, node: i32) -> Result<(&Side, &mut Connection), Fault> {
        let Self { side, connections } = self;
        let address = side.address(node).map_err(|error| side.fault(&error))?;
        connections.get(&node).inspect(|kept| kept.abandon());
        let connection = side
            .ask(Connection::reopen(connections.remove(&node), &side.dialer, &address, COPY_REQUEST))
            .await?;
        Ok((side, connections.entry(node).or_insert(connection)))
    }

    pub(crate) async fn admin(&mut self, node: i32) -> Result<(&Side, Admin<'_>), Fault> {
        self.connection(node).await.map(|(side, connection)| (side, Admin::Broker(connection)))
    }

    /// With ZooKeeper only the controller changes topics. With KRaft it stands for any broker.
    pub(crate) async fn controller(&mut self) -> Result<(&Side, Admin<'_>), Fault> {
        self.admin(self.side.controller()).await
    }

    pub(crate) async fn leader(&mut self, log: &TopicPartition) -> Result<(&Side, Admin<'_>), Fault> {
        self.admin(self.side.leader(log)?).await
    }

    /// Looks it up each time. `Coordinators` remembers it.
    pub(crate) async fn group_coordinator(&mut self, group: &str) -> Result<(&Side, Admin<'_>), Fault> {
        let node = self.find_coordinator(group).await?;
        self.admin(node).await
    }

    pub(super) async fn find_coordinator(&mut self, group: &str) -> Result<i32, Fault> {
        let (side, mut any) = self.controller().await?;
        side.ask(any.coordinator(group)).await
    }

    /// `None`: Pointsman's user has no right on this transactional id.
    pub(crate) async fn transaction_coordinator(
        &mut self,
        id: &str,
    ) -> Result<Option<(&Side, Admin<'_>)>, Fault> {
        let (side, mut any) = self.controller().await?;
        let Some(node) = side.ask(any.transaction_coordinator(id)).await? else { return Ok(None) };
        self.admin(node).await.map(Some)
    }

    /// Starts a task for the part of each broker. It gets the connection to that broker, and returns it with its result.
    pub(crate) fn fan_out<P, T: Send + 'static, F: Future<Output = (Self, T)> + Send + 'static>(
        &mut self,
        parts: BTreeMap<i32, P>,
        call: impl Fn(Self, i32, P) -> F,
    ) -> InFlight<'_, T> {
        let mut tasks = JoinSet::new();
        for (node, part) in parts {
            let mut lent = Self::new(&self.side);
            lent.connections.extend(self.connections.remove_entry(&node));
            tasks.spawn(call(lent, node, part));
        }
        InFlight { lender: self, tasks }
    }

    /// Gives `call` the connection to a broker, under one deadline with its login; `None`: that has passed. After a failure the
    /// connection is reset, so that the kernel sends no request later.
    pub(crate) async fn exchange<T, F: Future<Output = Result<(T, Connection), CallError>>>(
        &mut self,
        node: i32,
        call: impl FnOnce(Connection) -> F,
    ) -> Option<Result<T, CallError>> {
        let exchange = Box::pin(async {
            let (address, kept) = (self.side.address(node)?, self.connections.remove(&node));
            let connection = Connection::reopen(kept, &self.side.dialer, &address, COPY_REQUEST).await?;
            connection.reset_at_close();
            let (answer, connection) = call(connection).await?;
            self.connections.insert(node, connection);
            Ok(answer)
        });
        timeout(COPY_REQUEST, exchange).await.ok()
    }

    /// Closes all connections. A request in flight must not reach its broker later, when clients may be writing there.
    pub(crate) fn close(&mut self) {
        std::mem::take(&mut self.connections).values().for_each(Connection::abandon);
    }
}

impl<T: 'static> InFlight<'_, T> {
    /// The result of the next task that ends. An error means that it has panicked.
    pub(crate) async fn next(&mut self) -> Option<Result<T, JoinError>> {
        let ended = self.tasks.join_next().await?;
        Some(ended.map(|(mut lent, result)| {
            self.lender.connections.append(&mut lent.connections);
            result
        }))
    }
}
