//! The parts of `drill fleet`: what each runs, and which run side by side. [`goals`] judges their results.

use super::{
    Setup,
    goals::{self, Row},
    trial::Trial,
};
use crate::{
    build,
    clients::{ClientKind, Reset},
    drill::{Options, pingpong, run::turns},
    process, tools,
};
use std::{
    io::Write,
    path::PathBuf,
    process::Command,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

const LIBRARIES: [ClientKind; 3] = [ClientKind::Java, ClientKind::Librdkafka, ClientKind::Franz];

/// Runs a part, which has this name.
type Run = fn(&Plan, &'static str) -> Result<Vec<Row>, String>;

/// Lane 0 measures times, and has the machine to itself. The other lanes follow it, side by side.
const PARTS: [(&str, usize, Run); 14] = [
    ("switch", 0, |plan, name| plan.switches(name, false, false)),
    ("one-log", 0, |plan, name| plan.switches(name, false, true)),
    ("mirror", 0, |plan, name| plan.switches(name, true, false)),
    ("leader", 0, |plan, name| plan.trial(name, Trial::Leader, 0)),
    ("failover", 0, Plan::failovers),
    ("outage", 1, |plan, name| plan.trial(name, Trial::Outage, plan.size(600, 20))),
    ("stop", 2, |plan, name| plan.trial(name, Trial::Stop, plan.size(30, 5))),
    ("clock", 2, |plan, name| plan.trial(name, Trial::Clock, 0)),
    ("dealt", 2, |plan, name| plan.trial(name, Trial::Dealt, 15)),
    ("etcd", 3, |plan, name| plan.trial(name, Trial::Etcd, 8)),
    ("member", 3, |plan, name| plan.trial(name, Trial::Member, 2)),
    ("takeover", 3, |plan, name| plan.trial(name, Trial::Takeover, 0)),
    ("blind", 3, |plan, name| plan.trial(name, Trial::Blind, 10)),
    ("simulation", 4, |plan, _| simulate(plan.size(10_000, 200))),
];
const LANES: usize = 5;

/// Which parts are run, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    parts: Vec<&'static str>,
    quick: bool,
    binary: Option<PathBuf>,
}

impl Plan {
    /// Whether the arguments after `drill fleet` ask for the table, and not for one of the other drills.
    pub(super) fn is_meant(args: &[String]) -> bool {
        args.iter().any(|word| word == "--parts" || word == "--quick")
            || args.chunks(2).all(|pair| pair[0] == "--binary")
    }

    pub(super) fn parse(args: &[String]) -> Result<Self, String> {
        let names = PARTS.map(|(name, ..)| name);
        let known = |word: &str| {
            let found = names.into_iter().find(|name| *name == word);
            found.ok_or_else(|| format!("unknown part {word:?}; there are: {}", names.join(", ")))
        };
        let (mut plan, mut words) = (Self { parts: names.to_vec(), quick: false, binary: None }, args.iter());
        while let Some(name) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("{name} needs a value\n{}", super::USAGE));
            match name.as_str() {
                "--parts" => plan.parts = value()?.split(',').map(known).collect::<Result<_, _>>()?,
                "--quick" => plan.quick = true,
                "--binary" => plan.binary = Some(build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{}", super::USAGE)),
            }
        }
        Ok(plan)
    }

    /// Prints the table on the standard output, and everything else on the error output. An error names the parts that missed a goal.
    pub(super) fn run(&self) -> Result<(), String> {
        let binary = self.binary.clone().map_or_else(build::pointsman, Ok)?;
        let plan = &Self { binary: Some(binary), ..self.clone() };
        let version = process::run("etcd", Command::new(tools::etcd()?).arg("--version"))?;
        print(&format!("{}\n\n{}", version.lines().next().unwrap_or_default(), goals::HEAD));
        let mut missed = plan.lane(0);
        thread::scope(|scope| {
            let lanes: Vec<_> = (1..LANES).map(|lane| scope.spawn(move || plan.lane(lane))).collect();
            for lane in lanes {
                missed.extend(lane.join().unwrap_or_else(|_| vec!["a part that panicked"]));
            }
        });
        if missed.is_empty() { Ok(()) } else { Err(format!("goals missed in: {}", missed.join(", "))) }
    }

    /// Runs the chosen parts of a lane in turn. Returns those that missed a goal.
    fn lane(&self, number: usize) -> Vec<&'static str> {
        let mut missed = Vec::new();
        let chosen = PARTS.into_iter().filter(|(name, lane, _)| *lane == number && self.parts.contains(name));
        for (name, _, run) in chosen {
            eprintln!("part {name} begins");
            let begun = Instant::now();
            let (rows, load) = with_load(|| run(self, name));
            let rows = rows.unwrap_or_else(|why| {
                eprintln!("part {name}: {why}");
                vec![goals::unfinished(&why)]
            });
            eprintln!("part {name} took {} s", begun.elapsed().as_secs());
            print(&rows.iter().map(|row| row.markdown(name, self.quick)).collect::<Vec<_>>().join("\n"));
            if number == 0 {
                let cores = thread::available_parallelism().map_or(1, usize::from);
                print(&format!("| `{name}`: load average | | {} on {cores} cores | |", describe(load)));
            }
            missed.extend(rows.iter().any(|row| !row.reached).then_some(name));
        }
        missed
    }

    fn size<T>(&self, full: T, quick: T) -> T {
        if self.quick { quick } else { full }
    }

    /// No broker dies under this load, so probes are patient: clients that start must not cause a failover.
    fn load(&self, setup: Setup) -> pingpong::Options {
        pingpong::Options {
            clients: LIBRARIES.to_vec(),
            pause: (1_000, 2_000),
            binary: self.binary.clone(),
            fleet: Some(Setup { patient: true, seed: 1, ..setup }),
            ..pingpong::Options::default()
        }
    }

    fn switches(&self, part: &'static str, mirror: bool, one_log: bool) -> Result<Vec<Row>, String> {
        let options = pingpong::Options {
            switches: self.size(50, 6),
            // 21 producers, and 2,016 records a second.
            producers: self.size(7, 2),
            rate: 96,
            // The load must leave CPU time to the fleet. The linger time counts as silence, so it is short.
            linger_ms: Some(50),
            brokers: 1,
            mirror,
            one_log,
            ..self.load(Setup { part, ..Setup::default() })
        };
        Ok(goals::switches(&options, &pingpong::tally(&options)?))
    }

    /// `seconds`: how long each fault lasts.
    fn trial(&self, part: &'static str, trial: Trial, seconds: u64) -> Result<Vec<Row>, String> {
        let outage = Duration::from_secs(seconds);
        let dealt = trial == Trial::Dealt;
        let runs = if dealt { 4 } else { 10 };
        let options = pingpong::Options {
            switches: if trial.has_switches() { self.size(runs, 2) } else { 0 },
            brokers: 1,
            rate: if trial == Trial::Outage { 20 } else { 100 },
            ..self.load(Setup { part, trial: Some(trial), outage, dealt, ..Setup::default() })
        };
        Ok(goals::trial(trial, options.switches, seconds, &pingpong::tally(&options)?))
    }

    fn failovers(&self, part: &'static str) -> Result<Vec<Row>, String> {
        let options = Options {
            runs: self.size(20, 2),
            reset: Reset::Latest,
            observe: Duration::from_secs(60),
            // Clients leave a cluster only when it fails.
            hold: Duration::from_secs(24 * 3600),
            binary: self.binary.clone(),
            fleet: Some(Setup { part, kills_instance: true, ..Setup::default() }),
            ..Options::default()
        };
        let with_instance = self.size(usize::from(super::INSTANCES), 1);
        Ok(goals::failovers(options.runs, with_instance, &turns::run(&options, with_instance)?))
    }
}

