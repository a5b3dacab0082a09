//! What each dialect offers to administrators, seen from outside.

use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    Dialect::{self, ConfluentCloud, Kafka, Msk, MskExpress, MskServerless, Redpanda, WarpStream},
    client::{
        Admin, ClientConfig,
        batch::{Record, Stamp, encode},
        connection::Connection,
    },
};
use pointsman_wire::{Struct, Value};
use std::time::Duration;

const POLICY: &str = "cleanup.policy";
const LONGEST: &str = "9223372036854775807";

/// A cluster, and a connection to its first broker.
struct Site {
    cluster: Cluster,
    broker: Connection,
}

impl Site {
    async fn new(dialect: Dialect, brokers: usize) -> Self {
        let spec =
            ClusterSpec { dialect, election_time: Duration::ZERO, ..ClusterSpec::new("test", brokers) };
        let cluster = Cluster::start(spec).await.expect("a cluster");
        let broker = Connection::open(&cluster.addresses()[0].to_string(), &config(&cluster))
            .await
            .expect("it accepts");
        Self { cluster, broker }
    }

    async fn call(&self, key: i16, version: i16, request: Struct) -> Struct {
        self.broker.call(key, version, &request).await.expect("an answer")
    }

    /// Returns the error code, as the next ones do.
    async fn create(&self, name: &str, replicas: i16, settings: &[(&str, &str)]) -> i16 {
        let topic = named(name).with("NumPartitions", 1).with("ReplicationFactor", replicas);
        let topics = vec![topic.with("Configs", configs(settings))];
        let answer = self.call(19, 4, Struct::new().with("Topics", topics).with("timeoutMs", 60_000)).await;
        first(&answer, &["Topics"]).i16("ErrorCode")
    }

    async fn set(&self, name: &str, value: &str) -> i16 {
        let key = if self.broker.version(44, 1).is_ok() { 44 } else { 33 };
        let answer = self.call(key, 1, resource("Configs", configs(&[(name, value)]).into())).await;
        first(&answer, &["Responses"]).i16("ErrorCode")
    }

    async fn setting(&self, name: &str) -> Option<String> {
        let answer = self.call(32, 2, resource("ConfigurationKeys", vec![Value::from(name)].into())).await;
        first(&answer, &["Results"]).structs("Configs").next().map(|found| found.str("Value").into())
    }
}

fn config(cluster: &Cluster) -> ClientConfig {
    ClientConfig {
        request_timeout: Duration::from_secs(120),
        ..ClientConfig::new(cluster.addresses().iter().map(ToString::to_string))
    }
}

fn named(name: &str) -> Struct {
    Struct::new().with("Name", name)
}

fn configs(settings: &[(&str, &str)]) -> Vec<Struct> {
    settings.iter().map(|(name, value)| named(name).with("Value", *value)).collect()
}

/// About the topic `t`.
fn resource(field: &'static str, value: Value) -> Struct {
    let topic = Struct::new().with("ResourceType", 2).with("ResourceName", "t");
    Struct::new().with("Resources", vec![topic.with(field, value)])
}

fn first<'a>(answer: &'a Struct, path: &[&str]) -> &'a Struct {
    path.iter().fold(answer, |outer, field| outer.structs(field).next().expect("an entry"))
}

#[tokio::test]
async fn each_dialect_offers_its_own_versions() {
    for (dialect, key, expected, has_features) in [
        (Kafka, 29, None, true),
        (Redpanda, 0, Some((0, 7)), false),
        (Redpanda, 3, Some((0, 8)), false),
        (Redpanda, 27, None, false),
        (MskServerless, 11, Some((4, 9)), true),
        (MskServerless, 21, None, true),
        (WarpStream, 44, None, false),
    ] {
        let site = Site::new(dialect, 1).await;

        let software = Struct::new().with("ClientSoftwareName", "a").with("ClientSoftwareVersion", "1");
        let answer = site.call(18, 3, software).await;

        let api = answer.structs("ApiKeys").find(|api| api.i16("ApiKey") == key);
        assert_eq!(
            api.map(|api| (api.i16("MinVersion"), api.i16("MaxVersion"))),
            expected,
            "{dialect} {key}"
        );
        assert_eq!(!answer.array("FinalizedFeatures").is_empty(), has_features, "{dialect}");
    }
}

#[tokio::test]
async fn the_own_client_works_on_every_dialect() {
    for dialect in Dialect::ALL {
        let site = Site::new(dialect, 3).await;
        assert_eq!(site.create("t", -1, &[]).await, 0);

        let ends = Admin::new(config(&site.cluster)).end_offsets("t").await;

        assert_eq!(ends.expect("offsets"), [(0, 0)].into(), "{dialect}");
    }
}

#[tokio::test]
async fn replication_factors_are_refused_by_dialect() {
    for (dialect, expected) in
        [(Msk, [0, 0, 0]), (Redpanda, [0, 38, 0]), (ConfluentCloud, [44, 44, 0]), (MskExpress, [38, 38, 0])]
    {
        let site = Site::new(dialect, 3).await;
        for (replicas, code) in (1..).zip(expected) {
            assert_eq!(
                site.create(&format!("t{replicas}"), replicas, &[]).await,
                code,
                "{dialect} {replicas}"
            );
        }
    }
}

