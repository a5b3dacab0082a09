//! What a migration asks one chain. Offsets are those of the cluster that answers, unless [`Requests::translated`] has made them.

use super::{job::Stop, standbys};
use crate::{
    clock::Clock,
    kafka::{
        Admin, CallError, OwnClient,
        admin::{
            groups::{Commit, Commits},
            offsets::{END, Reader, START},
            topics::{Metadata, NewTopic, is_refusal},
        },
    },
};
use pointsman_core::{
    TopicPartition,
    cluster::Cluster,
    log::{
        migration::Extent,
        settings::{MIN_IN_SYNC, UNCLEAN_ELECTION},
    },
    snapshot::{Chain, ChainIndex, OneLog, Term, VirtualCluster, topic_ids::TopicIds},
    support::error,
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, sync::Arc};

/// Errors that no retry ends: a group with members, missing rights, invalid topic settings, policies.
const FINAL: [i16; 8] = [
    error::UNKNOWN_MEMBER_ID,
    error::TOPIC_AUTHORIZATION_FAILED,
    error::GROUP_AUTHORIZATION_FAILED,
    error::CLUSTER_AUTHORIZATION_FAILED,
    error::INVALID_PARTITIONS,
    error::INVALID_REPLICATION_FACTOR,
    error::INVALID_CONFIG,
    error::POLICY_VIOLATION,
];
/// The first version of Metadata with topic ids.
const WITH_IDS: i16 = 10;
const CREATION_MS: i32 = 60_000;

/// The settings of a topic, each with whether the topic has it itself.
pub(super) type Settings = BTreeMap<String, (String, bool)>;

/// After an error it must not be used again.
pub(super) struct Requests {
    client: OwnClient,
    /// The active cluster of the chain.
    pub(super) cluster: Arc<Cluster>,
    /// The cluster that stands for the chain in placements.
    pub(super) name: Arc<str>,
    /// See [`Extent::chain`].
    chain: Vec<Arc<str>>,
    /// Only if its chain has a replication.
    logs: Option<Arc<OneLog>>,
}

impl Requests {
    pub(super) fn new(
        of: &VirtualCluster,
        chain: ChainIndex,
        dialer: &Dialer,
        clock: Clock,
    ) -> Result<Self, Stop> {
        let name = standbys::name_of(of, chain)?;
        let mut alone = of.branch(chain).unrestricted();
        (alone.chains[0].one_log, alone.chains[0].migrated_logs) = (None, None);
        let mut requests = Self::of_branch(alone, name, dialer, clock)?;
        let clusters = of.chain(chain).one_log.iter().flat_map(|logs| &logs.terms);
        requests.chain = clusters.map(|(_, term)| term.cluster.name.clone()).collect();
        requests.chain.sort_by_key(|name| *name != requests.cluster.name);
        requests.logs = of.chain(chain).one_log.clone().filter(|logs| logs.logs.has_places());
        Ok(requests)
    }

    /// Requests to a chain in the offsets that clients see.
    pub(super) fn translated(
        of: &VirtualCluster,
        chain: ChainIndex,
        dialer: &Dialer,
        clock: Clock,
    ) -> Result<Self, Stop> {
        Self::of_branch(of.branch(chain).unrestricted(), standbys::name_of(of, chain)?, dialer, clock)
    }

    fn of_branch(of: VirtualCluster, name: Arc<str>, dialer: &Dialer, clock: Clock) -> Result<Self, Stop> {
        let Some(cluster) = of.home().active.as_ref().map(|term| term.cluster.clone()) else {
            return Err(Stop::Failed(format!("cluster {name} is not available")));
        };
        // The ids that clients see must not change because of a topic that they do not see.
        let topic_ids = Arc::new(TopicIds::new(&of.name, []));
        let branch = VirtualCluster { topic_ids, ..of };
        Ok(Self {
            client: OwnClient::new(&branch, dialer.clone(), clock),
            cluster,
            name,
            chain: Vec::new(),
            logs: None,
        })
    }

    /// Requests to one cluster of a chain, active or not, in its own offsets.
    pub(super) fn direct(
        of: &VirtualCluster,
        chain: ChainIndex,
        term: &Term,
        dialer: &Dialer,
        clock: Clock,
    ) -> Self {
        let cluster = term.cluster.clone();
        let term = Term { cluster: cluster.clone(), since: 1, ..Term::default() };
        let alone = Chain {
            clusters: vec![cluster.clone()],
            active: Some(term.clone()),
            last: Some(term),
            ..Chain::default()
        };
        let topic_ids = Arc::new(TopicIds::new(&of.name, []));
        let branch = VirtualCluster { topic_ids, chains: vec![alone], ..of.branch(chain).unrestricted() };
        Self {
            client: OwnClient::new(&branch, dialer.clone(), clock),
            name: cluster.name.clone(),
            cluster,
            chain: Vec::new(),
            logs: None,
        }
    }

