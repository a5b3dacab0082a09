//! The options of a benchmark.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use serde::Serialize;

/// How to call it.
pub(super) const USAGE: &str = "\
cargo xtask bench [options]
  --goals               ten rounds of 1 s of what the goals are about (3 s where the rate is fixed: a p99 needs more), and whether
                        they are reached (about 16 minutes)
  --quick               one round of 1 s on the sink: produce, fetch, small, latency (about a minute)
  --tls                 what TLS costs, beside proxies that terminate it: ten rounds of 1 s on the sides tls and tls-tls (about
                        12 minutes; with --sides and --workloads after it, a part of them)
  --production          TLS on both sides, SCRAM, 1,000 ACLs, usage, limits, two chains and a fleet, after a switch, beside proxies
                        with TLS, and then the copier: ten rounds of 1 s. --subjects, --workloads and --profile may follow it
  --baseline FILE       with --production: another pointsman, which is measured in the same rounds
  --mesh                what a mesh costs beside a single cluster, and Metadata of 20 clusters: ten rounds of 1 s (about 3 minutes)
  --migrated            what a migrated topic costs the other topics of its mesh: ten rounds of 1 s (about 1 minute)
  --one-log             what positions: one_log costs, in the first term and after a switch: 15 rounds of 1 s (about 3 minutes)
  --replication         as the first option: the copy beside MirrorMaker 2, on real Kafka. --replication --help lists its options
  --estate              as the first option: what quiet partitions and idle groups cost. --estate --help lists its options
  --traffic             what usage, limits, breakers, policies, advice and zones cost in CPU time and memory: 18 rounds of 1 s
  --scale               cost and memory against clusters, partitions, connections, chains and routes, as a table and as curves,
                        and 10,000 clients that reconnect at once: three rounds of 0.5 s; with --quick one, of the ends of each curve
  --rounds N            rounds, default 3; published figures need 10
  --seconds S           length of one measurement, default 3
  --subjects a,b        of direct, splice, copy, pointsman, switched, passthrough, nginx, haproxy, envoy; default all
  --workloads a,b       of produce, produce-large, fetch, fetch-small, small, latency, many, hundred, slow, idle, busy, half,
                        handshakes; default all
  --sides a,b           of sink, kafka, tls (clients speak TLS, the sink does not) and tls-tls (both do); default sink,kafka
  --connections N       connections of the workloads idle and handshakes, default 1000; after --scale the most, default 20000
  --rate N              requests per second of the workloads latency, many, hundred and slow, default 2000
  --binary FILE         the pointsman to measure, default: cargo build --profile dist
  --results DIR         where the results are written, default target/bench
  --profile WORKLOAD    one subject (the first of --subjects, default pointsman) on the sink under perf";

/// What stands between the generator and the brokers.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub(super) enum Subject {
    /// Nothing.
    Direct,
    /// A loop around splice(2): the floor of what moves bytes without a look at them.
    Splice,
    /// A loop around read(2) and write(2) with 256 KiB.
    Copy,
    /// Pointsman.
    Pointsman,
    /// Pointsman after a switch: producer ids and leader epochs are translated.
    Switched,
    /// Pointsman that forwards bytes.
    Passthrough,
    /// nginx with its stream module.
    Nginx,
    /// HAProxy in TCP mode.
    Haproxy,
    /// Envoy with its filter `tcp_proxy`.
    Envoy,
}

/// What the generator does.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Workload {
    /// Produce requests of 16 partitions with a batch of 16 KiB each.
    Produce,
    /// Produce requests of 4 partitions with a batch of 960 KiB each.
    ProduceLarge,
    /// Fetch responses of 4 partitions with 1 MiB each.
    Fetch,
    /// Fetch responses of one partition with 64 KiB.
    FetchSmall,
    /// Produce requests of one record of 100 bytes.
    Small,
    /// Produce requests of one record of 1 KiB at a fixed rate, whatever the answers do.
    Latency,
    /// A thousand connections that each send something small now and then.
    Many,
    /// Ninety-nine connections that each send something small now and then.
    Hundred,
    /// Many light connections beside a consumer that has fetched much and does not read it.
    Slow,
    /// Connections that have been used and do nothing.
    Idle,
    /// A hundred connections that send as fast as they can.
    Busy,
    /// Produce requests of a batch of 16 KiB at half of the rate that a direct connection reaches.
    Half,
    /// Full TLS handshakes, many at once.
    Handshakes,
}

