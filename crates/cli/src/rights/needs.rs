//! The rights that each feature needs. A new request of the control plane needs a row here; `drill day --setup rights` finds missing ones.

use Target::{
    Cluster, CopyGroup, Groups, OwnTopics, RehearsalGroups, RehearsalTopics, RehearsalTransactions,
    ResetGroups, Topics, Transactions,
};
use pointsman_core::{
    access::{
        acl::{
            ANY, CLUSTER,
            Operation::{
                self, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read,
                Write,
            },
            Pattern, Resource,
        },
        reserved,
    },
    config::{ClusterConfig, Config, Positions, ProbeKind, Replication, VirtualClusterConfig},
};

/// Operations on some resources, with their reason.
pub(super) type Need = (Target, &'static [Operation], &'static str);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Cluster,
    Topics,
    OwnTopics,
    Groups,
    ResetGroups,
    CopyGroup,
    Transactions,
    RehearsalTopics,
    RehearsalGroups,
    RehearsalTransactions,
}

impl Target {
    /// `prefix`: what `as` adds to all names.
    pub(super) fn resource(self, prefix: &str) -> (Resource, Pattern, String) {
        let (resource, pattern, name) = match self {
            Cluster => return (Resource::Cluster, Pattern::Literal, CLUSTER.into()),
            Topics => (Resource::Topic, Pattern::Prefixed, ""),
            OwnTopics => (Resource::Topic, Pattern::Prefixed, reserved::TOPIC_PREFIX),
            Groups => (Resource::Group, Pattern::Prefixed, ""),
            ResetGroups => (Resource::Group, Pattern::Prefixed, reserved::RESET_GROUP_PREFIX),
            CopyGroup => (Resource::Group, Pattern::Literal, reserved::COPY_GROUP),
            Transactions => (Resource::TransactionalId, Pattern::Prefixed, ""),
            RehearsalTopics => (Resource::Topic, Pattern::Prefixed, reserved::REHEARSAL_PREFIX),
            RehearsalGroups => (Resource::Group, Pattern::Prefixed, reserved::REHEARSAL_PREFIX),
            RehearsalTransactions => {
                (Resource::TransactionalId, Pattern::Prefixed, reserved::REHEARSAL_PREFIX)
            }
        };
        match [prefix, name].concat() {
            name if name.is_empty() => (resource, Pattern::Literal, ANY.into()),
            name => (resource, pattern, name),
        }
    }
}

/// All that is needed on a cluster, perhaps several times.
pub(super) fn of_cluster(config: &Config, cluster: &ClusterConfig, admin_tools: bool) -> Vec<Need> {
    let mut needs = if cluster.health.probe == ProbeKind::Kafka { WATCHING.to_vec() } else { Vec::new() };
    // A cluster without a chain is there as the target of a migration.
    let is_spare = config.virtual_clusters.iter().all(|of| !of.uses(&cluster.name));
    for of in config.virtual_clusters.iter().filter(|of| of.mode.passthrough().is_none()) {
        if of.uses(&cluster.name) || (is_spare && config.may_migrate(of)) {
            needs.extend(of_use(config, of, cluster, admin_tools));
        }
    }
    needs
}

fn of_use(
    config: &Config,
    of: &VirtualClusterConfig,
    cluster: &ClusterConfig,
    admin_tools: bool,
) -> Vec<Need> {
    let acts_for_clients = of.security.sasl.as_ref().is_none_or(|sasl| !sasl.forward);
    let is_copied = of.chains().iter().any(|chain| {
        chain.clusters.contains(&cluster.name)
            && of.replication_of(&chain.clusters) == Replication::Asynchronous
    });
    let features = [
        (true, WATCHING),
        (true, SERVING),
        (acts_for_clients, CLIENTS),
        (acts_for_clients && admin_tools, ADMIN_TOOLS),
        (is_copied, REPLICATION),
        (is_copied, REHEARSAL),
        (is_copied && of.copy.access, COPIED_ACCESS),
        (of.replication == Replication::MirrorMaker2, MIRRORMAKER),
        (config.may_migrate(of), MIGRATION),
        (of.positions == Positions::OneLog || config.may_migrate(of), LEAVING),
    ];
    features.into_iter().filter(|(is_used, _)| *is_used).flat_map(|(_, needs)| needs).copied().collect()
}

