//! What would stop the copier of a chain with `replication: asynchronous`, for `check --live`. Nothing here changes a cluster.
//!
//! The state is not read, so any cluster may be the active one. Rights are checked on all, because a switch reverses the copy.

use super::{DEADLINE, Report, rights};
use crate::kafka::{
    Admin, CallError, Connection,
    admin::{
        offsets::{END, START},
        topics::NewTopic,
    },
};
use pointsman_core::{
    TopicPartition,
    cluster::topology::{Topology, is_cluster_local},
    config::{ChainConfig, ClusterConfig, Replication, VirtualClusterConfig},
    limits::COPY_PLAIN_BATCH,
    log::copy::{Fetched, Run},
    routes::ChainIndex,
    support::error::{TOPIC_ALREADY_EXISTS, TOPIC_AUTHORIZATION_FAILED},
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, slice::from_ref, sync::Arc};
use tokio::time::timeout;

const SIZE: &str = "max.message.bytes";

/// Messages about the copies of one chain.
#[derive(Debug, Default)]
pub struct CopyFindings {
    /// Why topics would get no copy.
    pub faults: Vec<String>,
    /// What can stop a copy later, and what could not be checked.
    pub notes: Vec<String>,
}

/// A cluster that has answered, with connections to its brokers.
struct Member<'a> {
    name: &'a str,
    report: &'a Report,
    topology: &'a Topology,
    dialer: Dialer,
    open: BTreeMap<i32, Connection>,
}

/// Which topics Pointsman copies within this chain.
pub fn copied_topics(of: &VirtualClusterConfig, chain: &ChainConfig) -> impl Fn(&str) -> bool {
    let chains = of.chains();
    let index = |chain: &ChainConfig| ChainIndex(chains.iter().position(|known| known == chain).unwrap_or(0));
    let (routes, own) = (of.route_table(index), index(chain));
    let is_on = chain.clusters.len() > 1 && of.replication_of(&chain.clusters) == Replication::Asynchronous;
    move |topic: &str| {
        is_on && !is_cluster_local(topic) && routes.leads_to(topic, own) && !of.copy.excludes(topic)
    }
}

/// Checks the clusters of a chain, in order of preference.
pub async fn check_copier(
    clusters: &[(&ClusterConfig, &Report)],
    is_copied: impl Fn(&str) -> bool,
) -> CopyFindings {
    let mut members: Vec<_> =
        clusters.iter().filter_map(|(cluster, report)| Member::new(cluster, report)).collect();
    let mut found = CopyFindings::default();
    for member in &mut members {
        found.check_rights(member, &is_copied).await;
    }
    let Some((first, standbys)) = members.split_first_mut() else { return found };
    let mut topics: Vec<&str> = first.topology.topics.keys().map(|topic| &**topic).collect();
    topics.retain(|topic| is_copied(topic));
    topics.sort_unstable();
    found.check_settings(first, standbys, &topics);
    for standby in standbys {
        found.check_standby(first, standby, &topics).await;
    }
    found
}

impl CopyFindings {
    async fn check_rights(&mut self, member: &mut Member<'_>, is_copied: impl Fn(&str) -> bool) {
        let name = member.name;
        match in_time(async { rights::ask(&mut member.controller().await?).await }).await {
            Ok(answer) => {
                let missing = answer.iter().flat_map(|answer| rights::missing_for_copier(answer, &is_copied));
                self.notes.extend(missing.map(|line| format!("{name}: {line}")));
            }
            Err(why) => self.notes.push(format!("{name}: the copier's rights cannot be checked: {why}")),
        }
    }

    fn check_settings(&mut self, first: &Member<'_>, standbys: &[Member<'_>], topics: &[&str]) {
        let named = |what: &str, applies: &dyn Fn(&str) -> bool| {
            let names: Vec<&str> = topics.iter().copied().filter(|topic| applies(topic)).collect();
            (!names.is_empty()).then(|| format!("{what}: {}", rights::listed(&names)))
        };
        let what = format!("a batch above {COPY_PLAIN_BATCH} bytes can stop a copy; lower {SIZE} of");
        self.notes.extend(named(&what, &|topic| first.number(topic, SIZE) > Some(COPY_PLAIN_BATCH)));
        for standby in standbys {
            let what = format!(
                "{} has a lower {SIZE} than {}, and must let the copier raise it",
                standby.name, first.name
            );
            let is_lower = |topic: &str| {
                standby.number(topic, SIZE).is_some_and(|own| Some(own) < first.number(topic, SIZE))
            };
            self.notes.extend(named(&what, &is_lower));
        }
    }

    async fn check_standby(&mut self, first: &mut Member<'_>, standby: &mut Member<'_>, topics: &[&str]) {
        let (name, mut checked) = (standby.name, 0_usize);
        let mut found = BTreeMap::<String, Vec<&str>>::new();
        let all = async {
            for topic in topics {
                if let Some(why) = standby.obstacle(first, topic).await? {
                    found.entry(why).or_default().push(topic);
                }
                checked += 1;
            }
            Ok(())
        };
        if let Err(why) = in_time(all).await {
            self.notes.push(format!(
                "{name}: only {checked} of {} topics were checked for their copy: {why}",
                topics.len()
            ));
        }
        self.faults
            .extend(found.iter().map(|(why, topics)| format!("{name} {why}: {}", rights::listed(topics))));
    }
}

