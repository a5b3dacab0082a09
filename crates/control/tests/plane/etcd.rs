//! The state in a real etcd: what is stored is loaded, one process decides, and what is not this fleet's is left alone.

#![allow(missing_docs, clippy::unwrap_used)]

use pointsman_control::state::{
    ChainState, EtcdError, EtcdProblem, EtcdStore, State, StateError, StateStore, chain_id::ChainId,
};
use pointsman_core::config::{Config, EtcdConfig, StateConfig};
use pointsman_testkit::etcd::{Etcd, etcd_or_skip};
use serde_json::{Value, json};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{task::block_in_place, time::timeout};

use crate::support::{Brokers, Control, config};

const DEADLINE: Duration = Duration::from_secs(60);

/// A configuration whose state is in this etcd, with more keys for `etcd`.
fn with_state(etcd: &Etcd, more: &str) -> (Config, EtcdConfig) {
    of_fleet(etcd, "main", "kafka-1:9092", more)
}

fn of_fleet(etcd: &Etcd, name: &str, server: &str, more: &str) -> (Config, EtcdConfig) {
    let text = format!(
        "state: {{ etcd: {{ endpoints: [\"http://{}\"]{more} }} }}\n\
         clusters: {{ primary: {{ bootstrap_servers: [\"{server}\"] }} }}\n\
         virtual_clusters: {{ {name}: {{ listen: 127.0.0.1:9092, chain: [primary] }} }}\n",
        etcd.address()
    );
    let config = Config::parse(&text, "pointsman.yaml", Path::new("")).unwrap();
    let StateConfig::Etcd(etcd) = config.state.clone() else { panic!("expected etcd") };
    (config, *etcd)
}

async fn open(etcd: &Etcd) -> EtcdStore {
    let (config, etcd) = with_state(etcd, "");
    EtcdStore::open(&etcd, &config).await.unwrap()
}

fn load(store: &EtcdStore) -> Result<Option<State>, StateError> {
    block_in_place(|| store.load())
}

fn store(store: &EtcdStore, state: &State) -> std::io::Result<()> {
    block_in_place(|| store.store(state))
}

fn problem(error: StateError) -> EtcdProblem {
    let StateError::Etcd(EtcdError { problem, .. }) = error else { panic!("{error}") };
    problem
}

/// A state with so many groups.
fn state(generation: u64, groups: usize) -> State {
    let group = |n: usize| (format!("group-{n}"), json!({ "orders": { "primary": "12@7" } }));
    let groups: Value = (0..groups).map(group).collect::<serde_json::Map<_, _>>().into();
    let chain = ChainState { groups: serde_json::from_value(groups).unwrap(), ..ChainState::default() };
    let name = Arc::<str>::from("main");
    State {
        generation,
        chains: [(ChainId::home(&name), chain)].into(),
        virtual_clusters: [(name, Default::default())].into(),
        ..State::default()
    }
}

fn encoded(text: &str) -> String {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    STANDARD.encode(text)
}

/// The keys below `/pointsman/`, with their values as etcd gives them.
fn keys(etcd: &Etcd) -> Vec<Value> {
    let range = json!({ "key": encoded("/pointsman/"), "range_end": encoded("/pointsman0") });
    etcd.call("/v3/kv/range", &range).unwrap()["kvs"].as_array().cloned().unwrap_or_default()
}

