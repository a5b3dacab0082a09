//! Raw clients that pipeline requests of all sizes and versions over three brokers: every answer arrives, in the order of the requests,
//! byte for byte what a broker says that is asked directly.
//!
//! `PIPELINES_SEED=n` plays one seed, `PIPELINES_SEEDS=n` more of them than usual.

#[path = "../common/bad_response.rs"]
mod bad_response;
mod brokers;
mod clients;
mod model;
mod random;
mod world;

use random::Random;
use std::time::Duration;
use tokio::{task::JoinSet, time::timeout};
use world::{Entrance, World};

/// Half of them for each [`Entrance`].
const SEEDS: u64 = 40;
const MANY_SEEDS: u64 = 1_000;
const CLIENTS: u64 = 32;
/// Every wait ends by then.
const DEADLINE: Duration = Duration::from_secs(120);

fn from_env(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

/// Plays every second seed.
async fn play(entrance: Entrance, seeds: u64) {
    let first = u64::from(entrance == Entrance::Slots);
    let one = from_env("PIPELINES_SEED");
    let seeds = from_env("PIPELINES_SEEDS").unwrap_or(seeds);
    let world = World::new(entrance).await;
    for seed in
        (first..seeds).step_by(2).filter(|_| one.is_none()).chain(one.filter(|seed| seed % 2 == first))
    {
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let random = Random::new(seed << 8 | number);
            clients.spawn(timeout(DEADLINE, clients::client(world.access.clone(), random)));
        }
        while let Some(ended) = clients.join_next().await {
            let fault = match ended.expect("a client does not panic") {
                Ok(Ok(())) => continue,
                Ok(Err(fault)) => fault,
                Err(_) => "an answer did not come".into(),
            };
            panic!("PIPELINES_SEED={seed} replays this: {fault}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_answer_arrives_in_order_and_as_it_was_given_on_one_port() {
    play(Entrance::OnePort, SEEDS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_answer_arrives_in_order_and_as_it_was_given_on_ports_of_slots_after_a_switch() {
    play(Entrance::Slots, SEEDS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_answer_arrives_in_order_and_as_it_was_given_through_a_mesh() {
    play(Entrance::Mesh, SEEDS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs minutes"]
async fn every_answer_arrives_in_order_and_as_it_was_given_with_many_seeds() {
    for entrance in [Entrance::OnePort, Entrance::Slots, Entrance::Mesh] {
        play(entrance, MANY_SEEDS).await;
    }
}