    fn admin(&mut self) -> Admin<'_> {
        Admin::Session(&mut self.client)
    }

    fn stop(&self, error: CallError) -> Stop {
        match error {
            CallError::Unsupported(_) => Stop::Refused(error.to_string()),
            CallError::Code { code, api, text } => {
                let text = text.map(|text| format!(": {text}")).unwrap_or_default();
                let why =
                    format!("cluster {} answered {api} with error code {code}{text}", self.cluster.name);
                if FINAL.contains(&code) { Stop::Refused(why) } else { Stop::Failed(why) }
            }
            why => Stop::Failed(format!("cluster {}: {why}", self.cluster.name)),
        }
    }

    pub(super) async fn topics(&mut self) -> Result<Vec<Arc<str>>, Stop> {
        Ok(self.admin().metadata(WITH_IDS, None).await.map_err(|error| self.stop(error))?.names())
    }

    async fn describe(&mut self, topic: &str) -> Result<Metadata, Stop> {
        let found = self.admin().metadata(WITH_IDS, Some(&[topic.into()])).await;
        found.and_then(|found| found.check().map(|()| found)).map_err(|error| self.stop(error))
    }

    /// The offsets that consumers can read; `None`: the topic does not exist.
    pub(super) async fn extent(&mut self, topic: &str) -> Result<Option<Extent>, Stop> {
        let found = self.describe(topic).await?.topic().map_err(|error| self.stop(error))?;
        let Some(found) = found else { return Ok(None) };
        let id = self.cluster.topology.load().topics.get(topic).and_then(|topic| topic.real_id());
        let id =
            id.ok_or_else(|| Stop::Failed(format!("cluster {} gives it no topic id", self.cluster.name)))?;
        let starts = self.offsets(topic, found.partitions.len(), Reader::Consumer, START).await?;
        let ends = self.offsets(topic, found.partitions.len(), Reader::Consumer, END).await?;
        let epoch = found.partitions.iter().map(|partition| partition.epoch).fold(0, i32::max);
        let partitions = starts.into_iter().zip(ends).map(|(start, end)| start..end.max(start)).collect();
        Ok(Some(Extent { cluster: self.name.clone(), chain: self.chain.clone(), id, epoch, partitions }))
    }

    /// Replaces what was polled of a topic.
    pub(super) fn note_offsets(&self, topic: &Arc<str>, extent: &Extent) {
        let each = || (0..).zip(&extent.partitions);
        self.cluster.ends.take_starts(each().map(|(index, offsets)| (topic, index, offsets.start)));
        self.cluster.ends.take_ends(each().map(|(index, offsets)| (topic, index, offsets.end)));
    }

    /// Whether the leaders have no record behind an extent, replicated or not.
    pub(super) async fn ends_with(&mut self, topic: &str, extent: &Extent) -> Result<bool, Stop> {
        let ends = self.offsets(topic, extent.partitions.len(), Reader::Debugger, END).await?;
        Ok(extent.partitions.iter().zip(ends).all(|(offsets, end)| offsets.end == end.max(offsets.start)))
    }

    async fn offsets(
        &mut self,
        topic: &str,
        count: usize,
        reader: Reader,
        time: i64,
    ) -> Result<Vec<i64>, Stop> {
        let times: Vec<_> = logs(topic, count).into_iter().map(|log| (log, time)).collect();
        let found = self.admin().find(reader, &times).await.map_err(|error| self.stop(error))?;
        let all =
            times.iter().map(|(log, _)| found.get(log).map(|at| at.offset).filter(|offset| *offset >= 0));
        all.collect::<Option<_>>().ok_or_else(|| Stop::Failed("a partition has no offset".into()))
    }

    pub(super) async fn settings(&mut self, topic: &str) -> Result<Settings, Stop> {
        let found = self.admin().settings(&[topic.into()], None).await;
        let found = found.and_then(|mut all| all.pop().map_or(Ok(Vec::new()), |(_, found)| found));
        let found = found.map_err(|error| self.stop(error))?;
        Ok(found.into_iter().map(|of| (of.name, (of.value.unwrap_or_default(), of.is_own))).collect())
    }

    /// The settings as users want them: without what a replication has adapted on this cluster.
    pub(super) async fn wanted_settings(&mut self, topic: &str) -> Result<Settings, Stop> {
        let mut settings = self.settings(topic).await?;
        let Some(logs) = &self.logs else { return Ok(settings) };
        let ledger = logs
            .topics
            .ledger(topic)
            .map_err(|error| Stop::Refused(format!("its stored settings cannot be read: {error}")))?;
        let Some(ledger) = ledger else { return Ok(settings) };
        for (name, (value, is_own)) in &mut settings {
            // A session shows some adaptations as defaults.
            let is_adapted = |own| ledger.is_adapted(logs.clusters.home, name, own);
            if is_adapted(Some(value)) || (!*is_own && is_adapted(None)) {
                *value = ledger.wanted(name).unwrap_or(value).to_owned();
                *is_own = ledger.intent(name).is_some();
            }
        }
        Ok(settings)
    }

    /// The replication factor; `None`: the topic does not exist.
    pub(super) async fn replicas(&mut self, topic: &str) -> Result<Option<usize>, Stop> {
        Ok(self.describe(topic).await?.replicas().next().map(|(_, factor)| factor))
    }

    /// Creates a topic with the partitions and the replication factor that it has on another cluster.
    pub(super) async fn create(
        &mut self,
        topic: &str,
        like: &mut Self,
        settings: Vec<(String, String)>,
        validate_only: bool,
    ) -> Result<(), Stop> {
        let model = like.describe(topic).await?;
        let partitions = model.topic().ok().flatten().map_or(0, |model| model.partitions.len());
        let mut replicas = model.replicas().next().map_or(0, |(_, factor)| factor);
        // A former standby may have too few replicas for what users want.
        if let Some((name, wanted)) = settings.iter().find(|(name, _)| name == "min.insync.replicas")
            && like.logs.is_some()
            && like.settings(topic).await?.get(name).is_some_and(|(value, _)| value != wanted)
        {
            replicas = replicas.max(wanted.parse().unwrap_or(0));
        }
        // A hosted cluster may refuse any value for these. Its own ones are compared later.
        let mut plain = settings.clone();
        plain.retain(|(name, _)| name != UNCLEAN_ELECTION && name != MIN_IN_SYNC);
        let new = |settings| NewTopic { name: topic, partitions, replicas, settings, wait_ms: CREATION_MS };
        let created = match self.admin().create(new(settings), validate_only).await {
            Err(error) if is_refusal(&error) => self.admin().create(new(plain), validate_only).await,
            created => created,
        };
        created.map_err(|error| self.stop(error))
    }

    /// What a group has committed of a topic, by partition.
    pub(super) async fn committed(&mut self, group: &str, topic: &str) -> Result<Vec<(i32, Commit)>, Stop> {
        let all = self.admin().committed(group).await.map_err(|error| self.stop(error))?;
        Ok(all.into_iter().filter(|(log, _)| *log.0 == *topic).map(|(log, commit)| (log.1, commit)).collect())
    }

    pub(super) async fn commit(&mut self, group: &str, commits: &Commits) -> Result<(), Stop> {
        self.admin().commit(group, commits).await.map_err(|error| self.stop(error))
    }

    /// Deletes what a group has committed of the first `count` partitions of a topic.
    pub(super) async fn delete_commits(
        &mut self,
        group: &str,
        topic: &str,
        count: usize,
    ) -> Result<(), Stop> {
        self.admin().delete_commits(group, &logs(topic, count)).await.map_err(|error| self.stop(error))
    }

    pub(super) async fn grow(&mut self, topic: &str, count: usize, validate_only: bool) -> Result<(), Stop> {
        self.admin().grow(topic, count, validate_only).await.map_err(|error| self.stop(error))
    }

    pub(super) async fn groups(&mut self) -> Result<Vec<(String, String)>, Stop> {
        self.admin().groups().await.map_err(|error| self.stop(error))
    }

    pub(super) async fn share_group_reads(&mut self, group: &str, topic: &str) -> Result<bool, Stop> {
        self.admin().share_group_reads(group, topic).await.map_err(|error| self.stop(error))
    }

    pub(super) fn lists_transactions(&mut self) -> bool {
        self.admin().lists_transactions()
    }

    pub(super) async fn transactional_producer(
        &mut self,
        topic: &str,
        count: usize,
        only_open: bool,
    ) -> Result<Option<i64>, Stop> {
        self.admin().transactional_producer(topic, count, only_open).await.map_err(|error| self.stop(error))
    }

    pub(super) async fn without_coordinator(&mut self, ids: &[Arc<str>]) -> Result<Option<String>, Stop> {
        self.admin().without_coordinator(ids).await.map_err(|error| self.stop(error))
    }

    pub(super) async fn incomplete_transactions(&mut self) -> Result<Vec<(Arc<str>, Vec<String>)>, Stop> {
        self.admin().incomplete_transactions().await.map_err(|error| self.stop(error))
    }
}

/// The first `count` partitions of a topic.
fn logs(topic: &str, count: usize) -> Vec<TopicPartition> {
    std::iter::repeat_n(Arc::from(topic), count).zip(0..).collect()
}
