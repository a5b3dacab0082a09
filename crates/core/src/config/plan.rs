//! What a new configuration changes, in words, before anything is applied.
//!
//! A [`Plan`] is all or nothing: if one of its changes needs a restart, none is applied. Listening sockets, the number of
//! virtual nodes and the state store stay as they are while the process runs; everything else can change under traffic.

use crate::config::{
    AdminConfig, Bootstrap, ClusterAccess, ClusterConfig, Config, CopyConfig, Failback, FailoverConfig,
    HealthConfig, LimitsConfig, LogConfig, MetricsConfig, Mode, Passthrough, Positions, ProduceConfig,
    ReadinessConfig, Replication, RouteConfig, Security, StateConfig, VirtualClusterConfig, duration_text,
    traffic::TrafficConfig,
};
use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

/// The way from one configuration to another.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Plan {
    /// In the order in which they are applied.
    pub changes: Vec<Change>,
}

/// One difference between two configurations: what is new, and the words for it.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// What becomes of it.
    pub effect: Effect,
    /// For logs and answers, e.g. `cluster primary: health interval 500ms → 1s`.
    pub words: String,
}

/// What a change does.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// The admin API moves. Needs a restart.
    Admin(AdminConfig),
    /// The listener of metrics opens, moves or closes. Needs a restart.
    Metrics(Option<MetricsConfig>),
    /// The state store moves. Needs a restart.
    State(StateConfig),
    /// Log lines of another form. Needs a restart.
    Log(LogConfig),
    /// Other limits of the process. Needs a restart.
    Limits(LimitsConfig),
    /// Other checks of the standbys.
    Readiness(ReadinessConfig),
    /// A new cluster, at the end.
    AddCluster(ClusterConfig),
    /// A cluster goes.
    RemoveCluster(Arc<str>),
    /// Other bootstrap servers.
    Bootstrap(Arc<str>, Bootstrap),
    /// Other demands on Produce requests.
    Produce(Arc<str>, Option<ProduceConfig>),
    /// Another region.
    Region(Arc<str>, Option<Arc<str>>),
    /// Other rules of health.
    Health(Arc<str>, HealthConfig),
    /// Other sockets that say whether it has quorum. Needs a restart.
    HealthListeners(Arc<str>, Vec<SocketAddr>),
    /// Another way in: new connections use it.
    Access(Arc<str>, ClusterAccess),
    /// A new order of the clusters.
    OrderClusters(Vec<Arc<str>>),
    /// A new virtual cluster, at the end. Needs a restart.
    AddVirtualCluster(Box<VirtualClusterConfig>),
    /// A virtual cluster goes. Needs a restart.
    RemoveVirtualCluster(Arc<str>),
    /// Another mode, or in passthrough mode another scope or other names of slots. Needs a restart.
    Mode(Arc<str>, Mode),
    /// Other rules of passthrough.
    Passthrough(Arc<str>, Passthrough),
    /// Other listening sockets. Needs a restart.
    Listen(Arc<str>, IpAddr, (u16, u16)),
    /// Another number of virtual nodes. Needs a restart.
    Slots(Arc<str>, u16),
    /// Another advertised host.
    Advertise(Arc<str>, Arc<str>),
    /// Another chain.
    Chain(Arc<str>, Vec<Arc<str>>),
    /// Another of its chains becomes the home chain. Needs a restart: groups and producers of clients belong to the present one.
    Home(Arc<str>, Vec<Arc<str>>),
    /// Other routes.
    Routes(Arc<str>, Vec<RouteConfig>),
    /// Other rules of failover.
    Failover(Arc<str>, FailoverConfig),
    /// Replication by another program begins or ends. Needs a restart: producers would go on under other ids in the middle of what they send.
    Replication(Arc<str>, Replication),
    /// `replication: asynchronous` is turned on or off.
    Copier(Arc<str>, Replication),
    /// Another rate of the copier, or other excluded topics.
    Copy(Arc<str>, CopyConfig),
    /// Another beginning of groups on a cluster that is new to them.
    Positions(Arc<str>, Positions),
    /// Another limit on client connections. Needs a restart.
    MaxConnections(Arc<str>, Option<u32>),
    /// Other rules for clients. Needs a restart; the files that they name are read again by themselves.
    Security(Arc<str>, Security),
    /// Other usage, limits, breakers, policies, advice or zones.
    Traffic(Arc<str>, TrafficConfig),
    /// A new order of the virtual clusters.
    OrderVirtualClusters(Vec<Arc<str>>),
}

