//! Requests of Pointsman's own between those of a client: each answer goes to whoever asked.

use super::groups::{commit, committed, group};
use crate::{
    bodies::{code, errors, fetch, good, produce},
    group_offsets::World,
    harness::{address, cluster, topic},
    one_log::{PRIMARY, SECONDARY, SPANS},
    produce_stream::frame,
};
use bytes::BytesMut;
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    log::{Clusters, Logs},
    snapshot::{OneLog, Term},
};
use pointsman_wire::value::Struct;
use std::sync::Arc;

#[test]
fn a_cluster_that_this_process_has_not_activated_gets_its_requests() {
    let (mut rig, mut logs) = (group(), Logs::default());
    let former = cluster("former", Some(vec![topic("apples", 0xd1, &[1, 2], 1)]));
    former.topology.set_coordinator(Group, "g", Some(2));
    logs.set("apples".into(), [SPANS.parse().expect("spans")].into());
    rig.change_chain(0, |chain| {
        let placeholder = Term { cluster: former, since: u64::MAX, ..Term::default() };
        let terms = vec![(PRIMARY, placeholder), (SECONDARY, chain.active.clone().expect("a term"))];
        let clusters = Clusters::new(SECONDARY, [PRIMARY, SECONDARY]);
        chain.one_log = Some(Arc::new(OneLog { clusters, logs, terms, ..OneLog::default() }));
    });

    let asked = rig.ask(8, 7, &commit(&["apples"]));

    for broker in [address("c1", 1), address("former", 2)] {
        let sent = rig.sent_one();
        assert_eq!(rig.session.address(sent.to), Some(broker));
        rig.answer(&sent, &committed(&sent, 0));
    }
    assert_eq!(Vec::from_iter(rig.replies().iter().map(|reply| reply.correlation)), [asked]);
}

#[test]
fn an_own_request_does_not_overtake_a_batch_that_is_still_arriving() {
    let mut rig = group();
    rig.ask(
        8,
        7,
        &commit(&["apples", "apricots"]).with("MemberId", "").with("GenerationIdOrMemberEpoch", -1),
    );
    let at_home = rig.sent_one();
    let whole = frame(9, &produce(&[("apricots", &[0])], -1, None));
    let (first, rest) = whole.split_at(whole.len() - 10);
    let mut input = BytesMut::from(first);
    rig.begin(1, (0, 9), whole.len() - 4);
    assert!(!rig.receive(&mut input));

    rig.answer(&at_home, &committed(&at_home, 0));

    input.extend_from_slice(rest);
    assert!(rig.receive(&mut input));
    for sent in rig.sent() {
        rig.answer(&sent, &if sent.key == 8 { committed(&sent, 0) } else { good(&sent) });
    }
    assert_eq!(rig.close, None);
    let replies: Vec<Struct> = rig.replies().into_iter().map(|reply| reply.body).collect();
    assert_eq!(errors(8, &replies[0]), [code("apples", 0, 0), code("apricots", 0, 0)]);
    assert_eq!(errors(0, &replies[1]), [code("apricots", 0, 0)]);
}

#[test]
fn a_large_response_to_another_request_does_not_begin_to_pass() {
    let mut rig = group();
    rig.ask(1, 12, &fetch(&[("apricots", &[0])]));
    let (sent, mut head) = (rig.sent_one(), [0; 64]);
    head[..4].copy_from_slice(&(1_u32 << 20).to_be_bytes());
    head[4..8].copy_from_slice(&(sent.correlation + 1).to_be_bytes());

    let error = rig.session.begin_stream(sent.to, &mut head).expect_err("it is refused");

    assert!(error.to_string().contains("correlation id"), "{error}");
}

#[test]
fn an_own_request_is_not_written_into_a_batch_that_is_passing_to_its_broker() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.send_commit(150);
    let (rig, whole) = (&mut world.rig, frame(9, &produce(&[("orders", &[1])], -1, None)));
    let on_former = rig.sent_one();
    rig.begin(1, (0, 9), whole.len() - 4);
    assert!(!rig.receive(&mut BytesMut::from(&whole[..whole.len() - 2])));
    assert!(!rig.sent_bytes().is_empty(), "the coordinator has a part of the request");

    rig.answer(&on_former, &committed(&on_former, 0));

    assert!(rig.sent_bytes().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("orders", 0, 0)]);
}
