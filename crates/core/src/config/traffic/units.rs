//! Rates and shares with their units: `5MB/s`, `100/s`, `20%`.

use crate::config::{error::Problems, read::Field};

/// Largest rate: 1 TB/s.
const MAX_RATE: u64 = 1_000_000_000_000;
const BYTE_RATES: [(&str, u64); 8] = [
    ("B/s", 1),
    ("kB/s", 1_000),
    ("KB/s", 1_000),
    ("MB/s", 1_000_000),
    ("GB/s", 1_000_000_000),
    ("KiB/s", 1 << 10),
    ("MiB/s", 1 << 20),
    ("GiB/s", 1 << 30),
];

/// Bytes per second.
pub(super) fn byte_rate(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    let words = ("bytes per second, above 0", "write e.g. 500kB/s, 5MB/s or 8MiB/s");
    read(field, &BYTE_RATES, MAX_RATE, words, problems)
}

/// Events per second.
pub(super) fn rate(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    read(field, &[("/s", 1), ("", 1)], MAX_RATE, ("a rate of 1/s or more", "write e.g. 100/s"), problems)
}

/// A number of things.
pub(super) fn count(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    read(field, &[("", 1)], MAX_RATE, ("a number above 0", "write e.g. 100"), problems)
}

/// A share, in parts per thousand.
pub(super) fn permille(field: &Field<'_>, problems: &mut Problems) -> Option<u64> {
    read(field, &[("%", 10)], 1_000, ("a share from 0.1% to 100%", "write e.g. 20%"), problems)
}

fn read(
    field: &Field<'_>,
    units: &[(&str, u64)],
    max: u64,
    (expected, remedy): (&str, &str),
    problems: &mut Problems,
) -> Option<u64> {
    let value = parse(field.text(expected, remedy, problems)?, units).filter(|n| (1..=max).contains(n));
    if value.is_none() {
        field.expected(expected, remedy, problems);
    }
    value
}

/// A decimal number times its unit, rounded down.
fn parse(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (_, unit) = units.iter().find(|(name, _)| *name == text[end..].trim_start())?;
    let (whole, decimals) = text[..end].split_once('.').unwrap_or((&text[..end], ""));
    let scale = 10_u64.checked_pow(u32::try_from(decimals.len()).ok()?)?;
    Some(format!("{whole}{decimals}").parse::<u64>().ok()?.checked_mul(*unit)? / scale)
}

/// Bytes for people, in powers of 1,000: `812 B`, `1.5 MB`.
pub fn bytes_text(bytes: u64) -> String {
    let power = (bytes.max(1).ilog10() / 3).min(5);
    let unit = ["B", "kB", "MB", "GB", "TB", "PB"][power as usize];
    let decimals = usize::from(power > 0);
    format!("{:.decimals$} {unit}", bytes as f64 / 1_000_u64.pow(power) as f64)
}
