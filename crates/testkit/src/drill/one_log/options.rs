//! The options of the one-log drill.

use std::path::PathBuf;
use std::time::Duration;

use crate::build;
use crate::drill::options::{number, seconds};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill one-log [options]
  --parts a,b           of slow, streams, connect, standby, assign, spark; default all
  --moves N             planned moves, default 10
  --paused SECONDS      how long the standby is paused, default 300
  --observe SECONDS     longest wait for an application to continue, default 180
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Slow,
    Streams,
    Connect,
    Standby,
    Assign,
    Spark,
}

/// The options of the drill.
#[derive(Debug, Clone)]
pub struct Options {
    pub(super) parts: Vec<Part>,
    pub(super) moves: usize,
    pub(super) paused: Duration,
    pub(super) observe: Duration,
    pub(super) binary: Option<PathBuf>,
}

impl Part {
    const ALL: [Self; 6] =
        [Self::Slow, Self::Streams, Self::Connect, Self::Standby, Self::Assign, Self::Spark];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Slow => "slow",
            Self::Streams => "streams",
            Self::Connect => "connect",
            Self::Standby => "standby",
            Self::Assign => "assign",
            Self::Spark => "spark",
        }
    }

    /// Whether a failover follows its planned moves.
    pub(super) fn has_failover(self) -> bool {
        matches!(self, Self::Assign | Self::Spark)
    }
}

impl Options {
    /// Reads the arguments after `drill one-log`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self {
            parts: Part::ALL.to_vec(),
            moves: 10,
            paused: Duration::from_secs(300),
            observe: Duration::from_secs(180),
            binary: None,
        };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--parts" => options.parts = parts(value()?)?,
                "--moves" => options.moves = number(name, value()?)?,
                "--paused" => options.paused = seconds(name, value()?)?,
                "--observe" => options.observe = seconds(name, value()?)?,
                "--binary" => options.binary = Some(build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

/// Each part once, however often it is named.
fn parts(list: &str) -> Result<Vec<Part>, String> {
    match list.split(',').find(|word| !Part::ALL.map(Part::name).contains(word)) {
        Some(word) => Err(format!("unknown part {word}\n{USAGE}")),
        None => {
            Ok(Part::ALL.into_iter().filter(|part| list.split(',').any(|word| word == part.name())).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Options, String> {
        Options::parse(&text.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn the_default_is_every_part_with_ten_moves_and_a_pause_of_five_minutes() {
        let options = parse("").unwrap();
        assert_eq!((options.parts, options.moves, options.paused.as_secs()), (Part::ALL.to_vec(), 10, 300));
        assert!(USAGE.contains(&Part::ALL.map(Part::name).join(", ")));
    }

    #[test]
    fn options_are_read_and_nonsense_is_refused() {
        let options = parse("--parts spark,slow,spark --moves 3 --paused 20 --observe 5").unwrap();
        assert_eq!((options.parts, options.moves), (vec![Part::Slow, Part::Spark], 3));
        assert_eq!((options.paused.as_secs(), options.observe.as_secs()), (20, 5));
        for (text, message) in [
            ("--parts slow,flink", "unknown part flink"),
            ("--moves 0", "--moves: expected a positive number"),
            ("--paused", "--paused needs a value"),
            ("--runs 2", "unknown option --runs"),
        ] {
            assert!(parse(text).unwrap_err().starts_with(message), "{text}");
        }
    }
}