/// Where the requests end.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Side {
    /// A broker that forgets what it takes.
    Sink,
    /// One broker of Apache Kafka.
    Kafka,
    /// The broker that forgets. Clients speak TLS with the proxy, and the proxy does not with the broker.
    Tls,
    /// The broker that discards records, with TLS on both legs.
    TlsTls,
}

macro_rules! names {
    ($type:ident: $($name:literal => $variant:ident),* $(,)?) => {
        impl $type {
            /// All of them, in the order of the tables.
            pub(super) const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name in options and tables.
            pub(super) const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }
        }

        impl FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let found = Self::ALL.iter().copied().find(|one| one.name() == text);
                found.ok_or_else(|| format!("{text:?} is none of {}", [$($name),*].join(", ")))
            }
        }
    };
}

names!(Subject: "direct" => Direct, "splice" => Splice, "copy" => Copy, "pointsman" => Pointsman, "switched" => Switched,
    "passthrough" => Passthrough, "nginx" => Nginx, "haproxy" => Haproxy, "envoy" => Envoy);
names!(Workload: "produce" => Produce, "produce-large" => ProduceLarge, "fetch" => Fetch, "fetch-small" => FetchSmall,
    "small" => Small, "latency" => Latency, "many" => Many, "hundred" => Hundred, "slow" => Slow,
    "idle" => Idle, "busy" => Busy, "half" => Half, "handshakes" => Handshakes);
names!(Side: "sink" => Sink, "kafka" => Kafka, "tls" => Tls, "tls-tls" => TlsTls);

impl Subject {
    /// The proxies that others use, which know nothing of Kafka.
    pub(super) const fn is_tcp_proxy(self) -> bool {
        matches!(self, Self::Nginx | Self::Haproxy | Self::Envoy)
    }

    /// Those that can speak TLS with clients and with brokers.
    pub(super) const fn terminates_tls(self) -> bool {
        self.is_tcp_proxy() || matches!(self, Self::Pointsman)
    }
}

impl Side {
    /// Whether clients speak TLS.
    pub(super) const fn is_tls(self) -> bool {
        matches!(self, Self::Tls | Self::TlsTls)
    }
}

impl Workload {
    /// Requests are sent when they are due, whatever the answers do.
    pub(super) const fn has_fixed_rate(self) -> bool {
        matches!(self, Self::Latency | Self::Many | Self::Hundred | Self::Slow | Self::Half)
    }
}

/// The options of a benchmark.
#[derive(Clone, Debug)]
pub(super) struct Options {
    pub(super) rounds: usize,
    pub(super) seconds: Duration,
    pub(super) subjects: Vec<Subject>,
    pub(super) workloads: Vec<Workload>,
    pub(super) sides: Vec<Side>,
    pub(super) connections: usize,
    pub(super) rate: u32,
    pub(super) binary: Option<PathBuf>,
    pub(super) profile: Option<Workload>,
    /// Only what the goals are about.
    pub(super) goals: bool,
    /// All features at once.
    pub(super) production: bool,
    /// The binary with which the production set-up is compared.
    pub(super) baseline: Option<PathBuf>,
    /// The goals of a mesh, instead of subjects and workloads.
    pub(super) mesh: bool,
    /// The cost of a migrated topic for other topics, likewise.
    pub(super) migrated: bool,
    /// The goals of `positions: one_log`, likewise.
    pub(super) one_log: bool,
    /// The goals of traffic governance, likewise.
    pub(super) traffic: bool,
    /// The curves and the storm, likewise.
    pub(super) scale: bool,
    /// Of each curve only the first and the last point.
    pub(super) quick: bool,
    /// The directory of the results; `None`: `target/bench`.
    pub(super) results: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            rounds: 3,
            seconds: Duration::from_secs(3),
            subjects: Subject::ALL.to_vec(),
            workloads: Workload::ALL.to_vec(),
            sides: vec![Side::Sink, Side::Kafka],
            connections: 1000,
            rate: 2000,
            binary: None,
            profile: None,
            goals: false,
            production: false,
            baseline: None,
            mesh: false,
            migrated: false,
            one_log: false,
            traffic: false,
            scale: false,
            quick: false,
            results: None,
        }
    }
}

