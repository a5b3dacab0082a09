//! Snapshots of what the reconcile loop has decided.

use super::{chain::Chain, cluster::ClusterMonitor, virtual_cluster::VirtualCluster};
use pointsman_core::{
    cluster::{Cluster, api_versions::ApiVersions},
    config::{Authorization, ClientAuth, Security},
    failover,
    producers::producer_ids::ProducerIds,
    snapshot::{self, Branches, Consumers, Migrated, OneLog, Snapshot, Term},
};
use pointsman_wire::ApiKey;
use std::sync::Arc;

/// The snapshot of this generation. `ours`: the API versions that Pointsman supports.
pub(crate) fn snapshot(
    generation: u64,
    clusters: &[ClusterMonitor],
    virtual_clusters: &[VirtualCluster],
    chains: &[Chain],
    ours: &ApiVersions,
) -> Snapshot {
    Snapshot {
        generation,
        clusters: clusters.iter().map(|c| c.shared.clone()).collect(),
        virtual_clusters: virtual_clusters
            .iter()
            .map(|v| {
                let chains: Vec<&Chain> = chains.iter().filter(|chain| chain.is_of(&v.config.name)).collect();
                Arc::new(virtual_cluster(generation, v, &chains, clusters, ours))
            })
            .collect(),
    }
}

pub(super) fn virtual_cluster(
    generation: u64,
    of: &VirtualCluster,
    chains: &[&Chain],
    clusters: &[ClusterMonitor],
    ours: &ApiVersions,
) -> snapshot::VirtualCluster {
    let config = &of.config;
    let ours = passed_on(&config.security, ours);
    let supported =
        common_versions(generation, chains.iter().flat_map(|chain| members(chain, clusters)), &ours);
    let mut published: Vec<_> = chains.iter().map(|of| chain(of, clusters)).collect();
    published.iter_mut().for_each(|chain| chain.settling |= of.awaits_routing);
    let migrated = Migrated::new(&of.placements, of.barrier.clone(), &mut published);
    snapshot::VirtualCluster {
        name: config.name.clone(),
        cluster_id: of.cluster_id.clone(),
        slots: of.slots(),
        shared_port: config.ports.0 == config.ports.1,
        routes: of.common_routes.as_ref().or(of.routes.as_ref()).cloned(),
        branches: Branches::new(of.mesh.clone()).with_migrated(migrated).with_zones(config),
        chains: published,
        api_versions: Arc::new(with_own_apis(of, supported, &ours)),
        topic_ids: of.topic_ids.clone(),
        passthrough: chains.first().and_then(|home| home.passthrough_view(config.slots, clusters)),
        realm: of.realm.clone(),
        acls: of.acls.clone(),
    }
}

fn members<'a>(chain: &'a Chain, clusters: &'a [ClusterMonitor]) -> impl Iterator<Item = &'a ClusterMonitor> {
    chain.clusters.iter().filter_map(|name| clusters.iter().find(|c| c.config.name == *name))
}

fn chain(chain: &Chain, clusters: &[ClusterMonitor]) -> snapshot::Chain {
    let Chain { machine, handover, .. } = chain;
    let monitors = clusters;
    let clusters: Vec<_> = members(chain, clusters).map(|c| c.shared.clone()).collect();
    let term = |name: &Arc<str>| clusters.iter().find(|c| c.name == *name).map(|c| term(chain, c));
    let (logs, serving) = (chain.one_log.as_ref(), chain.serving());
    let is_settling = machine.settling().is_some() || logs.is_some_and(|logs| logs.settling().is_some());
    let active = serving.and_then(term);
    let is_active =
        |of: &&ClusterMonitor| active.as_ref().is_some_and(|term| term.cluster.name == of.config.name);
    let versions = monitors.iter().find(is_active).and_then(ClusterMonitor::api_versions);
    let lists_producers = versions.is_none_or(|of| of.newest(ApiKey::DESCRIBE_PRODUCERS).is_some());
    snapshot::Chain {
        name: chain.name.clone(),
        copy: chain.copy.clone(),
        produce: monitors.iter().find(is_active).and_then(|of| of.config.produce),
        last: machine.last().and_then(term),
        switching: machine.switching() || (machine.active().is_some() && serving.is_none()),
        settling: is_settling,
        consumers: consumers(chain),
        replication: chain.replication,
        positions: chain.positions,
        one_log: logs.map(|logs| {
            let resent = machine
                .term()
                .checked_sub(1)
                .filter(|_| chain.wants_copies())
                .map(|term| (term, logs.sync.recent.clone()));
            Arc::new(OneLog {
                synchronous: chain.synchronous(),
                resent,
                closed: machine.holds().clean_copies.keys().cloned().collect(),
                ..logs.view(&clusters, active.as_ref())
            })
        }),
        active,
        migrated_logs: None,
        groups: handover.groups.clone(),
        commits: handover.commits.clone(),
        order_guard: handover.order_guard.clone(),
        openings: lists_producers.then(|| handover.openings.clone()),
        members: handover.members.clone(),
        clusters,
    }
}

