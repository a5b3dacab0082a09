//! A virtual cluster with several chains of one cluster each.

use super::{Rig, filled, first, taking_over, virtual_cluster};
use pointsman_core::{
    access::{
        acl::AclsCell,
        auth::login::{Realm, RealmCell},
    },
    cluster::Cluster,
    config::Address,
    log::migration::Placements,
    routes::Routes,
    rules,
    session::{Output, Session},
    snapshot::{Barrier, Branches, Chain, Migrated, Term, VirtualCluster},
};
use std::{collections::BTreeSet, sync::Arc};

impl Rig {
    /// A chain for each cluster, which is active.
    pub(crate) fn mesh(clusters: &[Arc<Cluster>], routes: Routes, slots: u16) -> Self {
        let mut rig = Self::new();
        let chain = |cluster: &Arc<Cluster>| {
            let active = Some(first(cluster));
            Chain { clusters: vec![cluster.clone()], last: active.clone(), active, ..Chain::default() }
        };
        let address = |n| Address { host: "proxy.example.com".into(), port: 9092 + n };
        rig.view = Arc::new(VirtualCluster {
            slots: (0..slots).map(address).collect(),
            chains: clusters.iter().map(chain).collect(),
            routes: Some(Arc::new(routes)),
            ..virtual_cluster(Chain::default(), &rig.topic_ids, &rig.offered)
        });
        rig.session = Session::new(rig.view.clone(), Some(0), Arc::default());
        rig
    }

    /// Another snapshot, in which one chain is different.
    pub(crate) fn change_chain(&mut self, number: usize, change: impl FnOnce(&mut Chain)) {
        let mut chains = self.view.chains.clone();
        change(&mut chains[number]);
        self.adopt_mesh(chains, self.view.routes.clone());
    }

    /// A new process, which has only the stored state: the terms and the topic ids.
    pub(crate) fn restart_mesh(&mut self) {
        let restored = |chain: &Chain| Chain { members: Arc::default(), ..chain.clone() };
        let view = self.mesh_view(self.view.chains.iter().map(restored).collect(), self.view.routes.clone());
        let branches = Branches::default().with_migrated(view.migrated().cloned());
        self.view = Arc::new(VirtualCluster { branches, ..view });
        self.reconnect();
    }

    pub(crate) fn change_routes(&mut self, routes: Option<Arc<Routes>>) {
        self.adopt_mesh(self.view.chains.clone(), routes);
    }

    /// Adds logins and ACLs to a mesh. The client has a new connection, and has not logged in.
    pub(crate) fn secure_mesh(&mut self, realm: Realm, acls: &str) {
        self.offered = Arc::new(rules::ours().with_logins());
        self.view = Arc::new(VirtualCluster {
            realm: Some(Arc::new(RealmCell::new(realm, None))),
            acls: Some(filled((AclsCell::new(BTreeSet::new(), false, None), acls))),
            ..self.mesh_view(self.view.chains.clone(), self.view.routes.clone())
        });
        self.reconnect();
    }

    /// Adds migrated topics to a mesh. The client has a new connection.
    pub(crate) fn place_topics(&mut self, placements: Placements) {
        let mut view = self.mesh_view(self.view.chains.clone(), self.view.routes.clone());
        view.branches =
            view.branches.with_migrated(Migrated::new(&Arc::new(placements), None, &mut view.chains));
        self.view = Arc::new(view);
        self.reconnect();
    }

    /// Another snapshot of a mesh with migrated topics, in which a migration waits for something else.
    pub(crate) fn set_barrier(&mut self, barrier: Option<Barrier>) {
        let placements = &self.view.migrated().expect("migrated topics").placements;
        let migrated = Migrated::new(placements, barrier, &mut self.view.chains.clone());
        self.view = Arc::new(VirtualCluster {
            branches: Branches::new(self.view.branches.state.clone()).with_migrated(migrated),
            ..self.mesh_view(self.view.chains.clone(), self.view.routes.clone())
        });
        let mut out = Output::default();
        self.session.adopt(self.view.clone(), self.now, &mut out);
        self.absorb(out);
    }

    fn mesh_view(&self, mut chains: Vec<Chain>, routes: Option<Arc<Routes>>) -> VirtualCluster {
        let migrated = self.view.migrated().and_then(|all| Migrated::new(&all.placements, None, &mut chains));
        VirtualCluster {
            realm: self.view.realm.clone(),
            acls: self.view.acls.clone(),
            slots: self.view.slots.clone(),
            chains,
            routes,
            branches: Branches::new(self.view.branches.state.clone()).with_migrated(migrated),
            ..virtual_cluster(Chain::default(), &self.topic_ids, &self.offered)
        }
    }

    pub(crate) fn adopt_mesh(&mut self, chains: Vec<Chain>, routes: Option<Arc<Routes>>) {
        self.view = Arc::new(self.mesh_view(chains, routes));
        let mut out = Output::default();
        self.session.adopt(self.view.clone(), self.now, &mut out);
        self.absorb(out);
    }

    /// A chain is fenced: another cluster follows within a moment.
    pub(crate) fn fence_chain(&mut self, number: usize) {
        self.change_chain(number, |chain| (chain.active, chain.switching) = (None, true));
    }

    /// A chain is on another cluster now.
    pub(crate) fn switch_chain(&mut self, number: usize, to: &Arc<Cluster>) {
        let active: Term = taking_over(to, 2, super::BASE);
        self.change_chain(number, |chain| {
            (chain.last, chain.active, chain.switching) = (Some(active.clone()), Some(active), false);
            chain.settling = false;
        });
    }
}
