//! `copy.access` and the check `access`, on brokers with an authorizer.

use super::ONE_AT_A_TIME;
use crate::support::{BINARY, Proxy, Scratch};
use pointsman_testkit::{
    kafka::{Cluster, ClusterSpec, Kafka, free_ports},
    process::{run, wait_for},
    security::{AUTHORIZER, Files, Mechanism, Method, PASSWORD, USER, grant_rights},
    skip::kafka_or_skip,
};
use serde_json::Value;
use std::{fs, path::Path, process::Command, sync::PoisonError, time::Duration};

const LIMIT: Duration = Duration::from_secs(90);
const SCRAM: Method = Method::sasl_ssl(Mechanism::Scram512);
const ACLS: &str = "org.apache.kafka.tools.AclCommand";
const CONFIGS: &str = "kafka.admin.ConfigCommand";

struct Stage {
    proxy: Proxy,
    clusters: [Cluster; 2],
    kafka: Kafka,
    files: Files,
    _scratch: Scratch,
}

impl Stage {
    /// Pointsman has no rights yet. Only the primary has the user of `credentials`.
    fn start(kafka: Kafka) -> Self {
        let scratch = Scratch::new();
        let files = Files::make(Path::new(BINARY), &scratch.0).expect("certificates");
        let mut clusters = ["primary", "secondary"].map(|name| {
            let properties = AUTHORIZER.map(|(key, value)| (key.into(), value.into())).to_vec();
            let spec = ClusterSpec {
                properties,
                methods: vec![SCRAM],
                guard: Some(files.guard()),
                ..ClusterSpec::new(name, 1)
            };
            Cluster::spawn(&kafka, spec).expect("a cluster")
        });
        let listed = clusters.each_mut().map(|cluster| {
            cluster.wait_ready().and_then(|()| cluster.add_user()).expect("a user");
            format!(
                "  {}: {{ bootstrap_servers: {:?}, health: {{ timeout: 20s }}, local_principals: [User:monitor], \
                 credentials: {{ 'User:alice': {{ username: alice, password: '{PASSWORD}' }} }}{} }}\n",
                cluster.name(), cluster.guarded(SCRAM), files.of_cluster(SCRAM)
            )
        });
        let ports = free_ports(1).expect("a port");
        let proxy = Proxy::start_on(ports.clone(), |admin| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nreadiness: {{ interval: 2s }}\nclusters:\n{}virtual_clusters:\n  main:\n    \
                 listen: 127.0.0.1:{}\n    chain: [primary, secondary]\n    replication: asynchronous\n    copy: {{ access: false }}\n{}",
                listed.concat(),
                ports[0],
                files.of_clients(&[SCRAM], "")
            )
        });
        let stage = Self { proxy, clusters, kafka, files, _scratch: scratch };
        stage.add_alice(0);
        stage
    }

    fn add_alice(&self, cluster: usize) {
        let admin = self.kafka.admin().expect("an admin client");
        admin.add_user(&self.clusters[cluster].bootstrap(), "alice", PASSWORD).expect("a user");
    }

    fn tool(&self, cluster: usize, class: &str, line: &str) -> String {
        let line = format!("--bootstrap-server {} {line}", self.clusters[cluster].bootstrap());
        run(&line, self.kafka.tool(class).args(line.split(' '))).expect("Kafka's tool")
    }

    fn command(&self, line: &str) {
        let line = format!("{line} --admin 127.0.0.1:{}", self.proxy.admin);
        let done = wait_for(LIMIT, || run(&line, Command::new(BINARY).args(line.split(' '))));
        done.unwrap_or_else(|why| panic!("{why}\n{}", self.proxy.log()));
    }

    /// Waits for a round with exactly these findings about access.
    fn until_found(&self, expected: &[&str]) {
        let found = wait_for(LIMIT, || {
            let answer: Value = serde_json::from_str(&self.proxy.get("/v1/readiness")?).unwrap_or_default();
            let all = answer["chains"][0]["findings"].as_array().ok_or("no verdict")?.iter();
            let lines = all.map(|finding| {
                ["check", "severity", "problem"]
                    .map(|key| finding[key].as_str().unwrap_or_default())
                    .join(" ")
            });
            let lines = Vec::from_iter(lines.filter(|line| {
                line.starts_with("access") || line.starts_with("round") || line.contains("not compared")
            }));
            let has_all = expected.iter().all(|words| lines.iter().any(|line| line.contains(words)));
            if has_all && lines.len() == expected.len() { Ok(()) } else { Err(format!("{lines:#?}")) }
        });
        found.unwrap_or_else(|why| panic!("expected {expected:?}: {why}\n{}", self.proxy.log()));
    }

    fn until_listed(&self, cluster: usize, class: &str, present: &[&str], absent: &[&str]) {
        let found = wait_for(LIMIT, || {
            let text = self.tool(
                cluster,
                class,
                if class == ACLS { "--list" } else { "--describe --entity-type users" },
            );
            let has = |words: &&str| text.contains(words);
            if present.iter().all(has) && !absent.iter().any(has) { Ok(()) } else { Err(text) }
        });
        found.unwrap_or_else(|why| panic!("{why}\n{}", self.proxy.log()));
    }
}

