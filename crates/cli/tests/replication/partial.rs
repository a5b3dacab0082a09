//! A cluster that has quorum, and partitions on which clients cannot work. The simulator has these outages under load.

use super::{client::*, world::*};
use pointsman_sandbox::ClusterSpec;
use serde_json::Value;

const LONE: Partition<'_> = ("lone", 0);
const MIN_IN_SYNC: &str = "min.insync.replicas";

fn three_brokers(keys: &str) -> World {
    let mut world = World::with(2, |spec| ClusterSpec { brokers: 3, ..spec });
    world.main = world.main.replace("hold: 1s", &format!("hold: 1s, catch_up: 20s, {keys}"));
    world
}

fn unavailable(world: &World) -> Value {
    world.status()["clusters"][PRIMARY]["unavailable"].take()
}

/// Starts an instance, and kills a broker that the topic [`LONE`] needs.
fn impair(world: World, replicas: usize) -> World {
    world.clusters[PRIMARY]
        .create_topic(LONE.0, 1, replicas, &[(MIN_IN_SYNC, &replicas.to_string())])
        .expect("a topic");
    let world = world.start();
    [ORDERS, LONE].into_iter().for_each(|partition| _ = world.client.write(partition, "a"));
    world.until_ready(SECONDARY);
    until_eq(|| world.clusters[SECONDARY].offsets(LONE.0, 0), &Some(0..1));
    world.clusters[PRIMARY].kill(world.clusters[PRIMARY].leader(LONE.0, 0).expect("a leader"));
    world
}

#[test]
fn a_partition_below_its_minimum_moves_the_chain() {
    let world = impair(three_brokers("unavailable_after: 1s"), 3);

    world.client.write(LONE, "b");

    let switch = world.status()["virtual_clusters"][0]["switches"][0].take();
    assert!(switch["reason"].to_string().contains("clients could not work on primary"), "{switch}");
    assert_eq!(world.client.write(ORDERS, "b"), 1);
    assert_eq!([ORDERS, LONE].map(|partition| world.client.read(partition)), ["a b"; 2]);
}

#[test]
fn without_the_key_a_leaderless_partition_is_shown_and_a_command_needs_no_force() {
    let world = impair(three_brokers("").synchronous("timeout: 20s"), 1);
    until_eq(|| unavailable(&world).to_string().contains("leaderless"), &true);
    world.until_active(PRIMARY);

    until(|| world.command("switch --to secondary"));

    world.client.write(LONE, "b");
    assert_eq!(world.client.numbered(LONE), "0:a 1:b");
}
