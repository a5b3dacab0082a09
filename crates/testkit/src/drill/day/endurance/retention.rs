//! The deletion of all records between two rounds. Like retention it happens on the brokers, and Pointsman has to notice it.

use std::net::SocketAddr;
use std::time::Duration;

use pointsman_sandbox::client::{ClientConfig, connection::Connection};
use pointsman_wire::{Struct, Value};

use super::super::{Setup, play::PRICES, poll, stage::Stage};
use crate::drill::copies::Copies;
use crate::kafka::Cluster;

const METADATA: (i16, i16) = (3, 9);
const DELETE_RECORDS: (i16, i16) = (21, 1);
const INCREMENTAL_ALTER_CONFIGS: (i16, i16) = (44, 1);
const TOPIC_RESOURCE: i8 = 2;
const HIGH_WATERMARK: i64 = -1;
/// The age of what Pointsman knows of a log: it polls each second, and measures the lag each second.
const POLLED: Duration = Duration::from_millis(2500);
/// A fleet keeps what it has learnt from clients in etcd for 10 s. The number of those keys is chance.
const FACTS_EXPIRED: Duration = Duration::from_secs(11);

/// Returns when Pointsman is at rest.
pub(super) fn delete_records(stage: &Stage<'_>, setup: &Setup, patience: Duration) -> Result<(), String> {
    if setup.is_replicated {
        std::thread::sleep(POLLED);
        poll(patience, || Copies::read(&stage.instances[0])?.check(|topic| topic.lag_records == 0))?;
    }
    stage.chains.iter().flatten().try_for_each(|cluster| poll(patience, || empty(cluster)))?;
    std::thread::sleep(if setup.is_fleet { FACTS_EXPIRED } else { POLLED });
    Ok(())
}

fn empty(cluster: &Cluster) -> Result<(), String> {
    let metadata = call(cluster.address(0), METADATA, &Struct::new().with("Topics", Value::Null))?;
    for topic in metadata.structs("Topics").filter(|topic| !topic.str("Name").starts_with("__")) {
        if topic.str("Name") == PRICES {
            call(cluster.address(0), INCREMENTAL_ALTER_CONFIGS, &allow_deletion())?;
        }
        for partition in topic.structs("Partitions") {
            let leads = |at: &usize| usize::try_from(partition.i32("LeaderId")) == Ok(cluster.node_id(*at));
            let leader = (0..cluster.size()).find(leads).ok_or("a partition has no leader")?;
            let request = deletion(topic.str("Name"), partition.i32("PartitionIndex"));
            call(cluster.address(leader), DELETE_RECORDS, &request)?;
        }
    }
    Ok(())
}

fn allow_deletion() -> Struct {
    let policy = Struct::new().with("Name", "cleanup.policy").with("Value", "compact,delete");
    let table = Struct::new().with("ResourceType", TOPIC_RESOURCE).with("ResourceName", PRICES);
    Struct::new().with("Resources", vec![table.with("Configs", vec![policy])])
}

fn deletion(topic: &str, partition: i32) -> Struct {
    let partition = Struct::new().with("PartitionIndex", partition).with("Offset", HIGH_WATERMARK);
    let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
    Struct::new().with("Topics", vec![topic]).with("TimeoutMs", 30_000)
}

fn call(broker: SocketAddr, (key, version): (i16, i16), request: &Struct) -> Result<Struct, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    let (address, config) = (broker.to_string(), ClientConfig::new([broker.to_string()]));
    match runtime
        .block_on(async { Connection::open(&address, &config).await?.call(key, version, request).await })
    {
        Ok(answer) if !has_error(&answer) => Ok(answer),
        failed => Err(format!("API {key} at {address}: {failed:?}")),
    }
}

fn has_error(part: &Struct) -> bool {
    part.i16("ErrorCode") != 0 || part.fields().any(|(field, _)| part.structs(field).any(has_error))
}
