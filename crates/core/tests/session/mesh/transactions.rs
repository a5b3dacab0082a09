//! Transactions are one chain's, whichever it is.

mod beginnings;
mod outcomes;

use super::{SLOTS, clusters, routes};
use crate::{
    bodies::{code, errors, good, produce},
    harness::{Rig, Sent},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::{Group, Transaction},
    observe::signal::Signal,
    routes::{ChainIndex, IdRules},
};
use pointsman_wire::value::{Struct, Value};

const INVALID_TXN_STATE: i16 = 48;
const CONCURRENT_TRANSACTIONS: i16 = 51;
/// A member id as the coordinator of a classic group makes it.
const CLASSIC: &str = "client-6f1c2a9e-3b7d-4c58-9a10-2e4f6b8d0c13";

/// Broker 2 coordinates the transactional id on every cluster.
fn rig() -> Rig {
    let clusters = clusters();
    for cluster in &clusters {
        cluster.topology.set_coordinator(Transaction, "tx", Some(2));
        cluster.topology.set_coordinator(Group, "g", Some(3));
    }
    Rig::mesh(&clusters, routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), SLOTS)
}

fn init(rig: &mut Rig, real: i64) -> (u32, i64) {
    let body = Struct::new().with("TransactionalId", "tx").with("TransactionTimeoutMs", 60_000);
    rig.ask(22, 4, &body.with("ProducerId", -1).with("ProducerEpoch", -1));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("ProducerId", real).with("ProducerEpoch", 0));
    (sent.to.chain, rig.reply().int("ProducerId"))
}

fn of(producer: i64) -> Struct {
    Struct::new().with("V3AndBelowTransactionalId", "tx").with("V3AndBelowProducerId", producer)
}

fn add(rig: &mut Rig, producer: i64, topics: &[&str]) {
    let topic = |name: &&str| Struct::new().with("Name", *name).with("Partitions", vec![Value::from(0)]);
    rig.ask(24, 3, &of(producer).with("V3AndBelowTopics", topics.iter().map(topic).collect::<Vec<_>>()));
}

/// (topic, error) of an answer to AddPartitionsToTxn.
fn added(reply: &Struct) -> Vec<(String, i16)> {
    let topics = reply.structs("ResultsByTopicV3AndBelow");
    let code = |t: &Struct| t.structs("ResultsByPartition").next().map_or(0, |p| p.i16("PartitionErrorCode"));
    topics.map(|t| (t.str("Name").to_owned(), code(t))).collect()
}

fn accept(rig: &mut Rig, sent: &Sent) {
    let topic = |t: &Struct| {
        let partition = Struct::new().with("PartitionIndex", 0);
        Struct::new().with("Name", t.str("Name")).with("ResultsByPartition", vec![partition])
    };
    let topics: Vec<Struct> = sent.body.structs("V3AndBelowTopics").map(topic).collect();
    rig.answer(sent, &Struct::new().with("ResultsByTopicV3AndBelow", topics));
}

fn end(rig: &mut Rig, producer: i64) -> Sent {
    rig.ask(
        26,
        3,
        &Struct::new().with("TransactionalId", "tx").with("ProducerId", producer).with("Committed", true),
    );
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new());
    assert_eq!(rig.reply().i16("ErrorCode"), 0);
    sent
}

/// Begins a transaction on the second chain with a producer of the first.
fn begin_elsewhere(rig: &mut Rig) -> i64 {
    let (chain, producer) = init(rig, 5);
    assert_eq!((chain, producer), (0, 5));
    add(rig, producer, &["apricots"]);
    let sent = rig.sent_one();
    assert_eq!(
        (sent.key, sent.to.chain, sent.node),
        (22, 1, 2),
        "that cluster gives the producer an id of its own"
    );
    assert_eq!(added(&rig.reply()), [("apricots".into(), CONCURRENT_TRANSACTIONS)], "its client tries again");
    rig.answer(&sent, &Struct::new().with("ProducerId", 900).with("ProducerEpoch", 0));
    add(rig, producer, &["apricots"]);
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.body.int("V3AndBelowProducerId")), (1, 900));
    accept(rig, &sent);
    assert_eq!(added(&rig.reply()), [("apricots".into(), 0)]);
    producer
}

