//! Offsets of groups: members are the home chain's, and each topic's offsets are on its own cluster.

mod former_offsets;
pub(super) mod uncommitted;

use super::{SLOTS, clusters, routes};
use crate::{
    bodies::{code, errors},
    harness::{Rig, Sent, cluster, topic},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    limits,
    routes::{ChainIndex, IdRules},
};
use pointsman_wire::value::{Struct, Value};

const ILLEGAL_GENERATION: i16 = 22;
const UNKNOWN_MEMBER_ID: i16 = 25;
const MEMBER_ID_REQUIRED: i16 = 79;

/// The coordinator of the group is broker 1, 2 or 3 of the first, second or third cluster.
pub(super) fn group() -> Rig {
    group_with(IdRules::default())
}

fn group_with(homes: IdRules) -> Rig {
    let clusters = clusters();
    for (cluster, node) in clusters.iter().zip(1..) {
        cluster.topology.set_coordinator(Group, "g", Some(node));
        cluster.topology.set_coordinator(Group, "h", Some(node));
    }
    let mut routes = routes(&[("app*", 0), ("a*", 1), ("b*", 2)]);
    routes.groups = homes;
    Rig::mesh(&clusters, routes, SLOTS)
}

pub(super) fn commit(topics: &[&str]) -> Struct {
    let partition = Struct::new().with("PartitionIndex", 0).with("CommittedOffset", 7);
    let topic = |name: &&str| Struct::new().with("Name", *name).with("Partitions", vec![partition.clone()]);
    Struct::new()
        .with("GroupId", "g")
        .with("GenerationIdOrMemberEpoch", 4)
        .with("MemberId", "m")
        .with("GroupInstanceId", "i")
        .with("Topics", topics.iter().map(topic).collect::<Vec<_>>())
}

/// Every partition with this error.
pub(super) fn committed(sent: &Sent, code: i16) -> Struct {
    let partition =
        |p: &Struct| Struct::new().with("PartitionIndex", p.i32("PartitionIndex")).with("ErrorCode", code);
    let topic = |t: &Struct| {
        let partitions: Vec<Struct> = t.structs("Partitions").map(partition).collect();
        Struct::new().with("Name", t.str("Name")).with("Partitions", partitions)
    };
    Struct::new().with("Topics", sent.body.structs("Topics").map(topic).collect::<Vec<_>>())
}

fn heartbeat(rig: &mut Rig, code: i16) {
    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.chain, sent.node), (12, 0, 1), "the home chain knows the member");
    let asked = (sent.body.str("GroupId"), sent.body.i32("GenerationId"), sent.body.str("MemberId"));
    assert_eq!(asked, ("g", 4, "m"));
    rig.answer(&sent, &Struct::new().with("ErrorCode", code));
}

#[test]
fn a_commit_for_topics_of_the_home_chain_passes_as_it_is() {
    let mut rig = group();
    rig.ask(8, 7, &commit(&["apples"]));
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.node, sent.body.str("MemberId")), (0, 1, "m"));
    rig.answer(&sent, &committed(&sent, 0));
    assert_eq!(errors(8, &rig.reply()), [code("apples", 0, 0)]);
}

#[test]
fn offsets_are_committed_on_the_clusters_of_their_topics() {
    let mut rig = group();
    rig.ask(8, 7, &commit(&["apricots", "apples", "cherries", "bananas"]));
    let home = rig.sent_one();
    assert_eq!((home.to.chain, home.body.str("MemberId")), (0, "m"), "the home chain says whether it may");
    rig.answer(&home, &committed(&home, 0));
    let others = rig.sent();
    assert_eq!(others.iter().map(|s| (s.to.chain, s.node)).collect::<Vec<_>>(), [(1, 2), (2, 3)]);
    for sent in &others {
        let member = (sent.body.str("MemberId"), sent.body.i32("GenerationIdOrMemberEpoch"));
        assert_eq!((member, sent.body.get("GroupInstanceId")), (("", -1), &Value::Null));
        rig.answer(sent, &committed(sent, 0));
    }
    heartbeat(&mut rig, 0);
    let mut codes = errors(8, &rig.reply());
    codes.sort();
    assert_eq!(
        codes,
        [code("apples", 0, 0), code("apricots", 0, 0), code("bananas", 0, 0), code("cherries", 0, 3)]
    );
}

