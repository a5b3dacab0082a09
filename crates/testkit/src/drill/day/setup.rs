//! The named set-ups.

use std::str::FromStr;

/// What stands between the clients and the clusters.
#[derive(Clone, Debug, Default)]
pub(in crate::drill) struct Setup {
    pub(in crate::drill) name: String,
    /// One cluster without Pointsman. It excludes the other features.
    pub(in crate::drill) is_control: bool,
    pub(in crate::drill) is_secure: bool,
    /// The brokers allow Pointsman's user only what `pointsman rights` prints.
    pub(in crate::drill) has_authorizer: bool,
    pub(in crate::drill) is_mesh: bool,
    pub(in crate::drill) is_fleet: bool,
    /// The fleet has `peer_listen`, HAProxy and an etcd of three members.
    pub(in crate::drill) has_peers: bool,
    pub(in crate::drill) is_replicated: bool,
    /// Each chain of the mesh is one cluster, without one log.
    pub(super) is_flat: bool,
    /// The first chain runs Kafka 3.9, which has no KIP-848.
    pub(super) is_old: bool,
    /// Both legs log in with short tokens, and again on their open connections (KIP-368).
    pub(super) has_tokens: bool,
    /// The slots are dealt to the instances. Clients only bootstrap through the load balancer.
    pub(super) is_dealt: bool,
    pub(super) has_wrong_clocks: bool,
    /// Three sites in network namespaces, whose links can be cut.
    pub(super) has_sites: bool,
    /// The instances run the file of the Helm chart's recommended example. It excludes the other features.
    pub(super) is_chart: bool,
}

impl Setup {
    /// Whether it has a feature that the drill `peers` lacks.
    pub(in crate::drill) fn is_only_for_days(&self) -> bool {
        let of_fleets = [self.is_dealt, self.has_wrong_clocks, self.has_sites];
        [self.is_control, self.is_secure, self.is_flat, self.is_old].contains(&true)
            || of_fleets.contains(&true)
    }

    /// The clusters of each chain. A chain has the name of its first cluster.
    pub(in crate::drill) fn chains(&self) -> &'static [&'static [&'static str]] {
        match (self.is_control, self.is_mesh) {
            (true, _) => &[&["a1"]],
            (false, false) if self.is_chart => &[&["primary", "secondary"]],
            (false, false) => &[&["a1", "a2"]],
            (false, true) if self.is_flat => &[&["a1"], &["b1"]],
            (false, true) => &[&["a1", "a2"], &["b1", "b2"]],
        }
    }
}

impl FromStr for Setup {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let mut setup = Self { name: name.to_owned(), ..Self::default() };
        for feature in name.split('+') {
            match feature {
                "control" if feature == name => setup.is_control = true,
                "chart" if feature == name => {
                    (setup.is_fleet, setup.has_peers) = (true, true);
                    (setup.is_secure, setup.is_replicated, setup.is_chart) = (true, true, true);
                }
                "plain" => {}
                "secure" => setup.is_secure = true,
                "rights" => (setup.is_secure, setup.has_authorizer) = (true, true),
                "mesh" => setup.is_mesh = true,
                "fleet" => setup.is_fleet = true,
                "peers" => (setup.is_fleet, setup.has_peers) = (true, true),
                "sites" => {
                    (setup.is_fleet, setup.has_peers) = (true, true);
                    (setup.is_replicated, setup.has_sites) = (true, true);
                }
                "copy" => setup.is_replicated = true,
                "flat" => (setup.is_mesh, setup.is_flat) = (true, true),
                "old" => setup.is_old = true,
                "tokens" => (setup.is_secure, setup.has_tokens) = (true, true),
                "dealt" => (setup.is_fleet, setup.is_dealt) = (true, true),
                "clocks" => (setup.is_fleet, setup.has_wrong_clocks) = (true, true),
                _ => {
                    return Err(
                        "expected control, chart, or any of plain, secure, rights, tokens, mesh, flat, fleet, peers, sites, dealt, clocks, old and copy joined with +",
                    );
                }
            }
        }
        if setup.has_sites
            && [setup.is_mesh, setup.is_dealt, setup.has_authorizer, setup.has_wrong_clocks].contains(&true)
        {
            return Err("sites joins only with secure, tokens and old");
        }
        if setup.is_flat && setup.is_replicated {
            return Err("flat has no standby for copy");
        }
        Ok(setup)
    }
}
