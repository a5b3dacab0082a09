//! Wrong passwords at a steady rate, while another user behind the same address works. Logins use PLAIN over plain TCP.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use super::{Mechanism, PASSWORD, USER};

/// The user whose password is guessed.
pub const TARGET: &str = "shipping";

const SILENCE: Duration = Duration::from_secs(60);
/// Between two requests of somebody who works.
const WORK: Duration = Duration::from_millis(5);
/// After so many requests that one connects anew.
const REQUESTS: u32 = 50;
const HANDSHAKE: (i16, i16) = (17, 1);
const AUTHENTICATE: (i16, i16) = (36, 0);
const METADATA: (i16, i16) = (3, 1);

/// What came of it.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Wrong passwords that were refused.
    pub refused: u64,
    /// Wrong passwords that were accepted. Must be 0.
    pub accepted: u64,
    /// What went wrong for somebody who works. Must be empty.
    pub failures: Vec<String>,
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
        let mut failures = work(address, end);
        failures.extend(connecting.join().expect("no panic").err());
        let judged = judging.join().expect("no panic");
        Outcome { failures: [failures, judged.failures].concat(), ..judged }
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
fn work(address: SocketAddr, end: Instant) -> Vec<String> {
    let mut failures = Vec::new();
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
            // No topics.
            if let Err(error) = client.send(METADATA, &[0; 4]).and_then(|()| client.receive()) {
                failures.push(format!("a request: {error}"));
                break;
            }
            thread::sleep(WORK);
        }
    }
    failures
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
