//! The verdict as operators get it, and what rounds cost.

use super::*;
use std::{
    io::{Read, Write},
    net::TcpStream,
    sync::atomic::AtomicUsize,
    time::Duration,
};

fn metrics(world: &World) -> String {
    let (mut socket, mut page) =
        (TcpStream::connect(world.instances[0].admin).expect("it listens"), String::new());
    socket.write_all(b"GET /metrics HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n").expect("it reads");
    socket.read_to_string(&mut page).expect("it answers");
    page
}

#[test]
fn a_lost_standby_shows_in_the_command_the_status_and_the_metrics() {
    let world = World::new(2).watched("");
    let printed = world.command("readiness --wait 3m").expect("green");
    assert!(printed.contains("If primary dies now, clients move to secondary."), "{printed}");
    until_eq(|| metrics(&world).contains("pointsman_failover_ready{virtual_cluster=\"main\"} 1\n"), &true);

    world.kill(SECONDARY);

    world.until_found("blocker", "quorum", "secondary has 0 of 1");
    let all = [world.until_exit("", 1), world.command("status").expect("a status"), metrics(&world)].concat();
    for words in [
        "no cluster takes over",
        "consequence: It cannot take over.\n    remedy: Repair",
        "failover of main (primary → secondary): not ready",
        "pointsman_failover_ready{virtual_cluster=\"main\"} 0\n",
        "pointsman_readiness_findings{virtual_cluster=\"main\",check=\"quorum\",severity=\"blocker\"} 1\n",
    ] {
        assert!(all.contains(words), "{words} is not in\n{all}");
    }
    assert_eq!(
        serde_json::from_str::<Value>(&world.until_exit("--json", 1)).expect("JSON")["verdict"],
        "not_ready"
    );
    world.revive(SECONDARY);
    world.until_green();
}

#[test]
fn a_failed_round_checks_that_are_off_and_a_dead_process_are_unknown() {
    let mut world = World::new(2).in_mode(ONE_LOG).green("enabled: true");

    let remedy =
        alter(&world.clusters[SECONDARY], ApiKey::DESCRIBE_CONFIGS, set_all("Results", "ErrorCode", -1));

    world.until_found("unknown", "round", "secondary cannot be checked: DescribeConfigs gets error code -1");
    world.until_exit("", 3);
    remedy();
    world.until_green();
    world.reload("enabled: true", "enabled: false");
    assert!(world.until_exit("--wait 1h", 3).contains("nothing is checked"));
    assert!(!metrics(&world).contains("pointsman_failover_ready{"));
    world.instances[0].process.kill();
    assert!(world.until_exit("", 3).contains("no admin API"));
}

#[test]
fn the_round_before_a_switch_says_nothing_about_the_way_back() {
    let mut world = World::new(2).in_mode(ONE_LOG);
    world.direct[PRIMARY].set(ORDERS.0, "max.message.bytes", "1000");
    world = world.green("");

    world.switch(SECONDARY);

    assert_ne!(world.readiness().expect("an answer")["verdict"], "ready");
    assert_eq!(world.until_found("blocker", "settings", "differ on primary")["standby"], "primary");
}

#[test]
fn a_round_tries_half_of_5000_groups_and_none_is_missed() {
    let world = World::new(2).in_mode("replication: none");
    let [tried, most] = [0, 0].map(|count| Arc::new(AtomicUsize::new(count)));
    let (in_round, seen) = (tried.clone(), most.clone());
    drop(alter(&world.clusters[PRIMARY], ApiKey::LIST_GROUPS, move |answer| {
        in_round.store(0, SeqCst);
        answer.set(
            "Groups",
            Vec::from_iter((0..5_000).map(|n| Struct::new().with("GroupId", format!("g{n}")))),
        );
    }));
    let remedy = alter(&world.clusters[SECONDARY], ApiKey::HEARTBEAT, move |answer| {
        seen.fetch_max(tried.fetch_add(1, SeqCst) + 1, SeqCst);
        answer.set("ErrorCode", 30);
    });

    let world = world.watched("");

    let chain = world.until_found("blocker", "rights", "may not Read 5000 groups");
    // A round that has timed out can leave 100 requests behind.
    assert!(most.load(SeqCst) <= 2_600 && chain.to_string().len() < 2_000, "{most:?} {chain}");
    remedy();
    world.until_green();
}

#[test]
fn a_standby_too_slow_for_all_groups_in_one_round_is_still_judged() {
    let world = World::new(2).in_mode("replication: none");
    drop(alter(&world.clusters[PRIMARY], ApiKey::LIST_GROUPS, |answer| {
        answer.set(
            "Groups",
            Vec::from_iter((0..2_000).map(|n| Struct::new().with("GroupId", format!("g{n}")))),
        );
    }));
    let world = world.green("");
    let action = Action::Delay(Duration::from_millis(5));

    world.clusters[SECONDARY].inject(Injected {
        api: ApiKey::HEARTBEAT.0,
        broker: None,
        times: usize::MAX,
        action,
    });

    world.direct[SECONDARY].set(ORDERS.0, "max.message.bytes", "9000000");
    world.until_found("warning", "settings", "max.message.bytes 9000000");
}

/// In passthrough mode only rounds ask for topics, so the sandbox need not hold them.
#[test]
fn one_of_20000_partitions_is_found_with_two_requests_for_settings() {
    let world = World::new(2).in_mode("mode: passthrough");
    let [asked, most] = [0, 0].map(|count| Arc::new(AtomicUsize::new(count)));
    for (cluster, last_leader) in world.clusters.iter().zip([1, -1]) {
        let (in_round, asked, most) = (asked.clone(), asked.clone(), most.clone());
        drop(alter(cluster, ApiKey::METADATA, move |answer| {
            let topic = |number| {
                let leader = |index| if (number, index) == (999, 19) { last_leader } else { 1 };
                let partition =
                    |index| Struct::new().with("PartitionIndex", index).with("LeaderId", leader(index));
                Struct::new()
                    .with("Name", format!("t{number}"))
                    .with("Partitions", Vec::from_iter((0..20).map(partition)))
            };
            if answer.array("Topics").len() == 1 {
                in_round.store(0, SeqCst);
                answer.set("Topics", Vec::from_iter((0..1_000).map(topic)));
            }
        }));
        drop(alter(cluster, ApiKey::DESCRIBE_CONFIGS, move |_| {
            _ = most.fetch_max(asked.fetch_add(1, SeqCst) + 1, SeqCst);
        }));
    }

    let world = world.watched("");

    world.until_found("blocker", "partitions", "without a leader on secondary: t999\"");
    until_eq(|| most.load(SeqCst) >= 2, &true);
    // A round that has timed out can leave one behind.
    assert!((2..=3).contains(&most.load(SeqCst)), "{most:?}");
}
