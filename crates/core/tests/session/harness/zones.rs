//! A virtual cluster with the zones and routes of a configuration, and clients that come from somewhere.

use super::Rig;
use pointsman_core::{
    config::{ChainConfig, Config, VirtualClusterConfig},
    routes::ChainIndex,
    session::{Output, Session},
    snapshot::{Branches, VirtualCluster},
};
use pointsman_wire::value::{self, Struct};
use std::{path::Path, sync::Arc};

fn parse(keys: &str) -> VirtualClusterConfig {
    let text = format!(
        "clusters: {{ c1: {{ bootstrap_servers: [a:1] }}, c2: {{ bootstrap_servers: [b:1] }} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092-9094, advertise: proxy.example.com, {keys} }} }}"
    );
    let config = Config::parse(&text, "pointsman.yaml", Path::new(""));
    config.unwrap_or_else(|errors| panic!("{errors}")).virtual_clusters.remove(0)
}

impl Rig {
    /// Another snapshot, with these keys of a virtual cluster. The chains `c1` and `c2` are the rig's first and second.
    pub(crate) fn configure(&mut self, keys: &str) {
        let config = parse(keys);
        let index = |chain: &ChainConfig| ChainIndex(usize::from(*chain.name == *"c2"));
        self.view = Arc::new(VirtualCluster {
            slots: config.slot_addresses(),
            routes: config.topic_routes(index).map(Arc::new),
            branches: Branches::new(self.view.branches.state.clone()).with_zones(&config),
            ..self.view.unrestricted()
        });
        let mut out = Output::default();
        self.session.adopt(self.view.clone(), self.now, &mut out);
        self.absorb(out);
    }

    /// The client asks with this client id.
    pub(crate) fn ask_as(&mut self, client_id: &str, (key, version): (i16, i16), body: &Struct) {
        self.asked.insert(self.next, (key, version));
        let frame = value::encode_request(key, version, self.next, Some(client_id), body).expect("encodes");
        self.next += 1;
        self.feed(&frame);
    }

    /// The client begins anew, from this address.
    pub(crate) fn connect_from(&mut self, host: [u8; 4]) {
        self.session =
            Session::new(self.view.clone(), Some(0), Arc::default()).with_client(host.into(), self.now);
    }
}
