//! A real Prometheus watches a failover: every expression of every dashboard has data then, and the alert for it fires. Skipped where
//! there is no Prometheus.

use crate::support;
use crate::support::{
    Scratch,
    files::{panels, root},
    ground::{Ground, LIMIT, read, settle},
};
use pointsman_testkit::{
    kafka::free_ports,
    process::{Process, wait_for},
    skip::skipped,
    tools,
};
use serde_json::Value;
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    process::Command,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::task::block_in_place;

/// For $__rate_interval: four scrapes, as Grafana has it.
const RATE: &str = "2s";
/// The dashboard that needs `replication: asynchronous`.
const REPLICATION: &str = "Pointsman / Replication";

struct Prometheus {
    port: u16,
    _process: Process,
    begun: f64,
    scratch: Scratch,
}

impl Prometheus {
    /// Scrapes this port twice a second, with the alert rules that the project ships. `more`: of its configuration.
    fn start(program: &Path, metrics: u16, more: &str) -> Self {
        let (scratch, port) = (Scratch::new(), free_ports(1).expect("a port")[0]);
        let rules = root().join("deploy/prometheus");
        let config = format!(
            "global: {{ scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms }}\n\
             rule_files: ['{}/*alerts.yaml']\n{more}\n\
             scrape_configs: [{{ job_name: pointsman, static_configs: [{{ targets: ['127.0.0.1:{metrics}'] }}] }}]\n",
            fs::canonicalize(rules).expect("the rules").display()
        );
        let file = scratch.0.join("prometheus.yaml");
        fs::write(&file, config).expect("a writable directory");
        let log = File::create(scratch.0.join("log")).expect("a writable file");
        let mut command = Command::new(program);
        command.arg("--config.file").arg(file).arg("--storage.tsdb.path").arg(scratch.0.join("data"));
        command.arg(format!("--web.listen-address=127.0.0.1:{port}"));
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        let process = Process::spawn("prometheus", &mut command).expect("it starts");
        Self { port, _process: process, begun: now(), scratch }
    }

