//! Brokers, logins, certificates and rights.

use super::*;
use crate::support::Scratch;
use pointsman_sandbox::ClusterSpec;
use pointsman_testkit::kafka::free_ports;
use std::time::{Duration, SystemTime};

#[test]
fn an_advertised_address_that_leads_nowhere_is_a_blocker() {
    let world = World::new(2).in_mode(ONE_LOG).green("");
    let dead = free_ports(1).expect("a port");

    world.clusters[SECONDARY].advertise(&dead);

    world.until_found("blocker", "brokers", &format!("127.0.0.1:{} of secondary", dead[0]));
    world.clusters[SECONDARY].advertise(&[]);
    world.until_green();
}

#[test]
fn refused_logins_are_found_while_old_connections_work() {
    let users =
        vec![("p".to_owned(), "first-secret".to_owned()), ("b".to_owned(), "second-secret".to_owned())];
    let mut world = World::with(2, |spec| ClusterSpec { users: users.clone(), ..spec });
    world.access = "sasl: { mechanism: PLAIN, username: p, password: first-secret }, \
                    credentials: { 'User:billing': { username: b, password: wrong-secret } }"
        .into();
    let world = world.watched("");
    let chain = world.until_found("blocker", "credentials", "User:billing");
    assert!(!chain.to_string().contains("-secret"), "{chain}");
    world.reload("wrong-secret", "second-secret");
    world.until_found("warning", "coverage", "own login are not checked on secondary: billing");

    world.clusters[SECONDARY].refuse_credentials(true);

    world.until_found("blocker", "credentials", "a new connection to secondary fails");
    world.clusters[SECONDARY].refuse_credentials(false);
    world.until_green();
}

#[test]
fn a_brokers_certificate_warns_before_its_end_and_blocks_after_it() {
    let day = Duration::from_secs(86_400);
    let issue = |end: SystemTime| {
        let (key, mut params) = (
            rcgen::KeyPair::generate().unwrap(),
            rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap(),
        );
        params.not_after = end.into();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    };
    let ([old, expired], scratch) =
        ([SystemTime::now() + 3 * day, SystemTime::now() - day].map(issue), Scratch::new());
    let mut world = World::with(3, |spec| {
        let (certificate, key) = if spec.name == "tertiary" { &expired } else { &old };
        ClusterSpec { keystores: vec![format!("{key}{certificate}")], ..spec }
    });
    fs::write(scratch.0.join("ca.pem"), old.0 + &expired.0).expect("a writable directory");
    world.access = format!("tls: {{ ca_file: {}/ca.pem }}", scratch.0.display());
    let world = world.in_mode("replication: none").watched("");
    world.until_found("warning", "certificates", "in 2 days");

    world.reload("\"secondary\", ", "");

    world.until_found("blocker", "certificates", "expired");
}

#[test]
fn each_right_that_only_the_standby_denies_is_a_blocker() {
    const WITHOUT_WRITE: i32 = 0x0df8 & !(1 << 4);
    let world = World::new(2).in_mode(ONE_LOG);
    world.direct[PRIMARY].commit("<b>\u{1b}billing", ORDERS, 0);
    world.direct[PRIMARY].producer(Some("payments"));
    let world = world.green("");
    let standby = &world.clusters[SECONDARY];

    let remedies: [&dyn Fn(); 4] = [
        &alter(standby, ApiKey::METADATA, set_all("Topics", "TopicAuthorizedOperations", WITHOUT_WRITE)),
        &alter(standby, ApiKey::HEARTBEAT, |answer| answer.set("ErrorCode", 30)),
        &alter(standby, ApiKey::ADD_OFFSETS_TO_TXN, |answer| answer.set("ErrorCode", 53)),
        &alter(standby, ApiKey::DESCRIBE_CONFIGS, set_all("Results", "ErrorCode", 29)),
    ];

    for words in
        ["Write 1 topic", "Read 1 group", "Write 1 transactional id", "hides the settings of topics: orders"]
    {
        world.until_found("blocker", "rights", words);
    }
    assert!(!world.until_exit("", 1).contains('\u{1b}'));
    remedies.iter().for_each(|remedy| remedy());
    world.until_green();
}

#[test]
fn a_group_that_both_clusters_deny_is_no_finding() {
    let world = World::new(2).in_mode("replication: none");
    world.direct[PRIMARY].commit("foreign", ORDERS, 0);
    world
        .clusters
        .iter()
        .for_each(|of| drop(alter(of, ApiKey::HEARTBEAT, |answer| answer.set("ErrorCode", 30))));

    let answer = world.watched("").until_green();

    assert_eq!(answer["chains"][0]["findings"], serde_json::json!([]));
}

#[test]
fn only_the_canary_writes_and_it_finds_a_standby_that_takes_no_records() {
    const CANARY: Partition<'_> = ("__pointsman--canary", 0);
    let world = World::new(2).green("canary: false");
    assert!(!world.has(PRIMARY, CANARY) && !world.has(SECONDARY, CANARY));
    world.stall(SECONDARY, CANARY);

    assert!(world.reload("canary: false", "canary: true").contains("with a canary"));

    world.until_found("blocker", "canary", "fails on secondary: Produce gets error code 19");
    world.clusters[SECONDARY].refuse_produces(None);
    world.until_green();
    world.direct.iter().for_each(|cluster| until_eq(|| cluster.records(CANARY).is_empty(), &false));
}
