//! One seed or one [`family`] in this process: draws the day, plays it and reports the result.

use crate::{
    cases::{Case, Day},
    clean_copy, family, known, log, peers, plan,
    play::Play,
    setup::{self, Setup},
    stage::Stage,
    synchronous::{self, Script},
    sys,
};
use pointsman_control::clock::Clock;
use pointsman_core::log::Rule;
use pointsman_sandbox::Dialect;
use pointsman_testkit::{
    judge::{Class, Kind},
    rng::Rng,
};
use std::{env, fs, io, mem::ManuallyDrop, panic, path::PathBuf, process, thread, time::Duration};
use tracing::Level;

/// Futures are large without optimisation.
const STACK: usize = 64 << 20;
/// On a disk, each replacement of the state file starts a write.
const IN_MEMORY: &str = "/dev/shm";

/// How seeds are run.
#[derive(Clone, Copy)]
pub(crate) struct Manner {
    /// The level of the log that is printed.
    pub(crate) shown: Option<Level>,
    pub(crate) ignores_permit: bool,
    pub(crate) dialects: Option<[Dialect; 2]>,
    /// In seconds.
    pub(crate) rebalance_delay: Option<u8>,
    pub(crate) case: Option<&'static Case>,
    /// A seed that passes is reported too.
    pub(crate) reports_all: bool,
}

/// Runs seeds with a common start, and prints their reports. Returns whether they have passed, unless they [branch](family::branch).
pub(crate) fn run(seeds: &[u64], manner: Manner) -> io::Result<bool> {
    let seed = seeds[0];
    if setup::start_of(seed) != seed {
        family::expect(seeds);
    }
    pointsman_socket::raise_limit()?;
    let memory = Some(PathBuf::from(IN_MEMORY)).filter(|path| path.is_dir());
    let directory =
        memory.unwrap_or_else(env::temp_dir).join(format!("pointsman-simulation-{}", process::id()));
    // A killed process with the same id may have left its state.
    drop(fs::remove_dir_all(&directory));
    fs::create_dir(&directory)?;
    env::set_current_dir(&directory)?;
    let outcome = thread::Builder::new()
        .stack_size(STACK)
        .spawn(move || simulate(setup::start_of(seed), manner))?
        .join();
    fs::remove_dir_all(&directory)?;
    outcome.map_err(|_| io::Error::other("the simulator has panicked"))
}

fn simulate(seed: u64, manner: Manner) -> bool {
    let Manner { shown, ignores_permit, dialects, rebalance_delay, case, reports_all } = manner;
    sys::enter(seed);
    Clock::simulate_boot_time(sys::now);
    log::start(shown);
    let mut rng = Rng::new(seed);
    let with_brokers = |setup: Setup| Setup {
        dialects: dialects.unwrap_or(setup.dialects),
        rebalance_delay: rebalance_delay.map_or(setup.rebalance_delay, |of| Duration::from_secs(of.into())),
        ..setup
    };
    let (setup, steps) = match case {
        Some(case) => {
            let (setup, steps) = case.draw(seed, &mut rng);
            (with_brokers(setup), steps)
        }
        None => {
            let setup = with_brokers(Setup { ignores_permit, ..Setup::draw(seed, &mut rng) });
            let steps = plan::draw(&setup, &mut rng);
            (setup, steps)
        }
    };
    let mut script = case.and_then(|case| case.script).map(|script| script());
    let played = panic::catch_unwind(panic::AssertUnwindSafe(|| match case.and_then(|case| case.day) {
        Some(day) => play_own(&setup, day, rng),
        None => play(&setup, &steps, &mut script, rng),
    }));
    let played = played.unwrap_or_else(|_| Err("a panic".into()));
    let (summary, mut faults) = played.unwrap_or_else(|why| (String::new(), vec![why]));
    faults.extend(log::fault());
    let (has_passed, seed) = (faults.is_empty(), family::chosen().unwrap_or(seed));
    let mut lines = vec![format!("seed {seed} {}: {summary}", if has_passed { "passes" } else { "fails" })];
    lines.extend(faults.iter().map(|fault| format!("  {fault}")));
    if !has_passed || shown.is_some() {
        lines.push(format!("{setup:?}\n{}", setup.config(0).trim_end()));
        lines.extend(steps.iter().zip(1..).map(|(step, number)| format!("{number}. {step:?}")));
        lines.extend(script.map(|script| format!("{script:?}")));
        let flag = if ignores_permit { " --without-permit" } else { "" };
        let off = Rule::ALL.into_iter().find(|(_, rule)| !rule.holds());
        let flag = off.map_or(flag.to_owned(), |(name, _)| format!("{flag} --without {name}"));
        let case = case.map(|case| format!(" --case {}", case.name)).unwrap_or_default();
        let met = known::option();
        let case =
            dialects.map_or(case.clone(), |[first, second]| format!("{case} --dialects {first},{second}"));
        let delay =
            rebalance_delay.map(|seconds| format!(" --rebalance-delay {seconds}")).unwrap_or_default();
        lines
            .push(format!("replay: cargo xtask simulate --seed {seed}{flag}{case}{delay}{met} --log info\n"));
    }
    if reports_all || !has_passed {
        // One write, because other processes print too.
        let report = lines.join("\n") + "\n";
        print!("{report}");
    }
    if family::chosen().is_some() {
        process::exit((!has_passed).into());
    }
    has_passed
}

/// Like [`play`], for a case with a day of its own.
fn play_own(setup: &Setup, day: Day, rng: Rng) -> Result<(String, Vec<String>), String> {
    // The process ends next, which frees everything faster.
    day(&mut ManuallyDrop::new(Stage::new(setup, rng)?))?;
    Ok((format!("{:.0?}, digest {:016x}", sys::now(), sys::digest()), Vec::new()))
}

/// A summary, and the faults.
fn play(
    setup: &Setup,
    steps: &[plan::Step],
    script: &mut Option<Script>,
    rng: Rng,
) -> Result<(String, Vec<String>), String> {
    if setup.clean_copies.is_some() {
        return clean_copy::play(setup, rng);
    } else if setup.is_lagging || (setup.is_lean() && setup.synchronous.is_some()) {
        return synchronous::play(setup, script, rng);
    } else if setup.is_lean() {
        return peers::play(setup, rng);
    }
    // The process ends next, which frees everything faster.
    let mut play = ManuallyDrop::new(Play::new(setup, rng)?);
    let faults = match play.run(steps) {
        Ok(objection) => {
            [play.findings(|kind| kind.class() == Class::Fault), Vec::from_iter(objection)].concat()
        }
        // Other findings would count records that are only in flight, and effects of the event that has not ended.
        Err(why) => {
            let is_certain = |kind| {
                matches!(
                    kind,
                    Kind::FalseGreen
                        | Kind::Uncopied
                        | Kind::AbortedRead
                        | Kind::NeverWritten
                        | Kind::OffsetReused
                )
            };
            [vec![why], play.findings(is_certain)].concat()
        }
    };
    play.findings(|kind| kind.class() != Class::Fault).iter().for_each(|line| log::note(line));
    let (witnessed, faults) = play.judge_witnesses(faults);
    let ((written, read), time, digest) = (play.records(), sys::now(), sys::digest());
    Ok((
        format!("{time:.0?}, {written} records written, {read} read, {witnessed}digest {digest:016x}"),
        faults,
    ))
}
