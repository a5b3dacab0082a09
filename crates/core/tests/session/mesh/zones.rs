//! `apples` has a log on `c1` for the zones `eu` and `paris`, and one on `c2` for `us`. All other topics are on `c1`.

use super::{
    groups::{commit, group},
    places,
};
use crate::{
    bodies::{code, errors, fetch, list_offsets, metadata, produce},
    harness::Rig,
};
use bytes::Bytes;
use pointsman_core::observe::signal::Signal;
use pointsman_wire::value::{Struct, Value};

/// The group `g` belongs to a zone, and `h` to none.
const KEYS: &str = "chain: [c1], routes: [{ topics: apples, chains: { eu: [c1], paris: [c1], us: [c2] } }], \
                    zones: { eu: { networks: [10.1.0.0/16], advertise: proxy.eu }, paris: [10.3.0.0/16], \
                    us: { networks: [10.2.0.0/16], groups: g, client_ids: 'us.*' } }";
const EU: [u8; 4] = [10, 1, 0, 1];
const US: [u8; 4] = [10, 2, 0, 1];
const PARIS: [u8; 4] = [10, 3, 0, 1];
const NOWHERE: [u8; 4] = [10, 4, 0, 1];
const APPLES: &[(&str, &[i32])] = &[("apples", &[0])];
const REFUSED: i16 = 30;

fn client_from(host: [u8; 4]) -> Rig {
    let mut rig = group();
    rig.configure(KEYS);
    rig.connect_from(host);
    rig
}

fn reason(rig: &Rig) -> &str {
    match rig.signals.last() {
        Some(Signal::ZoneRefused { why, .. }) => why,
        other => panic!("expected a refusal, found {other:?}"),
    }
}

fn offsets_of(group: &str, topic: &str) -> Struct {
    let topic = Struct::new().with("Name", topic).with("PartitionIndexes", vec![Value::from(0)]);
    Struct::new().with("GroupId", group).with("Topics", vec![topic])
}

/// Requests of a group for `apples`, with their APIs and versions.
fn requests_of(group: &str) -> [((i16, i16), Struct); 9] {
    let named = || Struct::new().with("GroupId", group);
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x06apples\xff\xff\xff\xff");
    let protocol = Struct::new().with("Name", "range").with("Metadata", subscription);
    let subscribed = || named().with("SubscribedTopicNames", vec![Value::from("apples")]);
    let partitions = vec![Struct::new().with("PartitionIndex", 0)];
    let topic = Struct::new().with("Name", "apples").with("Partitions", partitions);
    let committed = || named().with("Topics", vec![topic.clone()]);
    [
        ((11, 5), named().with("ProtocolType", "consumer").with("Protocols", vec![protocol])),
        ((68, 0), subscribed()),
        ((76, 1), subscribed()),
        ((9, 1), offsets_of(group, "apples")),
        ((9, 7), offsets_of(group, "apples")),
        ((9, 8), Struct::new().with("Groups", vec![offsets_of(group, "apples")])),
        ((8, 7), committed()),
        ((28, 3), committed()),
        ((47, 0), committed()),
    ]
}

/// The error of a reply, wherever its version has it.
fn error_of(reply: &Struct) -> i16 {
    let partitions = reply.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    partitions.chain(reply.structs("Groups")).next().unwrap_or(reply).i16("ErrorCode")
}

#[test]
fn producers_and_consumers_use_the_chain_of_their_zone() {
    for (host, leader) in [(EU, (0, 1)), (PARIS, (0, 1)), (US, (1, 3))] {
        for (key, version, body) in
            [(0, 9, produce(APPLES, -1, None)), (1, 12, fetch(APPLES)), (2, 7, list_offsets(APPLES))]
        {
            let mut rig = client_from(host);
            rig.ask(key, version, &body);
            assert_eq!(places(&rig.sent()), [leader], "{host:?}, api key {key}");
        }
    }
}

#[test]
fn each_zone_is_told_of_its_own_log() {
    let mut rig = client_from(EU);
    for (host, expected) in [(EU, vec![3]), (US, vec![5]), (NOWHERE, vec![])] {
        rig.connect_from(host);
        rig.ask(3, 9, &metadata());
        let reply = rig.reply();
        let apples = reply.structs("Topics").filter(|topic| topic.str("Name") == "apples");
        let epochs = apples.filter_map(|topic| Some(topic.structs("Partitions").next()?.i32("LeaderEpoch")));
        assert_eq!(epochs.collect::<Vec<_>>(), expected, "{host:?}");
    }
}