impl Effect {
    /// Whether it can only come into force with a restart.
    pub fn needs_restart(&self) -> bool {
        if let Self::AddCluster(cluster) = self {
            return !cluster.health_listeners.is_empty();
        }
        matches!(
            self,
            Self::Admin(_)
                | Self::Metrics(_)
                | Self::State(_)
                | Self::Log(_)
                | Self::Limits(_)
                | Self::MaxConnections(..)
                | Self::AddVirtualCluster(_)
                | Self::RemoveVirtualCluster(_)
                | Self::HealthListeners(..)
                | Self::Home(..)
                | Self::Mode(..)
                | Self::Listen(..)
                | Self::Slots(..)
                | Self::Replication(..)
                | Self::Security(..)
        )
    }
}

impl Plan {
    /// Whether the configurations are equal.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Every change in words.
    pub fn words(&self) -> Vec<String> {
        self.changes.iter().map(|change| change.words.clone()).collect()
    }

    /// The changes that need a restart, in words. Unless this is empty, nothing may be applied.
    pub fn refused(&self) -> Vec<String> {
        let refused = self.changes.iter().filter(|change| change.effect.needs_restart());
        refused.map(|change| format!("{}: needs a restart", change.words)).collect()
    }

    fn push(&mut self, effect: Effect, words: String) {
        self.changes.push(Change { effect, words });
    }
}

/// What leads from `old` to `new`.
pub fn plan(old: &Config, new: &Config) -> Plan {
    let mut plan = Plan::default();
    if old.admin != new.admin {
        let words = if old.admin.listen == new.admin.listen {
            "admin: another tls, users_file or audit_file".into()
        } else {
            format!("admin: listen {} → {}", old.admin.listen, new.admin.listen)
        };
        plan.push(Effect::Admin(new.admin.clone()), words);
    }
    if old.metrics != new.metrics {
        let listen =
            |metrics: &Option<MetricsConfig>| metrics.map_or("none".into(), |m| m.listen.to_string());
        let words = format!("metrics: listen {} → {}", listen(&old.metrics), listen(&new.metrics));
        plan.push(Effect::Metrics(new.metrics), words);
    }
    if old.state != new.state {
        let words = format!("state: {} → {}", state_words(&old.state), state_words(&new.state));
        plan.push(Effect::State(new.state.clone()), words);
    }
    if old.log != new.log {
        plan.push(Effect::Log(new.log), "log: another format".into());
    }
    if old.limits.memory != new.limits.memory {
        let (before, after) = (old.limits.memory, new.limits.memory);
        plan.push(Effect::Limits(new.limits), format!("limits: memory {before} → {after}"));
    }
    if old.limits.max_connections != new.limits.max_connections {
        let (before, after) = (most(old.limits.max_connections), most(new.limits.max_connections));
        plan.push(Effect::Limits(new.limits), format!("limits: max_connections {before} → {after}"));
    }
    if old.readiness != new.readiness {
        plan.push(
            Effect::Readiness(new.readiness),
            format!("readiness: {} → {}", old.readiness, new.readiness),
        );
    }
    plan_clusters(&old.clusters, &new.clusters, &mut plan);
    plan_virtual_clusters(&old.virtual_clusters, &new.virtual_clusters, &mut plan);
    plan
}

/// `config` after every change of the plan, those that need a restart too.
pub fn apply(plan: &Plan, config: &Config) -> Config {
    let mut config = config.clone();
    for change in &plan.changes {
        apply_one(&change.effect, &mut config);
    }
    config
}