fn put(etcd: &Etcd, key: &str, value: &str) {
    etcd.call("/v3/kv/put", &json!({ "key": encoded(key), "value": encoded(value) })).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_restart_finds_its_decisions_in_etcd() {
    let Some(etcd) = etcd_or_skip("a_restart_finds_its_decisions_in_etcd") else { return };
    let (primary, secondary) = (Brokers::start("a", 1).await, Brokers::start("b", 1).await);
    let mut config = config(&primary, &secondary);
    config.state = StateConfig::Etcd(Box::new(with_state(&etcd, "").1));
    let mut control = Control::start(config.clone()).await;
    control.until_active("primary").await;
    let before = control.snapshots.borrow().generation;
    control.stop().await;
    // The brokers are gone: only the state says which cluster is active.
    drop((primary, secondary));

    let control = Control::start(config).await;

    assert_eq!(control.active().as_deref(), Some("primary"));
    assert!(control.snapshots.borrow().generation > before);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_large_state_is_stored_in_chunks_and_a_small_change_writes_little() {
    let Some(etcd) = etcd_or_skip("a_large_state_is_stored_in_chunks") else { return };
    let opened = open(&etcd).await;
    assert_eq!(load(&opened).unwrap(), None);
    let mut large = state(7, 60_000);

    store(&opened, &large).unwrap();

    assert_eq!(load(&opened).unwrap().as_ref(), Some(&large));
    let before = keys(&etcd);
    assert!(before.len() > 100, "{} keys for more than 5 MB", before.len());
    large.generation = 8;
    store(&opened, &large).unwrap();
    let after = keys(&etcd);
    let new = after.iter().filter(|key| !before.contains(key)).count();
    // The chunk with the generation and the list of chunks.
    assert_eq!(new, 2, "of {}", after.len());
    assert!(after.len() <= before.len(), "old chunks are deleted");
    store(&opened, &state(9, 1)).unwrap();
    assert!(keys(&etcd).len() <= 4, "{}", keys(&etcd).len());
    assert_eq!(load(&opened).unwrap(), Some(state(9, 1)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_second_process_is_told_who_uses_the_state_until_that_one_ends() {
    let Some(etcd) = etcd_or_skip("a_second_process_is_told_who_uses_the_state") else { return };
    let first = open(&etcd).await;
    load(&first).unwrap();
    store(&first, &state(7, 1)).unwrap();
    let (config, settings) = with_state(&etcd, "");

    let refused = EtcdStore::open(&settings, &config).await.unwrap_err();

    let message = refused.to_string();
    let holder = format!("is in use by process {} on ", std::process::id());
    assert!(message.contains(&holder) && message.contains("/pointsman"), "{message}");
    let reader = EtcdStore::shared(&settings, &config);
    assert_eq!(load(&reader).unwrap(), Some(state(7, 1)), "everybody may read");
    assert!(store(&reader, &state(8, 1)).is_err());
    // It crashes: its lease ends.
    drop(first);
    let second = open(&etcd).await;
    assert_eq!(load(&second).unwrap(), Some(state(7, 1)));
    block_in_place(|| second.close());
    let leader = encoded("/pointsman/leader");
    assert!(keys(&etcd).iter().all(|entry| entry["key"] != leader.as_str()), "it gives the lease back");
    let third = open(&etcd).await;
    assert_eq!(load(&third).unwrap(), Some(state(7, 1)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn who_has_lost_the_state_learns_it_and_cannot_write_any_more() {
    let Some(etcd) = etcd_or_skip("who_has_lost_the_state_learns_it") else { return };
    let first = open(&etcd).await;
    load(&first).unwrap();
    store(&first, &state(7, 1)).unwrap();
    let mut lost = first.lost();
    assert_eq!(*lost.borrow(), None);

    put(
        &etcd,
        "/pointsman/leader",
        r#"{"id":"8c2f4bb5-3d1c-4f43-8a5f-000000000000","instance":"process 1 on other"}"#,
    );

    let by = timeout(DEADLINE, lost.wait_for(Option::is_some)).await.expect("in time").unwrap().clone();
    assert_eq!(by.as_deref(), Some("process 1 on other"));
    assert_eq!(load(&first).unwrap(), Some(state(7, 1)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_process_goes_on_when_etcd_comes_back_and_nobody_else_was_there() {
    let Some(mut etcd) = etcd_or_skip("a_process_goes_on_when_etcd_comes_back") else { return };
    let opened = open(&etcd).await;
    load(&opened).unwrap();
    store(&opened, &state(7, 1)).unwrap();

    etcd.kill();
    let error = store(&opened, &state(8, 1)).unwrap_err().to_string();
    assert!(error.contains("etcd cannot be reached: http://127.0.0.1:"), "{error}");
    etcd.restart().unwrap();
    // The lease has ended in the meantime.
    let lease = json!({ "key": encoded("/pointsman/leader") });
    etcd.call("/v3/kv/deleterange", &lease).unwrap();

    let stored = timeout(DEADLINE, async {
        let mut ticks = tokio::time::interval(crate::support::ms(20));
        while store(&opened, &state(9, 1)).is_err() {
            ticks.tick().await;
        }
    });
    stored.await.expect("in time");
    assert_eq!(load(&opened).unwrap(), Some(state(9, 1)));
    assert_eq!(*opened.lost().borrow(), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn what_is_damaged_newer_or_of_another_fleet_is_refused_by_name_and_stays() {
    let Some(etcd) = etcd_or_skip("what_is_damaged_newer_or_of_another_fleet") else { return };
    let opened = open(&etcd).await;
    load(&opened).unwrap();
    store(&opened, &state(7, 1)).unwrap();
    block_in_place(|| opened.close());
    let good = keys(&etcd);
    let text = |value: &Value| {
        use base64::{Engine as _, engine::general_purpose::STANDARD};
        String::from_utf8(STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap()
    };
    let [(chunk, part), (_, root)] =
        [0, 1].map(|at: usize| (text(&good[at]["key"]), text(&good[at]["value"])));
    let refused = async |etcd: &Etcd, name: &str, server: &str| {
        let (config, settings) = of_fleet(etcd, name, server, "");
        let before = keys(etcd);
        let opened = EtcdStore::open(&settings, &config).await.unwrap();
        let error = load(&opened).unwrap_err();
        assert!(store(&opened, &state(9, 1)).is_err(), "nothing is overwritten");
        block_in_place(|| opened.close());
        assert_eq!(keys(etcd), before);
        problem(error)
    };

    let other = EtcdProblem::OtherFleet("its virtual clusters are main".into());
    assert_eq!(refused(&etcd, "eu", "kafka-1:9092").await, other);
    let other = EtcdProblem::OtherFleet("its bootstrap servers are kafka-1:9092".into());
    assert_eq!(refused(&etcd, "main", "kafka-9:9092").await, other);

    put(&etcd, &chunk, &part.replace("12@7", "13@7"));
    assert_eq!(
        refused(&etcd, "main", "kafka-1:9092").await,
        EtcdProblem::Damaged(format!("{chunk} was changed"))
    );
    etcd.call("/v3/kv/deleterange", &json!({ "key": encoded(&chunk) })).unwrap();
    let missing = EtcdProblem::Damaged("a part of it is missing".into());
    assert_eq!(refused(&etcd, "main", "kafka-1:9092").await, missing);
    put(&etcd, &chunk, &part);

    put(&etcd, "/pointsman/state", &root.replace("\"layout\":1", "\"layout\":2"));
    assert_eq!(refused(&etcd, "main", "kafka-1:9092").await, EtcdProblem::Newer(2));
    put(&etcd, "/pointsman/state", "{}");
    assert!(matches!(refused(&etcd, "main", "kafka-1:9092").await, EtcdProblem::Damaged(_)));

    put(&etcd, "/pointsman/state", &root);
    assert_eq!(load(&open(&etcd).await).unwrap(), Some(state(7, 1)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn users_log_in_and_a_token_that_etcd_has_forgotten_is_renewed() {
    let Some(mut etcd) = etcd_or_skip("users_log_in_to_etcd") else { return };
    for (method, body) in [
        ("user/add", json!({ "name": "root", "password": "secret" })),
        ("user/grant", json!({ "user": "root", "role": "root" })),
        ("user/add", json!({ "name": "pointsman", "password": "hunter2" })),
        ("role/add", json!({ "name": "pointsman" })),
        (
            "role/grant",
            json!({ "name": "pointsman", "perm": {
                "permType": "READWRITE", "key": encoded("/pointsman/"), "range_end": encoded("/pointsman0")
            } }),
        ),
        ("user/grant", json!({ "user": "pointsman", "role": "pointsman" })),
        ("enable", json!({})),
    ] {
        // Newer releases have the role `root` from the start.
        if method == "user/grant" && body["user"] == "root" {
            drop(etcd.call("/v3/auth/role/add", &json!({ "name": "root" })));
        }
        etcd.call(&format!("/v3/auth/{method}"), &body).unwrap();
    }
    let attempt = async |more: &str| {
        let (config, settings) = with_state(&etcd, more);
        EtcdStore::open(&settings, &config).await
    };

    let none = attempt("").await.unwrap_err().to_string();
    assert!(none.contains("it wants a login: set `state.etcd.username` and `password`"), "{none}");
    let wrong = attempt(", username: pointsman, password: hunter3").await.unwrap_err().to_string();
    assert!(wrong.contains("authentication failed") && !wrong.contains("hunter3"), "{wrong}");
    let foreign =
        attempt(", prefix: /other, username: pointsman, password: hunter2").await.unwrap_err().to_string();
    assert!(foreign.contains("permission denied"), "{foreign}");
    let opened = attempt(", username: pointsman, password: hunter2").await.unwrap();
    load(&opened).unwrap();
    store(&opened, &state(7, 1)).unwrap();

    // Tokens are in the memory of etcd.
    etcd.restart().unwrap();

    store(&opened, &state(8, 1)).unwrap();
    assert_eq!(load(&opened).unwrap(), Some(state(8, 1)));
}
