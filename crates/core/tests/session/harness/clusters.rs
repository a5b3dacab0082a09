//! The two clusters, their topics and their terms.

use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        topology::{NodeId, Observation, Partition, Topic, TopologyCell},
    },
    config::Address,
    failover::SwitchPoint,
    producers::producer_ids::ProducerIds,
    snapshot::Term,
};
use std::sync::Arc;
use uuid::Uuid;

pub(crate) fn address(cluster: &str, node: NodeId) -> Address {
    Address {
        host: format!("{cluster}-{node}.internal").into(),
        port: 9000 + u16::try_from(node).expect("small"),
    }
}

pub(crate) fn topic(name: &str, id: u128, leaders: &[NodeId], epoch: i32) -> Topic {
    let partitions = leaders.iter().map(|leader| Partition { leader: *leader, epoch }).collect();
    Topic { name: name.into(), id: Uuid::from_u128(id), partitions }
}

pub(crate) fn observation(name: &str, topics: Vec<Topic>) -> Observation {
    Observation {
        cluster_id: Some(format!("{name}-id").into()),
        controller: Some(3),
        brokers: (1..=3).map(|n| (n, address(name, n), None)).collect(),
        topics,
        all_topics: true,
    }
}

pub(crate) fn cluster(name: &str, topics: Option<Vec<Topic>>) -> Arc<Cluster> {
    let topology = TopologyCell::default();
    if let Some(topics) = topics {
        topology.merge(&observation(name, topics), Now::ZERO);
    }
    let bootstrap = vec![address(name, 1), address(name, 2)];
    Arc::new(Cluster { name: name.into(), bootstrap, topology: Arc::new(topology), ends: Arc::default() })
}

pub(crate) fn primary_topics() -> Vec<Topic> {
    vec![topic("orders", 0xa1, &[1, 2, 1], 3), topic("lines", 0xa2, &[2, 2, 3], 3)]
}

pub(crate) fn secondary_topics() -> Vec<Topic> {
    vec![topic("orders", 0xb1, &[2, 1, 2], 5), topic("lines", 0xb2, &[1, 1, 1], 5)]
}

/// The first generation.
pub(super) fn first(cluster: &Arc<Cluster>) -> Term {
    Term {
        cluster: cluster.clone(),
        since: 1,
        epoch_base: 0,
        producer_ids: ProducerIds::new("main", 0),
        switch_point: Arc::default(),
    }
}

/// A cluster in place of another one; its switch point is what is known of its logs now.
pub(super) fn taking_over(cluster: &Arc<Cluster>, since: u64, epoch_base: i32) -> Term {
    let (name, ends) = (cluster.name.clone(), cluster.ends.freeze());
    let point = SwitchPoint { generation: since, cluster: name, epoch_base, ends };
    let term = u32::try_from(since - 1).expect("small");
    Term {
        cluster: cluster.clone(),
        since,
        epoch_base,
        producer_ids: ProducerIds::new("main", term),
        switch_point: Arc::new(point),
    }
}
