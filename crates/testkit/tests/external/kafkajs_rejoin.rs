//! kafkajs gives up a rejoin that fails. It then fetches outside its group, or stops. No proxy is involved.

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
const FIND_COORDINATOR: i16 = 10;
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
#[ignore = "needs client libraries"]
async fn kafkajs_needs_a_restart_after_a_cut_rejoin_or_a_loading_coordinator() {
    let program = match block_in_place(|| install(ClientKind::Kafkajs)) {
        Ok(program) => program,
        Err(reason) => return skipped("kafkajs", &reason),
    };
    for (case, api, fault, restart) in [
        ("cut join", JOIN_GROUP, Action::Close, Some("outside its group")),
        ("cut look-up", FIND_COORDINATOR, Action::Close, Some("Failed to find group coordinator")),
        ("loading", JOIN_GROUP, error(14), Some("outside its group")),
        ("not coordinator", JOIN_GROUP, error(16), None),
    ] {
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
            // when it is told that it is unknown, and its first attempt to rejoin fails
            once(&cluster, api, fault);
            let next_join = watch(&cluster, JOIN_GROUP);
            once(&cluster, HEARTBEAT, error(25));
            // then
            next_join.recv_timeout(LIMIT).expect(case);
            let first_error = |events: &[Event]| {
                events
                    .iter()
                    .find_map(|e| if let Event::Err { msg, .. } = e { Some(msg.clone()) } else { None })
            };
            match restart {
                Some(why) => {
                    driver.wait(LIMIT, |events| first_error(events).is_some()).expect(case);
                    let found = driver.look(first_error).unwrap_or_default();
                    assert!(found.contains(why), "{case}: {found}");
                }
                None => assert_eq!(driver.look(first_error), None, "{case}"),
            }
        });
    }
}