impl Options {
    /// Reads the arguments after `bench`.
    pub(super) fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self::default();
        let mut subjects = None;
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value\n{USAGE}"));
            match name.as_str() {
                "--quick" => options.quick(),
                "--goals" => options.goals(),
                "--mesh" => {
                    (options.mesh, options.rounds, options.seconds) = (true, 10, Duration::from_secs(1));
                }
                "--migrated" => {
                    (options.migrated, options.rounds, options.seconds) = (true, 10, Duration::from_secs(1));
                }
                "--one-log" => {
                    (options.one_log, options.rounds, options.seconds) = (true, 15, Duration::from_secs(1));
                }
                "--traffic" => {
                    (options.traffic, options.rounds, options.seconds) = (true, 18, Duration::from_secs(1));
                }
                "--production" => options.production(),
                "--baseline" => options.baseline = Some(crate::build::given(value()?)),
                "--scale" => options.scale(),
                "--tls" => {
                    options.tls();
                    subjects = Some(Subject::ALL.iter().copied().filter(|s| s.terminates_tls()).collect());
                }
                "--rounds" => options.rounds = positive(name, value()?)?,
                "--seconds" => options.seconds = seconds(name, value()?)?,
                "--subjects" => subjects = Some(list(name, value()?)?),
                "--workloads" => options.workloads = list(name, value()?)?,
                "--sides" => options.sides = list(name, value()?)?,
                "--connections" => options.connections = positive(name, value()?)?,
                "--rate" => options.rate = positive(name, value()?)?,
                "--binary" => options.binary = Some(crate::build::given(value()?)),
                "--results" => options.results = Some(PathBuf::from(value()?)),
                "--profile" => options.profile = Some(value()?.parse()?),
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
        }
        if options.baseline.is_some() && !options.production {
            return Err("--baseline needs --production".to_owned());
        }
        if options.production
            && options.workloads.iter().chain(&options.profile).any(|of| of.has_fixed_rate())
        {
            return Err("--production: workloads at a fixed rate are not measured over TLS".to_owned());
        }
        let default =
            if options.profile.is_some() { vec![Subject::Pointsman] } else { Subject::ALL.to_vec() };
        options.subjects = subjects.unwrap_or(default);
        Ok(options)
    }

    fn goals(&mut self) {
        self.goals = true;
        self.rounds = 10;
        self.seconds = Duration::from_secs(1);
        self.connections = 10_000;
    }

    fn production(&mut self) {
        self.production = true;
        self.rounds = 10;
        self.seconds = Duration::from_secs(1);
        self.workloads = vec![Workload::Produce, Workload::Fetch, Workload::Small];
    }

    fn scale(&mut self) {
        self.scale = true;
        self.seconds = Duration::from_millis(500);
        self.connections = 20_000;
    }

    fn tls(&mut self) {
        self.rounds = 10;
        self.seconds = Duration::from_secs(1);
        self.sides = vec![Side::Tls, Side::TlsTls];
        self.workloads = vec![Workload::Produce, Workload::Fetch, Workload::Handshakes, Workload::Idle];
    }

    /// How long one measurement takes: of the goals, those at a fixed rate are about a p99, for which 2,000 requests are too few.
    pub(super) fn length(&self, workload: Workload) -> Duration {
        if self.goals && workload.has_fixed_rate() { self.seconds * 3 } else { self.seconds }
    }

    /// Whether a subject is to be measured so: of the goals each is about some subjects on one side only.
    pub(super) fn wants(&self, side: Side, workload: Workload, subject: Subject) -> bool {
        let floor = subject == Subject::Splice;
        let forwards = subject == Subject::Passthrough;
        let others = subject.is_tcp_proxy() || matches!(subject, Subject::Direct | Subject::Pointsman);
        let wanted = match (side, workload) {
            (Side::Sink, Workload::Produce) => others || floor || forwards || subject == Subject::Copy,
            (Side::Sink, Workload::Fetch) => others || floor || forwards,
            (Side::Sink, Workload::ProduceLarge) => subject.is_tcp_proxy() || floor || forwards,
            (Side::Sink, Workload::Small) => others || floor,
            (Side::Sink, Workload::Latency) => others,
            (Side::Sink, Workload::Idle) => subject == Subject::Pointsman || forwards,
            (Side::Sink, Workload::Busy | Workload::Hundred | Workload::Slow) => {
                subject == Subject::Pointsman
            }
            (Side::Kafka, Workload::Half) => matches!(subject, Subject::Direct | Subject::Pointsman),
            _ => false,
        };
        wanted || !self.goals
    }

    fn quick(&mut self) {
        self.quick = true;
        self.rounds = 1;
        self.seconds = self.seconds.min(Duration::from_secs(1));
        self.sides = vec![Side::Sink];
        self.workloads = vec![Workload::Produce, Workload::Fetch, Workload::Small, Workload::Latency];
    }
}

