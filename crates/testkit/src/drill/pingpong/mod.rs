//! The ping-pong drill: A → B → A → B …, by command, under live idempotent producers.
//!
//! Two clusters of three brokers with independent data and overlapping node ids and producer ids, one topic of 6 partitions,
//! and of each client library one idempotent producer and one group consumer. Nothing dies: what is tested is that
//! no switch, however soon after the last, loses, reorders or needlessly repeats what an idempotent producer sends. Pauses
//! between the switches are varied by a seed. Judged by the logs of both clusters, as a sequence of visits.

mod crashes;
pub mod migrate;
#[cfg(feature = "mirror")]
mod mirrored;
mod mirrormaker;
mod one_log;
mod options;
mod producers;
mod report;
mod run;
mod tally;

use std::collections::BTreeMap;
use std::io::Write;

pub use crashes::CrashReport;
pub use options::{Move, Options, StateFile, USAGE};
pub use report::{ConsumerReport, ProducerReport, Summary, SwitchRecord};
pub(super) use tally::Tally;

use serde::Serialize;

use super::bench::Bench;
use crate::clients::ClientKind;

/// Runs the drill, prints a table, and writes `target/drill/pingpong-*.jsonl`. An error says which promises did not hold.
///
/// Without a mechanism it is the other way round: an error says that nothing was found.
pub fn run(options: &Options) -> Result<(), String> {
    let (base, mut bench) = start(options)?;
    let verdict = if options.mirror {
        mirrored(&bench, &base, options)?
    } else if let Some(how) = options.mirrormaker {
        let summary = mirrormaker::run(&mut bench, &base, options, how)?;
        print(&bench, options, &summary, mirrormaker::Summary::table)?;
        summary.verdict(how)
    } else {
        let summary = run::run(&bench, &base, options)?;
        print(&bench, options, &summary, report::table)?;
        let verdict = if options.one_log { one_log::verdict(&summary, options) } else { summary.verdict() };
        verdict.and_then(|()| options.fleet.map_or(Ok(()), |fleet| fleet.verdict(&summary)))
    };
    match verdict {
        verdict if options.without.is_empty() => verdict,
        Err(broken) => {
            let without = options.without.join(" and ");
            writeln!(std::io::stdout(), "\nas it must be without {without}: {broken}")
                .map_err(|e| e.to_string())
        }
        Ok(()) => Err(format!("nothing was found although {} was off", options.without.join(" and "))),
    }
}

/// Runs the drill between independent or mirrored clusters for a caller that judges it. Its tables go to the error output.
pub(super) fn tally(options: &Options) -> Result<Tally, String> {
    let (base, bench) = start(options)?;
    if options.mirror {
        return mirrored_tally(&bench, &base, options);
    }
    let summary = run::run(&bench, &base, options)?;
    eprintln!("{}", report::table(&summary));
    let mut tally = Tally::of(&summary);
    if options.one_log {
        tally.broken = one_log::verdict(&summary, options).err();
    }
    bench.write_line(&summary).map(|()| tally)
}

fn start(options: &Options) -> Result<(super::Options, Bench), String> {
    let base = options.base();
    let name = if options.mirror { "mirrored-" } else { "pingpong-" };
    let bench = Bench::start(&base, name, [options.brokers; 2])?;
    Ok((base, bench))
}

#[cfg(feature = "mirror")]
fn mirrored_tally(bench: &Bench, base: &super::Options, options: &Options) -> Result<Tally, String> {
    let summary = mirrored::run(bench, base, options)?;
    eprintln!("{}", mirrored::table(&summary));
    bench.write_line(&summary).map(|()| summary.tally())
}

#[cfg(not(feature = "mirror"))]
fn mirrored_tally(_: &Bench, _: &super::Options, _: &Options) -> Result<Tally, String> {
    Err("this drill was built without the feature `mirror`; start it as `cargo xtask drill fleet`".into())
}

#[cfg(feature = "mirror")]
fn mirrored(bench: &Bench, base: &super::Options, options: &Options) -> Result<Result<(), String>, String> {
    let summary = mirrored::run(bench, base, options)?;
    print(bench, options, &summary, mirrored::table)?;
    Ok(summary.verdict())
}

#[cfg(not(feature = "mirror"))]
fn mirrored(_: &Bench, _: &super::Options, _: &Options) -> Result<Result<(), String>, String> {
    Err("this drill was built without the feature `mirror`; start it as `cargo xtask drill pingpong --mirror`".into())
}

fn print<S: Serialize>(
    bench: &Bench,
    options: &Options,
    summary: &S,
    table: fn(&S) -> String,
) -> Result<(), String> {
    bench.write_line(summary)?;
    let text = if options.json {
        serde_json::to_string_pretty(summary).map_err(|e| format!("summary: {e}"))?
    } else {
        table(summary)
    };
    writeln!(std::io::stdout(), "{text}").map_err(|e| format!("standard output: {e}"))
}

fn producer_settings(kind: ClientKind, options: &Options) -> BTreeMap<String, String> {
    let mut settings = idempotent(kind);
    settings.extend(options.linger_ms.map(|ms| ("linger.ms".to_owned(), ms.to_string())));
    settings
}

/// What makes the producer of a library idempotent, in its own words. A test reads from the log that it does.
pub fn idempotent(kind: ClientKind) -> BTreeMap<String, String> {
    let name = match kind {
        ClientKind::KafkaPython | ClientKind::Aiokafka => "enable_idempotence",
        _ => "enable.idempotence",
    };
    BTreeMap::from([(name.to_owned(), "true".to_owned())])
}
