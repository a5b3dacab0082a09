//! The words behind `demo`.

use super::Command;
use lexopt::prelude::*;

/// What `demo` starts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DemoArgs {
    /// Apache Kafka instead of the sandbox.
    pub(crate) kafka: bool,
    /// Pointsman only forwards bytes, and brokers advertise it.
    pub(crate) passthrough: bool,
    /// Over TLS, with logins.
    pub(crate) secure: bool,
    /// Several clusters behind one port.
    pub(crate) mesh: bool,
    /// Three instances on etcd.
    pub(crate) fleet: bool,
    /// Limits, a circuit breaker and usage instead of a failover.
    pub(crate) traffic: bool,
    /// A topic moves to another cluster and back.
    pub(crate) migrate: bool,
    /// Without questions or a moving display.
    pub(crate) headless: bool,
    /// One JSON object at the end.
    pub(crate) json: bool,
}

pub(super) fn parse(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut args = DemoArgs::default();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("kafka") => args.kafka = true,
            Long("passthrough") => args.passthrough = true,
            Long("secure") => args.secure = true,
            Long("mesh") => args.mesh = true,
            Long("fleet") => args.fleet = true,
            Long("traffic") => args.traffic = true,
            Long("migrate") => args.migrate = true,
            Long("headless") => args.headless = true,
            Long("json") => args.json = true,
            Short('h') | Long("help") => return Ok(Command::Help(HELP)),
            other => return Err(other.unexpected()),
        }
    }
    if args.traffic
        && args
            != (DemoArgs { traffic: true, headless: args.headless, json: args.json, ..DemoArgs::default() })
    {
        return Err("--traffic can only be combined with --headless and --json".into());
    }
    if args.secure && args.passthrough {
        return Err(
            "--secure and --passthrough exclude each other: behind passthrough clients log in to the brokers"
                .into(),
        );
    }
    if args.mesh && (args.secure || args.passthrough) {
        return Err("--mesh cannot be combined with --secure or --passthrough".into());
    }
    if args.fleet && (args.mesh || args.secure || args.passthrough) {
        return Err("--fleet cannot be combined with --mesh, --secure or --passthrough".into());
    }
    if args.migrate && (args.fleet || args.mesh || args.secure || args.passthrough) {
        return Err("--migrate can only be combined with --kafka, --headless and --json".into());
    }
    Ok(Command::Demo(args))
}

pub(super) const HELP: &str = "\
Watch a failover. The demo starts a primary cluster of 5 Kafka brokers, a secondary of 3, Pointsman
in front of them, two producers and a consumer group. In a terminal you stop brokers by key.
Otherwise a script does: two brokers fail, then a third (failover), then all return (failback). At
the end the demo compares the acknowledged records with the logs of both clusters.

Usage: pointsman demo [--kafka] [--passthrough | --secure | --mesh | --fleet] [--headless] [--json]
       pointsman demo --traffic [--json]
       pointsman demo --migrate [--kafka] [--json]

Options:
      --kafka     Use Apache Kafka instead of the embedded brokers; needs Java 17 or later and, the
                  first time, Maven
      --passthrough  Pointsman only forwards bytes, and brokers advertise its ports. With --kafka
                  they use TLS, and the script goes on: recovery mode, then no available cluster
      --secure    Clients log in over TLS, and Pointsman logs in to each cluster with other
                  credentials. Prints the configuration, to copy
      --mesh      Three clusters behind one port, with topics routed by name. One of them fails
                  over to its standby and back, and the others go on
      --fleet     Three instances decide as one, and the script kills their leader first; needs etcd
      --traffic   Instead of a failover: limit a noisy client, open and close a circuit breaker,
                  and see who used what
      --migrate   Instead of a failover: a topic moves to another cluster and back, under two
                  producers and a slow consumer
      --headless  Play the script and exit, even in a terminal
      --json      The same, and print one JSON object at the end
  -h, --help      Print this help

Exit codes: 0 success, 1 something went wrong, and the output says what, 2 wrong usage.
";
