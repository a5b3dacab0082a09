//! The drill of traffic governance: real client libraries under limits and circuit breakers, on a real broker.
//!
//! Each library has a producer of two topics and a consumer of the first. The first topic gets one and a half times the limit. Every figure
//! comes from the clients' own events.

mod racks;

use super::options::{clients, seconds};
use crate::{
    build,
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, Program, install},
    kafka::{Cluster, ClusterSpec, Kafka},
    pointsman::{Place, Pointsman},
    process::{self, wait_for},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill traffic [options]
  --lasting SECONDS     how long each of the four limits is measured, default 60
  --hold SECONDS        how long a breaker holds, default 10
  --limit BYTES         bytes per second for each library, default 200000
  --clients a,b         default java,librdkafka,franz,kafka-python,sarama,kafkajs
  --idempotent          turn idempotence on in librdkafka, sarama and kafkajs
  --racks               instead: reads from followers, on three brokers in three racks
  --binary FILE         the pointsman to test, default: cargo build --release";

/// Records per second for each topic.
const RATE: u32 = 25;
const PARTITIONS: u32 = 3;
/// The burst of a limit is used up by then.
const WARM_UP: Duration = Duration::from_secs(4);
const DEADLINE: Duration = Duration::from_secs(120);

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    lasting: Duration,
    hold: Duration,
    limit: u32,
    clients: Vec<ClientKind>,
    idempotent: bool,
    racks: bool,
    binary: Option<PathBuf>,
}

/// The drill of one library.
struct Run<'a> {
    options: &'a Options,
    place: &'a Place,
    /// The name of the library, its clients and its first topic.
    name: &'static str,
    producer: Driver,
    consumer: Driver,
    /// Each with its title, and whether it is as promised.
    figures: Vec<Figure>,
}

type Figure = (&'static str, String, bool);

impl Options {
    /// Reads the arguments after `drill traffic`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self {
            lasting: Duration::from_secs(60),
            hold: Duration::from_secs(10),
            limit: 200_000,
            clients: clients("java,librdkafka,franz,kafka-python,sarama,kafkajs")?,
            idempotent: false,
            racks: false,
            binary: None,
        };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--limit" => options.limit = value()?.parse().map_err(|e| format!("{name}: {e}"))?,
                "--lasting" => options.lasting = seconds(name, value()?)?,
                "--hold" => options.hold = seconds(name, value()?)?,
                "--clients" => options.clients = clients(value()?)?,
                "--idempotent" => options.idempotent = true,
                "--racks" => options.racks = true,
                "--binary" => options.binary = Some(value()?.into()),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        if options.clients.contains(&ClientKind::Aiokafka) {
            return Err("the driver of aiokafka cannot write two topics".into());
        }
        Ok(options)
    }

    fn record_bytes(&self) -> u32 {
        self.limit / RATE * 3 / 2
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let place = Place::free(&options.binary.clone().map_or_else(build::pointsman, Ok)?, 1)?;
    let programs = options.clients.iter().map(|kind| install(*kind)).collect::<Result<Vec<_>, _>>()?;
    let names: Vec<&str> = options.clients.iter().map(|kind| kind.name()).collect();
    let results = if options.racks {
        racks::play(options, &place, &programs)?
    } else {
        play_all(options, &place, &programs)?
    };
    writeln!(std::io::stdout(), "{}", table(&names, &results)).map_err(|e| e.to_string())?;
    let faults = names.iter().zip(&results).flat_map(|(name, figures)| {
        figures
            .iter()
            .filter(|(.., good)| !good)
            .map(move |(title, value, _)| format!("{name}: {title}: {value}"))
    });
    faults.reduce(|all, next| all + "\n" + &next).map_or(Ok(()), Err)
}

fn play_all(options: &Options, place: &Place, programs: &[Program]) -> Result<Vec<Vec<Figure>>, String> {
    let cluster = Cluster::start(&Kafka::install()?, ClusterSpec::new("traffic", 1))?;
    for topic in options.clients.iter().map(|kind| kind.name()).chain(["other"]) {
        cluster.create_topic(topic, PARTITIONS as usize, 1, &[("min.insync.replicas", "1")])?;
        cluster.wait_in_sync(topic, DEADLINE)?;
    }
    let _pointsman = start(place, &cluster, "    advice: true\n")?;
    thread::scope(|scope| {
        let each = options.clients.iter().zip(programs);
        let runs: Vec<_> =
            each.map(|(kind, program)| scope.spawn(move || play(options, place, *kind, program))).collect();
        runs.into_iter().map(|run| run.join().map_err(|_| "a run panicked".to_owned())?).collect()
    })
}

/// Pointsman with `usage` and these lines for its virtual cluster.
fn start(place: &Place, cluster: &Cluster, keys: &str) -> Result<Pointsman, String> {
    let config = format!(
        "admin: {{ listen: 127.0.0.1:{} }}\nstate: none\n\
         clusters: {{ only: {{ bootstrap_servers: [{}], health: {{ probe: kafka, timeout: 20s }} }} }}\n\
         virtual_clusters:\n  main:\n    listen: {}\n    chain: [only]\n    usage: true\n{keys}",
        place.admin_port,
        cluster.bootstrap().replace(',', ", "),
        place.bootstrap(),
    );
    Pointsman::start_with(place, &config, "log")
}

