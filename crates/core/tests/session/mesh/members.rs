//! KIP-848 groups: a member joins on every chain whose topics it reads, and its client sees one assignment.

mod recovery;

use super::{
    c1, c2, c3,
    coordinator::{Coordinator, Partitions, decode, encode},
    groups::{commit, committed, group, uncommitted::migrate},
    rights::logged_in,
};
use crate::{
    bodies::errors,
    harness::{Rig, cluster, observation, topic},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::{Group, Transaction},
    limits,
    observe::signal::Signal,
};
use pointsman_wire::value::{Struct, Value};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use uuid::Uuid;

const ALL: [&str; 4] = ["apples", "apricots", "bananas", "cherries"];
const EVERYTHING: &str = "apples-0 apples-1 apricots-0 apricots-1 bananas-0";
const WITHOUT_C2: &str = "apples-0 apples-1 bananas-0";

struct World {
    rig: Rig,
    chains: [Coordinator; 3],
}

/// It sends a field only when it has changed, as real clients do.
#[derive(Debug, Default, Clone)]
struct Client {
    id: &'static str,
    epoch: i32,
    changed: Struct,
    target: Partitions,
    owned: Partitions,
    is_reconciling: bool,
}

impl Client {
    fn new(id: &'static str, topics: &[&str]) -> Self {
        let changed =
            Struct::new().with("RebalanceTimeoutMs", 300_000).with("TopicPartitions", Vec::<Value>::new());
        let mut client = Self { id, changed, ..Self::default() };
        client.subscribe(topics);
        client
    }

    fn subscribe(&mut self, topics: &[&str]) {
        self.changed
            .set("SubscribedTopicNames", topics.iter().map(|name| Value::from(*name)).collect::<Vec<_>>());
    }

    fn reconcile(&mut self) {
        if std::mem::take(&mut self.is_reconciling) {
            self.owned = self.target.clone();
            self.changed.set("TopicPartitions", encode(&self.owned));
        }
    }
}

impl World {
    fn new() -> Self {
        let chains = [(c1(), 10), (c2(), 20), (c3(), 30)].map(|(topics, epoch)| Coordinator {
            topics,
            epoch,
            ..Coordinator::default()
        });
        Self { rig: group(), chains }
    }

    fn with_member() -> (Self, Client) {
        let (mut world, mut client) = (Self::new(), Client::new("m", &ALL));
        assert_eq!(world.step(&mut client), EVERYTHING);
        (world, client)
    }

    fn ask(&mut self, version: i16, request: &Struct) -> Struct {
        self.rig.ask(68, version, request);
        for _round in 0..3 {
            for sent in self.rig.sent() {
                let chain = &mut self.chains[sent.to.chain as usize];
                let answer = if sent.key == 69 { chain.describe() } else { chain.heartbeat(&sent.body) };
                self.rig.answer(&sent, &answer);
            }
        }
        self.rig.reply()
    }

    /// Returns the error code.
    fn heartbeat(&mut self, client: &mut Client) -> i16 {
        let request = client.changed.clone().with("GroupId", "g").with("MemberId", client.id);
        let reply = self.ask(1, &request.with("MemberEpoch", client.epoch));
        if reply.i16("ErrorCode") == 0 {
            (client.epoch, client.changed) = (reply.i32("MemberEpoch"), Struct::new());
        }
        if let Some(assignment) = reply.nested("Assignment") {
            (client.target, client.is_reconciling) = (decode(assignment), true);
        }
        reply.i16("ErrorCode")
    }

    /// A heartbeat that succeeds; what the client owns after it.
    fn step(&mut self, client: &mut Client) -> String {
        assert_eq!(self.heartbeat(client), 0);
        client.reconcile();
        let name = |id: &[u8; 16]| self.rig.topic_ids.name(Uuid::from_bytes(*id)).expect("a virtual id");
        let mut owned: Vec<String> =
            client.owned.iter().map(|(id, index)| format!("{}-{index}", name(id))).collect();
        owned.sort();
        owned.join(" ")
    }

