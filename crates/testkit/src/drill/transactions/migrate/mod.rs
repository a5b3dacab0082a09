//! The migration drill with transactions: one topic moves there and back under transactional and idempotent producers.
//!
//! Judged by what both clusters hold as committed. Every group reads with `read_committed`, and must get exactly that, once and in order.

mod judge;
mod lag;
mod slow;
mod times;

use std::collections::{BTreeMap, HashSet};
use std::io::Write;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::run::{TRANSACTION_TIMEOUT_MS, commits, committed, millis};
use super::{CLIENTS, Summary, report};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, Reset};
use crate::drill::Figure;
use crate::drill::bench::{Bench, now_ns};
use crate::drill::pingpong::migrate::{self as proxy, MIGRATED, USAGE};
use crate::drill::pingpong::{Options, SwitchRecord, idempotent};
use crate::pointsman::Pointsman;
use crate::rng::Rng;
use judge::{Judge, Seen};
use slow::Slow;

/// The option of `drill migrate` that chooses this drill.
pub const FLAG: &str = "--transactions";

const PARTITIONS: u32 = 12;
const LIMIT: Duration = Duration::from_secs(180);
/// Transactions of each producer before the first migration. The slow group must not get through them.
const FIRST_TRANSACTIONS: usize = 100;
/// Records of an idempotent producer for each transaction that `--rate` asks for. A transactional producer waits for each commit, and on a
/// small machine reaches half of that rate. So the idempotent ones write most of [`RATE_GOAL`].
const IDEMPOTENT_RECORDS: u32 = 20;
/// Records per second of all producers, with the default clients and rate.
const RATE_GOAL: u64 = 2_000;
/// Transactions per second that each transactional producer attempts by default.
const RATE: u32 = 21;
/// A broker holds the first batch of a transaction until the previous one is complete, by default for 100 ms, which a busy machine exceeds.
/// It then answers with error 51, and franz-go waits for up to 5 s, also without a migration. The time that a batch is held still counts.
const PATIENT_BROKERS: (&str, &str) = ("add.partitions.to.txn.retry.backoff.max.ms", "2000");
/// A crash comes at most so many milliseconds after the beginning of a migration.
const CRASH_WITHIN: usize = 300;

/// The clients of one library.
struct Client {
    name: &'static str,
    transactional: Driver,
    idempotent: Driver,
    consumer: Driver,
}

/// What the drill found.
#[derive(Serialize)]
struct Found {
    #[serde(flatten)]
    summary: Summary,
    /// Of all producers, during the migrations.
    records_per_s: u64,
    /// The longest silence of each producer at a migration.
    silences: Vec<(String, Figure)>,
    /// Partitions in which the slow group was still in the first span after the last migration.
    slow_partitions: usize,
    /// Broken promises beyond those of the summary.
    broken: Vec<String>,
}

