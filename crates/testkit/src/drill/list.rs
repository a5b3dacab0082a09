//! The list of all drills. The command and the test of the documentation both read it.

use super::{day, mesh, mirrormaker, one_log, outages, peers, readiness, replication, traffic, upgrade};

/// A drill whose options have been read.
pub type Prepared = Box<dyn FnOnce() -> Result<(), String>>;

struct Drill {
    name: &'static str,
    usage: &'static str,
    prepare: fn(&[String]) -> Result<Prepared, String>,
}

const DRILLS: [Drill; 12] = [
    Drill { name: "day", usage: day::USAGE, prepare: |args| with(day::Options::parse(args)?, day::run) },
    Drill {
        name: "failover",
        usage: super::USAGE,
        prepare: |args| with(super::Options::parse(args)?, super::failover),
    },
    Drill {
        name: "outages",
        usage: outages::USAGE,
        prepare: |args| with(outages::Options::parse(args)?, outages::run),
    },
    Drill { name: "mesh", usage: mesh::USAGE, prepare: |args| with(mesh::Options::parse(args)?, mesh::run) },
    Drill {
        name: "peers",
        usage: peers::USAGE,
        prepare: |args| with(peers::Options::parse(args)?, peers::run),
    },
    Drill {
        name: "traffic",
        usage: traffic::USAGE,
        prepare: |args| with(traffic::Options::parse(args)?, traffic::run),
    },
    Drill {
        name: "one-log",
        usage: one_log::USAGE,
        prepare: |args| with(one_log::Options::parse(args)?, one_log::run),
    },
    Drill {
        name: "mirrormaker",
        usage: mirrormaker::USAGE,
        prepare: |args| with(mirrormaker::Options::parse(args)?, mirrormaker::run),
    },
    Drill {
        name: "readiness",
        usage: readiness::USAGE,
        prepare: |args| with(readiness::Options::parse(args)?, readiness::run),
    },
    Drill {
        name: "replication",
        usage: replication::USAGE,
        prepare: |args| with(replication::Options::parse(args)?, replication::run),
    },
    Drill {
        name: "synchronous",
        usage: replication::synchronous::USAGE,
        prepare: |args| with(replication::synchronous::Options::parse(args)?, replication::synchronous::run),
    },
    Drill {
        name: "upgrade",
        usage: upgrade::USAGE,
        prepare: |args| with(upgrade::Options::parse(args)?, upgrade::run),
    },
];

/// The usage of the drill that the first argument names, or else of all drills.
pub fn usage(args: &[String]) -> String {
    named(args).map_or_else(|| DRILLS.map(|drill| drill.usage).join("\n"), |drill| drill.usage.to_owned())
}

/// Reads the name of a drill and its options. It starts nothing.
pub fn prepare(args: &[String]) -> Result<Prepared, String> {
    let Some(drill) = named(args) else {
        return Err(format!(
            "expected one of {}\n{}",
            DRILLS.map(|drill| drill.name).join(", "),
            usage(args)
        ));
    };
    (drill.prepare)(&args[1..])
}

fn named(args: &[String]) -> Option<&'static Drill> {
    DRILLS.iter().find(|drill| args.first().is_some_and(|name| name == drill.name))
}

fn with<O: 'static, T: 'static>(options: O, run: fn(&O) -> Result<T, String>) -> Result<Prepared, String> {
    Ok(Box::new(move || run(&options).map(drop)))
}