    /// The chain and epoch of each commit that leaves, and the error codes for the client.
    fn commit(&mut self, epoch: i32, topics: &[&str]) -> (Vec<(u32, i32)>, Vec<i16>) {
        self.rig.ask(8, 9, &commit(topics).with("GenerationIdOrMemberEpoch", epoch));
        let (described, mut sent): (Vec<_>, _) = self.rig.sent().into_iter().partition(|sent| sent.key == 69);
        for asked in described {
            self.rig.answer(&asked, &self.chains[asked.to.chain as usize].describe());
        }
        sent.extend(self.rig.sent());
        sent.iter().for_each(|sent| self.rig.answer(sent, &committed(sent, 0)));
        let sent = sent.iter().map(|sent| (sent.to.chain, sent.body.i32("GenerationIdOrMemberEpoch")));
        (sent.collect(), errors(8, &self.rig.reply()).into_iter().map(|(.., code)| code).collect())
    }

    fn fail_over_c2(&mut self) {
        let topics = vec![topic("apricots", 0xd1, &[1, 2], 1)];
        let standby = cluster("c2s", Some(topics.clone()));
        standby.topology.set_coordinator(Group, "g", Some(1));
        self.chains[1] = Coordinator { topics, ..Coordinator::default() };
        self.rig.switch_chain(1, &standby);
    }

    fn members(&self) -> [usize; 3] {
        self.chains.each_ref().map(|chain| chain.members.len())
    }
}

#[test]
fn each_chain_gets_its_own_topics_and_commits_with_its_own_epoch() {
    let (mut world, client) = World::with_member();
    for (chain, topic) in world.chains.iter().zip(ALL) {
        assert_eq!(chain.members["m"].topics, [Value::from(topic)]);
    }
    assert_eq!(world.commit(client.epoch, &ALL), (vec![(0, 11), (1, 21), (2, 31)], vec![0, 0, 0, 3]));
    assert_eq!(world.commit(client.epoch + 1, &["apples"]), (vec![], vec![113]));
}

#[test]
fn an_assignment_of_an_unknown_topic_delays_only_its_chain() {
    let (mut world, client) = (World::new(), Client::new("m", &ALL));
    world.rig.introduce("kgo");
    world.chains[1].topics = vec![topic("apricots", 0xd1, &[1, 2], 1)];
    world.rig.ask(68, 1, &client.changed.with("GroupId", "g").with("MemberId", "m"));
    for sent in world.rig.sent() {
        world.rig.answer(&sent, &world.chains[sent.to.chain as usize].heartbeat(&sent.body));
    }

    world.rig.wait(limits::LOOKUP_WAIT);

    let assigned = decode(world.rig.reply().nested("Assignment").expect("an assignment"));
    assert_eq!(assigned.len(), WITHOUT_C2.split(' ').count());
}

#[test]
fn offsets_in_a_transaction_get_the_epoch_of_their_chain() {
    let (mut world, client) = World::with_member();
    let request =
        commit(&["apples"]).with("TransactionalId", "tx").with("GenerationIdOrMemberEpoch", client.epoch);
    world.rig.view.home().clusters[0].topology.set_coordinator(Transaction, "tx", Some(1));
    world.rig.ask(28, 3, &request);
    let add = world.rig.sent_one();
    world.rig.answer(&add, &Struct::new());
    assert_eq!(world.rig.sent_one().body.i32("GenerationIdOrMemberEpoch"), 11);
}

#[test]
fn a_failover_revokes_the_partitions_of_its_chain_only_and_old_offsets_never_reach_the_new_cluster() {
    let (mut world, mut client) = World::with_member();
    let before = client.epoch;
    world.fail_over_c2();
    assert_eq!(world.commit(before, &["apricots"]).0, [], "before the next heartbeat");
    assert_eq!([world.heartbeat(&mut client), world.heartbeat(&mut client)], [0, 0]);
    assert_eq!(world.members(), [1, 0, 1], "it has not released them yet");
    assert_eq!(world.step(&mut client), WITHOUT_C2);
    assert_eq!(world.commit(before, &["apples", "apricots"]), (vec![(0, 11)], vec![0, 0]));
    assert!(matches!(world.rig.signals.last(), Some(Signal::CommitDropped { .. })));
    assert_eq!(world.step(&mut client), EVERYTHING);
    assert_eq!(world.commit(before, &["apricots"]), (vec![], vec![113]), "a commit that was delayed");
    assert_eq!(world.commit(client.epoch, &["apricots"]).0, [(1, 1)]);
}

