//! Instances of a Pointsman fleet as processes on one machine. Each has a loopback address of its own, and all use the same ports.

use crate::local::{
    bad_response::Watch,
    cache,
    etcd::Etcd,
    process::{Process, last_lines, wait_for},
};
use serde_json::Value;
use std::{
    ffi::OsString,
    fs::{self, File},
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(120);

/// One instance. Dropping it ends it.
#[derive(Debug)]
pub struct Instance {
    /// Its process.
    pub process: Process,
    /// Its admin API.
    pub admin: SocketAddr,
    /// Its configuration file.
    pub config: PathBuf,
    /// Fails the test or the drill at its end.
    pub bad_responses: Watch,
    /// The binary of its next process.
    pub binary: PathBuf,
    environment: Environment,
}

/// Further variables for each process of an instance.
pub type Environment = Vec<(&'static str, OsString)>;

/// The address of the instance with this number, from 0 on. 127.0.0.1 is left to a load balancer.
pub fn host(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, number + 2)
}

/// The value of `state` for the instance at an address, which is also its name. `more`: further keys of `fleet`.
pub fn state(etcd: &[Etcd], host: Ipv4Addr, more: &str) -> String {
    let endpoints: Vec<String> = etcd.iter().map(Etcd::address).collect();
    format!("{{ etcd: {{ endpoints: {endpoints:?} }}, fleet: {{ instance: {host}, {more} }} }}")
}

impl Instance {
    /// Starts a process with this configuration, whose admin API is at `admin`. Its files are in `dir`.
    pub fn start(binary: &Path, dir: &Path, admin: SocketAddr, text: &str) -> Result<Self, String> {
        Self::start_in(Environment::new(), binary, dir, admin, text)
    }

    /// As [`start`](Self::start), with further environment variables.
    pub fn start_in(
        environment: Environment,
        binary: &Path,
        dir: &Path,
        admin: SocketAddr,
        text: &str,
    ) -> Result<Self, String> {
        let config = dir.join(format!("instance-{}-{}.yaml", admin.ip(), admin.port()));
        cache::write(&config, text)?;
        let bad_responses = Watch::appended(&config.with_extension("log"))?;
        let process = spawn(binary, &config, &environment, &[])?;
        Ok(Self { process, admin, binary: binary.to_owned(), config, bad_responses, environment })
    }

    /// Waits for the end of the process, and starts another one.
    pub fn restart(&mut self) -> Result<(), String> {
        self.process.wait_exit(LIMIT)?;
        self.process = spawn(&self.binary, &self.config, &self.environment, &[])?;
        Ok(())
    }

    /// Replaces the process with `run --takeover`. If the new one fails, the old one stays.
    pub fn take_over(&mut self) -> Result<(), String> {
        let mut new = spawn(&self.binary, &self.config, &self.environment, &["--takeover"])?;
        let exit = wait_for(LIMIT, || {
            new.try_exit().or_else(|| self.process.try_exit()).ok_or_else(|| "both processes run".into())
        })?;
        if !exit.success() {
            return Err(format!("{exit}\n{}", last_lines(&self.log(), 40)));
        }
        self.process = new;
        Ok(())
    }

    /// The JSON of a route of its admin API.
    pub fn get(&self, path: &str) -> Result<Value, String> {
        let mut answer = String::new();
        let asked = TcpStream::connect(self.admin).and_then(|mut socket| {
            socket.set_read_timeout(Some(LIMIT))?;
            socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.admin).as_bytes())?;
            socket.read_to_string(&mut answer)
        });
        asked.map_err(|e| format!("{}: {e}", self.admin))?;
        serde_json::from_str(answer.split_once("\r\n\r\n").unwrap_or_default().1)
            .map_err(|e| format!("{e}: {answer}"))
    }

    /// Waits for a status.
    pub fn until(&self, good: impl Fn(&Value) -> bool) -> Result<Value, String> {
        let look = || match self.get("/v1/status")? {
            status if good(&status) => Ok(status),
            status => Err(format!(
                "active: {}, fleet: {}",
                status["virtual_clusters"][0]["active"], status["fleet"]
            )),
        };
        wait_for(LIMIT, look).map_err(|e| format!("{e}\n{}", last_lines(&self.log(), 40)))
    }

    /// Waits until it serves clients in a fleet with a leader.
    pub fn until_serving(&self) -> Result<Value, String> {
        self.until(|s| s["fleet"]["leader"].is_string() && s["virtual_clusters"][0]["active"].is_string())
    }

    /// Whether it is the leader.
    pub fn leads(&self) -> bool {
        self.get("/v1/status").is_ok_and(|s| s["fleet"]["leader"] == s["fleet"]["instance"])
    }

    /// Its log, over all restarts.
    pub fn log(&self) -> String {
        fs::read_to_string(self.config.with_extension("log")).unwrap_or_default()
    }
}

fn spawn(
    binary: &Path,
    config: &Path,
    environment: &[(&str, OsString)],
    options: &[&str],
) -> Result<Process, String> {
    let log = config.with_extension("log");
    let output = File::options()
        .create(true)
        .append(true)
        .open(&log)
        .map_err(|e| format!("{}: {e}", log.display()))?;
    let mut command = Command::new(binary);
    command.args(["run", "-c"]).arg(config).args(options).env("RUST_LOG", "info");
    command.envs(environment.iter().cloned());
    Process::spawn("pointsman", command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output))
}
