//! Requests to the leaders of partitions, to all brokers at the same time. They pass no session, so nothing in them is translated or held.

use crate::{
    jobs::migration::job::Stop,
    kafka::{Admin, CallError, Connection, Log, admin::records::Results},
    replication::RUN_ENDED,
};
use bytes::Bytes;
use pointsman_core::{
    cluster::{Cluster, NodeId},
    limits::{COPY_PARTITION_BYTES, COPY_REQUEST, COPY_WINDOW, MIGRATION_FETCH},
    log::copy::Fetched,
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, sync::Arc};
use tokio::{task::JoinSet, time::timeout};

/// How long a leader may wait for its followers: less than [`COPY_REQUEST`].
const REPLICATION_MS: i32 = 10_000;

/// The answer for each requested partition.
type Answers<T> = Result<BTreeMap<Log, T>, Stop>;

/// Connections to the brokers of one cluster.
pub(super) struct Leaders {
    pub(super) cluster: Arc<Cluster>,
    /// A broker has refused to continue a run.
    pub(super) has_ended_run: bool,
    dialer: Dialer,
    connections: BTreeMap<NodeId, Connection>,
}

impl Leaders {
    pub(super) fn new(cluster: &Arc<Cluster>, dialer: &Dialer) -> Self {
        Self {
            cluster: cluster.clone(),
            has_ended_run: false,
            dialer: dialer.of(&cluster.name),
            connections: BTreeMap::new(),
        }
    }

    /// Reads committed records from these offsets on, without waiting for any. `max_bytes`: of each broker.
    pub(super) async fn fetch(&mut self, offsets: Vec<(Log, i64)>, max_bytes: u64) -> Answers<Fetched> {
        let limits = [COPY_PARTITION_BYTES as u64, MIGRATION_FETCH];
        let max_bytes = limits.map(|limit| i32::try_from(limit.min(max_bytes)).unwrap_or(i32::MAX));
        let fetch = move |mut broker, offsets: Vec<_>| async move {
            Ok((Admin::Broker(&mut broker).fetch(&offsets, max_bytes, true).await?, broker))
        };
        Ok(self.split(offsets, fetch).await?.into_iter().map(|(log, of)| (log, of.into())).collect())
    }

    /// Appends a window of batches to each of these partitions, and returns their offsets. The partitions of a topic must be adjacent.
    pub(super) async fn produce(&mut self, windows: Vec<(Log, Vec<Bytes>)>) -> Answers<Vec<i64>> {
        let produce = |mut broker: Connection, windows: Vec<(Log, Vec<Bytes>)>| async move {
            let mut requests = vec![Vec::new(); COPY_WINDOW];
            for (log, window) in &windows {
                requests.iter_mut().zip(window).for_each(|(to, batch)| to.push((log.clone(), batch.clone())));
            }
            requests.retain(|batches| !batches.is_empty());
            let mut answers = broker.produce_all(&requests, REPLICATION_MS).await?;
            let mut offsets = |log: &Log| answers.iter_mut().filter_map(|of| of.remove(log)).collect();
            Ok((windows.iter().map(|(log, _)| (log.clone(), offsets(log))).collect(), broker))
        };
        self.split(windows, produce).await
    }

    /// Gives each leader its parts with `ask`. Fails unless all are answered without an error.
    async fn split<P: Send + 'static, T: Send + 'static, F>(
        &mut self,
        parts: Vec<(Log, P)>,
        ask: impl FnOnce(Connection, Vec<(Log, P)>) -> F + Copy + Send + 'static,
    ) -> Answers<T>
    where
        F: Future<Output = Result<(Results<T>, Connection), CallError>> + Send,
    {
        let (mut by_leader, mut logs) = (BTreeMap::<NodeId, Vec<_>>::new(), Vec::new());
        for (log, part) in parts {
            logs.push(log.clone());
            by_leader.entry(self.leader(&log)?).or_default().push((log, part));
        }
        let (mut exchanges, mut results) = (JoinSet::new(), Results::new());
        for (node, parts) in by_leader {
            let address = self.cluster.topology.load().address(node).cloned();
            let address = address.ok_or_else(|| self.failed("a leader has no address"))?;
            let (kept, dialer) = (self.connections.remove(&node), self.dialer.clone());
            let exchange = Box::pin(async move {
                ask(Connection::reopen(kept, &dialer, &address, COPY_REQUEST).await?, parts).await
            });
            exchanges.spawn(async move { (node, timeout(COPY_REQUEST, exchange).await) });
        }
        while let Some(ended) = exchanges.join_next().await {
            match ended.map_err(|why| self.failed(&why.to_string()))? {
                (node, Ok(Ok((more, connection)))) => {
                    self.connections.insert(node, connection);
                    results.extend(more);
                }
                (node, Ok(Err(why))) => return Err(self.failed(&format!("broker {node}: {why}"))),
                (node, Err(_)) => return Err(self.failed(&format!("broker {node} does not answer"))),
            }
        }
        self.has_ended_run = results
            .values()
            .any(|of| matches!(of, Err(CallError::Code { code, .. }) if RUN_ENDED.contains(code)));
        let answer = |log: Log| {
            let result = results.remove(&log).ok_or_else(|| self.failed("an answer lacks a partition"))?;
            result.map_err(|error| self.stop(&log, &error)).map(|answer| (log, answer))
        };
        logs.into_iter().map(answer).collect()
    }

    fn leader(&self, (topic, index): &Log) -> Result<NodeId, Stop> {
        let leader = self.cluster.topology.load().leader(topic, *index);
        leader.ok_or_else(|| self.failed(&format!("partition {index} has no leader")).of(topic))
    }

    fn stop(&self, (topic, index): &Log, error: &CallError) -> Stop {
        let CallError::Code { code, .. } = error else { return self.failed(&error.to_string()) };
        let name = &self.cluster.name;
        let why = format!("cluster {name} answered the copy of partition {index} with error code {code}");
        let remedy = match code {
            10 | 18 => "raise max.message.bytes and segment.bytes there",
            29 | 31 => "allow Pointsman's user to read and write the topic there",
            32 => "let the topic accept the records' timestamps there",
            87 => "a record is invalid there, for example because it has no key",
            _ => return Stop::Failed(why).of(topic),
        };
        Stop::Refused(format!("{why}: {remedy}")).of(topic)
    }

    fn failed(&self, why: &str) -> Stop {
        Stop::Failed(format!("cluster {}: {why}", self.cluster.name))
    }
}
