//! The arguments of `pointsman run`.

use super::{Command, default_config};
use lexopt::prelude::*;

pub(super) fn parse(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let (mut config, mut takeover) = (None, false);
    while let Some(arg) = parser.next()? {
        match arg {
            Short('c') | Long("config") => config = Some(parser.value()?.into()),
            Long("takeover") => takeover = true,
            Short('h') | Long("help") => return Ok(Command::Help(HELP)),
            other => return Err(other.unexpected()),
        }
    }
    Ok(Command::Run { config: config.map_or_else(default_config, Ok)?, takeover })
}

pub(super) const HELP: &str = "\
Run the proxy in the foreground. SIGTERM and SIGINT end it, and give requests in flight 10 seconds.

Usage: pointsman run [-c FILE] [--takeover]

Options:
  -c, --config FILE  The configuration file (docs/reference/configuration.md)
      --takeover     Replace the process that runs with the same `admin.listen`. Its ports stay
                     open, so no connection is refused (docs/guide/takeover.md)
  -h, --help         Print this help

SIGHUP reloads the configuration file: all changes or, if one needs a restart, none.
The log goes to standard error. RUST_LOG sets its level, e.g. RUST_LOG=debug.

Example:
  pointsman run -c pointsman.yaml
";
