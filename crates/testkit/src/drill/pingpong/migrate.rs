//! The migration drill: the ping-pong drill with a topic that moves between two chains, and with the promises of one log.

use std::process::Command;
use std::time::Duration;

use super::super::bench::Bench;
use super::{Options, StateFile, run::TOPIC};
use crate::pointsman::{Place, Pointsman, Spec};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill migrate [options]
  --switches N          migrations, there and back, default 40
  --crash kept          kill -9 Pointsman during each migration
  --seed, --pause, --clients, --rate, --reset, --goals, --kip-848, --brokers, --observe, --binary, --json: as for pingpong";

/// Reads the arguments after `drill migrate`.
pub fn options(args: &[String]) -> Result<Options, String> {
    let options =
        Options { migrate: true, one_log: true, switches: 40, ..Options::default() }.read(args, USAGE)?;
    let is_supported =
        options.crash.is_none_or(|state| state == StateFile::Kept) && options.without.is_empty();
    if is_supported {
        Ok(options)
    } else {
        Err(format!("--without is not supported, and --crash only with kept\n{USAGE}"))
    }
}

pub(super) fn start(bench: &Bench) -> Result<Pointsman, String> {
    let chains = [("primary", bench.primary.bootstrap()), ("secondary", bench.secondary.bootstrap())];
    let spec = Spec {
        routes: &[TOPIC, "other-*"],
        ..Spec::new(&chains, Duration::from_secs(1), "migrate-proxy.log")
    };
    Pointsman::start(&bench.place, &spec)
}

pub(super) fn command(place: &Place, to: &str) -> Result<(), String> {
    let mut command = Command::new(&place.binary);
    command.args(["migrate", TOPIC, "--to", to, "--admin", &format!("127.0.0.1:{}", place.admin_port)]);
    crate::process::run("pointsman migrate", &mut command).map(drop)
}
