//! The servers of a day: clusters, instances of Pointsman and etcd.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::chart::{self, Pod, Rendered};
use super::journal::{Journal, poll};
use super::options::{Further, Options};
use super::recommended::Recommended;
use super::setup::Setup;
use super::sites::{self, Sites};
use crate::clients::ClientKind;
use crate::drill::copies::Copies;
use crate::etcd::Etcd;
use crate::fleet::{self, Balancer, Instance, clocks};
use crate::kafka::{Cluster, ClusterSpec, Kafka, Release, free_ports};
use crate::security::{AUTHORIZER, Credentials, Files, Mechanism, Method, PASSWORD, grant_rights};
use crate::sites::{Links, Node, Site};
use crate::{build, cache, process, tools};

/// The topic that is grown, deleted and created. In a mesh it is on the second chain.
pub(super) const SEASONAL: &str = "seasonal";
const SLOTS: u16 = 2;
const INSTANCES: u8 = 3;
/// How long a dead group member can keep the search for direct clients without a result.
const UNDECIDED: Duration = Duration::from_secs(90);
const SCRAM: Method = Method::sasl_ssl(Mechanism::Scram512);
const PLAIN: Method = Method::sasl_ssl(Mechanism::Plain);
const TOKEN: Method = Method::sasl_ssl(Mechanism::OAuthBearer);
/// With `tokens`: how long one is valid, and how long a login lasts.
const TOKEN_LIFETIME: Duration = Duration::from_secs(30);
const REAUTH_MS: &str = "10000";
const FREQUENT_CLEANING: (&str, &str) = ("log.cleaner.backoff.ms", "5000");
const FREQUENT_RETENTION: (&str, &str) = ("log.retention.check.interval.ms", "1000");
/// Without `--endurance`: a killed broker may register again sooner. With many commits it would then still be loading its groups for its former
/// epoch, and Kafka 4.3 takes the end of that load for the end of the next one.
const QUICK_RETURNS: [(&str, &str); 2] =
    [("broker.session.timeout.ms", "3000"), ("broker.heartbeat.interval.ms", "500")];
/// With `--endurance`. By default a broker that is killed within a minute of a deletion has those records again.
const LASTING_DELETIONS: [(&str, &str); 2] =
    [("log.flush.start.offset.checkpoint.interval.ms", "500"), ("log.initial.task.delay.ms", "1000")];
/// By default the state of share groups needs three brokers.
const SHARE_STATE: [(&str, &str); 3] = [
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "2"),
];
const ACLS: &str = "\
- { allow: User:billing, operations: [READ, WRITE], topic: orders-, pattern: prefixed }
- { allow: User:billing, operations: [READ, WRITE], topic: [payments, prices] }
- { allow: User:billing, operations: [READ, WRITE, CREATE, ALTER, DELETE], topic: seasonal }
- { allow: User:billing, operations: READ, group: [orders-, payments., seasonal.], pattern: prefixed }
- { allow: User:billing, operations: WRITE, transactional_id: payments., pattern: prefixed }
";

pub(super) struct Stage<'a> {
    options: &'a Options,
    setup: &'a Setup,
    sites: Option<&'a Sites>,
    journal: &'a Journal,
    /// On sites.
    recommended: Option<Recommended>,
    binary: PathBuf,
    ports: Vec<u16>,
    files: Option<Arc<Files>>,
    pub(super) kafka: Kafka,
    balancer: Option<Balancer>,
    /// That of the drill itself, and those of the sites.
    haproxies: Vec<process::Process>,
    /// Empty in the control.
    pub(super) instances: Vec<Instance>,
    /// The index of the instance that gets commands and faults.
    pub(super) chosen: usize,
    pub(super) etcd: Vec<Etcd>,
    pub(super) chains: Vec<Vec<Cluster>>,
}

