//! What a reader of the guides has: two clusters with SCRAM and ACLs, etcd, applications, a shell, and later two instances.

use super::{LIMIT, applications::Applications, guide::Guide};
use crate::support::{BINARY, Scratch};
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    fleet::{Instance, host},
    kafka::{Cluster, ClusterSpec, Guard, Kafka, Release, free_ports},
    process::{Process, last_lines, run, wait_for},
    security::{AUTHORIZER, Mechanism, Method},
    skip::{kafka_or_skip, skipped},
};
use serde_json::Value;
use std::{
    fs::{self, File},
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Command,
    time::Instant,
};

pub(super) const PRIMARY: usize = 0;
pub(super) const SECONDARY: usize = 1;
const SCRAM: Method = Method::sasl_ssl(Mechanism::Scram512);
/// Of all users, as the guides spell it.
const PASSWORD: &str = "SECRET";

pub(super) struct Site {
    applications: Applications,
    pub(super) instances: Vec<Instance>,
    pub(super) clusters: [Cluster; 2],
    etcd: Etcd,
    /// That of the admin API, and the one for clients.
    ports: Vec<u16>,
    begun: Instant,
    directory: Scratch,
}

impl Site {
    /// Only the primary has topics, ACLs and the users of applications. `None`: the test is skipped.
    pub(super) fn start(test: &str, primary: Release) -> Option<Self> {
        let (kafka, etcd, directory) = (kafka_or_skip(test)?, etcd_or_skip(test)?, Scratch::new());
        write_files(&directory.0);
        let applications = Applications::start(&directory.0).map_err(|why| skipped(test, &why)).ok()?;
        let mut clusters = [("primary", primary), ("secondary", Release::Current)].map(|(name, release)| {
            Cluster::spawn(&kafka.release(release).expect("Kafka"), spec(name, &directory.0))
                .expect("a cluster")
        });
        for cluster in &mut clusters {
            cluster.wait_ready().expect("a cluster");
            applications.order(&format!("add_users {} pointsman", cluster.bootstrap()));
        }
        write_tools(&directory.0, &kafka, &clusters);
        applications.order(&format!("furnish {}", clusters[PRIMARY].bootstrap()));
        let (ports, begun) = (free_ports(2).expect("ports"), Instant::now());
        Some(Self { applications, instances: Vec::new(), clusters, etcd, ports, begun, directory })
    }

    pub(super) fn note(&self, text: &str) {
        println!("[{:.0?}] {}", self.begun.elapsed(), text.trim_end());
    }

    /// Gives the applications an order.
    pub(super) fn order(&self, line: &str) {
        self.note(&format!("{line}: {}", self.applications.order(line)));
    }

    pub(super) fn direct(&self, cluster: usize) -> String {
        self.clusters[cluster].guarded(SCRAM)[0].to_string()
    }

    pub(super) fn proxied(&self, instance: u8) -> String {
        format!("{}:{}", host(instance), self.ports[1])
    }

    /// Runs a line with the addresses of this site. Returns its exit code and its output.
    pub(super) fn shell(&self, line: &str) -> (i32, String) {
        let (directory, path) = (&self.directory.0, std::env::var("PATH").unwrap_or_default());
        let output = File::create(directory.join("output")).expect("a file");
        let mut shell = Command::new("bash");
        shell.args(["-c", &self.with_addresses(line)]).current_dir(directory);
        shell.env("PATH", format!("{}:{path}", directory.display()));
        shell.env("POINTSMAN_ADMIN", format!("{}:{}", host(0), self.ports[0]));
        shell.stdin(File::open(directory.join("password")).expect("a file"));
        shell.stdout(output.try_clone().expect("a file")).stderr(output);
        let exit = Process::spawn(line, &mut shell).and_then(|mut shell| shell.wait_exit(LIMIT));
        let printed = fs::read_to_string(directory.join("output")).expect("a file");
        (exit.unwrap_or_else(|why| panic!("{why}\n{printed}")).code().unwrap_or(-1), printed)
    }

    fn with_addresses(&self, line: &str) -> String {
        let (host, admin, listen) = (host(0), self.ports[0], self.proxied(0));
        let own = format!("{host} --listen {listen} --admin-listen {host}:{admin} --peer-listen {host}:0");
        let mut line = line
            .replace("kafka.example.com", &own)
            .replace("certs/proxy", "certs/127.0.0.1")
            .replace("etcd-1:2379,etcd-2:2379,etcd-3:2379", &self.etcd.address());
        for (cluster, name) in [(PRIMARY, "kafka-a0:9093"), (SECONDARY, "kafka-b0:9093")] {
            line = line.replace(name, &self.direct(cluster));
        }
        line
    }

    fn config(&self) -> String {
        fs::read_to_string(self.directory.0.join("pointsman.yaml")).expect("the file of init")
    }

