//! A worker of Kafka Connect in distributed mode, with two connectors: the source `Counter` and the sink `Collector`.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cache;
use crate::kafka::{Cluster, Kafka, free_ports};
use crate::process::{Process, last_lines, run, wait_for};

/// Class, interface and source of each connector.
const CONNECTORS: [(&str, &str, &str); 2] = [
    ("Counter", "source.SourceConnector", include_str!("../../clients/java/connect/Counter.java")),
    ("Collector", "sink.SinkConnector", include_str!("../../clients/java/connect/Collector.java")),
];
/// What workers keep in topics, and how many partitions these have.
const INTERNAL: [(&str, usize); 3] = [("config", 1), ("offset", 5), ("status", 5)];
/// Longest wait for a step. A worker starts in some ten seconds.
const LIMIT: Duration = Duration::from_secs(120);

/// A worker, and where it is asked. Dropping it ends it.
pub(crate) struct Worker {
    process: Process,
    port: u16,
    log: PathBuf,
}

/// Creates the internal topics of the workers of a group.
pub(crate) fn create_internal_topics(cluster: &Cluster, group: &str) -> Result<(), String> {
    INTERNAL.into_iter().try_for_each(|(what, partitions)| {
        let topic = format!("{group}-{what}");
        cluster.create_topic(&topic, partitions, cluster.size().min(3), &[("cleanup.policy", "compact")])?;
        cluster.wait_in_sync(&topic, LIMIT)
    })
}

impl Worker {
    /// Starts the only worker of a group, without waiting. Its files go to `dir`.
    pub(crate) fn start(
        kafka: &Kafka,
        bootstrap: &str,
        dir: &Path,
        group: &str,
        is_exactly_once: bool,
    ) -> Result<Self, String> {
        let (plugins, port) = (plugins(kafka)?, free_ports(1)?[0]);
        let topics = INTERNAL.map(|(what, _)| format!("{what}.storage.topic={group}-{what}\n")).concat();
        let text = format!(
            "bootstrap.servers={bootstrap}\ngroup.id={group}\nlisteners=http://127.0.0.1:{port}\n\
             key.converter=org.apache.kafka.connect.storage.StringConverter\n\
             value.converter=org.apache.kafka.connect.storage.StringConverter\n\
             exactly.once.source.support={}\nplugin.path={}\nplugin.discovery=service_load\n{topics}",
            if is_exactly_once { "enabled" } else { "disabled" },
            plugins.display(),
        );
        let (config, log) = (dir.join(format!("{group}.properties")), dir.join(format!("{group}.log")));
        cache::write(&config, &text)?;
        let output = fs::File::create(&log).map_err(|e| format!("{}: {e}", log.display()))?;
        let errors = output.try_clone().map_err(|e| format!("{}: {e}", log.display()))?;
        let mut command: Command = kafka.tool("org.apache.kafka.connect.cli.ConnectDistributed");
        command.arg(&config).stdin(Stdio::null()).stdout(output).stderr(errors);
        Ok(Self { process: Process::spawn(group, &mut command)?, port, log })
    }

    /// Waits until the worker has accepted a new connector.
    pub(crate) fn add(&mut self, name: &str, settings: &Value) -> Result<(), String> {
        let connector = json!({ "name": name, "config": settings }).to_string();
        wait_for(LIMIT, || {
            if let Some(status) = self.process.try_exit() {
                return Err(format!("the worker has ended, {status}"));
            }
            match self.ask("POST", "/connectors", &connector)? {
                (201 | 409, _) => Ok(()),
                (code, body) => Err(format!("{code} to the new connector: {body}")),
            }
        })
    }

    /// Fails unless the first task of a connector is running.
    pub(crate) fn check_task(&self, name: &str) -> Result<(), String> {
        let (code, status) = self.ask("GET", &format!("/connectors/{name}/status"), "")?;
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        let task = &status["tasks"][0];
        let state = task["state"].as_str().unwrap_or("not there");
        if state == "RUNNING" {
            return Ok(());
        }
        let trace = task["trace"].as_str().unwrap_or_default();
        let causes: Vec<&str> = trace.lines().filter(|line| !line.starts_with('\t')).collect();
        Err(format!("{code}, the task of {name} is {state}: {}", causes.join("\n")))
    }

    /// Ends the first task of a connector, and starts another one.
    pub(crate) fn restart_task(&self, name: &str) -> Result<(), String> {
        match self.ask("POST", &format!("/connectors/{name}/tasks/0/restart"), "")? {
            (200..300, _) => Ok(()),
            (code, body) => Err(format!("{code} to the restart of {name}: {body}")),
        }
    }

    /// Shuts it down in order, so that its tasks commit their offsets.
    pub(crate) fn stop(mut self) -> Result<(), String> {
        self.process.terminate();
        self.process.wait_exit(LIMIT).map(drop)
    }

    fn ask(&self, method: &str, path: &str, body: &str) -> Result<(u16, String), String> {
        let ask = || {
            let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
            stream.set_read_timeout(Some(LIMIT))?;
            let request = format!(
                "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n\
                 Content-Length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(request.as_bytes())?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).map(|_| answer)
        };
        let answer = ask().map_err(|e: std::io::Error| format!("the worker does not answer: {e}"))?;
        let (head, body) = answer.split_once("\r\n\r\n").ok_or("the worker does not speak HTTP")?;
        let code = head.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or(0);
        Ok((code, body.to_owned()))
    }

    /// The last lines of its log.
    pub(crate) fn log_tail(&self, lines: usize) -> String {
        last_lines(&fs::read_to_string(&self.log).unwrap_or_default(), lines)
    }
}

/// The directory with the connectors, which are compiled on first use.
pub(crate) fn plugins(kafka: &Kafka) -> Result<PathBuf, String> {
    cache::ensure("connect-plugins", &CONNECTORS.map(|(.., text)| text), |dir| {
        let (classes, jars) = (dir.join("classes"), dir.join("connectors"));
        let services = classes.join("META-INF/services");
        for path in [&services, &jars] {
            fs::create_dir_all(path).map_err(|e| format!("{}: {e}", path.display()))?;
        }
        let mut javac = Command::new("javac");
        javac.arg("-cp").arg(kafka.class_path()).arg("-d").arg(&classes);
        for (class, interface, text) in CONNECTORS {
            let source = dir.join(format!("{class}.java"));
            cache::write(&source, text)?;
            cache::write(&services.join(format!("org.apache.kafka.connect.{interface}")), class)?;
            javac.arg(source);
        }
        run("javac", &mut javac)?;
        let mut jar = Command::new("jar");
        jar.arg("cf").arg(jars.join("connectors.jar")).arg("-C").arg(&classes).arg(".");
        run("jar", &mut jar).map(drop)
    })
}