fn plan_clusters(old: &[ClusterConfig], new: &[ClusterConfig], plan: &mut Plan) {
    for gone in old.iter().filter(|c| find_cluster(new, &c.name).is_none()) {
        plan_health_listeners(gone, &[], plan);
        plan.push(Effect::RemoveCluster(gone.name.clone()), format!("cluster {}: removed", gone.name));
    }
    for cluster in new {
        match find_cluster(old, &cluster.name) {
            None => {
                let ClusterConfig { name, bootstrap, .. } = cluster;
                let words = format!("cluster {name}: added, with bootstrap_servers {bootstrap}");
                plan.push(Effect::AddCluster(cluster.clone()), words);
            }
            Some(before) => plan_cluster(before, cluster, plan),
        }
    }
    let after = order(old.iter().map(|c| &c.name), new.iter().map(|c| &c.name));
    if let Some(names) = after {
        plan.push(Effect::OrderClusters(names), "clusters: another order".into());
    }
}

fn plan_cluster(old: &ClusterConfig, new: &ClusterConfig, plan: &mut Plan) {
    let name = &new.name;
    if old.bootstrap != new.bootstrap {
        let words = format!("cluster {name}: bootstrap_servers {} → {}", old.bootstrap, new.bootstrap);
        plan.push(Effect::Bootstrap(name.clone(), new.bootstrap.clone()), words);
    }
    if old.region != new.region {
        let words = format!("cluster {name}: region {} → {}", or_none(&old.region), or_none(&new.region));
        plan.push(Effect::Region(name.clone(), new.region.clone()), words);
    }
    if old.produce != new.produce {
        let [before, after] =
            [old, new].map(|of| of.produce.map_or("none".into(), |produce| produce.to_string()));
        plan.push(
            Effect::Produce(name.clone(), new.produce),
            format!("cluster {name}: produce {before} → {after}"),
        );
    }
    if old.health != new.health {
        let words =
            format!("cluster {name}: health {}", differences(&old.health.words(), &new.health.words()));
        plan.push(Effect::Health(name.clone(), new.health.clone()), words);
    }
    if old.access != new.access {
        // Not what changed: there may be secrets in it.
        plan.push(
            Effect::Access(name.clone(), new.access.clone()),
            format!("cluster {name}: another tls, sasl, credentials, principals or spare_connections"),
        );
    }
    plan_health_listeners(old, &new.health_listeners, plan);
}

fn plan_health_listeners(old: &ClusterConfig, new: &[SocketAddr], plan: &mut Plan) {
    if old.health_listeners != new {
        let list = |of: &[SocketAddr]| of.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let (name, before) = (&old.name, list(&old.health_listeners));
        let words = format!("cluster {name}: health_listeners [{before}] → [{}]", list(new));
        plan.push(Effect::HealthListeners(name.clone(), new.to_vec()), words);
    }
}

fn plan_virtual_clusters(old: &[VirtualClusterConfig], new: &[VirtualClusterConfig], plan: &mut Plan) {
    for gone in old.iter().filter(|v| find_virtual(new, &v.name).is_none()) {
        let words = format!("virtual cluster {}: removed", gone.name);
        plan.push(Effect::RemoveVirtualCluster(gone.name.clone()), words);
    }
    for virtual_cluster in new {
        match find_virtual(old, &virtual_cluster.name) {
            None => {
                let words = format!("virtual cluster {}: added", virtual_cluster.name);
                plan.push(Effect::AddVirtualCluster(Box::new(virtual_cluster.clone())), words);
            }
            Some(before) => plan_virtual_cluster(before, virtual_cluster, plan),
        }
    }
    let after = order(old.iter().map(|v| &v.name), new.iter().map(|v| &v.name));
    if let Some(names) = after {
        plan.push(Effect::OrderVirtualClusters(names), "virtual clusters: another order".into());
    }
}

