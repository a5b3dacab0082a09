//! A switch reaches every connection, also those on which nothing happens.

use crate::harness::{DEADLINE, World};
use pointsman_wire::value::{self, Struct};
use tokio::time::timeout;

#[tokio::test]
async fn an_idle_connection_passes_the_fence() {
    let world = World::new().await;
    let mut idle = world.client().await;
    assert!(idle.is_served().await, "the connection has adopted the first snapshot");

    world.switch();

    let passed = timeout(DEADLINE, world.generations.passed("main", 2)).await;
    assert!(passed.is_ok(), "a connection still uses the old snapshot");
    assert!(idle.is_served().await, "and it stays open");
}

#[tokio::test]
async fn a_client_that_does_not_read_holds_up_no_switch_and_gets_no_older_answer_after_it() {
    // given a client with answers that it does not read: its socket is full, and more wait in the process
    let world = World::new().await;
    let mut stuck = world.client().await;
    let asking = stuck.ask_without_reading();
    world.is_stuck(asking).await;

    world.switch();

    // then the fence passes although it never reads, and what had not left the process never does
    let passed = timeout(DEADLINE, world.generations.passed("main", 2)).await;
    assert!(passed.is_ok(), "a connection still uses the old snapshot");
    stuck.drain().await;
}

#[tokio::test]
async fn after_a_restart_during_a_switch_clients_wait_for_the_cluster() {
    // given listeners whose tasks have not run yet, because this runtime has one thread
    let world = World::new().await;
    world.deactivate();
    let mut early = world.client().await;
    early.write(&value::encode_request(18, 3, 7, Some("client"), &Struct::new()).expect("encodes")).await;
    assert!(early.is_quiet().await, "it is served without a cluster");

    world.switch();

    assert_eq!(early.reply(18, 3).await.0, 7);
}
