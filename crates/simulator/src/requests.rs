//! The Kafka requests of operators and their tools. Each has a version that Kafka 2.7 serves too.

use crate::applications::{client, error_code};
use pointsman_sandbox::client::{
    batch::{Record, Stamp, encode},
    connection::Connection,
};
use pointsman_wire::{ApiKey, Struct, Value};

const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
const TIMEOUT_MS: i32 = 10_000;
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

#[derive(Clone)]
pub(crate) struct Request {
    key: ApiKey,
    version: i16,
    body: Struct,
}

impl Request {
    /// For partition 0.
    pub(crate) fn produce(topic: &str, record: Record) -> Self {
        let partition = Struct::new().with("Index", 0).with("Records", encode(&[record], Stamp::NONE));
        let topic = Struct::new().with("Name", topic).with("PartitionData", vec![partition]);
        let body = Struct::new().with("Acks", -1).with("TimeoutMs", 30_000).with("TopicData", vec![topic]);
        Self { key: ApiKey::PRODUCE, version: 8, body }
    }

    /// For partition 0.
    pub(crate) fn delete_records(topic: &str, before: i64) -> Self {
        let partition = Struct::new().with("PartitionIndex", 0).with("Offset", before);
        let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
        let body = Struct::new().with("Topics", vec![topic]).with("TimeoutMs", TIMEOUT_MS);
        Self { key: ApiKey::DELETE_RECORDS, version: 1, body }
    }

    /// Its records never expire.
    pub(crate) fn create_topic(name: &str, partitions: u16) -> Self {
        let topic = Struct::new()
            .with("Name", name)
            .with("NumPartitions", i32::from(partitions))
            .with("ReplicationFactor", -1)
            .with("Configs", setting("retention.ms", "-1"));
        let body = Struct::new().with("Topics", vec![topic]).with("timeoutMs", TIMEOUT_MS);
        Self { key: ApiKey::CREATE_TOPICS, version: 5, body }
    }

    pub(crate) fn delete_topic(name: &str) -> Self {
        let body = Struct::new().with("TopicNames", vec![Value::from(name)]).with("TimeoutMs", TIMEOUT_MS);
        Self { key: ApiKey::DELETE_TOPICS, version: 4, body }
    }

    /// Sets a value for a topic, or else the default of all brokers.
    pub(crate) fn set(topic: Option<&str>, name: &str, value: &str) -> Self {
        let resource = Struct::new()
            .with("ResourceType", if topic.is_some() { TOPIC_RESOURCE } else { BROKER_RESOURCE })
            .with("ResourceName", topic.unwrap_or_default())
            .with("Configs", setting(name, value));
        let body = Struct::new().with("Resources", vec![resource]);
        Self { key: INCREMENTAL_ALTER_CONFIGS, version: 1, body }
    }

    /// Sends it to each of these servers until one takes it.
    pub(crate) async fn send(self, servers: Vec<String>, client_id: &str) -> Result<(), String> {
        let (config, mut refusals) = (client(servers.clone(), client_id), Vec::new());
        for server in &servers {
            let call = async {
                Connection::open(server, &config)
                    .await?
                    .call_up_to(self.key.0, self.version, &self.body)
                    .await
            };
            match error_code(&call.await.map_err(|error| error.to_string())?) {
                Some(code) => refusals.push(format!("{server} answers API {} with error {code}", self.key.0)),
                None => return Ok(()),
            }
        }
        Err(refusals.join("; "))
    }
}

fn setting(name: &str, value: &str) -> Vec<Struct> {
    vec![Struct::new().with("Name", name).with("Value", value)]
}