#[test]
fn partitions_of_a_chain_without_a_coordinator_stay_for_one_session_timeout() {
    let (mut world, mut client) = World::with_member();
    world.chains[1].error = 14;
    assert_eq!(world.step(&mut client), EVERYTHING);
    world.rig.wait(limits::MESH_SESSION);
    assert_eq!(world.step(&mut client), WITHOUT_C2);
    world.chains[1].error = 0;
    assert_eq!(world.step(&mut client), EVERYTHING, "the stale member leaves first");
}

#[test]
fn a_group_works_without_the_home_chain() {
    let mut world = World::new();
    world.rig.change_chain(0, |chain| chain.active = None);
    assert_eq!(world.step(&mut Client::new("m", &ALL)), "apricots-0 apricots-1 bananas-0");
    world.rig.ask(10, 3, &Struct::new().with("Key", "g"));
    assert_eq!(world.rig.sent_one().to.chain, 1);
}

#[test]
fn a_member_leaves_a_chain_after_its_last_commit_there() {
    let (mut world, mut client) = World::with_member();
    client.subscribe(&["apples", "bananas"]);
    assert_eq!(world.step(&mut client), WITHOUT_C2);
    assert_eq!(world.commit(client.epoch, &["apricots"]).0, [(1, 21)]);
    world.step(&mut client);
    assert_eq!(world.members(), [1, 0, 1]);
    client.epoch = -1;
    assert_eq!((world.heartbeat(&mut client), world.members()), (0, [0; 3]));
}

#[test]
fn a_regular_expression_matches_routed_topics_also_new_ones() {
    let (mut world, mut client) = (World::new(), Client::new("m", &[]));
    client.changed.set("SubscribedTopicRegex", "(?i).*S");
    assert_eq!(world.step(&mut client), EVERYTHING);
    assert_eq!(world.chains[1].members["m"].topics, [Value::from("apricots")]);
    world.chains[2].topics.push(topic("berries", 0xc2, &[1], 1));
    world.rig.view.chains[2].clusters[0]
        .topology
        .merge(&observation("c3", world.chains[2].topics.clone()), world.rig.now);
    world.rig.tick();
    assert_eq!(world.step(&mut client), format!("{EVERYTHING} berries-0"));
    for invalid in ["(", "a)|(b", "((a{999}){999}){999}", r"(?iu)[\x{0}-\x{10FFFF}]", "a(?u:.)"] {
        client.changed.set("SubscribedTopicRegex", invalid);
        assert_eq!(world.heartbeat(&mut client), 128, "{invalid}");
    }
}

#[test]
fn a_regular_expression_does_not_match_denied_topics() {
    let mut world = World { rig: logged_in(group(), "alice"), ..World::new() };
    let mut client = Client::new("m", &[]);
    client.changed.set("SubscribedTopicRegex", ".*");
    assert_eq!(world.step(&mut client), "apples-0 apples-1 apricots-0 apricots-1");
    // A filtered answer is not enough: coordinators would assign partitions that the member never reads.
    assert_eq!(world.chains[0].members["m"].topics, [Value::from("apples")]);
    assert_eq!(world.members(), [1, 1, 0]);
}

#[test]
fn a_member_that_one_chain_refuses_stays_on_none() {
    let mut world = World::new();
    world.chains[2].error = 30;
    assert_eq!((world.heartbeat(&mut Client::new("m", &ALL)), world.members()), (30, [0; 3]));
}

