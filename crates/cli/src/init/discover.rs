//! What the clusters add to a draft: their brokers, the number of ports, and topics that each keeps for itself.

use super::{
    direct,
    draft::{Cluster, Draft},
};
use pointsman_control::live::{self, Report};
use pointsman_core::{
    access::reserved,
    cluster::topology::{Topology, is_internal},
    config::Config,
};
use std::{
    net::{SocketAddr, TcpListener},
    sync::Arc,
};

/// Brokers that are named, and ports for clients. Pointsman finds further brokers itself, and any port serves any of them.
const MOST: u16 = 15;
/// Parts of the names of services that replace their brokers. Only the bootstrap address lasts there.
const HOSTED: [&str; 2] = [".confluent.cloud", ".kafka-serverless."];
/// Beginnings of the topics of registries and of vendors' brokers.
const LOCAL: [&str; 3] = ["_schemas", "_confluent", "_redpanda"];
/// Parts of the errors that a listener with another security protocol causes.
const OTHER_PROTOCOL: [&str; 6] =
    ["closed", "reset", "end of file", "no answer", "too large for a login", "SaslHandshake"];

/// `config`: the draft with the addresses that the user has given. Returns a line for each warning and note.
pub(super) async fn complete(draft: &mut Draft<'_>, config: &Config) -> Result<String, String> {
    let [primary, secondary] = [0, 1].map(|at| Box::pin(live::ask(&config.clusters[at], config)));
    let (primary, secondary) = tokio::join!(primary, secondary);
    let (primary, secondary) =
        (topology(&draft.clusters[0], &primary)?, topology(&draft.clusters[1], &secondary)?);
    if let Some(id) = primary.cluster_id.as_ref().filter(|_| primary.cluster_id == secondary.cluster_id) {
        return Err(format!("both addresses lead to the cluster with the id {id}; name two clusters"));
    }
    name_brokers(&mut draft.clusters[0], &primary);
    name_brokers(&mut draft.clusters[1], &secondary);
    let count =
        u16::try_from(primary.brokers.len().max(secondary.brokers.len())).unwrap_or(MOST).clamp(1, MOST);
    // In a pod all ports are free.
    let is_fixed = draft.args.listen.is_some() || draft.args.helm;
    draft.listen = (if is_fixed { draft.listen.0 } else { free_ports(draft.listen.0, count)? }, count);
    let both =
        primary.topics.keys().filter(|topic| secondary.topics.contains_key(*topic) && !is_internal(topic));
    draft.excluded = both
        .filter(|topic| LOCAL.iter().any(|start| topic.starts_with(start)))
        .map(ToString::to_string)
        .collect();
    draft.excluded.sort();
    if !draft.args.synchronous {
        let replayed = live::replayed::topics(&config.clusters[0], &primary).await;
        draft.replayed = replayed.iter().map(ToString::to_string).collect();
        draft.replayed.retain(|topic| !draft.excluded.contains(topic));
    }
    let groups = live::terms::occupied_groups(&config.clusters[0], &primary).await;
    draft.is_in_use = has_applications(&primary) || groups.as_ref().is_ok_and(|groups| !groups.is_empty());
    Ok(warnings([&primary, &secondary]) + &direct::note(&groups.map_err(|error| error.to_string())))
}

/// Signs that these are not the clusters that the user means. `check --live` cannot tell them from a set-up in use.
fn warnings(both: [&Topology; 2]) -> String {
    let is_state = |topic: &&Arc<str>| reserved::is_topic(&***topic) && &***topic != reserved::CANARY_TOPIC;
    let used = both.iter().flat_map(|of| of.topics.keys()).filter(is_state).min().map(|topic| {
        format!(
            "warning: a Pointsman has used these clusters, and left the topic {topic}; stop it before you run this file, or both copy the \
             same topics\n"
        )
    });
    let is_swapped = both.map(has_applications) == [false, true];
    let swapped = "warning: only the secondary has topics, and clients see those of the primary; check the order of the two addresses\n";
    used.unwrap_or_default() + if is_swapped { swapped } else { "" }
}

fn has_applications(cluster: &Topology) -> bool {
    cluster.topics.keys().any(|topic| !topic.starts_with('_'))
}

fn topology(cluster: &Cluster, report: &Report) -> Result<Arc<Topology>, String> {
    let name = cluster.name;
    if let Some((node, address, why)) = report.unreachable.first() {
        let why = cluster.origin.reword(why);
        return Err(format!(
            "broker {node} of the {name} advertises {address}, which cannot be reached: {why}; use a listener that serves this machine"
        ));
    }
    report.topology.clone().ok_or_else(|| {
        let failed = report.servers.iter().filter_map(|(server, answer)| {
            Some(format!("\n  {server}: {}", cluster.origin.reword(answer.as_ref().err()?)))
        });
        let failed = String::from_iter(failed);
        let Some(file) = &cluster.origin.file else {
            let hint = "if it needs TLS or a login, give a client.properties with --properties";
            return format!("the {name} cannot be asked:{failed}\n  {hint}");
        };
        let is_mismatch = OTHER_PROTOCOL.iter().any(|sign| failed.contains(sign));
        let hint =
            if is_mismatch { "\n  check that `security.protocol` is that of this listener" } else { "" };
        format!("the {name} cannot be asked with {}:{failed}{hint}", file.display())
    })
}

/// Quorum is a majority of the named brokers. With only the given one, its restart would move all clients.
fn name_brokers(cluster: &mut Cluster, topology: &Topology) {
    if cluster.servers.iter().any(|server| HOSTED.iter().any(|part| server.host.contains(part))) {
        return;
    }
    cluster.servers =
        topology.brokers.values().take(MOST.into()).map(|broker| broker.address.clone()).collect();
    cluster.servers.dedup();
    cluster.needs_one_broker = cluster.servers.len() == 2;
}

/// The first of so many free ports in a row. A broker on this machine may have the usual ones.
fn free_ports(from: SocketAddr, count: u16) -> Result<SocketAddr, String> {
    let is_free =
        |first: &u16| (*first..first + count).all(|port| TcpListener::bind((from.ip(), port)).is_ok());
    let first = (from.port()..from.port() + 500).find(is_free);
    first
        .map(|port| (from.ip(), port).into())
        .ok_or_else(|| format!("no ports are free from {from} on; choose some with --listen"))
}
