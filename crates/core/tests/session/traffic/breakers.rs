//! Circuit breakers: what clients get in each state, and the transitions.

use super::*;
use crate::{bodies::fetch, harness::MS};
use pointsman_core::{limits, observe::metrics::CloseReason};

impl Governed {
    /// One second with 20 batches of 100 bytes, each from a producer that is new here. Returns the state of the breaker after it.
    fn second(&mut self, code: i16, latency: Duration, terms: u64) -> &'static str {
        let end = self.rig.now + SECOND;
        for _ in 0..20 {
            self.connect("alice");
            self.send(&batches(ORDERS, 100, Some(0)));
            self.rig.now += latency;
            self.acknowledge(code);
        }
        self.rig.now = end;
        self.traffic().tick(end, |_| terms);
        self.state()
    }

    fn name_library(&mut self, name: &str, version: &str) {
        let software = Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", version);
        self.rig.ask(18, 3, &software);
        self.rig.reply();
    }

    fn state(&self) -> &'static str {
        self.traffic().rules().breakers[0].state().word()
    }
}

#[test]
fn hold_makes_idempotent_producers_retry_and_others_wait() {
    each_way("", |mut client| {
        client.open("{ topic: orders, for: 10s }");
        assert_eq!(codes(0, &client.produce(BOTH, 100, Some(0))), [19, 0]);
        client.send(&batches(ORDERS, 100, None));
        client.wait(9 * SECOND);
        assert!(
            client.rig.sent_nodes().is_empty()
                && client.rig.replies().is_empty()
                && !client.rig.session.reads()
        );
        assert_eq!(client.rig.session.deadline(), Some(client.rig.now + limits::HOLD_POLL));
        client.wait(SECOND);
        assert_eq!(codes(0, &client.acknowledge(0)), [0]);
        assert!(client.rig.session.reads() && client.traffic().rules().breakers.is_empty());
    });
}

#[test]
fn the_rest_of_a_held_request_is_not_read() {
    each_way("", |mut client| {
        client.open("{ topic: orders }");
        assert!(!feed(&mut client.rig, &frame(9, &batches(&[("orders", &[0, 1])], 100, None)), []));
        assert!(!client.rig.session.reads());
        client.traffic().close_breakers("orders", None);
        client.wait(limits::HOLD_POLL);
        assert_eq!(codes(0, &client.acknowledge(0)), [0, 0]);
    });
}

#[test]
fn a_held_request_is_refused_before_its_client_times_out() {
    each_way("", |mut client| {
        client.open("{ principal: alice }");
        client.send(&batches(ORDERS, 100, None));
        client.wait(limits::HOLD_WAIT);
        assert_eq!(codes(0, &client.rig.reply()), [19]);
        assert_eq!(codes(0, &client.produce(ORDERS, 100, None)), [19], "it has queued behind the first");
        client.connect("bob");
        assert_eq!(codes(0, &client.produce(ORDERS, 100, None)), [0]);
    });
}

#[test]
fn a_switch_ends_the_hold_of_a_cluster() {
    for streams in [false, true] {
        let mut client = Governed { streams, ..Governed::new("") };
        client.open("{ cluster: primary }");
        client.send(&batches(ORDERS, 100, None));
        client.rig.switch();
        client.wait(MS);
        assert_eq!(codes(0, &client.rig.reply()), [6]);
        assert_eq!(codes(0, &client.produce(ORDERS, 100, None)), [0]);
    }
}

#[test]
fn refuse_names_the_breaker() {
    each_way("", |mut client| {
        client.open("{ name: stop, topic: 'ord*', mode: refuse, reason: bad data }");
        client.open("{ topic: orders, mode: refuse, side: consume }");
        let response = client.produce(BOTH, 100, None);
        assert_eq!(codes(0, &response), [44, 0]);
        assert!(
            format!("{response:?}")
                .contains("circuit breaker stop refuses records for topic orders: bad data")
        );
        assert_eq!(codes(1, &client.fetch(&fetch(BOTH), 100).1), [0, 29]);
        client.send(&batches(ORDERS, 100, None).with("Acks", 0));
        assert!(client.rig.sent_nodes().is_empty());
        assert_eq!(client.rig.close.map(|close| close.reason), Some(CloseReason::Limited));
    });
}

#[test]
fn a_fetch_session_does_not_get_around_a_hold() {
    each_way("", |mut client| {
        let (full, next) =
            (fetch(ORDERS).with("SessionEpoch", 0), fetch(&[]).with("SessionId", 77).with("SessionEpoch", 1));
        client.fetch(&full, 100);
        client.open("{ topic: orders, side: consume }");
        assert_eq!(client.fetch(&next, 100).1.i16("ErrorCode"), 70);
        let (asked, response) = client.fetch(&full, 100);
        assert!(asked.is_empty() && codes(1, &response) == [0] && !client.rig.session.reads());
        assert!(client.traffic().close_breakers("orders", None));
        client.unmute();
        assert_eq!(client.fetch(&full, 100).1.i32("SessionId"), 77);
    });
}

#[test]
fn errors_lead_through_all_states() {
    let mut client = Governed::new(
        "breakers: [{ topic: orders, mode: hold, limit: 1MB/s, for: 2s, when: { errors: 50%, window: 1s } }]",
    );
    let states = [0, 6, 10, 7, 7, 0, 0, 7, 0, 0, 0].map(|code| client.second(code, MS, 0));
    assert_eq!(states.join(" "), "closed closed closed slow hold hold half_open hold hold half_open closed");
    assert_eq!(client.traffic().rules().breakers[0].status().trips, 1);
}

