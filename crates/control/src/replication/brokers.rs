//! The connections of one task to the brokers of a cluster. Each request has a deadline.

use super::link::{Fault, Side};
use crate::kafka::{
    Admin, CallError, Connection, Log,
    admin::{
        groups::{Group, Protocol},
        offsets::{END, START},
    },
};
use pointsman_core::{
    limits::{COPY_PARTITION_BYTES, COPY_REQUEST},
    log::copy::{BadBatch, Fetched, FetchedBatch},
};
use std::{collections::BTreeMap, ops::Range, slice::from_ref};
use tokio::time::timeout;

/// How long a leader may wait for its followers: less than [`COPY_REQUEST`].
pub(crate) const ACKS_MS: i32 = 10_000;

/// A broker answers a Fetch without any partition only for this reason (KIP-219). It then delays the next request of that connection.
pub(crate) const THROTTLED: &str = "the fetch quota of Pointsman's user is used up";
const THROTTLED_ATTEMPTS: usize = 20;

pub(crate) struct Brokers {
    pub(crate) side: Side,
    connections: BTreeMap<i32, Connection>,
}

impl Side {
    pub(crate) fn leader(&self, (topic, index): &Log) -> Result<i32, Fault> {
        self.cluster
            .topology
            .load()
            .leader(topic, *index)
            .ok_or_else(|| self.transient("the partition has no leader"))
    }

    /// −1: it is unknown.
    pub(crate) fn leader_epoch(&self, (topic, index): &Log) -> i32 {
        let topology = self.cluster.topology.load();
        let partition = topology.topics.get(topic).zip(usize::try_from(*index).ok());
        partition.and_then(|(topic, at)| topic.partitions.get(at)).map_or(-1, |partition| partition.epoch)
    }

    pub(crate) fn topic_id(&self, topic: &str) -> Option<uuid::Uuid> {
        self.cluster.topology.load().topics.get(topic).map(|topic| topic.id)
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

    /// Gives a request its deadline.
    pub(crate) fn ask<T>(
        &self,
        request: impl Future<Output = Result<T, CallError>>,
    ) -> impl Future<Output = Result<T, Fault>> {
        let request = Box::pin(request);
        async {
            timeout(COPY_REQUEST, request)
                .await
                .map_err(|_| self.transient("a broker does not answer"))?
                .map_err(|error| self.fault(&error))
        }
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
        let address = side
            .cluster
            .topology
            .load()
            .address(node)
            .cloned()
            .ok_or_else(|| side.transient("a broker has no address"))?;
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
        let node = self.side.cluster.topology.load().controller.or_else(|| self.side.nodes().pop());
        self.admin(node.unwrap_or(-1)).await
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

    /// The leader epoch of a partition, as its leader says now. Fails if that has another topic than the topology.
    pub(crate) async fn present_epoch(&mut self, log @ (topic, index): &Log) -> Result<i32, Fault> {
        let (side, mut admin) = self.admin(self.side.leader(log)?).await?;
        let found = side.ask(admin.metadata(4, Some(from_ref(topic)))).await?.observation(false).topics;
        let same = found.first().filter(|found| Some(found.id) == side.topic_id(topic));
        let partition = same.and_then(|topic| topic.partitions.get(usize::try_from(*index).ok()?));
        partition
            .map(|partition| partition.epoch)
            .ok_or_else(|| side.transient("the topic was created again"))
    }

    /// The offsets of these logs. Those with an error are left out.
    pub(crate) async fn offsets(&mut self, logs: &[Log]) -> BTreeMap<Log, Range<i64>> {
        let (mut led, mut found) = (BTreeMap::<i32, Vec<Log>>::new(), BTreeMap::new());
        for log in logs {
            if let Ok(leader) = self.side.leader(log) {
                led.entry(leader).or_default().push(log.clone());
            }
        }
        for (node, logs) in led {
            let Ok((side, mut admin)) = self.admin(node).await else { continue };
            let both =
                side.ask(async { Ok((admin.poll(&logs, START).await?, admin.poll(&logs, END).await?)) });
            let Ok((starts, ends)) = both.await else { continue };
            let starts = BTreeMap::from_iter(starts.found);
            found.extend(
                ends.found
                    .into_iter()
                    .filter_map(|(at, end)| Some((logs[at].clone(), *starts.get(&at)?..end))),
            );
        }
        found
    }

    /// The batches with these offsets, with one request for each leader. Large batches and errors are left out.
    pub(crate) async fn batches_at(
        &mut self,
        wanted: &[(Log, i64)],
        only_committed: bool,
    ) -> BTreeMap<Log, Fetched> {
        const BYTES: [i32; 2] = [32 << 10, 8 << 20];
        let mut found = BTreeMap::new();
        for node in self.side.nodes() {
            let led: Vec<_> =
                wanted.iter().filter(|(log, _)| self.side.leader(log) == Ok(node)).cloned().collect();
            if led.is_empty() {
                continue;
            }
            let Ok((side, mut admin)) = self.admin(node).await else { continue };
            let answers = side.ask(admin.fetch(&led, BYTES, only_committed)).await.unwrap_or_default();
            found.extend(answers.into_iter().filter_map(|(log, of)| Some((log, Fetched::from(of.ok()?)))));
        }
        found.retain(|_, fetched| fetched.batches().is_ok_and(|batches| !batches.is_empty()));
        found
    }

    /// Closes all connections. A request in flight must not reach its broker later, when clients may be writing there.
    pub(crate) fn close(&mut self) {
        std::mem::take(&mut self.connections).values().for_each(Connection::abandon);
    }

    /// For a long read, which a used-up quota must only delay.
    pub(crate) async fn read_on(
        &mut self,
        log: &Log,
        offset: i64,
        only_committed: bool,
    ) -> Result<Fetched, Fault> {
        for _ in 0..THROTTLED_ATTEMPTS {
            match self.read(log, offset, usize::MAX, only_committed).await {
                Err(fault) if fault == self.side.transient(THROTTLED) => {}
                outcome => return outcome,
            }
        }
        Err(self.side.transient(THROTTLED))
    }

    /// Visits the batches with these offsets.
    pub(crate) async fn scan(
        &mut self,
        log: &Log,
        mut offsets: Range<i64>,
        only_committed: bool,
        mut visit: impl FnMut(&FetchedBatch<'_>) -> Result<(), BadBatch>,
    ) -> Result<(), Fault> {
        while !offsets.is_empty() {
            let fetched = self.read_on(log, offsets.start, only_committed).await?;
            let batches = fetched.batches()?;
            let next = batches.last().map(FetchedBatch::end).filter(|next| *next > offsets.start);
            offsets.start = next.ok_or_else(|| self.side.transient("its records cannot be read"))?;
            batches.iter().filter(|batch| batch.header.base_offset < offsets.end).try_for_each(&mut visit)?;
        }
        Ok(())
    }

    /// Reads one partition without waiting. It returns at least one batch, if there is any.
    pub(crate) async fn read(
        &mut self,
        log: &Log,
        offset: i64,
        bytes: usize,
        only_committed: bool,
    ) -> Result<Fetched, Fault> {
        let (side, mut admin) = self.admin(self.side.leader(log)?).await?;
        let (wanted, bytes) =
            ([(log.clone(), offset)], i32::try_from(bytes.min(COPY_PARTITION_BYTES)).unwrap_or(0));
        let answer = side.ask(admin.fetch(&wanted, [bytes; 2], only_committed)).await?.remove(log);
        answer
            .ok_or_else(|| side.transient(THROTTLED))?
            .map(Fetched::from)
            .map_err(|error| side.fault(&error))
    }
}
