//! What Kafka answers is answered here too, in the same way, however odd the request is.

use crate::{
    bodies::{errors, fetch, good, list_offsets, newest, offset_for_leader_epoch},
    harness::{Rig, cluster, primary_topics},
};
use pointsman_core::{
    cluster::api_versions::ApiVersions,
    rules::{self, Route},
};
use pointsman_wire::{
    sample::sample,
    tables,
    value::{Struct, Value},
};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const BROKER_NOT_AVAILABLE: i16 = 8;

/// kafka-python asks for offsets as replica 0.
#[test]
fn who_asks_for_offsets_as_a_replica_is_answered() {
    for (key, version, body) in [
        (2, 1, list_offsets(&[("orders", &[0])])),
        (2, newest(2), list_offsets(&[("orders", &[0])])),
        (23, 4, offset_for_leader_epoch(&[("orders", &[0])], -1, 3)),
    ] {
        let mut rig = Rig::new();
        rig.ask(key, version, &body.with("ReplicaId", 0));
        let sent = rig.sent_one();
        assert_eq!(
            sent.body.i32("ReplicaId"),
            0,
            "api key {key}: a broker tells replicas more than consumers"
        );
        rig.answer(&sent, &good(&sent));
        assert_eq!(errors(key, &rig.reply()).len(), 1);
    }
}

/// A broker would take it for a follower that has copied the log so far.
#[test]
fn who_fetches_as_a_replica_is_told_that_he_may_not() {
    for version in [4, 11, 12, 15, 17] {
        let mut rig = Rig::new();
        let mut body = fetch(&[("orders", &[0, 1])]);
        if version > 12 {
            let id = rig.virtual_id("orders").into_bytes();
            body.structs_mut("Topics").for_each(|topic| {
                topic.remove("Topic");
                topic.set("TopicId", id);
            });
        }
        let body = match version {
            15.. => body.with("ReplicaState", Struct::new().with("ReplicaId", 2).with("ReplicaEpoch", 1)),
            _ => body.with("ReplicaId", 2),
        };
        rig.ask(1, version, &body);
        assert!(rig.sent().is_empty(), "version {version}");
        let codes: Vec<i16> = errors(1, &rig.reply()).iter().map(|(.., code)| *code).collect();
        assert_eq!(codes, [TOPIC_AUTHORIZATION_FAILED; 2], "version {version}");
        assert!(rig.close.is_none());
    }
}

/// Java clients up to 3.7 end the connection over a feature whose least version is 0 (KAFKA-17492).
#[test]
fn features_that_begin_at_0_are_offered_to_those_who_can_read_them() {
    let api_versions = ApiVersions {
        supported: [("group.version".into(), (0, 1)), ("metadata.version".into(), (7, 27))].into(),
        finalized: [("group.version".into(), (1, 1)), ("metadata.version".into(), (27, 27))].into(),
        ..rules::ours()
    };
    for (version, expected) in [(3, vec!["metadata.version"]), (4, vec!["group.version", "metadata.version"])]
    {
        let mut rig = Rig::offering(cluster("primary", Some(primary_topics())), api_versions.clone());
        rig.ask(18, version, &Struct::new().with("ClientSoftwareName", "java"));
        let reply = rig.reply();
        let names: Vec<&str> = reply.structs("SupportedFeatures").map(|f| f.str("Name")).collect();
        assert_eq!(names, expected, "version {version}");
        assert_eq!(reply.structs("FinalizedFeatures").count(), 2);
    }
}

fn results(body: &Struct) -> impl Iterator<Item = &Struct> {
    body.structs("Results").chain(body.structs("Responses"))
}

/// Where an error of a broker stands in an answer of these apis.
fn first_error(body: &Struct) -> i16 {
    let inner = |s: &Struct| s.structs("Partitions").map(|p| p.i16("ErrorCode")).find(|code| *code != 0);
    let results = || results(body).find_map(|r| inner(r).or(Some(r.i16("ErrorCode"))));
    Some(body.i16("ErrorCode")).filter(|code| *code != 0).or_else(results).unwrap_or(0)
}

#[test]
fn what_is_asked_of_a_broker_that_is_down_gets_an_error_at_once() {
    let of_slot = |key: &i16| matches!(rules::rule(*key).map(|rule| rule.route), Some(Route::Slot(_)));
    let apis: Vec<(i16, (i16, i16))> = rules::ours()
        .apis
        .into_iter()
        .filter(|(key, _)| of_slot(key) || matches!(key, 32 | 33 | 44))
        .collect();
    assert_eq!(apis.len(), 5);
    for (key, (min, max)) in apis {
        for version in [min, max] {
            // given a client of the slot of broker 2
            let mut rig = Rig::with(cluster("primary", Some(primary_topics())), Some(1));
            let request =
                sample(tables::request(key, version).expect("offered"), version, &mut |_, field| match field
                    .name
                {
                    "ResourceType" => Some(Value::from(4)),
                    "ResourceName" => Some(Value::from("1")),
                    _ => None,
                });
            rig.ask(key, version, &request);
            assert_eq!(rig.sent_one().node, 2);
            // when
            rig.fail(2, 1);
            // then nobody else is asked, and the connection stays
            assert!(rig.sent().is_empty() && rig.close.is_none(), "api key {key} version {version}");
            let reply = rig.reply();
            assert_eq!(
                first_error(&reply),
                BROKER_NOT_AVAILABLE,
                "api key {key} version {version}: {reply:?}"
            );
            if !of_slot(&key) {
                assert!(results(&reply).all(|r| r.str("ResourceName") == "1"), "as the client named it");
            }
        }
    }
}

#[test]
fn a_client_that_expects_another_cluster_has_to_bootstrap_again() {
    let mut rig = Rig::new();
    let expecting = |cluster: &str| Struct::new().with("ClusterId", cluster).with("NodeId", 2);

    let answers = [Struct::new(), expecting("main-id"), expecting("other-id")].map(|request| {
        rig.ask(18, 5, &request);
        let answer = rig.reply();
        (answer.i16("ErrorCode"), answer.array("ApiKeys").is_empty())
    });

    assert_eq!(answers, [(0, false), (0, false), (129, true)]);
}
