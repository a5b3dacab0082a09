//! A replicated chain on franz-go's `kfake`, a broker that shares no code with Apache Kafka.
//!
//! Its producer ids have 63 bits, so records are written without one, or under [`SMALL`].

use super::{client::*, unknown_groups::assert_position, world::*};
use crate::{
    check_live::check_live,
    support::{
        ground::LIMIT,
        raw::Raw,
        transactions::{Version, Writer},
    },
};
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, install},
    kfake::{Kfake, kfake_or_skip},
};
use std::collections::HashSet;

/// kfake takes the FNV hash of a transactional id as its producer id. That of this one has 36 bits.
const SMALL: &str = "small-68030mvx";

fn clusters(test: &str) -> Option<[Kfake; 2]> {
    let launcher = kfake_or_skip(test)?;
    Some(["primary", "secondary"].map(|id| Kfake::start(&launcher, id).expect("a cluster")))
}

fn world_on(clusters: &[Kfake; 2]) -> World {
    let mut world = World::on(&clusters.each_ref().map(Kfake::address));
    world.main = world.main.replace("hold: 1s", "hold: 1s, catch_up: 20s");
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
    world
}

/// Starts the lost primary again, and returns to it. Both clusters must then have these records.
fn fail_back(world: &World, primary: &mut Kfake, words: &str) {
    primary.restart().expect("it starts");
    world.client.until_read(ORDERS, words);
    world.until_ready(PRIMARY);
    world.switch(PRIMARY);
    assert_eq!(world.client.read(ORDERS), words);
    world.until_ready(SECONDARY);
    world.command("replication verify").expect("no difference");
}

fn consumed(consumer: &Driver) -> Vec<String> {
    let value = |event: &Event| if let Event::Rec { v, .. } = event { Some(v.clone()) } else { None };
    consumer.look(|events| events.iter().filter_map(value).collect())
}

/// An asynchronous failover may repeat records, so only the first delivery of each counts.
#[track_caller]
fn until_consumed(consumer: &Driver, words: &str) {
    let first_deliveries = || {
        let mut seen = HashSet::new();
        Vec::from_iter(consumed(consumer).into_iter().filter(|word| seen.insert(word.clone()))).join(" ")
    };
    until_eq(first_deliveries, &words);
}

#[test]
#[ignore = "needs kfake"]
fn a_new_group_reads_every_record_over_switches_a_failover_and_a_failback() {
    let test = "a_new_group_reads_every_record_over_switches_a_failover_and_a_failback";
    let Some(mut clusters) = clusters(test) else { return };
    let franz = install(ClientKind::Franz).expect("franz-go");
    let world = world_on(&clusters).start();
    world.write_copied(ORDERS, "a b");
    world.until_ready(SECONDARY);
    assert_position(&world.client, "new", -1);
    let spec = DriverSpec::new(Mode::Consume, "reader", &world.address().to_string(), ORDERS.0);
    let consumer = Driver::start(&franz, &DriverSpec { group: "new".into(), partitions: 1, ..spec })
        .expect("a consumer");
    until_consumed(&consumer, "a b");

    for (to, from, word, all) in [(SECONDARY, PRIMARY, "c", "a b c"), (PRIMARY, SECONDARY, "d", "a b c d")] {
        world.switch(to);
        world.client.write(ORDERS, word);
        until_consumed(&consumer, all);
        world.until_ready(from);
    }
    until_eq(|| world.client.committed("new", ORDERS), &4);
    assert_eq!(consumed(&consumer), ["a", "b", "c", "d"]);
    world.client.commit("away", ORDERS, 3);
    until_eq(|| world.direct[SECONDARY].committed("away", ORDERS), &3);
    clusters[PRIMARY].kill();
    world.until_active(SECONDARY);
    assert_position(&world.client, "away", 3);
    world.client.write(ORDERS, "e");
    until_consumed(&consumer, "a b c d e");
    fail_back(&world, &mut clusters[PRIMARY], "a b c d e");
    world.client.write(ORDERS, "f");

    until_consumed(&consumer, "a b c d e f");
    let events = consumer.finish(LIMIT);
    assert!(!events.iter().any(|event| matches!(event, Event::Err { fatal: true, .. })), "{events:?}");
}

#[test]
#[ignore = "needs kfake"]
fn a_synchronous_failover_keeps_records_commits_and_an_open_transaction() {
    let test = "a_synchronous_failover_keeps_records_commits_and_an_open_transaction";
    let Some(mut clusters) = clusters(test) else { return };
    let world = world_on(&clusters).synchronous("timeout: 20s").start();
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);
    let mut writer = Writer::new(Raw::new(world.address(), None), SMALL, Version::One);
    writer.transact("aborted", false);
    writer.transact("done", true);
    world.client.commit("plain", ORDERS, 1);
    assert_eq!([writer.send(ORDERS.0, "open"), writer.send_offset(1)], [0, 0]);
    world.client.write(ORDERS, "b");

    clusters[PRIMARY].kill();

    world.until_active(SECONDARY);
    assert_eq!(writer.end(true), 0);
    let all = "a done=done open=open b";
    world.client.until_read(ORDERS, all);
    assert_eq!(["plain", "g"].map(|group| world.client.committed(group, ORDERS)), [1, 1]);
    fail_back(&world, &mut clusters[PRIMARY], all);
}

#[test]
#[ignore = "needs kfake"]
fn check_live_names_its_producer_ids() {
    let Some(clusters) = clusters("check_live_names_its_producer_ids") else { return };
    let [a, b] = clusters.each_ref().map(Kfake::address);

    let (code, printed) = check_live(&format!(
        "clusters:\n  a: {{ bootstrap_servers: ['{a}'] }}\n  b: {{ bootstrap_servers: ['{b}'] }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a, b], replication: asynchronous }} }}\n"
    ));

    assert_eq!(
        (code, printed.matches("it assigns producer ids of 2^36 or more").count()),
        (Some(1), 2),
        "{printed}"
    );
}

#[test]
#[ignore = "needs kfake"]
fn a_rehearsal_names_its_producer_ids() {
    let Some(clusters) = clusters("a_rehearsal_names_its_producer_ids") else { return };
    let world = world_on(&clusters).start();

    let output = world.program("rehearse").output().expect("the binary");

    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && printed.contains("only ids below 2^36"), "{printed}");
}
