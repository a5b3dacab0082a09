//! kafkajs gives up a rejoin that fails, and goes on fetching outside its group. No proxy is involved.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected};
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, install},
    skip::skipped,
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
const TOPIC: &str = "orders";
const JOIN_GROUP: i16 = 11;
const HEARTBEAT: i16 = 12;

fn error(code: i16) -> Action {
    Action::Alter(Arc::new(move |answer| answer.set("ErrorCode", code)))
}

fn once(cluster: &Cluster, api: i16, action: Action) {
    cluster.inject(Injected { api, broker: None, times: 1, action });
}

/// Gets a message when the broker answers such a request.
fn watch(cluster: &Cluster, api: i16) -> mpsc::Receiver<()> {
    let (sender, answered) = mpsc::channel();
    once(cluster, api, Action::Alter(Arc::new(move |_| sender.send(()).unwrap_or_default())));
    answered
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkajs_needs_a_restart_after_a_cut_join_or_a_loading_coordinator() {
    let program = match block_in_place(|| install(ClientKind::Kafkajs)) {
        Ok(program) => program,
        Err(reason) => return skipped("kafkajs", &reason),
    };
    for (case, fault, restarts) in
        [("cut", Action::Close, true), ("loading", error(14), true), ("not coordinator", error(16), false)]
    {
        let cluster = Cluster::start(ClusterSpec::new("rejoin", 1)).await.expect("a cluster");
        cluster.create_topic(TOPIC, 1, 1, &[]).expect("a topic");
        let spec = DriverSpec {
            group: "g".into(),
            settings: [("heartbeat.interval.ms".to_owned(), "100".to_owned())].into(),
            ..DriverSpec::new(Mode::Consume, "js", &cluster.bootstrap(), TOPIC)
        };
        block_in_place(|| {
            let heartbeat = watch(&cluster, HEARTBEAT);
            let driver = Driver::start(&program, &spec).expect("a driver");
            heartbeat.recv_timeout(LIMIT).expect("a member");
            // when it is told that it is unknown, and its first join fails
            once(&cluster, JOIN_GROUP, fault);
            let second_join = watch(&cluster, JOIN_GROUP);
            once(&cluster, HEARTBEAT, error(25));
            // then
            second_join.recv_timeout(LIMIT).expect(case);
            let is_restart =
                |e: &Event| matches!(e, Event::Err { msg, .. } if msg.contains("outside its group"));
            driver.wait(LIMIT, |events| events.iter().any(is_restart) == restarts).expect(case);
        });
    }
}
