//! The options of the MirrorMaker drill, and its rounds.

use std::path::PathBuf;

use crate::build;
use crate::clients::ClientKind;
use crate::drill::options::clients;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill mirrormaker [options]
  --planned N           planned switches, default 5
  --failovers N         failovers, default 5
  --clients a,b         the consumers, of java, librdkafka, franz, kafka-python, aiokafka; default all
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

/// MirrorMaker's two aliases of the primary. It syncs commits for the first, and only writes checkpoints for the second.
pub(super) const ALIASES: [&str; 2] = ["synced", "unsynced"];

/// The options of the drill.
#[derive(Debug, Clone)]
pub struct Options {
    planned: usize,
    failovers: usize,
    pub(super) clients: Vec<ClientKind>,
    pub(super) binary: Option<PathBuf>,
}

/// One round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Plan {
    number: usize,
    pub(super) is_failover: bool,
}

impl Options {
    /// Reads the arguments after `drill mirrormaker`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self { planned: 5, failovers: 5, clients: ClientKind::ALL.to_vec(), binary: None };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--planned" => options.planned = count(name, value()?)?,
                "--failovers" => options.failovers = count(name, value()?)?,
                "--clients" => options.clients = clients(value()?)?,
                "--binary" => options.binary = Some(build::given(value()?)),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        if options.planned == 0 && options.failovers == 0 {
            return Err("--planned and --failovers: expected at least one switch".into());
        }
        Ok(options)
    }

    /// The rounds that run side by side.
    pub(super) fn pairs(&self) -> Vec<Vec<Plan>> {
        let pair = |number: usize| -> Vec<Plan> {
            let kinds = [(false, self.planned), (true, self.failovers)].into_iter();
            kinds
                .filter(|(_, count)| number <= *count)
                .map(|(is_failover, _)| Plan { number, is_failover })
                .collect()
        };
        (1..=self.planned.max(self.failovers)).map(pair).collect()
    }
}

impl Plan {
    pub(super) fn is_synced(&self) -> bool {
        (self.number % 2 == 1) != self.is_failover
    }

    /// Whether MirrorMaker falls behind before the failover.
    pub(super) fn freezes(&self) -> bool {
        matches!(self.number % 4, 1 | 2)
    }

    pub(super) fn alias(&self) -> &'static str {
        ALIASES[usize::from(!self.is_synced())]
    }

    /// Also the name of its virtual cluster, and the start of the names of its groups.
    pub(super) fn topic(&self) -> String {
        format!("{}-{}-{}", self.alias(), if self.is_failover { "failover" } else { "planned" }, self.number)
    }
}

fn count(name: &str, value: &str) -> Result<usize, String> {
    value.parse().map_err(|_| format!("{name}: expected a number, got {value:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(text: &str) -> Result<Vec<Vec<String>>, String> {
        let options = Options::parse(&text.split_whitespace().map(str::to_owned).collect::<Vec<_>>())?;
        Ok(options.pairs().iter().map(|pair| pair.iter().map(Plan::topic).collect()).collect())
    }

    #[test]
    fn rounds_run_in_pairs_with_and_without_synced_offsets() {
        assert_eq!(topics("").unwrap().concat().len(), 10);
        assert_eq!(
            topics("--planned 1 --failovers 2").unwrap(),
            [vec!["synced-planned-1", "unsynced-failover-1"], vec!["synced-failover-2"]]
        );
        assert!(topics("--planned 0 --failovers 0").is_err() && topics("--planned many").is_err());
    }
}
