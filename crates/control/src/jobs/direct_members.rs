//! Group members that connect to a cluster directly, and so escape resets and migrations.
//!
//! Only one case is certain: a classic group with members on a cluster outside its home chain. Sessions never send a JoinGroup there. Any
//! other member that Pointsman has not seen may have joined before a restart, so it is only a reason for a warning. The client's host says
//! nothing, because NAT and fleets make it ambiguous.

use crate::{
    clock::Clock,
    kafka::{
        Admin, OwnClient,
        admin::groups::{Group, Member, Protocol},
    },
};
use pointsman_core::{
    cluster::Cluster,
    snapshot::{Chain, ChainIndex, VirtualCluster},
};
use pointsman_socket::Dialer;

const GROUPS_PER_REQUEST: usize = 100;

/// A group with members that Pointsman has not seen.
pub(crate) struct Finding {
    pub(crate) group: String,
    /// They cannot have joined through this virtual cluster.
    pub(crate) is_certain: bool,
    /// What was found, and what to do.
    pub(crate) text: String,
}

/// Looks at groups on the active cluster of a chain. A group that cannot be described has no finding.
pub(crate) async fn find(
    of: &VirtualCluster,
    chain: ChainIndex,
    groups: &[String],
    dialer: &Dialer,
    clock: Clock,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let Some(term) = &of.chain(chain).active else { return findings };
    let mut client = OwnClient::new(of.branch(chain), dialer.clone(), clock);
    for protocol in [Protocol::Classic, Protocol::Heartbeat] {
        for some in groups.chunks(GROUPS_PER_REQUEST) {
            let Ok(all) = Admin::Session(&mut client).describe(protocol, some).await else { return findings };
            findings.extend(all.iter().flatten().filter_map(|group| judge(of, &term.cluster, group)));
        }
    }
    findings
}

/// The chain that coordinates a classic group.
pub(crate) fn home_of(of: &VirtualCluster, group: &str) -> ChainIndex {
    of.for_group(group).routes.as_ref().map_or(ChainIndex::HOME, |routes| routes.groups.chain_of(group))
}

/// Whether a cluster is known to be outside a chain. Several names can lead to one Kafka cluster.
fn is_apart(home: &Chain, cluster: &Cluster) -> bool {
    let id = |cluster: &Cluster| cluster.topology.load().cluster_id.clone();
    let own = id(cluster);
    own.is_some()
        && home.active.as_ref().is_some_and(|term| id(&term.cluster).is_some())
        && home.clusters.iter().all(|other| id(other) != own)
}

fn judge(of: &VirtualCluster, cluster: &Cluster, described: &Group) -> Option<Finding> {
    let group = described.id.as_str();
    let is_seen = |member: &Member| of.chains.iter().any(|chain| has_seen(chain, group, &member.id));
    let Member { client_id: client, host, .. } = described.members.iter().find(|member| !is_seen(member))?;
    let is_certain =
        described.protocol == Protocol::Classic && is_apart(of.chain(home_of(of, group)), cluster);
    let member = format!("group {group:?} has a member on {} (client {client:?} at {host})", cluster.name);
    let text = if is_certain {
        format!("{member} that does not use this virtual cluster: connect it through Pointsman, or stop it")
    } else {
        format!(
            "{member} that Pointsman has not seen: unless Pointsman has restarted since it joined, connect it through Pointsman"
        )
    };
    Some(Finding { group: group.into(), is_certain, text })
}

fn has_seen(chain: &Chain, group: &str, member: &str) -> bool {
    chain.groups.has_member(group, member)
        || chain.clusters.iter().any(|cluster| chain.members.has_joined(&cluster.name, group, member))
}
