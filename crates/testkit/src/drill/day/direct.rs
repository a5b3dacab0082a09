//! What an operator or a disk does to a cluster, past Pointsman.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::Path;

use pointsman_sandbox::client::{Admin, ClientConfig, connection::Connection};
use pointsman_wire::{Struct, Value};

use crate::kafka::Cluster;

const METADATA: (i16, i16) = (3, 9);
const DELETE_RECORDS: (i16, i16) = (21, 1);
const INCREMENTAL_ALTER_CONFIGS: (i16, i16) = (44, 1);
const ALTER_CLIENT_QUOTAS: (i16, i16) = (49, 0);
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;
const HIGH_WATERMARK: i64 = -1;
/// About ten batches of a day.
const TAIL_BYTES: u64 = 1_200;

pub(super) fn has_topic(cluster: &Cluster, name: &str) -> Result<bool, String> {
    Ok(metadata(cluster)?.structs("Topics").any(|topic| topic.str("Name") == name))
}

/// Deletes all records of some topics.
pub(super) fn delete_records(cluster: &Cluster, is_meant: impl Fn(&str) -> bool) -> Result<(), String> {
    for topic in metadata(cluster)?.structs("Topics").filter(|topic| is_meant(topic.str("Name"))) {
        for partition in topic.structs("Partitions") {
            let leads = |at: &usize| usize::try_from(partition.i32("LeaderId")) == Ok(cluster.node_id(*at));
            let leader = (0..cluster.size()).find(leads).ok_or("a partition has no leader")?;
            let request = deletion(topic.str("Name"), partition.i32("PartitionIndex"));
            call(cluster.address(leader), DELETE_RECORDS, &request)?;
        }
    }
    Ok(())
}

/// Sets or removes a setting of a topic, or else a default of all brokers.
pub(super) fn set(
    cluster: &Cluster,
    topic: Option<&str>,
    name: &str,
    value: Option<&str>,
) -> Result<(), String> {
    let setting = Struct::new()
        .with("Name", name)
        .with("ConfigOperation", if value.is_some() { SET } else { DELETE })
        .with("Value", value.map_or(Value::Null, Value::from));
    let resource = Struct::new()
        .with("ResourceType", if topic.is_some() { TOPIC_RESOURCE } else { BROKER_RESOURCE })
        .with("ResourceName", topic.unwrap_or_default())
        .with("Configs", vec![setting]);
    call(cluster.address(0), INCREMENTAL_ALTER_CONFIGS, &Struct::new().with("Resources", vec![resource]))
        .map(drop)
}

/// Sets or removes the bytes that each client id may fetch in a second.
pub fn limit_fetches(cluster: &Cluster, rate: Option<f64>) -> Result<(), String> {
    let all = Struct::new().with("EntityType", "client-id").with("EntityName", Value::Null);
    let quota = Struct::new()
        .with("Key", "consumer_byte_rate")
        .with("Value", Value::Float(rate.unwrap_or_default()))
        .with("Remove", rate.is_none());
    let entry = Struct::new().with("Entity", vec![all]).with("Ops", vec![quota]);
    call(cluster.address(0), ALTER_CLIENT_QUOTAS, &Struct::new().with("Entries", vec![entry])).map(drop)
}

/// Cuts the newest segment of a partition on all brokers, which must have been killed.
pub(super) fn cut_tail(cluster: &Cluster, topic: &str, partition: u32) -> Result<(), String> {
    let logs = (0..cluster.size()).map(|broker| cluster.data(broker).join(format!("{topic}-{partition}")));
    let replicas = Vec::from_iter(logs.filter(|log| log.is_dir()));
    if replicas.is_empty() {
        return Err(format!("{} has no log of {topic}-{partition}", cluster.name()));
    }
    replicas.iter().try_for_each(|log| cut_segment(log).map_err(|e| format!("{}: {e}", log.display())))
}

/// Aborts the open transactions of a topic.
pub(super) fn abort_transactions(cluster: &Cluster, topic: &str) -> Result<(), String> {
    let config = ClientConfig::new([cluster.address(0).to_string()]);
    runtime()?
        .block_on(async { Admin::new(config).abort_transactions(topic).await })
        .map_err(|e| e.to_string())
}

fn runtime() -> Result<tokio::runtime::Runtime, String> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())
}

fn cut_segment(log: &Path) -> io::Result<()> {
    let files = fs::read_dir(log)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let newest = files.iter().filter(|file| file.extension().is_some_and(|ending| ending == "log")).max();
    let segment = File::options().write(true).open(newest.ok_or(io::ErrorKind::NotFound)?)?;
    segment.set_len(segment.metadata()?.len().saturating_sub(TAIL_BYTES))
}

fn metadata(cluster: &Cluster) -> Result<Struct, String> {
    call(cluster.address(0), METADATA, &Struct::new().with("Topics", Value::Null))
}

fn deletion(topic: &str, partition: i32) -> Struct {
    let partition = Struct::new().with("PartitionIndex", partition).with("Offset", HIGH_WATERMARK);
    let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
    Struct::new().with("Topics", vec![topic]).with("TimeoutMs", 30_000)
}

fn call(broker: SocketAddr, (key, version): (i16, i16), request: &Struct) -> Result<Struct, String> {
    let (address, config) = (broker.to_string(), ClientConfig::new([broker.to_string()]));
    match runtime()?
        .block_on(async { Connection::open(&address, &config).await?.call(key, version, request).await })
    {
        Ok(answer) if !has_error(&answer) => Ok(answer),
        failed => Err(format!("API {key} at {address}: {failed:?}")),
    }
}

fn has_error(part: &Struct) -> bool {
    part.i16("ErrorCode") != 0 || part.fields().any(|(field, _)| part.structs(field).any(has_error))
}
