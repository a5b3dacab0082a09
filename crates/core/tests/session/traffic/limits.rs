//! Limits of clients, topics and connections.

use super::*;
use crate::{
    bodies::{at, each, fetch, metadata, of, places},
    harness::MS,
};
use pointsman_core::observe::metrics::CloseReason;

#[test]
fn a_client_above_its_limit_is_told_so_and_is_not_read() {
    each_way("limits: [{ client_id: 'cl*', produce: 1kB/s, fetch: 2kB/s }]", |mut client| {
        assert_eq!(client.produce(ORDERS, 1_000, None).i32("ThrottleTimeMs"), 0);
        let response = client.produce(BOTH, 250, None);
        assert_eq!((codes(0, &response), response.i32("ThrottleTimeMs")), (vec![0, 0], 500));
        client.wait(499 * MS);
        assert!(!client.rig.session.reads());
        client.wait(MS);
        assert!(client.rig.session.reads());

        let (asked, response) = client.fetch(&fetch(ORDERS), 3_000);
        assert_eq!(asked[0].body.i32("MaxBytes"), 1_000);
        assert!((500..550).contains(&response.i32("ThrottleTimeMs")) && !client.rig.session.reads());
    });
}

#[test]
fn a_greedy_client_gets_the_rate_whatever_is_limited() {
    for selector in ["client_id: client", "topic: orders", "shared: true"] {
        for (produces, is_idempotent) in [(true, true), (true, false), (false, false)] {
            each_way(
                &format!("usage: true, limits: [{{ {selector}, produce: 1kB/s, fetch: 1kB/s }}]"),
                |mut client| {
                    let mut sequence = 0;
                    for size in [200, 2_500, 900].into_iter().cycle() {
                        if !produces {
                            client.fetch(&fetch(ORDERS), size);
                        } else if codes(0, &client.produce(ORDERS, size, is_idempotent.then_some(sequence)))
                            == [0]
                        {
                            sequence += 10;
                        }
                        client.wait(200 * MS);
                        client.unmute();
                        if client.rig.now >= 60 * SECOND {
                            break;
                        }
                    }
                    let bytes = client.used("orders")[usize::from(!produces)];
                    assert!(
                        (60_000..65_000).contains(&bytes),
                        "{selector} {produces} {is_idempotent}: {bytes}"
                    );
                },
            );
        }
    }
}

#[test]
fn other_topics_go_on_and_refused_batches_keep_their_order() {
    each_way("limits: [{ topic: orders, produce: 1kB/s }]", |mut client| {
        assert_eq!(codes(0, &client.produce(BOTH, 1_500, Some(0))), [0, 0]);
        assert_eq!(codes(0, &client.produce(BOTH, 100, Some(10))), [19, 0]);
        assert!(client.rig.session.reads());
        client.wait(SECOND);
        let retried = [20, 10, 20].map(|sequence| codes(0, &client.produce(ORDERS, 100, Some(sequence)))[0]);
        assert_eq!(retried, [19, 0, 0]);
    });
}

#[test]
fn each_batch_of_a_request_is_charged_once_and_those_after_the_limit_are_refused() {
    each_way("usage: true, limits: [{ topic: orders, produce: 1kB/s }]", |mut client| {
        let places: TopicPartitions<'_> = &[("orders", &[0, 2])];
        assert_eq!(codes(0, &client.produce(places, 400, Some(0))), [0, 0]);
        assert_eq!(codes(0, &client.produce(places, 300, Some(10))), [0, 19]);
        assert_eq!(client.used("orders")[0], 1_100);
    });
}

#[test]
fn a_topic_above_its_fetch_limit_is_answered_without_records() {
    each_way("limits: [{ topic: orders, fetch: 1kB/s }]", |mut client| {
        let (asked, _) = client.fetch(&fetch(ORDERS).with("SessionEpoch", 0), 1_200);
        assert_eq!(asked[0].body.i32("SessionEpoch"), -1);
        let (asked, response) = client.fetch(&fetch(BOTH), 100);
        assert_eq!((places(&asked[0]), asked[0].body.i32("MaxWaitMs")), (vec![at("lines", 0)], 201));
        assert_eq!(each(1, &response, "HighWatermark"), [of("lines", 0, 100), of("orders", 1, 100)]);
        assert!(codes(1, &response) == [0, 0] && client.rig.session.reads());
    });
}

#[test]
fn precedence_is_that_of_kafkas_quotas() {
    let mut selectors = Vec::new();
    for principal in ["principal: alice,", "principal: 'al*',", "principal: '*',", ""] {
        selectors.extend(
            ["client_id: client,", "client_id: '*',", ""].map(|client| format!("{principal} {client}")),
        );
    }
    selectors.pop();
    for first in 0..selectors.len() {
        let limit = |at: usize| {
            format!("{{ {} produce: {}B/s }}", selectors[at], if at == first { 1_000 } else { 500 })
        };
        let limits: Vec<String> = (first..selectors.len()).rev().map(limit).collect();
        let mut client = Governed::new(&format!("limits: [{}]", limits.join(",")));
        assert_eq!(client.produce(ORDERS, 1_100, None).i32("ThrottleTimeMs"), 100, "{}", selectors[first]);
    }
}

