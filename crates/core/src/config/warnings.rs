//! What is allowed in a configuration, and yet seldom right. `check` says so, and the log at a start and at a reload.

mod clusters;
mod credentials;
mod routes;

use super::{
    Address, Config, Failback, OnStateLoss, Positions, Replication, StateConfig, VirtualClusterConfig,
};

const NO_STATE: &str = "state: none: after a restart Pointsman does not know which cluster was active, and begins with the first one \
                        that has quorum; clients that were connected must be restarted; write state: { file: FILE }";

impl Config {
    /// One line each: what, what comes of it, and what to write instead.
    pub fn warnings(&self) -> Vec<String> {
        let of = |v| {
            [
                one_address(v),
                short_names(v),
                trusts_everybody(v),
                one_log(v),
                fails_back_to_copy(v),
                no_standby(v),
            ]
            .into_iter()
            .flatten()
        };
        // With one log the clusters have copies of the state.
        let needs_state = self.virtual_clusters.iter().any(|v| v.positions != Positions::OneLog);
        let state = (self.state == StateConfig::None && needs_state).then(|| NO_STATE.to_owned());
        let clusters = clusters::warnings(self);
        let own = self
            .admin
            .warning()
            .into_iter()
            .chain(state)
            .chain(replicas_without_etcd(self))
            .chain(credentials::warnings(self))
            .chain(clusters)
            .chain(super::copied_access::warnings(self))
            .chain(super::renaming::shared_prefixes(&self.virtual_clusters))
            .chain(self.virtual_clusters.iter().flat_map(shadowed_limits))
            .chain(routes::warnings(self));
        own.chain(self.virtual_clusters.iter().flat_map(of)).collect()
    }
}

fn shadowed_limits(v: &VirtualClusterConfig) -> impl Iterator<Item = String> {
    let lines = super::traffic::shadowed(&v.traffic.limits).into_iter();
    lines.map(|line| format!("virtual_clusters.{}.limits: {line}", v.name))
}

fn replicas_without_etcd(config: &Config) -> Option<String> {
    let StateConfig::Etcd(etcd) = &config.state else { return None };
    let replicated = config.virtual_clusters.iter().find(|v| v.replication.keeps_offsets())?;
    (etcd.fleet.as_ref()?.on_state_loss == OnStateLoss::Serve).then(|| {
        format!(
            "state.fleet.on_state_loss: an instance without etcd notices a switch late, and the logs of virtual cluster {} then no longer \
             have identical offsets; write on_state_loss: fence",
            replicated.name
        )
    })
}

/// Some clients take all nodes at one address for one node.
fn one_address(v: &VirtualClusterConfig) -> Option<String> {
    let shared = |addresses: &[Address]| {
        let (address, others) = addresses.split_first()?;
        others.contains(address).then(|| address.clone())
    };
    v.all_slot_addresses().iter().find_map(|addresses| shared(addresses)).map(|address| {
        format!(
            "virtual_clusters.{}: {} slots share the address {address}: kafkajs loses records there and reports them as \
             delivered, librdkafka 2.0.2 finds no leader, and admin tools may list each group once for each slot; \
             for such clients write slots: 1, a range of ports in \
             `listen`, or a name for each slot, e.g. advertise: \"b{{slot}}.kafka.example.com\"",
            v.name, v.slots
        )
    })
}

/// Addresses are what access rules and limits go by.
fn trusts_everybody(v: &VirtualClusterConfig) -> Option<String> {
    let trusted = &v.security.proxy_protocol.as_ref()?.trusted;
    trusted.iter().any(|network| network.prefix_len() == 0).then(|| {
        format!(
            "virtual_clusters.{}.proxy_protocol.trusted: every client may claim any address; name the load balancers only, \
             e.g. trusted: [10.0.0.0/24]",
            v.name
        )
    })
}

/// Replication needs one log, so there is nothing that its user could change.
fn one_log(v: &VirtualClusterConfig) -> Option<String> {
    (v.positions == Positions::OneLog && !v.has_copier()).then(|| {
        format!(
            "virtual_clusters.{}.positions: one_log is not tested with Flink, does not cover share groups, \
             and after a switch it can be turned off only with all clients stopped; see the limits in docs/reference/one-log.md",
            v.name
        )
    })
}

fn no_standby(v: &VirtualClusterConfig) -> Option<String> {
    let copies =
        |clusters: &[_]| clusters.len() > 1 && v.replication_of(clusters) == Replication::Asynchronous;
    (v.has_copier() && !v.chains().iter().any(|chain| copies(&chain.clusters))).then(|| {
        format!(
            "virtual_clusters.{}: no chain with replication: asynchronous has a standby, so nothing is copied; add a cluster to `chain`",
            v.name
        )
    })
}

fn fails_back_to_copy(v: &VirtualClusterConfig) -> Option<String> {
    (v.replication == Replication::MirrorMaker2 && v.failover.failback == Failback::Automatic).then(|| {
        format!(
            "virtual_clusters.{}.failover.failback: until records are copied back, each automatic failback holds traffic for \
             `catch_up` and is aborted; write failback: manual",
            v.name
        )
    })
}

/// Java sends no server name without a dot, and without one the slot cannot be identified.
fn short_names(v: &VirtualClusterConfig) -> Option<String> {
    let names = v.mode.passthrough()?.sni.as_ref()?;
    let short: Vec<&str> =
        [&*names.host, &*names.bootstrap].into_iter().filter(|n| !n.contains('.')).collect();
    (!short.is_empty()).then(|| {
        format!(
            "virtual_clusters.{}.listen: server names without a dot: {}; Java clients do not send them, and are \
             disconnected; write names with a domain, e.g. host: \"b{{slot}}.kafka.example.com\", bootstrap: kafka.example.com",
            v.name,
            short.join(", ")
        )
    })
}