impl<'a> Member<'a> {
    fn new(cluster: &'a ClusterConfig, report: &'a Report) -> Option<Self> {
        let dialer = Dialer::default().of(&cluster.name);
        dialer.set_access(cluster.name.clone(), &cluster.access);
        Some(Self {
            name: &cluster.name,
            report,
            topology: report.topology.as_deref()?,
            dialer,
            open: BTreeMap::new(),
        })
    }

    fn setting(&self, topic: &str, key: &str) -> Option<&str> {
        self.report.settings.get(topic)?.get(key).map(String::as_str)
    }

    fn number(&self, topic: &str, key: &str) -> Option<usize> {
        self.setting(topic, key)?.parse().ok()
    }

    fn partitions(&self, topic: &str) -> usize {
        self.topology.topics.get(topic).map_or(0, |of| of.partitions.len())
    }

    /// Why this standby cannot have a copy of a topic. The first partition with records decides.
    async fn obstacle(&mut self, first: &mut Member<'_>, topic: &str) -> Result<Option<String>, CallError> {
        if self.partitions(topic) == 0 {
            return self.refused_creation(first, topic).await;
        }
        for index in (0..).take(self.partitions(topic).min(first.partitions(topic))) {
            let log = (Arc::from(topic), index);
            let Some(is_copy) = self.ends_with_copy(&log).await? else { continue };
            let is_own = !is_copy && first.ends_with_copy(&log).await? != Some(true);
            let why = "has records of its own, and gets no copy while it is a standby; exclude these topics, or delete them there if \
                       nobody needs the records";
            return Ok(is_own.then(|| why.into()));
        }
        Ok(None)
    }

    /// Has the creation of a topic validated, which checks the right and the cluster's policy.
    async fn refused_creation(
        &mut self,
        first: &Member<'_>,
        name: &str,
    ) -> Result<Option<String>, CallError> {
        let topic = NewTopic {
            name,
            partitions: first.partitions(name),
            replicas: first.number(name, "replication.factor").unwrap_or(1).min(self.topology.brokers.len()),
            settings: Vec::from_iter(first.setting(name, SIZE).map(|bytes| (SIZE.into(), bytes.into()))),
            wait_ms: 5_000,
        };
        let brokers = self.topology.brokers.len();
        match self.controller().await?.create_as_accepted(topic, Vec::new(), brokers, true).await {
            Err(CallError::Code { code, .. }) => Ok(creation_fault(code)),
            other => other.map(|()| None),
        }
    }

    /// Whether the copier wrote the last batch of a log; `None`: it has no records.
    async fn ends_with_copy(&mut self, log: &TopicPartition) -> Result<Option<bool>, CallError> {
        let mut admin = self.broker(self.topology.leader(&log.0, log.1)).await?;
        let (starts, ends) = (admin.poll(from_ref(log), START).await?, admin.poll(from_ref(log), END).await?);
        let unread = || CallError::Protocol(format!("{}-{} cannot be read", log.0, log.1));
        let ((_, start), (_, end)) = starts.found.first().zip(ends.found.first()).ok_or_else(unread)?;
        if start >= end {
            return Ok(None);
        }
        let mut answer = admin.fetch(&[(log.clone(), end - 1)], [1, 1], false).await?;
        let fetched = Fetched::from(answer.remove(log).ok_or_else(unread)??);
        Ok(fetched.batches().map_err(|_| unread())?.first().map(|batch| Run::of(&batch.header).is_some()))
    }

    async fn controller(&mut self) -> Result<Admin<'_>, CallError> {
        self.broker(self.topology.controller.or_else(|| self.topology.brokers.keys().next().copied())).await
    }

    async fn broker(&mut self, node: Option<i32>) -> Result<Admin<'_>, CallError> {
        let known = node.and_then(|node| Some((node, self.topology.address(node)?)));
        let (node, address) = known.ok_or_else(|| CallError::Protocol("a leader is missing".into()))?;
        let connection = Connection::reopen(self.open.remove(&node), &self.dialer, address, DEADLINE).await?;
        Ok(Admin::Broker(self.open.entry(node).or_insert(connection)))
    }
}

fn creation_fault(code: i16) -> Option<String> {
    match code {
        // A running copier was faster.
        TOPIC_ALREADY_EXISTS => None,
        TOPIC_AUTHORIZATION_FAILED => {
            Some("does not let the copier create topics; give its user Create on".into())
        }
        _ => Some(format!(
            "refuses to create topics with error code {code}; check its limits on partitions, replicas and {SIZE} for"
        )),
    }
}

async fn in_time<T>(check: impl Future<Output = Result<T, CallError>>) -> Result<T, String> {
    let checked =
        timeout(DEADLINE, Box::pin(check)).await.map_err(|_| format!("it takes longer than {DEADLINE:?}"))?;
    checked.map_err(|error| error.to_string())
}
