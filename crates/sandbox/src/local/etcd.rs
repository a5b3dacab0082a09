//! A real etcd on loopback, for one test, drill or demo.

use crate::local::{
    kafka::free_ports,
    process::{Process, run_dir, wait_for},
};
use serde_json::{Value, json};
use std::{
    fs,
    io::{Read, Write},
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

/// How long a member may take to answer after its start.
const STARTS_WITHIN: Duration = Duration::from_secs(60);

/// A running member. It ends when this is dropped.
#[derive(Debug)]
pub struct Etcd {
    program: PathBuf,
    host: Ipv4Addr,
    ports: [u16; 2],
    /// All members, as `--initial-cluster` lists them.
    peers: String,
    data: PathBuf,
    /// The port for clients with TLS, its certificate and its key.
    tls: Option<(u16, PathBuf, PathBuf)>,
    process: Option<Process>,
}

impl Etcd {
    /// Starts a cluster of so many members.
    pub fn cluster(program: &Path, members: u16) -> Result<Vec<Self>, String> {
        let mut all = Self::members(program, &vec![Ipv4Addr::LOCALHOST; members.into()])?;
        Self::restart_all(&mut all).map(|()| all)
    }

    /// A member for each of these addresses. None runs yet.
    pub fn members(program: &Path, hosts: &[Ipv4Addr]) -> Result<Vec<Self>, String> {
        let ports = free_ports(u16::try_from(2 * hosts.len()).map_err(|e| e.to_string())?)?;
        let peers: Vec<String> = ports
            .chunks(2)
            .zip(hosts)
            .map(|(own, host)| format!("m{}=http://{host}:{}", own[0], own[1]))
            .collect();
        let member = |(own, &host): (&[u16], &Ipv4Addr)| {
            let data = run_dir().join(format!("etcd-{}", own[0]));
            Self {
                program: program.to_owned(),
                host,
                ports: [own[0], own[1]],
                peers: peers.join(","),
                data,
                tls: None,
                process: None,
            }
        };
        Ok(ports.chunks(2).zip(hosts).map(member).collect())
    }

    /// Starts the member unless it runs, without waiting for it.
    pub fn start(&mut self) -> Result<(), String> {
        if self.process.is_some() { Ok(()) } else { self.spawn() }
    }

    /// Starts the member again, on the same ports and with its data.
    pub fn restart(&mut self) -> Result<(), String> {
        Self::restart_all(std::slice::from_mut(self))
    }

    /// Starts the only member again, without its data.
    pub fn restart_empty(&mut self) -> Result<(), String> {
        self.kill();
        std::fs::remove_dir_all(&self.data).map_err(|e| format!("{}: {e}", self.data.display()))?;
        self.restart()
    }

    /// Restarts the member with a second port for clients, which speaks TLS. Returns its address, as `host:port`.
    pub fn add_tls(&mut self, cert: &Path, key: &Path) -> Result<String, String> {
        let port = free_ports(1)?[0];
        self.tls = Some((port, cert.to_owned(), key.to_owned()));
        self.restart().map(|()| format!("127.0.0.1:{port}"))
    }

    /// Restarts several members together, because they need each other for a quorum.
    pub fn restart_all(members: &mut [Self]) -> Result<(), String> {
        members.iter_mut().try_for_each(Self::spawn)?;
        members.iter().try_for_each(Self::wait_ready)
    }

    fn spawn(&mut self) -> Result<(), String> {
        self.kill();
        let [client, peer] = self.ports.map(|port| format!("http://{}:{port}", self.host));
        let mut command = Command::new(&self.program);
        command.arg("--data-dir").arg(&self.data);
        let mut listen = client.clone();
        if let Some((port, cert, key)) = &self.tls {
            listen = format!("{client},https://127.0.0.1:{port}");
            command.arg("--cert-file").arg(cert).arg("--key-file").arg(key);
        }
        command.args(["--listen-client-urls", &listen, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args([
            "--initial-cluster",
            &self.peers,
            "--name",
            &format!("m{}", self.ports[0]),
            "--log-level",
            "error",
        ]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.process = Some(Process::spawn("etcd", &mut command)?);
        Ok(())
    }

    /// Waits until it has a leader.
    pub fn wait_ready(&self) -> Result<(), String> {
        // A linearizable read needs a leader. Where users log in, it is refused after that.
        wait_for(STARTS_WITHIN, || match self.call("/v3/kv/range", &json!({ "key": "YQ==" })) {
            Err(refused) if refused.contains("user name is empty") => Ok(()),
            answer => answer.map(drop),
        })
    }

    /// Kills the member.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Stops the member: it keeps its connections, and answers nothing.
    pub fn pause(&mut self) {
        self.process.iter_mut().for_each(Process::pause);
    }

    /// Lets a stopped member go on.
    pub fn resume(&mut self) {
        self.process.iter_mut().for_each(Process::resume);
    }

    /// Its address, as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.ports[0])
    }

    /// Calls a method of the JSON gateway without a login.
    pub fn call(&self, path: &str, body: &Value) -> Result<Value, String> {
        self.call_as("", path, body)
    }

    /// Calls a method with the token of a login.
    pub fn call_as(&self, token: &str, path: &str, body: &Value) -> Result<Value, String> {
        let body = body.to_string();
        let mut socket = TcpStream::connect(self.address()).map_err(|e| e.to_string())?;
        // etcd takes an empty token for a wrong one.
        let login = if token.is_empty() { String::new() } else { format!("Authorization: {token}\r\n") };
        let head = format!(
            "POST {path} HTTP/1.0\r\nHost: etcd\r\n{login}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut answer = String::new();
        socket
            .write_all(head.as_bytes())
            .and_then(|()| socket.read_to_string(&mut answer))
            .map_err(|e| e.to_string())?;
        let (head, body) = answer.split_once("\r\n\r\n").ok_or("no answer")?;
        let value = serde_json::from_str(body).map_err(|e| format!("{e}: {body}"))?;
        if head.split(' ').nth(1) == Some("200") { Ok(value) } else { Err(body.to_owned()) }
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.kill();
        drop(fs::remove_dir_all(&self.data));
    }
}
