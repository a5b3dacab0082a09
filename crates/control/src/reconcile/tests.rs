//! Single steps of a reconciler whose loop does not run. No broker is asked, and the clock stands still.

mod bench;
mod chain;
mod copies;
mod fleet;

use super::{
    Surroundings,
    events::Event,
    observers::{lists::answer_query, readiness::ReadinessWatch, status::Draft},
    reconciler::Reconciler,
};
use crate::{
    Fence,
    clock::Clock,
    replication::{Request, Vote},
    state::{Forgotten, State},
    tasks::Tasks,
    watch::metadata::Refreshed,
};
use pointsman_core::{
    cluster::{api_versions::ApiVersions, health::Standing},
    config::Config,
    failover::Input,
    rules,
};
use pointsman_socket::Dialer;
use std::{
    future::{Future, pending},
    net::TcpListener,
    path::Path,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Waker},
    time::Duration,
};
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, timeout},
};

const CONFIG: &str = "clusters: { a: { bootstrap_servers: [127.0.0.1:1] }, b: { bootstrap_servers: [127.0.0.1:2] } }\n\
                      virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [a, b], positions: one_log } }\n";

struct NeverPassed;

impl Fence for NeverPassed {
    fn passed<'a>(&'a self, _: &'a str, _: u64) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(pending())
    }
}

fn surroundings() -> Surroundings {
    Surroundings {
        clock: Clock::start(),
        fence: Arc::new(NeverPassed),
        dialer: Dialer::default(),
        metrics: vec![("main".into(), Arc::default())],
        audit: Arc::default(),
        changes: None,
        reports: Default::default(),
        answer: answer_query,
        tasks: Tasks::default(),
    }
}

fn start(state: Option<&State>) -> (Reconciler, UnboundedReceiver<Event>) {
    start_with(CONFIG, state)
}

fn start_with(config: &str, state: Option<&State>) -> (Reconciler, UnboundedReceiver<Event>) {
    let config = Config::parse(config, "pointsman.yaml", Path::new("")).expect("valid");
    let (reconciler, events, _) =
        Reconciler::new(config, rules::ours(), surroundings(), Arc::new(Forgotten), state);
    (reconciler, events)
}

fn report(reconciler: &mut Reconciler, cluster: &str, standing: Standing) {
    reconciler.drive(0, |chain, cx| {
        chain.step(cx, Input::Standing { cluster: cluster.into(), standing, trouble: None })
    });
}

/// The state after a crash during a fence: no cluster is active, and the logs are open on `a`.
fn crashed_during_fence() -> State {
    let (mut reconciler, _events) = start(None);
    report(&mut reconciler, "a", Standing::Quorum);
    let generation = reconciler.chains[0].machine.since();
    reconciler.drive(0, |chain, cx| chain.step(cx, Input::Fenced { generation }));
    report(&mut reconciler, "a", Standing::Lost);
    reconciler.state()
}