fn list<T: FromStr<Err = String>>(name: &str, value: &str) -> Result<Vec<T>, String> {
    value.split(',').map(|one| one.parse().map_err(|e| format!("{name}: {e}"))).collect()
}

fn positive<T: FromStr + PartialOrd + Default>(name: &str, value: &str) -> Result<T, String> {
    let parsed = value.parse().ok().filter(|n| *n > T::default());
    parsed.ok_or_else(|| format!("{name}: expected a positive number, got {value:?}"))
}

fn seconds(name: &str, value: &str) -> Result<Duration, String> {
    let parsed = value.parse().ok().and_then(|s| Duration::try_from_secs_f64(s).ok());
    parsed.filter(|d| !d.is_zero()).ok_or_else(|| format!("{name}: expected seconds, got {value:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Options, String> {
        Options::parse(&text.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_are_read() {
        let options =
            parse("--quick --rounds 10 --subjects direct,copy --workloads fetch-small --seconds 0.2")
                .unwrap();
        assert_eq!((options.rounds, options.seconds), (10, Duration::from_millis(200)));
        assert_eq!(options.subjects, [Subject::Direct, Subject::Copy]);
        assert_eq!(options.workloads, [Workload::FetchSmall]);
        assert_eq!(options.sides, [Side::Sink]);
        assert_eq!(parse("").unwrap().subjects.len(), Subject::ALL.len());
        let tls = parse("--tls --sides tls").unwrap();
        assert_eq!((tls.rounds, tls.subjects.len(), tls.sides), (10, 4, vec![Side::Tls]));
    }

    #[test]
    fn the_options_that_the_documentation_names_exist() {
        for command in crate::docs::commands().unwrap() {
            // `--replication` and `--estate` have parsers of their own, with the same test.
            if let Some(args) = command.line.strip_prefix("cargo xtask bench")
                && !args.starts_with(" --replication")
                && !args.starts_with(" --estate")
            {
                parse(args).unwrap_or_else(|e| panic!("{}: {e}", command.place));
            }
        }
    }

    #[test]
    fn the_goals_need_some_subjects_only() {
        let goals = parse("--goals --seconds 2").unwrap();
        assert_eq!((goals.rounds, goals.seconds, goals.connections), (10, Duration::from_secs(2), 10_000));
        let length = |options: &Options, workload| options.length(workload).as_secs();
        assert_eq!([length(&goals, Workload::Produce), length(&goals, Workload::Slow)], [2, 6]);
        assert_eq!(length(&parse("--seconds 2").unwrap(), Workload::Slow), 2);
        assert!(goals.wants(Side::Sink, Workload::Produce, Subject::Splice));
        assert!(!goals.wants(Side::Kafka, Workload::Produce, Subject::Splice));
        assert!(!goals.wants(Side::Sink, Workload::Busy, Subject::Nginx));
        assert!(goals.wants(Side::Sink, Workload::ProduceLarge, Subject::Passthrough));
        assert!(!goals.wants(Side::Sink, Workload::ProduceLarge, Subject::Pointsman));
        assert!(!goals.wants(Side::Sink, Workload::Small, Subject::Passthrough));
        assert!(parse("").unwrap().wants(Side::Sink, Workload::Busy, Subject::Nginx));
    }

    #[test]
    fn quick_shortens_scale_in_either_order() {
        for (text, rounds) in [("--scale", 3), ("--scale --quick", 1), ("--quick --scale", 1)] {
            let options = parse(text).unwrap();
            assert_eq!((options.rounds, options.seconds), (rounds, Duration::from_millis(500)), "{text}");
        }
    }

    #[test]
    fn a_profile_is_of_pointsman_unless_said_otherwise() {
        assert_eq!(parse("--profile fetch").unwrap().subjects, [Subject::Pointsman]);
        assert_eq!(parse("--profile fetch --subjects nginx").unwrap().subjects, [Subject::Nginx]);
    }

    #[test]
    fn nonsense_is_refused() {
        for wrong in [
            "--rounds 0",
            "--rounds",
            "--subjects squid",
            "--seconds 0",
            "--sides x",
            "--profile x",
            "--baseline x",
            "--production --workloads latency",
            "x",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
