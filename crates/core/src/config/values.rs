//! Sizes, rates and principals, as the configuration, the admin API and the command line take them.

/// `Ki`, `Mi` and `Gi` are the spelling of Kubernetes.
const BYTES: [(&str, u64); 11] = [
    ("B", 1),
    ("kB", 1_000),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
];

/// The bytes of `1000`, `500kB` or `1.5 GiB`.
pub(super) fn parse_size(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| parse_quantity(text, &BYTES))
}

/// The bytes per second of `5MB/s` or `1.5 MiB/s`.
pub fn parse_byte_rate(text: &str) -> Option<u64> {
    parse_quantity(text.strip_suffix("/s")?, &BYTES)
}

/// A decimal number times its unit, rounded down.
pub(super) fn parse_quantity(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (_, unit) = units.iter().find(|(name, _)| *name == text[end..].trim_start())?;
    let (whole, decimals) = text[..end].split_once('.').unwrap_or((&text[..end], ""));
    let scale = 10_u64.checked_pow(u32::try_from(decimals.len()).ok()?)?;
    Some(format!("{whole}{decimals}").parse::<u64>().ok()?.checked_mul(*unit)? / scale)
}

/// `User:billing` for `billing`, and for itself.
pub fn user_principal(name: &str) -> String {
    format!("User:{}", name.strip_prefix("User:").unwrap_or(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_rates_have_the_same_units() {
        for (unit, bytes) in BYTES {
            let expected = Some(bytes * 5 / 2);
            assert_eq!(
                [parse_size(&format!("2.5{unit}")), parse_byte_rate(&format!("2.5 {unit}/s"))],
                [expected; 2]
            );
        }
        for text in ["", "5", "5/s", "5MB", "5Mb/s", "MB/s", "1.2.3MB/s", "-1MB/s", "99999999999GB/s", "5é/s"]
        {
            assert_eq!(parse_byte_rate(text), None, "{text}");
        }
    }
}