#[test]
fn a_client_of_no_zone_gets_no_log_although_a_later_route_matches() {
    let mut rig = client_from(NOWHERE);
    rig.ask(1, 12, &fetch(APPLES));
    assert_eq!(errors(1, &rig.reply()), [code("apples", 0, 3)]);
    rig.ask(3, 9, &Struct::new().with("Topics", vec![Struct::new().with("Name", "apples")]));
    assert_eq!(rig.reply().structs("Topics").map(|topic| topic.i16("ErrorCode")).collect::<Vec<_>>(), [3]);
    assert!(reason(&rig).starts_with("topic apples has no log for a client in no zone"), "{}", reason(&rig));
    assert!(rig.sent().is_empty());
}

#[test]
fn the_client_id_of_each_request_chooses_the_logs_but_not_the_addresses() {
    let mut rig = client_from(EU);
    rig.ask_as("us.billing", (3, 9), &metadata());
    assert_eq!(rig.reply().structs("Brokers").next().map(|broker| broker.str("Host")), Some("proxy.eu"));
    for (client_id, leader) in [("us.billing", (1, 3)), ("other", (0, 1)), ("us.billing", (1, 3))] {
        rig.ask_as(client_id, (2, 7), &list_offsets(APPLES));
        assert_eq!(places(&rig.sent()), [leader], "{client_id}");
    }
}

#[test]
fn a_member_elsewhere_fetches_and_commits_in_its_groups_zone_also_after_a_new_snapshot() {
    let mut rig = client_from(EU);
    rig.ask_as("us.billing", (8, 7), &commit(&["apples"]));
    assert_eq!(places(&rig.sent()), [(1, 2)], "the coordinator on c2");

    rig.configure(KEYS);

    rig.ask_as("us.billing", (1, 12), &fetch(APPLES));
    assert_eq!(places(&rig.sent()), [(1, 3)]);
}

#[test]
fn a_client_that_sees_other_logs_than_a_group_can_neither_join_it_nor_use_its_offsets() {
    for (host, group, words) in [
        (EU, "g", "group g belongs to zone us, and the client is in zone eu"),
        (NOWHERE, "g", "group g belongs to zone us, and the client is in no zone"),
        (US, "h", "group h has no zone, and topic apples has a log in each"),
    ] {
        for ((key, version), body) in requests_of(group) {
            let mut rig = client_from(host);
            rig.ask(key, version, &body);
            assert!(rig.sent().is_empty(), "api key {key}: {words}");
            assert_eq!(error_of(&rig.reply()), REFUSED, "api key {key} version {version}: {words}");
            assert!(reason(&rig).starts_with(words), "api key {key}: {}", reason(&rig));
        }
    }
}

#[test]
fn zones_with_the_same_chains_share_their_groups() {
    let mut rig = client_from(EU);
    rig.configure(&KEYS.replace("advertise: proxy.eu", "groups: h"));
    rig.connect_from(PARIS);
    rig.ask(8, 7, &commit(&["apples"]).with("GroupId", "h"));
    assert_eq!(places(&rig.sent()), [(0, 1)]);
}

#[test]
fn a_group_of_no_zone_uses_other_topics_also_beside_a_refused_group() {
    let mut rig = client_from(EU);
    let groups = vec![offsets_of("g", "apples"), offsets_of("h", "app-x")];

    rig.ask(9, 8, &Struct::new().with("Groups", groups));

    let sent = rig.sent_one();
    assert_eq!(sent.body.structs("Groups").map(|group| group.str("GroupId")).collect::<Vec<_>>(), ["h"]);
    rig.answer(&sent, &Struct::new().with("Groups", vec![Struct::new().with("GroupId", "h")]));
    let reply = rig.reply();
    let codes = reply.structs("Groups").map(|group| (group.str("GroupId"), group.i16("ErrorCode")));
    assert_eq!(codes.collect::<Vec<_>>(), [("h", 0), ("g", REFUSED)]);
}
