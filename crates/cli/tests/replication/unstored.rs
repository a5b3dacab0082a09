//! A single instance that cannot store its state keeps serving, and switches no replicated chain.

use super::{client::*, world::*};
use std::{fs, path::PathBuf};

/// The state is written through this path, so a directory there fails every write.
fn obstacle(world: &World) -> PathBuf {
    world.instances[0].config.with_file_name("state.json.new")
}

fn unwritable() -> World {
    obstructed(World::copied(2, "a"))
}

fn obstructed(world: World) -> World {
    until(|| fs::create_dir(obstacle(&world)).map_err(|error| error.to_string()));
    world
}

fn waiting_failover() -> World {
    let world = unwritable();
    world.kill(PRIMARY);
    let main = until(|| {
        let main = world.status()["virtual_clusters"][0].take();
        let has_outcome = main["active"] == "secondary" || main["one_log"]["switch_fault"].is_string();
        if has_outcome && main["switches"][0]["to"] == "secondary" { Ok(main) } else { Err(main.to_string()) }
    });
    assert!(main["active"].is_null(), "{}", main["active"]);
    world
}

#[test]
fn a_switch_by_command_fails_with_the_reason_and_traffic_goes_on() {
    let world = unwritable();

    for (flag, word) in [("", "b"), ("", "c"), (" --force", "d")] {
        let error = world.command(&format!("switch --to secondary{flag}")).expect_err("no switch");
        assert!(error.contains("the state cannot be stored"), "{error}");
        world.client.write(ORDERS, word);
    }

    assert_eq!(world.direct[PRIMARY].read(ORDERS), "a b c d");
    world.direct[SECONDARY].until_read(ORDERS, "a b c d");
    for command in ["status", "readiness"] {
        let (Ok(text) | Err(text)) = world.command(command);
        assert!(text.contains("the state cannot be stored"), "{text}");
    }
    fs::remove_dir(obstacle(&world)).expect("the directory");
    until(|| world.command("switch --to secondary"));
    world.client.write(ORDERS, "e");
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c 3:d 4:e");
}

#[test]
fn a_failover_waits_until_it_is_stored() {
    let mut world = waiting_failover();
    let failures = || world.status()["state_write_failures"].as_u64().unwrap_or(0);
    let before = failures();
    until_eq(|| failures() >= before + 2, &true);
    assert!(world.status()["virtual_clusters"][0]["active"].is_null());

    fs::remove_dir(obstacle(&world)).expect("the directory");

    let next = world.client.write(ORDERS, "b");
    world.restart(|_| {});
    assert_eq!(world.client.numbered(ORDERS), format!("0:a {next}:b"));
}

#[test]
fn a_waiting_failover_is_cancelled_when_the_old_cluster_is_back() {
    let world = waiting_failover();

    world.revive(PRIMARY);

    world.until_active(PRIMARY);
    assert_eq!(world.client.write(ORDERS, "b"), 1);
    world.direct[SECONDARY].until_read(ORDERS, "a b");
}

#[test]
fn a_cancelled_failover_keeps_the_pin() {
    let world = World::copied(2, "a");
    world.switch(SECONDARY);
    world.client.write(ORDERS, "b");
    world.direct[PRIMARY].until_read(ORDERS, "a b");
    let world = obstructed(world);
    world.kill(SECONDARY);
    until_eq(|| world.status()["virtual_clusters"][0]["switches"][0]["to"].take(), &"primary");

    world.revive(SECONDARY);

    world.until_active(SECONDARY);
    assert_eq!(world.status()["virtual_clusters"][0]["pinned"], true);
}

#[test]
fn an_adaptation_that_cannot_be_stored_holds_back_no_harmless_setting() {
    let world = unwritable();
    world.direct[PRIMARY].set_default("log.retention.ms", "-1");

    world.direct[PRIMARY].set(ORDERS.0, "retention.bytes", "5000000");
    world.direct[PRIMARY].set(ORDERS.0, "max.message.bytes", "9000000");

    until_eq(|| world.direct[SECONDARY].overrides(ORDERS.0), &"max.message.bytes=9000000");
}
