//! The drill of `reset-offsets --client-id`: consumers without a group are moved while they run. Pointsman is not killed.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::thread::scope;
use std::time::Duration;

use super::judge;
use super::target::{Direction, Reset, TOPIC, Topic};
use crate::clients::{self, ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::pointsman::Place;
use crate::process::{Process, wait_for};
use crate::rng::Rng;

/// The libraries whose drivers can consume without a group.
pub(super) const CLIENTS: [ClientKind; 4] = ClientKind::GROUPLESS;
/// Libraries take different paths for these values of `auto.offset.reset`.
const POLICIES: [(&str, clients::Reset); 2] =
    [("earliest", clients::Reset::Earliest), ("latest", clients::Reset::Latest)];
const START_LIMIT: Duration = Duration::from_secs(180);
const FOLLOW_LIMIT: Duration = Duration::from_secs(30);

struct Consumer {
    driver: Driver,
    /// The number of its events before the present reset.
    seen: usize,
    /// By direction.
    exact: [usize; 3],
    /// After a fault its position is unknown, so it takes no further part.
    fault: Option<String>,
}

/// Resets each consumer `runs` times in each direction, and prints a table. An error lists the resets that were not exact.
pub(super) fn run(
    kinds: &[ClientKind],
    place: &Place,
    topic: &Topic<'_>,
    runs: usize,
    rng: &mut Rng,
) -> Result<(), String> {
    let mut consumers = start_all(kinds, place, topic)?;
    for run in 0..runs {
        for direction in Direction::ALL {
            consumers.iter_mut().for_each(|consumer| consumer.begin(direction));
            let reset = &topic.prepare(direction, run, rng)?;
            scope(|threads| {
                for consumer in consumers.iter_mut().filter(|consumer| consumer.fault.is_none()) {
                    threads.spawn(move || consumer.play(place, reset));
                }
            });
            eprintln!("{} to {}", reset.id, reset.to);
        }
    }
    println!("{runs} resets of each kind by client id.\n");
    println!("| consumer | exact forwards | backwards | by time | application errors | first error |");
    println!("| --- | --- | --- | --- | --- | --- |");
    for consumer in &consumers {
        println!("{}", consumer.row());
    }
    let faults: Vec<String> = consumers.into_iter().filter_map(|consumer| consumer.fault).collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

/// Starts the consumers, and waits until they have read the whole topic.
fn start_all(kinds: &[ClientKind], place: &Place, topic: &Topic<'_>) -> Result<Vec<Consumer>, String> {
    let mut consumers = Vec::new();
    for kind in kinds {
        let program = install(*kind)?;
        for (name, policy) in POLICIES {
            let client_id = format!("{}-{name}", kind.name());
            let spec = DriverSpec::new(Mode::Consume, &client_id, &place.bootstrap(), TOPIC);
            let spec = DriverSpec { group: String::new(), settings: policy.settings(*kind), ..spec };
            let driver = Driver::start(&program, &spec)?;
            consumers.push(Consumer { driver, seen: 0, exact: [0; 3], fault: None });
        }
    }
    let count = usize::try_from(topic.ends()?.iter().sum::<u64>()).unwrap_or(usize::MAX);
    for consumer in &consumers {
        consumer.driver.wait(START_LIMIT, |events| {
            events.iter().filter(|event| matches!(event, Event::Rec { .. })).count() >= count
        })?;
    }
    Ok(consumers)
}

impl Consumer {
    /// For a reset forwards it is frozen while the topic grows.
    fn begin(&mut self, direction: Direction) {
        self.seen = self.driver.look(<[Event]>::len);
        if direction == Direction::Forwards && self.fault.is_none() {
            self.driver.pause();
        }
    }

    fn play(&mut self, place: &Place, reset: &Reset) {
        let verdict = self.command(place, reset).and_then(|()| {
            wait_for(FOLLOW_LIMIT, || {
                let read =
                    self.driver.look(|events| judge::offsets(&events[self.seen..], reset.partitions.len()));
                judge::check(&reset.partitions, &read, false)
            })
        });
        match verdict {
            Ok(()) => self.exact[reset.direction as usize] += 1,
            Err(why) => {
                let (name, log) = (self.driver.client(), self.driver.log_tail(5));
                self.fault = Some(format!("{name}, {} to {}: {why}\n{log}", reset.id, reset.to));
            }
        }
    }

    /// Runs the command, which has to see the consumer at every target. A frozen consumer continues when the reset has started.
    fn command(&mut self, place: &Place, reset: &Reset) -> Result<(), String> {
        let mut command = Command::new(&place.binary);
        command.args(["reset-offsets", "--client-id", self.driver.client(), "--topic", TOPIC]);
        command.arg("--to").arg(&reset.to).arg("--admin").arg(format!("127.0.0.1:{}", place.admin_port));
        let mut process = Process::spawn("reset-offsets", command.stdout(Stdio::piped()))?;
        let output = process.take_stdout().ok_or("reset-offsets has no output")?;
        let mut printed = Vec::new();
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if reset.direction == Direction::Forwards && line.starts_with("waiting for the consumer") {
                self.driver.resume();
            }
            printed.push(line);
        }
        if printed.iter().any(|line| line == "the consumer has arrived at all targets") {
            Ok(())
        } else {
            Err(format!("reset-offsets has failed:\n{}", printed.join("\n")))
        }
    }

    /// Its row of the table.
    fn row(&self) -> String {
        let errors = self.driver.look(judge::errors);
        let exact = self.exact.map(|count| count.to_string()).join(" | ");
        let first = errors.first().map_or("", String::as_str);
        format!("| {} | {exact} | {} | {first} |", self.driver.client(), errors.len())
    }
}