#[test]
fn who_is_no_member_any_more_commits_nowhere() {
    let mut rig = group();
    rig.ask(8, 7, &commit(&["apricots"]));
    heartbeat(&mut rig, ILLEGAL_GENERATION);
    assert!(rig.sent().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, ILLEGAL_GENERATION)]);

    rig.ask(8, 7, &commit(&["apples", "apricots"]));
    let home = rig.sent_one();
    rig.answer(&home, &committed(&home, 25));
    assert!(rig.sent().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("apples", 0, 25), code("apricots", 0, 25)]);
}

#[test]
fn a_member_that_is_replaced_during_its_commit_learns_it() {
    let mut rig = group();
    rig.ask(8, 7, &commit(&["apricots"]));
    heartbeat(&mut rig, 27);
    let sent = rig.sent_one();
    rig.answer(&sent, &committed(&sent, 0));
    heartbeat(&mut rig, ILLEGAL_GENERATION);
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, ILLEGAL_GENERATION)]);
}

#[test]
fn another_chain_does_not_make_members_join_again() {
    for (theirs, reported) in [(16, 14), (15, 14), (25, 23), (12, 12)] {
        let mut rig = group();
        rig.ask(8, 7, &commit(&["apricots"]).with("MemberId", "").with("GenerationIdOrMemberEpoch", -1));
        let sent = rig.sent_one();
        rig.answer(&sent, &committed(&sent, theirs));
        assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, reported)]);
    }
    let mut rig = group();
    rig.change_chain(1, |chain| chain.active = None);
    rig.ask(8, 7, &commit(&["apples", "apricots"]));
    let home = rig.sent_one();
    rig.answer(&home, &committed(&home, 0));
    heartbeat(&mut rig, 0);
    assert_eq!(errors(8, &rig.reply()), [code("apples", 0, 0), code("apricots", 0, 14)]);
}

fn fetched(sent: &Sent, offset: i64) -> Struct {
    let entry = |index: &Value| {
        Struct::new()
            .with("PartitionIndex", index.clone())
            .with("CommittedOffset", offset)
            .with("Metadata", "")
    };
    let topic = |t: &Struct| {
        let partitions: Vec<Struct> = t.array("PartitionIndexes").iter().map(entry).collect();
        Struct::new().with("Name", t.str("Name")).with("Partitions", partitions)
    };
    let group = |group: &Struct| {
        let topics: Vec<Struct> = group.structs("Topics").map(topic).collect();
        Struct::new().with("GroupId", group.str("GroupId")).with("Topics", topics)
    };
    match sent.version {
        ..8 => Struct::new().with("Topics", sent.body.structs("Topics").map(topic).collect::<Vec<_>>()),
        _ => Struct::new().with("Groups", sent.body.structs("Groups").map(group).collect::<Vec<_>>()),
    }
}

fn offsets(reply: &Struct) -> Vec<(String, i64)> {
    let groups = reply.structs("Groups").chain([reply]);
    let topics = groups.flat_map(|group| group.structs("Topics"));
    let one = |t: &Struct| {
        t.structs("Partitions")
            .map(|p| (t.str("Name").to_owned(), p.int("CommittedOffset")))
            .collect::<Vec<_>>()
    };
    let mut all: Vec<_> = topics.flat_map(one).collect();
    all.sort();
    all
}

fn asked(version: i16, topics: Value) -> Struct {
    let group = Struct::new().with("GroupId", "g").with("Topics", topics);
    match version {
        ..8 => group,
        _ => Struct::new().with("Groups", vec![group.with("MemberId", "m").with("MemberEpoch", 4)]),
    }
}

fn topics(names: &[&str]) -> Value {
    let topic =
        |name: &&str| Struct::new().with("Name", *name).with("PartitionIndexes", vec![Value::from(0)]);
    names.iter().map(topic).collect::<Vec<_>>().into()
}

#[test]
fn offsets_are_fetched_from_the_clusters_of_their_topics() {
    for version in [7, 9] {
        let mut rig = group();
        rig.ask(9, version, &asked(version, topics(&["bananas", "apples", "cherries"])));
        let sent = rig.sent();
        assert_eq!(sent.iter().map(|s| (s.to.chain, s.node)).collect::<Vec<_>>(), [(0, 1), (2, 3)]);
        for sent in &sent {
            let group = sent.body.structs("Groups").next();
            let member = group.map(|group| group.get("MemberId").clone());
            assert!(member.is_none_or(|member| member.is_null()), "no coordinator knows a virtual epoch");
            rig.answer(sent, &fetched(sent, 10 + i64::from(sent.to.chain)));
        }
        let reported = [("apples".to_owned(), 10), ("bananas".into(), 12), ("cherries".into(), -1)];
        assert_eq!(offsets(&rig.reply()), reported);
    }
}