/// A request of the producer about group `g`.
fn of_group(producer: i64) -> Struct {
    Struct::new().with("TransactionalId", "tx").with("GroupId", "g").with("ProducerId", producer)
}

/// A TxnOffsetCommit without a member.
fn offsets(producer: i64, topic: &str) -> Struct {
    let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", 7);
    let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
    of_group(producer)
        .with("GenerationIdOrMemberEpoch", -1)
        .with("GroupInstanceId", Value::Null)
        .with("Topics", vec![topic])
}

fn written(topic: &str) -> Struct {
    let entry = Struct::new().with("PartitionIndex", 0);
    Struct::new().with("Topics", vec![Struct::new().with("Name", topic).with("Partitions", vec![entry])])
}

/// Sends AddOffsetsToTxn as the first request of a transaction.
fn begin_with_offsets(rig: &mut Rig) -> i64 {
    let (_, producer) = init(rig, 5);
    rig.ask(25, 3, &of_group(producer));
    assert!(rig.sent().is_empty(), "no topic has named the chain yet");
    assert_eq!(rig.reply().i16("ErrorCode"), 0);
    producer
}

#[test]
fn a_transaction_that_begins_with_offsets_is_on_the_chain_of_their_topic() {
    let mut rig = rig();
    let producer = begin_with_offsets(&mut rig);

    rig.ask(28, 3, &offsets(producer, "apricots"));
    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.chain), (22, 1));
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 14)], "its client retries");
    rig.answer(&sent, &Struct::new().with("ProducerId", 900).with("ProducerEpoch", 0));
    rig.ask(28, 3, &offsets(producer, "apricots"));

    for (key, answer) in [(25, Struct::new()), (28, written("apricots"))] {
        let sent = rig.sent_one();
        assert_eq!((sent.key, sent.to.chain, sent.body.int("ProducerId")), (key, 1, 900));
        assert_eq!(sent.body.str("GroupId"), "g");
        rig.answer(&sent, &answer);
    }
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 0)]);
    assert_eq!(end(&mut rig, producer).to.chain, 1);
}

#[test]
fn offsets_of_versions_without_a_generation_are_those_of_no_member() {
    for version in 0..3 {
        let mut rig = rig();
        let producer = begin_elsewhere(&mut rig);
        let mut request = offsets(producer, "apricots");
        request.remove("GenerationIdOrMemberEpoch");
        rig.ask(28, version, &request);
        let add = rig.sent_one();

        rig.answer(&add, &Struct::new());

        assert_eq!(rig.sent_one().key, 28, "the home chain is not asked about a member");
    }
}

#[test]
fn offsets_are_not_written_if_their_group_cannot_be_added_to_the_transaction() {
    let retried = [(3, CONCURRENT_TRANSACTIONS, 14), (1, CONCURRENT_TRANSACTIONS, 3)];
    for (version, of_coordinator, for_client) in
        retried.into_iter().chain([(3, 90, 47), (3, 59, 25), (3, 30, 30)])
    {
        let mut rig = rig();
        let producer = begin_with_offsets(&mut rig);
        let mut request = offsets(producer, "apples");
        request.remove("GenerationIdOrMemberEpoch");
        rig.ask(28, version, &request);
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ErrorCode", of_coordinator));
        assert!(rig.sent().is_empty());
        assert_eq!(errors(8, &rig.reply()), [code("apples", 0, for_client)]);
    }
}

#[test]
fn a_transaction_that_no_coordinator_has_can_be_aborted_but_not_committed() {
    for (commits, for_client) in [(false, 0), (true, INVALID_TXN_STATE)] {
        let mut rig = rig();
        let producer = begin_with_offsets(&mut rig);
        rig.ask(28, 3, &offsets(producer, "apples"));
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ErrorCode", 30));
        rig.reply();

        let end = Struct::new().with("TransactionalId", "tx").with("ProducerId", producer);
        rig.ask(26, 3, &end.with("Committed", commits));
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ErrorCode", INVALID_TXN_STATE));

        assert_eq!(rig.reply().i16("ErrorCode"), for_client);
    }
}

