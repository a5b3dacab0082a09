//! What a migration checks and reads on the clusters that its target shares with other chains of a topic.

use super::{
    Run, chain_checks,
    job::{Stop, Topics, refuse},
    placements,
};
use pointsman_core::{
    config::refusals::MIGRATION_WITH_SHARED_CLUSTER,
    log::migration::Placements,
    snapshot::{ChainIndex, VirtualCluster},
};

/// The source and the target of a migration.
#[derive(Clone, Copy)]
pub(super) struct Chains<'a> {
    pub(super) of: &'a VirtualCluster,
    pub(super) from: ChainIndex,
    pub(super) to: ChainIndex,
}

impl Chains<'_> {
    /// Whether a cluster of the target is in the source too, or in a former chain of a topic.
    pub(super) fn share(self, topic: &str, cluster: &str) -> bool {
        let owner =
            placements(self.of).owner(topic, cluster).and_then(|holder| self.of.migrated()?.chain_of(holder));
        self.of.chain(self.from).has(cluster)
            || owner.is_some_and(|chain| chain != self.to && self.of.chain(chain).has(cluster))
    }

    /// Refuses a shared cluster that an outside replication writes to.
    pub(super) fn check_replication(self, topics: &Topics) -> Result<(), Stop> {
        let target = self.of.chain(self.to);
        for cluster in target.clusters.iter().filter(|_| target.replication.is_external()) {
            topics.iter().try_for_each(|topic| self.check_own(topic, &cluster.name))?;
        }
        Ok(())
    }

    /// Refuses a cluster of the target if it is shared.
    pub(super) fn check_own(self, topic: &str, cluster: &str) -> Result<(), Stop> {
        if self.share(topic, cluster) {
            return refuse(
                MIGRATION_WITH_SHARED_CLUSTER.after(format_args!("cluster {cluster} is in both chains")),
            );
        }
        Ok(())
    }

    /// Gives the shared standbys of the target their places in a topic that has just moved. The source's copies must be complete.
    pub(super) async fn continue_copies(
        self,
        run: &Run,
        after: &mut Placements,
        topics: &Topics,
    ) -> Result<(), Stop> {
        for (_, mut standby) in chain_checks::standbys(run, self.of, self.to) {
            for topic in topics {
                if self.share(topic, &standby.name) {
                    if self.of.chain(self.to).copies(topic) && after.copies_out_of_order(topic, &standby.name)
                    {
                        return refuse(
                            "the shared standby lacks the target's older records: run `pointsman migrate retire` first",
                        );
                    }
                    let found = standby.extent(topic).await?.unwrap_or_default();
                    // A failover opens its span at the polled end.
                    standby.note_offsets(topic, &found);
                    after.continue_copy(
                        topic,
                        &standby.name,
                        self.of.chain(self.to).copies(topic).then_some(&found),
                    );
                }
            }
        }
        Ok(())
    }
}
