//! The drill of wrong passwords: somebody guesses as fast as told, from one address, while others behind the same address work.
//!
//! Everything is on loopback, and Pointsman is one that the drill has started. Logins go over plain TCP, so that what is measured is the
//! limit of guesses and no TLS handshake.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::options::{number, seconds};
use crate::build;
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::metrics::Metrics;
use crate::pointsman::{Place, Pointsman, Secured, Spec};
use crate::security::{Files, Mechanism, Method, PASSWORD, Transport, USER};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill guesses [options]
  --lasting SECONDS     how long somebody guesses, default 60; before, others are measured alone for a quarter of it
  --rate N              wrong passwords per second, default 1000
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

/// The user whose password is guessed.
pub const TARGET: &str = "shipping";

const METHOD: Method = Method { transport: Transport::Plain, login: Some(Mechanism::Plain) };
/// Each thread guesses once in so many seconds. It waits up to 2 s for its answer, or for the end of its connection.
const GAP: u32 = 3;
const STACK: usize = 64 << 10;
const SILENCE: Duration = Duration::from_secs(60);
/// Between two requests of somebody who works.
const WORK: Duration = Duration::from_millis(5);
/// After so many requests that one connects anew.
const REQUESTS: u32 = 50;
const HOLD: Duration = Duration::from_secs(5);
const HANDSHAKE: (i16, i16) = (17, 1);
const AUTHENTICATE: (i16, i16) = (36, 0);
const METADATA: (i16, i16) = (3, 1);