/// Reads the arguments after `drill migrate`.
pub fn options(args: &[String]) -> Result<Options, String> {
    let args: Vec<String> = args.iter().filter(|arg| *arg != FLAG).cloned().collect();
    let defaults = Options { rate: RATE, clients: CLIENTS.to_vec(), ..Options::default() };
    let options = proxy::options_over(defaults, &args)?;
    match options.clients.iter().find(|kind| !CLIENTS.contains(kind)) {
        Some(kind) => Err(format!("{} has no transactions here\n{USAGE}", kind.name())),
        None if options.reset != Reset::default() => Err(format!("{FLAG} excludes --reset\n{USAGE}")),
        None => Ok(options),
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let bench = Bench::start_with(
        &options.base(),
        "migrate-transactions-",
        [options.brokers; 2],
        &[PATIENT_BROKERS],
    )?;
    for cluster in [&bench.primary, &bench.secondary] {
        cluster.create_topic(MIGRATED, PARTITIONS as usize, cluster.size().min(3), &[])?;
        cluster.wait_in_sync(MIGRATED, LIMIT)?;
    }
    let found = play(&bench, options)?;
    bench.write_line(&found)?;
    let text = if options.json {
        serde_json::to_string_pretty(&found).map_err(|e| format!("summary: {e}"))?
    } else {
        table(&found)
    };
    writeln!(std::io::stdout(), "{text}").map_err(|e| format!("standard output: {e}"))?;
    let broken: Vec<String> = found.summary.verdict().err().into_iter().chain(found.broken).collect();
    if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
}

fn table(found: &Found) -> String {
    let row = |(name, silent): &(String, Figure)| format!("| {name} | {silent} |\n");
    format!(
        "{}\n| producer | silent at a migration, p50 / worst, s |\n| --- | --- |\n{}\n{} records per second\n\
         the slow group stayed in the first span of {} of {PARTITIONS} partitions",
        report::table(&found.summary),
        found.silences.iter().map(row).collect::<String>(),
        found.records_per_s,
        found.slow_partitions,
    )
}

/// Starts the clients, and waits until all of them work.
fn start_all(bench: &Bench, options: &Options) -> Result<Vec<Client>, String> {
    let clients = bench.programs.keys().map(|kind| start(bench, *kind, options));
    let clients = clients.collect::<Result<Vec<Client>, String>>()?;
    for client in &clients {
        client.transactional.wait(LIMIT, |events| commits(events, 0) >= FIRST_TRANSACTIONS)?;
        client.idempotent.wait(LIMIT, |events| events.iter().any(|e| matches!(e, Event::Ack { .. })))?;
        client.consumer.wait(LIMIT, |events| distinct_records(events) > 0)?;
    }
    Ok(clients)
}

fn play(bench: &Bench, options: &Options) -> Result<Found, String> {
    let mut pointsman = proxy::start(bench)?;
    let (clients, slow) = (start_all(bench, options)?, Slow::start(bench)?);
    let (mut rng, mut switches, mut begun, mut broken) =
        (Rng::new(options.seed), Vec::new(), Vec::new(), Vec::new());
    for number in 0..options.switches {
        let pause = rng.ms(options.pause.0, options.pause.1);
        sleep(pause);
        begun.push(now_ns());
        let crash = options.crash.map(|_| rng.ms(0, CRASH_WITHIN));
        switches.push(migrate(bench, &mut pointsman, number, (pause, crash)));
        let groups = clients.iter().map(|client| client.name).chain([slow::NAME]);
        broken.extend(groups.filter_map(|name| check_lag(bench, name).err()));
    }
    let ended_at = now_ns();
    // A producer that does not come back, and a consumer that does not catch up, are results, which the verdict names.
    for client in &clients {
        let _ = client.transactional.wait(options.observe, |events| commits(events, ended_at) > 0);
    }
    let (mut seen, consumers): (Vec<Seen>, Vec<Driver>) = clients.into_iter().map(stop_producers).unzip();
    let (committed, hanging) = committed(bench, MIGRATED)?;
    let count = committed.iter().flatten().map(|(value, _)| value).collect::<HashSet<_>>().len();
    for (of, consumer) in seen.iter_mut().zip(consumers) {
        let _ = consumer
            .wait(options.observe, |events| events.len() >= count && distinct_records(events) >= count);
        of.consumer = consumer.finish(LIMIT);
    }
    let (slow_events, slow_partitions) = slow.finish(bench, count, options.observe * 2, &mut broken)?;
    broken.extend(
        (slow_partitions == 0).then(|| "the slow group left the first span: raise --rate".to_owned()),
    );
    broken.extend(times::check(bench, MIGRATED, &mut rng).err());
    let judge = Judge {
        seen: &seen,
        committed: &committed,
        partitions: PARTITIONS,
        is_exact: options.crash.is_none(),
    };
    broken.extend(judge.broken());
    broken.extend(judge.broken_for_group(slow::NAME, &slow_events));
    let (silences, records_per_s) = (judge.silences(&begun), judge.rate(begun[0], ended_at));
    if options.goals {
        broken.extend(judge.long_silences(&silences));
        let is_full_load = options.rate >= RATE && seen.len() == CLIENTS.len() && options.crash.is_none();
        if is_full_load && records_per_s < RATE_GOAL {
            broken.push(format!("{records_per_s} records per second, the goal is {RATE_GOAL}"));
        }
    }
    let consumed = seen.iter().map(|of| (of.name.to_owned(), distinct_records(&of.consumer))).collect();
    let producers = judge.producers(ended_at);
    let summary = Summary { seed: options.seed, switches, producers, consumed, hanging };
    Ok(Found { summary, records_per_s, silences, slow_partitions, broken })
}

fn start(bench: &Bench, kind: ClientKind, options: &Options) -> Result<Client, String> {
    let setting = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
    let driver = |mode: Mode, name: &str, rate: u32, settings: BTreeMap<String, String>| {
        let spec = DriverSpec::new(mode, name, &bench.place.bootstrap(), MIGRATED);
        let spec = DriverSpec { partitions: PARTITIONS, rate, settings, flush_ms: 15_000, ..spec };
        Driver::start(&bench.programs[&kind], &spec)
    };
    let mut reading = setting("isolation.level", "read_committed");
    if options.kip_848 && matches!(kind, ClientKind::Java | ClientKind::Librdkafka) {
        reading.extend(setting("group.protocol", "consumer"));
    }
    let (name, rate) = (kind.name(), options.rate);
    Ok(Client {
        name,
        transactional: driver(
            Mode::Transact,
            name,
            rate,
            setting("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS),
        )?,
        idempotent: driver(Mode::Produce, name, rate.saturating_mul(IDEMPOTENT_RECORDS), idempotent(kind))?,
        consumer: driver(Mode::Consume, name, rate, reading)?,
    })
}

/// `crash`: when Pointsman is killed.
fn migrate(
    bench: &Bench,
    pointsman: &mut Pointsman,
    number: usize,
    (pause, crash): (Duration, Option<Duration>),
) -> SwitchRecord {
    let to = if number.is_multiple_of(2) { bench.secondary.name() } else { bench.primary.name() };
    let begun = Instant::now();
    let failure = match crash {
        Some(delay) => proxy::with_crash(pointsman, &bench.place, to, delay).err(),
        None => proxy::command(&bench.place, to).err(),
    };
    let took_ms = millis(begun.elapsed());
    eprintln!("migration {number} to {to}: {took_ms} ms {}", failure.as_deref().unwrap_or(""));
    SwitchRecord { to: to.to_owned(), pause_ms: millis(pause), took_ms, failure }
}

/// Fails if a client's group has a negative lag, as tools compute it: the committed offsets first, then the ends.
fn check_lag(bench: &Bench, client: &str) -> Result<(), String> {
    let (admin, bootstrap) = (bench.kafka.admin()?, bench.place.bootstrap());
    let offsets = admin.committed(&bootstrap, MIGRATED, &format!("{MIGRATED}-{client}"))?;
    for (partition, end) in (0_u32..).zip(admin.end_offsets(&bootstrap, MIGRATED)?) {
        if let Some(offset) = offsets.get(&partition).filter(|offset| **offset > end) {
            return Err(format!(
                "{client}: negative lag in partition {partition}: committed {offset}, end {end}"
            ));
        }
    }
    Ok(())
}

fn stop_producers(client: Client) -> (Seen, Driver) {
    let (transactional, idempotent) = (client.transactional.finish(LIMIT), client.idempotent.finish(LIMIT));
    (Seen { name: client.name, transactional, idempotent, consumer: Vec::new() }, client.consumer)
}

fn distinct_records(events: &[Event]) -> usize {
    judge::records(events).map(|(_, value)| value).collect::<HashSet<_>>().len()
}
