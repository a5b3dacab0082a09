//! Administration: each part of a request goes to its chain, and what fails there fails alone.

use super::mesh;
use crate::harness::{Rig, Sent};
use pointsman_wire::value::{Struct, Value};

/// (name, error) of the results.
fn results(reply: &Struct, array: &str, name: &str) -> Vec<(String, i16)> {
    let mut all: Vec<_> =
        reply.structs(array).map(|result| (result.str(name).to_owned(), result.i16("ErrorCode"))).collect();
    all.sort();
    all
}

fn named(names: &[&str]) -> Vec<Struct> {
    names.iter().map(|name| Struct::new().with("Name", *name)).collect()
}

/// Every topic of the request with this error.
fn done(sent: &Sent, array: &'static str, code: i16) -> Struct {
    let result = |topic: &Struct| Struct::new().with("Name", topic.str("Name")).with("ErrorCode", code);
    Struct::new().with(array, sent.body.structs("Topics").map(result).collect::<Vec<_>>())
}

#[test]
fn topics_are_created_where_their_route_leads() {
    let mut rig = mesh();
    let topics = named(&["app-new", "axes", "cherries"]);
    let topics: Vec<Struct> =
        topics.into_iter().map(|t| t.with("NumPartitions", 1).with("ReplicationFactor", 1)).collect();
    rig.ask(19, 5, &Struct::new().with("Topics", topics).with("timeoutMs", 1000));
    let sent = rig.sent();
    assert_eq!(
        sent.iter().map(|s| (s.to.chain, s.node)).collect::<Vec<_>>(),
        [(0, 3), (1, 3)],
        "the controllers"
    );
    rig.answer(&sent[0], &done(&sent[0], "Topics", 0));
    rig.answer(&sent[1], &done(&sent[1], "Topics", 36));
    let reply = rig.reply();
    assert_eq!(
        results(&reply, "Topics", "Name"),
        [("app-new".into(), 0), ("axes".into(), 36), ("cherries".into(), 3)]
    );
    let unknown = reply.structs("Topics").find(|topic| topic.str("Name") == "cherries");
    assert!(unknown.is_some_and(|topic| topic.str("ErrorMessage").contains("no route")));
}

#[test]
fn topics_are_deleted_and_grow_on_their_own_clusters() {
    for (key, version, array) in [(20, 6, "Responses"), (37, 2, "Results")] {
        let mut rig = mesh();
        let topics = named(&["apples", "apricots", "cherries"]);
        let topics: Vec<Struct> =
            topics.into_iter().map(|t| t.with("Count", 7).with("Assignments", Value::Null)).collect();
        let topics = if key == 20 { named(&["apples", "apricots", "cherries"]) } else { topics };
        rig.ask(key, version, &Struct::new().with("Topics", topics).with("TimeoutMs", 1000));
        for sent in rig.sent() {
            assert_eq!(sent.body.structs("Topics").count(), 1);
            rig.answer(&sent, &done(&sent, array, 0));
        }
        let expected = [("apples".to_owned(), 0), ("apricots".into(), 0), ("cherries".into(), 3)];
        assert_eq!(results(&rig.reply(), array, "Name"), expected, "api key {key}");
    }
}

#[test]
fn a_chain_without_a_cluster_fails_alone() {
    let mut rig = mesh();
    rig.change_chain(1, |chain| chain.active = None);
    rig.ask(20, 6, &Struct::new().with("Topics", named(&["apples", "apricots"])).with("TimeoutMs", 1000));
    let sent = rig.sent_one();
    rig.answer(&sent, &done(&sent, "Responses", 0));
    assert_eq!(results(&rig.reply(), "Responses", "Name"), [("apples".into(), 0), ("apricots".into(), 8)]);
    assert!(rig.close.is_none());
}

#[test]
fn configurations_are_those_of_the_cluster_that_has_the_resource() {
    let mut rig = mesh();
    let resource = |kind: i32, name: &str| {
        Struct::new()
            .with("ResourceType", kind)
            .with("ResourceName", name)
            .with("ConfigurationKeys", Value::Null)
    };
    // Slot 4 is the second broker of the second chain.
    let resources =
        vec![resource(2, "apples"), resource(2, "apricots"), resource(2, "cherries"), resource(4, "4")];
    rig.ask(32, 4, &Struct::new().with("Resources", resources));
    for sent in rig.sent() {
        let names: Vec<_> =
            sent.body.structs("Resources").map(|r| r.str("ResourceName").to_owned()).collect();
        let expected: &[&str] = if sent.to.chain == 0 { &["apples"] } else { &["apricots", "2"] };
        assert_eq!(names, expected);
        let result = |r: &Struct| {
            Struct::new()
                .with("ResourceType", r.int("ResourceType"))
                .with("ResourceName", r.str("ResourceName"))
        };
        let all: Vec<Struct> = sent.body.structs("Resources").map(result).collect();
        rig.answer(&sent, &Struct::new().with("Results", all));
    }
    let expected =
        [("4".to_owned(), 0), ("apples".into(), 0), ("apricots".into(), 0), ("cherries".into(), 3)];
    assert_eq!(results(&rig.reply(), "Results", "ResourceName"), expected);
}

