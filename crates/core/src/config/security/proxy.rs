//! `virtual_clusters.NAME.proxy_protocol`: load balancers that say where clients come from.

use crate::config::{
    error::Problems,
    read::{Field, Keys, Table},
};
use ipnet::IpNet;
use std::net::IpAddr;

const PROXY: Keys = Keys { known: &["trusted"], later: &[] };
const REMEDY: &str =
    "write proxy_protocol: { trusted: [10.0.0.0/24] }, with the addresses of the load balancers";

/// Who may say where a client comes from, in a header before its connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyProtocol {
    /// Their networks. Anybody else is a client.
    pub trusted: Vec<IpNet>,
}

impl ProxyProtocol {
    /// Whether a header from there counts.
    pub fn trusts(&self, from: IpAddr) -> bool {
        // A socket for both families shows IPv4 addresses as IPv6 ones.
        let from = from.to_canonical();
        self.trusted.iter().any(|network| network.contains(&from))
    }
}

pub(crate) fn read_proxy_protocol(table: &Table<'_>, problems: &mut Problems) -> Option<ProxyProtocol> {
    let table = table.get("proxy_protocol")?.table(&PROXY, "a mapping with `trusted`", REMEDY, problems)?;
    let trusted = table.require("trusted", REMEDY, problems)?.list("a list of networks", REMEDY, problems);
    let trusted = trusted.iter().filter_map(|field| read_network(field, problems)).collect();
    Some(ProxyProtocol { trusted })
}

/// A network, or one address.
pub(crate) fn read_network(field: &Field<'_>, problems: &mut Problems) -> Option<IpNet> {
    let (expected, remedy) = ("an address or a network", "write e.g. 10.0.0.7 or 10.0.0.0/24");
    let text = field.text(expected, remedy, problems)?;
    let network = text.parse::<IpNet>().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    if network.is_none() {
        field.expected(expected, remedy, problems);
    }
    network
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_networks_are_trusted_in_either_form_of_their_addresses() {
        let trusted = ["10.1.0.0/16", "192.0.2.7/32", "fd00::/8"].map(|n| n.parse().expect("a network"));
        let rules = ProxyProtocol { trusted: trusted.to_vec() };
        let trusts = |from: &str| rules.trusts(from.parse().expect("an address"));
        assert!(["10.1.2.3", "::ffff:10.1.2.3", "192.0.2.7", "fd12::1"].into_iter().all(trusts));
        assert!(!["10.2.0.1", "::ffff:10.2.0.1", "192.0.2.8", "::1"].into_iter().any(trusts));
    }
}