fn plan_virtual_cluster(old: &VirtualClusterConfig, new: &VirtualClusterConfig, plan: &mut Plan) {
    let name = &new.name;
    plan_mode(old, new, plan);
    if (old.bind, old.ports) != (new.bind, new.ports) {
        let words = format!("virtual cluster {name}: listen {} → {}", old.listen(), new.listen());
        plan.push(Effect::Listen(name.clone(), new.bind, new.ports), words);
    }
    if old.slots != new.slots {
        let words = format!("virtual cluster {name}: slots {} → {}", old.slots, new.slots);
        plan.push(Effect::Slots(name.clone(), new.slots), words + slots_hint(old, new));
    }
    if old.advertise != new.advertise {
        let words = format!("virtual cluster {name}: advertise {} → {}", old.advertise, new.advertise);
        plan.push(Effect::Advertise(name.clone(), new.advertise.clone()), words);
    }
    plan_chains(old, new, plan);
    if old.failover != new.failover {
        let (before, after) = (failover_words(&old.failover), failover_words(&new.failover));
        let words = format!("virtual cluster {name}: failover {}", differences(&before, &after));
        plan.push(Effect::Failover(name.clone(), new.failover.clone()), words);
    }
    plan_replication(old, new, plan);
    if old.positions != new.positions {
        let (before, after) = (old.positions.word(), new.positions.word());
        let words = format!("virtual cluster {name}: positions {before} → {after}");
        plan.push(Effect::Positions(name.clone(), new.positions), words);
    }
    if old.max_connections != new.max_connections {
        let (before, after) = (most(old.max_connections), most(new.max_connections));
        let words = format!("virtual cluster {name}: max_connections {before} → {after}");
        plan.push(Effect::MaxConnections(name.clone(), new.max_connections), words);
    }
    if old.traffic != new.traffic {
        let words = format!(
            "virtual cluster {name}: changed {}",
            old.traffic.differing_keys(&new.traffic).join(", ")
        );
        plan.push(Effect::Traffic(name.clone(), new.traffic.clone()), words);
    }
    if old.security != new.security {
        let words = format!("virtual cluster {name}: another {}", changed(&old.security, &new.security));
        plan.push(Effect::Security(name.clone(), new.security.clone()), words);
    }
}

fn plan_replication(old: &VirtualClusterConfig, new: &VirtualClusterConfig, plan: &mut Plan) {
    let (name, before, after) = (&new.name, old.replication, new.replication);
    if before != after {
        let effect =
            if before.is_external() || after.is_external() { Effect::Replication } else { Effect::Copier };
        let [from, to] = [old, new].map(|of| of.replication_word(&[]));
        let words = format!("virtual cluster {name}: replication {from} → {to}");
        plan.push(effect(name.clone(), after), words);
    }
    if old.copy != new.copy {
        let words = format!("virtual cluster {name}: copy {} → {}", old.copy, new.copy);
        plan.push(Effect::Copy(name.clone(), new.copy.clone()), words);
    }
}

fn plan_chains(old: &VirtualClusterConfig, new: &VirtualClusterConfig, plan: &mut Plan) {
    let name = &new.name;
    if old.renames_unlike(new) {
        let words = format!("virtual cluster {name}: another `as` in routes");
        plan.push(Effect::Home(name.clone(), new.chain.clone()), words);
    } else if old.chain != new.chain {
        let [before, after] = [old, new].map(|v| v.chain.join(", "));
        let further = |v: &VirtualClusterConfig, name: &str| v.chains()[1..].iter().any(|c| *c.name == *name);
        let (words, effect) = if further(old, &new.home().name) || further(new, &old.home().name) {
            ("home chain", Effect::Home(name.clone(), new.chain.clone()))
        } else {
            ("chain", Effect::Chain(name.clone(), new.chain.clone()))
        };
        plan.push(effect, format!("virtual cluster {name}: {words} [{before}] → [{after}]"));
    }
    if old.routes != new.routes {
        let without = |one: &VirtualClusterConfig, other: &VirtualClusterConfig, what: &str| {
            let only = one.routes.iter().filter(|route| !other.routes.contains(route));
            only.map(|route| format!("{what} {route}")).collect::<Vec<_>>()
        };
        let mut words = [without(old, new, "removed"), without(new, old, "added")].concat().join(", ");
        if words.is_empty() {
            words = "another order".into();
        }
        let words = format!("virtual cluster {name}: routes: {words}");
        plan.push(Effect::Routes(name.clone(), new.routes.clone()), words);
    }
}

