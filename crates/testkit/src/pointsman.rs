//! A Pointsman under test, as its users run it: the binary, a configuration file, real sockets.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::bad_response::Watch;
use crate::cache;
use crate::kafka::{free_ports, node_ids};
use crate::process::{Process, last_lines, run_dir, wait_for};

const READY_LIMIT: Duration = Duration::from_secs(240);
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The binary under test, where it listens and where its files go.
#[derive(Clone, Debug)]
pub struct Place {
    /// The binary.
    pub binary: PathBuf,
    /// Ports that follow each other, one for each slot, or one for everything.
    pub ports: Vec<u16>,
    /// The port of its admin API.
    pub admin_port: u16,
    /// Its directory.
    pub dir: PathBuf,
}

impl Place {
    /// So many free ports, and a directory that is removed with this run.
    pub fn free(binary: &Path, ports: u16) -> Result<Self, String> {
        let (ports, admin_port) = (free_ports(ports)?, free_ports(1)?[0]);
        let dir = run_dir().join(format!("pointsman-{admin_port}"));
        fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        Ok(Self { binary: binary.to_owned(), ports, admin_port, dir })
    }

    /// Its state file.
    pub fn state_file(&self) -> PathBuf {
        self.dir.join("pointsman-state.json")
    }

    /// The addresses for clients.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.ports.iter().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, *port))).collect()
    }

    /// The addresses, as clients want them.
    pub fn bootstrap(&self) -> String {
        let addresses: Vec<String> = self.addresses().iter().map(ToString::to_string).collect();
        addresses.join(",")
    }

    /// Makes a cluster active, by command.
    pub fn switch(&self, to: &str) -> Result<(), String> {
        self.run_switch(to, &[])
    }

    /// Runs `pointsman switch` with further options.
    pub(crate) fn run_switch(&self, to: &str, options: &[&str]) -> Result<(), String> {
        switch(&self.binary, SocketAddr::from((Ipv4Addr::LOCALHOST, self.admin_port)), to, options)
    }
}

/// Tells the instance with this admin API to make a cluster active.
pub(crate) fn switch(binary: &Path, admin: SocketAddr, to: &str, options: &[&str]) -> Result<(), String> {
    let output = Command::new(binary)
        .args(["switch", "--to", to, "--accept-differences", "--admin", &admin.to_string()])
        .args(options)
        .output();
    let output = output.map_err(|e| format!("{}: {e}", binary.display()))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))
}

/// What it is to do.
#[derive(Clone, Debug)]
pub struct Spec<'a> {
    /// Names and bootstrap addresses of the clusters: the chain, in this order.
    pub chain: &'a [(&'a str, String)],
    /// How long a preferred cluster must be well before clients are moved back to it by themselves.
    pub hold: Duration,
    /// The name of its log file.
    pub log: &'a str,
    /// Whether it only forwards bytes: its brokers advertise its ports, and are probed by connecting to them, which is what can
    /// be done where they speak TLS.
    pub passthrough: bool,
    /// Whether probes wait for 20 s, so that a busy machine causes no failover.
    pub patient: bool,
    /// Patterns of topics, one for each cluster, which makes it a chain of its own. Empty: the clusters are one chain.
    pub routes: &'a [&'a str],
    /// The value of `positions`; `None`: the default.
    pub positions: Option<&'a str>,
    /// Slots of one port; `None`: Pointsman's default.
    pub slots: Option<u16>,
    /// The host that clients are told, with `{slot}` for names of their own.
    pub advertise: &'a str,
    /// How long consumers may stay at a planned move; `None`: as by default.
    pub consumer_drain: Option<Duration>,
    /// How clients get in, and how it gets into the clusters; `None`: everybody by plain TCP.
    pub secured: Option<&'a Secured>,
}

/// Keys of the configuration that say who gets in, and how.
#[derive(Clone, Debug, Default)]
pub struct Secured {
    /// The keys for each cluster of the chain, each preceded by a comma.
    pub clusters: Vec<String>,
    /// The keys for the virtual cluster, one per line.
    pub clients: String,
}

impl<'a> Spec<'a> {
    /// Between independent clusters.
    pub fn new(chain: &'a [(&'a str, String)], hold: Duration, log: &'a str) -> Self {
        Self {
            chain,
            hold,
            log,
            passthrough: false,
            patient: false,
            routes: &[],
            positions: None,
            slots: None,
            advertise: "127.0.0.1",
            consumer_drain: None,
            secured: None,
        }
    }
}

