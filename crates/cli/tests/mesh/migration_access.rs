//! Migrations with ACLs.

use super::{
    Ground, Load, ROUTES, Struct, TOPIC, about, back, call, fs, ground_of, grows, offset_at,
    settings::{alter, settings},
    there, write,
};
use crate::support::Scratch;

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

/// Clients may use all groups, and do only this with `orders`.
async fn ruled(files: &Scratch, operations: &str) -> Ground {
    let file = files.0.join("acls.yaml");
    let acls = format!(
        "- {{ allow: \"User:ANONYMOUS\", operations: [{operations}], topic: orders }}\n\
         - {{ allow: \"User:ANONYMOUS\", operations: READ, group: \"*\" }}\n"
    );
    fs::write(&file, acls).expect("a writable file");
    ground_of(&[], &format!("{ROUTES}, authorization: {{ acls_file: '{}' }}", file.display())).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_may_only_read_and_write_get_every_record_there_and_back() {
    let files = Scratch::new();
    let ground = ruled(&files, "READ, WRITE").await;
    let load = Load::start(&ground).await;

    there(&ground);
    grows(&ground.secondary).await;
    back(&ground);
    grows(&ground.primary).await;

    load.finish(&ground).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acls_hold_for_every_span_of_a_migrated_topic() {
    let files = Scratch::new();
    let ground = ruled(&files, "WRITE").await;
    write(&ground, &[10]).await;

    there(&ground);

    assert_eq!(write(&ground, &[20]).await, [1]);
    for offset in [0, 1] {
        let partition = Struct::new().with("FetchOffset", offset).with("PartitionMaxBytes", 1 << 20);
        let topics = vec![Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition])];
        let answer = call(&ground, 1, 11, &Struct::new().with("ReplicaId", -1).with("Topics", topics));
        let mut partitions = answer.structs("Responses").flat_map(|topic| topic.structs("Partitions"));
        assert_eq!(partitions.next().map(|of| of.i16("ErrorCode")), Some(TOPIC_AUTHORIZATION_FAILED));
        let deleted = call(&ground, 21, 1, &about(Struct::new().with("Offset", offset + 1)));
        assert_eq!(deleted.i16("ErrorCode"), TOPIC_AUTHORIZATION_FAILED);
    }
    assert_eq!([-2, -1].map(|time| offset_at(&ground, time)), [0, 2]);
    let before = settings(&ground, "retention.ms");
    assert_eq!(alter(&ground, "retention.ms", "1"), TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(settings(&ground, "retention.ms"), before);
}
