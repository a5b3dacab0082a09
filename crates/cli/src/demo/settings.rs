//! The configuration of the demo's Pointsman, in the form in which users write theirs.

use super::{
    fleet::Fleet,
    ground::{CLUSTERS, Ground},
    say,
    secure::Secure,
};
use pointsman_core::config::Config;
use pointsman_testkit::kafka::free_ports;
use std::{fs, path::Path};

/// For these ports, from the first to the last.
pub(super) fn config(ground: &Ground, ports: (u16, u16), passthrough: bool) -> Result<Config, String> {
    let text = text(ground, ports, free_ports(1)?[0], passthrough);
    let Some(secure) = &ground.secure else {
        return Config::parse(&text, "the demo's configuration", Path::new("")).map_err(|e| e.to_string());
    };
    let file = secure.path("pointsman.yaml");
    fs::write(&file, &text).map_err(|e| format!("{}: {e}", file.display()))?;
    say(&format!("Pointsman's configuration, {}:\n\n{text}", file.display()));
    let name = file.display().to_string();
    Config::parse(&text, &name, file.parent().unwrap_or(Path::new(""))).map_err(|e| e.to_string())
}

/// The same for the demo's own instance of a fleet. Starts the other instances.
pub(super) fn in_fleet(ground: &Ground, ports: (u16, u16), fleet: &Fleet) -> Result<Config, String> {
    let admin = free_ports(1)?[0];
    let text = fleet.start(&text(ground, ports, admin, false), admin)?;
    Config::parse(&text, "the demo's configuration", Path::new("")).map_err(|e| e.to_string())
}

fn text(ground: &Ground, (first, last): (u16, u16), admin: u16, passthrough: bool) -> String {
    let cluster = |(index, (name, _)): (usize, &(&str, usize))| {
        let (servers, more) = (ground.servers(index).join(", "), ground.settings(index));
        format!("  {name}:\n    bootstrap_servers: [{servers}]\n{more}")
    };
    let clusters: String = CLUSTERS.iter().enumerate().map(cluster).collect();
    let mode = if passthrough { "    mode: passthrough\n" } else { "" };
    let clients = if ground.secure.is_some() { Secure::of_clients() } else { "" };
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: none\nclusters:\n{clusters}virtual_clusters:\n  main:\n{mode}    \
         listen: 127.0.0.1:{first}-{last}\n    chain: [primary, secondary]\n    failover: {{ hold: 3s }}\n{clients}"
    )
}
