//! The parts `limit` and `fleet`: each library produces and consumes against a limit for its client id.
//!
//! Producers offer 30 % more than the limit. Consumers read a topic that was filled before, so that no producer sets their pace.

use super::{
    LIBRARIES, WARM_UP,
    events::{Records, window},
    stage::{Stage, config, spec},
    table::Figure,
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Mode},
    drill::trial::{EXACT, Trial},
    etcd::Etcd,
    fleet::{self, Instance, host},
    kafka::free_ports,
    metrics::Metrics,
    process::run_dir,
    tools,
};
use std::{net::Ipv4Addr, ops::Range, thread, time::Duration};

const BACKLOG: &str = "backlog";
/// Records per second that equal the limit. Few large records cost the clients little CPU time.
const RATE: u32 = 125;
/// Seconds for which a consumer may read before the measurement begins.
const START: u64 = 50;

/// The address and the admin port of an instance.
type Entry = (String, u16);

/// A producer and a consumer on each instance, all with one client id.
struct Clients {
    name: &'static str,
    producers: Vec<Driver>,
    consumers: Vec<Driver>,
}

pub(super) fn through_one(stage: &Stage) -> Result<Vec<Figure>, String> {
    let proxy = stage.proxy(&stage.cluster, &keys(stage))?;
    measure(stage, "limit", &[(proxy.place.bootstrap(), proxy.place.admin_port)])
}

pub(super) fn through_two(stage: &Stage) -> Result<Vec<Figure>, String> {
    let etcd = Etcd::cluster(&tools::etcd()?, 1)?;
    let (ports, mut instances, mut entries) = (free_ports(3)?, Vec::new(), Vec::new());
    for (host, admin) in [(host(0), ports[1]), (host(1), ports[2])] {
        let listen = format!("{host}:{}", ports[0]);
        let text = config(&stage.cluster, (&listen, admin), &fleet::state(&etcd, host, ""), &keys(stage));
        instances.push(Instance::start(
            &stage.binary,
            run_dir(),
            (Ipv4Addr::LOCALHOST, admin).into(),
            &text,
        )?);
        entries.push((listen, admin));
    }
    for instance in &instances {
        instance.until_serving()?;
        instance.until(|status| status["fleet"]["instances"][1].is_object())?;
    }
    measure(stage, "fleet", &entries)
}

fn keys(stage: &Stage) -> String {
    format!("limits: [{{ client_id: '*', produce: {0}B/s, fetch: {0}B/s }}]", stage.options.limit)
}

fn record_bytes(stage: &Stage) -> u32 {
    stage.options.limit / RATE
}

fn fill_backlog(stage: &Stage) -> Result<Trial, String> {
    stage.create_topic(BACKLOG)?;
    let writer = spec(Mode::Produce, BACKLOG, &stage.cluster.bootstrap(), BACKLOG);
    let records = u64::from(RATE) * (stage.options.lasting.as_secs() + START);
    let records = usize::try_from(records).map_err(|e| e.to_string())?;
    stage.fill(DriverSpec { key_bytes: record_bytes(stage), ..writer }, records)
}

/// `part` is also the topic of its producers.
fn measure(stage: &Stage, part: &str, entries: &[Entry]) -> Result<Vec<Figure>, String> {
    let backlog = stage.backlog.get_or_init(|| fill_backlog(stage)).clone()?;
    stage.create_topic(part)?;
    let kinds = stage.options.clients.as_deref().unwrap_or(&LIBRARIES[..3]);
    let libraries = kinds.iter().map(|kind| Clients::start(stage, *kind, part, entries));
    let libraries = libraries.collect::<Result<Vec<_>, _>>()?;
    libraries.iter().flat_map(Clients::all).try_for_each(|driver| Records::All.wait_for(driver, 1))?;
    thread::sleep(WARM_UP);
    let before = joins(entries)?;
    let measured = window(stage.options.lasting);
    let rejoined = joins(entries)? - before;
    if before < 1.0 {
        return Err("the metrics count no JoinGroup request".into());
    }
    let mut figures: Vec<_> = libraries.iter().flat_map(|of| of.rates(stage, part, &measured)).collect();
    figures.extend(libraries.iter().flat_map(|of| of.judge(part, backlog.clone())));
    let line = format!("{part}: JoinGroup requests of members that lost their group");
    figures.push(Figure::new((&line, "0"), "", &rejoined.to_string(), rejoined < 1.0));
    Ok(figures)
}

fn joins(entries: &[Entry]) -> Result<f64, String> {
    let mut sum = 0.0;
    for (_, admin) in entries {
        sum += Metrics::read(*admin)?.sum_of("pointsman_requests_total", |of| of.contains("\"JoinGroup\""));
    }
    Ok(sum)
}

impl Clients {
    fn start(stage: &Stage, kind: ClientKind, topic: &str, entries: &[Entry]) -> Result<Self, String> {
        let (name, key_bytes) = (kind.name(), record_bytes(stage));
        let rate = RATE * 13 / 10 / u32::try_from(entries.len()).map_err(|e| e.to_string())?;
        let mut clients = Self { name, producers: Vec::new(), consumers: Vec::new() };
        for (number, (address, _)) in entries.iter().enumerate() {
            let writes = DriverSpec { rate, key_bytes, ..spec(Mode::Produce, name, address, topic) };
            let group = format!("{topic}-{name}-{number}");
            let reads = DriverSpec { group, ..spec(Mode::Consume, name, address, BACKLOG) };
            clients.producers.push(stage.driver(kind, &writes)?);
            clients.consumers.push(stage.driver(kind, &reads)?);
        }
        Ok(clients)
    }

    fn all(&self) -> impl Iterator<Item = &Driver> {
        self.producers.iter().chain(&self.consumers)
    }

    fn rates(&self, stage: &Stage, part: &str, measured: &Range<Duration>) -> Vec<Figure> {
        let limit = f64::from(stage.options.limit) / 1e6;
        let band = 0.9 * limit..=1.1 * limit;
        let goal = format!("{:.2} to {:.2}", band.start(), band.end());
        let mut figures = Vec::new();
        for (side, drivers) in [("produced", &self.producers), ("consumed", &self.consumers)] {
            let records: f64 = drivers.iter().map(|driver| Records::All.rate(driver, measured)).sum();
            let rate = records * f64::from(record_bytes(stage)) / 1e6;
            let line = format!("{part}: {side}, MB/s");
            figures.push(Figure::new((&line, &goal), self.name, &format!("{rate:.2}"), band.contains(&rate)));
        }
        figures
    }

    /// The producers of a library share their client id, so their records have the same values, and only their errors count.
    fn judge(&self, part: &str, mut backlog: Trial) -> Vec<Figure> {
        for (number, (producer, consumer)) in self.producers.iter().zip(&self.consumers).enumerate() {
            producer.look(|events| backlog.add_errors(&format!("producer {number}"), events));
            consumer.look(|events| backlog.add_sample(&number.to_string(), events));
        }
        backlog.judge(EXACT).figures(part, self.name)
    }
}
