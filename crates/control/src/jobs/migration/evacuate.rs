//! The migration of all topics of a cluster.

use super::{
    Run,
    job::{Stop, Topics, refuse},
    target::Target,
    transactions,
};
use pointsman_core::{
    config::split_cluster_name,
    snapshot::{ChainIndex, Migrated, VirtualCluster},
};
use std::time::Duration;

impl Run {
    /// Migrates one topic after the other, each with those that share its transactions. Refused ones stay, and the first failure ends it.
    pub(super) async fn evacuate(&self, of: &VirtualCluster) -> Result<(), Stop> {
        let name = self.order.from.as_deref().unwrap_or_default();
        let Some(from) = chain_of_cluster(of, name) else {
            return refuse(format!(
                "no chain consists of cluster {name:?} alone, or is the only one that has it with `replication: identical_offsets` or `positions: one_log`"
            ));
        };
        match self.target(of, from)? {
            Target::Chain(to) if to == from => {
                return refuse(format!("cluster {name} is in the target: name another one"));
            }
            Target::Chain(_) => {}
            Target::Cluster(cluster) => drop(self.retry(|| self.preview(&cluster)).await?),
        }
        let all =
            self.retry(|| async { self.requests(&*self.virtual_cluster()?, from)?.topics().await }).await?;
        self.edit(|job| job.topics_total = all.len());
        let (mut moved, mut tried) = (Topics::new(), Topics::new());
        let pause = Duration::from_secs(self.order.pause_s.unwrap_or(1).into());
        for topic in Topics::from_iter(all) {
            if tried.contains(&topic) {
                continue;
            }
            if let Some(why) = self.why_left(of, from, &topic, moved.len()) {
                self.report(&topic, why);
                continue;
            }
            self.pause(if moved.is_empty() || self.order.dry_run { Duration::ZERO } else { pause }).await?;
            let mut set = Topics::from([topic]);
            let more = transactions::companions(&*self.virtual_cluster()?, &set, from, self.all.clock.now());
            set.extend(more.topics);
            tried.extend(set.iter().cloned());
            match Box::pin(self.move_topics(&set)).await {
                Ok(()) => moved.extend(set),
                Err(Stop::Refused(why)) => self.report_refusal(&set, &why),
                Err(stop) => return Err(stop),
            }
        }
        match tried.len() - moved.len() {
            0 => Ok(()),
            refused => refuse(format!("{refused} of {} topics cannot leave {name}", tried.len())),
        }
    }

    /// The outcome for a topic that the evacuation does not try to move.
    fn why_left(
        &self,
        of: &VirtualCluster,
        from: ChainIndex,
        topic: &str,
        moved: usize,
    ) -> Option<&'static str> {
        if topic.starts_with("__") {
            Some("stays: it is internal, and each cluster has its own")
        } else if of.is_zoned(topic) && of.serves(from, topic) {
            Some("stays: it has a log in each zone, and this cluster serves one")
        } else if of.chain_of(topic) != Some(from) {
            Some("stays: this cluster does not serve it")
        } else if self.order.limit.is_some_and(|limit| moved >= limit) {
            Some("stays: the limit is reached")
        } else {
            None
        }
    }

    fn report_refusal(&self, set: &Topics, why: &str) {
        for topic in set {
            let outcome = match why.strip_prefix(&format!("topic {topic}: ")) {
                Some(own) => format!("stays: {own}"),
                None if set.len() > 1 => format!("stays with the topics that share its transactions: {why}"),
                None => format!("stays: {why}"),
            };
            self.report(topic, &outcome);
        }
    }
}

/// The chain of a cluster. A renamed one may be named without its prefixes, unless it has several.
fn chain_of_cluster(of: &VirtualCluster, name: &str) -> Option<ChainIndex> {
    let all = of.chains.iter().flat_map(|chain| &chain.clusters).map(|cluster| &*cluster.name);
    let mut renamed = all.filter(|known| split_cluster_name(known).0 == name);
    Migrated::chain_named(renamed.next().filter(|_| renamed.next().is_none()).unwrap_or(name), &of.chains)
}
