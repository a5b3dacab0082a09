//! Requests about transactions and their producers (KIP-664).

use super::{Admin, TOPICS, strings};
use crate::kafka::{CallError, Log};
use pointsman_core::{
    observe::status::InterruptedTransaction,
    rules::transactions::{CONCURRENT, TRANSACTIONAL_ID_AUTHORIZATION_FAILED as DENIED},
    support::error::{COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR},
};
use pointsman_wire::{ApiKey, Struct, Value};
use std::{collections::BTreeMap, sync::Arc};

/// The states of a transaction that is open, or whose markers are being written.
const INCOMPLETE: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
const NOT_READY: [i16; 3] = [COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR];
const ID_NOT_FOUND: i16 = 105;

/// The producers that have written to a partition in a transaction, as far as its leader remembers.
pub(crate) struct Writers {
    pub(crate) ids: Vec<i64>,
    /// The offset at which the first open transaction begins.
    pub(crate) first_open: Option<i64>,
}

/// What has come of an abort.
pub(crate) enum Abort {
    /// The coordinator has begun it, or has been busy.
    Asked,
    /// The transaction has ended, or the broker cannot say whose it is (before Kafka 3.0).
    NotFound,
    /// The user lacks `Write` on that id.
    Denied,
}

impl Admin<'_> {
    /// Its node id; `None`: the user has no right on this transactional id.
    pub(crate) async fn transaction_coordinator(&mut self, id: &str) -> Result<Option<i32>, CallError> {
        match self.coordinator_of(1, id).await {
            Err(CallError::Code { code: DENIED, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Aborts a transaction if it is still open, and fences its producer as a time-out does.
    pub(crate) async fn abort(&mut self, open: &InterruptedTransaction) -> Result<Abort, CallError> {
        match self.fence(open).await {
            Err(CallError::Code { code: CONCURRENT, .. }) => Ok(Abort::Asked),
            Err(CallError::Code { code: ID_NOT_FOUND, .. }) => Ok(Abort::NotFound),
            Err(CallError::Code { code: DENIED, .. }) => Ok(Abort::Denied),
            outcome => outcome,
        }
    }

    async fn fence(&mut self, open: &InterruptedTransaction) -> Result<Abort, CallError> {
        if !self.lists_transactions() {
            return Ok(Abort::NotFound);
        }
        let request = Struct::new().with("TransactionalIds", strings(&[&open.transactional_id]));
        let described = self.call(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0, request).await?;
        // A cluster that has lost its data gives the same ids again, but later.
        let same = described.structs("TransactionStates").find(|found| {
            found.str("TransactionState") == "Ongoing"
                && (found.int("ProducerId"), found.i16("ProducerEpoch"))
                    == (open.producer_id, open.producer_epoch)
                && found.int("TransactionStartTimeMs") < open.until_ms.cast_signed()
        });
        let Some(timeout) = same.map(|found| found.i32("TransactionTimeoutMs")) else {
            return Ok(Abort::NotFound);
        };
        let request = Struct::new()
            .with("TransactionalId", &*open.transactional_id)
            .with("TransactionTimeoutMs", timeout);
        self.call(ApiKey::INIT_PRODUCER_ID, 0..=2, request).await.map(|_| Abort::Asked)
    }

    /// Whether coordinators can be asked for their transactions (Kafka 3.0).
    pub(crate) fn lists_transactions(&self) -> bool {
        self.offers(ApiKey::LIST_TRANSACTIONS, 0..=0) && self.offers(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0)
    }

    /// The transactional ids in these states; without any, all.
    pub(crate) async fn transactional_ids(&mut self, states: &[&str]) -> Result<Vec<String>, CallError> {
        let request = Struct::new().with("StateFilters", strings(states));
        let listed = self.call(ApiKey::LIST_TRANSACTIONS, 0..=0, request).await?;
        Ok(listed.structs("TransactionStates").map(|of| of.str("TransactionalId").into()).collect())
    }

    /// For those of these producers that the broker coordinates: whether the markers of a commit are still being written.
    pub(crate) async fn committing(&mut self, producers: &[i64]) -> Result<BTreeMap<i64, bool>, CallError> {
        let request = Struct::new()
            .with("ProducerIdFilters", Vec::from_iter(producers.iter().copied().map(Value::from)));
        let listed = self.call(ApiKey::LIST_TRANSACTIONS, 0..=0, request).await?;
        Ok(listed
            .structs("TransactionStates")
            .map(|of| (of.int("ProducerId"), of.str("TransactionState") == "PrepareCommit"))
            .collect())
    }

    /// For those of these logs that have any.
    pub(crate) async fn transactional_writers(
        &mut self,
        logs: &[Log],
    ) -> Result<BTreeMap<Log, Writers>, CallError> {
        if logs.is_empty() || !self.offers(ApiKey::DESCRIBE_PRODUCERS, 0..=0) {
            return Ok(BTreeMap::new());
        }
        let topics = logs.chunk_by(|a, b| a.0 == b.0).map(|of| {
            let indexes = Vec::from_iter(of.iter().map(|(_, index)| Value::from(*index)));
            Struct::new().with("Name", &*of[0].0).with("PartitionIndexes", indexes)
        });
        let request = Struct::new().with("Topics", Vec::from_iter(topics));
        let mut found =
            TOPICS.read(&self.call(ApiKey::DESCRIBE_PRODUCERS, 0..=0, request).await?, |partition| {
                let open = |of: &Struct| Some(of.int("CurrentTxnStartOffset")).filter(|offset| *offset >= 0);
                let writers = partition
                    .structs("ActiveProducers")
                    .filter(|of| open(of).is_some() || of.int("CoordinatorEpoch") >= 0);
                Writers {
                    ids: writers.map(|of| of.int("ProducerId")).collect(),
                    first_open: partition.structs("ActiveProducers").filter_map(open).min(),
                }
            });
        found.retain(|_, of| !of.ids.is_empty());
        Ok(found)
    }

    /// The transactional ids whose transactions are incomplete, each with its topics.
    pub(crate) async fn incomplete_transactions(
        &mut self,
    ) -> Result<Vec<(Arc<str>, Vec<String>)>, CallError> {
        let ids = self.transactional_ids(&INCOMPLETE).await?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let request = Struct::new().with("TransactionalIds", strings(&ids));
        let described = self.call(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0, request).await?;
        let topics = |of: &Struct| of.structs("Topics").map(|topic| topic.str("Topic").into()).collect();
        let open = described
            .structs("TransactionStates")
            .filter(|of| INCOMPLETE.contains(&of.str("TransactionState")));
        Ok(open.map(|of| (of.str("TransactionalId").into(), topics(of))).collect())
    }

    /// The first of these transactional ids that no coordinator serves yet. Asking makes a cluster create its transaction log.
    pub(crate) async fn without_coordinator(
        &mut self,
        ids: &[Arc<str>],
    ) -> Result<Option<String>, CallError> {
        let request = Struct::new().with("TransactionalIds", strings(ids));
        let described = self.send(ApiKey::DESCRIBE_TRANSACTIONS, 0..=0, request).await?;
        let found =
            described.structs("TransactionStates").find(|of| NOT_READY.contains(&of.i16("ErrorCode")));
        Ok(found.map(|of| of.str("TransactionalId").into()))
    }

    /// The id of a producer that has written to the first `count` partitions of a topic in a transaction, as far as their leaders
    /// remember. With `only_open` that transaction has no marker yet.
    pub(crate) async fn transactional_producer(
        &mut self,
        topic: &str,
        count: usize,
        only_open: bool,
    ) -> Result<Option<i64>, CallError> {
        let indexes: Vec<Value> = (0_i32..).take(count).map(Value::from).collect();
        let topics = vec![Struct::new().with("Name", topic).with("PartitionIndexes", indexes)];
        let answer =
            self.call(ApiKey::DESCRIBE_PRODUCERS, 0..=0, Struct::new().with("Topics", topics)).await?;
        let partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        let found = partitions.flat_map(|partition| partition.structs("ActiveProducers")).find(|of| {
            of.int("CurrentTxnStartOffset") >= 0 || (!only_open && of.int("CoordinatorEpoch") >= 0)
        });
        Ok(found.map(|of| of.int("ProducerId")))
    }
}
