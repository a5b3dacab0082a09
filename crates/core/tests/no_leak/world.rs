//! A virtual cluster with one real cluster, of which everything is known, and requests and answers that are full of identifiers.

use crate::identifiers::{
    EPOCH_BASE, FIRST_PORT, Face, NODES, PROXY_HOST, REAL_CLUSTER, REAL_EPOCH, REAL_HOST, REAL_PORT,
    REAL_TOPIC, SLOTS, VIRTUAL_CLUSTER, producers,
};
use bytes::BytesMut;
use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        topology::{CoordinatorKind, Observation, Partition, Topic, TopologyCell},
    },
    config::Address,
    rules,
    session::{Outgoing, Output, Session},
    snapshot::{Branches, Chain, Term, VirtualCluster, topic_ids::TopicIds},
};
use pointsman_wire::{
    sample::sample,
    schema::{Field, Type},
    tables,
    value::{self, Struct, Value},
};
use std::sync::Arc;
use uuid::Uuid;

const SHARE_FETCH: i16 = 78;
const SHARE_ACKNOWLEDGE: i16 = 79;

fn cluster() -> Arc<Cluster> {
    let topology = TopologyCell::default();
    let address = |port| Address { host: REAL_HOST.into(), port };
    let partitions = vec![Partition { leader: NODES[0], epoch: REAL_EPOCH }; 130];
    topology.merge(
        &Observation {
            cluster_id: Some(REAL_CLUSTER.into()),
            controller: Some(NODES[0]),
            brokers: vec![(NODES[0], address(REAL_PORT), None), (NODES[1], address(REAL_PORT + 1), None)],
            topics: vec![Topic { name: "topic".into(), id: REAL_TOPIC, partitions }],
            all_topics: true,
        },
        Now::ZERO,
    );
    for kind in [CoordinatorKind::Group, CoordinatorKind::Transaction] {
        topology.set_coordinator(kind, "key", Some(NODES[0]));
    }
    Arc::new(Cluster {
        name: "primary".into(),
        bootstrap: vec![address(REAL_PORT)],
        topology: Arc::new(topology),
        ends: Arc::default(),
    })
}

pub(crate) fn virtual_cluster() -> Arc<VirtualCluster> {
    let cluster = cluster();
    let slot = |n| Address { host: PROXY_HOST.into(), port: FIRST_PORT + n };
    Arc::new(VirtualCluster {
        name: "main".into(),
        cluster_id: VIRTUAL_CLUSTER.into(),
        slots: (0..SLOTS).map(slot).collect(),
        shared_port: false,
        routes: None,
        branches: Branches::default(),
        chains: vec![Chain {
            clusters: vec![cluster.clone()],
            active: Some(Term {
                cluster,
                since: 1,
                epoch_base: EPOCH_BASE,
                producer_ids: producers(),
                switch_point: Arc::default(),
            }),
            ..Chain::default()
        }],
        api_versions: Arc::new(rules::ours()),
        topic_ids: Arc::new(TopicIds::new("main", [])),
        passthrough: None,
        realm: None,
        acls: None,
    })
}

/// Every api and version that is offered, but for ApiVersions, which is answered here from nothing that a cluster names.
pub(crate) fn offered() -> Vec<(i16, i16)> {
    let versions = |(key, (min, max))| (min..=max).map(move |version| (key, version));
    rules::ours().apis.into_iter().filter(|(key, _)| ![17, 18, 36].contains(key)).flat_map(versions).collect()
}

/// A client's connection, and what its requests and their answers are full of.
pub(crate) struct World {
    pub(crate) session: Session,
    pub(crate) virtual_topic: Uuid,
}

impl World {
    pub(crate) fn new() -> Self {
        let virtual_cluster = virtual_cluster();
        let active = virtual_cluster.home().active.clone().expect("active");
        let virtual_topic = virtual_cluster.topic_ids.to_virtual(&active.cluster.name, "topic", REAL_TOPIC);
        let session = Session::new(virtual_cluster, Some(0), Arc::default());
        Self { session, virtual_topic }
    }

    /// A request that one broker can serve whole.
    pub(crate) fn request(&self, key: i16, version: i16, face: Face) -> Struct {
        let message = tables::request(key, version).expect("offered");
        let mut body = sample(message, version, &mut |path, field| {
            servable(key, path, field).or_else(|| face.value(key, path, field, self.virtual_topic))
        });
        if matches!(key, SHARE_FETCH | SHARE_ACKNOWLEDGE) {
            // Each topic and partition has one entry.
            for array in ["Topics", "ForgottenTopicsData"] {
                for topic in body.array_mut(array).into_iter().flat_map(|topics| {
                    topics.truncate(1);
                    topics
                }) {
                    let Value::Struct(topic) = topic else { continue };
                    topic.array_mut("Partitions").expect("partitions").truncate(1);
                }
            }
        }
        body
    }