#[test]
fn all_offsets_of_a_group_are_those_that_routes_lead_to() {
    let mut rig = group();
    rig.change_chain(2, |chain| chain.active = None);
    rig.ask(9, 9, &asked(9, Value::Null));
    for sent in rig.sent() {
        let topics = topics(&["apples", "apricots", "cherries"]);
        let sent = Sent { body: asked(9, topics), ..sent };
        rig.answer(&sent, &fetched(&sent, i64::from(sent.to.chain)));
    }
    assert_eq!(offsets(&rig.reply()), [("apples".to_owned(), 0), ("apricots".into(), 1)], "what is known");
}

#[test]
fn offsets_that_cannot_be_had_now_are_asked_for_again() {
    let mut rig = group();
    rig.change_chain(2, |chain| chain.active = None);
    rig.ask(9, 9, &asked(9, topics(&["apples", "bananas"])));
    let sent = rig.sent_one();
    rig.answer(&sent, &fetched(&sent, 3));
    let reply = rig.reply();
    let group = reply.structs("Groups").next().expect("a group");
    assert_eq!(
        (group.i16("ErrorCode"), group.structs("Topics").count()),
        (14, 0),
        "a position is never made up"
    );
}

#[test]
fn offsets_are_deleted_on_all_clusters_unless_a_member_subscribes_to_their_topic() {
    for (state, subscription, deleted) in [
        ("Empty", None, 0),
        ("Stable", Some("\0\0\0\0\0\x01\0\x08apricots"), 86),
        ("Stable", Some("\0\0\0\0\0\x01\0\x09apricots2"), 0),
        ("PreparingRebalance", Some(""), 86),
    ] {
        let mut rig = group();
        let topic = |name: &str| {
            Struct::new().with("Name", name).with("Partitions", vec![Struct::new().with("PartitionIndex", 0)])
        };
        let wanted = vec![topic("apples"), topic("apricots")];
        rig.ask(47, 0, &Struct::new().with("GroupId", "g").with("Topics", wanted));
        let sent = rig.sent_one();
        assert_eq!((sent.key, sent.to.chain), (15, 0));
        let member =
            subscription.map(|bytes| Struct::new().with("MemberMetadata", bytes::Bytes::from(bytes)));
        let described = Struct::new()
            .with("GroupId", "g")
            .with("GroupState", state)
            .with("Members", Vec::from_iter(member));
        rig.answer(&sent, &Struct::new().with("Groups", vec![described]));
        for sent in rig.sent() {
            rig.answer(&sent, &committed(&sent, 0));
        }
        let mut codes = errors(8, &rig.reply());
        codes.sort();
        assert_eq!(codes, [code("apples", 0, 0), code("apricots", 0, deleted)]);
    }
}

#[test]
fn a_rule_gives_a_group_another_home() {
    let topology = |name: &str| {
        let part = Struct::new().with("SourceTopics", vec![Value::from(name)]);
        Struct::new().with("GroupId", "g").with("Topology", Struct::new().with("Subtopologies", vec![part]))
    };
    let rig = || group_with(IdRules(vec![("g".parse().expect("a pattern"), ChainIndex(2))]));
    for ((key, version), request, first) in [
        ((11, 5), join("g", ""), (11, 2)),
        ((11, 5), join("h", ""), (11, 0)),
        ((8, 7), commit(&["bananas"]), (8, 2)),
        ((8, 7), commit(&["apples"]), (12, 2)),
        ((15, 5), Struct::new().with("Groups", vec![Value::from("g")]), (15, 2)),
        ((88, 0), topology("bananas"), (88, 2)),
    ] {
        let mut rig = rig();
        rig.ask(key, version, &request);
        let sent = rig.sent_one();
        assert_eq!((sent.key, sent.to.chain), first);
    }
    let mut rig = rig();
    rig.ask(88, 0, &topology("apples"));
    assert!(rig.reply().str("ErrorMessage").starts_with("topic apples is not on the home chain"));
}

