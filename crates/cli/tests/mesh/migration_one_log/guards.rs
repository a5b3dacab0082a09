//! Configurations and outages in which a migrated topic with one log could lose records or positions.

use super::{
    chains::{Chains, ONE_LOG},
    readers::ends,
};
use crate::mesh::{
    migration::{run, until},
    support::{ground::TOPIC, raw::Raw},
};
use pointsman_control::state::{FileStore, StateStore};
use pointsman_core::log::Log;
use pointsman_wire::{Struct, Value};
use std::sync::Arc;

const ALONE: &str = "chain: [old]\n    failover: { failback: manual, hold: 200ms }\n    routes: [\
                     { topics: 'new-*', chain: [new, new-standby] }, { topics: 'moved-*', chain: [new], name: new-alone }]";
const MISPLACED: &str = "make new active";

/// The topic is on `new`, while the chain `[new, new-standby]` is on its standby. The file has one log.
async fn beside_an_active_standby() -> Chains {
    let mut chains = Chains::start_with(ALONE).await;
    chains.write("a").await;
    chains.migrate("new-alone");
    chains.write("b").await;
    chains.switch("new-standby");
    chains.configure(ONE_LOG);
    chains
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_turns_one_log_on_only_while_the_cluster_with_the_topic_is_active() {
    let mut chains = beside_an_active_standby().await;

    let text = chains.exits("reload", 1);

    assert!(text.contains(MISPLACED), "{text}");
    chains.switch("new --chain new");
    chains.run("reload");
    chains.write("c").await;
    chains.assert_exact();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_does_not_begin_one_log_on_a_cluster_without_the_topic() {
    let mut chains = beside_an_active_standby().await;
    // A job stores the state before it does anything else.
    chains.run("migrate orders --to new-alone --dry-run");
    chains.ground.proxy.process.kill();

    chains.spawn();

    let proxy = &mut chains.ground.proxy;
    let exit = until(|| proxy.process.try_exit().ok_or_else(|| proxy.log()));
    assert!(!exit.success() && proxy.log().contains(MISPLACED), "{}", proxy.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_does_not_leave_a_chain_that_no_longer_has_a_cluster_with_its_records() {
    let mut chains = Chains::start().await;
    chains.switch("old-standby");
    chains.write("a").await;
    chains.switch("old");
    chains.configure(&ONE_LOG.replace("[old, old-standby]", "[old]"));
    chains.run("reload");

    let text = chains.exits("migrate orders --to new --create", 1);

    assert!(text.contains("no longer in its chain"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_gets_its_position_while_the_former_cluster_with_its_only_commit_is_lost() {
    let mut chains = Chains::start().await;
    let positions = ends(&chains.write("a").await);
    chains.switch("old-standby");
    chains.kill("old");
    chains
        .ground
        .until("old is left out", |status| status["virtual_clusters"][0]["one_log"]["left_out"][0] == "old");
    chains.commit("idle", &positions);
    chains.bring_back("old").await;
    chains.migrate("new");

    chains.kill("old-standby");

    chains.ground.until("old-standby is left out", |status| {
        status["virtual_clusters"][0]["one_log"]["left_out"][0] == "old-standby"
    });
    let topic = Struct::new().with("Name", TOPIC).with("PartitionIndexes", vec![Value::from(0_i32)]);
    let mut connection = Raw::new(chains.ground.proxy.bootstrap().parse().expect("an address"), None);
    for (group, expected) in [("idle", 0..=positions[0]), ("new", -1..=-1)] {
        let request = Struct::new().with("GroupId", group).with("Topics", vec![topic.clone()]);
        let answer = chains.ground.proxy.until(|| {
            let answer = connection.call(9, 7, &request)?;
            if answer.i16("ErrorCode") == 0 { Ok(answer) } else { Err(format!("{answer:?}")) }
        });
        let found = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions")).next();
        assert!(found.is_some_and(|found| expected.contains(&found.int("CommittedOffset"))), "{answer:?}");
    }
    chains.bring_back("old-standby").await;
    let found = chains.positions("idle");
    assert!(found.iter().zip(&positions).all(|(found, end)| (0..=*end).contains(found)), "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_the_limit_of_spans_commands_name_the_topic_and_the_remedy() {
    let mut chains = Chains::start().await;
    chains.switch("old-standby");
    chains.ground.proxy.process.kill();
    let store = FileStore::shared(chains.file("state.json"));
    let mut state = store.load().expect("valid").expect("a state");
    // Records of a cluster that has left the chain.
    let closed: String = (0..999).map(|n| format!("{}:7:{n}:{};", 2 * n, n + 1)).collect();
    let log: Log = (closed + "2000:1:0:").parse().expect("a log");
    let logs = state.chains.get_mut("main").and_then(|chain| chain.one_log.as_mut()).expect("logs");
    Arc::make_mut(logs).logs.set(TOPIC.into(), [log].into());
    // It is newer than every copy.
    state.generation += 1_000;
    store.store(&state).expect("stored");

    chains.spawn();

    chains.until_settled();
    for words in ["migrate orders --to new --create", "switch --to old"] {
        for dry_run in [" --dry-run", ""] {
            let text = chains.exits(&format!("{words}{dry_run}"), 1);
            assert!(text.contains("too many spans, most of all in topic orders"), "{text}");
            assert!(text.contains("delete its oldest records"), "{text}");
        }
    }
    let (_, status) = run(chains.ground.proxy.admin, "status");
    assert!(status.contains("spans at 100 % of their limit, most in topic orders"), "{status}");
}
