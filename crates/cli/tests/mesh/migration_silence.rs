//! What keeps the silence of transactional producers short at a migration.

use super::{
    Ground, TOPIC, Version, Writer, back, call, connect, ground, read_committed, there, transactional_batch,
};
use pointsman_sandbox::client::batch::Stamp;
use pointsman_wire::Struct;
use tokio::task::block_in_place;

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const CONCURRENT_TRANSACTIONS: i16 = 51;

fn first<'a>(answer: &'a Struct, topics: &'a str, partitions: &'a str) -> &'a Struct {
    answer.structs(topics).flat_map(|topic| topic.structs(partitions)).next().expect("a partition")
}

impl Writer {
    /// Continues on a new connection, whose first request names the library.
    fn introduce(&mut self, ground: &Ground, name: &str, version: &str) {
        self.client = connect(ground);
        let request = Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", version);
        assert_eq!(call(&mut self.client, (18, 3), &request).0, 0);
    }

    /// The answer to the first batch of a transaction, without a retry.
    fn begin_once(&mut self) -> Struct {
        let records = transactional_batch("early", Stamp { id: self.id, epoch: self.epoch, sequence: 0 });
        let partitions = vec![Struct::new().with("Index", 0).with("Records", records)];
        let request = Struct::new()
            .with("TransactionalId", &*self.name)
            .with("Acks", -1)
            .with("TimeoutMs", 60_000)
            .with("TopicData", vec![Struct::new().with("Name", TOPIC).with("PartitionData", partitions)]);
        block_in_place(|| self.client.call(0, 12, &request)).expect("an answer")
    }

    fn leader_epoch(&mut self) -> i32 {
        let request = Struct::new().with("Topics", vec![Struct::new().with("Name", TOPIC)]);
        let (_, answer) = call(&mut self.client, (3, 12), &request);
        let mut partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        partitions.find(|of| of.i32("PartitionIndex") == 0).expect("partition 0").i32("LeaderEpoch")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_of_franz_go_that_waits_for_a_renewal_gets_its_leader_and_needs_no_metadata() {
    let ground = ground().await;
    let mut writer = Writer::start(&ground, "app", Version::Two);
    writer.introduce(&ground, "kgo", "v1.22.2");
    writer.transact("before", true);

    for migrate in [there, back] {
        migrate(&ground);

        let answer = writer.begin_once();
        let partition = first(&answer, "Responses", "PartitionResponses");
        assert_eq!(partition.i16("ErrorCode"), NOT_LEADER_OR_FOLLOWER);
        let leader = partition.get("CurrentLeader").as_struct().expect("a leader");
        assert_eq!(leader.i32("LeaderEpoch"), writer.leader_epoch());
        let nodes: Vec<i32> = answer.structs("NodeEndpoints").map(|node| node.i32("NodeId")).collect();
        assert_eq!(nodes, [leader.i32("LeaderId")]);
        writer.transact("after", true);
    }
    assert_eq!(read_committed(&ground), ["before", "after", "after"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn libraries_that_need_no_leader_or_would_resend_in_a_tight_loop_get_error_51() {
    let ground = ground().await;
    let mut writers = [("apache-kafka-java", "4.3.1"), ("kgo", "v1.21.6")].map(|(name, version)| {
        let mut writer = Writer::start(&ground, name, Version::Two);
        writer.introduce(&ground, name, version);
        writer.transact(name, true);
        writer
    });

    there(&ground);

    for writer in &mut writers {
        let code = first(&writer.begin_once(), "Responses", "PartitionResponses").i16("ErrorCode");
        assert_eq!(code, CONCURRENT_TRANSACTIONS, "{}", writer.name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_new_cluster_has_its_transaction_log_before_a_producer_needs_it() {
    let ground = ground().await;
    Writer::start(&ground, "app", Version::Two).transact("before", true);

    there(&ground);

    assert!(ground.secondary.leader("__transaction_state", 0).is_some());
}