const WATCHING: &[Need] = &[
    (Cluster, &[Describe], "the metadata quorum; lists of groups, ACLs and SCRAM users"),
    (Cluster, &[DescribeConfigs], "settings of brokers, and quotas"),
    (Topics, &[Describe], "leaders, topic ids and end offsets, also of internal topics"),
    (Topics, &[DescribeConfigs], "recognising compacted topics, and comparing settings"),
];
const SERVING: &[Need] = &[
    (Topics, &[Read], "finding direct writers; the state of producers; committing offsets"),
    (OwnTopics, &[Create, Read, Write], "copies of the state, the journal and the canary"),
    (OwnTopics, &[Delete], "trimming the journal; pointsman leave"),
    (Groups, &[Describe], "lags, and finding direct members"),
    (Groups, &[Read], "moving groups at a switch; resets; pointsman leave"),
    (ResetGroups, &[Read, Delete], "the history of resets; pointsman leave"),
    (CopyGroup, &[Read, Delete], "checkpoints of migrate --copy; pointsman leave"),
    (Transactions, &[Describe], "finding open transactions"),
];
const CLIENTS: &[Need] = &[
    (Cluster, &[IdempotentWrite], "clients: idempotent producers, before Kafka 2.8"),
    (Topics, &[Read, Write], "clients: consumers and producers"),
    (Topics, &[Create, Delete], "clients: new topics, and the internal ones of Streams and Connect"),
    (Groups, &[Read], "clients: members and commits"),
    (Transactions, &[Write], "clients: transactional producers"),
];
const ADMIN_TOOLS: &[Need] = &[
    (Cluster, &[Alter, AlterConfigs], "admin tools: reassignments, elections, settings, quotas and ACLs"),
    (Topics, &[Alter, AlterConfigs], "admin tools: partitions and settings"),
    (Groups, &[Delete, DescribeConfigs, AlterConfigs], "admin tools: deletions and settings"),
];
const REPLICATION: &[Need] = &[
    (Cluster, &[IdempotentWrite], "replication: the copier's batches, before Kafka 2.8"),
    (Topics, &[Read, Write], "replication: records"),
    (Topics, &[Create, Alter, AlterConfigs], "replication: topics, partitions and settings"),
    (Topics, &[Delete], "replication: deleted topics and records"),
    (Groups, &[Read, Delete], "replication: committed and deleted offsets"),
    (
        Groups,
        &[DescribeConfigs, AlterConfigs],
        "replication: the settings of groups, if there are share groups",
    ),
    (Transactions, &[Write], "replication: replaying and aborting transactions"),
];
const REHEARSAL: &[Need] = &[
    (RehearsalTopics, &[Create, Read, Write, Delete, AlterConfigs], "pointsman rehearse: scratch topics"),
    (RehearsalGroups, &[Read, Delete], "pointsman rehearse: scratch groups"),
    (RehearsalTransactions, &[Write], "pointsman rehearse: its transactional id"),
];
const COPIED_ACCESS: &[Need] = &[(Cluster, &[Alter, AlterConfigs], "copy.access: ACLs and quotas")];
const MIRRORMAKER: &[Need] = &[(Topics, &[Read], "the checkpoints of MirrorMaker")];
const MIGRATION: &[Need] = &[
    (Topics, &[Create, Alter, AlterConfigs], "migrations: topics, partitions and settings"),
    (Topics, &[Read, Write], "migrations: migrate --copy"),
];
const LEAVING: &[Need] =
    &[(Topics, &[Read, Write, Delete, AlterConfigs], "pointsman leave: clean copies and settings")];
