//! Seeds with a [common start](crate::setup::start_of). It costs as much as the rest of a lean day, so it runs once, and each seed continues in
//! a copy of the process. A seed that runs alone takes the same way.

use crate::{stage::Stage, sys};
use pointsman_testkit::rng::Rng;
use std::{env, fs, io, path::PathBuf, process, sync::OnceLock};

/// The most seeds in one family. The exit code of its process counts those that fail.
pub(crate) const LARGEST: usize = 100;

static SEEDS: OnceLock<Vec<u64>> = OnceLock::new();
static CHOSEN: OnceLock<u64> = OnceLock::new();

/// Names the seeds that continue at [`branch`].
pub(crate) fn expect(seeds: &[u64]) {
    SEEDS.get_or_init(|| seeds.to_vec());
}

/// The seed of this copy of the process.
pub(crate) fn chosen() -> Option<u64> {
    CHOSEN.get().copied()
}

/// Ends the start. It returns once for each expected seed, in a process of its own; this one then exits.
pub(crate) fn branch(stage: &mut Stage) -> Result<(), String> {
    let Some(seeds) = SEEDS.get().filter(|_| chosen().is_none()) else { return Ok(()) };
    if !stage.machine.end_threads() {
        return Err("a blocking thread does not end".into());
    }
    let seed = fork_each(seeds).map_err(|error| format!("no process for a seed: {error}"))?;
    CHOSEN.get_or_init(|| seed);
    sys::reseed(seed);
    stage.rng = Rng::new(seed);
    stage.machine.rng = Rng::new(stage.rng.bits());
    Ok(())
}

fn fork_each(seeds: &[u64]) -> io::Result<u64> {
    let (files, mut failed) = (read_files()?, 0);
    for seed in seeds {
        // This process keeps its lock on the old files, which a restart in the fork could not take.
        read_files()?.iter().try_for_each(|(path, _)| fs::remove_file(path))?;
        files.iter().try_for_each(|(path, content)| fs::write(path, content))?;
        if sys::process::split()?.is_none() {
            return Ok(*seed);
        }
        failed += crate::count_failures(&[*seed], sys::process::wait()?.1);
    }
    fs::remove_dir_all(env::current_dir()?)?;
    process::exit(failed.into())
}

/// The state of a single instance, which a fork does not copy.
fn read_files() -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    fs::read_dir(".")?
        .map(|entry| entry.and_then(|entry| Ok((entry.path(), fs::read(entry.path())?))))
        .collect()
}
