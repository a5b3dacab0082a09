//! The drill `migrate --one-log`: a topic moves between two chains of two independent clusters, which switch and fail over.
//!
//! Planned moves must be exact, so their producers end and are judged first. Other producers write during the failovers, which may repeat
//! records. The same groups read throughout.

mod judge;
mod stage;

use std::thread::sleep;
use std::time::Duration;

use super::bench::now_ns;
use super::options::number;
use super::pingpong::{self, migrate};
use super::traffic::{self, table};
use crate::clients::{Driver, Mode, Reset};
use crate::history::ClientHistory;
use crate::rng::Rng;
use stage::{LIMIT, Stage, wait_progress};
use table::Figure;

/// The option of `drill migrate` that chooses this drill.
pub const FLAG: &str = "--one-log";
const FAILOVERS: &str = "--failovers";
/// How long consumers are stopped before a cluster is killed, so that it has unread records.
const BACKLOG: Duration = Duration::from_secs(1);
/// How long consumers face a former cluster that is down: more than a heartbeat.
const OUTAGE: Duration = Duration::from_secs(5);

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    common: pingpong::Options,
    failovers: usize,
}

/// Reads the arguments after `drill migrate`.
pub fn options(args: &[String]) -> Result<Options, String> {
    let (mut args, mut failovers) = (args.to_vec(), 2);
    if let Some(at) = args.iter().position(|arg| arg == FAILOVERS) {
        let value =
            args.get(at + 1).ok_or_else(|| format!("{FAILOVERS} needs a value\n{}", migrate::USAGE))?;
        failovers = if value == "0" { 0 } else { number(FAILOVERS, value)? };
        args.drain(at..at + 2);
    }
    let common = migrate::options(&args)?;
    let observes = args.iter().any(|arg| arg == "--observe");
    if observes || common.crash.is_some() || common.goals || common.json || common.producers > 1 {
        return Err(format!(
            "{FLAG} excludes --crash, --goals, --json, --observe and --producers\n{}",
            migrate::USAGE
        ));
    }
    Ok(Options { common, failovers })
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let stage = Stage::start(&options.common)?;
    let consumers = stage.drivers(Mode::Consume, "")?;
    let mut drill = Drill { consumers, stage, since: 0, figures: Vec::new() };
    let played = drill.planned(&options.common).and_then(|()| drill.failovers(options.failovers));
    let mut figures = drill.figures;
    figures.extend(played.err().map(|why| Figure::failure("the drill", "", &why)));
    traffic::print(&format!("{}\n{}\n\n{}", table::HEAD, table::rows(&figures), table::counts(&figures)))?;
    table::verdict(&figures)
}

struct Drill {
    consumers: Vec<Driver>,
    stage: Stage,
    /// Consumers must get the records that were acknowledged since this moment.
    since: u64,
    figures: Vec<Figure>,
}

impl Drill {
    /// One or two planned switches of any chain come before each migration.
    fn planned(&mut self, options: &pingpong::Options) -> Result<(), String> {
        let producers = self.stage.drivers(Mode::Produce, "")?;
        wait_progress(&producers, 0)?;
        wait_progress(&self.consumers, 0)?;
        if options.reset == Reset::Latest {
            self.since = now_ns();
        }
        let (mut rng, mut moves) = (Rng::new(options.seed), Vec::new());
        let pause = |rng: &mut Rng| {
            sleep(rng.ms(options.pause.0, options.pause.1));
            now_ns()
        };
        for _ in 0..options.switches {
            for _ in 0..=rng.below(2) {
                moves.push(pause(&mut rng));
                self.stage.switch(rng.below(2))?;
            }
            moves.push(pause(&mut rng));
            self.stage.migrate()?;
        }
        wait_progress(&producers, now_ns())?;
        let (produced, consumed) = self.finish(producers);
        let done = format!("{} migrations and {} switches", options.switches, moves.len() - options.switches);
        self.figures.push(Figure::without_goal("planned: moves", "", &done));
        let logs = self.stage.logs()?;
        self.figures.extend(judge::delivery("planned", &produced, &consumed, &logs, self.since));
        self.figures.extend(judge::exactness(&produced, &consumed, &logs, &moves));
        Ok(())
    }

    fn failovers(&mut self, count: usize) -> Result<(), String> {
        if count == 0 {
            return Ok(());
        }
        let producers = self.stage.drivers(Mode::Produce, "2")?;
        for number in 0..count {
            self.catch_up(&producers)?;
            self.fail_over(&producers, number % 2 == 1)?;
        }
        self.catch_up(&producers)?;
        let (produced, consumed) = self.finish(producers);
        self.figures.extend(judge::delivery("failovers", &produced, &consumed, &self.stage.logs()?, 0));
        Ok(())
    }

    /// Kills the cluster that has the newest records while consumers are behind, and starts it again. `migrates`: the topic leaves it first.
    fn fail_over(&mut self, producers: &[Driver], migrates: bool) -> Result<(), String> {
        let chain = self.stage.current;
        self.consumers.iter_mut().for_each(Driver::pause);
        sleep(BACKLOG);
        let migrated = if migrates { self.stage.migrate() } else { Ok(()) };
        let killed = migrated.and_then(|()| self.stage.kill_active(chain));
        self.consumers.iter_mut().for_each(Driver::resume);
        let lost = killed?;
        if migrates {
            wait_progress(producers, now_ns())?;
            sleep(OUTAGE);
        } else {
            self.catch_up(producers).map_err(|why| format!("while {lost} is down: {why}"))?;
        }
        self.stage.restart(lost)
    }

    /// Waits until each producer writes, and each consumer has the newest record of each.
    fn catch_up(&self, producers: &[Driver]) -> Result<(), String> {
        wait_progress(producers, now_ns())?;
        let newest = |producer: &Driver| {
            producer.look(|events| ClientHistory::new(producer.client(), events, &[]).acks.pop())
        };
        let acks = producers.iter().filter_map(newest).collect();
        stage::wait_consumed(&self.consumers, &[ClientHistory { acks, ..ClientHistory::default() }], 0)
    }

    /// Ends these producers and lets the consumers read everything. Returns what both have seen so far.
    fn finish(&self, mut producers: Vec<Driver>) -> (Vec<ClientHistory>, Vec<ClientHistory>) {
        producers.iter_mut().for_each(Driver::stop);
        let history = |producer: Driver| {
            let name = producer.client().to_owned();
            ClientHistory::new(&name, &producer.finish(LIMIT), &[])
        };
        let produced: Vec<ClientHistory> = producers.into_iter().map(history).collect();
        // The table counts what has not come by then.
        let _ = stage::wait_consumed(&self.consumers, &produced, self.since);
        (produced, self.consumers.iter().map(stage::consumed).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failovers_are_read_beside_the_common_options_and_nonsense_is_refused() {
        let parse = |text: &str| {
            let read = options(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
            read.ok().map(|options| (options.common.switches, options.failovers))
        };
        assert_eq!(parse("--one-log"), Some((40, 2)));
        assert_eq!(parse("--one-log --failovers 0 --switches 3"), Some((3, 0)));
        for wrong in ["--failovers", "--failovers x", "--crash kept", "--transactions", "--goals"] {
            assert_eq!(parse(&format!("--one-log {wrong}")), None, "{wrong}");
        }
    }
}