impl<'a> Stage<'a> {
    /// Returns the binary to test, and the releases of Kafka: the current one, and that of the set-up `old`.
    pub(super) fn install(
        options: &Options,
        setup: &Setup,
    ) -> Result<(PathBuf, Kafka, Option<Kafka>), String> {
        let binary = match &options.binary {
            None if options.without.is_some() => build::broken()?,
            None if !setup.is_control => build::pointsman()?,
            given => given.clone().unwrap_or_default(),
        };
        let kafka = Kafka::install()?;
        let old = setup.is_old.then(|| kafka.release(Release::V39)).transpose()?;
        Ok((binary, kafka, old))
    }

    /// Starts the clusters, without waiting for them.
    pub(super) fn spawn(
        options: &'a Options,
        setup: &'a Setup,
        sites: Option<&'a Sites>,
        journal: &'a Journal,
    ) -> Result<Self, String> {
        let (binary, kafka, old) = Self::install(options, setup)?;
        let files = setup
            .is_secure
            .then(|| Files::make(&binary, &journal.dir.join("files")))
            .transpose()?
            .map(Arc::new);
        files.iter().filter(|_| setup.has_tokens).try_for_each(renew_tokens)?;
        let properties = if options.endurance { LASTING_DELETIONS } else { QUICK_RETURNS };
        let spawn = |name: &&str| {
            let properties = properties
                .into_iter()
                .chain([FREQUENT_CLEANING])
                .chain(SHARE_STATE.into_iter().filter(|_| options.further.contains(&Further::Share)))
                .chain(AUTHORIZER.into_iter().filter(|_| setup.has_authorizer))
                .chain(setup.has_tokens.then_some(("connections.max.reauth.ms", REAUTH_MS)))
                .chain(options.has_world().then_some(FREQUENT_RETENTION));
            let mut spec = ClusterSpec {
                properties: properties.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
                methods: files.iter().map(|_| method(setup, name)).collect(),
                guard: files.as_deref().map(Files::guard),
                ..ClusterSpec::new(name, options.brokers)
            };
            let delay = options.rebalance_delay.as_millis().to_string();
            spec.properties.push(("group.initial.rebalance.delay.ms".to_owned(), delay));
            Cluster::spawn(old.as_ref().filter(|_| setup.chains()[0].contains(name)).unwrap_or(&kafka), spec)
        };
        let chains =
            setup.chains().iter().map(|names| names.iter().map(spawn).collect()).collect::<Result<_, _>>()?;
        let slots = if setup.is_chart { chart::SLOTS } else { SLOTS };
        let (ports, instances, etcd) = (free_ports(slots)?, Vec::new(), Vec::new());
        Ok(Self {
            options,
            setup,
            sites,
            journal,
            recommended: None,
            binary,
            ports,
            files,
            kafka,
            balancer: None,
            haproxies: Vec::new(),
            instances,
            chosen: 0,
            etcd,
            chains,
        })
    }