    /// What the API answers, once it does.
    fn get(&self, path: &str) -> Result<Value, String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).map_err(|e| e.to_string())?;
        // This version of HTTP has no chunks.
        write!(stream, "GET /api/v1/{path} HTTP/1.0\r\nHost: localhost\r\n\r\n")
            .map_err(|e| e.to_string())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).map_err(|e| e.to_string())?;
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        let answer: Value = serde_json::from_str(body).map_err(|e| format!("{e}: {answer}"))?;
        if answer["status"] == "success" { Ok(answer["data"].clone()) } else { Err(answer.to_string()) }
    }

    /// Whether an expression had data at any time since the start.
    fn had_data(&self, expression: &str) -> Result<(), String> {
        let query: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let data =
            self.get(&format!("query_range?query={query}&start={}&end={}&step=0.5", self.begun, now()))?;
        let series = data["result"].as_array().is_some_and(|result| !result.is_empty());
        if series { Ok(()) } else { Err(format!("{expression}: no data")) }
    }

    fn until_panels_have_data(&self, is_wanted: impl Fn(&str) -> bool) {
        let wanted = Vec::from_iter(panels().into_iter().filter(|(panel, _)| is_wanted(panel)));
        assert!(!wanted.is_empty());
        for (panel, expression) in wanted {
            let expression = expression.replace("$__rate_interval", RATE).replace("$virtual_cluster", "main");
            self.until(|| self.had_data(&expression).map_err(|e| format!("{panel}: {e}")));
        }
    }

    fn fires(&self, alert: &str) -> Result<(), String> {
        let alerts = self.get("alerts")?;
        let is_it = |a: &Value| a["labels"]["alertname"] == alert && a["state"] == "firing";
        if alerts["alerts"].as_array().is_some_and(|all| all.iter().any(is_it)) {
            return Ok(());
        }
        Err(format!("{alert} does not fire: {alerts}"))
    }

    fn until(&self, good: impl Fn() -> Result<(), String>) {
        let log = || fs::read_to_string(self.scratch.0.join("log")).unwrap_or_default();
        wait_for(LIMIT, good).unwrap_or_else(|e| panic!("{e}\n{}", log()));
    }
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs_f64()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn every_panel_has_data_over_a_failover_and_the_alert_for_it_fires() {
    let program = match tools::prometheus() {
        Ok([program, _]) => program,
        Err(why) => return skipped("every_panel_has_data_over_a_failover_and_the_alert_for_it_fires", &why),
    };
    // given clients, and a Prometheus that has seen them
    let metrics = free_ports(1).expect("a port")[0];
    let ground = Ground::new(&format!("metrics: {{ listen: 127.0.0.1:{metrics} }}\n")).await;
    let mut consumer = ground.consumer("group");
    settle(&ground, &mut consumer, "group").await;
    ground.until_committed("group", &mut consumer).await;
    ground.until_polled(&[0, 1]);
    let prometheus = Prometheus::start(&program, metrics, "");
    block_in_place(|| prometheus.until(|| prometheus.had_data("pointsman_active_cluster_position == 0")));

    // when
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
    let after = ground.produce("after", 30).await;
    read(&mut consumer, &after).await;

    // then
    block_in_place(|| {
        prometheus.until(|| prometheus.fires("SwitchedAwayFromPreferredCluster"));
        prometheus.until_panels_have_data(|panel| !panel.contains(REPLICATION));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn every_panel_of_the_replication_has_data() {
    let program = match tools::prometheus() {
        Ok([program, _]) => program,
        Err(why) => return skipped("every_panel_of_the_replication_has_data", &why),
    };
    let ground = Ground::new("    replication: asynchronous\n").await;

    let prometheus = Prometheus::start(&program, ground.proxy.admin, "");

    block_in_place(|| prometheus.until_panels_have_data(|panel| panel.contains(REPLICATION)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prometheus"]
async fn an_open_breaker_reaches_a_webhook() {
    let (program, mut command) = match (tools::prometheus(), tools::alertmanager()) {
        (Ok([program, _]), Ok(alertmanager)) => (program, alertmanager),
        (Err(why), _) | (_, Err(why)) => return skipped("an_open_breaker_reaches_a_webhook", &why),
    };
    let webhook = TcpListener::bind("127.0.0.1:0").expect("a port");
    webhook.set_nonblocking(true).expect("a socket");
    let (scratch, port) = (Scratch::new(), free_ports(1).expect("a port")[0]);
    let url = format!("http://{}", webhook.local_addr().expect("an address"));
    let example = support::files::read("deploy/prometheus/alertmanager.yaml");
    let config = example.replace("https://alerts.example.com", &url).replace("30s", "0s");
    assert!(config.contains(&url));
    fs::write(scratch.0.join("config.yaml"), config).expect("a writable directory");
    command.args([
        "--config.file=config.yaml",
        "--storage.path=data",
        "--cluster.listen-address=",
        "--log.level=error",
    ]);
    command.arg(format!("--web.listen-address=127.0.0.1:{port}")).current_dir(&scratch.0);
    let _alertmanager = Process::spawn("alertmanager", &mut command).expect("it starts");
    let ground =
        Ground::new("    breakers: [{ topic: orders, for: 1h, when: { rate: 1B/s, window: 1s } }]\n").await;
    let alerting = format!(
        "alerting: {{ alertmanagers: [{{ static_configs: [{{ targets: ['127.0.0.1:{port}'] }}] }}] }}"
    );
    let prometheus = Prometheus::start(&program, ground.proxy.admin, &alerting);

    ground.produce("record", 1).await;

    let notified = || {
        let (stream, _) = webhook.accept().map_err(|e| e.to_string())?;
        stream.set_read_timeout(Some(LIMIT)).map_err(|e| e.to_string())?;
        let body = BufReader::new(stream)
            .lines()
            .map_while(Result::ok)
            .find(|line| line.starts_with('{'))
            .unwrap_or_default();
        if body.contains("circuit breaker orders (produce) is open") { Ok(()) } else { Err(body) }
    };
    block_in_place(|| prometheus.until(notified));
}
