//! Every method by which clients get in, on both sides of Pointsman, with four client libraries on real Kafka.
//!
//! Pairwise: each pair of values of two columns occurs at least once. One broker has a listener for each method, and one Pointsman
//! a virtual cluster for each combination.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::SIDE_BY_SIDE;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::metrics::Metrics;
use crate::pointsman::{Place, Pointsman};
use crate::security::{Files, Mechanism, Method, Transport};

const CLIENTS: [ClientKind; 4] =
    [ClientKind::Java, ClientKind::Librdkafka, ClientKind::Franz, ClientKind::KafkaPython];
/// Values of the longest column.
const LOGINS: usize = 5;
/// Records per second.
const RATE: u32 = 100;
/// Records that must come through.
const RECORDS: usize = 50;
/// How many seconds a login lasts where clients and Pointsman are to log in again on open connections (KIP-368). Whoever stands still for half of
/// that, on a busy machine, does so too late; then the longer one is tried.
const LIFETIMES: [u64; 2] = [2, 8];
/// The number of cases of `--quick`: each login and transport on both sides, and each client.
const QUICK: usize = 6;
const LIMIT: Duration = Duration::from_secs(180);

/// A line of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Combination {
    /// The client library.
    pub client: ClientKind,
    /// How it gets into Pointsman.
    pub clients: Method,
    /// How Pointsman gets into the cluster.
    pub cluster: Method,
}

/// What became of one: nothing, or why it did not work.
pub type Outcome = (Combination, Result<(), String>);

/// The fewest that have every pair: columns of up to five values are a, b, a + b, a + 2b and a + 3b, modulo 5.
pub fn combinations() -> Vec<Combination> {
    let login = |n: usize| n.checked_sub(1).map(|n| Mechanism::ALL[n]);
    let transport = |n: usize| Transport::ALL[n % LOGINS % Transport::ALL.len()];
    let pairs = (0..LOGINS).flat_map(|a| (0..LOGINS).map(move |b| (a, b)));
    let of = |(a, b): (usize, usize)| Combination {
        client: CLIENTS[(a + b) % LOGINS % CLIENTS.len()],
        clients: Method { transport: transport(a + 2 * b), login: login(a) },
        cluster: Method { transport: transport(a + 3 * b), login: login(b) },
    };
    pairs.map(of).collect()
}

/// Tries all of them, or a few (`quick`), with logins that end while records pass.
pub fn run(binary: &Path, quick: bool) -> Result<Vec<Outcome>, String> {
    if !quick {
        return run_with(binary, None);
    }
    let [short, long] = LIFETIMES;
    run_with(binary, Some(short)).or_else(|why| {
        eprintln!("logins of {short} s: {why}");
        run_with(binary, Some(long))
    })
}

/// `lifetime`: of the logins in the short form, in seconds.
fn run_with(binary: &Path, lifetime: Option<u64>) -> Result<Vec<Outcome>, String> {
    let step = if lifetime.is_some() { QUICK } else { 1 };
    let combinations: Vec<Combination> = combinations().into_iter().step_by(step).collect();
    let ports = u16::try_from(combinations.len()).map_err(|e| e.to_string())?;
    let place = Place::free(binary, ports)?;
    let files = Files::make(binary, &place.dir.join("files"))?;
    let mut methods: Vec<Method> = Vec::new();
    for Combination { cluster, .. } in &combinations {
        if !methods.contains(cluster) {
            methods.push(*cluster);
        }
    }
    let mut spec = ClusterSpec { methods, guard: Some(files.guard()), ..ClusterSpec::new("security", 1) };
    if let Some(seconds) = lifetime {
        spec.properties.push(("connections.max.reauth.ms".to_owned(), (seconds * 1000).to_string()));
    }
    let cluster = Cluster::start(&Kafka::install()?, spec)?;
    cluster.add_user()?;
    let _pointsman =
        Pointsman::start_with(&place, &config(&combinations, &place, &files, &cluster, lifetime), "log")?;
    let left = Mutex::new(combinations.into_iter().enumerate());
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || {
        let mut outcomes = Vec::new();
        while let Some((number, combination)) = next() {
            let outcome = play(number, combination, &place, &files, &cluster, lifetime);
            if let Err(why) = &outcome {
                eprintln!("{}: {why}", describe(combination));
            }
            outcomes.push((number, (combination, outcome)));
        }
        outcomes
    };
    let mut all: Vec<(usize, Outcome)> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..SIDE_BY_SIDE).map(|_| scope.spawn(work)).collect();
        workers.into_iter().filter_map(|worker| worker.join().ok()).flatten().collect()
    });
    let late = |labels: &str| labels.contains("not_authenticated");
    let closed = Metrics::read(place.admin_port)?.sum_of("pointsman_connections_closed_total", late);
    if closed > 0.5 {
        return Err(format!("{closed} connections were closed because their login had ended"));
    }
    all.sort_by_key(|(number, _)| *number);
    Ok(all.into_iter().map(|(_, outcome)| outcome).collect())
}