    /// What a ShareFetch or ShareAcknowledge names belongs to a share session, whose first request is answered.
    fn open_share_session(&mut self, request: &Struct) {
        let partition = |index: i32| Struct::new().with("PartitionIndex", index);
        let asked =
            request.structs("Topics").flat_map(|t| t.structs("Partitions")).map(|p| p.i32("PartitionIndex"));
        let forgotten = request.structs("ForgottenTopicsData").flat_map(|t| t.array("Partitions"));
        let forgotten = forgotten.map(|p| i32::try_from(p.as_int().expect("an index")).expect("small"));
        let partitions: Vec<_> = asked.chain(forgotten).map(partition).collect();
        let topic =
            Struct::new().with("TopicId", self.virtual_topic.into_bytes()).with("Partitions", partitions);
        let body = Struct::new()
            .with("GroupId", request.str("GroupId"))
            .with("MemberId", request.str("MemberId"))
            .with("Topics", vec![topic]);
        let sent = self.send(SHARE_FETCH, 1, &body);
        self.respond(SHARE_FETCH, 1, &sent, &Struct::new());
    }

    /// A response whose every field is filled.
    pub(crate) fn response(&self, key: i16, version: i16, face: Face) -> Struct {
        let message = tables::response(key, version).expect("offered");
        sample(message, version, &mut |path, field| {
            let no_error = field.name.ends_with("ErrorCode") && matches!(field.ty, Type::Int16);
            let value = no_error.then(|| 0.into());
            // Version 0 lists client metrics only.
            let metrics = (key, version, field.name) == (74, 0, "ResourceName");
            // Clients find the configuration of a node by the name that they asked for.
            let is_echo = face == Face::Shown && matches!(key, 32 | 33 | 44) && field.name == "ResourceName";
            let face = if is_echo { Face::Asked } else { face };
            value
                .or_else(|| metrics.then(|| "metrics".into()))
                .or_else(|| face.value(key, path, field, self.virtual_topic))
        })
    }

    /// The client asks; returns the one request that leaves for a broker.
    pub(crate) fn ask(&mut self, key: i16, version: i16) -> Outgoing {
        let body = self.request(key, version, Face::Asked);
        if matches!(key, SHARE_FETCH | SHARE_ACKNOWLEDGE) {
            self.open_share_session(&body);
        }
        self.send(key, version, &body)
    }

    fn send(&mut self, key: i16, version: i16, body: &Struct) -> Outgoing {
        let frame = value::encode_request(key, version, 1, Some("client"), body).expect("encodes");
        let mut out = Output::default();
        self.session.request(BytesMut::from(&frame[..]), Now::ZERO, &mut out);
        assert!(out.close.is_none(), "key {key} version {version}: {:?}", out.close);
        assert_eq!(out.sends.len(), 1, "key {key} version {version} goes to one broker");
        out.sends.remove(0)
    }

    /// What the client gets when a broker answers with identifiers in every field.
    pub(crate) fn through(&mut self, key: i16, version: i16) -> Struct {
        let sent = self.ask(key, version);
        let body = self.response(key, version, Face::Real);
        self.respond(key, version, &sent, &body)
    }

    /// What the client gets for an answer to what left.
    pub(crate) fn respond(&mut self, key: i16, version: i16, sent: &Outgoing, body: &Struct) -> Struct {
        let mut out = Output::default();
        let answer = frame(key, version, sent, body);
        self.session.response(sent.to, BytesMut::from(&answer[..]), Now::ZERO, &mut out);
        assert!(out.close.is_none(), "key {key} version {version}: {:?}", out.close);
        assert_eq!(out.replies.len(), 1, "key {key} version {version} is answered");
        let (correlation, body) = value::decode_response(key, version, &out.replies[0].slice(4..))
            .expect("the client can decode it");
        assert_eq!(correlation, 1, "the client's correlation id");
        body
    }
}

/// The frame of an answer to what left.
pub(crate) fn frame(key: i16, version: i16, sent: &Outgoing, body: &Struct) -> Vec<u8> {
    let correlation = i32::from_be_bytes(sent.frame[8..12].try_into().expect("four bytes"));
    value::encode_response(key, version, correlation, body).expect("encodes")
}

/// Fields by which a request is routed, so that it goes to one broker.
fn servable(key: i16, path: &str, field: &Field) -> Option<Value> {
    let keys = matches!(path, "Groups" | "GroupsNames" | "GroupIds" | "TransactionalIds" | "CoordinatorKeys");
    match field.name {
        _ if keys && matches!(field.ty, Type::Array(Type::String)) => Some(vec![Value::from("key")].into()),
        "GroupId" | "TransactionalId" | "V3AndBelowTransactionalId" => Some("key".into()),
        // A client is no replica.
        "ReplicaId" | "Acks" => Some((-1).into()),
        "SessionId" | "KeyType" => Some(0.into()),
        "ShareSessionEpoch" => Some(1.into()),
        "Name" | "Topic" | "TopicName" if !path.contains("Configs") => Some("topic".into()),
        // The clients of AddPartitionsToTxn have one transaction each; several are for brokers.
        _ if key == 24 && path == "Transactions.VerifyOnly" => Some(false.into()),
        _ => None,
    }
}
