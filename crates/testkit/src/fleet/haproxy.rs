//! HAProxy in front of a fleet: round robin over the instances that pass `/readyz`.

use super::{LIMIT, host};
use crate::{
    cache,
    process::{Process, wait_for},
    proxies,
    sites::Site,
};
use std::{
    fs::File,
    net::{Ipv4Addr, TcpStream},
    path::Path,
    process::{Command, Stdio},
};

/// A refused connection goes to the next instance at once. A slow check on a busy machine is no failure.
const DEFAULTS: &str = "\
global
  maxconn 400
  nbthread 1
defaults
  mode tcp
  balance roundrobin
  retries 3
  option redispatch 1
  option httpchk
  http-check send meth GET uri /readyz hdr Host localhost
  timeout connect 5s
  timeout check 20s
  timeout client 1h
  timeout server 1h
  default-server inter 1s downinter 200ms rise 1 fall 3
";
/// Over a silent link no instance can close a connection, and clients would wait for their own time-outs.
const BETWEEN_SITES: &str = "  option allbackups
  timeout check 3s
  default-server on-marked-down shutdown-sessions
";

/// Forwards these ports of 127.0.0.1 to the same ports of so many instances, until the process is dropped. Its files are in `dir`.
pub fn haproxy(dir: &Path, ports: &[u16], instances: u8, admin: u16) -> Result<Process, String> {
    let servers = Vec::from_iter((0..instances).map(|number| (host(number), "")));
    start(&dir.join("haproxy"), DEFAULTS.to_owned(), ports, &servers, admin)
}

/// The same for the clients of a site. It uses the instances of other sites only while its own is not ready.
pub fn haproxy_in(site: Site, dir: &Path, ports: &[u16], admin: u16) -> Result<Process, String> {
    let servers = Site::ALL.map(|other| (host(other.number()), if other == site { "" } else { " backup" }));
    start(&dir.join(format!("haproxy-{site:?}")), [DEFAULTS, BETWEEN_SITES].concat(), ports, &servers, admin)
}

/// `stem`: the path of its files without their endings. `servers`: each with its further options.
fn start(
    stem: &Path,
    mut text: String,
    ports: &[u16],
    servers: &[(Ipv4Addr, &str)],
    admin: u16,
) -> Result<Process, String> {
    let (config, log) = (stem.with_extension("cfg"), stem.with_extension("log"));
    for port in ports {
        text += &format!("listen port-{port}\n  bind 127.0.0.1:{port}\n");
        text.extend(
            servers
                .iter()
                .map(|(host, more)| format!("  server {host} {host}:{port} check port {admin}{more}\n")),
        );
    }
    cache::write(&config, &text)?;
    let output = File::create(&log).map_err(|e| format!("{}: {e}", log.display()))?;
    let mut command = Command::new(proxies::haproxy()?);
    command.args(["-db", "-f"]).arg(config).stdin(Stdio::null()).stdout(Stdio::null()).stderr(output);
    let mut process = Process::spawn("haproxy", &mut command)?;
    wait_for(LIMIT, || match process.try_exit() {
        Some(exit) => Ok(Err(format!("HAProxy has ended, {exit}: see {}", log.display()))),
        None => {
            TcpStream::connect((Ipv4Addr::LOCALHOST, ports[0])).map(Ok).map_err(|e| format!("HAProxy: {e}"))
        }
    })??;
    Ok(process)
}
