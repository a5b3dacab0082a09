//! The drill of an upgrade of Pointsman under traffic, on embedded brokers.
//!
//! The old binary switches and migrates. The new one takes over, and does both again. After each step groups stop with a commit, and
//! they continue only at the end. So the new binary has to read every kind of state and commit that the old one has written.

mod judge;
mod load;
mod stage;

use crate::build;
use load::Load;
use stage::{
    Stage,
    Step::{self, Migrate, Switch, TakeOver, Usage},
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::task::block_in_place;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill upgrade --from FILE [options]
  --from FILE           the pointsman of an earlier release
  --setup a,b           default all: chain, mesh, plain, fleet, plain-fleet. The plain ones have no standbys, the others one log
  --binary FILE         the pointsman to upgrade to, default: cargo build";

const LIMIT: Duration = Duration::from_secs(120);
const PARTITIONS: usize = 2;
/// The first one is migrated, and the second one stays on its chain.
const TOPICS: [&str; 2] = ["orders", "bills"];

const MESH: &str = "positions: one_log, chain: [a1, a2], routes: [{ topics: 'b-*', chain: [b1, b2] }]";
const PLAIN: &str = "chain: [a1], routes: [{ topics: 'b-*', chain: [b1] }]";

/// Each ends with a takeover, which reads what the new binary has stored.
#[rustfmt::skip]
const SETUPS: [Setup; 5] = [
    Setup { name: "chain", instances: 1, keys: "positions: one_log, chain: [a1, a2]", steps: &[
        Switch("a2"), Switch("a1"), Switch("a2"),
        TakeOver(0), Switch("a1"), Migrate("b1"), Switch("a2"), TakeOver(0),
    ] },
    Setup { name: "mesh", instances: 1, keys: MESH, steps: &[
        Switch("a2"), Migrate("b1"), Switch("b2"), Switch("a1"), Migrate("a1"), Switch("a2"), Migrate("b1"),
        TakeOver(0), Switch("b1"), Migrate("a1"), Switch("a1"), TakeOver(0),
    ] },
    Setup { name: "plain", instances: 1, keys: PLAIN, steps: &[
        Migrate("b1"), Migrate("a1"), Migrate("b1"),
        TakeOver(0), Migrate("a1"), Migrate("b1"), TakeOver(0),
    ] },
    Setup { name: "fleet", instances: 3, keys: MESH, steps: &[
        Switch("a2"), Switch("a1"),
        TakeOver(2), Usage, Switch("a2"), TakeOver(0), Switch("a1"),
        TakeOver(1), Switch("a2"), Migrate("b1"), Switch("b2"), TakeOver(0),
    ] },
    Setup { name: "plain-fleet", instances: 3, keys: PLAIN, steps: &[
        Migrate("b1"),
        TakeOver(2), Migrate("a1"), TakeOver(0), Usage, Migrate("b1"),
        TakeOver(1), Migrate("a1"), TakeOver(0),
    ] },
];

#[derive(Debug)]
struct Setup {
    name: &'static str,
    instances: u8,
    /// Of the virtual cluster.
    keys: &'static str,
    steps: &'static [Step],
}

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    from: PathBuf,
    binary: Option<PathBuf>,
    setups: Vec<&'static Setup>,
}

impl Options {
    /// Reads the arguments after `drill upgrade`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let (mut from, mut binary, mut setups) = (None, None, Vec::from_iter(&SETUPS));
        let named =
            |name| SETUPS.iter().find(|of| of.name == name).ok_or(format!("unknown set-up {name}\n{USAGE}"));
        for pair in args.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                ("--from", Some(value)) => from = Some(build::given(value)),
                ("--binary", Some(value)) => binary = Some(build::given(value)),
                ("--setup", Some(value)) => setups = value.split(',').map(named).collect::<Result<_, _>>()?,
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        Ok(Self { from: from.ok_or(format!("--from is required\n{USAGE}"))?, binary, setups })
    }
}

/// Runs the drill and prints a line for each topic. An error names the set-ups that have failed.
pub fn run(options: &Options) -> Result<(), String> {
    let new = options.binary.clone().map_or_else(build::debug, Ok)?;
    let mut failures = Vec::new();
    for setup in &options.setups {
        let logs = Path::new("target/drill").join(format!("upgrade-{}", setup.name));
        // Its end stops the clients of a set-up that has failed.
        let runtime = tokio::runtime::Runtime::new().map_err(|e| e.to_string())?;
        if let Err(why) = runtime.block_on(play(setup, [&options.from, &new], &logs)) {
            eprintln!("{}: {why}", setup.name);
            failures.push(format!("{} has failed; its logs are in {}", setup.name, logs.display()));
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

async fn play(setup: &Setup, [old, new]: [&Path; 2], logs: &Path) -> Result<(), String> {
    let mut stage = Stage::start(setup, old, logs).await?;
    let [mut moved, mut staying] = TOPICS.map(|topic| Load::start(stage.client(), topic));
    tokio::try_join!(moved.stop_groups(), staying.stop_groups())?;
    for step in setup.steps {
        eprintln!("{}: {step:?}{}", setup.name, block_in_place(|| stage.leader(new)));
        block_in_place(|| stage.take(*step, new))?;
        tokio::try_join!(moved.stop_groups(), staying.stop_groups())?;
    }
    let verdicts: [_; 2] = tokio::try_join!(moved.finish(), staying.finish())?.into();
    for (topic, verdict) in TOPICS.iter().zip(verdicts) {
        println!("{}, {topic}: {verdict}", setup.name);
    }
    Ok(())
}