    /// On one machine each instance needs its own address and name.
    fn config_of(&self, instance: u8) -> String {
        let text = self.config().replace(&host(0).to_string(), &host(instance).to_string());
        text.replace("fleet: {", &format!("fleet: {{ instance: {},", host(instance)))
    }

    pub(super) fn start_fleet(&mut self, guide: &Guide) {
        assert_eq!(guide.step("pointsman run").0, "pointsman run -c pointsman.yaml", "what an instance runs");
        for number in 0..2 {
            let (admin, text) = ((host(number), self.ports[0]).into(), self.config_of(number));
            let instance = Instance::start(Path::new(BINARY), &self.directory.0, admin, &text);
            self.instances.push(instance.expect("an instance"));
        }
        self.until("the primary serves", |main| main["active"] == "primary");
    }

    /// Copies the guide's `failover` with these words into all files, and reloads the instances.
    pub(super) fn set_failover(&self, guide: &Guide, words: &str) {
        let text = self.config();
        let old = text.lines().find(|line| line.starts_with("    failover:")).expect("the key");
        let text = text.replace(old, &guide.failover(words));
        fs::write(self.directory.0.join("pointsman.yaml"), text).expect("a file");
        for (number, instance) in (0..).zip(&self.instances) {
            fs::write(&instance.config, self.config_of(number)).expect("a file");
            guide.step("reload").with("reload", &format!("reload --admin {}", instance.admin)).run(self);
        }
    }

    /// Waits for a status of the virtual cluster on all instances.
    pub(super) fn until(&self, what: &str, is_good: impl Fn(&Value) -> bool) {
        let begun = Instant::now();
        for instance in &self.instances {
            let found = wait_for(LIMIT, || {
                let main = instance.get("/v1/status")?["virtual_clusters"][0].take();
                if is_good(&main) { Ok(()) } else { Err(main.to_string()) }
            });
            found.unwrap_or_else(|why| panic!("{}: {what}: {why}", instance.admin));
        }
        self.note(&format!("{what}: after {:.1?}", begun.elapsed()));
    }

    pub(super) fn until_copied(&self) {
        self.until("the standby follows", |main| main["one_log"]["standbys"][0]["ready"] == true);
    }

    pub(super) fn restart(&mut self, cluster: usize) {
        let cluster = &mut self.clusters[cluster];
        cluster.restart(&[0]).and_then(|()| cluster.wait_ready()).expect("the cluster returns");
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for instance in self.instances.iter().filter(|_| std::thread::panicking()) {
            println!("log of {}:\n{}", instance.admin, last_lines(&instance.log(), 150));
        }
    }
}

fn spec(name: &str, directory: &Path) -> ClusterSpec {
    let properties = AUTHORIZER.into_iter().chain([("log.cleaner.backoff.ms", "1000")]);
    let guard = Guard {
        keystore: directory.join("certs/127.0.0.1.keystore.pem"),
        trusted: directory.join("certs/ca.pem"),
        user: "pointsman".into(),
        password: PASSWORD.into(),
        tokens: None,
    };
    ClusterSpec {
        properties: properties.map(|(key, value)| (key.into(), value.into())).collect(),
        methods: vec![SCRAM],
        guard: Some(guard),
        ..ClusterSpec::new(name, 1)
    }
}

/// Kafka's tools. They run as the super user, who has a listener of its own.
fn write_tools(directory: &Path, kafka: &Kafka, clusters: &[Cluster]) {
    let redirect = |of: &Cluster| format!("set -- \"${{@/{}/{}}}\"\n", of.guarded(SCRAM)[0], of.bootstrap());
    let redirects = String::from_iter(clusters.iter().map(redirect));
    for (name, class) in [
        ("kafka-acls.sh", "org.apache.kafka.tools.AclCommand"),
        ("kafka-configs.sh", "kafka.admin.ConfigCommand"),
    ] {
        let args = Vec::from_iter(kafka.tool(class).get_args().map(|arg| format!("'{}'", arg.display())));
        let script = format!("#!/bin/bash\n{redirects}exec java {} \"$@\" >/dev/null\n", args.join(" "));
        fs::write(directory.join(name), script).expect("a file");
        fs::set_permissions(directory.join(name), PermissionsExt::from_mode(0o755)).expect("a program");
    }
}

/// The other programs and files that the guides expect.
fn write_files(directory: &Path) {
    let write = |name: &str, text: &str| fs::write(directory.join(name), text).expect("a file");
    symlink(BINARY, directory.join("pointsman")).expect("a link");
    let certs = format!("certs --out certs --broker 127.0.0.1 --proxy {} --proxy {}", host(0), host(1));
    run(&certs, Command::new(BINARY).args(certs.split(' ')).current_dir(directory)).expect("certificates");
    let login = "security.protocol=SASL_SSL\nssl.ca.location=certs/ca.pem\nsasl.mechanism=SCRAM-SHA-512";
    write("pointsman.properties", &format!("{login}\nsasl.username=pointsman\nsasl.password={PASSWORD}\n"));
    write("admin.properties", "");
    write("password", PASSWORD);
}