/// Also returns the load average of one minute, sampled every 5 s during the work.
fn with_load<T>(work: impl FnOnce() -> T) -> (T, Vec<f64>) {
    let (working, ended) = mpsc::channel::<()>();
    let sampler = thread::spawn(move || {
        let mut samples = vec![process::load_average()];
        while ended.recv_timeout(Duration::from_secs(5)) == Err(RecvTimeoutError::Timeout) {
            samples.push(process::load_average());
        }
        samples
    });
    let result = work();
    drop(working);
    (result, sampler.join().unwrap_or_default())
}

fn describe(mut load: Vec<f64>) -> String {
    load.sort_by(f64::total_cmp);
    let figures = load.get(load.len() / 2).zip(load.last());
    figures
        .map_or_else(|| "unknown".to_owned(), |(median, worst)| format!("p50 {median:.1}, worst {worst:.1}"))
}

/// A reader that has gone away must not end the parts that still run.
fn print(lines: &str) {
    drop(writeln!(std::io::stdout(), "{lines}"));
}

#[cfg(feature = "sim")]
fn simulate(seeds: u64) -> Result<Vec<Row>, String> {
    use crate::sim::fleet::{Guard, run};
    // On Linux this applies to one thread. The parts beside it have leases to keep.
    rustix::process::nice(19).map_err(|e| format!("nice: {e}"))?;
    let broken: Vec<String> = (0..seeds).filter_map(|seed| run(seed, None).err()).collect();
    let is_found = |guard: &&Guard| (0..2_000).any(|seed| run(seed, Some(**guard)).is_err());
    Ok(goals::simulation(seeds, &broken, Guard::ALL.iter().filter(is_found).count(), Guard::ALL.len()))
}

#[cfg(not(feature = "sim"))]
fn simulate(_: u64) -> Result<Vec<Row>, String> {
    Err("this drill was built without the feature `sim`; start it as `cargo xtask drill fleet`".into())
}

#[cfg(test)]
mod tests {
    use super::{super::Drill, *};

    fn parse(text: &str) -> Result<Drill, String> {
        Drill::parse(&text.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn the_table_is_the_default_and_the_other_forms_stay() {
        assert!(matches!(parse(""), Ok(Drill::Table(plan)) if plan.parts.len() == PARTS.len()));
        assert!(matches!(parse("--binary pointsman"), Ok(Drill::Table(_))));
        let chosen = Plan { parts: vec!["stop", "leader"], quick: true, binary: None };
        assert!(matches!(parse("--parts stop,leader --quick"), Ok(Drill::Table(plan)) if plan == chosen));
        assert!(matches!(parse("--only stop"), Ok(Drill::Pingpong(_))));
        assert!(matches!(parse("failover --binary pointsman"), Ok(Drill::Failover(_))));
        for wrong in ["--parts", "--parts x", "--quick --dealt", "failover --quick"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn every_part_has_a_lane_and_is_in_the_help() {
        for (name, lane, _) in PARTS {
            assert!(lane < LANES && super::super::USAGE.contains(name), "{name}");
        }
    }
}
