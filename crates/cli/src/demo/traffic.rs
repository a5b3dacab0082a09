//! `pointsman demo --traffic`: a noisy client is limited, a circuit breaker opens and closes, and usage shows who used what.
//!
//! It runs the commands that an operator would type. The verdict compares Pointsman's counts with those of the clients.

use super::{print_line, say};
use crate::{
    args::{self, Command},
    run::Running,
    status::{list, number},
};
use bytes::Bytes;
use pointsman_core::config::{Config, traffic::bytes_text};
use pointsman_sandbox::local::kafka::free_ports;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig},
};
use serde_json::{Value, json};
use std::{
    path::Path,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep},
};

/// Bytes of a record of the noisy client.
const RECORD: usize = 20_000;
/// Its limit, in bytes per second.
const LIMIT: u64 = 200_000;
const PHASE: Duration = Duration::from_secs(2);
const PACE: Duration = Duration::from_millis(10);
const DEADLINE: Duration = Duration::from_secs(100);

/// What the clients have counted themselves, in records.
#[derive(Default)]
struct Seen {
    orders: AtomicU64,
    logs: AtomicU64,
    consumed: AtomicU64,
    /// Errors, and orders that came twice or out of order.
    faults: AtomicU64,
    stopping: AtomicBool,
}

struct Show {
    admin: u16,
    seen: Arc<Seen>,
    producers: JoinSet<()>,
}

/// Runs the demo. The exit code is 0 only if the promises held.
pub(crate) fn run(as_json: bool) -> ExitCode {
    let runtime = tokio::runtime::Runtime::new().map_err(|e| e.to_string());
    match runtime.and_then(|runtime| runtime.block_on(play(as_json))) {
        Ok(kept) => ExitCode::from(u8::from(!kept)),
        Err(why) => {
            say(&format!("pointsman: the demo could not be played: {why}"));
            ExitCode::FAILURE
        }
    }
}

async fn play(as_json: bool) -> Result<bool, String> {
    let cluster = Cluster::start(ClusterSpec::new("primary", 3)).await.map_err(|e| e.to_string())?;
    ["orders", "logs"].iter().try_for_each(|topic| cluster.create_topic(topic, 1, 3, &[]))?;
    let (admin, port, servers) =
        (free_ports(1)?[0], free_ports(1)?[0], cluster.bootstrap().replace(',', ", "));
    let text = format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: none\nclusters:\n  primary: {{ bootstrap_servers: [{servers}] }}\n\
         virtual_clusters:\n  main: {{ listen: 127.0.0.1:{port}, chain: [primary], usage: true, advice: true }}\n"
    );
    say(&format!("Pointsman's configuration:\n\n{text}"));
    let config =
        Config::parse(&text, "the demo's configuration", Path::new("")).map_err(|e| e.to_string())?;
    let running = Running::start(config).await.map_err(|e| e.to_string())?;
    let client = |id: &str| ClientConfig::new([format!("127.0.0.1:{port}")]).client_id(id);
    let mut show = Show { admin, seen: Arc::default(), producers: JoinSet::new() };
    for (id, topic) in [("shop", "orders"), ("log-shipper", "logs")] {
        show.producers.spawn(produce(ProducerConfig::new(client(id), topic), show.seen.clone()));
    }
    let consumer = tokio::spawn(consume(
        ConsumerConfig::new(client("invoicer"), "billing", "orders"),
        show.seen.clone(),
    ));
    let report = show.story().await;
    consumer.abort();
    running.stop().await;
    let (report, verdict) = (report?, if as_json { say } else { print_line });
    if as_json {
        print_line(&report.to_string());
    }
    match report["broken_promise"].as_str() {
        Some(promise) => verdict(&format!("a promise was broken: {promise}")),
        None => verdict(&format!(
            "{} records acknowledged and counted; no client saw an error",
            report["counted"]
        )),
    }
    Ok(report["broken_promise"].is_null())
}