    pub(super) fn start_pointsman(&mut self) -> Result<(), String> {
        if self.setup.is_control {
            return Ok(());
        }
        let mut hosts = vec![Ipv4Addr::LOCALHOST];
        if self.setup.is_fleet {
            let members = match (self.setup.has_sites, self.setup.has_peers) {
                (true, _) => Site::ALL.map(|site| sites::address(Node::Etcd(site))).to_vec(),
                (false, has_peers) => vec![Ipv4Addr::LOCALHOST; if has_peers { 3 } else { 1 }],
            };
            self.etcd = Etcd::members(&tools::etcd()?, &members)?;
            self.start_etcd()?;
            hosts = (0..INSTANCES).map(fleet::host).collect();
        }
        if let Some(files) = &self.files {
            cache::write(&files.path("acls.yaml"), ACLS)?;
        }
        if let Some(files) = self.files.clone().filter(|_| self.setup.is_chart) {
            return self.start_pods(&files);
        }
        if self.setup.has_sites {
            self.recommended = Some(Recommended::ask(&self.binary, &self.journal.dir, &self.chains[0])?);
        }
        // The second one is for peers.
        let port = free_ports(2)?[0];
        if self.setup.has_authorizer {
            let config = self.journal.dir.join("rights.yaml");
            cache::write(&config, &self.config(hosts[0], port))?;
            self.chains
                .iter()
                .flatten()
                .try_for_each(|cluster| grant_rights(&self.binary, &config, cluster))?;
        }
        for (site, host) in Site::ALL.into_iter().zip(hosts) {
            let (admin, config) = (SocketAddr::from((host, port)), self.config(host, port));
            let mut environment =
                if self.setup.has_wrong_clocks { clocks::wrong_clock(site.number())? } else { Vec::new() };
            environment.extend(self.options.without.iter().map(|off| ("POINTSMAN_BROKEN", off.into())));
            let (binary, dir) = (&self.binary, &self.journal.dir);
            let start = || Instance::start_in(environment, binary, dir, admin, &config);
            self.instances.push(sites::on(self.sites, Node::Instance(site), start)?);
        }
        self.wait_serving().and_then(|()| self.wait_complete())?;
        self.instances
            .iter()
            .filter(|_| self.setup.has_wrong_clocks)
            .try_for_each(clocks::check_wrong_clock)?;
        if self.setup.has_peers {
            let (dir, ports) = (&self.journal.dir, &self.ports);
            self.haproxies.push(fleet::haproxy(dir, ports, INSTANCES, port)?);
            if let Some(sites) = self.sites {
                self.haproxies.extend(sites.start_haproxies(dir, ports, port)?);
            }
        } else if self.setup.is_fleet {
            self.balancer = Some(Balancer::start(&self.ports, INSTANCES)?);
        }
        Ok(())
    }

    /// HAProxy plays the Service, and asks the port of the pods' readiness probe.
    fn start_pods(&mut self, files: &Files) -> Result<(), String> {
        for cluster in &self.chains[0] {
            self.kafka.admin()?.add_user(&cluster.bootstrap(), chart::USER, PASSWORD)?;
        }
        let rendered = Rendered::new(&self.chains[0], SCRAM, &self.etcd, files)?;
        // The name of an instance is its host name and admin port, and here all have one host name.
        let (dir, ports) = (&self.journal.dir, free_ports(2 + u16::from(INSTANCES))?);
        let (metrics, peers) = (ports[0], ports[1]);
        for (number, port) in (0..INSTANCES).zip(&ports[2..]) {
            let admin = SocketAddr::from((fleet::host(number), *port));
            let (config, environment) =
                rendered.for_pod(&Pod { admin, slots: &self.ports, metrics, peers })?;
            self.instances.push(Instance::start_in(environment, &self.binary, dir, admin, &config)?);
        }
        self.wait_serving().and_then(|()| self.wait_complete())?;
        self.haproxies.push(fleet::haproxy(dir, &self.ports, INSTANCES, metrics)?);
        Ok(())
    }

    /// Starts the members that are down, and waits until all have a leader.
    pub(super) fn start_etcd(&mut self) -> Result<(), String> {
        for (site, member) in Site::ALL.into_iter().zip(&mut self.etcd) {
            sites::on(self.sites, Node::Etcd(site), || member.start())?;
        }
        self.etcd.iter().try_for_each(Etcd::wait_ready)
    }

    /// Starts another process of the chosen instance.
    pub(super) fn launch(&mut self, how: fn(&mut Instance) -> Result<(), String>) -> Result<(), String> {
        let instance = &mut self.instances[self.chosen];
        sites::on(self.sites, Node::Instance(Site::ALL[self.chosen]), || how(instance))
    }

    /// On sites: makes just these links fail.
    pub(super) fn set_links(&self, links: &Links) -> Result<(), String> {
        let ports = |cluster| self.servers(cluster).iter().map(SocketAddr::port).collect();
        self.sites
            .ok_or("the day has no sites")?
            .set_links(links, &Vec::from_iter(self.chains[0].iter().map(ports)))
    }

