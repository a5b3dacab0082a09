//! What operators and applications do to a cluster of one broker. Kafka's own tools would start a JVM for each.

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

use pointsman_sandbox::client::batch::{Record, Stamp, encode};
use pointsman_sandbox::client::{ClientConfig, connection::Connection};
use pointsman_wire::{ApiKey, Struct, Value};

use crate::process::wait_for;

/// Kafka's numbers of resource types.
#[derive(Clone, Copy)]
pub(super) enum Resource {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
}

/// Kafka's numbers of operations.
#[derive(Clone, Copy)]
pub(super) enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// A broker, or Pointsman, without a login. Each request is repeated until it has no error.
pub(super) struct Server(pub(super) SocketAddr);

impl Server {
    /// Adds ACLs for the names with these prefixes.
    pub(super) fn add_acls(
        &self,
        user: &str,
        allow: bool,
        rules: &[(Resource, &str, Operation)],
    ) -> Result<(), String> {
        let acl = |&(resource, name, operation): &(Resource, &str, Operation)| {
            Struct::new()
                .with("ResourceType", resource as i8)
                .with("ResourceName", name)
                .with(
                    "ResourcePatternType",
                    if matches!(resource, Resource::Cluster) { LITERAL } else { PREFIXED },
                )
                .with("Principal", format!("User:{user}"))
                .with("Host", "*")
                .with("Operation", operation as i8)
                .with("PermissionType", if allow { ALLOW } else { DENY })
        };
        self.call(CREATE_ACLS, 1, &Struct::new().with("Creations", Vec::from_iter(rules.iter().map(acl))))
    }

    pub(super) fn remove_denials(&self, user: &str) -> Result<(), String> {
        let filter = Struct::new()
            .with("ResourceTypeFilter", ANY)
            .with("ResourceNameFilter", Value::Null)
            .with("PatternTypeFilter", ANY)
            .with("PrincipalFilter", format!("User:{user}"))
            .with("HostFilter", Value::Null)
            .with("Operation", ANY)
            .with("PermissionType", DENY);
        self.call(DELETE_ACLS, 1, &Struct::new().with("Filters", vec![filter]))
    }

    pub(super) fn produce(&self, topic: &str) -> Result<(), String> {
        let batch = encode(&[Record::now(None, Some("a record".into()))], Stamp::NONE);
        let topic = Struct::new()
            .with("Name", topic)
            .with("PartitionData", vec![Struct::new().with("Records", batch)]);
        self.call(ApiKey::PRODUCE, 8, &patient().with("Acks", -1).with("TopicData", vec![topic]))
    }

    /// Makes a group and a transactional id with the name of this topic.
    pub(super) fn use_coordinators(&self, name: &str) -> Result<(), String> {
        for kind in [0_i8, 1] {
            self.call(ApiKey::FIND_COORDINATOR, 2, &Struct::new().with("Key", name).with("KeyType", kind))?;
        }
        let topic = Struct::new()
            .with("Name", name)
            .with("Partitions", vec![Struct::new().with("CommittedOffset", 1)]);
        self.call(
            ApiKey::OFFSET_COMMIT,
            5,
            &Struct::new().with("GroupId", name).with("Topics", vec![topic]),
        )?;
        self.call(
            ApiKey::INIT_PRODUCER_ID,
            1,
            &Struct::new().with("TransactionalId", name).with("TransactionTimeoutMs", 60_000),
        )
    }

    pub(super) fn grow(&self, topic: &str, count: i32) -> Result<(), String> {
        let topic = Struct::new().with("Name", topic).with("Count", count).with("Assignments", Value::Null);
        self.call(CREATE_PARTITIONS, 1, &patient().with("Topics", vec![topic]))
    }

    pub(super) fn set(&self, topic: &str, name: &str, value: &str) -> Result<(), String> {
        let resource = Struct::new().with("ResourceType", Resource::Topic as i8).with("ResourceName", topic);
        let resource = resource.with("Configs", vec![Struct::new().with("Name", name).with("Value", value)]);
        self.call(INCREMENTAL_ALTER_CONFIGS, 1, &Struct::new().with("Resources", vec![resource]))
    }

    fn call(&self, key: ApiKey, version: i16, request: &Struct) -> Result<(), String> {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
        let address = self.0.to_string();
        let config = ClientConfig::new([address.clone()]);
        wait_for(LIMIT, || {
            match runtime.block_on(async {
                Connection::open(&address, &config).await?.call(key.0, version, request).await
            }) {
                Ok(answer) if !has_error(&answer) => Ok(()),
                failed => {
                    sleep(PAUSE);
                    Err(format!("API {} at {address}: {failed:?}", key.0))
                }
            }
        })
    }
}

fn patient() -> Struct {
    Struct::new().with("TimeoutMs", 30_000)
}

fn has_error(part: &Struct) -> bool {
    part.i16("ErrorCode") != 0 || part.fields().any(|(field, _)| part.structs(field).any(has_error))
}

const LIMIT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);
const CREATE_ACLS: ApiKey = ApiKey(30);
const DELETE_ACLS: ApiKey = ApiKey(31);
const CREATE_PARTITIONS: ApiKey = ApiKey(37);
const INCREMENTAL_ALTER_CONFIGS: ApiKey = ApiKey(44);
const ANY: i8 = 1;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
