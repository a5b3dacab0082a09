//! The drill of logins that end: short tokens and `max_reauth` on both legs, under traffic.
//!
//! Clients log in to Pointsman, and Pointsman to the cluster, each with a token that is replaced long before it ends. Both sides must
//! log in again on their open connections (KIP-368): none may be closed, and no client may see an error.

use std::collections::HashSet;
use std::io::Write;
use std::path::PathBuf;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::options::{clients, seconds};
use crate::build;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::metrics::Metrics;
use crate::pointsman::{Place, Pointsman, Secured, Spec};
use crate::process::wait_for;
use crate::security::{Files, Mechanism, Method};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill logins [options]
  --lasting SECONDS     how long clients write and read, default 600
  --token SECONDS       how long a token is valid, default 60; it is replaced after a third of that
  --reauth SECONDS      after how long Pointsman and the brokers want a new login, default 30
  --clients a,b         of java, librdkafka, franz; default all
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

const METHOD: Method = Method::sasl_ssl(Mechanism::OAuthBearer);
const BROKERS: u16 = 3;
const PARTITIONS: u32 = 6;
const TOPIC: &str = "logins";
const LIMIT: Duration = Duration::from_secs(60);
/// Nothing fails over here.
const HOLD: Duration = Duration::from_secs(5);

/// The options of the drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// How long clients write and read.
    pub lasting: Duration,
    /// How long a token is valid.
    pub token: Duration,
    /// The longest life of a login, on both legs.
    pub reauth: Duration,
    /// The client libraries, all at once: those that log in again on an open connection.
    pub clients: Vec<ClientKind>,
    /// The binary under test.
    pub binary: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            lasting: Duration::from_secs(600),
            token: Duration::from_secs(60),
            reauth: Duration::from_secs(30),
            clients: vec![ClientKind::Java, ClientKind::Librdkafka, ClientKind::Franz],
            binary: None,
        }
    }
}

impl Options {
    /// Reads the arguments after `drill logins`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--lasting" => options.lasting = seconds(name, value()?)?,
                "--token" => options.token = seconds(name, value()?)?,
                "--reauth" => options.reauth = seconds(name, value()?)?,
                "--clients" => options.clients = clients(value()?)?,
                "--binary" => options.binary = Some(crate::build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        if options.reauth < Duration::from_secs(1) || options.token < options.reauth {
            return Err(format!("--reauth must be at least 1 s, and at most --token\n{USAGE}"));
        }
        Ok(options)
    }
}

/// The drivers of one library.
struct Client {
    producer: Driver,
    consumer: Driver,
}

impl Client {
    /// Values that were acknowledged and not read.
    fn unread(&self) -> usize {
        let name = self.producer.client();
        let read: HashSet<String> = self.consumer.look(|events| {
            events
                .iter()
                .filter_map(|e| if let Event::Rec { v, .. } = e { Some(v.clone()) } else { None })
                .collect()
        });
        let missing = |event: &&Event| matches!(event, Event::Ack { seq, .. } if !read.contains(&format!("{name}-{seq}")));
        self.producer.look(|events| events.iter().filter(missing).count())
    }