    /// The addresses for clients.
    pub(super) fn bootstrap(&self) -> String {
        if self.setup.is_control {
            return self.chains[0][0].bootstrap();
        }
        self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
    }

    pub(super) fn credentials(&self, library: ClientKind) -> Option<Credentials> {
        // sarama's driver has no SCRAM, and the many Java clients would hash the password for each connection.
        let is_plain = matches!(library, ClientKind::Sarama | ClientKind::Java) && !self.setup.is_chart;
        let password = if is_plain { PLAIN } else { SCRAM };
        self.files.as_ref()?.credentials(if self.setup.has_tokens { TOKEN } else { password })
    }

    pub(super) fn state_file(&self) -> PathBuf {
        self.journal.dir.join("state.json")
    }

    /// A command of Pointsman for the instance with this index.
    pub(super) fn command_at(&self, instance: usize, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).arg("--admin").arg(self.instances[instance].admin.to_string());
        command
    }

    /// Runs a command of Pointsman, and repeats it as an operator does. The time line gets each different refusal.
    pub(super) fn command(&self, line: &str) -> Result<(), String> {
        let mut last = String::new();
        poll(self.options.patience, || match process::run(line, &mut self.command_at(self.chosen, line)) {
            Err(why) if !why.contains("is active already") => {
                if why != last {
                    self.journal.note(&why.replace('\n', " "));
                    last.clone_from(&why);
                }
                Err(why)
            }
            _ => Ok(()),
        })
    }

    /// The index of a chain's active cluster.
    pub(super) fn active(&self, chain: usize) -> Result<usize, String> {
        if self.setup.is_control {
            return Ok(0);
        }
        poll(self.options.patience, || {
            let status = self.instances[self.chosen].get("/v1/status")?;
            let is_active = |cluster: &Cluster| chain_status(&status, chain)["active"] == cluster.name();
            self.chains[chain].iter().position(is_active).ok_or_else(|| "no cluster is active".to_owned())
        })
    }

    /// Waits until every instance has an active cluster in each chain. It fails at once if an instance has ended.
    pub(super) fn wait_serving(&mut self) -> Result<(), String> {
        for instance in &mut self.instances {
            poll(self.options.patience, || match instance.process.try_exit() {
                Some(exit) => Ok(Err(format!(
                    "Pointsman has ended, {exit}: {}",
                    process::last_lines(&instance.log(), 5)
                ))),
                None => instance.get("/v1/status").map(Ok),
            })??;
        }
        self.wait_chains("no cluster is active", |chain| chain["active"].is_string())
    }

    pub(super) fn wait_failover(&self, lost: &str) -> Result<(), String> {
        self.wait_chains("no failover", |chain| chain["active"].is_string() && chain["active"] != lost)
    }

    /// Waits until every cluster has quorum, and none is left out.
    pub(super) fn wait_complete(&self) -> Result<(), String> {
        let count = self.chains.iter().flatten().count();
        self.wait("a cluster has no quorum", |status| {
            (0..count).all(|at| status["clusters"][at]["quorum"] == true)
        })?;
        self.wait_chains("a cluster is left out", |chain| {
            chain["active"].is_string() && chain["one_log"]["left_out"].as_array().is_none_or(Vec::is_empty)
        })
    }

    /// Waits until every copy follows, as an operator does before a test of failover.
    pub(super) fn wait_following(&self) -> Result<(), String> {
        let following = || Copies::read(&self.instances[self.chosen])?.check(|_| true);
        if self.setup.is_replicated { poll(self.options.patience, following) } else { Ok(()) }
    }

    /// No application of a day uses the active cluster directly.
    pub(super) fn check_no_direct_clients(&self) -> Result<(), String> {
        let logs: String = self.instances.iter().map(Instance::log).collect();
        logs.lines()
            .find(|line| line.contains("clients bypass Pointsman"))
            .map_or(Ok(()), |line| Err(line.into()))
    }

    /// Waits for a result of the search for direct clients, where it runs. Without one, a silent log proves nothing.
    pub(super) fn wait_searched(&self) -> Result<(), String> {
        let mode = self.options.keys.iter().rfind(|(key, _)| key == "replication");
        let has_copies = mode.map_or(self.setup.is_replicated, |(_, mode)| mode.ends_with("synchronous"));
        if !has_copies || self.setup.is_control || (self.setup.is_fleet && !self.setup.has_peers) {
            return Ok(());
        }
        let has_result = |instance: &Instance| {
            instance.get("/v1/status").is_ok_and(|status| chain_status(&status, 0)["direct"].is_object())
        };
        poll(self.options.patience + UNDECIDED, || {
            let is_done = self.instances.iter().any(has_result);
            is_done.then_some(()).ok_or_else(|| "the search for direct clients has no result".to_owned())
        })
    }

    /// Ends the instances, and returns a line for each whose log fails the day.
    pub(super) fn stop(&mut self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.check_no_direct_clients().err());
        for instance in &mut self.instances {
            let status = instance.get("/v1/status").unwrap_or_else(Value::from);
            self.journal.save(&format!("status-{}.json", instance.admin.ip()), &format!("{status:#}"));
            if self.setup.has_wrong_clocks {
                // libfaketime removes its files in /dev/shm only if its process exits by itself.
                instance.process.terminate();
                drop(instance.process.wait_exit(self.options.patience));
            }
            lines.extend(fleet::kill_and_check(instance));
        }
        // Pointsman works around some denials, so the clients would not show them.
        for cluster in self.chains.iter().flatten().filter(|_| self.setup.has_authorizer) {
            let log: String =
                (0..cluster.size()).map(|broker| cluster.log_tail(broker, usize::MAX)).collect();
            let denial = log.lines().find(|line| line.contains(" is Denied "));
            lines.extend(denial.map(|line| format!("{}: {line}", cluster.name())));
        }
        lines
    }

    pub(super) fn save_logs(&self) {
        for cluster in self.chains.iter().flatten() {
            for broker in 0..cluster.size() {
                let name = format!("broker-{}-{broker}.log", cluster.name());
                self.journal.save(&name, &cluster.log_tail(broker, usize::MAX));
            }
        }
    }

    fn wait_chains(&self, problem: &str, is_good: impl Fn(&Value) -> bool) -> Result<(), String> {
        self.wait(problem, |status| (0..self.chains.len()).all(|chain| is_good(chain_status(status, chain))))
    }

    fn wait(&self, problem: &str, is_good: impl Fn(&Value) -> bool) -> Result<(), String> {
        self.instances.iter().try_for_each(|instance| {
            poll(self.options.patience, || {
                is_good(&instance.get("/v1/status")?)
                    .then_some(())
                    .ok_or_else(|| format!("{}: {problem}", instance.admin))
            })
        })
    }

    fn config(&self, host: Ipv4Addr, admin: u16) -> String {
        let mut keys = vec!["on_state_loss: fence".to_owned()];
        keys.extend(self.setup.has_peers.then(|| format!("peer_listen: {host}:{}", admin + 1)));
        keys.extend(self.setup.is_dealt.then(|| format!("advertise: {host}")));
        let state = match self.setup.is_fleet {
            true => fleet::state(&self.etcd, host, &keys.join(", ")),
            false => format!("{{ file: '{}' }}", self.state_file().display()),
        };
        let clusters: String =
            self.chains.iter().flatten().map(|cluster| self.cluster_line(cluster)).collect();
        let main = self.virtual_cluster(host);
        let readiness = self.recommended.as_ref().map(|of| format!("readiness: {}\n", of.readiness));
        let readiness = readiness.unwrap_or_default();
        format!(
            "admin: {{ listen: {host}:{admin} }}\n{readiness}state: {state}\nclusters:\n{clusters}virtual_clusters:\n  main:\n{main}"
        )
    }

    fn servers(&self, cluster: &Cluster) -> Vec<SocketAddr> {
        match self.files {
            Some(_) => cluster.guarded(method(self.setup, cluster.name())),
            None => cluster.addresses(),
        }
    }

    fn cluster_line(&self, cluster: &Cluster) -> String {
        let (name, servers) = (cluster.name(), self.servers(cluster));
        let access = self.files.as_ref().map(|files| files.of_cluster(method(self.setup, name)));
        let access = access.unwrap_or_default();
        let health = match &self.recommended {
            Some(recommended) => format!(", health: {}", recommended.health),
            None if self.options.tests_probes() => String::new(),
            // A busy machine must not count as an outage. Killed brokers refuse connections at once.
            None => ", health: { timeout: 20s }".to_owned(),
        };
        format!("  {name}: {{ bootstrap_servers: {servers:?}{health}{access} }}\n")
    }

    fn virtual_cluster(&self, host: Ipv4Addr) -> String {
        let access = match &self.files {
            Some(files) if self.setup.has_tokens => {
                files.of_clients(&[TOKEN], &format!(", max_reauth: {REAUTH_MS}ms"))
            }
            Some(files) => files.of_clients(&[SCRAM, PLAIN], ""),
            None => String::new(),
        };
        let chains = self.setup.chains();
        let mut keys = BTreeMap::from([
            ("listen", format!("{host}:{}-{}", self.ports[0], self.ports[0] + SLOTS - 1)),
            ("advertise", "127.0.0.1".to_owned()),
            ("chain", format!("{:?}", chains[0])),
            match self.setup.is_replicated {
                true => ("replication", "asynchronous".to_owned()),
                false => ("positions", "one_log".to_owned()),
            },
            ("failover", "{ failback: manual, hold: 1s }".to_owned()),
        ]);
        if let Some(Recommended { failover, .. }) = &self.recommended {
            // A failback would meet the next event by chance.
            keys.insert("failover", failover.replacen('{', "{ failback: manual, hold: 1s,", 1));
        }
        if self.setup.is_flat {
            keys.remove("positions");
        }
        keys.extend(
            chains.get(1).map(|second| ("routes", format!("[{{ topics: {SEASONAL}, chain: {second:?} }}]"))),
        );
        keys.extend(
            access.lines().filter_map(|line| line.trim().split_once(": ")).map(|(k, v)| (k, v.to_owned())),
        );
        if let Some(files) = &self.files {
            keys.insert("authorization", format!("{{ acls_file: '{}' }}", files.path("acls.yaml").display()));
        }
        keys.extend(self.options.keys.iter().map(|(key, value)| (key.as_str(), value.clone())));
        keys.iter().map(|(key, value)| format!("    {key}: {value}\n")).collect()
    }
}

/// With passwords, the clusters of a chain want different logins.
fn method(setup: &Setup, cluster: &str) -> Method {
    let password = if cluster.ends_with('1') || setup.is_chart { SCRAM } else { PLAIN };
    if setup.has_tokens { TOKEN } else { password }
}

/// Replaces the token long before it expires, until the files are dropped.
fn renew_tokens(files: &Arc<Files>) -> Result<(), String> {
    files.renew_token(TOKEN_LIFETIME)?;
    let files = Arc::downgrade(files);
    std::thread::spawn(move || {
        while let Some(renewed) = files.upgrade().map(|files| files.renew_token(TOKEN_LIFETIME)) {
            if let Err(why) = renewed {
                eprintln!("the token was not renewed: {why}");
            }
            std::thread::sleep(TOKEN_LIFETIME / 10);
        }
    });
    Ok(())
}

pub(in crate::drill) fn chain_status(status: &Value, chain: usize) -> &Value {
    let main = &status["virtual_clusters"][0];
    chain.checked_sub(1).map_or(main, |further| &main["further_chains"][further])
}
