//! The addresses of slots that the clients of each zone get, and the racks of slots.

use crate::{
    bodies::{good, metadata, produce},
    harness::{Rig, address, cluster, observation, primary_topics, secondary_topics},
    mesh::routes,
};
use pointsman_core::Now;
use pointsman_wire::value::Struct;

const ZONES: &str = "zones: { eu: { networks: [10.1.0.0/16], advertise: 'b{slot}.eu' }, us: [10.2.0.0/16] }";
const EU: [u8; 4] = [10, 1, 0, 1];

fn client_from(host: [u8; 4]) -> Rig {
    let mut rig = Rig::new();
    rig.configure(&format!("chain: [c1], {ZONES}"));
    rig.connect_from(host);
    rig
}

fn hosts(reply: &Struct, array: &str) -> Vec<String> {
    reply.structs(array).map(|node| node.str("Host").to_owned()).collect()
}

/// Broker 2, which has slot 1.
fn broker() -> Struct {
    Struct::new().with("NodeId", 2).with("Host", "real.internal").with("Port", 9002)
}

/// The reply to a request that a broker answers with this.
fn call(rig: &mut Rig, (key, version): (i16, i16), request: &Struct, answer: &Struct) -> Struct {
    rig.ask(key, version, request);
    let sent = rig.sent_one();
    rig.answer(&sent, answer);
    rig.reply()
}

fn described(rig: &mut Rig) -> Vec<String> {
    hosts(&call(rig, (60, 0), &Struct::new(), &Struct::new()), "Brokers")
}

#[test]
fn metadata_and_describe_cluster_have_the_hosts_of_the_clients_zone() {
    let elsewhere = ["proxy.example.com"; 3];
    for (host, expected) in
        [(EU, ["b0.eu", "b1.eu", "b2.eu"]), ([10, 2, 0, 1], elsewhere), ([10, 3, 0, 1], elsewhere)]
    {
        let mut rig = client_from(host);
        assert_eq!(described(&mut rig), expected);
        assert_eq!(hosts(&call(&mut rig, (3, 9), &metadata(), &Struct::new()), "Brokers"), expected);
    }
}

#[test]
fn a_coordinator_has_the_host_of_the_clients_zone() {
    let reply = call(&mut client_from(EU), (10, 3), &Struct::new().with("Key", "g"), &broker());
    assert_eq!((reply.str("Host"), reply.i32("Port")), ("b1.eu", 9093));
}

#[test]
fn a_new_leader_has_the_host_of_the_clients_zone() {
    let mut rig = client_from(EU);
    rig.ask(0, 10, &produce(&[("orders", &[0])], -1, None));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent).with("NodeEndpoints", vec![broker()]));
    assert_eq!(hosts(&rig.reply(), "NodeEndpoints"), ["b1.eu"]);
}

#[test]
fn a_mesh_lists_the_hosts_of_the_clients_zone() {
    let clusters = [cluster("c1", Some(primary_topics())), cluster("c2", Some(secondary_topics()))];
    let mut rig = Rig::mesh(&clusters, routes(&[]), 3);
    rig.configure(&format!("chain: [c1], routes: [{{ topics: lines, chain: [c2] }}], {ZONES}"));
    rig.connect_from(EU);
    rig.ask(3, 9, &metadata());
    assert_eq!(hosts(&rig.reply(), "Brokers"), ["b0.eu", "b1.eu", "b2.eu"]);
}

#[test]
fn a_reload_gives_an_open_connection_the_new_hosts() {
    let mut rig = client_from(EU);
    rig.configure("chain: [c1], zones: { eu: { networks: [10.1.0.0/16], advertise: new.eu } }");
    assert_eq!(described(&mut rig), ["new.eu"; 3]);
}

#[test]
fn slots_have_the_racks_of_their_brokers_also_in_the_answer_that_ends_a_request_at_a_switch() {
    let mut rig = client_from(EU);
    for (of, topics) in [(&rig.primary, primary_topics()), (&rig.secondary, secondary_topics())] {
        let mut seen = observation(&of.name, topics);
        let rack = |node| Some(format!("{}-{node}", of.name).into());
        seen.brokers = (1..=3).map(|node| (node, address(&of.name, node), rack(node))).collect();
        of.topology.merge(&seen, Now::ZERO);
    }
    rig.tick();
    let racks = |reply: &Struct, array: &str| -> Vec<String> {
        reply.structs(array).map(|node| node.str("Rack").to_owned()).collect()
    };
    let before = call(&mut rig, (60, 0), &Struct::new(), &Struct::new());
    rig.ask(0, 10, &produce(&[("orders", &[0])], -1, None));
    rig.sent_one();

    rig.switch();

    assert_eq!(racks(&before, "Brokers"), ["primary-1", "primary-2", "primary-3"]);
    assert_eq!(racks(&rig.reply(), "NodeEndpoints"), ["secondary-2"]);
}