#[test]
fn late_offsets_of_a_transaction_that_has_ended_open_no_other_one() {
    let mut rig = rig();
    let producer = begin_with_offsets(&mut rig);
    end(&mut rig, producer);

    rig.ask(28, 3, &offsets(producer, "apples"));

    assert_eq!(rig.sent_one().key, 28);
}

#[test]
fn a_transaction_on_another_chain_needs_no_abort() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    let sent = end(&mut rig, producer);
    assert_eq!((sent.to.chain, sent.body.int("ProducerId")), (1, 900));
    // A new instance of the application ends what the former one has left open there.
    assert_eq!(init(&mut rig, 901).0, 1);
}

#[test]
fn a_commit_that_has_given_its_producer_another_id_is_resent_to_the_same_chain() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    let commit =
        Struct::new().with("TransactionalId", "tx").with("ProducerId", producer).with("Committed", true);

    let sent = [(); 2].map(|()| {
        rig.ask(26, 5, &commit);
        let sent = rig.sent_one();
        rig.answer(&sent, &Struct::new().with("ProducerId", 900).with("ProducerEpoch", 1));
        (sent.to.chain, sent.body.int("ProducerId"), rig.reply().i16("ErrorCode"))
    });

    assert_eq!(sent, [(1, 900, 0); 2]);
}

/// With transactions of Kafka 4 each answer to EndTxn gives the producer an id of the chain that had the transaction.
#[test]
fn a_producer_with_an_id_of_another_chain_comes_back_to_the_home_chain() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    end(&mut rig, producer);
    let (chain, producer) = init(&mut rig, 901);
    assert!(chain == 1 && producer > 1 << 61);
    add(&mut rig, producer, &["apples"]);
    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.chain), (22, 0));
    assert_eq!(added(&rig.reply()), [("apples".into(), CONCURRENT_TRANSACTIONS)]);
    rig.answer(&sent, &Struct::new().with("ProducerId", 6).with("ProducerEpoch", 0));
    add(&mut rig, producer, &["apples"]);
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.body.int("V3AndBelowProducerId")), (0, 6));
    accept(&mut rig, &sent);
    assert_eq!(added(&rig.reply()), [("apples".into(), 0)]);
}

#[test]
fn a_transaction_over_two_chains_is_refused_before_anything_is_written() {
    let mut rig = rig();
    let (_, producer) = init(&mut rig, 5);
    add(&mut rig, producer, &["apples", "bananas"]);
    assert!(rig.sent().is_empty());
    let refused = [("apples".to_owned(), INVALID_TXN_STATE), ("bananas".into(), INVALID_TXN_STATE)];
    assert_eq!(added(&rig.reply()), refused);
    let over_chains = |topic: (&str, &str), with: (Option<&str>, &str)| Signal::TransactionOverChains {
        virtual_cluster: "main".into(),
        id: "tx".into(),
        topic: (topic.0.into(), topic.1.into()),
        with: (with.0.map(Into::into), with.1.into()),
    };
    assert_eq!(rig.signals, [over_chains(("bananas", "c3"), (Some("apples"), "c1"))]);

    let mut rig = self::rig();
    let producer = begin_elsewhere(&mut rig);
    add(&mut rig, producer, &["apples"]);
    assert!(rig.sent().is_empty());
    assert_eq!(added(&rig.reply()), [("apples".into(), INVALID_TXN_STATE)]);
    assert_eq!(rig.signals, [over_chains(("apples", "c1"), (Some("apricots"), "c2"))]);
}

#[test]
fn a_topic_without_a_route_is_in_no_transaction() {
    let mut rig = rig();
    let (_, producer) = init(&mut rig, 5);
    add(&mut rig, producer, &["apples", "cherries"]);
    assert!(rig.sent().is_empty());
    assert_eq!(added(&rig.reply()), [("apples".into(), 55), ("cherries".into(), 3)]);
}

