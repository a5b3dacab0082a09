//! A fleet with peers changes its routes while it replicates.

use super::{client::*, world::*};
use crate::support::BINARY;
use pointsman_testkit::{
    etcd::etcd_or_skip,
    fleet::{host, state},
};
use serde_json::{Value, json};
use std::{fs, process::Command};

const NEW: Partition<'_> = ("new", 0);
const ONE: &str = "routes: [{ topics: orders, chain: [primary, secondary] }]";
const TWO: &str = "routes: [{ topics: orders, chain: [primary, secondary] }, { topics: new, chain: [tertiary, quaternary] }]";

fn reload(world: &World, from: &str, to: &str) {
    for instance in &world.instances {
        let text = fs::read_to_string(&instance.config).expect("read");
        fs::write(&instance.config, text.replace(from, to)).expect("written");
        let output = Command::new(BINARY).args(["reload", "--admin", &instance.admin.to_string()]).output();
        assert!(output.as_ref().is_ok_and(|of| of.status.success()), "{output:?}");
    }
    for instance in &world.instances {
        instance.until(|s| s["fleet"]["routing"] == json!([])).expect("it is in force");
    }
}

fn a_chain_comes_fails_over_goes_and_returns(replication: &str) {
    let Some(etcd) = etcd_or_skip("routes change under replication") else { return };
    let mut world = World::new(4);
    world.main = format!("{ONE}, replication: {replication}, failover: {{ failback: manual, hold: 1s }}");
    for host in [0, 1].map(host) {
        let keys = format!("on_state_loss: fence, peer_listen: '{host}:0'");
        world.add_instance(&state(std::slice::from_ref(&etcd), host, &keys));
    }
    let write_copied = |to, word, (chain, standby): (&str, usize), all| {
        let path = format!("/virtual_clusters/0{chain}/one_log/synchronous/protected");
        if replication == "asynchronous" {
            world.client.write(to, word);
            return world.direct[standby].until_read(to, all);
        }
        world.instances[1].until(|s| s.pointer(&path) == Some(&Value::Bool(true))).expect("it is protected");
        world.client.write(to, word);
        assert_eq!(world.direct[standby].read(to), all);
    };
    write_copied(ORDERS, "a", ("", SECONDARY), "a");

    reload(&world, ONE, TWO);

    write_copied(ORDERS, "b", ("", SECONDARY), "a b");
    world.until_route_is_on(TERTIARY);
    world.client.create(NEW.0, 1, &[]);
    write_copied(NEW, "x", ("/further_chains/0", QUATERNARY), "x");
    world.kill(TERTIARY);
    world.until_route_is_on(QUATERNARY);
    world.client.write(NEW, "y");
    let before = world.client.numbered(NEW);

    reload(&world, TWO, ONE);
    world.revive(TERTIARY);
    reload(&world, ONE, TWO);

    world.client.until_read(NEW, "x y");
    assert_eq!(world.client.numbered(NEW), before);
    world.direct[TERTIARY].until_read(NEW, "x y");
    write_copied(ORDERS, "c", ("", SECONDARY), "a b c");
}

#[test]
#[ignore = "needs etcd"]
fn an_asynchronous_chain_keeps_its_records_and_offsets_when_its_route_returns() {
    a_chain_comes_fails_over_goes_and_returns("asynchronous");
}

#[test]
#[ignore = "needs etcd"]
fn a_synchronous_chain_keeps_its_records_and_offsets_when_its_route_returns() {
    a_chain_comes_fails_over_goes_and_returns("synchronous, copy: { synchronous: { timeout: 20s } }");
}
