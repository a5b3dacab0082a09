//! Blocking requests to Pointsman or to the only broker of a cluster, by default about partition 0. They are retried until a deadline.

use super::LIMIT;
use crate::process::wait_for;
use pointsman_sandbox::client::{
    Admin, ClientConfig,
    batch::{self, Record, Stamp, StoredRecord},
    connection::Connection,
    transaction::error_code,
};
use pointsman_wire::{ApiKey, Struct, Value};
use tokio::runtime::Handle;

/// Its address.
pub(super) struct Broker(pub(super) String);

impl Broker {
    pub(super) fn metadata(&self) -> Result<Struct, String> {
        wait_for(LIMIT, || self.call(ApiKey::METADATA, 12, &Struct::new().with("Topics", Value::Null)))
    }

    /// Returns the offset of the first value.
    pub(super) fn write(&self, topic: &str, values: &[String]) -> Result<i64, String> {
        let records =
            Vec::from_iter(values.iter().map(|value| Record::now(None, Some(value.clone().into()))));
        self.produce(topic, batch::encode(&records, Stamp::NONE).into(), None)
    }

    /// Returns the offset of the batch.
    pub(super) fn produce(
        &self,
        topic: &str,
        batch: Value,
        transaction: Option<&str>,
    ) -> Result<i64, String> {
        let partition = Struct::new().with("Records", batch);
        let topic = Struct::new().with("Name", topic).with("PartitionData", vec![partition]);
        let request = Struct::new()
            .with("TransactionalId", transaction)
            .with("Acks", -1)
            .with("TimeoutMs", 60_000)
            .with("TopicData", vec![topic]);
        Ok(self
            .partition(ApiKey::PRODUCE, 8, &request, ["Responses", "PartitionResponses"])?
            .int("BaseOffset"))
    }

    pub(super) fn records(&self, topic: &str, partition: i32) -> Result<Vec<StoredRecord>, String> {
        wait_for(LIMIT, || {
            let read = async { Admin::new(self.config()).read_partition(topic, partition).await };
            Handle::current().block_on(read).map_err(|e| format!("{topic} at {}: {e}", self.0))
        })
    }

    /// The values of its records, as text.
    pub(super) fn values(&self, topic: &str) -> Result<Vec<String>, String> {
        let values = self.records(topic, 0)?.into_iter().filter_map(|stored| stored.record.value);
        Ok(values.map(|value| String::from_utf8_lossy(&value).into()).collect())
    }

    /// The bytes of a short log, from its start on.
    pub(super) fn batches(&self, topic: &str, index: i32, start: i64) -> Result<Vec<u8>, String> {
        let partition = Struct::new()
            .with("Partition", index)
            .with("FetchOffset", start)
            .with("PartitionMaxBytes", 1 << 20);
        let topic = Struct::new().with("Topic", topic).with("Partitions", vec![partition]);
        let request = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
        let answer = self.partition(ApiKey::FETCH, 11, &request, ["Responses", "Partitions"])?;
        Ok(answer.bytes("Records").cloned().unwrap_or_default().into())
    }

    pub(super) fn commit(&self, group: &str, topic: &str, offset: i64) -> Result<(), String> {
        let partition = Struct::new().with("CommittedOffset", offset).with("CommittedMetadata", "app-note");
        let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
        self.of_group(ApiKey::OFFSET_COMMIT, group, topic).map(drop)
    }

    pub(super) fn committed(&self, group: &str, topic: &str) -> Result<Struct, String> {
        let topic = Struct::new().with("Name", topic).with("PartitionIndexes", vec![Value::from(0)]);
        self.of_group(ApiKey::OFFSET_FETCH, group, topic)
    }

    /// The first answer without an error.
    pub(super) fn ask(&self, api: ApiKey, version: i16, request: &Struct) -> Result<Struct, String> {
        wait_for(LIMIT, || match self.call(api, version, request)? {
            answer if error_code(&answer).is_none() => Ok(answer),
            answer => Err(format!("{answer:?}")),
        })
    }

    fn of_group(&self, api: ApiKey, group: &str, topic: Struct) -> Result<Struct, String> {
        // A cluster has no coordinator before somebody has asked for one.
        wait_for(LIMIT, || self.call(ApiKey::FIND_COORDINATOR, 2, &Struct::new().with("Key", group)))?;
        let request = Struct::new().with("GroupId", group).with("Topics", vec![topic]);
        self.partition(api, 5, &request, ["Topics", "Partitions"])
    }

    /// `path`: the fields of the answer that list topics and partitions.
    fn partition(
        &self,
        api: ApiKey,
        version: i16,
        request: &Struct,
        path: [&'static str; 2],
    ) -> Result<Struct, String> {
        wait_for(LIMIT, || {
            let answer = self.call(api, version, request)?;
            let found = answer.structs(path[0]).flat_map(|topic| topic.structs(path[1])).next();
            found.filter(|found| found.i16("ErrorCode") == 0).cloned().ok_or_else(|| format!("{answer:?}"))
        })
    }

    fn call(&self, api: ApiKey, version: i16, request: &Struct) -> Result<Struct, String> {
        let call =
            async { Connection::open(&self.0, &self.config()).await?.call(api.0, version, request).await };
        Handle::current().block_on(call).map_err(|e| e.to_string())
    }

    pub(super) fn config(&self) -> ClientConfig {
        ClientConfig { dates_answers: false, ..ClientConfig::new([self.0.clone()]) }
    }
}
