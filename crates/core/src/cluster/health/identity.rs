//! Which cluster the brokers of a configured cluster belong to.
//!
//! A broker that belongs to another one answers every probe well, and its metadata leads clients astray. The id that most brokers report is
//! the cluster's; in a tie it stays what it was. A cluster that was built anew at the same addresses has another id: when one broker reports
//! a new id, reports of others older than [`FRESH`] are discarded. An id that Pointsman itself shows is that of one of its listeners, which
//! would lead in a circle.

use crate::{Now, config::Address};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Longer than between two probes of a broker that is up.
const FRESH: Duration = Duration::from_secs(10);

/// The cluster ids that brokers reported.
#[derive(Debug, Default)]
pub struct Identity {
    reported: BTreeMap<Address, (Arc<str>, Now)>,
    id: Option<Arc<str>>,
    /// Cluster ids that clients of Pointsman see, and of which virtual cluster.
    virtual_ids: BTreeMap<Arc<str>, Arc<str>>,
}

impl Identity {
    /// Sets the cluster ids that clients of Pointsman see, with the names of their virtual clusters.
    pub fn set_virtual(&mut self, ids: BTreeMap<Arc<str>, Arc<str>>) {
        self.virtual_ids = ids;
        self.count();
    }

    /// The id of the cluster, once a broker has reported one.
    pub fn id(&self) -> Option<&Arc<str>> {
        self.id.as_ref()
    }

    /// Records the cluster id that a broker reported. Returns whether the cluster's id changed.
    pub fn observe(&mut self, broker: &Address, id: &Arc<str>, now: Now) -> bool {
        let before = self.reported.insert(broker.clone(), (id.clone(), now));
        if before.is_some_and(|(before, _)| before != *id) {
            self.reported.retain(|_, (_, at)| now < *at + FRESH);
        }
        self.count()
    }

    /// Forgets the brokers that are not `known` any more.
    pub fn retain(&mut self, known: impl Fn(&Address) -> bool) {
        self.reported.retain(|broker, _| known(broker));
    }

    /// Why a broker is none of this cluster, if that is so.
    pub fn mismatch(&self, broker: &Address) -> Option<String> {
        let (reported, _) = self.reported.get(broker)?;
        if let Some(name) = self.virtual_ids.get(reported) {
            return Some(format!(
                "it is a listener of Pointsman for the virtual cluster {name}, not a broker"
            ));
        }
        let id = self.id.as_ref().filter(|id| *id != reported)?;
        Some(format!("it belongs to the cluster {reported}, the others to {id}"))
    }

    fn count(&mut self) -> bool {
        let votes = |id: &Arc<str>| match self.virtual_ids.contains_key(id) {
            true => 0,
            false => self.reported.values().filter(|(reported, _)| reported == id).count(),
        };
        let known = self.id.as_ref().map_or(0, votes);
        let best = self.reported.values().map(|(id, _)| id).max_by_key(|id| votes(id));
        let Some(best) = best.filter(|id| votes(id) > known).cloned() else { return false };
        self.id.replace(best).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    fn observe(identity: &mut Identity, broker: u16, id: &str, now: Now) -> bool {
        identity.observe(&address(broker), &id.into(), now)
    }

    fn address(port: u16) -> Address {
        Address { host: "kafka".into(), port }
    }

    fn strangers(identity: &Identity) -> Vec<u16> {
        (0..3).filter(|n| identity.mismatch(&address(*n)).is_some()).collect()
    }

    #[test]
    fn the_id_that_most_brokers_say_is_the_clusters_whoever_speaks_first() {
        let mut identity = Identity::default();
        assert!(!observe(&mut identity, 2, "a", S), "nothing was known before");
        assert!(strangers(&identity).is_empty());
        assert!(!observe(&mut identity, 0, "b", S));
        assert_eq!(strangers(&identity), [0], "a tie changes nothing");
        assert!(observe(&mut identity, 1, "b", S));
        assert_eq!(strangers(&identity), [2]);
    }

    #[test]
    fn a_cluster_that_was_built_anew_has_its_new_id_also_where_one_broker_speaks_for_all() {
        let mut identity = Identity::default();
        (0..3).for_each(|broker| assert!(!observe(&mut identity, broker, "a", S)));
        assert!(observe(&mut identity, 1, "b", 60 * S));
        assert_eq!(identity.id().map(|id| &**id), Some("b"));
    }

    #[test]
    fn a_broker_that_joins_another_cluster_takes_nobody_with_it() {
        let mut identity = Identity::default();
        for second in 1..60 {
            for broker in 0..3 {
                let id = if broker == 1 && second > 30 { "b" } else { "a" };
                assert!(!observe(&mut identity, broker, id, second * S));
            }
        }
        assert_eq!(strangers(&identity), [1]);
        identity.retain(|broker| *broker == address(0));
        assert!(strangers(&identity).is_empty());
    }

    #[test]
    fn a_listener_of_pointsman_is_no_broker_and_has_no_say() {
        let mut identity = Identity::default();
        identity.set_virtual([("v".into(), "main".into())].into());
        observe(&mut identity, 0, "v", S);
        assert_eq!((identity.id(), strangers(&identity)), (None, vec![0]));
        observe(&mut identity, 2, "v", S);
        observe(&mut identity, 1, "a", S);
        assert_eq!((identity.id().map(|id| &**id), strangers(&identity)), (Some("a"), vec![0, 2]));
        let reason = identity.mismatch(&address(2)).expect("a reason");
        assert!(reason.contains("virtual cluster main"), "{reason}");
    }
}
