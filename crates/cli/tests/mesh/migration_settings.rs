//! Changes of the settings and partitions of a migrated topic.

use super::{
    Admin, Bytes, Cluster, Ground, LIMIT, Producer, ProducerConfig, Raw, Record, Struct, TOPIC, Value, back,
    call, direct, expect, ground, member, read, there, until,
};

const POLICY_VIOLATION: i16 = 44;
const INCREMENTAL: i16 = 44;
const REPLACING: i16 = 33;

fn resource() -> Struct {
    Struct::new().with("ResourceType", 2).with("ResourceName", TOPIC)
}

fn change(name: &str, value: &str) -> Struct {
    let setting = Struct::new().with("Name", name).with("Value", value);
    Struct::new().with("Resources", vec![resource().with("Configs", vec![setting])])
}

fn code(ground: &Ground, key: i16, request: &Struct) -> i16 {
    let answer = call(ground, key, 1, request);
    answer.structs("Responses").next().expect("a result").i16("ErrorCode")
}

/// Changes a setting through Pointsman, and returns the error code.
pub(super) fn alter(ground: &Ground, name: &str, value: &str) -> i16 {
    code(ground, INCREMENTAL, &change(name, value))
}

fn setting(cluster: &Cluster, name: &str) -> String {
    let address = cluster.bootstrap().split(',').next().expect("a broker").parse().expect("an address");
    let request = Struct::new().with("Resources", vec![resource().with("ConfigurationKeys", Value::Null)]);
    let answer = until(|| Raw::new(address, None).call(32, 2, &request));
    let mut all = answer.structs("Results").flat_map(|result| result.structs("Configs"));
    all.find(|of| of.str("Name") == name).expect("the setting").str("Value").to_owned()
}

/// On the old and on the new cluster.
pub(super) fn settings(ground: &Ground, name: &str) -> [String; 2] {
    [&ground.primary, &ground.secondary].map(|cluster| setting(cluster, name))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_settings_reaches_the_former_cluster_until_it_is_retired() {
    let ground = ground().await;
    let retention = || settings(&ground, "retention.ms");
    there(&ground);

    assert_eq!(alter(&ground, "retention.ms", "900000000"), 0);
    assert_eq!(retention(), ["900000000"; 2]);
    assert_eq!(code(&ground, INCREMENTAL, &change("retention.ms", "1").with("ValidateOnly", true)), 0);
    assert_eq!(retention(), ["900000000"; 2]);
    back(&ground);
    assert_eq!(code(&ground, REPLACING, &change("retention.ms", "800000000")), 0);
    assert_eq!(retention(), ["800000000"; 2]);
    assert_eq!(alter(&ground, "cleanup.policy", "compact"), POLICY_VIOLATION);
    assert_eq!(settings(&ground, "cleanup.policy"), ["delete"; 2]);

    expect(&ground, "migrate retire orders", 0, "may be deleted");
    assert_eq!(alter(&ground, "cleanup.policy", "compact"), 0);
    assert_eq!(settings(&ground, "cleanup.policy"), ["compact", "delete"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_can_change_after_the_topic_was_deleted_on_the_former_cluster() {
    let ground = ground().await;
    there(&ground);
    direct(&ground.primary).delete_topic(TOPIC).await.expect("deleted");

    assert_eq!(alter(&ground, "retention.ms", "900000000"), 0);

    assert_eq!(setting(&ground.secondary, "retention.ms"), "900000000");
}

/// Writes to the fourth partition when clients see it, and returns the offset.
async fn write_to_added(ground: &Ground, value: &'static str) -> i64 {
    let admin = Admin::new(ground.client("admin"));
    let shown = async { while !admin.end_offsets(TOPIC).await.is_ok_and(|ends| ends.contains_key(&3)) {} };
    tokio::time::timeout(LIMIT, shown).await.expect("a fourth partition");
    let producer = Producer::start(ProducerConfig::new(ground.client("added"), TOPIC));
    let record = Record::now(None, Some(Bytes::from(value)));
    producer.queue(3, record).await.expect("queued").await.expect("acknowledged").offset
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_is_added_after_a_migration_is_read_and_returns_with_its_topic() {
    let ground = ground().await;
    let mut all = ground.produce("a", 3).await;
    there(&ground);
    let topic = Struct::new().with("Name", TOPIC).with("Count", 4).with("Assignments", Value::Null);
    let answer = call(&ground, 37, 2, &Struct::new().with("Topics", vec![topic]).with("TimeoutMs", 60_000));
    assert_eq!(answer.structs("Results").next().map(|result| result.i16("ErrorCode")), Some(0));
    assert_eq!(write_to_added(&ground, "first").await, 0);
    all.insert("first".into());
    assert_eq!(read(&mut member(&ground, "before"), &all).await.len(), 4);
    expect(&ground, "migrate back orders --dry-run", 0, "orders can move from new to old");
    assert_eq!(direct(&ground.primary).end_offsets(TOPIC).await.expect("a topic").len(), 3);

    back(&ground);

    assert_eq!(write_to_added(&ground, "second").await, 1);
    all.insert("second".into());
    assert_eq!(read(&mut member(&ground, "after"), &all).await.len(), 5);
}
