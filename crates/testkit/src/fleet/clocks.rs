//! Wrong times of day for the instances of a fleet, with libfaketime.

use super::{Environment, Instance};
use crate::debian;
use std::fs;

/// The offset of each instance's clock, in seconds.
const OFFSETS: [&str; 3] = ["+5", "-5", "+0"];

/// The environment in which the instance with this number has a wrong time of day.
pub(crate) fn wrong_clock(number: u8) -> Result<Environment, String> {
    let places = debian::libraries(&debian::unpack("libfaketime")?);
    let mut libraries = places.iter().map(|dir| dir.join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|file| file.is_file()).ok_or("the package libfaketime has no library")?;
    Ok(vec![
        ("LD_PRELOAD", library.into()),
        ("FAKETIME", OFFSETS[usize::from(number)].into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ])
}

/// A static binary ignores `LD_PRELOAD`, and would pass a drill with a correct clock.
pub(crate) fn check_wrong_clock(instance: &Instance) -> Result<(), String> {
    let maps = fs::read_to_string(format!("/proc/{}/maps", instance.process.id())).unwrap_or_default();
    if maps.contains("libfaketime") { Ok(()) } else { Err("the binary has not loaded libfaketime".into()) }
}