#[test]
fn a_member_whose_sessions_have_all_timed_out_is_fenced() {
    let (mut world, mut client) = World::with_member();
    world.chains.iter_mut().for_each(|chain| chain.members.clear());
    assert_eq!(world.heartbeat(&mut client), 110);
}

#[test]
fn a_coordinator_that_hangs_does_not_hold_up_the_heartbeat() {
    let (mut world, client) = World::with_member();
    world.rig.ask(
        68,
        1,
        &Struct::new().with("GroupId", "g").with("MemberId", "m").with("MemberEpoch", client.epoch),
    );
    for (sent, chain) in world.rig.sent().iter().zip(&mut world.chains).take(2) {
        world.rig.answer(sent, &chain.heartbeat(&sent.body));
    }
    assert_eq!(world.rig.session.deadline(), Some(limits::MESH_CALL));
    world.rig.wait(limits::MESH_CALL);
    let reply = world.rig.reply();
    assert_eq!((reply.i16("ErrorCode"), reply.nested("Assignment")), (0, None));
}

#[test]
fn a_static_member_waits_for_a_chain_that_still_lists_its_predecessor() {
    let (mut world, mut client) = (World::new(), Client::new("m", &ALL));
    world.chains[1].error = 111;
    assert_eq!(world.step(&mut client), WITHOUT_C2);
    world.chains[1].error = 0;
    assert_eq!(world.step(&mut client), EVERYTHING);
}

#[test]
fn a_heartbeat_that_coordinators_refuse_changes_nothing() {
    let (mut world, mut client) = World::with_member();
    world.chains.iter_mut().for_each(|chain| chain.error = 30);
    for epoch in [0, client.epoch, -1] {
        assert_eq!(world.heartbeat(&mut Client { epoch, ..Client::new("m", &["apples"]) }), 30);
    }
    world.chains.iter_mut().for_each(|chain| chain.error = 0);
    assert_eq!(world.step(&mut client), EVERYTHING);
}

#[test]
fn members_of_another_protocol_wait_until_the_group_has_stopped() {
    let (mut world, mut client) = (World::new(), Client::new("m", &ALL));
    let classic = Struct::new().with("GroupId", "g").with("MemberId", "classic");
    world.rig.ask(12, 4, &classic);
    let sent = world.rig.sent_one();
    world.rig.answer(&sent, &Struct::new());
    world.rig.reply();
    assert_eq!(world.heartbeat(&mut client), 14);
    world.rig.wait(limits::LIVE_MEMBERS.unused);
    assert_eq!(world.step(&mut client), EVERYTHING);
    world.rig.ask(11, 5, &classic);
    // It gives no name, so it may be kafkajs, which retries only NOT_COORDINATOR.
    assert_eq!(world.rig.reply().i16("ErrorCode"), 16);
    world.rig.introduce("apache-kafka-java");
    world.rig.ask(11, 5, &classic);
    assert_eq!(world.rig.reply().i16("ErrorCode"), 14);
}

#[test]
fn a_client_that_chooses_no_id_has_the_same_one_on_all_chains() {
    let mut world = World::new();
    let reply = world.ask(0, &Client::new("", &ALL).changed.with("GroupId", "g"));
    assert!(!reply.str("MemberId").is_empty());
    assert!(world.chains.iter().all(|chain| chain.members.contains_key(reply.str("MemberId"))));
}

