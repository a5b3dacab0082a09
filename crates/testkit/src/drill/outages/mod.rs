//! Partial outages, stalls and maintenance on real Kafka. A fleet with peers runs the files that `pointsman init` writes.

mod load;
mod mute;
mod scenes;
mod site;

use super::options::clients;
use crate::{build, clients::ClientKind};
use scenes::SCENES;
use site::Site;
use std::path::PathBuf;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill outages [options]
  --scenes a,b          default all: below-minimum, leaderless, command, append-time, stopped-copy,
                        no-produce, stalls, failover, switch, silent-site, maintenance
  --clients a,b         each has a producer and a group, java and librdkafka of both protocols;
                        default java, librdkafka
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    scenes: Vec<String>,
    clients: Vec<ClientKind>,
    binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill outages`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self { scenes: Vec::new(), clients: load::JUDGED.to_vec(), binary: None };
        for pair in args.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                ("--scenes", Some(value)) => options.scenes = value.split(',').map(Into::into).collect(),
                ("--clients", Some(value)) => options.clients = clients(value)?,
                ("--binary", Some(value)) => options.binary = Some(build::given(value)),
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        match options.scenes.iter().find(|name| SCENES.iter().all(|scene| scene.name != *name)) {
            Some(name) => Err(format!("there is no scene {name}\n{USAGE}")),
            None => Ok(options),
        }
    }
}

/// Runs the drill and prints a table for each scene. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let (binary, mut broken) = (options.binary.clone().map_or_else(build::pointsman, Ok)?, Vec::new());
    let is_wanted = |name| options.scenes.is_empty() || options.scenes.iter().any(|wanted| wanted == name);
    for scene in SCENES.iter().filter(|scene| is_wanted(scene.name)) {
        println!("\n## {}\n", scene.name);
        let mut site = Site::start(&binary, scene.shape, &options.clients)?;
        if let Err(why) = (scene.play)(&mut site) {
            eprintln!("{why}\n{}", site.logs());
            broken.push(format!("{}: {why}", scene.name));
        }
    }
    if broken.is_empty() { Ok(()) } else { Err(broken.join("\n")) }
}