#[tokio::test]
async fn settings_are_refused_ignored_or_capped_by_dialect() {
    // The error codes at creation and of a later change, and what is described after that.
    for (dialect, (name, value), codes, described) in [
        (Kafka, ("no.such.thing", "1"), [40, 40], None),
        (Redpanda, ("no.such.thing", "1"), [0, 40], None),
        (Redpanda, ("min.compaction.lag.ms", "1000"), [0, 0], None),
        (Redpanda, ("retention.ms", LONGEST), [0, 0], Some("9223372036854")),
        (Redpanda, ("delete.retention.ms", "-1"), [0, 0], Some("-1")),
        (ConfluentCloud, ("delete.retention.ms", "60566400001"), [40, 40], Some("86400000")),
        (ConfluentCloud, ("max.message.bytes", "9000000"), [40, 40], Some("2097164")),
        (ConfluentCloud, (POLICY, "compact,delete"), [0, 40], Some("delete")),
        (ConfluentCloud, ("compression.type", "producer"), [0, 0], Some("producer")),
        (ConfluentCloud, ("compression.type", "zstd"), [40, 40], Some("producer")),
        (ConfluentCloud, (POLICY, "compact"), [0, 0], Some("compact")),
        (Msk, ("unclean.leader.election.enable", "maybe"), [40, 40], Some("true")),
        (MskExpress, ("segment.bytes", "100000000"), [42, 42], Some("1073741824")),
        (MskServerless, (POLICY, "compact"), [0, 40], Some("delete")),
        (MskServerless, ("segment.ms", "1000"), [40, 40], Some("604800000")),
        (WarpStream, (POLICY, "compact"), [0, 40], Some("delete")),
        (WarpStream, ("retention.ms", "1000"), [0, 0], Some("1000")),
    ] {
        let site = Site::new(dialect, 1).await;
        site.create("t", 1, &[]).await;

        let found = [site.create("new", 1, &[(name, value)]).await, site.set(name, value).await];

        assert_eq!((found, site.setting(name).await.as_deref()), (codes, described), "{dialect} {name}");
    }
}

#[tokio::test]
async fn redpanda_refuses_records_without_a_schema_id_and_deletions_in_a_table() {
    let site = Site::new(Redpanda, 1).await;
    site.create("t", 1, &[(POLICY, "compact"), ("redpanda.value.schema.id.validation", "true")]).await;

    for (value, code) in [(&b"\0\0\0\0\x01a"[..], 0), (b"plain", 87)] {
        let batch = encode(&[Record::now(None, Some(Bytes::from_static(value)))], Stamp::NONE);
        let topic = named("t").with("PartitionData", vec![Struct::new().with("Records", batch)]);
        let answer = site.call(0, 7, Struct::new().with("Acks", 1).with("TopicData", vec![topic])).await;
        assert_eq!(first(&answer, &["Responses", "PartitionResponses"]).i16("ErrorCode"), code);
    }
    let topic = named("t").with("Partitions", vec![Struct::new().with("Offset", 1_i64)]);
    let answer = site.call(21, 1, Struct::new().with("Topics", vec![topic])).await;
    assert_eq!(first(&answer, &["Topics", "Partitions"]).i16("ErrorCode"), 44);
}

#[tokio::test]
async fn redpanda_stores_and_deletes_acls() {
    let site = Site::new(Redpanda, 1).await;
    let acl = |principal: &str| {
        let resource = Struct::new().with("ResourceType", 2).with("ResourceName", "t");
        let rule = resource.with("ResourcePatternType", 3).with("Operation", 3).with("PermissionType", 3);
        rule.with("Principal", principal).with("Host", "*")
    };
    let filter = |principal: Option<&str>| {
        let kinds = Struct::new().with("ResourceTypeFilter", 1).with("PatternTypeFilter", 1);
        let any = kinds.with("Operation", 1).with("PermissionType", 1).with("HostFilter", Value::Null);
        any.with("ResourceNameFilter", Value::Null).with("PrincipalFilter", principal)
    };
    site.call(30, 1, Struct::new().with("Creations", vec![acl("User:a"), acl("User:b")])).await;

    site.call(31, 1, Struct::new().with("Filters", vec![filter(Some("User:a"))])).await;

    let left = site.call(29, 1, filter(None)).await;
    assert_eq!(left.array("Resources").len(), 1);
    assert_eq!(first(&left, &["Resources", "Acls"]).str("Principal"), "User:b");
}

#[tokio::test]
async fn confluent_cloud_keeps_the_log_of_groups_to_itself() {
    let site = Site::new(ConfluentCloud, 1).await;
    site.cluster.create_topic("__consumer_offsets", 1, 1, &[]).expect("a topic");
    let topic = Struct::new().with("Topic", "__consumer_offsets").with("Partitions", vec![Struct::new()]);

    let answer = site.call(1, 4, Struct::new().with("ReplicaId", -1).with("Topics", vec![topic])).await;

    assert_eq!(first(&answer, &["Responses", "Partitions"]).i16("ErrorCode"), 29);
}
