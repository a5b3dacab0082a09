//! `pointsman readiness`: each kind of finding appears with its fault, and goes with its remedy.

mod access;
mod data;
mod rounds;
mod set_ups;

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Cluster, Injected};
use pointsman_wire::{ApiKey, Struct};
use serde_json::Value;
use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

const ASYNCHRONOUS: &str = "replication: asynchronous";
const ONE_LOG: &str = "positions: one_log";

impl World {
    /// With these keys instead of the replication. The standbys have the topic.
    fn in_mode(mut self, keys: &str) -> Self {
        self.main = self.main.replace(ASYNCHRONOUS, keys);
        for standby in &self.clusters[1..] {
            standby.create_topic(ORDERS.0, 1, standby.brokers(), &[]).expect("a topic");
        }
        self
    }

    /// Starts an instance with short rounds. `more`: keys of `readiness`.
    pub(super) fn watched(mut self, more: &str) -> Self {
        self.add_instance(&format!("{{ file: state.json }}\nreadiness: {{ interval: 1s, {more} }}"));
        self
    }

    #[track_caller]
    fn green(self, more: &str) -> Self {
        let world = self.watched(more);
        world.until_green();
        world
    }

    fn readiness(&self) -> Result<Value, String> {
        self.instances.last().expect("an instance").get("/v1/readiness")
    }

    #[track_caller]
    pub(super) fn until_green(&self) -> Value {
        until(|| {
            self.readiness()
                .and_then(|all| if all["verdict"] == "ready" { Ok(all) } else { Err(format!("{all:#}")) })
        })
    }

    /// Waits for a finding with these words, in a chain with the verdict that follows from it. Returns the chain.
    #[track_caller]
    pub(super) fn until_found(&self, severity: &str, check: &str, words: &str) -> Value {
        let verdict = match severity {
            "blocker" => "not_ready",
            "warning" => "ready",
            other => other,
        };
        let is_it = |of: &Value| {
            of["severity"] == severity && of["check"] == check && of["problem"].to_string().contains(words)
        };
        let has_it = |of: &&Value| {
            of["verdict"] == verdict && of["findings"].as_array().is_some_and(|all| all.iter().any(is_it))
        };
        until(|| {
            let all = self.readiness()?;
            all["chains"]
                .as_array()
                .into_iter()
                .flatten()
                .find(has_it)
                .cloned()
                .ok_or_else(|| format!("no {words:?} in {all:#}"))
        })
    }

    /// Waits for an exit code of the command, and returns what it has printed.
    #[track_caller]
    fn until_exit(&self, options: &str, code: i32) -> String {
        until(|| {
            let output = self.program(format!("readiness {options}").trim()).output().expect("the binary");
            let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            if output.status.code() == Some(code) {
                Ok(printed)
            } else {
                Err(format!("{}: {printed}", output.status))
            }
        })
    }

    fn reload(&self, old: &str, new: &str) -> String {
        let file = &self.instances.last().expect("an instance").config;
        fs::write(file, fs::read_to_string(file).expect("the file").replace(old, new))
            .expect("a writable file");
        self.command("reload").expect("a reload")
    }
}

/// Changes the answers of an API until the result is called.
pub(super) fn alter<F: Fn(&mut Struct) + Send + Sync + 'static>(
    cluster: &Cluster,
    api: ApiKey,
    change: F,
) -> impl Fn() + use<F> {
    let is_on = Arc::new(AtomicBool::new(true));
    let flag = is_on.clone();
    let action = Action::Alter(Arc::new(move |answer| {
        if flag.load(SeqCst) {
            change(answer);
        }
    }));
    cluster.inject(Injected { api: api.0, broker: None, times: usize::MAX, action });
    move || is_on.store(false, SeqCst)
}

/// Sets a field in each element of a list.
fn set_all(list: &'static str, field: &'static str, value: i32) -> impl Fn(&mut Struct) + Send + Sync {
    move |answer| answer.structs_mut(list).for_each(|of| of.set(field, value))
}
