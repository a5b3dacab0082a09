//! Pointsman starts with a state file of an earlier day, while clusters went and came.

use super::{
    Without,
    proxy::{Kind, Saved, index, number, topic},
    reader::Reader,
    world::World,
};
use crate::rng::Rng;
use pointsman_core::log::ClusterId;

impl World {
    pub(super) fn restart_with_old_state(&mut self, rng: &mut Rng) {
        let ids: Vec<ClusterId> = (0..).take(self.clusters.len()).map(ClusterId).collect();
        let mut back: Vec<ClusterId> = ids.iter().copied().filter(|_| rng.chance(30)).collect();
        back.retain(|cluster| self.toggle(*cluster));
        if !self.clusters.iter().any(|cluster| cluster.up) {
            back.clone_from(&ids);
            for cluster in &back {
                self.toggle(*cluster);
            }
        }
        self.readers.iter_mut().for_each(Reader::forget_pending);
        let up = |cluster: &ClusterId| self.clusters[index(*cluster)].up;
        let file = self.proxy.files[rng.below(self.proxy.files.len())].clone();
        let copies =
            ids.iter().filter(|cluster| up(cluster)).filter_map(|c| self.proxy.copies[index(*c)].clone());
        let copies = copies.filter(|_| self.proxy.without != Without::Copies);
        let newest = copies.chain([file]).max_by_key(|saved| saved.generation);
        let Some(Saved { generation, clusters, logs }) = newest else { return };
        self.proxy.generation = generation;
        self.proxy.logs = logs.iter().filter_map(|text| text.parse().ok()).collect();
        let doubt = !ids.iter().all(up);
        let read_until_now = |cluster: &ClusterId| !doubt && clusters.is_live(*cluster);
        let left: Vec<ClusterId> =
            ids.iter().copied().filter(|c| !read_until_now(c) || back.contains(c)).collect();
        self.proxy.clusters = clusters;
        // Who was read from since, and by whom, is not known.
        ids.iter().for_each(|cluster| self.proxy.clusters.leave_out(*cluster));
        for cluster in left {
            (0..self.acked.len()).for_each(|p| self.proxy.passed.lower(&topic(), number(p), cluster, 0));
        }
        let up: Vec<ClusterId> =
            ids.into_iter().filter(|cluster| self.clusters[index(*cluster)].up).collect();
        for cluster in &up {
            self.end_transactions(index(*cluster), false);
            self.restore_commits(*cluster);
            self.proxy.returned(*cluster, &self.clusters);
        }
        let home = self.proxy.clusters.home;
        let to = if up.contains(&home) { home } else { up[0] };
        self.switch(to, if doubt { Kind::Doubt } else { Kind::Failover });
    }

    /// Returns whether the cluster is up now.
    fn toggle(&mut self, cluster: ClusterId) -> bool {
        let cluster = &mut self.clusters[index(cluster)];
        cluster.up = !cluster.up;
        cluster.up
    }
}
