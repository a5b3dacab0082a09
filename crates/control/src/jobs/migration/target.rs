//! The chain that `--to` names. A cluster that is in no chain gets one when the first topic can move there.

use super::{
    Run, cut,
    job::{Stop, Topics, refuse},
};
use crate::handle::Request;
use pointsman_core::{
    config::split_cluster_name,
    limits,
    snapshot::{Chain, ChainIndex, VirtualCluster},
};
use std::sync::Arc;
use tokio::time::sleep;

#[derive(PartialEq, Eq)]
pub(super) enum Target {
    Chain(ChainIndex),
    /// A cluster that has no chain yet.
    Cluster(Arc<str>),
}

impl Run {
    /// Where the topics of a chain go. On a cluster they keep the names that `as` gives them.
    pub(super) fn target(&self, of: &VirtualCluster, from: ChainIndex) -> Result<Target, Stop> {
        let name = self.order.to.as_deref().unwrap_or_default();
        let mut chains = of.routes.iter().flat_map(|routes| &routes.chain_names);
        if let Some((chain, _)) = chains.find(|(_, known)| ***known == *name) {
            return Ok(Target::Chain(*chain));
        }
        if !split_cluster_name(name).1.is_empty() {
            return refuse(format!("there is no chain {name:?}: name a cluster without its prefixes"));
        }
        let prefixes = of.chain(from).clusters.first().map_or("", |first| split_cluster_name(&first.name).1);
        let cluster = format!("{name}{prefixes}");
        Ok(led_by(of, &cluster).map_or_else(|| Target::Cluster(cluster.into()), Target::Chain))
    }

    /// Migrates topics to the target of the order.
    pub(super) async fn move_topics(&self, topics: &Topics) -> Result<(), Stop> {
        let of = self.virtual_cluster()?;
        let cluster = match self.target(&of, cut::source_of(&of, topics)?)? {
            Target::Chain(to) => return cut::migrate(self, topics, to).await,
            Target::Cluster(cluster) => cluster,
        };
        let check = || async {
            let of = self.preview(&cluster).await?;
            let to = ChainIndex(of.chains.len() - 1);
            cut::check(self, of, topics, to).await
        };
        self.retry(check).await?;
        if self.order.dry_run {
            return Ok(());
        }
        let to = self.add_chain(&cluster).await?;
        cut::migrate(self, topics, to).await
    }

    /// The virtual cluster as it would be with a chain of this cluster.
    pub(super) async fn preview(&self, cluster: &Arc<str>) -> Result<Arc<VirtualCluster>, Stop> {
        let answer =
            self.handle.ask(|reply| Request::PreviewChain(self.name.clone(), cluster.clone(), reply));
        let found = answer.await.map_err(|_| Stop::Interrupted)?.map_err(Stop::Refused)?;
        found.ok_or_else(|| Stop::Failed(format!("cluster {cluster} is not available")))
    }

    async fn add_chain(&self, cluster: &Arc<str>) -> Result<ChainIndex, Stop> {
        let answer = self.handle.ask(|reply| Request::AddChain(self.name.clone(), cluster.clone(), reply));
        answer.await.map_err(|_| Stop::Interrupted)?.map_err(Stop::Refused)?;
        let published = || async {
            let found = led_by(&*self.virtual_cluster()?, cluster);
            found.ok_or_else(|| Stop::Failed(format!("the chain {cluster} is not stored yet")))
        };
        let chain = self.retry(published).await;
        // Only the old cluster recognises a batch whose answer the reconnect has cut off. A cancel must not let the next job begin earlier.
        self.edit(|job| job.reason = Some(format!("clients reconnect for the new chain {cluster}")));
        sleep(limits::MIGRATION_RECONNECT).await;
        chain
    }
}

/// The chain that prefers a cluster.
fn led_by(of: &VirtualCluster, cluster: &str) -> Option<ChainIndex> {
    let prefers = |chain: &Chain| chain.clusters.first().is_some_and(|first| *first.name == *cluster);
    of.chains.iter().position(prefers).map(ChainIndex)
}
