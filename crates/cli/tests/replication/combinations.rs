//! Replication with longer chains, several brokers, routes, renaming, TLS and logins.

use super::{client::until_eq, world::*};
use crate::support::{Scratch, security::pointsman};
use pointsman_sandbox::ClusterSpec;
use serde_json::json;

#[test]
fn a_chain_of_three_keeps_the_history_over_two_failovers() {
    let world = World::copied(3, "a b");
    world.fail_over();
    let next = world.client.write(ORDERS, "c");
    world.direct[TERTIARY].until_read(ORDERS, "a b c");

    world.kill(SECONDARY);

    world.until_active(TERTIARY);
    assert_eq!(world.client.numbered(ORDERS), format!("0:a 1:b {next}:c"));
}

#[test]
fn a_copy_follows_new_leaders_on_both_clusters() {
    let world = World::with(2, |spec| ClusterSpec { brokers: 3, ..spec }).start();
    world.client.write(ORDERS, "a");
    world.until_reported(SECONDARY, ORDERS, &json!({ "records": 1, "lag_records": 0 }));

    for cluster in &world.clusters {
        cluster.kill(cluster.leader(ORDERS.0, 0).expect("a leader"));
    }

    world.client.write(ORDERS, "b");
    world.until_reported(SECONDARY, ORDERS, &json!({ "records": 2, "lag_records": 0 }));
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b");
}

#[test]
fn the_key_on_a_route_copies_only_the_topics_of_that_route() {
    let mut world = World::new(3);
    world.main = "routes: [{ topics: orders, chain: [primary, secondary], replication: asynchronous }, { topics: table, chain: [tertiary] }]".into();
    for cluster in [PRIMARY, TERTIARY] {
        world.direct[cluster].create(TABLE.0, 1, &[]);
    }
    let world = world.start();
    world.client.write(TABLE, "x");
    world.client.write(ORDERS, "a");
    world.direct[SECONDARY].until_read(ORDERS, "a");

    world.fail_over();

    assert_eq!([ORDERS, TABLE].map(|of| world.client.numbered(of)), ["0:a", "0:x"]);
    assert!(!world.has(SECONDARY, TABLE) && !world.has(TERTIARY, ORDERS));
}

#[test]
fn renamed_topics_and_groups_are_copied_under_their_prefix() {
    let (mut world, renamed) = (World::new(2), ("team.orders", 0));
    world.main =
        "routes: [{ topics: '*', as: 'team.*', chain: [primary, secondary] }], replication: asynchronous"
            .into();
    world.direct[PRIMARY].create(renamed.0, 1, &[]);
    let world = world.start();
    world.client.write(ORDERS, "a b");
    world.client.commit("billing", ORDERS, 1);
    until_eq(|| world.direct[SECONDARY].committed("team.billing", renamed), &1);

    world.fail_over();

    assert_eq!((&*world.client.numbered(ORDERS), world.client.committed("billing", ORDERS)), ("0:a 1:b", 1));
    assert!(!world.has(SECONDARY, ORDERS));
}

#[test]
fn the_copier_uses_the_tls_and_the_logins_of_the_clusters() {
    let files = Scratch::new();
    pointsman(&files, &["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "--out", "."], "");
    let keystore = std::fs::read_to_string(files.0.join("127.0.0.1.keystore.pem")).expect("a keystore");
    let mut world = World::with(2, |spec| ClusterSpec {
        keystores: vec![keystore.clone()],
        users: vec![("pointsman".into(), "secret".into())],
        mechanisms: vec!["SCRAM-SHA-512"],
        ..spec
    });
    world.access = format!(
        "tls: {{ ca_file: {}/ca.pem }}, sasl: {{ mechanism: SCRAM-SHA-512, username: pointsman, password: secret }}",
        files.0.display()
    );
    let world = world.start();
    world.client.write(ORDERS, "a b");
    world.until_reported(SECONDARY, ORDERS, &json!({ "records": 2, "lag_records": 0 }));

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b");
}
