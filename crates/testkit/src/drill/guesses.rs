//! The drill of wrong passwords: somebody guesses as fast as told, from one address, while others behind the same address work.
//!
//! Everything is on loopback, and Pointsman is one that the drill has started. Logins go over plain TCP, so that what is measured is the
//! limit of guesses and no TLS handshake.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, Sender};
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
    let cpu = || Metrics::read(place.admin_port).map(|metrics| metrics.sum("process_cpu_seconds_total"));
    let measure = |rate, length| {
        let (before, since) = (cpu()?, Instant::now());
        let outcome = play(address, rate, length);
        cpu().map(|after| (outcome, (after - before) / since.elapsed().as_secs_f64()))
    };
    // A broker that has just started is slow, which would flatter the ratio.
    play(address, 0, options.lasting / 4);
    let (alone, cores_alone) = measure(0, options.lasting / 4)?;
    // At first passwords are checked: that is what the limit ends.
    let begun = play(address, options.rate, options.lasting / 4);
    let (then, cores) = measure(options.rate, options.lasting * 3 / 4)?;
    print(options, &alone, &then, begun.refused + then.refused, [cores_alone, cores])?;
    let accepted = begun.accepted + then.accepted;
    let mut faults = [alone.failures, begun.failures, then.failures].concat();
    faults.extend((accepted > 0).then(|| format!("{accepted} wrong passwords were accepted")));
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

/// Guesses at a Pointsman that the caller has started, `rate` times per second, while another user works there.
///
/// Each step of a guess has one thread for all connections. A thread for each connection would take the cores from the user who works.
pub fn play(address: SocketAddr, rate: u32, length: Duration) -> Outcome {
    let end = Instant::now() + length;
    let ((greeted, to_guess), (guessed, to_judge)) = (mpsc::channel(), mpsc::channel());
    thread::scope(|scope| {
        let connecting = scope.spawn(move || connect(address, rate, end, &greeted));
        scope.spawn(move || {
            for (number, mut client) in to_guess.iter().enumerate() {
                let sent = client.verdict().and_then(|()| client.authenticate(TARGET, &number.to_string()));
                let _ = guessed.send(sent.map(|()| client));
            }
        });
        let judging = scope.spawn(move || judge(&to_judge));
        let (worked, mut failures) = work(address, end);
        failures.extend(connecting.join().expect("no panic").err());
        let judged = judging.join().expect("no panic");
        Outcome { worked, failures: [failures, judged.failures].concat(), ..judged }
    })
}

/// Opens `rate` connections per second, and sends a SaslHandshake on each.
fn connect(address: SocketAddr, rate: u32, end: Instant, greeted: &Sender<Client>) -> Result<(), String> {
    let Some(gap) = Duration::from_secs(1).checked_div(rate) else { return Ok(()) };
    let mut due = Instant::now();
    while due < end {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        let mut client = Client::connect(address)?;
        client.greet()?;
        let _ = greeted.send(client);
        due += gap;
    }
    Ok(())
}

/// Counts the answers to guesses. A connection that is closed without an answer has not let anybody in.
fn judge(guessed: &Receiver<Result<Client, String>>) -> Outcome {
    let mut outcome = Outcome::default();
    for client in guessed {
        match client.map(|mut client| client.verdict()) {
            Ok(Ok(())) => outcome.accepted += 1,
            Ok(Err(_)) => outcome.refused += 1,
            Err(error) if outcome.failures.is_empty() => {
                outcome.failures.push(format!("no guess sent: {error}"));
            }
            Err(_) => {}
        }
    }
    outcome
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
            match client.send(METADATA, &[0; 4]).and_then(|()| client.receive()) {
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
        self.greet()?;
        self.verdict()?;
        self.authenticate(user, password)?;
        self.verdict()
    }

    fn greet(&mut self) -> Result<(), String> {
        self.send(HANDSHAKE, &[&[0, 5], Mechanism::Plain.name().as_bytes()].concat())
    }

    fn authenticate(&mut self, user: &str, password: &str) -> Result<(), String> {
        let message = format!("\0{user}\0{password}");
        let size = u32::try_from(message.len()).map_err(|e| e.to_string())?;
        self.send(AUTHENTICATE, &[&size.to_be_bytes(), message.as_bytes()].concat())
    }

    /// Reads an answer that begins with an error code.
    fn verdict(&mut self) -> Result<(), String> {
        match self.receive()?.first_chunk().copied().map(i16::from_be_bytes) {
            Some(0) => Ok(()),
            code => Err(format!("error code {code:?}")),
        }
    }

    fn send(&mut self, (key, version): (i16, i16), body: &[u8]) -> Result<(), String> {
        // Correlation id 7, and no client id.
        let header = [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 7, 0xff, 0xff]].concat();
        let size = u32::try_from(header.len() + body.len()).map_err(|e| e.to_string())?;
        let frame = [&size.to_be_bytes(), &header[..], body].concat();
        self.0.write_all(&frame).map_err(|e| format!("api {key}: {e}"))
    }

    /// The next answer, behind its correlation id.
    fn receive(&mut self) -> Result<Vec<u8>, String> {
        let mut read = || {
            let mut size = [0; 4];
            self.0.read_exact(&mut size)?;
            let mut answer = vec![0; usize::try_from(u32::from_be_bytes(size)).unwrap_or(0).min(1 << 16)];
            self.0.read_exact(&mut answer)?;
            Ok(answer)
        };
        let answer = read().map_err(|e: std::io::Error| format!("no answer: {e}"))?;
        Ok(answer.get(4..).unwrap_or_default().to_vec())
    }
}

fn print(
    options: &Options,
    alone: &Outcome,
    then: &Outcome,
    refused: u64,
    [idle, cores]: [f64; 2],
) -> Result<(), String> {
    let text = format!(
        "{refused} wrong passwords refused in {} s, {} per second wanted\n\
         p99 of others, µs: {} without guesses, {} beside them\n\
         CPU of Pointsman, cores: {idle:.3} without guesses, {cores:.3} once the limit has bitten",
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