/// What `pointsman` prints with these words.
fn command(place: &Place, words: &str) -> Result<String, String> {
    let line = format!("{words} --admin 127.0.0.1:{}", place.admin_port);
    process::run(words, Command::new(&place.binary).args(line.split(' ')))
}

/// A column for each library. Long texts follow below.
fn table(names: &[&str], results: &[Vec<Figure>]) -> String {
    let (mut lines, mut below) = (vec![format!("{:44}", "")], String::new());
    lines[0].extend(names.iter().map(|name| format!("{name:>13}")));
    for (title, ..) in results.iter().max_by_key(|figures| figures.len()).into_iter().flatten() {
        let mut line = format!("{title:44}");
        for (name, figures) in names.iter().zip(results) {
            let value = figures.iter().find(|figure| figure.0 == *title).map_or("-", |figure| &figure.1);
            if value.len() > 12 {
                below += &format!("\n{name}: {title}: {value}");
            }
            line += &format!("{:>13}", if value.len() > 12 { "below" } else { value });
        }
        lines.push(line);
    }
    lines.join("\n") + "\n" + &below
}

fn play(
    options: &Options,
    place: &Place,
    kind: ClientKind,
    program: &Program,
) -> Result<Vec<Figure>, String> {
    let name = kind.name();
    let spec =
        |mode| DriverSpec { partitions: PARTITIONS, ..DriverSpec::new(mode, name, &place.bootstrap(), name) };
    let mut writes = DriverSpec {
        rate: 2 * RATE,
        key_bytes: options.record_bytes(),
        other_topic: "other".into(),
        flush_ms: 60_000,
        ..spec(Mode::Produce)
    };
    let by_default = !matches!(kind, ClientKind::Librdkafka | ClientKind::Sarama | ClientKind::Kafkajs);
    if options.idempotent && !by_default {
        writes.settings.insert("enable.idempotence".into(), "true".into());
    }
    let (producer, consumer) =
        (Driver::start(program, &writes)?, Driver::start(program, &spec(Mode::Consume))?);
    let mut run = Run { options, place, name, producer, consumer, figures: Vec::new() };
    let is_isolated = by_default || (options.idempotent && kind == ClientKind::Librdkafka);
    let played = run.limits(is_isolated).and_then(|()| run.holds()).and_then(|()| run.records());
    if let Err(why) = played.and_then(|()| run.refusals(program, &writes)) {
        run.figures.push(("ended early", why, false));
    }
    Ok(run.figures)
}

/// Records of the first topic, and of the other one, that a client has written or read.
fn counts(driver: &Driver) -> [u32; 2] {
    driver.look(|events| {
        let mut counts = [0; 2];
        for event in events {
            match event {
                Event::Ack { seq, .. } => counts[usize::from(seq % 2 == 1)] += 1,
                Event::Rec { .. } => counts[0] += 1,
                _ => {}
            }
        }
        counts
    })
}

fn errors(driver: &Driver) -> Vec<String> {
    let message = |event: &Event| if let Event::Err { msg, .. } = event { Some(msg.clone()) } else { None };
    driver.look(|events| events.iter().filter_map(message).collect())
}

/// Waits until a client has more than so many records of the first topic.
fn beyond(driver: &Driver, count: u32) -> Result<(), String> {
    let stuck = || format!("{:?} is stuck; last error: {:?}", driver.mode(), errors(driver).pop());
    wait_for(DEADLINE, || (counts(driver)[0] > count).then_some(()).ok_or_else(stuck))
}

