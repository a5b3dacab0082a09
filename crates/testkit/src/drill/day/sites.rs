//! Three sites as network namespaces: one for each instance, each member of etcd, and the clients of each site with their HAProxy.
//!
//! The drill and the brokers share a further one, at 127.0.0.1. A cut tells the clusters apart by their ports, so the drill reaches every server.

use std::net::Ipv4Addr;
use std::path::Path;

use crate::drill::network::{End, Network, Rule};
use crate::fleet::{self, host};
use crate::process::Process;
use crate::sites::{Failure, Links, Node, Site};
use crate::tools;

/// Dropping it ends the namespaces, with their rules.
pub(super) struct Sites(Network);

impl Sites {
    /// An error says what this machine lacks.
    pub(super) fn new() -> Result<Self, String> {
        let network = Network::new(Node::all().map(address))?;
        Site::ALL.into_iter().try_for_each(|site| network.add_localhost(address(Node::Clients(site))))?;
        tools::etcd().and_then(|_| tools::haproxy()).map(|_| Self(network))
    }

    /// Does the drill's work. No packet of it leaves the namespaces.
    pub(super) fn as_operator<T: Send>(
        &self,
        work: impl FnOnce() -> Result<T, String> + Send,
    ) -> Result<T, String> {
        self.0.on(Ipv4Addr::LOCALHOST, work)
    }

    /// Starts the load balancer of each site. All clients find theirs at 127.0.0.1, which is what the instances advertise.
    pub(super) fn start_haproxies(
        &self,
        dir: &Path,
        ports: &[u16],
        admin: u16,
    ) -> Result<Vec<Process>, String> {
        let start =
            |site| self.0.on(address(Node::Clients(site)), || fleet::haproxy_in(site, dir, ports, admin));
        Site::ALL.into_iter().map(start).collect()
    }

    /// Makes just these links fail. `brokers`: the ports of each cluster.
    pub(super) fn set_links(&self, links: &Links, brokers: &[Vec<u16>]) -> Result<(), String> {
        let end = |node| match node {
            Node::Cluster(site) => End(address(node), brokers[usize::from(site.number())].clone()),
            _ => End(address(node), Vec::new()),
        };
        let rule = |(from, to, failure)| match failure {
            Failure::Silence => Ok(Rule::Drop(end(from), end(to))),
            Failure::Reset => Ok(Rule::Reset(end(from), end(to))),
            Failure::Delay(_) => Err("the drill cannot delay packets".to_owned()),
        };
        self.0.set_rules(&links.failures().map(rule).collect::<Result<Vec<_>, _>>()?)
    }
}

/// Starts the processes of a node in its namespace, if the day has sites.
pub(super) fn on<T: Send>(
    sites: Option<&Sites>,
    node: Node,
    start: impl FnOnce() -> Result<T, String> + Send,
) -> Result<T, String> {
    match sites {
        Some(Sites(network)) => network.on(address(node), start),
        None => start(),
    }
}

/// An instance has the same one as in every other fleet.
pub(super) fn address(node: Node) -> Ipv4Addr {
    match node {
        Node::Instance(site) => host(site.number()),
        Node::Etcd(site) => host(10 + site.number()),
        Node::Clients(site) => host(20 + site.number()),
        Node::Cluster(_) => Ipv4Addr::LOCALHOST,
    }
}
