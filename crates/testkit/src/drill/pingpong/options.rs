//! The options of the drill.

use std::path::PathBuf;
use std::time::Duration;

use super::super::options::{self, duration, number, seconds};
use crate::clients::{ClientKind, Reset};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill pingpong [options]
  --switches N          switches by command, to and fro, default 50
  --seed N              of the pauses between them, default 1
  --pause MIN-MAX       bounds of the pauses in milliseconds, default 200-3000
  --clients a,b         of java, librdkafka, franz, kafka-python, aiokafka (the default), sarama, kafkajs
  --producers N         of each library, default 1
  --rate N              records per second and producer, default 100
  --consumer-drain TIME how long consumers may stay at each switch, such as 4s; default: Pointsman's own
  --reset WHERE         where consumers begin without a position: earliest (default), latest or none
  --one-log             with positions: one_log; every consumer must get every record once and in order
  --goals               with --one-log: also judge how long clients are silent, on a quiet machine
  --crash STATE         with --one-log: kill -9 Pointsman during each switch; its state file is kept, removed or old.
                        No record may be lost or skipped. With --goals, after removed or old, no client may be still for more than 5 s
                        once Pointsman listens again. These crashes are at least 12 s apart, so that each is measured by itself
  --kip-848             java and librdkafka use group.protocol=consumer
  --brokers N           of each cluster, default 3
  --ports N             of Pointsman, default 5
  --observe SECONDS     longest wait for every producer after the last switch, default 30
  --binary FILE         the pointsman to test, default: cargo build --profile dist
  --mirror              a mirror copies from the cluster that serves to the other one: identical offsets
  --mirrormaker HOW     MirrorMaker 2 copies to the secondary, and clients move there once: planned or failover
  --without a,b         of gate, generation: Pointsman does without them, and the drill must find it out
  --json                print the summary as JSON";

/// The options of the drill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Number of switches.
    pub switches: usize,
    /// Seed of the pauses.
    pub seed: u64,
    /// Shortest and longest pause between two switches, in milliseconds.
    pub pause: (usize, usize),
    /// The client libraries, all at once.
    pub clients: Vec<ClientKind>,
    /// Producers of each library.
    pub producers: usize,
    /// Records per second of each producer.
    pub rate: u32,
    /// `linger.ms` of producers, for Java, librdkafka and franz-go; `None`: the library's default.
    pub linger_ms: Option<u32>,
    /// How long consumers may stay on the cluster that is left; `None`: as by default.
    pub consumer_drain: Option<Duration>,
    /// Where consumers begin that have no position.
    pub reset: Reset,
    /// Whether Pointsman has `positions: one_log`.
    pub one_log: bool,
    /// Whether the topic is migrated between two chains instead. It is judged as with one log.
    pub migrate: bool,
    /// Whether silences are judged.
    pub goals: bool,
    /// Pointsman is killed during each switch, and starts again with this state file.
    pub crash: Option<StateFile>,
    /// Whether consumers use the group protocol of KIP-848 if their library has it.
    pub kip_848: bool,
    /// Brokers of each cluster.
    pub brokers: usize,
    /// Ports of Pointsman.
    pub ports: u16,
    /// Longest wait for every producer after the last switch.
    pub observe: Duration,
    /// The binary under test.
    pub binary: Option<PathBuf>,
    /// The fleet that stands in place of one Pointsman.
    pub fleet: Option<crate::drill::fleet::Setup>,
    /// Whether a mirror makes the clusters hold the same logs.
    pub mirror: bool,
    /// MirrorMaker 2 copies to the secondary, and clients move there in this way.
    pub mirrormaker: Option<Move>,
    /// Mechanisms that Pointsman does without.
    pub without: Vec<String>,
    /// Summary as JSON.
    pub json: bool,
}

/// How clients get to the secondary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    /// By command.
    Planned,
    /// All brokers of the primary are killed.
    Failover,
}

/// What a crash does to the state file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateFile {
    /// Nothing.
    Kept,
    /// It is gone.
    Removed,
    /// It is the one of before the first switch.
    Old,
}

/// What Pointsman can do without, for the proof that it cannot.
const MECHANISMS: [&str; 2] = ["gate", "generation"];

impl Default for Options {
    fn default() -> Self {
        Self {
            switches: 50,
            seed: 1,
            pause: (200, 3000),
            clients: ClientKind::ALL.to_vec(),
            producers: 1,
            rate: 100,
            linger_ms: None,
            consumer_drain: None,
            reset: Reset::default(),
            one_log: false,
            migrate: false,
            goals: false,
            crash: None,
            kip_848: false,
            brokers: 3,
            ports: options::Options::default().ports,
            observe: Duration::from_secs(30),
            binary: None,
            fleet: None,
            mirror: false,
            mirrormaker: None,
            without: Vec::new(),
            json: false,
        }
    }
}