impl Run<'_> {
    /// Runs `pointsman` with these words; `NAME` stands for the library.
    fn command(&self, words: &str) -> Result<String, String> {
        command(self.place, &words.replace("NAME", self.name))
    }

    /// `is_isolated`: whether the library's other topic has to keep its rate.
    fn limits(&mut self, is_isolated: bool) -> Result<(), String> {
        let (remove, close) = ("limit remove --client-id NAME", "breaker close NAME");
        for (title, begin, end, produces) in [
            ("client limit: produced, % of it", "limit set --client-id NAME --produce", remove, true),
            ("client limit: consumed, % of it", "limit set --client-id NAME --fetch", remove, false),
            ("slow: produced, % of the limit", "breaker open NAME --limit", close, true),
            ("slow: consumed, % of the limit", "breaker open NAME --consume --limit", close, false),
        ] {
            beyond(&self.consumer, counts(&self.producer)[0] + RATE)?;
            let driver = if produces { &self.producer } else { &self.consumer };
            self.command(&format!("{begin} {}B/s", self.options.limit))?;
            thread::sleep(WARM_UP);
            let (begun, before) = (Instant::now(), counts(driver));
            thread::sleep(self.options.lasting);
            let [first, other] =
                [0, 1].map(|at| f64::from(counts(driver)[at] - before[at]) / begun.elapsed().as_secs_f64());
            self.command(end)?;
            let share =
                100.0 * first * f64::from(self.options.record_bytes()) / f64::from(self.options.limit);
            self.figures.push((title, format!("{share:.0}"), (90.0..=110.0).contains(&share)));
            if produces && end == close {
                let kept = 100.0 * other / f64::from(RATE);
                self.figures.push((
                    "slow: other topic, % of its rate",
                    format!("{kept:.0}"),
                    kept >= 95.0 || !is_isolated,
                ));
            }
        }
        Ok(())
    }

    fn holds(&mut self) -> Result<(), String> {
        for (side, driver, [passed, recovery]) in [
            ("--produce", &self.producer, ["hold: records produced", "hold: producer recovers, s"]),
            ("--consume", &self.consumer, ["hold: records consumed", "hold: consumer recovers, s"]),
        ] {
            beyond(&self.consumer, counts(&self.producer)[0] + RATE)?;
            self.command(&format!("breaker open NAME {side}"))?;
            // What was in flight arrives in the first half.
            let [half, end] = [(); 2].map(|()| {
                thread::sleep(self.options.hold / 2);
                counts(driver)[0]
            });
            self.command("breaker close NAME")?;
            let closed = Instant::now();
            beyond(driver, end)?;
            let seconds = closed.elapsed().as_secs_f64();
            self.figures.push((passed, (end - half).to_string(), end == half));
            self.figures.push((recovery, format!("{seconds:.1}"), seconds <= 2.0));
        }
        Ok(())
    }

    /// Ends the producer, and compares what it has written with what was read and counted.
    fn records(&mut self) -> Result<(), String> {
        self.producer.stop();
        self.producer
            .wait(DEADLINE, |events| events.iter().any(|event| matches!(event, Event::Done { .. })))?;
        let written = counts(&self.producer)[0];
        // What does not come is counted as lost.
        let _ = beyond(&self.consumer, written.saturating_sub(1));
        let (mut read, mut last, mut duplicated, mut reordered) = (BTreeSet::new(), BTreeMap::new(), 0, 0);
        for event in self.consumer.look(<[Event]>::to_vec) {
            let Event::Rec { p, v, .. } = event else { continue };
            let seq = v.rsplit('-').next().and_then(|seq| seq.parse::<u64>().ok());
            duplicated += usize::from(!read.insert(seq));
            reordered += usize::from(last.insert(p, seq).flatten() > seq);
        }
        let is_lost = |event: &&Event| matches!(event, Event::Ack { seq, .. } if seq % 2 == 0 && !read.contains(&Some(*seq)));
        let lost = self.producer.look(|events| events.iter().filter(is_lost).count());
        let counted = [("lost", lost), ("duplicated", duplicated), ("reordered", reordered)];
        self.figures.extend(counted.map(|(title, count)| (title, count.to_string(), count == 0)));
        let errors = [errors(&self.producer), errors(&self.consumer)].concat();
        let first = errors.first().map(|first| format!(", first: {first}")).unwrap_or_default();
        self.figures.push(("application errors", format!("{}{first}", errors.len()), errors.is_empty()));
        let json = |words| {
            serde_json::from_str::<serde_json::Value>(&self.command(words)?).map_err(|e| e.to_string())
        };
        let counted = json("usage --json --topic NAME")?["rows"][0]["records_in"].take();
        let fetched = json("usage --json --topic NAME --group NAME-NAME")?["rows"][0]["records_out"].take();
        let advice = json("advise --json")?;
        let own = advice["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|finding| finding["client_id"] == self.name);
        let kinds: Vec<&str> = own.filter_map(|finding| finding["kind"].as_str()).collect();
        self.figures.extend([
            ("records acknowledged", written.to_string(), true),
            ("usage: records in", counted.to_string(), counted == written),
            // A library may fetch records again that it has dropped.
            (
                "usage: records out to its group",
                fetched.to_string(),
                fetched.as_u64() >= Some(written.into()),
            ),
            ("advice", kinds.join(", "), true),
        ]);
        Ok(())
    }

    fn refusals(&mut self, program: &Program, writes: &DriverSpec) -> Result<(), String> {
        let known = errors(&self.consumer).len();
        self.command("breaker open NAME --mode refuse")?;
        self.command("breaker open NAME --mode refuse --consume")?;
        self.producer = Driver::start(program, writes)?;
        for (title, driver, known, word) in [
            ("refuse: error of the producer", &self.producer, 0, "policy"),
            ("refuse: error of the consumer", &self.consumer, known, "authoriz"),
        ] {
            let error = wait_for(DEADLINE / 4, || {
                errors(driver).into_iter().nth(known).ok_or_else(|| "no error".to_owned())
            })?;
            let is_expected = error.to_lowercase().contains(word);
            self.figures.push((title, error, is_expected));
        }
        Ok(())
    }
}