#[test]
fn a_rate_trigger_slows_until_the_demand_falls() {
    let mut client =
        Governed::new("breakers: [{ topic: orders, for: 1s, when: { rate: 1kB/s, window: 1s } }]");
    assert_eq!([(); 4].map(|()| client.second(0, MS, 0)), ["slow"; 4]);
    client.wait(SECOND);
    assert_eq!(client.state(), "closed");
}

#[test]
fn a_switch_closes_a_breaker_and_does_not_open_it() {
    let mut client = Governed::new("breakers: [{ topic: orders, for: 1h, when: { p99: 5ms, window: 1s } }]");
    assert_eq!([5, 6].map(|ms| client.second(0, ms * MS, 0)), ["closed", "hold"]);
    for _ in 0..=limits::BREAKER_GRACE.as_secs() {
        assert_eq!(client.second(0, 6 * MS, 1), "closed");
    }
    assert_eq!(client.second(0, 6 * MS, 1), "hold");
}

#[test]
fn a_planned_switch_neither_waits_for_a_held_request_nor_releases_it() {
    for streams in [false, true] {
        let mut client = Governed { streams, ..Governed::new("") };
        client.open("{ topic: orders, for: 1s }");
        client.send(&batches(ORDERS, 100, None));
        let mut settling = client.rig.seen(client.rig.view.home().active.clone(), true);
        settling.chains[0].settling = true;
        client.rig.session.adopt(Arc::new(settling), client.rig.now, &mut Default::default());
        client.wait(SECOND);
        assert!(client.rig.session.is_settled() && client.rig.sent_nodes().is_empty());
    }
}

#[test]
fn a_library_without_a_name_waits_for_half_of_its_time_out() {
    each_way("", |mut client| {
        client.open("{ topic: orders }");
        client.rig.ask(18, 2, &Struct::new());
        client.rig.reply();
        client.send(&batches(ORDERS, 100, Some(0)).with("TimeoutMs", 4_000));
        assert!(client.rig.replies().is_empty());
        client.wait(2 * SECOND);
        assert_eq!(codes(0, &client.rig.reply()), [19]);
    });
}

#[test]
fn a_library_without_a_name_is_paused_without_a_throttle_time() {
    each_way("", |mut client| {
        client.open("{ topic: orders, limit: 1kB/s }");
        client.rig.ask(18, 2, &Struct::new());
        client.rig.reply();
        assert_eq!(client.produce(ORDERS, 1_500, None).i32("ThrottleTimeMs"), 0);
        assert!(!client.rig.session.reads());
    });
}

#[test]
fn kafkajs_waits_and_is_told_only_of_long_pauses_on_a_connection_without_api_versions() {
    each_way("", |mut client| {
        client.version = 7;
        client.open("{ topic: orders }");
        client.send(&batches(ORDERS, 100, Some(0)).with("TimeoutMs", 4_000));
        assert!(client.rig.replies().is_empty());
        client.wait(2 * SECOND);
        assert_eq!(codes(0, &client.rig.reply()), [19]);
    });
    for (bytes, throttle) in [(1_500, 0), (20_000, 9_000)] {
        each_way("", |mut client| {
            client.version = 7;
            client.open("{ topic: orders, limit: 1kB/s }");
            assert_eq!(client.produce(ORDERS, bytes, None).i32("ThrottleTimeMs"), throttle);
            assert!(!client.rig.session.reads());
        });
    }
}

#[test]
fn franz_go_gets_a_leader_hint_if_its_version_backs_off_at_it() {
    for (name, release, version, code) in [
        ("kgo", "v1.21.7", 12, 6),
        ("kgo", "v1.22.2", 12, 6),
        ("kgo", "v1.22.2", 9, 19),
        ("kgo", "v1.21.6", 12, 19),
        ("kgo", "v1.9.9", 12, 19),
        ("kgo", "unknown", 12, 19),
        ("librdkafka", "2.16.1", 12, 19),
    ] {
        each_way("", |mut client| {
            client.open("{ topic: orders }");
            client.name_library(name, release);
            let request = batches(BOTH, 100, Some(0));
            if client.streams {
                feed(&mut client.rig, &frame(version, &request), [30, 70]);
            } else {
                client.rig.ask(0, version, &request);
            }
            let response = client.acknowledge(0);
            assert_eq!(codes(0, &response), [code, 0], "{name} {release}");
            assert_eq!(response.structs("NodeEndpoints").count(), usize::from(code == 6));
        });
    }
}

#[test]
fn sarama_sleeps_only_for_the_part_of_a_pause_that_its_next_request_cannot_wait() {
    for (bytes, throttle) in [(11_000, 0), (20_000, 9_000)] {
        each_way("", |mut client| {
            client.open("{ topic: orders, limit: 1kB/s }");
            client.name_library("sarama", "v1.61.1");
            assert_eq!(client.produce(ORDERS, bytes, None).i32("ThrottleTimeMs"), throttle);
            assert!(!client.rig.session.reads());
            client.traffic().close_breakers("orders", None);
            client.wait(limits::MUTE);
            assert!(client.rig.session.reads());
        });
    }
}

#[test]
fn rules_for_others_do_not_end_a_pause() {
    each_way("", |mut client| {
        client.open("{ topic: orders, limit: 1kB/s }");
        client.produce(ORDERS, 9_000, None);
        client.open("{ topic: lines }");
        client.configure("limits: [{ client_id: other, produce: 1kB/s }]");
        client.wait(limits::MUTE);
        assert!(!client.rig.session.reads());
        client.open("{ topic: orders, limit: 1MB/s }");
        client.wait(limits::MUTE);
        assert!(client.rig.session.reads());
    });
}