/// A heartbeat one interval later. Both other clusters have offset 7 for `apricots`; returns the commits that follow.
fn renewals(rig: &mut Rig) -> Vec<Sent> {
    rig.wait(limits::OFFSET_RENEWAL);
    rig.ask(12, 4, &member("g", "m").with("GenerationId", 4));
    heartbeat(rig, 0);
    let partition = Struct::new().with("CommittedOffset", 7).with("Metadata", "kept");
    let topic = Struct::new().with("Name", "apricots").with("Partitions", vec![partition]);
    for sent in rig.sent() {
        rig.answer(&sent, &Struct::new().with("Topics", vec![topic.clone()]));
    }
    rig.sent()
}

#[test]
fn an_idle_offset_is_committed_again_and_overwrites_no_newer_one() {
    let (mut rig, newer) =
        (group(), commit(&["apricots"]).with("MemberId", "").with("GenerationIdOrMemberEpoch", -1));
    assert!(renewals(&mut rig).is_empty() && renewals(&mut rig).is_empty());
    let [renewal] = &renewals(&mut rig)[..] else { panic!("expected one commit") };
    let partition = renewal
        .body
        .structs("Topics")
        .flat_map(|topic| topic.structs("Partitions"))
        .next()
        .expect("a partition");
    assert_eq!(
        (renewal.to.chain, partition.int("CommittedOffset"), partition.str("CommittedMetadata")),
        (1, 7, "kept")
    );

    rig.ask(8, 7, &newer);
    rig.answer(renewal, &committed(renewal, 0));
    assert_eq!(errors(8, &rig.replies().pop().expect("a response").body), [code("apricots", 0, 14)]);

    rig.ask(8, 7, &newer);
    let sent = rig.sent_one();
    rig.answer(&sent, &committed(&sent, 0));
    assert!(renewals(&mut rig).is_empty(), "it is not idle any more");
}

#[test]
fn a_member_from_before_a_restart_rejoins_after_a_switch_of_another_chain() {
    let mut rig = group();
    joined(&mut rig, "g", "other", "apricots");
    exchange(&mut rig, (12, 4), &member("g", "m"), &Struct::new());
    switch(&mut rig);
    assert_eq!(reported(&mut rig, (12, 4), &member("g", "m")), UNKNOWN_MEMBER_ID);
}

#[test]
fn a_restart_after_a_switch_of_another_chain_admits_no_former_member() {
    // In the second case the chain has forgotten that the group reads its topics.
    for (reads, api, request) in
        [("apricots", (12, 3), member("g", "m")), ("apples", (8, 7), commit(&["apricots"]))]
    {
        let mut rig = group();
        joined(&mut rig, "g", "m", reads);
        switch(&mut rig);
        rig.restart_mesh();
        rig.view.chains[0].members.note_restart("c1", None);
        rig.view.chains[1].members.note_restart("c2b", Some(2));
        assert_eq!(reported(&mut rig, api, &request), UNKNOWN_MEMBER_ID);
    }
}

#[test]
fn an_offset_is_not_committed_if_its_chain_switches_while_the_member_is_checked() {
    let mut rig = group();
    rig.ask(8, 7, &commit(&["apricots"]));
    switch(&mut rig);
    heartbeat(&mut rig, 0);
    assert!(rig.sent().iter().all(|sent| sent.key != 8));
}

/// Asks the home chain, and lets it answer.
fn exchange(rig: &mut Rig, (key, version): (i16, i16), request: &Struct, answer: &Struct) {
    rig.ask(key, version, request);
    let mut sent = rig.sent();
    let own =
        sent.pop().filter(|sent| (sent.key, sent.to.chain) == (key, 0)).expect("it is for the home chain");
    // Its former self leaves first.
    sent.iter().for_each(|leave| rig.answer(leave, &Struct::new()));
    rig.answer(&own, answer);
    assert_eq!(rig.reply().i16("ErrorCode"), answer.i16("ErrorCode"), "api key {key}");
}

fn join(group: &str, id: &str) -> Struct {
    Struct::new().with("GroupId", group).with("MemberId", id)
}

fn member(group: &str, id: &str) -> Struct {
    join(group, id).with("GenerationId", 4)
}