#[test]
#[ignore = "needs Apache Kafka"]
fn acls_and_quotas_are_compared_and_copied_in_both_directions() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(kafka) = kafka_or_skip("acls_and_quotas_are_compared_and_copied_in_both_directions") else {
        return;
    };
    let stage = Stage::start(kafka);
    stage.until_found(&["warning ACLs are not", "warning quotas are not", "warning SCRAM users are not"]);

    let config = stage.proxy.scratch.0.join("pointsman.yaml");
    let text = fs::read_to_string(&config).expect("a file").replace("access: false", "access: true");
    fs::write(&config, text).expect("a file");
    for cluster in &stage.clusters {
        grant_rights(Path::new(BINARY), &config, cluster).expect("rights");
    }
    let alice =
        "--allow-principal User:alice --operation Read --topic orders- --resource-pattern-type prefixed";
    stage.tool(0, ACLS, &format!("--add {alice} --deny-principal User:eve"));
    stage.tool(
        0,
        CONFIGS,
        "--alter --user alice --add-config producer_byte_rate=50000,consumer_byte_rate=70000",
    );
    stage.tool(1, ACLS, "--add --allow-principal User:stale --allow-principal User:monitor --group g");
    stage.tool(1, CONFIGS, &format!("--alter --user {USER} --add-config request_percentage=900"));
    stage.tool(0, ACLS, "--add --allow-principal User:carol --group c");
    // No client reaches the brokers as carol, eve or stale, so their ACLs may differ.
    stage.until_found(&[
        "blocker secondary lacks ACLs of primary: ALLOW User:alice READ on TOPIC prefix orders-",
        "on each broker of secondary: request_percentage=900 for all together",
        "users.scram: carol",
        "blocker quotas differ on secondary: consumer_byte_rate of user alice: none instead of 70000",
        "secondary lacks SCRAM users of primary: alice",
    ]);

    stage.add_alice(1);
    stage.files.add_user(Path::new(BINARY), "carol").expect("a login");
    stage.tool(1, CONFIGS, &format!("--alter --user {USER} --add-config request_percentage=1000000000000"));
    stage.command("reload");
    stage.until_found(&[]);
    stage.until_listed(1, ACLS, &["alice", "eve,", "monitor", USER], &["stale"]);
    stage.until_listed(1, CONFIGS, &["=50000", "=70000", "request_percentage"], &[]);

    stage.command("switch --to secondary");
    stage.tool(1, ACLS, &format!("--remove --force {alice}"));
    stage.tool(1, CONFIGS, "--alter --user alice --delete-config producer_byte_rate");
    stage.tool(1, ACLS, "--add --deny-principal User:* --topic secrets");
    stage.until_found(&["blocker primary lacks ACLs of secondary: DENY User:* ALL on TOPIC secrets"]);
    stage.until_listed(0, ACLS, &["eve,", USER], &["alice", "monitor", "secrets"]);
    stage.until_listed(0, CONFIGS, &["=70000"], &["=50000", "request_percentage"]);
}
