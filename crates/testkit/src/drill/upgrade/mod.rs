//! The drill of an upgrade of Pointsman under traffic, on embedded brokers.
//!
//! The old binary switches and migrates. The new one takes over, and does both again. After each step groups stop with a commit, and
//! they continue only at the end. So the new binary has to read every kind of state and commit that the old one has written.
//! With replication the active cluster is lost before that, so they read the copy that both binaries have made. A fleet with peers also has transactions.

mod broker;
mod content;
mod group;
mod load;
mod payer;
mod record;
mod stage;
mod transaction;

use super::trial::Trial;
use crate::judge::promises::{Event, Mode};
use crate::{build, process};
use load::Load;
use payer::Payer;
use stage::{
    Fleet, Stage,
    Step::{self, Lose, Migrate, Return, Switch, TakeOver, Usage, Verify},
};
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tokio::task::block_in_place;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill upgrade --from FILE [options]
  --from FILE           the pointsman of an earlier release
  --setup a,b           default: all that this release has
                        without standbys: plain, plain-fleet
                        with one log: chain, mesh, fleet
                        with replication: copy, synchronous, copy-peers, synchronous-peers
  --binary FILE         the pointsman to upgrade to, default: cargo build
  --record DIR          no upgrade: write the cases of stored data that DIR lacks, for the tests of this release
  --cases a,b           with --record: only these cases";

const LIMIT: Duration = Duration::from_secs(120);
const PARTITIONS: usize = 2;
/// The first one is migrated, and the second one stays on its chain.
const TOPICS: [&str; 2] = ["orders", "bills"];

const MESH: &str = "positions: one_log, chain: [a1, a2], routes: [{ topics: 'b-*', chain: [b1, b2] }]";
const PLAIN: &str = "chain: [a1], routes: [{ topics: 'b-*', chain: [b1] }]";
const COPY: &str = "replication: asynchronous, chain: [a1, a2]";
const SYNCHRONOUS: &str = "replication: synchronous, chain: [a1, a2]";

/// Each ends with a takeover, which reads what the new binary has stored.
#[rustfmt::skip]
const SETUPS: [Setup; 9] = [
    Setup { name: "chain", fleet: Fleet::None, keys: "positions: one_log, chain: [a1, a2]", steps: &[
        Switch("a2"), Switch("a1"), Switch("a2"),
        TakeOver(0), Switch("a1"), Migrate("b1"), Switch("a2"), TakeOver(0),
    ] },
    Setup { name: "mesh", fleet: Fleet::None, keys: MESH, steps: &[
        Switch("a2"), Migrate("b1"), Switch("b2"), Switch("a1"), Migrate("a1"), Switch("a2"), Migrate("b1"),
        TakeOver(0), Switch("b1"), Migrate("a1"), Switch("a1"), TakeOver(0),
    ] },
    Setup { name: "plain", fleet: Fleet::None, keys: PLAIN, steps: &[
        Migrate("b1"), Migrate("a1"), Migrate("b1"),
        TakeOver(0), Migrate("a1"), Migrate("b1"), TakeOver(0),
    ] },
    Setup { name: "fleet", fleet: Fleet::Fence, keys: MESH, steps: &[
        Switch("a2"), Switch("a1"),
        TakeOver(2), Usage, Switch("a2"), TakeOver(0), Switch("a1"),
        TakeOver(1), Switch("a2"), Migrate("b1"), Switch("b2"), TakeOver(0),
    ] },
    Setup { name: "plain-fleet", fleet: Fleet::Fence, keys: PLAIN, steps: &[
        Migrate("b1"),
        TakeOver(2), Migrate("a1"), TakeOver(0), Usage, Migrate("b1"),
        TakeOver(1), Migrate("a1"), TakeOver(0),
    ] },
    // The old binary leaves a standby that is behind.
    Setup { name: "copy", fleet: Fleet::None, keys: COPY, steps: &[
        Verify, Switch("a2"), Migrate("b1"), Switch("a1"), Lose("a2"),
        TakeOver(0), Return("a2"), Verify, Switch("a2"), Migrate("a1"), TakeOver(0),
    ] },
    // The old binary fails over, and the new one takes the lost cluster back.
    Setup { name: "synchronous", fleet: Fleet::None, keys: SYNCHRONOUS, steps: &[
        Verify, Switch("a2"), Verify, Lose("a2"),
        TakeOver(0), Return("a2"), Verify, Switch("a2"), TakeOver(0),
    ] },
    Setup { name: "copy-peers", fleet: Fleet::Peers, keys: COPY, steps: &[
        Verify, Switch("a2"), Migrate("b1"),
        TakeOver(2), Usage, Verify, Switch("a1"), TakeOver(0), Verify, Lose("a1"), Return("a1"), Verify,
        TakeOver(1), Migrate("a1"), Switch("a1"), TakeOver(0),
    ] },
    Setup { name: "synchronous-peers", fleet: Fleet::Peers, keys: SYNCHRONOUS, steps: &[
        Verify, Switch("a2"),
        TakeOver(2), Verify, Lose("a2"), TakeOver(0), Return("a2"), Verify, Switch("a2"),
        TakeOver(1), Verify, Switch("a1"), TakeOver(0),
    ] },
];

#[derive(Debug)]
struct Setup {
    name: &'static str,
    fleet: Fleet,
    /// Of the virtual cluster.
    keys: &'static str,
    steps: &'static [Step],
}

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    from: PathBuf,
    binary: Option<PathBuf>,
    /// Empty: all that the old binary has.
    setups: Vec<&'static Setup>,
    record: Option<PathBuf>,
    /// Empty: all.
    cases: Vec<String>,
}

