//! The configuration of the demo's Pointsman, in the form in which users write theirs.

use super::{
    fleet::Fleet,
    ground::{CLUSTERS, Ground},
    say,
    scene::now_ns,
    secure::Secure,
};
use pointsman_core::config::{Config, Shown, shown};
use pointsman_sandbox::local::kafka::free_ports;
use std::{
    env,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process,
};

/// The configuration file, which users may edit and reload. Dropping this removes it.
pub(super) struct Settings {
    pub(super) file: PathBuf,
    pub(super) shown: Shown,
}

impl Drop for Settings {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.file);
    }
}

/// For these ports, from the first to the last.
pub(super) fn config(
    ground: &Ground,
    ports: (u16, u16),
    passthrough: bool,
) -> Result<(Config, Settings), String> {
    let text = text(ground, ports, free_ports(1)?[0], passthrough);
    let file = match &ground.secure {
        Some(secure) => secure.path("pointsman.yaml"),
        None => env::temp_dir().join(format!("pointsman-demo-{}-{}.yaml", process::id(), now_ns())),
    };
    let name = file.display().to_string();
    let config =
        Config::parse(&text, &name, file.parent().unwrap_or(Path::new(""))).map_err(|e| e.to_string())?;
    // The demo also runs on a read-only file system.
    let written = File::create_new(&file).and_then(|mut new| new.write_all(text.as_bytes()));
    if ground.secure.is_some() {
        say(&format!("Pointsman's configuration, {name}:\n\n{text}"));
    }
    Ok((config, Settings { file: written.map(|()| file).unwrap_or_default(), shown: shown(&text) }))
}

/// The configuration of the demo's own instance of a fleet. Starts the other instances.
///
/// The other instances would take a stall of this process for a failure of its brokers. So probes are patient, unless the demo `is_live` and
/// users can pause brokers. Killed brokers fail probes at once.
pub(super) fn in_fleet(
    ground: &Ground,
    ports: (u16, u16),
    fleet: &Fleet,
    is_live: bool,
) -> Result<Config, String> {
    let admin = free_ports(1)?[0];
    let mut single = text(ground, ports, admin, false);
    if !is_live {
        single =
            single.replace("    bootstrap_servers:", "    health: { timeout: 20s }\n    bootstrap_servers:");
    }
    let text = fleet.start(&single, admin)?;
    Config::parse(&text, "the demo's configuration", Path::new("")).map_err(|e| e.to_string())
}

fn text(ground: &Ground, (first, last): (u16, u16), admin: u16, passthrough: bool) -> String {
    let cluster = |(index, (name, _)): (usize, &(&str, usize))| {
        let (servers, more) = (ground.servers(index).join(", "), ground.settings(index));
        format!("  {name}:\n    bootstrap_servers: [{servers}]\n{more}")
    };
    let clusters: String = CLUSTERS.iter().enumerate().map(cluster).collect();
    let mode = if passthrough {
        "    mode: passthrough\n"
    } else {
        "    replication: asynchronous\n    usage: true\n    advice: true\n"
    };
    let clients = if ground.secure.is_some() { Secure::of_clients() } else { "" };
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: none\nclusters:\n{clusters}virtual_clusters:\n  main:\n{mode}    \
         listen: 127.0.0.1:{first}-{last}\n    chain: [primary, secondary]\n    failover: {{ hold: 3s }}\n{clients}"
    )
}