/// The keys that have changed, without their values.
fn changed(old: &Security, new: &Security) -> String {
    let keys = [
        ("tls", old.tls != new.tls),
        ("sasl", old.sasl != new.sasl),
        ("authorization", old.authorization != new.authorization),
        ("proxy_protocol", old.proxy_protocol != new.proxy_protocol),
    ];
    let changed: Vec<&str> = keys.iter().filter(|(_, changed)| *changed).map(|(key, _)| *key).collect();
    changed.join(", ")
}

fn plan_mode(old: &VirtualClusterConfig, new: &VirtualClusterConfig, plan: &mut Plan) {
    let name = &new.name;
    let fixed = |v: &VirtualClusterConfig| {
        let rules = v.mode.passthrough();
        (v.mode.word(), rules.map(|r| (r.scope, r.sni.clone())))
    };
    if fixed(old) != fixed(new) {
        let words = |v: &VirtualClusterConfig| match v.mode.passthrough() {
            Some(rules) => rules.fixed_words(),
            None => "kafka".into(),
        };
        let words = format!("virtual cluster {name}: mode {} → {}", words(old), words(new));
        plan.push(Effect::Mode(name.clone(), new.mode.clone()), words);
    } else if let (Some(before), Some(after)) = (old.mode.passthrough(), new.mode.passthrough())
        && before != after
    {
        let words = format!("virtual cluster {name}: {}", differences(&before.words(), &after.words()));
        plan.push(Effect::Passthrough(name.clone(), after.clone()), words);
    }
}

fn apply_one(effect: &Effect, config: &mut Config) {
    match effect {
        Effect::Admin(admin) => config.admin = admin.clone(),
        Effect::Metrics(metrics) => config.metrics = *metrics,
        Effect::State(state) => config.state = state.clone(),
        Effect::Log(log) => config.log = *log,
        Effect::Limits(limits) => config.limits = *limits,
        Effect::Readiness(readiness) => config.readiness = *readiness,
        Effect::AddCluster(cluster) => config.clusters.push(cluster.clone()),
        Effect::RemoveCluster(name) => config.clusters.retain(|c| c.name != *name),
        Effect::Bootstrap(name, bootstrap) => on_cluster(config, name, |c| c.bootstrap = bootstrap.clone()),
        Effect::Produce(name, produce) => on_cluster(config, name, |c| c.produce = *produce),
        Effect::Region(name, region) => on_cluster(config, name, |c| c.region = region.clone()),
        Effect::Health(name, health) => on_cluster(config, name, |c| c.health = health.clone()),
        Effect::HealthListeners(name, all) => {
            on_cluster(config, name, |c| c.health_listeners = all.clone());
        }
        Effect::Access(name, access) => on_cluster(config, name, |c| c.access = access.clone()),
        Effect::OrderClusters(names) => config.clusters.sort_by_key(|c| rank(names, &c.name)),
        Effect::AddVirtualCluster(added) => config.virtual_clusters.push((**added).clone()),
        Effect::RemoveVirtualCluster(name) => config.virtual_clusters.retain(|v| v.name != *name),
        Effect::Mode(name, mode) => on_virtual(config, name, |v| v.mode = mode.clone()),
        Effect::Passthrough(name, rules) => {
            on_virtual(config, name, |v| v.mode = Mode::Passthrough(rules.clone()));
        }
        Effect::Listen(name, bind, ports) => {
            on_virtual(config, name, |v| (v.bind, v.ports) = (*bind, *ports));
        }
        Effect::Slots(name, slots) => on_virtual(config, name, |v| v.slots = *slots),
        Effect::Advertise(name, host) => on_virtual(config, name, |v| v.advertise = host.clone()),
        Effect::Chain(name, chain) | Effect::Home(name, chain) => {
            on_virtual(config, name, |v| v.chain = chain.clone());
        }
        Effect::Routes(name, routes) => on_virtual(config, name, |v| v.routes = routes.clone()),
        Effect::Failover(name, failover) => on_virtual(config, name, |v| v.failover = failover.clone()),
        Effect::Replication(name, kind) | Effect::Copier(name, kind) => {
            on_virtual(config, name, |v| v.replication = *kind);
        }
        Effect::Copy(name, copy) => on_virtual(config, name, |v| v.copy = copy.clone()),
        Effect::Positions(name, positions) => on_virtual(config, name, |v| v.positions = *positions),
        Effect::MaxConnections(name, most) => on_virtual(config, name, |v| v.max_connections = *most),
        Effect::Security(name, security) => on_virtual(config, name, |v| v.security = security.clone()),
        Effect::Traffic(name, traffic) => on_virtual(config, name, |v| v.traffic = traffic.clone()),
        Effect::OrderVirtualClusters(names) => config.virtual_clusters.sort_by_key(|v| rank(names, &v.name)),
    }
}

