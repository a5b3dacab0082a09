//! What is asked in the comparison with Apache Kafka, and what counts of an answer.

use pointsman_wire::{Struct, Value, sample::sample, tables};
use std::collections::BTreeSet;

/// The ACLs on both sides. Nobody else has any.
pub(crate) const ACLS: &str = "\
- { allow: User:some, operations: [READ, WRITE], topic: mine }
- { allow: User:some, operations: DESCRIBE, topic: seen }
- { allow: User:some, operations: [CREATE, ALTER_CONFIGS], topic: my, pattern: prefixed }
- { deny: User:some, operations: CREATE, topic: my-secret }
- { allow: User:some, operations: READ, group: mine, pattern: prefixed }
- { deny: User:some, operations: ALL, group: mine-not }
- { allow: User:some, operations: [DESCRIBE, WRITE], transactional_id: mine }
- { allow: User:else, operations: ALL, topic: '*', host: 127.0.0.1 }
";
pub(crate) const TOPICS: [&str; 3] = ["mine", "seen", "secret"];

/// A request in which every field has a value, and which a broker takes for one.
pub(crate) fn filled(key: i16, version: i16) -> Struct {
    let message = tables::request(key, version).expect("offered");
    sample(message, version, &mut |_, field| {
        let value = match field.name {
            // Asked by clients, for everything anew.
            "ReplicaId" | "Acks" | "SessionEpoch" => -1,
            "KeyType" | "SessionId" | "MatchType" | "ConfigOperation" => 0,
            // Words of ACLs and configurations have numbers.
            "ResourceType" | "ResourceTypeFilter" => 2,
            "ResourcePatternType" | "PatternTypeFilter" | "Operation" | "PermissionType" => 3,
            "ClusterId" | "Cursor" => return Some(Value::Null),
            "EndpointType" => 1,
            // Names are asked for here.
            "TopicId" if matches!(key, 3 | 20) => return Some([0; 16].into()),
            _ => return None,
        };
        Some(value.into())
    })
}

fn each(names: &[&str], make: impl Fn(&str) -> Struct) -> Vec<Struct> {
    names.iter().map(|name| make(name)).collect()
}

fn texts(names: &[&str]) -> Vec<Value> {
    names.iter().map(|name| Value::from(*name)).collect()
}

fn partitioned(name: &'static str, index: &'static str, partition: &Struct) -> Vec<Struct> {
    let partition = partition.clone().with(index, 0);
    each(&TOPICS, |topic| Struct::new().with(name, topic).with("Partitions", vec![partition.clone()]))
}

