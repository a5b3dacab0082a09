//! Instances that exchange updates as JSON.

use super::*;
use crate::config::{Config, traffic::Quantity};
use std::path::Path;

type Instance = (Traffic, SharedRules);

fn start(rules: &str) -> Instance {
    let text = format!(
        "clusters: {{ a: {{ bootstrap_servers: [a:9092] }} }}\nvirtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a], {rules} }} }}"
    );
    let config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid");
    let traffic = Traffic::default();
    traffic.configure(&config.virtual_clusters[0].traffic, BTreeMap::new());
    (traffic, SharedRules::default())
}

/// Returns the number of updates.
fn exchange(fleet: &mut [Instance], all: bool, ms: u64) -> usize {
    let now = Now::from_millis(ms);
    let updates = |(traffic, shared): &mut Instance| {
        traffic.tick(now, |_| 0);
        [shared.changes(traffic, all, ms), traffic.samples(now)].concat()
    };
    let sent: Vec<_> = fleet.iter_mut().map(updates).collect();
    for (to, (traffic, shared)) in fleet.iter_mut().enumerate() {
        for update in sent.iter().enumerate().filter(|(from, _)| *from != to).flat_map(|(_, updates)| updates)
        {
            let text = serde_json::to_string(update).expect("JSON");
            shared.learn(traffic, serde_json::from_str(&text).expect("an update"), now);
        }
    }
    sent.iter().map(Vec::len).sum()
}

fn set((traffic, _): &Instance, command: &str) {
    apply(traffic, "limit ", Some(&serde_json::from_str(command).expect("JSON")), None).expect("valid");
}

#[test]
fn a_limit_of_5_mb_holds_for_all_instances_together_and_starves_none_after_a_restart() {
    const RULES: &str = "limits: [{ produce: 5MB/s }]";
    for count in 1..=3 {
        let (mut fleet, mut passed): (Vec<_>, Vec<[u64; 2]>) =
            (0..count).map(|_| (start(RULES), [0; 2])).unzip();
        for ms in (0..60_000).step_by(10) {
            if ms == 30_000 {
                fleet[0] = start(RULES);
            }
            for ((traffic, _), passed) in fleet.iter().zip(&mut passed) {
                let quota =
                    traffic.quotas.of_client(&traffic.rules().limits, Quantity::Produce, [&"a".into(); 2]);
                while quota[0].bucket.debt(Now::from_millis(ms)).is_zero() {
                    quota[0].bucket.take(16_000, Now::from_millis(ms));
                    passed[usize::from(ms >= 40_000)] += 16_000;
                }
            }
            if ms % 200 == 0 {
                exchange(&mut fleet, false, ms);
            }
        }
        let rate = passed.iter().flatten().sum::<u64>() / 60;
        assert!((4_500_000..=5_500_000).contains(&rate), "{count}: {rate}");
        assert!(passed.iter().all(|[_, late]| late / 20 > 500_000), "{passed:?}");
    }
}

#[test]
fn commands_at_different_instances_all_count_and_an_old_file_brings_no_removed_limit_back() {
    let mut fleet = [start(""), start("")];
    let known = |(traffic, _): &Instance| commands(&traffic.rules(), |_| true).collect::<BTreeMap<_, _>>();
    exchange(&mut fleet, false, 100);
    set(&fleet[0], r#"{"topic":"a","produce":"1MB/s"}"#);
    set(&fleet[0], r#"{"topic":"b","produce":"2MB/s"}"#);
    set(&fleet[1], r#"{"topic":"b","produce":"3MB/s"}"#);
    exchange(&mut fleet, false, 200);
    assert_eq!((known(&fleet[0]).len(), known(&fleet[0])), (2, known(&fleet[1])));
    assert_eq!(exchange(&mut fleet, false, 300), 0, "nothing is echoed");

    let mut expected = known(&fleet[0]);
    let (removed, (command, _)) = expected.pop_first().expect("two");
    apply(&fleet[0].0, &removed, None, None).expect("removed");
    fleet[1] = start("");
    set(&fleet[1], &command.to_string());
    exchange(&mut fleet, true, 400);

    assert_eq!(fleet.each_ref().map(known), [expected.clone(), expected]);
}

#[test]
fn a_breaker_opens_on_the_sum_of_all_instances_and_closes_everywhere() {
    let mut fleet =
        [(); 2].map(|()| start("breakers: [{ name: flood, topic: a, mode: hold, when: { rate: 1MB/s } }]"));
    let states =
        |fleet: &[Instance; 2]| fleet.each_ref().map(|(traffic, _)| traffic.rules().breakers[0].state());
    let opened = (200..120_000).step_by(200).find(|ms| {
        let bytes = if *ms < 60_000 { 80_000 } else { 150_000 };
        fleet
            .iter()
            .for_each(|(traffic, _)| traffic.rules().breakers[0].note_bytes(bytes, Now::from_millis(*ms)));
        exchange(&mut fleet, false, *ms);
        states(&fleet) != [State::Closed; 2]
    });
    let opened = opened.filter(|ms| *ms > 60_000).expect("it opens at 1.5 MB/s, and not at 0.8");
    assert!(!states(&fleet).contains(&State::Closed));

    assert!(fleet[1].0.close_breakers("flood", None));
    exchange(&mut fleet, false, opened + 200);

    assert_eq!(states(&fleet), [State::Closed; 2]);
}