fn on_cluster(config: &mut Config, name: &str, change: impl FnOnce(&mut ClusterConfig)) {
    if let Some(cluster) = config.clusters.iter_mut().find(|c| *c.name == *name) {
        change(cluster);
    }
}

fn on_virtual(config: &mut Config, name: &str, change: impl FnOnce(&mut VirtualClusterConfig)) {
    if let Some(virtual_cluster) = config.virtual_clusters.iter_mut().find(|v| *v.name == *name) {
        change(virtual_cluster);
    }
}

fn rank(names: &[Arc<str>], name: &str) -> usize {
    names.iter().position(|n| **n == *name).unwrap_or(names.len())
}

fn find_cluster<'a>(list: &'a [ClusterConfig], name: &str) -> Option<&'a ClusterConfig> {
    list.iter().find(|c| *c.name == *name)
}

fn find_virtual<'a>(list: &'a [VirtualClusterConfig], name: &str) -> Option<&'a VirtualClusterConfig> {
    list.iter().find(|v| *v.name == *name)
}

/// The new order, unless removing and appending already gives it.
fn order<'a>(
    old: impl Iterator<Item = &'a Arc<str>>,
    new: impl Iterator<Item = &'a Arc<str>>,
) -> Option<Vec<Arc<str>>> {
    let new: Vec<Arc<str>> = new.cloned().collect();
    let mut reached: Vec<Arc<str>> = old.filter(|name| new.contains(name)).cloned().collect();
    let added: Vec<_> = new.iter().filter(|name| !reached.contains(name)).cloned().collect();
    reached.extend(added);
    (reached != new).then_some(new)
}

fn state_words(state: &StateConfig) -> impl fmt::Display {
    match state {
        StateConfig::File(path) => format!("file {}", path.display()),
        StateConfig::Default(_) => "default file".into(),
        StateConfig::Etcd(etcd) => etcd.to_string(),
        StateConfig::None => "none".into(),
    }
}

/// One port has by default as many slots as there are bootstrap servers: a change of those then looks like one of slots.
fn slots_hint(old: &VirtualClusterConfig, new: &VirtualClusterConfig) -> &'static str {
    let same_port = old.ports == new.ports && new.ports.0 == new.ports.1;
    if same_port { " (write `slots` to keep the number when bootstrap servers change)" } else { "" }
}

fn most(number: Option<u32>) -> String {
    number.map_or("none".into(), |number| number.to_string())
}

fn or_none(text: &Option<Arc<str>>) -> &str {
    text.as_deref().unwrap_or("none")
}

fn failover_words(failover: &FailoverConfig) -> Vec<(&'static str, String)> {
    let failback = match failover.failback {
        Failback::Automatic => "automatic",
        Failback::Manual => "manual",
    };
    vec![
        ("automatic", failover.automatic.to_string()),
        ("failback", failback.into()),
        ("hold", duration_text(failover.hold)),
        ("catch_up", duration_text(failover.catch_up)),
        ("consumer_drain", duration_text(failover.consumer_drain)),
        ("transaction_wait", duration_text(failover.transaction_wait)),
        ("unavailable_after", failover.unavailable_after.map_or("none".into(), duration_text)),
    ]
}

/// `interval 500ms → 1s, quorum majority → 2`.
fn differences(old: &[(&str, String)], new: &[(&str, String)]) -> String {
    let pairs = old.iter().zip(new).filter(|(before, after)| before != after);
    pairs
        .map(|((key, before), (_, after))| format!("{key} {before} → {after}"))
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests;