#[test]
fn a_debt_outlasts_connections_and_reloads_and_is_shared_only_on_request() {
    for (shared, of_bob) in [(false, 0), (true, 700)] {
        let limits = format!("limits: [{{ principal: '*', produce: 1kB/s, shared: {shared} }}]");
        let mut client = Governed::new(&limits);
        client.produce(ORDERS, 1_500, None);
        client.connect("alice");
        client.traffic().sweep(client.rig.now);
        client.configure(&format!("usage: true, {limits}"));
        assert_eq!(client.produce(ORDERS, 100, None).i32("ThrottleTimeMs"), 600);
        client.connect("bob");
        assert_eq!(client.produce(ORDERS, 100, None).i32("ThrottleTimeMs"), of_bob);
        client.configure("");
        assert_eq!(client.produce(ORDERS, 9_000, None).i32("ThrottleTimeMs"), 0);
    }
}

#[test]
fn connections_above_a_limit_are_closed() {
    for limit in ["connections: 2", "connection_rate: 1/s"] {
        each_way(&format!("limits: [{{ principal: alice, {limit} }}]"), |mut client| {
            let open = [(); 2].map(|()| (client.produce(BOTH, 100, None), client.connect("alice")));
            client.send(&batches(ORDERS, 100, None));
            assert_eq!(client.rig.close.as_ref().map(|close| close.reason), Some(CloseReason::Limited));
            drop(open);
            client.connect("alice");
            client.wait(SECOND);
            assert_eq!(codes(0, &client.produce(ORDERS, 100, None)), [0]);
        });
    }
}

#[test]
fn heartbeats_do_not_count_as_requests() {
    let mut client = Governed::new("limits: [{ requests: 2/s }]");
    for _ in 0..5 {
        client.rig.ask(12, 4, &Struct::new().with("GroupId", "group"));
        client.connect("alice");
    }
    let reads = [(); 3].map(|()| (client.rig.ask(3, 12, &metadata()), client.rig.session.reads()).1);
    assert_eq!(reads, [true, true, false]);
}

#[test]
fn kafkas_quota_apis_show_and_change_limits_for_those_who_may() {
    let entity = vec![Struct::new().with("EntityType", "user").with("EntityName", value::Value::Null)];
    let alter = |client: &mut Governed, key: &str, removes: bool| {
        let operation = Struct::new().with("Key", key).with("Value", 1_000.0).with("Remove", removes);
        let entry = Struct::new().with("Entity", entity.clone()).with("Ops", vec![operation]);
        client.rig.ask(49, 1, &Struct::new().with("Entries", vec![entry]));
        client.rig.reply().structs("Entries").next().expect("a result").i16("ErrorCode")
    };
    assert_eq!(alter(&mut Governed::new("overrides_file: f"), "producer_byte_rate", false), 31);
    let mut client =
        Governed::on(Rig::ruled("[]"), "overrides_file: f, limits: [{ topic: lines, fetch: 1B/s }]");
    assert_eq!(alter(&mut client, "producer_byte_rate", false), 31);
    client.connect("root");
    assert_eq!(alter(&mut client, "request_percentage", false), 42);
    assert_eq!(alter(&mut client, "producer_byte_rate", false), 0);
    let any_user = Struct::new().with("EntityType", "user").with("MatchType", 2);
    client.rig.ask(48, 1, &Struct::new().with("Components", vec![any_user; 2]));
    assert_eq!(client.rig.reply().i16("ErrorCode"), 42, "a repeated entity type");
    client.rig.ask(48, 1, &Struct::new());
    let values = vec![Struct::new().with("Key", "producer_byte_rate").with("Value", 1_000.0)];
    assert_eq!(
        client.rig.reply().array("Entries"),
        [Struct::new().with("Entity", entity.clone()).with("Values", values).into()]
    );
    assert_eq!(client.produce(ORDERS, 1_100, None).i32("ThrottleTimeMs"), 100);
    assert_eq!(alter(&mut client, "producer_byte_rate", true), 0);
    assert_eq!(client.traffic().rules().limits.len(), 1);

    let (audited, _) = client.metrics.audit.quota_changes.take();
    let rates: Vec<_> = audited
        .iter()
        .map(|change| {
            (&*change.principal, change.before["produce"].as_str(), change.after["produce"].as_str())
        })
        .collect();
    assert_eq!(rates, [("User:root", None, Some("1000B/s")), ("User:root", Some("1000B/s"), None)]);
}

#[test]
fn the_first_limit_closes_no_established_connection() {
    let mut client = Governed::new("");
    let mut open = [(); 4].map(|()| client.connect("alice"));
    client.configure("limits: [{ connections: 1, connection_rate: 1/s }]");
    for session in &mut open {
        std::mem::swap(session, &mut client.rig.session);
        assert_eq!(codes(0, &client.produce(ORDERS, 100, None)), [0]);
    }
}

#[test]
fn connections_queue_for_a_rate_without_errors_until_the_limit_is_removed() {
    let mut client = Governed::new("limits: [{ topic: orders, produce: 1kB/s }]");
    for place in 0..20 {
        client.connect("alice");
        let response = client.produce(ORDERS, 1_000, None);
        assert_eq!((codes(0, &response), response.i32("ThrottleTimeMs")), (vec![0], place * 1_000));
    }
    client.configure("");
    client.unmute();
    assert_eq!(client.rig.now, SECOND);
}

#[test]
fn a_drain_waits_for_a_throttled_consumer_and_lifts_its_rate() {
    let mut client = Governed::new("limits: [{ fetch: 1kB/s }, { topic: orders, fetch: 1kB/s }]");
    client.fetch(&fetch(ORDERS), 9_000);
    client.rig.drain(false);
    assert_eq!(client.rig.readers.behind(&Default::default()), 1);
    client.unmute();
    assert_eq!(client.fetch(&fetch(ORDERS), 9_000).0.len(), 1);
    assert!(client.rig.session.reads());
}