/// A running one. Dropping it ends it.
#[derive(Debug)]
pub struct Pointsman {
    process: Process,
    log: PathBuf,
    _bad_responses: Watch,
}

impl Pointsman {
    /// Starts it with the first cluster active, whatever a run before has left, and waits until clients are served on every
    /// port.
    pub fn start(place: &Place, spec: &Spec<'_>) -> Result<Self, String> {
        let mut running = Self::launch(place, &config_text(place, spec), spec.log)?;
        if spec.secured.is_some() {
            return running.ready(place);
        }
        for address in place.addresses() {
            wait_for(READY_LIMIT, || running.answers(address))?;
        }
        Ok(running)
    }

    /// Starts it with a configuration of one's own, and waits until clients can be served.
    pub fn start_with(place: &Place, config: &str, log: &str) -> Result<Self, String> {
        Self::launch(place, config, log)?.ready(place)
    }

    fn launch(place: &Place, text: &str, log: &str) -> Result<Self, String> {
        let config = place.dir.join("pointsman.yaml");
        cache::write(&config, text)?;
        let _ = fs::remove_file(place.state_file());
        let log = place.dir.join(log);
        let output = fs::File::create(&log).map_err(|e| format!("{}: {e}", log.display()))?;
        Self::spawn(place, (output, log))
    }

    /// Ends it by SIGKILL, does something with its state file, and starts it again.
    pub fn crash(
        &mut self,
        place: &Place,
        meanwhile: impl FnOnce(&Path) -> std::io::Result<()>,
    ) -> Result<(), String> {
        self.process.kill();
        meanwhile(&place.state_file()).map_err(|e| format!("the state file: {e}"))?;
        let output = fs::File::options().append(true).open(&self.log);
        let output = output.map_err(|e| format!("{}: {e}", self.log.display()))?;
        *self = Self::spawn(place, (output, self.log.clone()))?.ready(place)?;
        Ok(())
    }

    fn spawn(place: &Place, (output, log): (fs::File, PathBuf)) -> Result<Self, String> {
        let config = place.dir.join("pointsman.yaml");
        let errors = output.try_clone().map_err(|e| format!("{}: {e}", log.display()))?;
        let mut command = Command::new(&place.binary);
        command.args(["run", "-c"]).arg(&config).current_dir(&place.dir);
        command.stdin(Stdio::null()).stdout(output).stderr(errors);
        Ok(Self {
            process: Process::spawn("pointsman", &mut command)?,
            _bad_responses: Watch::whole(&log),
            log,
        })
    }

    /// Waits for its own word: a client would have to log in.
    fn ready(mut self, place: &Place) -> Result<Self, String> {
        let admin = format!("127.0.0.1:{}", place.admin_port);
        wait_for(READY_LIMIT, || {
            self.lives()?;
            let mut status = Command::new(&place.binary);
            let output = status.args(["status", "--ready", "--admin", &admin]).output();
            let output = output.map_err(|e| format!("{}: {e}", place.binary.display()))?;
            let printed = [output.stdout, output.stderr].concat();
            if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&printed).into_owned()) }
        })
        .map_err(|e| format!("{e}\n{}", self.log_tail(20)))?;
        Ok(self)
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    fn lives(&mut self) -> Result<(), String> {
        match self.process.try_exit() {
            Some(status) => Err(format!("pointsman has ended, {status}:\n{}", self.log_tail(20))),
            None => Ok(()),
        }
    }

    fn answers(&mut self, address: SocketAddr) -> Result<(), String> {
        self.lives()?;
        let shown = node_ids(address, ANSWER_LIMIT)?;
        if shown.is_empty() { Err(format!("{address} shows no broker")) } else { Ok(()) }
    }

    /// The last lines of its log.
    pub fn log_tail(&self, lines: usize) -> String {
        last_lines(&fs::read_to_string(&self.log).unwrap_or_default(), lines)
    }
}

