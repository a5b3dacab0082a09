//! `pointsman switch` as an operator calls it, with a process that runs over two sandbox clusters.

use crate::support::{BINARY, Listen, Proxy};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{
        Admin, ClientConfig, Producer, ProducerConfig,
        batch::{Record, Stamp, encode},
        connection::Connection,
    },
};
use pointsman_wire::{
    batch::{ATTRIBUTES_AT, CRC_AT, TRANSACTIONAL},
    crc::crc32c,
    value::{Struct, Value},
};
use std::{
    process::{Child, Command, Output, Stdio},
    time::Duration,
};
use tokio::{task::block_in_place, time::timeout};

const LIMIT: Duration = Duration::from_secs(180);
const TOPIC: &str = "orders";

struct Stage {
    clusters: [Cluster; 2],
    proxy: Proxy,
}

impl Stage {
    /// Two clusters of three brokers; both have quorum, the primary is active.
    async fn start(more: &str) -> Self {
        let clusters = [
            Cluster::start(ClusterSpec::new("primary", 3)).await.expect("a cluster"),
            Cluster::start(ClusterSpec::new("secondary", 3)).await.expect("a cluster"),
        ];
        for cluster in &clusters {
            cluster.create_topic(TOPIC, 1, 3, &[]).expect("a topic");
        }
        let named = [("primary", servers(&clusters[0])), ("secondary", servers(&clusters[1]))];
        let proxy = block_in_place(|| Proxy::start(&named, &Listen::One, more));
        let stage = Self { clusters, proxy };
        stage.wait_active("primary");
        stage.wait_quorum(1, true);
        stage
    }

    fn wait_active(&self, name: &str) {
        block_in_place(|| self.proxy.wait_active(name, LIMIT));
    }

    fn wait_quorum(&self, cluster: usize, quorum: bool) {
        let has = || match self.proxy.status()["clusters"][cluster]["quorum"].as_bool() {
            Some(found) if found == quorum => Ok(()),
            other => Err(format!("quorum: {other:?}")),
        };
        block_in_place(|| pointsman_testkit::process::wait_for(LIMIT, has)).expect("a verdict");
    }

    fn switch(&self, args: &[&str]) -> Output {
        let running = self.begin_switch(args);
        block_in_place(|| running.wait_with_output()).expect("the binary")
    }

