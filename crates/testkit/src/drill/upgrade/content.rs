//! What a cluster holds, in the form of `clusters.json` (`crates/cli/tests/released/README.md`).

use super::{LIMIT, TOPICS, broker::Broker, transaction};
use crate::process::wait_for;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pointsman_sandbox::Cluster;
use pointsman_wire::{ApiKey, Struct};
use serde_json::{Map, Value, json};

pub(super) const GROUP: &str = "billing";
/// A compacted topic, which only the case of a clean copy has.
pub(super) const TABLE: &str = "config";
pub(super) const JOURNAL: &str = "__pointsman-main-journal";
/// Only an amendment that takes logs from its base has this word.
pub(super) const AMENDED: &str = "expected_logs";
/// Its commits are the checkpoints of clean copies.
const COPY_GROUP: &str = "pointsman-copy";
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// In DescribeConfigs: the type of a topic, and the source of its own settings.
const TOPIC_RESOURCE: i32 = 2;
const TOPIC_SOURCE: i64 = 1;

/// It commits open transactions, so it comes last. Copies of the state are large, and those of a fleet add no format.
pub(super) fn of(cluster: &Cluster, keeps_copies: bool) -> Result<Value, String> {
    let broker = Broker(cluster.bootstrap());
    let batches = |topic: &str, partition: i32| {
        let start = cluster.offsets(topic, partition).map_or(0, |offsets| offsets.start);
        broker.batches(topic, partition, start).map(|bytes| [STANDARD.encode(bytes)])
    };
    let (metadata, mut last_records) = (broker.metadata()?, Vec::new());
    let mut held = json!({
        "cluster_id": metadata.str("ClusterId"),
        "commit_of_billing": commit(&broker, GROUP, TOPICS[0])?,
    });
    for topic in metadata.structs("Topics") {
        let name = topic.str("Name");
        if name == JOURNAL {
            held["own_topics"][name] = json!([batches(name, 0)?, batches(name, 1)?]);
        } else if name.starts_with("__pointsman-") && !name.ends_with("-origins") {
            let values = broker.values(name)?;
            let kept = needed(name, &values)
                .into_iter()
                .filter(|value| keeps_copies || !value.contains("\"checksum\""));
            last_records.extend(kept.map(|value| json!({ "topic": name, "value": value })));
        } else if !name.starts_with("__") {
            held["topics"][name] = json!({
                "id": STANDARD.encode(topic.uuid("TopicId")),
                "partitions": topic.structs("Partitions").count(),
                "settings": settings(&broker, name)?,
                "batches": batches(name, 0)?,
            });
        }
    }
    if held["topics"].get(TABLE).is_some() {
        held["commits"] = commits_of_table(&broker)?.into();
    }
    held["last_records"] = last_records.into();
    held["transactions"] = open_transactions(&broker)?.into();
    Ok(held)
}

/// The records of one of Pointsman's topics that a case keeps: all beacons, an amendment with its base, or else the last one.
fn needed<'a>(topic: &str, values: &'a [String]) -> Vec<&'a String> {
    if topic.ends_with("-instances") {
        return values.iter().collect();
    }
    let amendment = values.iter().position(|value| value.contains(AMENDED));
    let before = &values[..amendment.unwrap_or(values.len())];
    let whole = before.iter().rfind(|value| !value.contains("\"amendment\":"));
    whole.into_iter().chain(amendment.map(|at| &values[at])).collect()
}

/// Null if the group has none.
pub(super) fn commit(broker: &Broker, group: &str, topic: &str) -> Result<Value, String> {
    let found = broker.committed(group, topic)?;
    Ok(match found.int("CommittedOffset") {
        ..0 => Value::Null,
        offset => json!({ "offset": offset, "metadata": found.str("Metadata") }),
    })
}

fn commits_of_table(broker: &Broker) -> Result<Vec<Value>, String> {
    let mut commits = Vec::new();
    for group in [GROUP, COPY_GROUP] {
        let found = commit(broker, group, TABLE)?;
        if !found.is_null() {
            let (offset, metadata) = (&found["offset"], &found["metadata"]);
            commits.push(
                json!({ "group": group, "topic": TABLE, "partition": 0, "offset": offset, "metadata": metadata }),
            );
        }
    }
    Ok(commits)
}

/// Those that the topic has itself.
fn settings(broker: &Broker, topic: &str) -> Result<Map<String, Value>, String> {
    let resource = Struct::new()
        .with("ResourceType", TOPIC_RESOURCE)
        .with("ResourceName", topic)
        .with("ConfigurationKeys", pointsman_wire::Value::Null);
    let answer = broker.ask(ApiKey::DESCRIBE_CONFIGS, 2, &Struct::new().with("Resources", vec![resource]))?;
    let all = answer.structs("Results").flat_map(|result| result.structs("Configs"));
    let own = all.filter(|setting| setting.int("ConfigSource") == TOPIC_SOURCE);
    Ok(own.map(|setting| (setting.str("Name").into(), setting.str("Value").into())).collect())
}

/// No request shows the offsets of an open transaction, so each is committed.
fn open_transactions(broker: &Broker) -> Result<Vec<Value>, String> {
    let ongoing = Struct::new().with("StateFilters", vec![pointsman_wire::Value::from("Ongoing")]);
    let (listed, mut all) = (broker.ask(ApiKey::LIST_TRANSACTIONS, 0, &ongoing)?, Vec::new());
    for name in listed.structs("TransactionStates").map(|entry| entry.str("TransactionalId")) {
        let open = describe(broker, name)?;
        let identity = (open.int("ProducerId"), open.i16("ProducerEpoch"));
        let (offsets, topics): (Vec<&str>, Vec<&str>) =
            open.structs("Topics").map(|entry| entry.str("Topic")).partition(|topic| *topic == OFFSETS_TOPIC);
        transaction::commit(broker, name, identity)?;
        wait_for(LIMIT, || match describe(broker, name)?.str("TransactionState") {
            "CompleteCommit" => Ok(()),
            state => Err(format!("transaction {name} is in state {state}")),
        })?;
        let pending = if offsets.is_empty() { Value::Null } else { commit(broker, GROUP, TOPICS[0])? };
        all.push(
            json!({ "name": name, "producer": identity, "topics": topics, "commit_of_billing": pending }),
        );
    }
    Ok(all)
}

fn describe(broker: &Broker, name: &str) -> Result<Struct, String> {
    let request = Struct::new().with("TransactionalIds", vec![pointsman_wire::Value::from(name)]);
    let answer = broker.ask(ApiKey::DESCRIBE_TRANSACTIONS, 0, &request)?;
    let found = answer.structs("TransactionStates").next().cloned();
    found.ok_or_else(|| format!("transaction {name} is not described"))
}