impl Setup {
    fn is_replicated(&self) -> bool {
        self.keys.contains("replication:")
    }

    fn mode(&self) -> Mode {
        match self.keys {
            SYNCHRONOUS => Mode::Synchronous,
            COPY => Mode::Asynchronous,
            PLAIN => Mode::SwitchPoint,
            _ => Mode::OneLog,
        }
    }

    fn logs(&self) -> PathBuf {
        Path::new("target/drill").join(format!("upgrade-{}", self.name))
    }

    fn failure(&self) -> String {
        format!("{} has failed; its logs are in {}", self.name, self.logs().display())
    }
}

impl Options {
    /// Reads the arguments after `drill upgrade`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let (mut from, mut binary, mut record, mut setups) = (None, None, None, Vec::new());
        let mut cases = Vec::new();
        let named =
            |name| SETUPS.iter().find(|of| of.name == name).ok_or(format!("unknown set-up {name}\n{USAGE}"));
        for pair in args.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                ("--from", Some(value)) => from = Some(build::given(value)),
                ("--binary", Some(value)) => binary = Some(build::given(value)),
                ("--record", Some(value)) => record = Some(build::given(value)),
                ("--cases", Some(value)) => cases = value.split(',').map(Into::into).collect(),
                ("--setup", Some(value)) => setups = value.split(',').map(named).collect::<Result<_, _>>()?,
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        Ok(Self { from: from.ok_or(format!("--from is required\n{USAGE}"))?, binary, setups, record, cases })
    }

    fn setups(&self) -> Result<Vec<&'static Setup>, String> {
        let help = process::run("the old binary", Command::new(&self.from).arg("--help"))?;
        let replicates = help.contains("\n  replication ");
        let wanted = if self.setups.is_empty() { Vec::from_iter(&SETUPS) } else { self.setups.clone() };
        let (possible, others): (Vec<_>, Vec<_>) =
            wanted.into_iter().partition(|setup| replicates || !setup.is_replicated());
        for setup in others {
            let why = format!("{} is not run: the old binary has no replication", setup.name);
            if !self.setups.is_empty() {
                return Err(why);
            }
            println!("{why}");
        }
        Ok(possible)
    }
}

/// Runs the drill and prints a line for each topic. An error names the set-ups that have failed.
pub fn run(options: &Options) -> Result<(), String> {
    if let Some(directory) = &options.record {
        return record::run(&options.from, directory, &options.cases);
    }
    let setups = options.setups()?;
    let new = options.binary.clone().map_or_else(build::debug, Ok)?;
    let mut failures = Vec::new();
    for setup in setups {
        // Its end stops the clients of a set-up that has failed.
        let runtime = tokio::runtime::Runtime::new().map_err(|e| e.to_string())?;
        if let Err(why) = runtime.block_on(play(setup, [&options.from, &new])) {
            eprintln!("{}: {why}", setup.name);
            failures.push(setup.failure());
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

async fn play(setup: &Setup, [old, new]: [&Path; 2]) -> Result<(), String> {
    let mut stage = Stage::start(setup, old).await?;
    let mut trial = Trial::new(setup.mode());
    let [mut moved, mut staying] =
        TOPICS.map(|topic| Load::start(stage.client().config(), topic, trial.clock));
    tokio::try_join!(moved.stop_groups(), staying.stop_groups())?;
    let mut payer = None;
    if setup.fleet == Fleet::Peers {
        stage.clusters["a1"].create_topic(payer::TOPIC, PARTITIONS, 1, &[])?;
        payer.insert(Payer::start(stage.client().config(), trial.clock)).await_commit().await?;
    }
    for step in setup.steps {
        eprintln!("{}: {step:?}{}", setup.name, block_in_place(|| stage.leader(new)));
        let [active, _] = block_in_place(|| stage.roles())?;
        if setup.is_replicated() && *step == Lose(active) {
            block_in_place(|| stage.await_commits())?;
        }
        let begun = trial.now();
        block_in_place(|| stage.take(*step, new))?;
        tokio::try_join!(moved.stop_groups(), staying.stop_groups())?;
        if let Some(payer) = &mut payer {
            payer.await_commit().await?;
        }
        match *step {
            Switch(_) => trial.note(Event::Switch, begun),
            Migrate(_) => trial.note(Event::Migration, begun),
            TakeOver(_) if setup.fleet == Fleet::Peers => trial.note(Event::Instance, begun),
            TakeOver(_) => trial.note(Event::LoneInstance, begun),
            Lose(cluster) if cluster == active => trial.note_failover(begun),
            Lose(_) => trial.note(Event::Standby, begun),
            Return(_) => trial.note_return(begun, true),
            Usage | Verify => {}
        }
    }
    let acks = tokio::try_join!(moved.stop_producer(), staying.stop_producer())?;
    let payments = match payer {
        Some(payer) => Some(payer.stop().await?),
        None => None,
    };
    if setup.is_replicated() {
        block_in_place(|| {
            stage.take(Verify, new)?;
            stage.await_commits()?;
            let (begun, [active, _]) = (trial.now(), stage.roles()?);
            stage.take(Lose(active), new).map(|()| trial.note_failover(begun))
        })?;
    }
    if let Some(payments) = payments {
        println!("{}, {}: {}", setup.name, payer::TOPIC, payments.judge(trial.clone()).await?);
    }
    let verdicts: [_; 2] =
        tokio::try_join!(moved.finish(trial.clone(), acks.0), staying.finish(trial, acks.1))?.into();
    for (topic, verdict) in TOPICS.iter().zip(verdicts) {
        println!("{}, {topic}: {verdict}", setup.name);
    }
    Ok(())
}
