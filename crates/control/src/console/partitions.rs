//! One topic in detail: its settings, and the leader, replicas and offsets of each partition.
//!
//! Settings and replicas come from a broker, on request. The rest is known without one, so it is there during an outage too.

use super::{
    query::Query,
    ranges::{self, Range},
};
use crate::kafka::{
    Admin, CallError, Connection,
    admin::topics::{Replicas, Setting},
};
use pointsman_core::{
    cluster::{Cluster, topology::Topic},
    config::Address,
    limits::{DESCRIBE_WAIT, OWN_REQUEST},
    snapshot::{Chain, ChainIndex, VirtualCluster},
};
use pointsman_socket::Dialer;
use schemars::JsonSchema;
use serde::Serialize;
use std::{collections::BTreeMap, slice, sync::Arc};
use tokio::time::{Instant, timeout_at};

/// A topic in detail.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TopicDetails {
    /// The chain that has it. There are several if it has a log in each zone.
    chains: Vec<OnChain>,
}

/// A topic on the cluster that serves a chain, or did last.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TopicOnChain")]
struct OnChain {
    cluster: Arc<str>,
    /// By name.
    settings: Vec<ShownSetting>,
    /// Why settings or replicas are missing.
    problem: Option<String>,
    /// Partitions on all pages.
    total: usize,
    partitions: Vec<Partition>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct ShownSetting {
    name: String,
    /// `None`: it has none, or the broker keeps it secret.
    value: Option<String>,
    /// It is set on the topic, and no default.
    own: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Partition {
    partition: i32,
    /// A node id of the cluster, not a slot; `None`: it has no leader.
    leader: Option<i32>,
    /// The leader's address.
    broker: Option<String>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    ranges: Vec<Range>,
}

/// What a broker has said.
#[derive(Default)]
struct Described {
    replicas: BTreeMap<i32, Replicas>,
    settings: Vec<Setting>,
    problem: Option<String>,
}

/// `None`: there is no such topic.
pub(crate) async fn describe(
    of: &VirtualCluster,
    name: &str,
    query: &Query,
    dialer: &Dialer,
) -> Option<TopicDetails> {
    let (mut chains, deadline) = (Vec::new(), Instant::now() + DESCRIBE_WAIT);
    for (index, chain) in of.chains.iter().enumerate() {
        let Some(term) = chain.active.as_ref().or(chain.last.as_ref()) else { continue };
        let topic = term.cluster.topology.load().topics.get(name).cloned();
        let Some(topic) = topic.filter(|_| of.serves(ChainIndex(index), name)) else { continue };
        let described = ask_cluster(&term.cluster, &topic.name, dialer, deadline).await;
        chains.push(show(chain, &term.cluster, &topic, described, query));
    }
    (!chains.is_empty()).then_some(TopicDetails { chains })
}

async fn ask_cluster(cluster: &Cluster, topic: &Arc<str>, dialer: &Dialer, deadline: Instant) -> Described {
    let (dialer, topology) = (dialer.of(&cluster.name), cluster.topology.load());
    let mut why = "no answer in time".to_owned();
    for broker in topology.brokers.values() {
        if !broker.listed || Instant::now() >= deadline {
            continue;
        }
        let answer = Box::pin(ask_broker(&broker.address, topic, &dialer));
        match timeout_at(deadline.min(Instant::now() + OWN_REQUEST), answer).await {
            Ok(Ok(described)) => return described,
            Ok(Err(error)) => why = error.to_string(),
            Err(_) => {}
        }
    }
    let problem = format!("no broker of {} describes the topic: {why}", cluster.name);
    Described { problem: Some(problem), ..Described::default() }
}

async fn ask_broker(address: &Address, topic: &Arc<str>, dialer: &Dialer) -> Result<Described, CallError> {
    let mut connection = Connection::open(dialer, address, OWN_REQUEST).await?;
    let (mut admin, topics) = (Admin::Broker(&mut connection), slice::from_ref(topic));
    // Older versions would create a topic that was just deleted.
    let replicas = admin.metadata(4, Some(topics)).await?.partitions();
    let settings = admin.settings(topics, None).await?.pop().map_or(Ok(Vec::new()), |(_, found)| found);
    let problem = settings.as_ref().err().map(|error| {
        format!("the cluster does not show the settings ({error}); check that Pointsman's user has DescribeConfigs on the topic")
    });
    Ok(Described { replicas, settings: settings.unwrap_or_default(), problem })
}

fn show(chain: &Chain, cluster: &Cluster, topic: &Topic, described: Described, query: &Query) -> OnChain {
    let Described { replicas, mut settings, problem } = described;
    let (topology, total) = (cluster.topology.load(), topic.partitions.len().max(replicas.len()));
    let partition = |&partition: &i32| {
        let polled = || Replicas { leader: topic.leader(partition), ..Replicas::default() };
        let Replicas { leader, all, in_sync } = replicas.get(&partition).cloned().unwrap_or_else(polled);
        let broker =
            leader.and_then(|node| topology.brokers.get(&node)).map(|broker| broker.address.to_string());
        let ranges = ranges::of(chain, cluster, &topic.name, partition);
        Partition { partition, leader, broker, replicas: all, in_sync, ranges }
    };
    settings.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    let setting = |of: Setting| ShownSetting { name: of.name, value: of.value, own: of.is_own };
    OnChain {
        cluster: cluster.name.clone(),
        settings: settings.into_iter().map(setting).collect(),
        problem,
        total,
        partitions: query.page((0..).take(total).collect(), i32::cmp, partition),
    }
}