/// Requests of which one part is allowed: api key, version, body.
pub(crate) fn mixed() -> Vec<(i16, i16, Struct)> {
    let named = |name: &str| Struct::new().with("Name", name);
    let one = || vec![Value::from(0)];
    let groups = ["mine-a", "mine-not", "other"];
    let missing = ["my-new", "my-secret", "other"];
    let resources =
        |names: &[&str]| each(names, |name| Struct::new().with("ResourceType", 2).with("ResourceName", name));
    let committed = Struct::new().with("CommittedOffset", 0).with("CommittedMetadata", "");
    let epoch = Struct::new().with("CurrentLeaderEpoch", -1);
    let operations = |body: Struct| {
        body.with("IncludeClusterAuthorizedOperations", true).with("IncludeTopicAuthorizedOperations", true)
    };
    let fetched = || each(&TOPICS, |topic| named(topic).with("PartitionIndexes", one()));
    vec![
        (
            1,
            12,
            Struct::new()
                .with("ReplicaId", -1)
                .with("MaxWaitMs", 10)
                .with("MaxBytes", 1000)
                .with("SessionEpoch", -1)
                .with("ClusterId", Value::Null)
                .with(
                    "Topics",
                    partitioned("Topic", "Partition", &epoch.clone().with("PartitionMaxBytes", 1000)),
                ),
        ),
        (
            2,
            5,
            Struct::new()
                .with("ReplicaId", -1)
                .with("Topics", partitioned("Name", "PartitionIndex", &epoch.clone().with("Timestamp", -1))),
        ),
        (3, 8, operations(Struct::new().with("Topics", Value::Null))),
        (
            3,
            9,
            operations(
                Struct::new()
                    .with("Topics", each(&["mine", "seen", "secret", "my-new"], named))
                    .with("AllowAutoTopicCreation", true),
            ),
        ),
        (
            8,
            8,
            Struct::new()
                .with("GroupId", "mine-a")
                .with("GenerationIdOrMemberEpoch", -1)
                .with("GroupInstanceId", Value::Null)
                .with("Topics", partitioned("Name", "PartitionIndex", &committed)),
        ),
        (9, 7, Struct::new().with("GroupId", "mine-a").with("Topics", fetched())),
        (
            9,
            8,
            Struct::new().with(
                "Groups",
                each(&groups, |group| Struct::new().with("GroupId", group).with("Topics", fetched())),
            ),
        ),
        (
            9,
            8,
            Struct::new().with(
                "Groups",
                each(&groups, |group| Struct::new().with("GroupId", group).with("Topics", Value::Null)),
            ),
        ),
        (10, 4, Struct::new().with("CoordinatorKeys", texts(&groups))),
        (10, 4, Struct::new().with("KeyType", 1).with("CoordinatorKeys", texts(&["mine", "other"]))),
        (15, 5, Struct::new().with("Groups", texts(&groups)).with("IncludeAuthorizedOperations", true)),
        (16, 4, Struct::new()),
        (
            19,
            5,
            Struct::new().with("validateOnly", true).with("timeoutMs", 9000).with(
                "Topics",
                each(&missing, |name| named(name).with("NumPartitions", 1).with("ReplicationFactor", 1)),
            ),
        ),
        (
            20,
            5,
            Struct::new()
                .with("TimeoutMs", 9000)
                .with("TopicNames", texts(&["seen", "secret", "my-new", "other"])),
        ),
        (
            21,
            2,
            Struct::new()
                .with("TimeoutMs", 9000)
                .with("Topics", partitioned("Name", "PartitionIndex", &Struct::new())),
        ),
        (
            22,
            4,
            Struct::new()
                .with("TransactionalId", Value::Null)
                .with("ProducerId", -1)
                .with("ProducerEpoch", -1),
        ),
        (22, 6, Struct::new().with("TransactionalId", "mine").with("Enable2Pc", true)),
        (
            23,
            3,
            Struct::new().with("ReplicaId", -2).with("Topics", partitioned("Topic", "Partition", &epoch)),
        ),
        (
            24,
            3,
            Struct::new().with("V3AndBelowTransactionalId", "mine").with(
                "V3AndBelowTopics",
                each(&["mine", "seen"], |topic| named(topic).with("Partitions", one())),
            ),
        ),
        (32, 4, Struct::new().with("Resources", resources(&TOPICS))),
        (
            37,
            3,
            Struct::new().with("ValidateOnly", true).with("TimeoutMs", 9000).with(
                "Topics",
                each(&TOPICS, |topic| named(topic).with("Count", 2).with("Assignments", Value::Null)),
            ),
        ),
        (42, 2, Struct::new().with("GroupsNames", texts(&groups))),
        (44, 1, Struct::new().with("ValidateOnly", true).with("Resources", resources(&TOPICS))),
        (60, 0, operations(Struct::new())),
        (
            61,
            0,
            Struct::new().with("Topics", each(&TOPICS, |topic| named(topic).with("PartitionIndexes", one()))),
        ),
        (65, 0, Struct::new().with("TransactionalIds", texts(&["mine", "other"]))),
        (66, 0, Struct::new()),
        (
            75,
            0,
            Struct::new()
                .with("ResponsePartitionLimit", 100)
                .with("Cursor", Value::Null)
                .with("Topics", each(&TOPICS, named)),
        ),
        (75, 0, Struct::new().with("ResponsePartitionLimit", 100).with("Cursor", Value::Null)),
    ]
}

/// What an answer says of rights: what it names, with errors and allowed operations.
pub(crate) fn reported(answer: &Struct) -> BTreeSet<String> {
    let mut reported = BTreeSet::new();
    collect_fields(answer, "", &mut reported);
    reported
}

fn collect_fields(of: &Struct, path: &str, reported: &mut BTreeSet<String>) {
    const NAMES: [&str; 12] = [
        "Name",
        "TopicName",
        "Topic",
        "GroupId",
        "Key",
        "TransactionalId",
        "ResourceName",
        "User",
        "PartitionIndex",
        "Partition",
        "Index",
        "PartitionId",
    ];
    let name = NAMES.iter().find(|name| of.has(name)).map(|name| match of.get(name) {
        Value::String(text) => text.clone(),
        Value::Int(number) => number.to_string(),
        other => other.kind().to_owned(),
    });
    let path = format!("{path}/{}", name.unwrap_or_default());
    for (field, value) in of.fields() {
        match value {
            Value::Int(number) if field.ends_with("ErrorCode") || field.ends_with("AuthorizedOperations") => {
                reported.insert(format!("{path} {field}={number}"));
            }
            Value::Struct(inner) => collect_fields(inner, &format!("{path} {field}"), reported),
            // Slots are not brokers, and the texts of configurations have no errors.
            Value::Array(_) if matches!(field, "Brokers" | "Configs") => {}
            Value::Array(elements) => {
                elements
                    .iter()
                    .filter_map(Value::as_struct)
                    .for_each(|e| collect_fields(e, &format!("{path} {field}"), reported));
            }
            _ => {}
        }
    }
}
