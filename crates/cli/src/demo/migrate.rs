//! `pointsman demo --migrate`: a topic moves to another cluster and back, under two producers and a slow consumer.
//!
//! It runs the commands that an operator would type. The verdict comes from the clients and from the logs of both clusters.

use super::{ground::Ground, print_line, say};
use crate::{
    args::{self, Command},
    http::Server,
    run::Running,
};
use bytes::Bytes;
use pointsman_core::config::Config;
use pointsman_sandbox::client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, batch::Record,
};
use pointsman_sandbox::local::{kafka::free_ports, process::run_dir};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{
    sync::watch,
    task::{JoinSet, spawn_blocking},
    time::{sleep, timeout},
};

pub(super) const TOPIC: &str = "orders";
const CLUSTERS: [&str; 2] = ["old", "new"];
/// Records of each producer between two steps.
const RECORDS: u64 = 100;
const PACE: Duration = Duration::from_millis(5);
/// The consumer's time for a batch while producers run.
const SLOW: Duration = Duration::from_millis(50);
const LIMIT: Duration = Duration::from_secs(120);

/// Each partition has a producer, whose values are the numbers from 0 on.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Tally {
    pub(super) acknowledged: [u64; 2],
    pub(super) consumed: [u64; 2],
    /// Records that were not the next one of their partition.
    misplaced: u64,
    pub(super) errors: u64,
    pub(super) stopping: bool,
}

