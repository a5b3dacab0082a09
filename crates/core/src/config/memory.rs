//! `limits.memory`: the resident memory above which the process refuses new clients.

use super::{error::Problems, read::Field, values::parse_size};
use crate::limits::{MEMORY_PERCENT, MIN_MEMORY};
use std::fmt;

/// The resident memory above which new clients are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MemoryLimit {
    /// [`MEMORY_PERCENT`] of the cgroup's limit, if there is one.
    #[default]
    Auto,
    /// No limit.
    Unlimited,
    /// A number of bytes.
    Bytes(u64),
}

impl MemoryLimit {
    /// The limit in bytes, for a process whose cgroup has this limit.
    pub fn bytes(self, cgroup: Option<u64>) -> Option<u64> {
        match self {
            Self::Auto => cgroup.map(|bytes| bytes / 100 * MEMORY_PERCENT),
            Self::Unlimited => None,
            Self::Bytes(bytes) => Some(bytes),
        }
    }

    pub(super) fn read(field: &Field<'_>, problems: &mut Problems) -> Option<Self> {
        let expected = format!("`auto`, `none` or a size of at least {}", Self::Bytes(MIN_MEMORY));
        let remedy = "write a size in MiB, GiB, MB or GB, e.g. 800MiB";
        let limit = Self::parse(field.text(&expected, remedy, problems)?);
        if limit.is_none() {
            field.expected(&expected, remedy, problems);
        }
        limit
    }

    fn parse(text: &str) -> Option<Self> {
        match text {
            "auto" => Some(Self::Auto),
            "none" => Some(Self::Unlimited),
            _ => parse_size(text).filter(|bytes| *bytes >= MIN_MEMORY).map(Self::Bytes),
        }
    }
}

impl fmt::Display for MemoryLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Auto => f.write_str("auto"),
            Self::Unlimited => f.write_str("none"),
            Self::Bytes(bytes) => write!(f, "{}MiB", bytes >> 20),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_a_word_or_a_size_with_a_unit() {
        for (text, bytes) in [
            ("auto", Some(800_000_000)),
            ("none", None),
            ("32MiB", Some(32 << 20)),
            ("512Mi", Some(512 << 20)),
            ("1.2 GiB", Some(1_288_490_188)),
            ("2GB", Some(2_000_000_000)),
        ] {
            assert_eq!(MemoryLimit::parse(text).expect(text).bytes(Some(1_000_000_000)), bytes, "{text}");
        }
        assert_eq!(MemoryLimit::Auto.bytes(None), None);
        for text in ["", "512", "MiB", "31MiB", "-1GiB", "80%", "1GiBGiB", "99999999999999GiB"] {
            assert_eq!(MemoryLimit::parse(text), None, "{text}");
        }
    }
}