impl Show {
    async fn story(&mut self) -> Result<Value, String> {
        self.until("the clients to start", |seen| seen.consumed.load(Relaxed) > 0).await?;
        say("A shop writes orders, which an invoicer reads. A log shipper floods the same cluster.");
        let (unlimited, _) = self.watch().await?;
        self.show(&format!(
            "limit set --client-id log-shipper --produce {}kB/s --burst 100ms",
            LIMIT / 1_000
        ))
        .await?;
        let (limited, _) = self.watch().await?;
        self.show("breaker open orders --reason maintenance").await?;
        let (_, held) = self.watch().await?;
        self.show("breaker close orders").await?;
        let before = self.seen.orders.load(Relaxed);
        self.until("orders after the hold", |seen| seen.orders.load(Relaxed) > before).await?;
        self.watch().await?;
        self.seen.stopping.store(true, Relaxed);
        while self.producers.join_next().await.is_some() {}
        self.until("all orders to be read", |seen| seen.consumed.load(Relaxed) >= seen.orders.load(Relaxed))
            .await?;
        self.show("usage --by client_id,group,topic").await?;
        self.show("advise").await?;
        let usage: Value =
            serde_json::from_str(&self.command("usage --json").await?).map_err(|e| e.to_string())?;
        let counted: u64 = list(&usage["rows"]).iter().map(|row| number(&row["records_in"])).sum();
        let acknowledged = self.seen.orders.load(Relaxed) + self.seen.logs.load(Relaxed);
        let promises = [
            // The burst, the overdraft, the record in flight and a new connection are one record each.
            (limited <= LIMIT + 4 * RECORD as u64 / PHASE.as_secs(), "the log shipper keeps its limit"),
            (held <= 1, "only the order in flight passes an open breaker"),
            (counted == acknowledged, "usage equals the counts of the clients"),
            (self.seen.faults.load(Relaxed) == 0, "no client sees an error, a gap or a duplicate"),
        ];
        Ok(json!({
            "unlimited_bytes_per_s": unlimited,
            "limited_bytes_per_s": limited,
            "acknowledged_while_held": held,
            "acknowledged": acknowledged,
            "counted": counted,
            "broken_promise": promises.iter().find(|(kept, _)| !kept).map(|(_, promise)| promise),
        }))
    }

    /// One phase. Returns the bytes per second of logs, which go on in every phase, and the number of orders.
    async fn watch(&self) -> Result<(u64, u64), String> {
        let (begun, logs, orders) =
            (Instant::now(), self.seen.logs.load(Relaxed), self.seen.orders.load(Relaxed));
        sleep(PHASE).await;
        self.until("more logs", |seen| seen.logs.load(Relaxed) > logs).await?;
        let (logs, orders) = (self.seen.logs.load(Relaxed) - logs, self.seen.orders.load(Relaxed) - orders);
        let millis = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        let rate = logs * RECORD as u64 * 1_000 / millis;
        say(&format!("  => log-shipper: {}/s, shop: {} orders/s", bytes_text(rate), orders * 1_000 / millis));
        Ok((rate, orders))
    }

    async fn until(&self, what: &str, done: impl Fn(&Seen) -> bool) -> Result<(), String> {
        let deadline = Instant::now() + DEADLINE;
        while !done(&self.seen) {
            if Instant::now() > deadline {
                return Err(format!("waited {DEADLINE:?} for {what}"));
            }
            sleep(PACE).await;
        }
        Ok(())
    }

    async fn show(&self, words: &str) -> Result<(), String> {
        say(&format!("\n$ pointsman {words}\n{}", self.command(words).await?));
        Ok(())
    }

    async fn command(&self, words: &str) -> Result<String, String> {
        let line = format!("{words} --admin 127.0.0.1:{}", self.admin);
        match args::parse(line.split(' ').map(Into::into)).map_err(|e| e.to_string())? {
            Command::Traffic(args) => {
                spawn_blocking(move || crate::traffic::run(&args).map_err(|e| e.to_string()))
                    .await
                    .map_err(|e| e.to_string())?
            }
            _ => Err(format!("`{words}` is no command about traffic")),
        }
    }
}

/// Sends one record after the other, each with its number as the key.
async fn produce(config: ProducerConfig, seen: Arc<Seen>) {
    let (count, size) = if config.topic == "logs" { (&seen.logs, RECORD) } else { (&seen.orders, 200) };
    let (producer, value) = (Producer::start(config), Bytes::from(vec![b'.'; size]));
    while !seen.stopping.load(Relaxed) {
        let sent = producer.send(0, Some(count.load(Relaxed).to_string().into()), Some(value.clone())).await;
        sent.map_or(&seen.faults, |_| count).fetch_add(1, Relaxed);
        sleep(PACE).await;
    }
}

async fn consume(config: ConsumerConfig, seen: Arc<Seen>) {
    let mut consumer = Consumer::start(config);
    loop {
        let next = || Some(Bytes::from(seen.consumed.fetch_add(1, Relaxed).to_string()));
        let faults = match consumer.next().await {
            Event::Records { records, .. } => {
                records.iter().filter(|stored| stored.record.key != next()).count()
            }
            Event::Error(_) => 1,
            Event::Assigned(_) | Event::Note(_) => 0,
        };
        seen.faults.fetch_add(faults as u64, Relaxed);
    }
}