pub(crate) fn config_text(place: &Place, spec: &Spec<'_>) -> String {
    let names: Vec<&str> = spec.chain.iter().map(|(name, _)| *name).collect();
    let health = match (spec.passthrough, spec.patient) {
        (true, _) => ", health: { probe: tcp }",
        (false, true) => ", health: { timeout: 20s }",
        (false, false) => "",
    };
    let access = |place: usize| spec.secured.and_then(|s| s.clusters.get(place)).map_or("", String::as_str);
    let cluster = |(place, (name, bootstrap)): (usize, &(&str, String))| {
        let (servers, access) = (bootstrap.replace(',', ", "), access(place));
        format!("  {name}: {{ bootstrap_servers: [{servers}]{health}{access} }}\n")
    };
    let clusters: String = spec.chain.iter().enumerate().map(cluster).collect();
    let clients = spec.secured.map_or("", |secured| &secured.clients);
    let listen = match &place.ports[..] {
        [first, .., last] => format!("{first}-{last}"),
        one => one.iter().map(u16::to_string).collect(),
    };
    let mode = if spec.passthrough {
        "    mode: passthrough\n".to_owned()
    } else {
        format!("    advertise: '{}'\n    replication: none\n", spec.advertise)
    };
    let slots = spec.slots.map(|slots| format!("    slots: {slots}\n")).unwrap_or_default();
    let route = |(topics, name)| format!("{{ topics: '{topics}', chain: [{name}] }}");
    let routes: Vec<String> = spec.routes.iter().zip(&names).map(route).collect();
    let chains = if routes.is_empty() {
        format!("chain: [{}]", names.join(", "))
    } else {
        format!("routes: [{}]", routes.join(", "))
    };
    let positions =
        spec.positions.map(|positions| format!("    positions: {positions}\n")).unwrap_or_default();
    let drain = spec.consumer_drain.map(|drain| format!(", consumer_drain: {}ms", drain.as_millis()));
    format!(
        "admin: {{ listen: 127.0.0.1:{} }}
state: {{ file: pointsman-state.json }}
clusters:
{clusters}virtual_clusters:
  main:
    listen: 127.0.0.1:{listen}
{slots}    {chains}
    failover: {{ automatic: {}, failback: automatic, hold: {}ms{} }}
{mode}{positions}{clients}",
        place.admin_port,
        // Where there is no other cluster, a machine that is too busy to answer probes must not end connections.
        names.len() > 1 && routes.is_empty(),
        spec.hold.as_millis(),
        drain.unwrap_or_default(),
    )
}

#[cfg(all(test, feature = "sim"))]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_is_one_that_pointsman_accepts() {
        let chain =
            [("primary", "127.0.0.1:1,127.0.0.1:2".to_owned()), ("secondary", "127.0.0.1:3".to_owned())];
        for (ports, passthrough, slots) in
            [(vec![9092], false, Some(1)), (vec![9092, 9093], false, None), (vec![9092, 9093], true, None)]
        {
            let hold = Duration::from_millis(1500);
            let place =
                Place { binary: PathBuf::from("pointsman"), ports, admin_port: 9901, dir: PathBuf::new() };
            let consumer_drain = (!passthrough).then_some(Duration::from_millis(700));
            let spec = Spec { passthrough, slots, consumer_drain, ..Spec::new(&chain, hold, "log") };
            let text = config_text(&place, &spec);
            let config =
                pointsman_core::config::Config::parse(&text, "pointsman.yaml", Path::new("/tmp")).unwrap();
            assert_eq!(config.clusters.len(), 2);
            assert_eq!(config.virtual_clusters[0].failover.hold, hold);
            assert_eq!(config.virtual_clusters[0].mode.passthrough().is_some(), passthrough);
            if let Some(drain) = consumer_drain {
                assert_eq!(config.virtual_clusters[0].failover.consumer_drain, drain);
            }
        }
    }

    #[test]
    fn a_configuration_with_logins_is_accepted_too() {
        let chain = [("primary", "127.0.0.1:1".to_owned())];
        let secured = Secured {
            clusters: vec![", tls: {}".to_owned()],
            clients: "    tls: { cert_file: a.pem, key_file: a.key }\n".to_owned(),
        };
        let place = Place {
            binary: PathBuf::from("pointsman"),
            ports: vec![9092],
            admin_port: 9901,
            dir: PathBuf::new(),
        };
        let spec = Spec { secured: Some(&secured), ..Spec::new(&chain, Duration::from_secs(1), "log") };
        let text = config_text(&place, &spec);
        let config =
            pointsman_core::config::Config::parse(&text, "pointsman.yaml", Path::new("/tmp")).unwrap();
        assert!(config.clusters[0].access.tls.is_some() && config.virtual_clusters[0].security.tls.is_some());
    }
}
