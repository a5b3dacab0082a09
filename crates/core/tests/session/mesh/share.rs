//! One share session of a client over several chains.

use super::{clusters, routes};
use crate::harness::{Rig, cluster, topic};
use pointsman_wire::value::{Struct, Value};
use uuid::Uuid;

/// A session that reads partition 0 of `apples` and `bananas` behind one slot.
fn opened() -> Rig {
    let mut rig = Rig::mesh(&clusters(), routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), 1);
    ask(&mut rig, 78, 0, &["apples", "bananas"]);
    assert_eq!(serve(&mut rig), [(0, 0, 1), (2, 0, 1)]);
    assert_eq!(codes(&mut rig), ["apples 0", "bananas 0"]);
    rig
}

/// After the first request the named partitions have acknowledgements.
fn ask(rig: &mut Rig, key: i16, epoch: i32, topics: &[&str]) {
    let batches = vec![Struct::new().with("AcknowledgeTypes", vec![Value::from(1)]); usize::from(epoch != 0)];
    let partition = Struct::new().with("PartitionIndex", 0).with("AcknowledgementBatches", batches);
    let topic = |name: &&str| {
        Struct::new()
            .with("TopicId", rig.virtual_id(name).into_bytes())
            .with("Partitions", vec![partition.clone()])
    };
    let request = Struct::new().with("GroupId", "g").with("MemberId", "m").with("ShareSessionEpoch", epoch);
    let request = request.with("Topics", topics.iter().map(topic).collect::<Vec<_>>());
    rig.ask(key, 1, &request);
}

/// Answers all requests. Returns the chain, the epoch and the number of topics of each.
fn serve(rig: &mut Rig) -> Vec<(u32, i32, usize)> {
    let sent = rig.sent();
    for sent in &sent {
        let topics =
            sent.body.structs("Topics").map(|topic| topic.clone().with("Partitions", vec![Struct::new()]));
        rig.answer(sent, &Struct::new().with("Responses", topics.collect::<Vec<_>>()));
    }
    sent.iter().map(|s| (s.to.chain, s.body.i32("ShareSessionEpoch"), s.body.array("Topics").len())).collect()
}

fn codes(rig: &mut Rig) -> Vec<String> {
    let reply = rig.reply();
    assert_eq!(reply.i16("ErrorCode"), 0);
    let code = |topic: &Struct| {
        let name = rig.topic_ids.name(Uuid::from_bytes(topic.uuid("TopicId")))?;
        Some(format!("{name} {}", topic.structs("Partitions").next()?.i16("ErrorCode")))
    };
    reply.structs("Responses").filter_map(code).collect()
}

#[test]
fn each_chain_counts_its_own_requests_and_all_sessions_are_closed() {
    let mut rig = opened();
    ask(&mut rig, 79, 1, &["bananas", "cherries"]);
    assert_eq!(serve(&mut rig), [(2, 1, 1)]);
    assert_eq!(codes(&mut rig), ["bananas 0", "cherries 100"]);
    ask(&mut rig, 78, 1, &[]);
    assert_eq!(rig.reply().i16("ErrorCode"), 123, "an epoch that was used");
    ask(&mut rig, 78, 2, &[]);
    assert_eq!(serve(&mut rig), [(0, 1, 0), (2, 2, 0)]);
    ask(&mut rig, 79, -1, &[]);
    assert_eq!(serve(&mut rig), [(0, -1, 0), (2, -1, 0)]);
}

#[test]
fn after_a_failover_acknowledgements_of_that_chain_fail_and_the_others_keep_their_sessions() {
    let mut rig = opened();
    rig.switch_chain(2, &cluster("c3s", Some(vec![topic("bananas", 0xd1, &[1], 1)])));
    for epoch in [1, 2] {
        ask(&mut rig, 78, epoch, &["apples", "bananas"]);
        assert_eq!(serve(&mut rig), [(0, epoch, 1)]);
        assert_eq!(codes(&mut rig), ["apples 0", "bananas 6"]);
    }
    ask(&mut rig, 78, 3, &[]);
    assert_eq!(serve(&mut rig), [(0, 3, 0), (2, 0, 1)]);
}