fn config(
    combinations: &[Combination],
    place: &Place,
    files: &Files,
    cluster: &Cluster,
    lifetime: Option<u64>,
) -> String {
    let mut text = format!("admin: {{ listen: 127.0.0.1:{} }}\nstate: none\nclusters:\n", place.admin_port);
    let mut known: Vec<Method> = Vec::new();
    for method in combinations.iter().map(|c| c.cluster) {
        if !known.contains(&method) {
            known.push(method);
            let servers: Vec<String> = cluster.guarded(method).iter().map(ToString::to_string).collect();
            let (name, servers, access) = (method.word(), servers.join(", "), files.of_cluster(method));
            let _ = writeln!(text, "  {name}: {{ bootstrap_servers: [{servers}]{access} }}");
        }
    }
    text.push_str("virtual_clusters:\n");
    for (number, (combination, port)) in combinations.iter().zip(&place.ports).enumerate() {
        // kafka-python does not log in again on an open connection.
        let ends = lifetime.filter(|_| combination.client != ClientKind::KafkaPython);
        let more = ends.map_or_else(String::new, |seconds| format!(", max_reauth: {seconds}s"));
        let (chain, clients) = (combination.cluster.word(), files.of_clients(&[combination.clients], &more));
        let _ = write!(text, "  v{number}:\n    listen: 127.0.0.1:{port}\n    chain: [{chain}]\n{clients}");
    }
    text
}

/// Writes and reads some records.
fn play(
    number: usize,
    Combination { client, clients, .. }: Combination,
    place: &Place,
    files: &Files,
    cluster: &Cluster,
    lifetime: Option<u64>,
) -> Result<(), String> {
    // Of the short form each login ends twice.
    let wanted = usize::try_from(2 * lifetime.unwrap_or(0)).unwrap_or(0) * RATE as usize + RECORDS;
    let program = install(client)?;
    let (topic, bootstrap) = (format!("v{number}"), format!("127.0.0.1:{}", place.ports[number]));
    cluster.create_topic(&topic, 1, 1, &[])?;
    let start = |mode| {
        let spec = DriverSpec::new(mode, &topic, &bootstrap, &topic);
        let credentials = files.credentials(clients);
        Driver::start(&program, &DriverSpec { partitions: 1, rate: RATE, credentials, ..spec })
    };
    let (producer, consumer) = (start(Mode::Produce)?, start(Mode::Consume)?);
    let records = |events: &[Event]| {
        events.iter().filter(|e| matches!(e, Event::Ack { .. } | Event::Rec { .. })).count() >= wanted
    };
    producer.wait(LIMIT, records)?;
    consumer.wait(LIMIT, records)?;
    let events = [producer.finish(LIMIT), consumer.finish(LIMIT)].concat();
    let error =
        events.into_iter().find_map(|e| if let Event::Err { msg, .. } = e { Some(msg) } else { None });
    error.map_or(Ok(()), Err)
}

fn describe(Combination { client, clients, cluster }: Combination) -> String {
    format!("{}: {} → Pointsman → {}", client.name(), clients.title(), cluster.title())
}

/// The table, in Markdown.
pub fn table(outcomes: &[Outcome]) -> String {
    let mut text =
        "| client | client → Pointsman | Pointsman → Kafka | works |\n| --- | --- | --- | --- |\n".to_owned();
    for (Combination { client, clients, cluster }, outcome) in outcomes {
        let works = if outcome.is_ok() { "yes" } else { "**no**" };
        let _ = writeln!(text, "| {} | {} | {} | {works} |", client.name(), clients.title(), cluster.title());
    }
    text
}

/// Those that did not work, in words.
pub fn broken(outcomes: &[Outcome]) -> Vec<String> {
    let why = |(combination, outcome): &Outcome| {
        outcome.as_ref().err().map(|why| format!("{}: {why}", describe(*combination)))
    };
    outcomes.iter().filter_map(why).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn a_few_have_every_login_and_transport_on_both_sides() {
        let few: Vec<Combination> = combinations().into_iter().step_by(QUICK).collect();
        let of = |side: fn(&Combination) -> Method| {
            let logins: HashSet<&str> =
                few.iter().map(|c| side(c).login.map_or("none", Mechanism::name)).collect();
            let transports: HashSet<String> =
                few.iter().map(|c| format!("{:?}", side(c).transport)).collect();
            (logins.len(), transports.len())
        };
        assert_eq!([of(|c| c.clients), of(|c| c.cluster)], [(LOGINS, Transport::ALL.len()); 2]);
        assert_eq!(few.iter().map(|c| c.client.name()).collect::<HashSet<_>>().len(), CLIENTS.len());
    }

    #[test]
    fn each_pair_of_values_of_two_columns_occurs() {
        let columns = |c: &Combination| {
            let login = |method: Method| method.login.map_or("none", Mechanism::name).to_owned();
            let transport = |method: Method| format!("{:?}", method.transport);
            [
                c.client.name().to_owned(),
                transport(c.clients),
                login(c.clients),
                transport(c.cluster),
                login(c.cluster),
            ]
        };
        let rows: Vec<[String; 5]> = combinations().iter().map(columns).collect();
        let values = |column: usize| {
            let mut values: Vec<&String> = rows.iter().map(|row| &row[column]).collect();
            values.sort();
            values.dedup();
            values
        };
        assert_eq!([0, 1, 2, 3, 4].map(|column| values(column).len()), [4, 3, 5, 3, 5]);
        for (one, other) in (0..5).flat_map(|one| (0..one).map(move |other| (one, other))) {
            for (a, b) in values(one).into_iter().flat_map(|a| values(other).into_iter().map(move |b| (a, b)))
            {
                assert!(rows.iter().any(|row| row[one] == *a && row[other] == *b), "{a} with {b}");
            }
        }
    }
}
