//! One seed in this process: draws the day, plays it and prints the result.

use crate::{log, plan, play::Play, setup::Setup, sys};
use pointsman_control::clock::Clock;
use pointsman_testkit::{judge::Class, rng::Rng};
use std::{env, fs, io, panic, path::PathBuf, process, thread};
use tracing::Level;

/// Futures are large without optimisation.
const STACK: usize = 64 << 20;
/// On a disk, each replacement of the state file starts a write.
const IN_MEMORY: &str = "/dev/shm";

/// Returns whether the seed has passed.
pub(crate) fn run(seed: u64, shown: Option<Level>) -> io::Result<bool> {
    pointsman_socket::raise_limit()?;
    let memory = Some(PathBuf::from(IN_MEMORY)).filter(|path| path.is_dir());
    let directory =
        memory.unwrap_or_else(env::temp_dir).join(format!("pointsman-simulation-{}", process::id()));
    // A killed process with the same id may have left its state.
    drop(fs::remove_dir_all(&directory));
    fs::create_dir(&directory)?;
    env::set_current_dir(&directory)?;
    let passed = thread::Builder::new().stack_size(STACK).spawn(move || simulate(seed, shown))?.join();
    fs::remove_dir_all(&directory)?;
    Ok(passed.unwrap_or(false))
}

fn simulate(seed: u64, shown: Option<Level>) -> bool {
    sys::enter(seed);
    Clock::simulate_boot_time(sys::now);
    log::start(shown);
    let mut rng = Rng::new(seed);
    let setup = Setup::draw(&mut rng);
    let steps = plan::draw(&setup, &mut rng);
    let played = panic::catch_unwind(|| play(&setup, &steps, rng)).unwrap_or_else(|_| Err("a panic".into()));
    let (summary, mut faults) = played.unwrap_or_else(|why| (String::new(), vec![why]));
    faults.extend(log::fault());
    println!("seed {seed} {}: {summary}", if faults.is_empty() { "passes" } else { "fails" });
    faults.iter().for_each(|fault| println!("  {fault}"));
    if !faults.is_empty() || shown.is_some() {
        print!("{setup:?}\n{}", setup.config(0));
        steps.iter().zip(1..).for_each(|(step, number)| println!("{number}. {step:?}"));
        println!("replay: cargo xtask simulate --seed {seed} --log info\n");
    }
    faults.is_empty()
}

/// A summary, and the faults.
fn play(setup: &Setup, steps: &[plan::Step], rng: Rng) -> Result<(String, Vec<String>), String> {
    let mut play = Play::new(setup, rng)?;
    // After a failed step the judge would count records that are only in flight.
    let faults =
        play.run(steps).map_or_else(|why| vec![why], |()| play.findings(|kind| kind.class() == Class::Fault));
    play.findings(|kind| kind.class() != Class::Fault).iter().for_each(|line| log::note(line));
    let ((written, read), time, digest) = (play.records(), sys::now(), sys::digest());
    Ok((format!("{time:.0?}, {written} records written, {read} read, digest {digest:016x}"), faults))
}