#[test]
fn offsets_in_a_transaction_are_written_on_its_chain_if_the_home_chain_knows_the_member() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    let body =
        |topic| offsets(producer, topic).with("GenerationIdOrMemberEpoch", 4).with("MemberId", CLASSIC);
    rig.ask(28, 3, &body("apricots"));
    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.chain), (25, 1));
    rig.answer(&sent, &Struct::new());
    for number in 0..3 {
        let sent = rig.sent_one();
        let expected = if number == 1 { (28, 1, "") } else { (12, 0, CLASSIC) };
        assert_eq!((sent.key, sent.to.chain, sent.body.str("MemberId")), expected);
        rig.answer(&sent, &if number == 1 { written("apricots") } else { Struct::new() });
    }
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 0)]);
    rig.ask(28, 3, &body("apples"));
    assert!(rig.sent().is_empty());
    assert_eq!(
        errors(8, &rig.reply()),
        [code("apples", 0, INVALID_TXN_STATE)],
        "these are on another cluster"
    );
}

#[test]
fn offsets_with_a_marked_generation_are_not_written_on_another_chain() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    rig.ask(
        28,
        3,
        &offsets(producer, "apricots").with("GenerationIdOrMemberEpoch", !4_i32).with("MemberId", CLASSIC),
    );
    let add = rig.sent_one();

    rig.answer(&add, &Struct::new());

    assert!(rig.sent().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 22)]);
}

#[test]
fn producers_without_transactions_get_an_id_while_any_chain_serves() {
    let mut rig = rig();
    rig.change_chain(0, |chain| chain.active = None);
    rig.ask(22, 4, &Struct::new().with("TransactionalId", Value::Null).with("ProducerId", -1));
    let sent = rig.sent_one();
    assert_eq!(sent.to.chain, 1);
    rig.answer(&sent, &Struct::new().with("ProducerId", 5));
    let id = rig.reply().int("ProducerId");
    assert!(id > 1 << 61, "{id}: the home chain may give 5 to somebody else");
    rig.ask(0, 9, &produce(&[("apricots", &[0])], -1, Some((id, 0, 0))));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code("apricots", 0, 0)]);
}

#[test]
fn a_producer_begins_on_the_chain_of_its_rule_and_its_successor_fences_it_there() {
    let (mut rig, mut ruled) = (rig(), routes(&[("app*", 0)]));
    let without_rule = rig.view.routes.clone();
    ruled.transactions = IdRules(vec![("t*".parse().expect("a pattern"), ChainIndex(2))]);
    rig.change_routes(Some(ruled.into()));
    assert_eq!(init(&mut rig, 7).0, 2);
    rig.change_routes(without_rule);
    assert_eq!(init(&mut rig, 7).0, 2);
}

#[test]
fn a_producer_whose_successor_has_another_id_is_fenced_and_cannot_take_its_place_back() {
    let mut rig = rig();
    let (_, zombie) = init(&mut rig, 7);
    init(&mut rig, 8);
    for ((key, version), code) in [((26, 5), 90), ((26, 1), 47), ((22, 4), 90), ((25, 3), 90)] {
        rig.ask(
            key,
            version,
            &Struct::new().with("TransactionalId", "tx").with("ProducerId", zombie).with("ProducerEpoch", 0),
        );
        assert!(rig.sent().is_empty());
        assert_eq!(rig.reply().i16("ErrorCode"), code);
    }
    add(&mut rig, zombie, &["apples"]);
    assert_eq!(added(&rig.reply()), [("apples".into(), 90)]);
    rig.ask(28, 3, &offsets(zombie, "apples"));
    assert_eq!(errors(8, &rig.reply()), [code("apples", 0, 47)]);
    assert!(rig.sent().is_empty());
}

#[test]
fn with_transaction_version_2_offsets_of_another_chain_are_abortable() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);

    rig.ask(28, 5, &offsets(producer, "apples"));

    assert!(rig.sent().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("apples", 0, 120)]);
}