/// Returns whether the promises held.
pub(super) async fn run(real: bool, as_json: bool) -> Result<bool, String> {
    say("starting two clusters: old, new ...");
    let ground = Ground::start_plain(real, &CLUSTERS, 1).await?;
    let direct = |cluster| Admin::new(ClientConfig::new(ground.bootstrap(cluster)));
    direct(0).create_topic(TOPIC, 2, 1, &[]).await.map_err(|e| e.to_string())?;
    let (admin, port) = (free_ports(1)?[0], free_ports(1)?[0]);
    let [old, new] = [0, 1].map(|cluster| ground.bootstrap(cluster).join(", "));
    let text = format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters:\n  \
         old: {{ bootstrap_servers: [{old}], health: {{ timeout: 10s }} }}\n  new: {{ bootstrap_servers: [{new}], health: {{ timeout: 10s }} }}\n\
         virtual_clusters:\n  main:\n    listen: 127.0.0.1:{port}\n    chain: [old]\n    routes: [{{ topics: \"new-*\", chain: [new] }}]\n"
    );
    let running = start_pointsman(&text).await?;
    let played = play(ClientConfig::new([format!("127.0.0.1:{port}")]), admin).await;
    running.stop().await;
    let (Tally { acknowledged, consumed, misplaced, errors, .. }, moves) = played?;
    let mut written = [0; 2];
    for (cluster, records) in written.iter_mut().enumerate() {
        *records = direct(cluster)
            .end_offsets(TOPIC)
            .await
            .map_err(|e| e.to_string())?
            .values()
            .sum::<i64>()
            .unsigned_abs();
    }
    let ([acked, read], [old, new]) = ([acknowledged, consumed].map(|of| of[0] + of[1]), written);
    let line = format!(
        "{acked} records acknowledged: {old} on old, {new} on new. {read} consumed, {misplaced} of them repeated or out of order. \
         {errors} application errors"
    );
    if as_json {
        say(&line);
        let clusters = json!({ "old": old, "new": new });
        let summary = json!({ "acked": acked, "consumed": read, "misplaced": misplaced, "app_errors": errors, "clusters": clusters, "moves": moves });
        print_line(&summary.to_string());
    } else {
        print_line(&line);
    }
    Ok(acked == read && acked == old + new && new > 0 && misplaced + errors == 0)
}

async fn play(client: ClientConfig, admin: u16) -> Result<(Tally, Vec<Value>), String> {
    let slow =
        ConsumerConfig { partition_max_bytes: 200, ..ConsumerConfig::new(client.clone(), "billing", TOPIC) };
    let (tally, [producers, _consumer]) = start_clients(&client, slow);
    let mut moves = Vec::new();
    for words in ["migrate orders --to new --create", "migrate back orders"] {
        let now = flow(&tally).await?;
        let behind = now.acknowledged.iter().sum::<u64>().saturating_sub(now.consumed.iter().sum());
        say(&format!("the consumer is {behind} records behind\n$ pointsman {words}"));
        let job = spawn_blocking(move || command(words, admin)).await.map_err(|e| e.to_string())??;
        say(&format!(
            "{TOPIC} {}; producers waited for {} ms",
            crate::status::text(&job["topics"][TOPIC]),
            job["held_ms"]
        ));
        moves.push(json!({ "command": words, "held_ms": job["held_ms"], "consumer_behind": behind }));
    }
    flow(&tally).await?;
    tally.send_modify(|tally| tally.stopping = true);
    producers.join_all().await;
    Ok((until(&tally, |now| now.consumed == now.acknowledged || now.misplaced > 0).await?, moves))
}

/// Returns the tally, the two producers and the consumer.
pub(super) fn start_clients(
    client: &ClientConfig,
    consumer: ConsumerConfig,
) -> (watch::Sender<Tally>, [JoinSet<()>; 2]) {
    let tally = watch::Sender::new(Tally::default());
    let producer = || Producer::start(ProducerConfig::new(client.clone(), TOPIC));
    let producers = (0..2).map(|partition| produce(producer(), partition, tally.clone())).collect();
    let consumer = JoinSet::from_iter([consume(Consumer::start(consumer), tally.clone())]);
    (tally, [producers, consumer])
}

pub(super) async fn start_pointsman(text: &str) -> Result<Running, String> {
    say(&format!("Pointsman's configuration:\n\n{text}"));
    let config = Config::parse(text, "the demo's configuration", run_dir()).map_err(|e| e.to_string())?;
    Running::start(config).await.map_err(|e| e.to_string())
}

fn command(words: &str, admin: u16) -> Result<Value, String> {
    let line = format!("{words} --admin 127.0.0.1:{admin}");
    let Ok(Command::Migrate(args)) = args::parse(line.split(' ').map(std::ffi::OsString::from)) else {
        return Err(format!("`{words}` is no command"));
    };
    let job = Server::new(&args.job.admin).and_then(|server| {
        crate::migrate::complete(&server, &server.virtual_cluster(None)?, &args.order(), |_| {})
    });
    let job = job.map_err(|error| error.to_string())?;
    if job["state"] == "done" { Ok(job) } else { Err(format!("{words}: {}", job["reason"])) }
}

/// Waits until both producers and the consumer have made progress.
pub(super) async fn flow(tally: &watch::Sender<Tally>) -> Result<Tally, String> {
    let before = *tally.borrow();
    until(tally, |now| {
        now.consumed != before.consumed
            && (0..2).all(|at| now.acknowledged[at] >= before.acknowledged[at] + RECORDS)
    })
    .await
}

pub(super) async fn until(
    tally: &watch::Sender<Tally>,
    holds: impl Fn(&Tally) -> bool,
) -> Result<Tally, String> {
    let in_time = timeout(LIMIT, tally.subscribe().wait_for(holds)).await.is_ok();
    let now = *tally.borrow();
    if in_time { Ok(now) } else { Err(format!("the clients stood still for {LIMIT:?}: {now:?}")) }
}

async fn produce(producer: Producer, partition: u8, tally: watch::Sender<Tally>) {
    let at = usize::from(partition);
    while !tally.borrow().stopping {
        let value = Bytes::from(tally.borrow().acknowledged[at].to_string());
        let delivered =
            async { producer.queue(partition.into(), Record::now(None, Some(value))).await?.await };
        match delivered.await {
            Ok(_) => tally.send_modify(|tally| tally.acknowledged[at] += 1),
            Err(_) => tally.send_modify(|tally| tally.errors += 1),
        }
        sleep(PACE).await;
    }
}

async fn consume(mut consumer: Consumer, tally: watch::Sender<Tally>) {
    loop {
        match consumer.next().await {
            Event::Records { partition, records } => tally.send_modify(|tally| {
                let next = &mut tally.consumed[usize::from(partition > 0)];
                for stored in records {
                    tally.misplaced += u64::from(stored.record.value != Some(Bytes::from(next.to_string())));
                    *next += 1;
                }
            }),
            Event::Error(_) => tally.send_modify(|tally| tally.errors += 1),
            Event::Assigned(_) | Event::Note(_) => {}
        }
        if !tally.borrow().stopping {
            sleep(SLOW).await;
        }
    }
}