/// The logs of a chain with `positions: one_log`.
pub(super) fn one_log(of: &Chain, clusters: &[ClusterMonitor]) -> Option<OneLog> {
    chain(of, clusters).one_log.map(Arc::unwrap_or_clone)
}

/// The present term of a chain on a cluster. When a term has ended, its epoch base is that of the next one: to clients the end of a term is an
/// election.
pub(super) fn term(chain: &Chain, cluster: &Arc<Cluster>) -> Term {
    Term {
        cluster: cluster.clone(),
        since: chain.machine.since(),
        epoch_base: chain.machine.epoch_base(),
        producer_ids: producer_ids(chain),
        switch_point: chain.handover.point.clone(),
    }
}

/// Adds the APIs that Pointsman answers itself to those that the clusters support.
fn with_own_apis(of: &VirtualCluster, theirs: ApiVersions, ours: &ApiVersions) -> ApiVersions {
    let versions = if of.acls.is_some() { theirs.with_acls(ours) } else { theirs };
    let versions = if of.realm.is_some() { versions.with_logins() } else { versions };
    if has_managed_users(&of.config.security) { versions.with_users() } else { versions }
}

/// Whether Pointsman has the users of a virtual cluster, and some client may manage them.
fn has_managed_users(security: &Security) -> bool {
    let sasl = security.sasl.as_ref().filter(|sasl| sasl.users_file.is_some());
    let ruled = security.authorization != Authorization::Everything;
    sasl.is_some_and(|sasl| ruled || !sasl.user_admins.is_empty())
}

/// Clusters with identical offsets have identical producer ids.
fn producer_ids(chain: &Chain) -> ProducerIds {
    let ids = ProducerIds::new(chain.id.virtual_cluster(), chain.machine.term());
    if chain.replication.keeps_offsets() { ids.kept() } else { ids }
}

fn consumers(chain: &Chain) -> Consumers {
    match chain.machine.consumers() {
        failover::Consumers::Together => Consumers::Together,
        failover::Consumers::Wait => Consumers::Wait,
        failover::Consumers::Stay { on, leaving } => {
            let draining = chain.handover.draining(chain.id.virtual_cluster(), on, leaving);
            draining.map_or(Consumers::Together, Consumers::Stay)
        }
    }
}

/// The API versions that Pointsman and all clusters support. Clusters that have never answered are left out. Features are those of the
/// clusters; their epoch is the generation, because it has to grow with each change.
fn common_versions<'a>(
    generation: u64,
    members: impl Iterator<Item = &'a ClusterMonitor>,
    ours: &ApiVersions,
) -> ApiVersions {
    let theirs = members.filter_map(ClusterMonitor::api_versions).reduce(|a, b| a.intersect(&b));
    let common = |theirs: ApiVersions| ApiVersions {
        apis: ours.intersect(&theirs).apis,
        finalized_epoch: generation,
        ..theirs
    };
    theirs.map(common).unwrap_or_default()
}

/// DescribeUserScramCredentials and AlterUserScramCredentials.
const USERS: std::ops::RangeInclusive<i16> = 50..=51;

/// The APIs that clients of a virtual cluster may use. Requests of clients that Pointsman authenticates or authorises reach the clusters with the
/// rights of Pointsman's own user. Those clients could change its password, so they may not manage the clusters' users.
fn passed_on(security: &Security, ours: &ApiVersions) -> ApiVersions {
    let by_certificate = security.tls.as_ref().is_some_and(|tls| tls.client_auth != ClientAuth::None);
    let judged_here = by_certificate || security.sasl.is_some() || security.authorization.rules().is_some();
    let as_themselves = security.sasl.as_ref().is_some_and(|sasl| sasl.forward);
    let mut passed_on = ours.clone();
    if judged_here && !as_themselves {
        passed_on.apis.retain(|key, _| !USERS.contains(key));
    }
    passed_on
}

#[cfg(test)]
mod tests {
    use super::passed_on;
    use pointsman_core::{config::Config, rules};
    use std::path::Path;

    #[test]
    fn clients_that_authenticate_here_cannot_change_the_users_of_the_clusters() {
        let passed_on = |security: &str| {
            let text = format!(
                "clusters: {{ a: {{ bootstrap_servers: [a:9092] }} }}\n\
                 virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a]{security} }} }}\n"
            );
            let config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid");
            let passed_on = passed_on(&config.virtual_clusters[0].security, &rules::ours());
            [3, 50, 51].map(|key| passed_on.apis.contains_key(&key))
        };
        let login = ", sasl: { mechanisms: [PLAIN], users_file: u }, authorization: allow_everything";
        let certificate =
            ", tls: { cert_file: c, key_file: k, client_ca_file: a }, authorization: allow_everything";
        assert_eq!(passed_on(login), [true, false, false]);
        assert_eq!(passed_on(certificate), [true, false, false]);
        let ruled = login.replace("allow_everything", "{ acls_file: a }");
        assert_eq!(passed_on(&ruled), [true, false, false]);
        assert_eq!(passed_on(", authorization: { acls_file: a }"), [true, false, false]);
        assert_eq!(passed_on(""), [true; 3]);
        // The clusters see the client's own user.
        assert_eq!(passed_on(", sasl: forward"), [true; 3]);
    }
}
