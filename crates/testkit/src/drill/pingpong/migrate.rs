//! The migration drill: the ping-pong drill with a topic that moves between two chains, and with the promises of one log.

use std::process::Command;
use std::time::Duration;

use super::super::bench::Bench;
use super::{Options, StateFile, one_log, run::TOPIC};
use crate::pointsman::{Place, Pointsman, Spec};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill migrate [options]
  --switches N          migrations, there and back, default 40
  --crash kept          kill -9 Pointsman during each migration
  --transactions        12 partitions; each of java, java-3.9, librdkafka and franz has a transactional producer, an idempotent one and a
                        read_committed group. A further group stays in the first span. Also checks lag and lookups by time. With --kip-848
                        the groups are eager (java-3.9), cooperative (franz) and KIP-848. --rate is in transactions, default 21;
                        idempotent producers write 20 times as many records. --goals also wants 2,000 records per second in all; no --reset
  --seed, --pause, --clients, --rate, --reset, --goals, --kip-848, --brokers, --observe, --binary, --json: as for pingpong";

/// The topic that moves.
pub(in crate::drill) const MIGRATED: &str = TOPIC;

/// Reads the arguments after `drill migrate`.
pub fn options(args: &[String]) -> Result<Options, String> {
    options_over(Options::default(), args)
}

pub(in crate::drill) fn options_over(defaults: Options, args: &[String]) -> Result<Options, String> {
    if args.iter().any(|arg| arg == "--one-log") {
        return Err("for migrations between chains with one log, run `drill day --setup mesh`".to_owned());
    }
    let options = Options { migrate: true, one_log: true, switches: 40, ..defaults }.read(args, USAGE)?;
    let is_supported =
        options.crash.is_none_or(|state| state == StateFile::Kept) && options.without.is_empty();
    if is_supported {
        Ok(options)
    } else {
        Err(format!("--without is not supported, and --crash only with kept\n{USAGE}"))
    }
}

pub(in crate::drill) fn start(bench: &Bench) -> Result<Pointsman, String> {
    start_with(bench, TOPIC)
}

/// Starts a mesh in which the primary has the topics of this pattern.
pub(in crate::drill) fn start_with(bench: &Bench, topics: &str) -> Result<Pointsman, String> {
    let chains = [("primary", bench.primary.bootstrap()), ("secondary", bench.secondary.bootstrap())];
    let spec = Spec {
        routes: &[topics, "other-*"],
        ..Spec::new(&chains, Duration::from_secs(1), "migrate-proxy.log")
    };
    Pointsman::start(&bench.place, &spec)
}

/// Begins a migration, kills Pointsman after a `delay`, starts it again, and completes the migration.
pub(in crate::drill) fn with_crash(
    pointsman: &mut Pointsman,
    place: &Place,
    to: &str,
    delay: Duration,
) -> Result<(), String> {
    one_log::crash((pointsman, place), &|place| command(place, to), delay, (StateFile::Kept, &[])).map(drop)
}

pub(in crate::drill) fn command(place: &Place, to: &str) -> Result<(), String> {
    let mut command = Command::new(&place.binary);
    command.args(["migrate", TOPIC, "--to", to, "--admin", &format!("127.0.0.1:{}", place.admin_port)]);
    crate::process::run("pointsman migrate", &mut command).map(drop)
}