/// Whether a writer has got a state to copy. None has written it yet, because the test has not let any task run.
fn has_copy_to_write(reconciler: &Reconciler) -> bool {
    let logs = reconciler.chains[0].one_log.as_ref().expect("one log");
    let written = pin!(logs.copied());
    written.poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

#[tokio::test(start_paused = true)]
async fn a_fence_is_copied_only_if_it_leads_back_to_the_cluster_of_the_logs() {
    let state = crashed_during_fence();
    for (of_a, to, is_copied) in [(Standing::Quorum, "a", true), (Standing::Lost, "b", false)] {
        let (mut reconciler, _events) = start(Some(&state));
        report(&mut reconciler, "b", Standing::Quorum);
        assert!(!has_copy_to_write(&reconciler), "nothing is decided yet");

        report(&mut reconciler, "a", of_a);

        let machine = &reconciler.chains[0].machine;
        assert!(machine.switching() && machine.heading().is_some_and(|next| &**next == to), "{machine:?}");
        assert_eq!(has_copy_to_write(&reconciler), is_copied, "the fence before {to}");
    }
}

#[tokio::test(start_paused = true)]
async fn stale_members_outlast_a_restart_without_one_log() {
    let config = CONFIG.replace("one_log", "switch_point");
    let mut state = start_with(&config, None).0.state();
    let (id, chain) = state.chains.iter_mut().next().expect("a chain");
    let id = id.clone();
    chain.failover.active = Some("b".into());
    chain.stale_members =
        serde_json::from_str(r#"{"a":{"g":[{"id":"one","since":1,"owns":true}]}}"#).expect("members");

    let (mut reconciler, _events) = start_with(&config, Some(&state));

    assert!(reconciler.chains[0].handover.members.has_joined(&"a".into(), "g", "one"));
    assert_eq!(reconciler.state().chains[&id].stale_members, state.chains[&id].stale_members);
}

/// Waits for the next poll of the offsets of `a`, and returns when it has ended.
async fn next_poll(events: &mut UnboundedReceiver<Event>) -> Instant {
    let polled = async {
        while !matches!(events.recv().await.expect("a sender"), Event::Polled(name, _) if &*name == "a") {}
    };
    timeout(Duration::from_secs(60), polled).await.expect("a poll");
    Instant::now()
}

#[tokio::test(start_paused = true)]
async fn only_the_first_metadata_of_a_cluster_starts_a_poll_of_its_end_offsets() {
    let (mut reconciler, mut events) = start(None);
    let mut last = next_poll(&mut events).await;
    for is_first in [true, false] {
        reconciler.clusters[0].on_metadata(Refreshed {
            broker: "127.0.0.1:1".parse().expect("an address"),
            api_versions: ApiVersions::default(),
            cluster_id: None,
            brokers: Vec::new(),
            leaderless: (0, 0),
            begun: pointsman_core::Now::ZERO,
        });

        let next = next_poll(&mut events).await;

        assert_eq!(next == last, is_first, "the next poll came after {:?}", next - last);
        last = next;
    }
}

/// A synchronous chain on `a`, and the sockets of its brokers, which answer nothing.
fn copying() -> (Reconciler, UnboundedReceiver<Event>, [TcpListener; 2]) {
    let brokers = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
    let [a, b] = brokers.each_ref().map(|of| format!("[{}]", of.local_addr().expect("an address")));
    let config = CONFIG.replace("[127.0.0.1:1]", &a).replace("[127.0.0.1:2]", &b);
    let (mut reconciler, events) =
        start_with(&config.replace("positions: one_log", "replication: synchronous"), None);
    report(&mut reconciler, "a", Standing::Quorum);
    let generation = reconciler.chains[0].machine.since();
    reconciler.drive(0, |chain, cx| chain.step(cx, Input::Fenced { generation }));
    (reconciler, events, brokers)
}

/// The tasks of the copier after a further round.
fn copier_tasks(reconciler: &mut Reconciler) -> Tasks {
    reconciler.drive(0, |chain, cx| chain.check_logs(cx, cx.now()));
    let logs = reconciler.chains[0].one_log.as_ref().expect("one log");
    logs.copiers.to("b").expect("a copier").tasks().clone()
}

fn reports_panic(reconciler: &Reconciler) -> bool {
    let evidence = ReadinessWatch::default().readiness_evidence(reconciler, reconciler.around.clock.now());
    format!("{:?}", Draft::new(reconciler, evidence).finish().readiness)
        .contains("a task of this instance has panicked")
}

#[tokio::test(start_paused = true)]
async fn a_copier_that_panics_gives_up_its_standby_and_is_replaced_after_a_pause() {
    let (mut reconciler, mut events, _brokers) = copying();

    copier_tasks(&mut reconciler).spawn(async { panic!("on purpose") });

    let is_vote = |event| matches!(event, Event::Copier(_, Request::Vote(.., Vote::Behind(_))));
    let voted = async { while !is_vote(events.recv().await.expect("a sender")) {} };
    timeout(Duration::from_secs(5), voted).await.expect("answers no longer wait for the standby");
    assert!(copier_tasks(&mut reconciler).stop.is_cancelled());
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(!copier_tasks(&mut reconciler).stop.is_cancelled());
    assert!(!reports_panic(&reconciler));
}

#[tokio::test(start_paused = true)]
async fn readiness_reports_the_panic_of_a_task_that_nothing_restarts() {
    let (reconciler, _events, _brokers) = copying();
    let tasks = reconciler.around.tasks.child();

    tasks.spawn(async { panic!("on purpose") });

    timeout(Duration::from_secs(5), tasks.panicked.cancelled()).await.expect("it is noticed");
    assert!(reports_panic(&reconciler));
}