/// The options of the drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// How long somebody guesses.
    pub lasting: Duration,
    /// Wrong passwords per second.
    pub rate: u32,
    /// The binary under test.
    pub binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill guesses`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self { lasting: Duration::from_secs(60), rate: 1000, binary: None };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--lasting" => options.lasting = seconds(name, value()?)?,
                "--rate" => {
                    options.rate =
                        u32::try_from(number(name, value()?)?).map_err(|e| format!("{name}: {e}"))?;
                }
                "--binary" => options.binary = Some(crate::build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

/// What came of it.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Wrong passwords that were refused.
    pub refused: u64,
    /// Wrong passwords that were accepted. Must be 0.
    pub accepted: u64,
    /// Times from a request of somebody who works to its answer, in microseconds, sorted.
    pub worked: Vec<u64>,
    /// What went wrong for somebody who works. Must be empty.
    pub failures: Vec<String>,
}

impl Outcome {
    fn p99(&self) -> u64 {
        self.worked.get(self.worked.len() * 99 / 100).copied().unwrap_or(0)
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let binary = options.binary.clone().map_or_else(build::pointsman, Ok)?;
    crate::process::allow_files();
    let place = Place::free(&binary, 1)?;
    let files = Files::make(&binary, &place.dir.join("files"))?;
    files.add_user(&binary, TARGET)?;
    let cluster = Cluster::start(&Kafka::install()?, ClusterSpec::new("guesses", 1))?;
    let secured = Secured { clusters: vec![String::new()], clients: files.of_clients(&[METHOD], "") };
    let chain = [("only", cluster.bootstrap())];
    let _pointsman =
        Pointsman::start(&place, &Spec { secured: Some(&secured), ..Spec::new(&chain, HOLD, "log") })?;
    let address = place.addresses()[0];
    let alone = play(address, 0, options.lasting / 4);
    // At first passwords are checked: that is what the limit ends.
    let begun = play(address, options.rate, options.lasting / 4);
    let cpu = || Metrics::read(place.admin_port).map(|metrics| metrics.sum("process_cpu_seconds_total"));
    let (before, since) = (cpu()?, Instant::now());
    let then = play(address, options.rate, options.lasting * 3 / 4);
    let cores = (cpu()? - before) / since.elapsed().as_secs_f64();
    print(options, &alone, &then, begun.refused + then.refused, cores)?;
    let accepted = begun.accepted + then.accepted;
    let mut faults = [alone.failures, begun.failures, then.failures].concat();
    faults.extend((accepted > 0).then(|| format!("{accepted} wrong passwords were accepted")));
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

/// Guesses at a Pointsman that the caller has started, `rate` times per second, while another user works there.
pub fn play(address: SocketAddr, rate: u32, length: Duration) -> Outcome {
    let (refused, accepted) = (AtomicU64::new(0), AtomicU64::new(0));
    let (start, guessers) = (Instant::now(), rate.saturating_mul(GAP));
    let end = start + length;
    let guess = |number: u32| {
        let gap = Duration::from_secs(GAP.into());
        let mut due = start + gap * number / guessers;
        for guess in 0.. {
            thread::sleep(due.min(end).saturating_duration_since(Instant::now()));
            if Instant::now() >= end {
                return;
            }
            // A connection that is closed without an answer has not let anybody in.
            let entered = Client::connect(address)
                .and_then(|mut client| client.log_in(TARGET, &format!("{number} {guess}")));
            if entered.is_ok() { &accepted } else { &refused }.fetch_add(1, Ordering::Relaxed);
            due += gap;
        }
    };
    let (worked, failures) = thread::scope(|scope| {
        for number in 0..guessers {
            let thread = thread::Builder::new().stack_size(STACK);
            thread.spawn_scoped(scope, move || guess(number)).expect("a thread");
        }
        work(address, end)
    });
    Outcome { refused: refused.into_inner(), accepted: accepted.into_inner(), worked, failures }
}

/// Somebody with the right password: requests, and now and then a new connection.
fn work(address: SocketAddr, end: Instant) -> (Vec<u64>, Vec<String>) {
    let (mut worked, mut failures) = (Vec::new(), Vec::new());
    while Instant::now() < end && failures.len() < 10 {
        let connected =
            Client::connect(address).and_then(|mut client| client.log_in(USER, PASSWORD).map(|()| client));
        let mut client = match connected {
            Ok(client) => client,
            Err(error) => {
                failures.push(format!("a right password: {error}"));
                continue;
            }
        };
        for _ in 0..REQUESTS {
            let asked = Instant::now();
            // No topics.
            match client.ask(METADATA, &[0; 4]) {
                Ok(_) => worked.push(u64::try_from(asked.elapsed().as_micros()).unwrap_or(u64::MAX)),
                Err(error) => {
                    failures.push(format!("a request: {error}"));
                    break;
                }
            }
            thread::sleep(WORK);
        }
    }
    worked.sort_unstable();
    (worked, failures)
}

/// A connection that speaks just enough of the protocol.
struct Client(TcpStream);

impl Client {
    fn connect(address: SocketAddr) -> Result<Self, String> {
        let connect = || {
            let stream = TcpStream::connect(address)?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(SILENCE))?;
            Ok(Self(stream))
        };
        connect().map_err(|e: std::io::Error| format!("connection to {address}: {e}"))
    }

    /// Logs in as the user by PLAIN.
    fn log_in(&mut self, user: &str, password: &str) -> Result<(), String> {
        let mechanism = Mechanism::Plain.name().as_bytes();
        self.ask(HANDSHAKE, &[&[0, 5], mechanism].concat()).and_then(|answer| code(&answer))?;
        let message = format!("\0{user}\0{password}");
        let size = u32::try_from(message.len()).map_err(|e| e.to_string())?;
        self.ask(AUTHENTICATE, &[&size.to_be_bytes(), message.as_bytes()].concat())
            .and_then(|answer| code(&answer))
    }

    /// Sends a request, and returns the answer behind its correlation id.
    fn ask(&mut self, (key, version): (i16, i16), body: &[u8]) -> Result<Vec<u8>, String> {
        // Correlation id 7, and no client id.
        let header = [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 7, 0xff, 0xff]].concat();
        let size = u32::try_from(header.len() + body.len()).map_err(|e| e.to_string())?;
        let mut exchange = || {
            self.0.write_all(&[&size.to_be_bytes(), &header[..], body].concat())?;
            let mut size = [0; 4];
            self.0.read_exact(&mut size)?;
            let mut answer = vec![0; usize::try_from(u32::from_be_bytes(size)).unwrap_or(0).min(1 << 16)];
            self.0.read_exact(&mut answer)?;
            Ok(answer)
        };
        let answer = exchange().map_err(|e: std::io::Error| format!("api {key}: {e}"))?;
        Ok(answer.get(4..).unwrap_or_default().to_vec())
    }
}

/// The error code that begins an answer.
fn code(answer: &[u8]) -> Result<(), String> {
    match answer.first_chunk().copied().map(i16::from_be_bytes) {
        Some(0) => Ok(()),
        code => Err(format!("error code {code:?}")),
    }
}

fn print(options: &Options, alone: &Outcome, then: &Outcome, refused: u64, cores: f64) -> Result<(), String> {
    let text = format!(
        "{refused} wrong passwords refused in {} s, {} per second wanted\n\
         p99 of others, µs: {} without guesses, {} beside them\n\
         CPU of Pointsman once the limit has bitten: {cores:.3} cores",
        options.lasting.as_secs(),
        options.rate,
        alone.p99(),
        then.p99(),
    );
    writeln!(std::io::stdout(), "{text}").map_err(|e| format!("standard output: {e}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_and_nonsense_is_refused() {
        let parse = |text: &str| Options::parse(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(parse("--rate 20 --lasting 2").unwrap().rate, 20);
        for wrong in ["--rate 0", "--lasting x", "x"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
