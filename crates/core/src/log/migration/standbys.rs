//! Migrated topics on chains with a standby. With identical offsets a span means the same records on every cluster of its chain, so
//! placements name a chain by one of its clusters, whichever of them is active.

use super::{Placement, Placements};
use crate::{config::ChainConfig, log::ClusterId};
use std::{collections::BTreeSet, sync::Arc};
use uuid::Uuid;

/// No cluster has a name that begins so.
const CHAIN: &str = "chain ";

/// The holder of a chain that shares all its clusters with others.
pub fn holder_name(chain: &str) -> Arc<str> {
    format!("{CHAIN}{chain}").into()
}

/// The inverse of [`holder_name`]; `None`: the holder is a cluster.
pub fn named_chain(holder: &str) -> Option<&str> {
    holder.strip_prefix(CHAIN)
}

/// Whether a holder names this chain, or one of its clusters.
pub fn is_of_chain<'a>(holder: &str, chain: &str, clusters: impl IntoIterator<Item = &'a Arc<str>>) -> bool {
    clusters.into_iter().any(|cluster| **cluster == *holder || named_chain(holder) == Some(chain))
}

/// The index of the chain that a holder stands for. `None`: several have it, or the one that has it has a standby with other offsets.
/// `keeps_positions`: chains have identical offsets, or one log.
pub fn chain_named(name: &str, chains: &[ChainConfig], keeps_positions: bool) -> Option<usize> {
    let fits = |at: &usize| {
        let chain = &chains[*at];
        (keeps_positions || chain.clusters.len() == 1) && is_of_chain(name, &chain.name, &chain.clusters)
    };
    let mut found = (0..chains.len()).filter(fits);
    found.next().filter(|_| found.next().is_none())
}

impl Placements {
    /// The clusters that stand for the present chain of a topic, or for a former one that is not retired.
    pub fn holders(&self) -> BTreeSet<ClusterId> {
        self.topics.values().flat_map(|of| of.holders.keys()).copied().collect()
    }

    /// The cluster on which a topic has the id that [`Placement::holders`] has for a chain.
    pub fn id_read_on(&self, placement: &Placement, holder: ClusterId) -> Arc<str> {
        placement.id_read_on.get(&holder).cloned().unwrap_or_else(|| self.name(holder))
    }

    /// Notes the id of a topic on the active cluster of the chain that `holder` stands for. Each cluster gives it another one.
    pub fn read_id(&mut self, topic: &str, holder: &str, active: &Arc<str>, id: Uuid) {
        let known = self.find(holder);
        let Some((known, placement)) = known.zip(self.topics.get_mut(topic)) else { return };
        placement.holders.insert(known, id.simple().to_string());
        if **active == *holder {
            placement.id_read_on.remove(&known);
        } else {
            placement.id_read_on.insert(known, active.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::migration::Extent;

    const OLD: ClusterId = ClusterId(0);
    const NEW: ClusterId = ClusterId(1);

    /// Numbers 0 to 9 are on `old`, 10 to 14 on `new`, and the rest on `old` again.
    fn there_and_back() -> Placements {
        let extent = |cluster: &str, end: i64| Extent {
            cluster: cluster.into(),
            chain: Vec::new(),
            id: Uuid::max(),
            epoch: 0,
            partitions: std::iter::once(0..end).collect(),
        };
        let (mut placements, topic) = (Placements::default(), Arc::<str>::from("orders"));
        placements.migrate(&topic, &extent("old", 10), &extent("new", 0)).unwrap();
        placements.migrate(&topic, &extent("new", 5), &extent("old", 10)).unwrap();
        placements
    }

    #[test]
    fn a_cluster_stands_for_a_chain_with_a_standby_only_with_identical_offsets() {
        let chains = ["a b", "c d", "c"]
            .map(|all| ChainConfig { name: all.into(), clusters: all.split(' ').map(Arc::from).collect() });
        assert_eq!(chain_named(&holder_name("c"), &chains, true), Some(2));
        let found = |identical| ["a", "b", "c", "e"].map(|name| chain_named(name, &chains, identical));
        assert_eq!(found(true), [Some(0), Some(0), None, None]);
        assert_eq!(found(false), [None, None, Some(2), None]);
    }

    #[test]
    fn a_topic_does_not_count_as_created_again_just_after_a_switch() {
        let can_move = |active: &str| {
            let extent = |holder: &str, active: &str, id| Extent {
                cluster: holder.into(),
                chain: vec![active.into()],
                id,
                epoch: 0,
                partitions: std::iter::once(0..10).collect(),
            };
            let to = extent("new", active, Uuid::from_u128(7));
            there_and_back().migrate(&"orders".into(), &extent("old", "old", Uuid::max()), &to).is_ok()
        };
        assert_eq!(["new-standby", "new"].map(can_move), [true, false]);
    }

    #[test]
    fn the_id_of_a_topic_follows_the_active_cluster_and_leaves_no_trace_after_a_failback() {
        let (mut placements, id) = (there_and_back(), Uuid::from_u128(7));
        placements.read_id("orders", "new", &Arc::from("new-standby"), id);
        let stored: Placements = serde_json::from_str(&serde_json::to_string(&placements).unwrap()).unwrap();
        let placement = &stored.topics["orders"];
        assert_eq!(&*stored.id_read_on(placement, NEW), "new-standby");
        assert_eq!([OLD, NEW].map(|cluster| placement.is_replaced(cluster, id)), [true, false]);

        placements.read_id("orders", "new", &Arc::from("new"), Uuid::max());
        assert_eq!(placements, there_and_back());
    }
}
