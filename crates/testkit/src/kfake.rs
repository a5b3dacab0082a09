//! franz-go's `kfake`: a broker that shares no code with Apache Kafka, so it shows where Pointsman relies on Kafka's habits.

use crate::{
    clients::{Program, go},
    kafka::free_ports,
    process::{Process, run, run_dir, wait_for},
    skip::skipped,
};
use std::{
    net::{Ipv4Addr, SocketAddr, TcpStream},
    process::{Command, Stdio},
    time::Duration,
};

const FILES: [(&str, &str); 3] = [
    ("main.go", include_str!("../brokers/kfake/main.go")),
    ("go.mod", include_str!("../brokers/kfake/go.mod")),
    ("go.sum", include_str!("../brokers/kfake/go.sum")),
];
const START: Duration = Duration::from_secs(60);

/// The launcher for a test; `None` after saying why not. Where Go is there, a failing build is a failure.
pub fn kfake_or_skip(test: &str) -> Option<Program> {
    match run("go", Command::new("go").arg("version")) {
        Ok(_) => Some(go("kfake", &FILES).expect("kfake can be built")),
        Err(reason) => {
            skipped(test, &reason);
            None
        }
    }
}

/// A cluster of one broker. It is killed when dropped.
#[derive(Debug)]
pub struct Kfake {
    command: Command,
    address: SocketAddr,
    process: Process,
}

impl Kfake {
    /// Starts an empty cluster with this id.
    pub fn start(launcher: &Program, id: &str) -> Result<Self, String> {
        let port = free_ports(1)?[0];
        let mut command = launcher.command();
        command.args(["--cluster-id", id, "--port", &port.to_string(), "--data"]);
        command.arg(run_dir().join(format!("kfake-{port}"))).stdin(Stdio::null());
        let address = (Ipv4Addr::LOCALHOST, port).into();
        let process = listening(&mut command, address)?;
        Ok(Self { command, address, process })
    }

    /// Of its broker.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts a killed cluster with the data that it had.
    pub fn restart(&mut self) -> Result<(), String> {
        self.process = listening(&mut self.command, self.address)?;
        Ok(())
    }
}

fn listening(command: &mut Command, address: SocketAddr) -> Result<Process, String> {
    let process = Process::spawn("kfake", command)?;
    wait_for(START, || TcpStream::connect(address).map_err(|error| format!("kfake at {address}: {error}")))?;
    Ok(process)
}
