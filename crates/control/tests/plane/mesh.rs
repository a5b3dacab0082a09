//! Several chains behind one virtual cluster: each switches alone, and all of them survive a restart.

use crate::support::{Brokers, Control, cluster, config, stored};
use pointsman_control::handle::{Applied, CommandError};
use pointsman_core::{
    config::{ChainConfig, Config, Failback, RouteConfig},
    failover::Command,
    observe::status::Status,
    snapshot::{ChainIndex, Snapshot, VirtualCluster},
};
use std::sync::Arc;

fn chain(clusters: &[&str]) -> ChainConfig {
    let clusters: Vec<Arc<str>> = clusters.iter().map(|name| (*name).into()).collect();
    ChainConfig { name: clusters[0].clone(), clusters }
}

fn route(topics: &str, clusters: &[&str]) -> RouteConfig {
    RouteConfig {
        replication: None,
        topics: vec![topics.parse().expect("a pattern")],
        groups: Vec::new(),
        transactions: Vec::new(),
        chain: chain(clusters),
        zones: Vec::new(),
    }
}

/// Topics with `b` are on `third` and `fourth`, the others with a route on `primary` and `secondary`.
async fn mesh() -> ([Brokers; 4], Config) {
    let brokers = [
        Brokers::start("a", 1).await,
        Brokers::start("b", 1).await,
        Brokers::start("c", 1).await,
        Brokers::start("d", 1).await,
    ];
    let mut config = config(&brokers[0], &brokers[1]);
    config.clusters.push(cluster("third", &brokers[2]));
    config.clusters.push(cluster("fourth", &brokers[3]));
    let main = &mut config.virtual_clusters[0];
    main.routes = vec![route("o*", &["primary", "secondary"]), route("b*", &["third", "fourth"])];
    main.failover.failback = Failback::Manual;
    (brokers, config)
}

fn active(of: &VirtualCluster, chain: usize) -> Option<&str> {
    of.chains[chain].active.as_ref().map(|term| &*term.cluster.name)
}

async fn until_active(control: &mut Control, expected: [&str; 2]) -> Arc<Snapshot> {
    let good = |s: &Snapshot| [0, 1].map(|chain| active(&s.virtual_clusters[0], chain)) == expected.map(Some);
    control.until(&format!("{expected:?} active"), good).await
}

#[tokio::test]
async fn each_chain_fails_over_alone_and_goes_on_after_a_restart() {
    // given
    let (brokers, config) = mesh().await;
    let mut control = Control::start(config.clone()).await;
    control.until_brokers(3, "healthy", 1).await;
    let before = until_active(&mut control, ["primary", "third"]).await;
    let main = &before.virtual_clusters[0];
    let routes = main.routes.as_ref().expect("routes");
    let chains = ["orders", "bills", "users"].map(|topic| routes.chain_of(topic));
    assert_eq!(chains, [Some(ChainIndex(0)), Some(ChainIndex(1)), None]);

    // when
    brokers[2].kill(0);
    let after = until_active(&mut control, ["primary", "fourth"]).await;

    // then
    let terms = |s: &Snapshot| {
        let term = |chain: usize| {
            s.virtual_clusters[0].chains[chain].active.as_ref().map(|t| (t.since, t.epoch_base))
        };
        [term(0), term(1)]
    };
    assert_eq!(terms(&before)[0], terms(&after)[0], "the home chain does not feel it");
    assert!(terms(&after)[1] > terms(&before)[1]);
    let switched = |s: &Status| s.virtual_clusters[0].further_chains[0].status.switches_total == 2;
    let status = control.until_status("the switch", switched).await;
    assert_eq!(
        (status.virtual_clusters[0].switches_total, &*status.virtual_clusters[0].further_chains[0].name),
        (1, "third")
    );
    control.stop().await;
    assert_eq!(stored(&config).chains["main/third"].failover.active.as_deref(), Some("fourth"));

    let control = Control::start(config).await;
    let now = control.snapshots.borrow().clone();
    assert_eq!(terms(&now), terms(&after));
    control.stop().await;
}

#[tokio::test]
async fn a_command_finds_its_chain_by_the_cluster_or_by_name() {
    let (_brokers, config) = mesh().await;
    let mut control = Control::start(config).await;
    until_active(&mut control, ["primary", "third"]).await;
    let handle = control.plane.handle();
    let switch = |to: &str| Command::Switch { to: to.into(), seen: None, force: true };

    let decided = handle.command("main".into(), switch("fourth")).await.unwrap().unwrap();
    assert_eq!(decided.chain.as_deref(), Some("third"));
    until_active(&mut control, ["primary", "fourth"]).await;
    let decided = handle.command("main".into(), switch("secondary")).await.unwrap().unwrap();
    assert_eq!(decided.chain, None);
    until_active(&mut control, ["secondary", "fourth"]).await;

    let error = handle.command("main".into(), Command::Automatic).await.unwrap().unwrap_err();
    assert_eq!(error, CommandError::SeveralChains(vec!["primary".into(), "third".into()]));
    let named = |chain: &str| pointsman_control::handle::Order {
        chain: Some(chain.into()),
        ..Command::Automatic.into()
    };
    handle.command("main".into(), named("third")).await.unwrap().unwrap();
    let status = control.status().await;
    let main = &status.virtual_clusters[0];
    assert_eq!((main.pinned, main.further_chains[0].status.pinned), (true, false));
    let error = handle.command("main".into(), named("fifth")).await.unwrap().unwrap_err();
    assert_eq!(
        error,
        CommandError::NoChain { name: "fifth".into(), known: vec!["primary".into(), "third".into()] }
    );
    control.stop().await;
}

#[tokio::test]
async fn a_reload_adds_and_removes_chains_but_moves_no_topic() {
    // given: a broker has the topic `orders`
    let (_brokers, mesh) = mesh().await;
    let mut one = mesh.clone();
    one.virtual_clusters[0].routes.clear();
    let mut control = Control::start(one.clone()).await;
    control.until_active("primary").await;
    control.until_status("its topics", |s| s.clusters[0].topics > 0).await;
    let handle = control.plane.handle();

    // when
    let mut moving = mesh.clone();
    moving.virtual_clusters[0].routes = vec![route("o*", &["third"]), route("b*", &["primary", "secondary"])];
    let refused = handle.apply(moving).await.unwrap();
    let added = handle.apply(mesh).await.unwrap();
    until_active(&mut control, ["primary", "third"]).await;
    let removed = handle.apply(one).await.unwrap();

    // then
    let Applied::Refused(why) = refused else { panic!("records would stay behind: {refused:?}") };
    let expected = "virtual cluster main: routes: orders would move from chain main to main/third, without records and offsets";
    assert!(why.iter().any(|line| line.starts_with(expected)), "{why:?}");
    assert!(
        matches!((&added, &removed), (Applied::Changed(_), Applied::Changed(_))),
        "{added:?} {removed:?}"
    );
    let gone =
        |s: &Snapshot| s.virtual_clusters[0].routes.is_none() && active(&s.virtual_clusters[0], 1).is_none();
    control.until("one chain", gone).await;
    assert_eq!(control.active().as_deref(), Some("primary"));
    assert!(control.status().await.virtual_clusters[0].further_chains.is_empty());
    control.stop().await;
}
