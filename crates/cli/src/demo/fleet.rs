//! `demo --fleet`: a real etcd, and two more instances as processes. The slots are dealt to all three.

use pointsman_sandbox::local::{
    etcd::Etcd,
    fleet::{Instance, host, state},
    process::{run, run_dir},
};
use std::{
    net::Ipv4Addr,
    path::Path,
    process::Command,
    sync::{Mutex, PoisonError},
};

/// What a fleet has beside the demo's own instance.
pub(super) struct Fleet {
    others: Mutex<Vec<Instance>>,
    etcd: Vec<Etcd>,
}

impl Fleet {
    /// Starts etcd.
    pub(super) fn prepare() -> Result<Self, String> {
        let missing =
            |_| "--fleet needs the program `etcd` on the PATH; on Debian and Ubuntu install etcd-server";
        run("etcd", Command::new("etcd").arg("--version")).map_err(missing)?;
        Ok(Self { others: Mutex::default(), etcd: Etcd::cluster(Path::new("etcd"), 1)? })
    }

    /// Starts the other instances, so that one of them leads. Takes the configuration of a single instance, and returns that of the demo's own.
    pub(super) fn start(&self, single: &str, admin: u16) -> Result<String, String> {
        let text = |host: Ipv4Addr| {
            let state = format!(
                "state: {}",
                state(
                    &self.etcd,
                    host,
                    &format!("advertise: {host}, on_state_loss: fence, peer_listen: {host}:0")
                )
            );
            single.replace("listen: 127.0.0.1", &format!("listen: {host}")).replace("state: none", &state)
        };
        let binary = std::env::current_exe().map_err(|e| format!("this program's file: {e}"))?;
        for host in [0, 1].map(host) {
            let instance = Instance::start(&binary, run_dir(), (host, admin).into(), &text(host))?;
            instance.until_serving()?;
            self.others.lock().unwrap_or_else(PoisonError::into_inner).push(instance);
        }
        Ok(text(Ipv4Addr::LOCALHOST))
    }

    /// Kills the leader, and waits for the next one. Returns what happened.
    pub(super) fn replace_leader(&self) -> Result<String, String> {
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        let at = others.iter().position(Instance::leads).unwrap_or(0);
        let killed = others.remove(at).admin.ip().to_string();
        let status =
            others[0].until(|s| s["fleet"]["leader"].as_str().is_some_and(|leader| leader != killed))?;
        Ok(format!(
            "instance {killed} killed; {} leads the fleet",
            crate::status::text(&status["fleet"]["leader"])
        ))
    }
}
