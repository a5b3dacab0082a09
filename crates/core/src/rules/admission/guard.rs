//! Who asks, and what is known of what he names.

use crate::{
    access::acl::{AclsCell, CLUSTER, Client, Denial, Operation, Resource, Rights},
    cluster::topology::Topology,
    snapshot::{VirtualCluster, topic_ids::TopicIds},
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;
use uuid::Uuid;

/// The longest name of a topic. What is longer names nothing, and is cut in the log.
pub(crate) const LONGEST_NAME: usize = 249;

/// A client with its rights, and the names of topics. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Guard {
    /// All rules, for those who may see or change them.
    pub(super) acls: Arc<AclsCell>,
    rights: Arc<Rights>,
    topology: Arc<Topology>,
    topic_ids: Arc<TopicIds>,
    /// In a mesh `topology` is that of the home chain only.
    mesh: Option<Arc<VirtualCluster>>,
    denials: Vec<Denial>,
}

impl Guard {
    /// For a client with these rights.
    pub fn new(
        acls: Arc<AclsCell>,
        rights: Arc<Rights>,
        topology: Arc<Topology>,
        topic_ids: Arc<TopicIds>,
    ) -> Self {
        Self { acls, rights, topology, topic_ids, mesh: None, denials: Vec::new() }
    }

    /// Makes it know the topics of all chains, if there are routes.
    pub(crate) fn over_chains(self, of: &Arc<VirtualCluster>) -> Self {
        Self { mesh: of.routes.is_some().then(|| of.clone()), ..self }
    }

    /// Whether the client has a right. If not, that is noted: he asked for it.
    pub(super) fn may(&mut self, operation: Operation, resource: Resource, name: &str) -> bool {
        let allowed = self.has(operation, resource, name);
        if !allowed {
            let cut = name.char_indices().nth(LONGEST_NAME).map_or(name, |(end, _)| &name[..end]);
            self.denials.push(Denial { operation, resource, name: cut.into() });
        }
        allowed
    }

    /// Whether a topic is refused even to a client that has the right on the whole cluster.
    pub(super) fn refuses_reserved(&mut self, operation: Operation, topic: &str) -> bool {
        Resource::Topic.is_reserved(topic) && !self.may(operation, Resource::Topic, topic)
    }

    /// Who asks.
    pub(super) fn client(&self) -> &Client {
        self.rights.client()
    }

    /// Whether the operation is allowed on the cluster resource.
    pub(super) fn may_with_cluster(&mut self, operation: Operation) -> bool {
        self.may(operation, Resource::Cluster, CLUSTER)
    }

    /// Whether the client has a right, where that only decides what he sees, or which other right he needs.
    pub(super) fn has(&self, operation: Operation, resource: Resource, name: &str) -> bool {
        self.rights.allows(operation, resource, name)
    }

    /// Whether there can be a resource with which he has a right.
    pub(super) fn has_some(&self, operation: Operation, resource: Resource) -> bool {
        self.rights.allows_some(operation, resource)
    }

    /// Whether a topic is there, as far as is known.
    pub(super) fn exists(&self, topic: &str) -> bool {
        self.mesh
            .as_ref()
            .map_or_else(|| self.topology.topics.contains_key(topic), |mesh| mesh.has_topic(topic))
    }

    /// The name of a topic that is named by its name or by the id that clients know; `None`: no client received that
    /// id.
    pub(super) fn topic_of(&self, named: &Struct, key: &str) -> Option<Arc<str>> {
        match (named.opt_str(key).filter(|name| !name.is_empty()), named.get("TopicId")) {
            (Some(name), _) => Some(name.into()),
            (None, Value::Uuid(id)) => self.topic_ids.name(Uuid::from_bytes(*id)),
            _ => None,
        }
    }

    /// The first topic behind this name that the client may see.
    pub(super) fn next_topic(&self, name: &str) -> Option<Arc<str>> {
        let of_chains =
            self.mesh.iter().flat_map(|mesh| &mesh.chains).filter_map(|chain| chain.last.as_ref());
        let of_chains: Vec<Arc<Topology>> = of_chains.map(|term| term.cluster.topology.load()).collect();
        let topics = of_chains.iter().chain([&self.topology]).flat_map(|topology| topology.topics.keys());
        let behind = topics.filter(|topic| &***topic > name && self.exists(topic));
        behind.filter(|topic| self.has(Operation::Describe, Resource::Topic, topic)).min().cloned()
    }

    /// What the client may do with a resource, as the bits of `AuthorizedOperations`.
    pub(super) fn operations(&self, resource: Resource, name: &str) -> i32 {
        let allowed = resource.operations().iter().filter(|operation| self.has(**operation, resource, name));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// The rights that were asked for in vain.
    pub fn take_denials(&mut self) -> Vec<Denial> {
        std::mem::take(&mut self.denials)
    }
}
