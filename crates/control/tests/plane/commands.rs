//! Switches by command over the admin API, with small clusters on loopback.

use crate::support::{Brokers, Control, DEADLINE, TestFence, config, stored};
use pointsman_control::{
    api::{self, Api},
    reload::Reloader,
};
use pointsman_core::{config::Config, failover::Reason, limits::FENCE_WAIT, observe::status::Status};
use serde_json::{Value, json};
use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Instant};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// A control plane with its admin API.
struct Operated {
    control: Control,
    address: SocketAddr,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Operated {
    async fn start(config: Config, fence: TestFence) -> Self {
        let control = Control::try_start(config, fence).await.expect("it starts");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("a bound socket");
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let handle = control.plane.handle();
        let reloader = Reloader::new(PathBuf::new(), handle.clone());
        let api = Api {
            rehearsals: None,
            migrations: Default::default(),
            resets: pointsman_control::jobs::reset::Resets::new(
                control.plane.snapshots(),
                Default::default(),
                pointsman_control::clock::Clock::start(),
            ),
            handle,
            reloader,
            metrics: Arc::new(vec![("main".into(), Arc::default())]),
            console: pointsman_control::console::Console::default(),
            access: Arc::default(),
            tasks: tasks.clone(),
        };
        tasks.spawn(api::serve(listener, api, stop.clone()));
        Self { control, address, stop, tasks }
    }

    /// Starts it with an active primary cluster and a healthy standby.
    async fn serving(fence: TestFence) -> (Brokers, Brokers, Self) {
        let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
        let mut operated = Self::start(config(&primary, &secondary), fence).await;
        operated.control.until_active("primary").await;
        operated.control.until_brokers(1, "healthy", 3).await;
        (primary, secondary, operated)
    }

    async fn ask(&self, request: &str, body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.address).await.expect("a listener");
        let head = format!(
            "{request} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(head.as_bytes()).await.expect("an open connection");
        let mut answer = String::new();
        timeout(DEADLINE, stream.read_to_string(&mut answer)).await.expect("in time").expect("text");
        let (head, body) = answer.split_once("\r\n\r\n").expect("an HTTP answer");
        (head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a code"), body.to_owned())
    }

    async fn post(&self, what: &str, body: &Value) -> (u16, Value) {
        let (code, body) = self.ask(&format!("POST /v1/virtual-clusters/{what}"), &body.to_string()).await;
        (code, serde_json::from_str(&body).expect("JSON"))
    }

    async fn switch(&self, body: &Value) -> (u16, Value) {
        self.post("main/switch", body).await
    }

    async fn until_switches(&self, count: u64) -> Status {
        let what = format!("{count} switches");
        self.control.until_status(&what, |s| s.virtual_clusters[0].switches_total == count).await
    }

    async fn stop(self) {
        self.stop.cancel();
        self.tasks.close();
        timeout(DEADLINE, self.tasks.wait()).await.expect("every connection ends");
        self.control.stop().await;
    }
}

#[tokio::test]
async fn a_command_switches_holds_and_is_given_back() {
    let (_primary, _secondary, mut operated) = Operated::serving(TestFence(true)).await;

    let (code, decided) = operated.switch(&json!({ "to": "secondary" })).await;

    assert_eq!((code, &decided["from"], &decided["to"]), (200, &json!("primary"), &json!("secondary")));
    operated.control.until_active("secondary").await;
    let status = operated.until_switches(2).await;
    let main = &status.virtual_clusters[0];
    let switch = &main.switches[0];
    assert_eq!((switch.cause, switch.reason.as_str()), (Some(Reason::Command), "an operator's command"));
    assert!(
        switch.generation > decided["generation"].as_u64().expect("a generation"),
        "{switch:?} {decided}"
    );
    assert!(main.pinned);
    assert_eq!(main.switches_by_cause[&Reason::Command], 1);
    let (_, page) = operated.ask("GET /metrics", "").await;
    assert!(
        page.contains("pointsman_switches_total{virtual_cluster=\"main\",cause=\"command\"} 1\n"),
        "{page}"
    );
    assert!(page.contains("pointsman_cluster_pinned{virtual_cluster=\"main\"} 1\n"), "{page}");

    // The hold time of these tests is half a second. No failback happens although it has passed several times.
    let uptime = status.uptime_s;
    let status = operated.control.until_status("two seconds more", |s| s.uptime_s > uptime + 2.0).await;
    assert_eq!(status.virtual_clusters[0].active.as_deref(), Some("secondary"));

    let (code, decided) = operated.post("main/automatic", &Value::Null).await;
    assert_eq!((code, &decided["from"], &decided["to"]), (200, &json!("secondary"), &json!("primary")));
    operated.control.until_active("primary").await;
    let status = operated.until_switches(3).await;
    assert_eq!(status.virtual_clusters[0].switches[0].cause, Some(Reason::Failback));
    assert!(!status.virtual_clusters[0].pinned);
    operated.stop().await;
}

#[tokio::test]
async fn what_cannot_be_done_is_refused_with_what_to_do() {
    let (_primary, secondary, operated) = Operated::serving(TestFence(true)).await;
    let before = operated.until_switches(1).await.generation;
    let refused = async |what: &str, body: Value| {
        let (code, answer) = operated.post(what, &body).await;
        assert!(answer["remedy"].as_str().is_some_and(|r| !r.is_empty()), "{answer}");
        (code, answer["code"].as_str().unwrap_or_default().to_owned())
    };

    let expected = |code: u16, word: &str| (code, word.to_owned());
    let to = |name: &str| json!({ "to": name });
    assert_eq!(refused("side/switch", to("secondary")).await, expected(404, "no_virtual_cluster"));
    assert_eq!(refused("main/switch", to("tertiary")).await, expected(422, "no_cluster"));
    assert_eq!(refused("main/switch", to("primary")).await, expected(409, "already_active"));
    assert_eq!(refused("main/automatic", Value::Null).await, expected(409, "not_pinned"));
    let old = json!({ "to": "secondary", "seen": 1 });
    assert_eq!(refused("main/switch", old).await, expected(409, "outdated"));
    (0..3).for_each(|node| secondary.kill(node));
    operated.control.until_brokers(1, "unhealthy", 3).await;
    assert_eq!(refused("main/switch", to("secondary")).await, expected(409, "no_quorum"));

    let status = operated.control.status().await;
    assert_eq!((status.virtual_clusters[0].switches_total, status.virtual_clusters[0].pinned), (1, false));
    assert!(status.generation >= before);
    operated.stop().await;
}

/// The result of a dry run, once this many topics differ.
async fn preview(operated: &Operated, differences: u64) -> Value {
    let mut ticks = tokio::time::interval(crate::support::ms(5));
    let asked = timeout(DEADLINE, async {
        loop {
            ticks.tick().await;
            let (code, answer) = operated.switch(&json!({ "to": "secondary", "dry_run": true })).await;
            assert_eq!(code, 200, "{answer}");
            if answer["preview"]["differences_total"] == differences {
                return answer["preview"].clone();
            }
        }
    });
    asked.await.expect("a preview in time")
}

#[tokio::test]
async fn topics_that_clients_use_hold_a_switch_back_and_others_only_warn() {
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    primary.set_topics(&[("idle", 1), ("orders", 6)]);
    secondary.set_topics(&[("orders", 3)]);
    let mut operated = Operated::start(config(&primary, &secondary), TestFence(true)).await;
    operated.control.until_active("primary").await;
    operated.control.until_brokers(1, "healthy", 3).await;
    let ends = operated.control.snapshots.borrow().clusters[0].ends.clone();
    let polled =
        |_: &Status| ends.end("idle", 0).is_some() && (0..6).all(|p| ends.end("orders", p).is_some());
    operated.control.until_status("polled ends", polled).await;
    let (groups, active) =
        (operated.control.main().home().groups.clone(), operated.control.main().home().active.clone());
    let active = active.expect("a cluster");
    groups.saw("billing", "orders", 0, &active.cluster.name, active.since, 0);

    let found = preview(&operated, 2).await;
    let orders =
        json!({ "difference": "partitions", "topic": "orders", "expected": 6, "found": 3, "in_use": true });
    let idle = json!({ "difference": "missing", "topic": "idle", "in_use": false });
    assert_eq!((&found["refused"], &found["differences"]), (&json!(true), &json!([orders, idle])));
    let (code, answer) = operated.switch(&json!({ "to": "secondary" })).await;
    assert_eq!(
        (code, &answer["code"], &answer["differences"]),
        (409, &json!("topics_differ"), &json!([orders]))
    );

    groups.forget("billing");
    let found = preview(&operated, 2).await;
    assert_eq!(found["refused"], false, "nobody uses either: {found}");
    let (code, answer) = operated.switch(&json!({ "to": "secondary" })).await;
    assert_eq!(code, 200, "{answer}");
    let warning = answer["warnings"][0].as_str().expect("a warning");
    assert!(warning.contains("no client uses") && warning.contains("idle, orders"), "{warning}");
    operated.control.until_active("secondary").await;
    operated.stop().await;
}

#[tokio::test]
async fn a_dry_run_changes_nothing_and_says_what_groups_have_not_read() {
    let (primary, _secondary, operated) = Operated::serving(TestFence(true)).await;
    let before = operated.until_switches(1).await.generation;
    let active = operated.control.main().home().active.clone().expect("a cluster");
    primary.set_end(100);
    let ends = active.cluster.ends.clone();
    operated.control.until_status("polled ends", |_| ends.end("orders", 0) == Some(100)).await;
    let groups = operated.control.main().home().groups.clone();
    groups.saw("billing", "orders", 0, &active.cluster.name, active.since, 30);

    let found = preview(&operated, 0).await;

    assert_eq!(found["unread"], json!([{ "group": "billing", "records": 70 }]));
    assert_eq!((&found["unread_total"], &found["connections"]), (&json!(1), &json!(0)));
    let status = operated.control.status().await;
    assert_eq!((status.virtual_clusters[0].switches_total, status.virtual_clusters[0].pinned), (1, false));
    assert!(status.generation >= before);
    operated.stop().await;
}

#[tokio::test]
async fn while_a_switch_is_under_way_another_is_refused() {
    let (_primary, _secondary, mut operated) = Operated::serving(TestFence(false)).await;
    for to in ["secondary", "primary"].into_iter().cycle().take(100) {
        let begun = Instant::now();

        let (code, first) = operated.switch(&json!({ "to": to })).await;
        let (again, second) = operated.switch(&json!({ "to": to })).await;

        let in_time = begun.elapsed() < FENCE_WAIT;
        assert_eq!((code, again), (200, 409), "{first} {second}");
        operated.control.until_active(to).await;
        // On a busy machine the first one may have ended before the second command came.
        if in_time {
            assert_eq!(second["code"].as_str(), Some("switching"), "{second}");
            return operated.stop().await;
        }
    }
    panic!("two commands never came within {FENCE_WAIT:?}");
}

#[tokio::test]
async fn a_forced_cluster_serves_without_quorum_over_a_restart_too() {
    let (primary, secondary) = (Brokers::start("a", 3).await, Brokers::start("b", 3).await);
    let config = config(&primary, &secondary);
    let mut operated = Operated::start(config.clone(), TestFence(true)).await;
    operated.control.until_active("primary").await;
    (0..2).for_each(|node| secondary.kill(node));
    operated.control.until_brokers(1, "unhealthy", 2).await;

    let (code, answer) = operated.switch(&json!({ "to": "secondary", "force": true })).await;

    assert_eq!(code, 200, "{answer}");
    operated.control.until_active("secondary").await;
    operated.until_switches(2).await;
    operated.stop().await;
    assert!(stored(&config).chains["main"].failover.forced);

    let mut operated = Operated::start(config, TestFence(true)).await;
    operated.control.until_brokers(1, "unhealthy", 2).await;
    operated.control.until_brokers(0, "healthy", 3).await;
    let status = operated.control.status().await;
    assert_eq!(status.virtual_clusters[0].active.as_deref(), Some("secondary"));

    // A cluster with quorum is no longer forced: if it loses quorum, clients move.
    for node in 0..2 {
        secondary.revive(node).await;
    }
    operated.control.until_brokers(1, "healthy", 3).await;
    (0..2).for_each(|node| secondary.kill(node));
    operated.control.until_active("primary").await;
    operated.stop().await;
}

#[tokio::test]
async fn offsets_looks_again_before_it_says_that_there_is_no_topic() {
    let (primary, secondary) = (Brokers::start("a", 1).await, Brokers::start("b", 1).await);
    let mut config = config(&primary, &secondary);
    config.virtual_clusters[0].positions = pointsman_core::config::Positions::OneLog;
    let mut operated = Operated::start(config, TestFence(true)).await;
    operated.control.until_active("primary").await;
    let ends = operated.control.snapshots.borrow().clusters[0].ends.clone();
    operated.control.until_status("a poll", |_| ends.end("orders", 0).is_some()).await;

    primary.set_topics(&[("orders", 6), ("new", 1)]);

    for (topic, expected) in [("new", 200), ("missing", 404)] {
        let (code, body) = operated.ask(&format!("GET /v1/virtual-clusters/main/offsets/{topic}"), "").await;
        assert_eq!(code, expected, "{body}");
    }
    operated.stop().await;
}
