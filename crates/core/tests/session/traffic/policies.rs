//! Policies for topics and group ids.

use super::*;
use pointsman_wire::value::Value;

const POLICY: &str = "name: house, topic_names: 'team.*', partitions: { max: 6 }, replication_factor: 3, group_ids: 'team.*', \
                      configs: { retention.ms: { max: 1000 }, cleanup.policy: delete }";

fn topic(name: &str) -> Struct {
    Struct::new().with("Name", name).with("NumPartitions", -1).with("ReplicationFactor", -1)
}

fn setting(name: &str, value: &str) -> Vec<Struct> {
    vec![Struct::new().with("Name", name).with("Value", value)]
}

fn topics(each: &[Struct]) -> Struct {
    Struct::new().with("Topics", each.to_vec())
}

/// Requests with their API, and a part of the response that refuses them.
fn violations() -> Vec<((i16, i16), Struct, &'static str)> {
    let new = |field, value: Value| topics(&[topic("team.a").with(field, value)]);
    let placed = vec![Struct::new().with("BrokerIds", vec![Value::Int(0)])];
    let resource = Struct::new().with("ResourceType", 2).with("ResourceName", "orders");
    let altered =
        Struct::new().with("Resources", vec![resource.with("Configs", setting("retention.ms", "1001"))]);
    let group = Struct::new().with("GroupId", "test");
    let committed = Struct::new().with("Name", "orders").with("Partitions", vec![Struct::new()]);
    vec![
        ((19, 7), topics(&[topic("test")]), "topic test violates policy house: its name must match team.*"),
        ((19, 7), new("NumPartitions", 7.into()), "partitions must be at most 6, not 7"),
        ((19, 7), new("ReplicationFactor", 2.into()), "replication factor must be 3, not 2"),
        ((19, 7), new("Assignments", placed.into()), "replication factor must be 3, not 1"),
        ((19, 7), new("Configs", setting("retention.ms", "-1").into()), "at most 1000, not -1"),
        ((19, 7), new("Configs", setting("cleanup.policy", "delete,compact").into()), "must be delete"),
        ((37, 3), topics(&[Struct::new().with("Name", "orders").with("Count", 7)]), "at most 6"),
        ((33, 2), altered.clone(), "not 1001"),
        ((44, 1), altered, "not 1001"),
        ((11, 5), group.clone(), "Int(24)"),
        ((68, 1), group.clone(), "group test violates policy house"),
        ((8, 8), group.with("Topics", vec![committed]), "Int(24)"),
    ]
}

#[test]
fn a_violation_is_refused_with_the_name_of_its_rule() {
    each_way(&format!("policies: [{{ {POLICY} }}]"), |mut client| {
        for ((key, version), request, words) in violations() {
            client.rig.ask(key, version, &request);
            let response = format!("{:?}", client.rig.reply());
            assert!(response.contains(words) && client.rig.sent().is_empty(), "{words}: {response}");
        }
        assert_eq!(client.traffic().violations("house"), violations().len() as u64);
    });
}

#[test]
fn a_request_passes_if_the_policy_only_reports_or_is_for_others() {
    for (more, notices) in [("mode: report", 1), ("principal: bob", 0)] {
        for ((key, version), request, words) in violations() {
            let mut client = Governed::new(&format!("policies: [{{ {more}, {POLICY} }}]"));
            client.rig.ask(key, version, &request);
            assert_eq!(
                (client.rig.sent().len(), client.traffic().take_notices().len()),
                (1, notices),
                "{words}"
            );
        }
    }
}

#[test]
fn the_rest_of_a_request_goes_on_beside_what_acls_and_policies_refuse() {
    let acls = "- { allow: User:*, operations: [ALL], topic: te, pattern: prefixed }";
    let mut client = Governed::on(Rig::ruled(acls), &format!("policies: [{{ {POLICY} }}]"));
    client.rig.ask(19, 4, &topics(&["test", "other", "team.a"].map(topic)));
    let sent = client.rig.sent_one();
    assert_eq!(sent.body.array("Topics").len(), 1);
    client.rig.answer(&sent, &topics(&[Struct::new().with("Name", "team.a")]));
    let response = client.rig.reply();
    let results: Vec<_> =
        response.structs("Topics").map(|topic| (topic.str("Name"), topic.i16("ErrorCode"))).collect();
    assert_eq!(results, [("team.a", 0), ("other", 29), ("test", 44)]);
}

#[test]
fn metadata_creates_no_topic_with_a_refused_name() {
    let mut client = Governed::new(&format!("policies: [{{ {POLICY} }}]"));
    for (name, creates) in [("orders", true), ("team.a", true), ("test", false)] {
        client.rig.ask(
            3,
            9,
            &topics(&[Struct::new().with("Name", name)]).with("AllowAutoTopicCreation", true),
        );
        assert_eq!(client.rig.sent_one().body.bool("AllowAutoTopicCreation"), creates, "{name}");
    }
}
