//! Rates and shares with their units: `5MB/s`, `100/s`, `20%`.

use crate::config::{
    error::Problems,
    read::Field,
    values::{parse_byte_rate, parse_quantity},
};

/// Largest rate: 1 TB/s.
const MAX_RATE: u64 = 1_000_000_000_000;

/// Bytes per second.
pub(in crate::config) fn byte_rate(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    let words = ("bytes per second, above 0", "write e.g. 500kB/s, 5MB/s or 8MiB/s");
    read(field, parse_byte_rate, MAX_RATE, words, problems)
}

/// Events per second.
pub(super) fn rate(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    let parse = |text: &str| parse_quantity(text, &[("/s", 1), ("", 1)]);
    read(field, parse, MAX_RATE, ("a rate of 1/s or more", "write e.g. 100/s"), problems)
}

/// A number of things.
pub(super) fn count(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    let parse = |text: &str| parse_quantity(text, &[("", 1)]);
    read(field, parse, MAX_RATE, ("a number above 0", "write e.g. 100"), problems)
}

/// A share, in parts per thousand.
pub(super) fn permille(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    let parse = |text: &str| parse_quantity(text, &[("%", 10)]);
    read(field, parse, 1_000, ("a share from 0.1% to 100%", "write e.g. 20%"), problems)
}

fn read(
    field: &Field<'_>,
    parse: fn(&str) -> Option<u64>,
    max: u64,
    (expected, remedy): (&str, &str),
    problems: &mut Problems,
) -> Option<u64> {
    let value = parse(field.text(expected, remedy, problems)?).filter(|n| (1..=max).contains(n));
    if value.is_none() {
        field.expected(expected, remedy, problems);
    }
    value
}

/// Bytes for people, in powers of 1,000: `812 B`, `1.5 MB`.
pub fn bytes_text(bytes: u64) -> String {
    let power = (bytes.max(1).ilog10() / 3).min(5);
    let unit = ["B", "kB", "MB", "GB", "TB", "PB"][power as usize];
    let decimals = usize::from(power > 0);
    format!("{:.decimals$} {unit}", bytes as f64 / 1_000_u64.pow(power) as f64)
}
