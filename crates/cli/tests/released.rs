//! What a released version accepted, wrote and offered still works: `released/README.md`.

mod admin;
mod clients;
mod journals;
mod meaning;
mod stage;
mod stored;
mod unfinished;

use crate::support::Proxy;
use pointsman_control::{api, state::FileStore, state::StateStore as _};
use pointsman_core::config::Config;
use pointsman_testkit::{
    kafka::free_ports,
    released::{self, files},
};
use serde_json::Value;
use std::{fs, path::Path, time::Duration};

const LIMIT: Duration = Duration::from_secs(180);

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

#[test]
fn configurations_are_accepted_with_the_same_meaning() {
    for file in files("config") {
        let config = Config::parse(&read(&file), "pointsman.yaml", Path::new("/etc/pointsman"))
            .unwrap_or_else(|e| panic!("{}: {e}", file.display()));
        let found = meaning::of(&config);
        let release = file.iter().nth_back(2).expect("a release");
        let expected = released::directory()
            .join(release)
            .join("meaning")
            .join(file.file_name().expect("a name"))
            .with_extension("txt");
        if !expected.exists() && std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
            fs::write(&expected, &found).expect("a writable directory");
        }
        assert_eq!(found, read(&expected), "{}", file.display());
    }
}

/// Everything that stands in `before` and not in `now`; more may stand there.
fn lost(before: &Value, now: &Value, path: &str, lost_at: &mut Vec<String>) {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            for (key, value) in before {
                match now.get(key) {
                    Some(now) => lost(value, now, &format!("{path}/{key}"), lost_at),
                    None => lost_at.push(format!("{path}/{key}")),
                }
            }
        }
        (Value::Array(before), Value::Array(now)) => {
            let there = |item: &Value| {
                now.iter().any(|n| {
                    let mut missing = Vec::new();
                    lost(item, n, "", &mut missing);
                    missing.is_empty()
                })
            };
            lost_at.extend(before.iter().filter(|item| !there(item)).map(|item| format!("{path}: {item}")));
        }
        _ if before == now => {}
        _ => lost_at.push(format!("{path}: {before} is now {now}")),
    }
}

#[test]
fn state_files_are_opened_whole_and_gone_on_from() {
    for file in files("state") {
        let before = json(&read(&file))["state"].clone();
        let name = file.display();
        let state = FileStore::shared(&file).load().unwrap_or_else(|e| panic!("{e}")).expect("a state");
        let mut lacking = Vec::new();
        lost(&before, &serde_json::to_value(&state).expect("JSON"), "", &mut lacking);
        assert!(lacking.is_empty(), "{name}: {lacking:#?}");

        let main = &before["virtual_clusters"]["main"];
        let mut proxy = gone_on(&file);
        let status = proxy.status();
        let now = &status["virtual_clusters"][0];
        assert_eq!(now["active"], main["failover"]["active"], "{name}");
        assert!(status["generation"].as_u64() > before["generation"].as_u64(), "{name}");
        assert_eq!(now["switches_total"], main["switches_total"], "{name}");
        assert_eq!(now["groups_seen"].as_u64(), Some(1), "{name}");

        proxy.process.terminate();
        assert!(proxy.process.wait_exit(LIMIT).expect("it ends").success(), "{}", proxy.log());
        let after = json(&read(&proxy.scratch.0.join("pointsman-state.json")));
        lost(main, &after["state"]["virtual_clusters"]["main"], "", &mut lacking);
        assert!(lacking.is_empty(), "{name}, after a start and an end: {lacking:#?}");
    }
}

/// A process that finds this state file; no broker answers, and it does not decide by itself.
fn gone_on(state: &Path) -> Proxy {
    let ports = free_ports(3).expect("ports");
    let (listen, brokers) = (ports[0], [ports[1], ports[2]]);
    Proxy::start_prepared(vec![listen], |admin, directory| {
        fs::copy(state, directory.join("pointsman-state.json")).expect("a writable directory");
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n  primary: {{ bootstrap_servers: [127.0.0.1:{}] }}\n  \
             secondary: {{ bootstrap_servers: [127.0.0.1:{}] }}\nvirtual_clusters:\n  main:\n    listen: 127.0.0.1:{listen}\n    \
             chain: [primary, secondary]\n    failover: {{ automatic: false, failback: manual }}\n",
            brokers[0], brokers[1]
        )
    })
}

/// What programs rely on: no words for people, and of requests what they must have.
fn relied_on(document: &Value) -> Value {
    match document {
        Value::Object(fields) => {
            let words = ["description", "summary", "info"];
            let kept = fields.iter().filter(|(key, _)| !words.contains(&key.as_str()));
            kept.map(|(key, value)| (key.clone(), relied_on(value))).collect()
        }
        Value::Array(items) => items.iter().map(relied_on).collect(),
        other => other.clone(),
    }
}

#[test]
fn routes_and_json_fields_of_the_admin_api_are_still_there() {
    for file in files("admin").iter().filter(|f| f.ends_with("openapi.json")) {
        let (before, now) = (json(&read(file)), json(api::OPENAPI));
        let mut lacking = Vec::new();
        lost(&relied_on(&before), &relied_on(&now), "", &mut lacking);
        assert!(lacking.is_empty(), "{}: {lacking:#?}", file.display());
        for (path, methods) in before["paths"].as_object().expect("paths") {
            for method in methods.as_object().expect("methods").keys() {
                let schema = |document: &Value| {
                    let body = &document["paths"][path][method]["requestBody"];
                    let schema = &body["content"]["application/json"]["schema"];
                    let target = schema["$ref"].as_str().map(|r| r.trim_start_matches('#').to_owned());
                    target.map_or(schema.clone(), |at| document.pointer(&at).cloned().expect("a schema"))["required"].clone()
                };
                assert_eq!(schema(&now), schema(&before), "{method} {path}: what a request must have");
            }
        }
    }
}