/// A member joins, and the group learns its offset of a topic.
fn joined(rig: &mut Rig, group: &str, id: &str, reads: &str) {
    let given = |code: i16| Struct::new().with("ErrorCode", code).with("MemberId", id);
    exchange(rig, (11, 5), &join(group, ""), &given(MEMBER_ID_REQUIRED));
    exchange(rig, (11, 5), &join(group, id), &given(0));
    exchange(rig, (14, 3), &member(group, id), &Struct::new());
    rig.ask(9, 7, &asked(7, topics(&[reads])).with("GroupId", group));
    let sent = rig.sent_one();
    rig.answer(&sent, &fetched(&sent, 10));
    assert_eq!(offsets(&rig.reply()), [(reads.to_owned(), 10)]);
}

/// What is answered here, without asking a cluster.
fn reported(rig: &mut Rig, (key, version): (i16, i16), request: &Struct) -> i16 {
    rig.ask(key, version, request);
    assert!(rig.sent().is_empty(), "api key {key}: no cluster is asked");
    let reply = rig.reply();
    let partition = reply.structs("Topics").flat_map(|topic| topic.structs("Partitions")).next();
    partition.map_or(reply.i16("ErrorCode"), |partition| partition.i16("ErrorCode"))
}

/// The second chain is on another cluster, where broker 3 coordinates the group.
fn switch(rig: &mut Rig) {
    let standby = cluster("c2b", Some(vec![topic("apricots", 0xd1, &[3, 3], 1)]));
    standby.topology.set_coordinator(Group, "g", Some(3));
    rig.switch_chain(1, &standby);
}

#[test]
fn after_a_switch_of_another_chain_only_members_that_read_its_topics_join_again() {
    const HEARTBEAT: (i16, i16) = (12, 3);
    let mut rig = group();
    joined(&mut rig, "g", "m", "apricots");
    joined(&mut rig, "h", "other", "apples");
    exchange(&mut rig, HEARTBEAT, &member("g", "m"), &Struct::new());
    switch(&mut rig);
    // Its offset is one of the former cluster.
    assert_eq!(reported(&mut rig, (8, 7), &commit(&["apricots"])), UNKNOWN_MEMBER_ID);
    assert_eq!(reported(&mut rig, HEARTBEAT, &member("g", "m")), UNKNOWN_MEMBER_ID);
    assert_eq!(reported(&mut rig, (11, 5), &join("g", "m")), UNKNOWN_MEMBER_ID);
    exchange(&mut rig, HEARTBEAT, &member("h", "other"), &Struct::new());
    joined(&mut rig, "g", "new", "apricots");
    exchange(&mut rig, HEARTBEAT, &member("g", "new"), &Struct::new());
}

#[test]
fn an_offset_that_has_waited_for_a_switch_is_not_committed_on_the_cluster_that_follows() {
    let mut rig = group();
    let of_nobody = commit(&["apricots"]).with("MemberId", "").with("GenerationIdOrMemberEpoch", -1);
    rig.fence_chain(1);
    rig.ask(8, 7, &of_nobody);
    assert!(rig.sent().is_empty() && rig.replies().is_empty());
    switch(&mut rig);
    assert!(rig.sent().is_empty());
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 14)], "its client tries again");
}

#[test]
fn a_group_that_has_nothing_but_offsets_on_another_chain_is_described() {
    let described = |id: &str, state: &str| Struct::new().with("GroupId", id).with("GroupState", state);
    let answer = |groups: Vec<Struct>| Struct::new().with("Groups", groups);
    let mut rig = group();
    rig.ask(15, 5, &Struct::new().with("Groups", vec![Value::from("g")]));
    let home = rig.sent_one();
    assert_eq!((home.key, home.to.chain), (15, 0));
    rig.answer(&home, &answer(vec![described("g", "Stable")]));
    let state =
        |reply: &Struct| reply.structs("Groups").next().map(|group| group.str("GroupState").to_owned());
    assert_eq!(state(&rig.reply()).as_deref(), Some("Stable"));

    rig.ask(15, 5, &Struct::new().with("Groups", vec![Value::from("g")]));
    let home = rig.sent_one();
    rig.answer(&home, &answer(vec![described("g", "Dead")]));
    for sent in rig.sent() {
        let state = if sent.to.chain == 2 { "Empty" } else { "Dead" };
        rig.answer(&sent, &answer(vec![described("g", state)]));
    }
    assert_eq!(state(&rig.reply()).as_deref(), Some("Empty"));
}