#[test]
fn no_partition_has_two_owners_and_in_the_end_each_has_one() {
    for seed in 0..60_u64 {
        let (mut world, mut clients) = (World::new(), ["a", "b", "c"].map(|id| Client::new(id, &ALL)));
        for step in 0..100_u64 {
            let random = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, step)).to_le_bytes();
            let (which, what) = (usize::from(random[0] % 3), random[1] % 12);
            let client = &mut clients[which];
            match what {
                _ if step == 20 + seed => world.fail_over_c2(),
                0 => world.chains[which].error = if random[2] < 100 { 14 } else { 0 },
                1 if world.chains.iter().all(|chain| chain.error == 0) => {
                    client.epoch = -1;
                    world.heartbeat(client);
                    *client = Client::new(client.id, &ALL);
                }
                // The response is lost, so the next request is a full one.
                2 => {
                    world.heartbeat(&mut client.clone());
                    client.subscribe(&ALL);
                }
                3..7 => client.reconcile(),
                _ => match world.heartbeat(client) {
                    110 => *client = Client::new(client.id, &ALL),
                    code => assert!(matches!(code, 0 | 14), "seed {seed}, step {step}: {code}"),
                },
            }
            let owned = || clients.iter().flat_map(|client| client.owned.iter().copied());
            assert_eq!(owned().count(), owned().collect::<Partitions>().len(), "seed {seed}, step {step}");
        }
        world.chains.iter_mut().for_each(|chain| chain.error = 0);
        (0..24).for_each(|turn| _ = world.step(&mut clients[turn % 3]));
        assert_eq!(clients.map(|client| client.owned.len()), [3, 2, 0], "seed {seed}");
    }
}

#[test]
fn a_group_is_described_once_with_the_partitions_of_all_chains() {
    let mut rig = group();
    rig.ask(69, 0, &Struct::new().with("GroupIds", vec![Value::from("g")]));
    let known = [(0, "Stable", &c1()[0]), (0, "Reconciling", &c2()[0]), (69, "", &c3()[0])];
    for (sent, (code, state, topic)) in rig.sent().iter().zip(known) {
        let topic = Struct::new().with("TopicId", topic.id.into_bytes()).with("TopicName", &*topic.name);
        let member = Struct::new()
            .with("MemberId", "m")
            .with("Assignment", Struct::new().with("TopicPartitions", vec![topic]));
        let group = Struct::new().with("GroupId", "g").with("ErrorCode", code).with("GroupState", state);
        rig.answer(sent, &Struct::new().with("Groups", vec![group.with("Members", vec![member])]));
    }
    let reply = rig.reply();
    let group = reply.structs("Groups").next().expect("a group");
    let topics = group
        .structs("Members")
        .filter_map(|member| Some(member.nested("Assignment")?.array("TopicPartitions").len()));
    assert_eq!((group.str("GroupState"), topics.collect()), ("Reconciling", vec![2]));
}

#[test]
fn a_full_group_takes_no_member_until_one_is_silent() {
    let mut world = World::new();
    let join = |world: &mut World, id: usize, topic: &str| {
        let request = Client::new("", &[topic]).changed.with("GroupId", "g").with("MemberId", id.to_string());
        world.ask(1, &request).i16("ErrorCode")
    };
    let most = limits::MESH_GROUP_MEMBERS;
    assert_eq!(join(&mut world, most + 1, "cherries"), 0, "it is on no chain, and takes no room");
    (0..most).for_each(|id| assert_eq!(join(&mut world, id, ALL[id % 2]), 0));
    assert_eq!((join(&mut world, most, "bananas"), world.members()), (81, [most / 2, most / 2, 0]));
    assert_eq!(join(&mut world, 0, "apples"), 0, "a member may join again");
    world.rig.now += limits::MESH_SESSION;
    assert_eq!(join(&mut world, most, "bananas"), 0);
}

#[test]
fn a_member_keeps_a_migrated_topic_until_it_has_validated_its_positions() {
    let (mut world, mut client) = (World::new(), Client::new("m", &["apples", "apricots"]));
    let before = world.step(&mut client);

    migrate(&mut world.rig, ["c2", "c3"], 2);

    assert_eq!(world.step(&mut client), before);
    world.rig.wait(limits::REJOIN_DELAY);
    assert_eq!(world.step(&mut client), "apples-0 apples-1");
}

#[test]
fn a_planned_switch_waits_until_a_member_has_applied_its_assignment() {
    let (mut world, mut client) = World::with_member();

    world.rig.change_chain(0, |chain| chain.settling = true);

    assert_eq!(world.commit(client.epoch, &["apples"]), (vec![(0, 11)], vec![0]));
    assert!(!world.rig.session.is_settled());
    assert_eq!(world.step(&mut client), EVERYTHING);
    assert!(world.rig.session.is_settled());
}