impl Options {
    /// Reads the arguments after `drill pingpong`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        Self::default().read(args, USAGE)
    }

    /// The options for clusters, client programs and the proxy.
    pub(in crate::drill) fn base(&self) -> options::Options {
        options::Options {
            clients: self.clients.clone(),
            binary: self.binary.clone(),
            fleet: self.fleet,
            consumer_drain: self.consumer_drain,
            one_log: self.one_log,
            ports: self.ports,
            mirrormaker: self.mirrormaker.is_some(),
            mirrored: self.mirror,
            without: self.without.clone(),
            ..Default::default()
        }
    }

    /// Reads arguments over these defaults.
    pub(in crate::drill) fn read(self, args: &[String], usage: &str) -> Result<Self, String> {
        let mut args = args.iter();
        let mut options = self;
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{usage}"));
            match name.as_str() {
                "--switches" => options.switches = number(name, value()?)?,
                "--seed" => {
                    let text = value()?;
                    options.seed =
                        text.parse().map_err(|_| format!("{name}: expected a number, got {text:?}"))?;
                }
                "--pause" => options.pause = range(name, value()?)?,
                "--clients" => options.clients = options::clients(value()?)?,
                "--producers" => options.producers = number(name, value()?)?,
                "--rate" => {
                    let rate = number(name, value()?)?;
                    options.rate = u32::try_from(rate).map_err(|_| format!("{name}: {rate} is too much"))?;
                }
                "--consumer-drain" => options.consumer_drain = Some(duration(name, value()?)?),
                "--reset" => options.reset = value()?.parse()?,
                "--one-log" => options.one_log = true,
                "--goals" => options.goals = true,
                "--crash" => options.crash = Some(state_file(name, value()?)?),
                "--kip-848" => options.kip_848 = true,
                "--brokers" => options.brokers = number(name, value()?)?,
                "--ports" => {
                    let text = value()?;
                    let ports = text.parse().ok().filter(|ports| (1..=100).contains(ports));
                    options.ports =
                        ports.ok_or_else(|| format!("{name}: expected 1 to 100, got {text:?}"))?;
                }
                "--observe" => options.observe = seconds(name, value()?)?,
                "--binary" => options.binary = Some(crate::build::given(value()?)),
                "--mirror" => options.mirror = true,
                "--mirrormaker" => {
                    options.mirrormaker = Some(match value()?.as_str() {
                        "planned" => Move::Planned,
                        "failover" => Move::Failover,
                        other => return Err(format!("{name}: expected planned or failover, got {other:?}")),
                    });
                }
                "--without" => options.without = mechanisms(name, value()?)?,
                "--json" => options.json = true,
                _ => return Err(format!("unknown option {name}\n{usage}")),
            }
        }
        if (options.goals || options.crash.is_some()) && !options.one_log {
            return Err(format!("--goals and --crash need --one-log\n{usage}"));
        }
        if u8::from(options.one_log) + u8::from(options.mirror) + u8::from(options.mirrormaker.is_some()) > 1
        {
            return Err(format!("--one-log, --mirror and --mirrormaker exclude each other\n{usage}"));
        }
        Ok(options)
    }
}

fn state_file(name: &str, text: &str) -> Result<StateFile, String> {
    match text {
        "kept" => Ok(StateFile::Kept),
        "removed" => Ok(StateFile::Removed),
        "old" => Ok(StateFile::Old),
        _ => Err(format!("{name}: expected kept, removed or old, got {text:?}")),
    }
}

fn mechanisms(name: &str, list: &str) -> Result<Vec<String>, String> {
    let chosen: Vec<String> = list.split(',').map(str::to_owned).collect();
    match chosen.iter().find(|one| !MECHANISMS.contains(&one.as_str())) {
        None => Ok(chosen),
        Some(other) => Err(format!("{name}: expected {}, got {other:?}", MECHANISMS.join(" or "))),
    }
}

fn range(name: &str, text: &str) -> Result<(usize, usize), String> {
    let bounds = text.split_once('-').and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let bounds = bounds.filter(|(from, to)| from <= to);
    bounds.ok_or_else(|| format!("{name}: expected milliseconds such as 200-3000, got {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_and_nonsense_is_refused() {
        let parse = |text: &str| Options::parse(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let options = parse(
            "--switches 4 --seed 7 --pause 10-20 --rate 5 --ports 3 --consumer-drain 700ms --reset latest --clients franz --mirror --without gate,generation --json",
        );
        let expected = Options {
            switches: 4,
            seed: 7,
            pause: (10, 20),
            clients: vec![ClientKind::Franz],
            rate: 5,
            ports: 3,
            consumer_drain: Some(Duration::from_millis(700)),
            reset: Reset::Latest,
            mirror: true,
            without: vec!["gate".to_owned(), "generation".to_owned()],
            json: true,
            ..Options::default()
        };
        assert_eq!(options, Ok(expected));
        for wrong in [
            "--switches 0",
            "--ports 101",
            "--pause 3",
            "--crash kept",
            "--one-log --crash x",
            "--one-log --mirror",
            "--consumer-drain 4",
            "--pause 9-3",
            "--seed x",
            "--seed",
            "--without order",
            "failover",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