    fn begin_switch(&self, args: &[&str]) -> Child {
        let admin = format!("127.0.0.1:{}", self.proxy.admin);
        let mut command = Command::new(BINARY);
        command.arg("switch").args(args).args(["--admin", &admin]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary")
    }

    /// The virtual cluster in the status, when it is so.
    fn wait_main(&self, is: impl Fn(&serde_json::Value) -> bool) -> serde_json::Value {
        let look = || {
            let main = self.proxy.status()["virtual_clusters"][0].clone();
            if is(&main) { Ok(main) } else { Err(main.to_string()) }
        };
        block_in_place(|| pointsman_testkit::process::wait_for(LIMIT, look)).expect("the status")
    }

    async fn records(&self, cluster: usize) -> usize {
        let servers = self.clusters[cluster].bootstrap();
        let admin = Admin::new(ClientConfig::new(servers.split(',')));
        admin.read_partition(TOPIC, 0).await.expect("a log").len()
    }
}

fn servers(cluster: &Cluster) -> String {
    format!("{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}", cluster.bootstrap())
}

fn printed(output: &Output) -> (Option<i32>, String) {
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn switch_moves_a_live_producer_and_stays_until_it_is_given_back() {
    let stage = Stage::start("    failover: { hold: 200ms }\n").await;
    let producer = Producer::start(ProducerConfig::new(ClientConfig::new([stage.proxy.bootstrap()]), TOPIC));
    let send = async || {
        producer.send(0, None, Some("x".into())).await.expect("an acknowledgement");
    };
    send().await;

    let (code, words) = printed(&stage.switch(&["--to", "secondary"]));

    assert_eq!(code, Some(0), "{words}");
    assert!(words.starts_with("main: primary → secondary, generation "), "{words}");
    let status = block_in_place(|| stage.proxy.status());
    let main = &status["virtual_clusters"][0];
    assert_eq!((main["active"].as_str(), main["pinned"].as_bool()), (Some("secondary"), Some(true)));
    assert_eq!(main["switches"][0]["cause"], "command");
    send().await;
    assert_eq!((stage.records(0).await, stage.records(1).await), (1, 1), "each cluster got its record");

    let (code, words) = printed(&stage.switch(&["--automatic"]));
    assert_eq!(code, Some(0), "{words}");
    stage.wait_active("primary");
    send().await;
    assert_eq!(stage.records(0).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_are_not_moved_to_a_cluster_that_lacks_their_topics_without_a_word() {
    let stage = Stage::start("").await;
    stage.clusters[0].create_topic("audit", 1, 3, &[]).expect("a topic");
    let producer =
        Producer::start(ProducerConfig::new(ClientConfig::new([stage.proxy.bootstrap()]), "audit"));
    producer.send(0, None, Some("x".into())).await.expect("an acknowledgement");
    // A topic counts as unused while its last poll shows no record.
    stage.proxy.until_polled(&[0, 1]);

    let (code, words) = printed(&stage.switch(&["--to", "secondary", "--dry-run"]));
    assert_eq!(code, Some(1), "{words}");
    let dry = "pointsman: main: primary → secondary: dry run, nothing was changed\n1 topics differ:\n  audit: missing\n";
    assert!(words.starts_with(dry), "{words}");
    assert!(words.contains("auto.offset.reset=latest"), "{words}");
    let (code, words) = printed(&stage.switch(&["--to", "secondary"]));
    let refused = "pointsman: secondary differs in 1 topic that clients use:\n  audit: missing\n";
    assert!(words.starts_with(refused) && words.contains("--accept-differences"), "{words}");
    assert_eq!((code, block_in_place(|| stage.proxy.switches())), (Some(1), 1), "nothing was changed");

    let accepted = ["--to", "secondary", "--accept-differences", "--reason", "rack 3 is moved"];
    let (code, words) = printed(&stage.switch(&accepted));
    assert_eq!(code, Some(0), "{words}");
    let status = block_in_place(|| stage.proxy.status());
    let switch = &status["virtual_clusters"][0]["switches"][0];
    assert_eq!(switch["reason"], "an operator's command: rack 3 is moved");
    assert!(switch["caller"].as_str().is_some_and(|caller| caller.starts_with("pointsman (")), "{switch}");
    assert!(!switch["drain"].is_null(), "consumers stayed as ever: {switch}");
    stage.proxy.until_logged(&["rack 3 is moved", "caller=\"pointsman ("]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_virtual_cluster_is_the_default_but_replaces_no_named_one() {
    let mut stage = Stage::start("").await;
    let ports = pointsman_testkit::kafka::free_ports(1).expect("a port");
    let ([primary, secondary], port) = (stage.clusters.each_ref().map(servers), ports[0]);
    let config = |admin: u16| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters: {{ primary: {primary}, secondary: {secondary} }}\n\
             virtual_clusters: {{ eu: {{ listen: 127.0.0.1:{port}, chain: [primary, secondary] }} }}\n"
        )
    };
    stage.proxy = block_in_place(|| Proxy::start_on(ports, config));
    stage.wait_active("primary");
    stage.wait_quorum(1, true);

    let named = printed(&stage.switch(&["--to", "secondary", "--virtual-cluster", "main"]));
    let (code, words) = printed(&stage.switch(&["--to", "secondary"]));

    assert!(named.0 == Some(1) && named.1.contains("there is no virtual cluster \"main\""), "{named:?}");
    assert!(code == Some(0) && words.starts_with("eu: primary → secondary"), "{words}");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_refused_changes_nothing_and_exits_with_1() {
    let stage = Stage::start("").await;
    stage.clusters[1].kill(0);
    stage.clusters[1].kill(1);
    stage.wait_quorum(1, false);

    for (args, expected) in [
        (&["--to", "secondary"][..], "pointsman: secondary has no quorum: see its brokers in the status; "),
        (&["--to", "primary"], "pointsman: primary is active already: nothing to do"),
        (&["--to", "nowhere"], "pointsman: there is no cluster \"nowhere\": name one of: primary, secondary"),
        (
            &["--to", "secondary", "--virtual-cluster", "a/b"],
            "pointsman: there is no virtual cluster \"a/b\": name one of: main",
        ),
        (&["--automatic"], "pointsman: no command holds the active cluster: nothing to do"),
    ] {
        let (code, words) = printed(&stage.switch(args));
        assert_eq!(code, Some(1), "{args:?}: {words}");
        assert!(words.starts_with(expected), "{args:?}: {words}");
    }
    assert_eq!(block_in_place(|| stage.proxy.switches()), 1);

    let (code, words) = printed(&stage.switch(&["--to", "secondary", "--force"]));
    assert_eq!(code, Some(0), "{words}");
    stage.wait_active("secondary");
}

/// What requests say of a transactional producer.
fn of((id, epoch): (i64, i16)) -> Struct {
    Struct::new().with("ProducerId", id).with("ProducerEpoch", epoch).with("TransactionalId", "tx")
}

/// A client that speaks the protocol itself, and may end without a word.
struct Raw(Connection);

impl Raw {
    async fn open(stage: &Stage) -> Self {
        let address = stage.proxy.bootstrap();
        Self(Connection::open(&address, &ClientConfig::new([&*address])).await.expect("a connection"))
    }

    async fn call(&self, key: i16, version: i16, body: Struct) -> Struct {
        self.0.call(key, version, &body).await.expect("an answer")
    }

    /// Introduces a transactional producer, and says under which id.
    async fn init(&self) -> (i64, i16) {
        let request = of((-1, -1)).with("TransactionTimeoutMs", 60_000);
        let init = async || loop {
            let given = self.call(22, 4, request.clone()).await;
            // Its coordinator is made with the first request.
            if given.i16("ErrorCode") == 0 {
                return (given.int("ProducerId"), given.i16("ProducerEpoch"));
            }
        };
        timeout(LIMIT, init()).await.expect("a producer id")
    }

    /// Adds the partition to the producer's transaction, and tries again for as long as it is told to.
    async fn add(&self, (id, epoch): (i64, i16)) {
        const CONCURRENT_TRANSACTIONS: i16 = 51;
        let topic = Struct::new().with("Name", TOPIC).with("Partitions", vec![Value::from(0)]);
        let request = Struct::new()
            .with("V3AndBelowTransactionalId", "tx")
            .with("V3AndBelowProducerId", id)
            .with("V3AndBelowProducerEpoch", epoch)
            .with("V3AndBelowTopics", vec![topic]);
        let add = async || loop {
            let added = self.call(24, 3, request.clone()).await;
            let topics = added.structs("ResultsByTopicV3AndBelow");
            let reported = topics.flat_map(|t| t.structs("ResultsByPartition")).next().expect("one");
            match reported.i16("PartitionErrorCode") {
                CONCURRENT_TRANSACTIONS => {}
                other => return assert_eq!(other, 0),
            }
        };
        timeout(LIMIT, add()).await.expect("the transaction begins");
    }

    /// Writes a record in a transaction.
    async fn write(&self, (id, epoch): (i64, i16), sequence: i32) {
        self.add((id, epoch)).await;
        let mut batch =
            encode(&[Record::now(None, Some("x".into()))], Stamp { id, epoch, sequence }).to_vec();
        batch[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
        let crc = crc32c(&batch[ATTRIBUTES_AT..]);
        batch[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
        let partition = Struct::new().with("Index", 0).with("Records", Bytes::from(batch));
        let topic = Struct::new().with("Name", TOPIC).with("PartitionData", vec![partition]);
        let request = Struct::new()
            .with("TransactionalId", "tx")
            .with("Acks", -1)
            .with("TimeoutMs", 5_000)
            .with("TopicData", vec![topic]);
        let written = self.call(0, 9, request).await;
        let reported = written.structs("Responses").flat_map(|t| t.structs("PartitionResponses"));
        assert_eq!(reported.map(|p| p.i16("ErrorCode")).collect::<Vec<_>>(), [0]);
    }

    async fn commit(&self, producer: (i64, i16)) {
        let ended = self.call(26, 3, of(producer).with("Committed", true)).await;
        assert_eq!(ended.i16("ErrorCode"), 0);
    }

    /// Begins a transaction, writes a record in it, and says under which id.
    async fn begin(&self) -> (i64, i16) {
        let producer = self.init().await;
        self.write(producer, 0).await;
        producer
    }

    /// The producer of the partition, and where its open transaction begins, or −1.
    async fn described(&self) -> (i64, i64) {
        let topic = Struct::new().with("Name", TOPIC).with("PartitionIndexes", vec![Value::from(0)]);
        let answer = self.call(61, 0, Struct::new().with("Topics", vec![topic])).await;
        let partitions = answer.structs("Topics").flat_map(|t| t.structs("Partitions"));
        let producer = partitions.flat_map(|p| p.structs("ActiveProducers")).next().expect("one");
        (producer.int("ProducerId"), producer.int("CurrentTxnStartOffset"))
    }

    /// Ends a producer's transaction as an administrator does, and says what came of it.
    async fn abort(&self, id: i64, epoch: i16) -> i16 {
        let topic = Struct::new().with("Name", TOPIC).with("PartitionIndexes", vec![Value::from(0)]);
        let marker = Struct::new()
            .with("ProducerId", id)
            .with("ProducerEpoch", epoch)
            .with("TransactionResult", false)
            .with("Topics", vec![topic]);
        let answer = self.call(27, 1, Struct::new().with("Markers", vec![marker])).await;
        let marker = answer.structs("Markers").next().expect("one");
        assert_eq!(marker.int("ProducerId"), id);
        marker.structs("Topics").flat_map(|t| t.structs("Partitions")).next().expect("one").i16("ErrorCode")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_hangs_since_before_a_switch_can_be_ended_after_it() {
    const UNKNOWN_PRODUCER_ID: i16 = 59;
    let stage = Stage::start("    failover: { transaction_wait: 0s }\n").await;
    let (id, epoch) = Raw::open(&stage).await.begin().await;
    for (to, active) in [("secondary", 1), ("primary", 0)] {
        stage.wait_quorum(active, true);
        let (code, words) = printed(&stage.switch(&["--to", to]));
        assert_eq!(code, Some(0), "{words}");
    }

    let admin = Raw::open(&stage).await;
    let (shown, begun) = admin.described().await;
    assert_eq!(begun, 0, "it hangs");
    assert_ne!(shown, id, "the chain has come back in another term");
    assert_eq!(admin.abort(id, epoch).await, UNKNOWN_PRODUCER_ID, "an id of the term before");
    assert_eq!(admin.described().await, (shown, 0), "nothing has changed");
    assert_eq!(admin.abort(shown, epoch).await, 0);
    assert_eq!(admin.described().await, (shown, -1), "it has ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planned_switch_lets_a_transaction_end_and_its_producer_goes_on() {
    // given
    let stage = Stage::start("    failover: { transaction_wait: 30s }\n").await;
    let client = Raw::open(&stage).await;
    let producer = client.begin().await;
    for (sequence, to) in [(1, "secondary"), (2, "primary"), (3, "secondary")] {
        let (_, preview) = printed(&stage.switch(&["--to", to, "--dry-run"]));
        assert!(preview.contains("1 open transaction,"), "{preview}");
        // when
        let switch = stage.begin_switch(&["--to", to]);
        let main = stage.wait_main(|main| main["switching_to"] == to);
        // then
        assert_ne!(main["active"], to, "it waits");
        assert_eq!(main["open_transactions"], 1);
        client.commit(producer).await;
        let (code, words) = printed(&block_in_place(|| switch.wait_with_output()).expect("the binary"));
        assert_eq!(code, Some(0), "{words}");
        assert!(words.contains(to), "{words}");
        client.write(producer, sequence).await;
        let newest = &stage.wait_main(|main| main["active"] == to)["switches"][0];
        assert_eq!(newest["transactions"]["aborted"], 0, "{newest}");
    }
    client.commit(producer).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_says_when_a_switch_has_aborted_a_transaction() {
    let stage = Stage::start("    failover: { transaction_wait: 100ms }\n").await;
    Raw::open(&stage).await.begin().await;
    let (code, words) = printed(&stage.switch(&["--to", "secondary"]));
    assert_eq!(code, Some(0), "{words}");
    let main = stage.wait_main(|main| main["active"] == "secondary");
    let waited = &main["switches"][0]["transactions"];
    assert_eq!(waited["aborted"], 1, "{main}");
    assert!(waited["took_ms"].as_f64().is_some_and(|took| took >= 100.0), "{waited}");
}
