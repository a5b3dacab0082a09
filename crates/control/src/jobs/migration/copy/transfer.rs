//! The fetches and writes of a copy. One failed partition stops the attempt. They pass no session, so nothing is translated or held.

use crate::{
    jobs::migration::job::Stop,
    kafka::{Admin, Brokers, CallError, Connection, Side, admin::records::Results},
    replication::driver::{self, Window, Written},
};
use pointsman_core::{
    TopicPartition,
    cluster::{Cluster, NodeId},
    limits::{COPY_PARTITION_BYTES, MIGRATION_FETCH},
    log::copy::Fetched,
    support::error::{
        CLUSTER_AUTHORIZATION_FAILED, INVALID_RECORD, INVALID_TIMESTAMP, MESSAGE_TOO_LARGE,
        RECORD_LIST_TOO_LARGE, TOPIC_AUTHORIZATION_FAILED,
    },
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, sync::Arc};

/// The answer for each requested partition.
type Answers<T> = Result<BTreeMap<TopicPartition, T>, Stop>;

/// The copy's requests to one cluster.
pub(super) struct Transfer {
    brokers: Brokers,
    /// A broker has refused to continue a run.
    pub(super) has_ended_run: bool,
}

impl Transfer {
    pub(super) fn new(cluster: &Arc<Cluster>, dialer: &Dialer) -> Self {
        let side = Side::detached(cluster.clone(), dialer.of(&cluster.name));
        Self { brokers: Brokers::new(&side), has_ended_run: false }
    }

    pub(super) fn cluster(&self) -> &str {
        &self.brokers.side.cluster.name
    }

    /// Reads committed records from these offsets on, without waiting for any. `max_bytes`: of each broker.
    pub(super) async fn fetch(
        &mut self,
        offsets: Vec<(TopicPartition, i64)>,
        max_bytes: u64,
    ) -> Answers<Fetched> {
        let limits = [COPY_PARTITION_BYTES as u64, MIGRATION_FETCH];
        let max_bytes = limits.map(|limit| i32::try_from(limit.min(max_bytes)).unwrap_or(i32::MAX));
        let fetch = move |mut broker, offsets: Vec<_>| async move {
            Ok((Admin::Broker(&mut broker).fetch(&offsets, max_bytes, true).await?, broker))
        };
        Ok(self.split(offsets, fetch).await?.into_iter().map(|(log, of)| (log, of.into())).collect())
    }

    /// Returns for each partition whether all batches have got their offsets. The partitions of a topic must be adjacent.
    pub(super) async fn produce(&mut self, windows: Vec<(TopicPartition, Window)>) -> Answers<bool> {
        let produce = |mut broker: Connection, windows: Vec<(TopicPartition, Window)>| async move {
            let windows = windows.into_iter().map(|(_, window)| window).collect();
            Ok((outcomes(driver::produce(&mut broker, windows).await?), broker))
        };
        self.split(windows, produce).await
    }

    /// Gives each leader its parts with `ask`. Fails unless all are answered without an error.
    async fn split<P: Send + 'static, T: Send + 'static, F>(
        &mut self,
        parts: Vec<(TopicPartition, P)>,
        ask: impl FnOnce(Connection, Vec<(TopicPartition, P)>) -> F + Copy + Send + 'static,
    ) -> Answers<T>
    where
        F: Future<Output = Result<(Results<T>, Connection), CallError>> + Send,
    {
        let (mut by_leader, mut logs) = (BTreeMap::<NodeId, Vec<_>>::new(), Vec::new());
        for (log, part) in parts {
            logs.push(log.clone());
            by_leader.entry(self.leader(&log)?).or_default().push((log, part));
        }
        let (cluster, mut results) = (self.brokers.side.cluster.clone(), Results::new());
        let failed = |why: &str| failed(&cluster.name, why);
        if by_leader.keys().any(|node| self.brokers.side.address(*node).is_err()) {
            return Err(failed("a leader has no address"));
        }
        let mut exchanges = self.brokers.fan_out(by_leader, move |mut brokers, node, parts| async move {
            let answers = brokers.exchange(node, move |connection| ask(connection, parts)).await;
            (brokers, (node, answers))
        });
        while let Some(ended) = exchanges.next().await {
            match ended.map_err(|why| failed(&why.to_string()))? {
                (_, Some(Ok(more))) => results.extend(more),
                (node, Some(Err(why))) => return Err(failed(&format!("broker {node}: {why}"))),
                (node, None) => return Err(failed(&format!("broker {node} does not answer"))),
            }
        }
        self.has_ended_run = results.values().any(|result| result.as_ref().is_err_and(driver::ends_run));
        let answer = |log: TopicPartition| {
            let result = results.remove(&log).ok_or_else(|| failed("an answer lacks a partition"))?;
            result.map_err(|error| self.stop(&log, &error)).map(|answer| (log, answer))
        };
        logs.into_iter().map(answer).collect()
    }

    fn leader(&self, log @ (topic, index): &TopicPartition) -> Result<NodeId, Stop> {
        let leader = self.brokers.side.leader(log);
        leader.map_err(|_| failed(self.cluster(), &format!("partition {index} has no leader")).of(topic))
    }

    fn stop(&self, (topic, index): &TopicPartition, error: &CallError) -> Stop {
        let CallError::Code { code, .. } = error else { return failed(self.cluster(), &error.to_string()) };
        let name = self.cluster();
        let why = format!("cluster {name} answered the copy of partition {index} with error code {code}");
        let remedy = match *code {
            MESSAGE_TOO_LARGE | RECORD_LIST_TOO_LARGE => "raise max.message.bytes and segment.bytes there",
            TOPIC_AUTHORIZATION_FAILED | CLUSTER_AUTHORIZATION_FAILED => {
                "allow Pointsman's user to read and write the topic there"
            }
            INVALID_TIMESTAMP => "let the topic accept the records' timestamps there",
            INVALID_RECORD => "a record is invalid there, for example because it has no key",
            _ => return Stop::Failed(why).of(topic),
        };
        Stop::Refused(format!("{why}: {remedy}")).of(topic)
    }
}

/// For each partition its first error, or else whether all its batches are placed.
fn outcomes(all: Vec<Written>) -> Results<bool> {
    let mut outcomes = Results::new();
    for written in all {
        let is_placed = written.is_placed();
        let outcome = outcomes.entry(written.batch.log).or_insert(Ok(true));
        if let Ok(are_placed) = *outcome {
            *outcome = written.answer.transpose().map(|_| are_placed && is_placed);
        }
    }
    outcomes
}

fn failed(cluster: &str, why: &str) -> Stop {
    Stop::Failed(format!("cluster {cluster}: {why}"))
}