    fn errors(&self) -> Vec<String> {
        let of = |driver: &Driver| {
            let reported = |event: &Event| match event {
                Event::Err { msg, .. } => Some(format!("{}: {msg}", driver.client())),
                _ => None,
            };
            driver.look(|events| events.iter().filter_map(reported).collect::<Vec<_>>())
        };
        [of(&self.producer), of(&self.consumer)].concat()
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let binary = options.binary.clone().map_or_else(build::pointsman, Ok)?;
    let place = Place::free(&binary, BROKERS)?;
    let files = Files::make(&binary, &place.dir.join("files"))?;
    files.renew_token(options.token)?;
    let (files, (stop, stopped)) = (&files, channel::<()>());
    thread::scope(|scope| {
        // Ends with `stop`, whatever becomes of the drill.
        let renewing = scope.spawn(move || {
            while let Err(RecvTimeoutError::Timeout) = stopped.recv_timeout(options.token / 3) {
                files.renew_token(options.token)?;
            }
            Ok::<(), String>(())
        });
        let outcome = play(options, &place, files);
        drop(stop);
        renewing.join().map_err(|_| "the issuer of tokens panicked".to_owned())?.and(outcome)
    })
}

fn play(options: &Options, place: &Place, files: &Files) -> Result<(), String> {
    let reauth = options.reauth.as_secs();
    let mut spec = ClusterSpec::new("logins", usize::from(BROKERS));
    (spec.methods, spec.guard) = (vec![METHOD], Some(files.guard()));
    spec.properties.push(("connections.max.reauth.ms".to_owned(), (reauth * 1000).to_string()));
    let cluster = Cluster::start(&Kafka::install()?, spec)?;
    cluster.create_topic(TOPIC, PARTITIONS as usize, 3, &[])?;
    cluster.wait_in_sync(TOPIC, LIMIT)?;
    let servers: Vec<String> = cluster.guarded(METHOD).iter().map(ToString::to_string).collect();
    let secured = Secured {
        clusters: vec![files.of_cluster(METHOD)],
        clients: files.of_clients(&[METHOD], &format!(", max_reauth: {reauth}s")),
    };
    let chain = [("only", servers.join(","))];
    let pointsman =
        Pointsman::start(place, &Spec { secured: Some(&secured), ..Spec::new(&chain, HOLD, "log") })?;
    let clients =
        options.clients.iter().map(|kind| start(*kind, place, files)).collect::<Result<Vec<_>, _>>()?;
    for client in &clients {
        client.producer.wait(LIMIT, |events| acked(events) > 0)?;
        wait_for(LIMIT, || read(client))?;
    }
    let before = Metrics::read(place.admin_port)?;
    thread::sleep(options.lasting);
    let after = Metrics::read(place.admin_port)?;
    let grown = |of: fn(&Metrics) -> f64| of(&after) - of(&before);
    // Clients may close connections that they do not need.
    let closed =
        grown(|m| m.sum_of("pointsman_connections_closed_total", |labels| !labels.contains("client_closed")));
    let refused = grown(|m| m.sum("pointsman_failed_logins_total"));
    let failed = grown(|m| m.sum("pointsman_request_errors_total"));
    let mut faults: Vec<String> = clients.iter().flat_map(Client::errors).collect();
    for (count, what) in [
        (closed, "connections closed by Pointsman"),
        (refused, "logins refused"),
        (failed, "requests answered with an error"),
    ] {
        if count > 0.5 {
            faults.push(format!("{count} {what}"));
        }
    }
    faults.extend(clients.iter().filter_map(|client| wait_for(LIMIT, || read(client)).err()));
    print(options, &clients, [closed, refused, failed])?;
    if faults.is_empty() {
        return Ok(());
    }
    for name in ["pointsman_connections_closed_total", "pointsman_request_errors_total"] {
        faults.extend(after.grown_since(&before, name));
    }
    faults.push(format!("the end of its log:\n{}", pointsman.log_tail(40)));
    Err(faults.join("\n"))
}

fn start(kind: ClientKind, place: &Place, files: &Files) -> Result<Client, String> {
    let program = install(kind)?;
    let driver = |mode| {
        let spec = DriverSpec::new(mode, kind.name(), &place.bootstrap(), TOPIC);
        Driver::start(&program, &DriverSpec { credentials: files.credentials(METHOD), ..spec })
    };
    Ok(Client { producer: driver(Mode::Produce)?, consumer: driver(Mode::Consume)? })
}

fn acked(events: &[Event]) -> usize {
    events.iter().filter(|event| matches!(event, Event::Ack { .. })).count()
}

/// Whether a consumer has read about all that was acknowledged: the producer goes on.
fn read(client: &Client) -> Result<(), String> {
    /// Records of a second.
    const UNDER_WAY: usize = 50;
    match client.unread() {
        0..=UNDER_WAY => Ok(()),
        missing => Err(format!("{}: {missing} records not read", client.producer.client())),
    }
}

fn print(options: &Options, clients: &[Client], [closed, refused, failed]: [f64; 3]) -> Result<(), String> {
    let mut text = format!(
        "{} s with tokens of {} s and a new login every {} s, on both legs\n\
         connections closed by Pointsman: {closed}; logins refused: {refused}; requests answered with an error: {failed}\n\n\
         | client | records acknowledged | errors |\n| --- | --- | --- |\n",
        options.lasting.as_secs(),
        options.token.as_secs(),
        options.reauth.as_secs(),
    );
    for client in clients {
        let (name, errors) = (client.producer.client(), client.errors().len());
        text.push_str(&format!("| {name} | {} | {errors} |\n", client.producer.look(acked)));
    }
    write!(std::io::stdout(), "{text}").map_err(|e| format!("standard output: {e}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_and_nonsense_is_refused() {
        let parse = |text: &str| Options::parse(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let options = parse("--lasting 20 --token 10 --reauth 5 --clients franz").unwrap();
        assert_eq!((options.lasting, options.reauth), (Duration::from_secs(20), Duration::from_secs(5)));
        for wrong in ["--token 5", "--reauth 0", "--lasting x", "x"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