#[test]
fn an_election_of_all_leaders_is_for_topics_with_a_route() {
    let mut rig = mesh();
    rig.ask(43, 2, &Struct::new().with("TopicPartitions", Value::Null).with("TimeoutMs", 1000));
    let mut asked: Vec<_> = rig
        .sent()
        .iter()
        .flat_map(|sent| {
            let topics = sent.body.structs("TopicPartitions");
            topics
                .map(|t| (sent.to.chain, t.str("Topic").to_owned(), t.array("Partitions").len()))
                .collect::<Vec<_>>()
        })
        .collect();
    asked.sort();
    let expected = [
        (0, "app-x".to_owned(), 1),
        (0, "apples".into(), 2),
        (1, "apricots".into(), 2),
        (2, "bananas".into(), 1),
    ];
    assert_eq!(asked, expected);
}

fn listed(rig: &mut Rig, groups: [&[(&str, &str)]; 3]) {
    for sent in rig.sent() {
        let group =
            |(id, state): &(&str, &str)| Struct::new().with("GroupId", *id).with("GroupState", *state);
        let own = if sent.node == 1 { groups[sent.to.chain as usize] } else { &[] };
        rig.answer(&sent, &Struct::new().with("Groups", own.iter().map(group).collect::<Vec<_>>()));
    }
}

#[test]
fn a_group_with_offsets_on_several_clusters_is_listed_once() {
    let mut rig = Rig::mesh(&super::clusters(), super::routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), 1);
    rig.ask(16, 4, &Struct::new());
    listed(&mut rig, [&[("g", "Stable")], &[("g", "Empty"), ("only-here", "Empty")], &[]]);
    let reply = rig.reply();
    let mut groups: Vec<_> =
        reply.structs("Groups").map(|g| (g.str("GroupId"), g.str("GroupState"))).collect();
    groups.sort_unstable();
    assert_eq!(groups, [("g", "Stable"), ("only-here", "Empty")]);
}

#[test]
fn a_group_is_deleted_elsewhere_only_if_its_home_chain_deletes_it() {
    use pointsman_core::cluster::topology::CoordinatorKind::Group;
    for (home, elsewhere, reported) in [(0, 69, 0), (69, 0, 0), (69, 69, 69), (68, 0, 68)] {
        let clusters = super::clusters();
        clusters.iter().for_each(|cluster| cluster.topology.set_coordinator(Group, "g", Some(1)));
        let mut rig = Rig::mesh(&clusters, super::routes(&[("app*", 0), ("a*", 1), ("b*", 2)]), 9);
        rig.ask(42, 2, &Struct::new().with("GroupsNames", vec![Value::from("g")]));
        let answer = |code: i16| {
            Struct::new().with("Results", vec![Struct::new().with("GroupId", "g").with("ErrorCode", code)])
        };
        rig.sent().iter().for_each(|described| rig.answer(described, &Struct::new()));
        let first = rig.sent_one();
        assert_eq!(first.to.chain, 0);
        rig.answer(&first, &answer(home));
        let others = rig.sent();
        assert_eq!(others.len(), if home == 68 { 0 } else { 2 }, "the group has members");
        others.iter().for_each(|sent| rig.answer(sent, &answer(elsewhere)));
        assert_eq!(results(&rig.reply(), "Results", "GroupId"), [("g".into(), reported)]);
    }
}

#[test]
fn what_is_about_one_cluster_is_refused_and_says_so() {
    let mut rig = mesh();
    rig.ask(57, 1, &Struct::new().with("FeatureUpdates", Vec::<Value>::new()));
    assert!(rig.sent().is_empty());
    let refused = rig.reply();
    assert_eq!(refused.i16("ErrorCode"), 42);
    assert!(refused.str("ErrorMessage").contains("one cluster"), "{refused:?}");
}

#[test]
fn a_group_with_members_on_one_chain_is_not_listed_as_empty() {
    let mut rig = mesh();
    rig.ask(16, 4, &Struct::new().with("StatesFilter", vec![Value::from("empty")]));
    listed(&mut rig, [&[("g", "Empty")], &[("g", "Stable")], &[("h", "Empty")]]);
    assert_eq!(results(&rig.reply(), "Groups", "GroupId"), [("h".into(), 0)]);
}

#[test]
fn a_group_is_deleted_nowhere_while_one_coordinator_is_unavailable() {
    let mut rig = super::groups::group();
    rig.change_chain(2, |chain| chain.active = None);
    rig.ask(42, 2, &Struct::new().with("GroupsNames", vec![Value::from("g")]));
    rig.sent().iter().for_each(|described| rig.answer(described, &Struct::new()));
    assert!(rig.sent().is_empty());
    assert_eq!(results(&rig.reply(), "Results", "GroupId"), [("g".into(), 14)]);
}

#[test]
fn log_directories_are_refused_on_a_port_that_all_slots_share() {
    let mut rig = mesh();
    rig.session = pointsman_core::session::Session::new(rig.view.clone(), None, Default::default());
    let topic = Struct::new().with("Name", "apples").with("Partitions", vec![Value::from(0)]);
    let directory = Struct::new().with("Path", "/data").with("Topics", vec![topic]);

    rig.ask(35, 3, &Struct::new().with("Topics", Value::Null));
    assert_eq!(rig.reply().i16("ErrorCode"), 42);
    rig.ask(34, 2, &Struct::new().with("Dirs", vec![directory]));
    let reply = rig.reply();

    let partitions = reply.structs("Results").flat_map(|topic| topic.structs("Partitions"));
    assert_eq!(partitions.map(|partition| partition.i16("ErrorCode")).collect::<Vec<_>>(), [42]);
    assert!(rig.sent().is_empty());
}
