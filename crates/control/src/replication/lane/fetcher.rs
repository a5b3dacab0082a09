//! One connection of a lane to the broker that it reads. Its Fetch stays in flight while the lane works on the answer of another.

use crate::kafka::{Brokers, Fault, Side, admin::records::Results};
use pointsman_core::{
    TopicPartition,
    limits::{COPY_PARTITION_BYTES, COPY_REQUEST},
};
use pointsman_wire::Struct;
use std::{future::pending, mem::take, pin::Pin, time::Duration};
use tokio::sync::OwnedSemaphorePermit;

/// The least time for an answer after the broker's wait has ended.
const TRANSFER: Duration = Duration::from_secs(10);

/// Returns the connection with the result.
type InFlight = Pin<Box<dyn Future<Output = (Brokers, Result<Results<Struct>, Fault>)> + Send>>;

pub(super) struct Fetcher {
    side: Side,
    node: i32,
    /// Between two fetches.
    kept: Option<Brokers>,
    in_flight: Option<InFlight>,
    /// The partitions of that Fetch whose answers still count, with their offsets.
    asked: Vec<(TopicPartition, i64)>,
    loan: Option<OwnedSemaphorePermit>,
}

pub(super) struct Answer {
    pub(super) asked: Vec<(TopicPartition, i64)>,
    pub(super) results: Result<Results<Struct>, Fault>,
    /// It has to be held for as long as the records are.
    _loan: Option<OwnedSemaphorePermit>,
}

impl Fetcher {
    pub(super) fn new(side: &Side, node: i32) -> Self {
        Self { side: side.clone(), node, kept: None, in_flight: None, asked: Vec::new(), loan: None }
    }

    pub(super) fn is_fetching(&self) -> bool {
        self.in_flight.is_some()
    }

    pub(super) fn asked(&self) -> impl Iterator<Item = &TopicPartition> {
        self.asked.iter().map(|(log, _)| log)
    }

    /// Begins a Fetch of so many bytes and those of the loan, unless nothing is wanted. It is sent when its answer is awaited.
    /// The broker waits so long for a first record.
    pub(super) fn begin(
        &mut self,
        wanted: Vec<(TopicPartition, i64)>,
        wait: Duration,
        bytes: usize,
        loan: Option<OwnedSemaphorePermit>,
    ) {
        debug_assert!(!self.is_fetching());
        if wanted.is_empty() {
            return;
        }
        let bytes =
            [COPY_PARTITION_BYTES, bytes + loan.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)];
        let bytes = bytes.map(|bytes| i32::try_from(bytes.max(1)).unwrap_or(i32::MAX));
        let mut brokers = self.kept.take().unwrap_or_else(|| Brokers::new(&self.side));
        let (node, wait_ms) = (self.node, i32::try_from(wait.as_millis()).unwrap_or(i32::MAX));
        let deadline = COPY_REQUEST.max(wait + TRANSFER);
        (self.asked, self.loan) = (wanted.clone(), loan);
        self.in_flight = Some(Box::pin(async move {
            let results = match brokers.admin(node).await {
                Ok((side, mut admin)) => {
                    side.ask_within(deadline, admin.await_records(&wanted, bytes, true, wait_ms)).await
                }
                Err(fault) => Err(fault),
            };
            (brokers, results)
        }));
    }

    /// It never comes without a Fetch in flight. Dropping the future loses nothing.
    pub(super) async fn answer(&mut self) -> Answer {
        let Some(in_flight) = &mut self.in_flight else { return pending().await };
        let (brokers, results) = in_flight.await;
        (self.kept, self.in_flight) = (Some(brokers), None);
        Answer { asked: take(&mut self.asked), results, _loan: self.loan.take() }
    }

    /// The answers about these partitions do not count.
    pub(super) fn ignore(&mut self, is_ignored: impl Fn(&TopicPartition) -> bool) {
        self.asked.retain(|(log, _)| !is_ignored(log));
    }

    pub(super) fn close(&mut self) {
        *self = Self::new(&self.side, self.node);
    }
}
