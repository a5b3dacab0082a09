//! The drill `readiness`: a standby on Apache Kafka is broken in many ways, and `pointsman readiness` must name each.
//!
//! Each way has a Pointsman of its own, whose user sees only its own topic. So all run at the same time, on two clusters, with the files that
//! `pointsman init` has written. Only the time-out of probes is raised, after the first has worked without that.

mod requests;
mod tenant;
mod ways;

use std::path::PathBuf;
use std::thread;

use serde_json::Value;

use super::traffic::print;
use crate::build;
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::process::run_dir;
use crate::security::Files;
use tenant::{Ground, METHOD, Tenant};
use ways::WAYS;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill readiness [options]
  --binary PATH         the Pointsman to test, default: build it";

/// A killed broker may register again sooner.
const PROPERTIES: [(&str, &str); 4] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
    ("broker.session.timeout.ms", "4000"),
    ("broker.heartbeat.interval.ms", "500"),
];

/// The options of the drill. [`USAGE`] explains them.
#[derive(Debug)]
pub struct Options {
    binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill readiness`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        match args {
            [] => Ok(Self { binary: None }),
            [name, path] if name == "--binary" => Ok(Self { binary: Some(build::given(path)) }),
            _ => Err(format!("unknown options {}\n{USAGE}", args.join(" "))),
        }
    }
}

/// Prints a row for each way. An error lists those that have failed.
pub fn run(options: &Options) -> Result<(), String> {
    let mut ground = start(options)?;
    let mut tenants = Vec::new();
    for number in 0..WAYS.len() {
        tenants.push(Tenant::prepare(&ground, number)?);
    }
    tenants[0].start(&ground, false)?;
    tenants[0].check_copy(&ground)?;
    print("init and run replicate without an edit\n")?;
    tenants[0].become_patient()?;
    // One after the other, which also spreads their rounds.
    tenants[1..].iter_mut().try_for_each(|tenant| tenant.start(&ground, true))?;
    let mut rows = each(&tenants, |tenant, at| {
        let way = &WAYS[at];
        tenant.try_out(way.name, way.finding, |is_broken| (way.set)(tenant, &ground, is_broken))
    });
    tenants.truncate(1);
    rows.push(tenants[0].try_out("its broker is killed", ["quorum", "secondary has 0 of 1"], |is_broken| {
        ground.clusters[1].kill(&[0]);
        if is_broken { Ok(()) } else { ground.clusters[1].restart(&[0]) }
    }));
    print("| on the standby | named after | green after the remedy | finding |\n| --- | --- | --- | --- |")?;
    rows.iter().flatten().try_for_each(|row| print(row))?;
    let failures = Vec::from_iter(rows.into_iter().filter_map(Result::err));
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

/// The verdict on a chain with its problems, in one line.
pub(super) fn summary(chain: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let findings = chain["findings"].as_array().into_iter().flatten();
    let findings = findings.map(|of| format!("; {}: {}", text(&of["severity"]), text(&of["problem"])));
    text(&chain["verdict"]) + &String::from_iter(findings)
}

fn start(options: &Options) -> Result<Ground, String> {
    let (binary, kafka) = (options.binary.clone().map_or_else(build::pointsman, Ok)?, Kafka::install()?);
    let files = Files::make(&binary, &run_dir().join("readiness"))?;
    let spawn = |name| {
        let properties = PROPERTIES.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let spec = ClusterSpec {
            properties,
            methods: vec![METHOD],
            guard: Some(files.guard()),
            ..ClusterSpec::new(name, 1)
        };
        Cluster::spawn(&kafka, spec)
    };
    let mut clusters = [spawn("primary")?, spawn("secondary")?];
    kafka.admin()?;
    clusters.iter_mut().try_for_each(Cluster::wait_ready)?;
    Ok(Ground { binary, kafka, files, clusters })
}

fn each<T: Send>(
    tenants: &[Tenant],
    work: impl Fn(&Tenant, usize) -> Result<T, String> + Sync,
) -> Vec<Result<T, String>> {
    let work = &work;
    thread::scope(|scope| {
        let threads =
            Vec::from_iter(tenants.iter().enumerate().map(|(at, of)| scope.spawn(move || work(of, at))));
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| Err("a thread has panicked".into())))
            .collect()
    })
}
