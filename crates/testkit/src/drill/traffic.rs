//! The drill of traffic governance: real client libraries under limits, circuit breakers, near reads and advice, on real brokers.
//!
//! Each part has its own Pointsman, and adds its rows to one table when it ends. Rates and pauses come from the clients' own events,
//! and the table of promises judges their records and errors. A limit or a breaker is no event of that table, so it excuses nothing.

mod advice;
mod breakers;
mod crash;
mod events;
mod limits;
mod racks;
mod stage;
pub(crate) mod table;

use super::options::{clients, number, seconds};
use crate::{build, clients::ClientKind};
use stage::Stage;
use std::{io::Write, path::PathBuf, thread, time::Duration};
use table::Figure;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill traffic [options]
  --parts a,b           of limit, fleet, breakers, advice, racks, crash; default all
  --lasting SECONDS     how long a limit or a slow breaker is measured, default 60
  --hold SECONDS        how long a breaker holds, default 10
  --limit BYTES         bytes per second for each library in the parts limit and fleet, default 5000000
  --slow BYTES          bytes per second that a slow breaker lets each library produce, default 600000
  --clients a,b         for limit and fleet, default java,librdkafka,franz; for breakers, default also kafka-python,sarama,kafkajs
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

const LIBRARIES: [ClientKind; 6] = [
    ClientKind::Java,
    ClientKind::Librdkafka,
    ClientKind::Franz,
    ClientKind::KafkaPython,
    ClientKind::Sarama,
    ClientKind::Kafkajs,
];
const PARTITIONS: u32 = 3;
/// The burst of a limit is used up by then.
const WARM_UP: Duration = Duration::from_secs(4);
const DEADLINE: Duration = Duration::from_secs(120);

/// The parts of one row run side by side. Most need the machine for themselves.
const SCHEDULE: [&[Part]; 5] = [
    &[Part { name: "limit", play: limits::through_one }],
    &[Part { name: "fleet", play: limits::through_two }],
    &[Part { name: "breakers", play: breakers::play }],
    &[Part { name: "advice", play: advice::play }],
    &[Part { name: "racks", play: racks::play }, Part { name: "crash", play: crash::play }],
];

/// The options of the drill.
#[derive(Debug, Clone)]
pub struct Options {
    parts: Vec<&'static str>,
    lasting: Duration,
    hold: Duration,
    limit: u32,
    slow: u32,
    /// `None`: each part has its default.
    clients: Option<Vec<ClientKind>>,
    binary: Option<PathBuf>,
}

struct Part {
    name: &'static str,
    play: fn(&Stage) -> Result<Vec<Figure>, String>,
}

impl Options {
    /// Reads the arguments after `drill traffic`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self {
            parts: part_names().collect(),
            lasting: Duration::from_secs(60),
            hold: Duration::from_secs(10),
            limit: 5_000_000,
            slow: 600_000,
            clients: None,
            binary: None,
        };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--parts" => options.parts = value()?.split(',').map(part_name).collect::<Result<_, _>>()?,
                "--limit" => options.limit = bytes(name, value()?)?,
                "--slow" => options.slow = bytes(name, value()?)?,
                "--lasting" => options.lasting = seconds(name, value()?)?,
                "--hold" => options.hold = seconds(name, value()?)?,
                "--clients" => options.clients = Some(clients(value()?)?),
                "--binary" => options.binary = Some(build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        if options.clients.as_ref().is_some_and(|chosen| chosen.contains(&ClientKind::Aiokafka)) {
            return Err("the driver of aiokafka cannot write large records or two topics".into());
        }
        Ok(options)
    }
}

fn bytes(name: &str, value: &str) -> Result<u32, String> {
    u32::try_from(number(name, value)?).map_err(|e| format!("{name}: {e}"))
}

fn part_names() -> impl Iterator<Item = &'static str> {
    SCHEDULE.into_iter().flatten().map(|part| part.name)
}

fn part_name(word: &str) -> Result<&'static str, String> {
    part_names().find(|name| *name == word).ok_or_else(|| format!("unknown part {word}\n{USAGE}"))
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let stage = Stage::start(options)?;
    print(table::HEAD)?;
    let mut figures = Vec::new();
    for parts in SCHEDULE {
        let chosen = parts.iter().filter(|part| options.parts.contains(&part.name));
        figures.extend(side_by_side(chosen, |part| play(part, &stage))?);
    }
    print(&table::foot(&figures))?;
    table::verdict(&figures)
}

/// A part that fails does not stop the others.
fn play(part: &Part, stage: &Stage) -> Result<Vec<Figure>, String> {
    let figures = (part.play)(stage).unwrap_or_else(|why| vec![Figure::failure(part.name, "", &why)]);
    print(&table::rows(&figures))?;
    Ok(figures)
}

/// Runs each item in a thread of its own.
fn side_by_side<T: Send>(
    items: impl Iterator<Item = T>,
    play: impl Fn(T) -> Result<Vec<Figure>, String> + Sync,
) -> Result<Vec<Figure>, String> {
    let play = &play;
    thread::scope(|scope| {
        let threads: Vec<_> = items.map(|item| scope.spawn(move || play(item))).collect();
        let mut figures = Vec::new();
        for thread in threads {
            figures.extend(thread.join().map_err(|_| "a thread of the drill panicked".to_owned())??);
        }
        Ok(figures)
    })
}

pub(super) fn print(text: &str) -> Result<(), String> {
    writeln!(std::io::stdout(), "{text}").map_err(|e| format!("standard output: {e}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_chosen_by_name() {
        let parse =
            |list: &str| Options::parse(&["--parts".into(), list.into()]).map(|options| options.parts);
        assert_eq!(parse("racks,limit"), Ok(vec!["racks", "limit"]));
        assert!(parse("limits").unwrap_err().starts_with("unknown part limits"));
        assert!(USAGE.contains(&part_names().collect::<Vec<_>>().join(", ")));
    }
}
