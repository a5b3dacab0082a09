//! A member of the consumer protocol (KIP-848). The coordinator assigns, and ConsumerGroupHeartbeat carries everything.
//!
//! It acts as Java does. It keeps one member id for life, commits before it gives up a partition, and keeps its position in the others.
//! After UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH it drops all partitions without a commit, and joins again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use pointsman_wire::{Struct, Value};
use tokio::{task::JoinSet, time::Instant};
use uuid::Uuid;

use super::Member;
use crate::client::{
    ClientError, codes,
    consumer::{
        ConsumerConfig, Event,
        fetch::{Fetcher, Position},
        offsets,
        requests::{Membership, millis},
    },
};

const CONSUMER_GROUP_HEARTBEAT: i16 = 68;
/// Member epochs with a meaning of their own.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const LEAVES_FOR_A_WHILE: i32 = -2;

/// Partitions of the consumer's topic.
#[derive(Clone, Default, PartialEq, Eq)]
struct Assignment {
    topic_id: [u8; 16],
    partitions: BTreeSet<i32>,
}

struct Reconciler {
    /// Its generation is the member epoch.
    member: Member,
    /// What the coordinator has assigned last.
    target: Assignment,
    owned: Assignment,
    /// The positions in `owned` when fetching last began or stopped.
    positions: BTreeMap<i32, Position>,
    fetching: JoinSet<()>,
    /// Whether the coordinator knows `owned` and the subscription. Heartbeats then leave them out.
    is_reported: bool,
    /// A join has failed in a way that leaves open whether the coordinator has accepted it.
    may_have_joined: bool,
    heartbeat_at: Instant,
    /// When to follow `target`, or else to commit. `None` until it has joined.
    work_at: Option<Instant>,
}

/// Runs until the member is stopped; then commits and leaves.
pub(super) async fn run(mut member: Member) {
    member.me = Membership { id: Uuid::new_v4().to_string(), generation: JOINS };
    let mut stopped = member.stopped.clone();
    let mut reconciler = Reconciler {
        member,
        target: Assignment::default(),
        owned: Assignment::default(),
        positions: BTreeMap::new(),
        fetching: JoinSet::new(),
        is_reported: false,
        may_have_joined: false,
        heartbeat_at: Instant::now(),
        work_at: None,
    };
    loop {
        tokio::select! {
            () = reconciler.step() => {}
            _ = stopped.wait_for(|stopped| *stopped) => break,
        }
    }
    reconciler.leave().await;
}

impl Reconciler {
    async fn step(&mut self) {
        if let Some(at) = self.work_at.filter(|at| *at < self.heartbeat_at) {
            tokio::time::sleep_until(at).await;
            let wait = self.work().await.unwrap_or_else(|error| self.retry_after(&error));
            self.work_at = Some(Instant::now() + wait);
        } else {
            tokio::time::sleep_until(self.heartbeat_at).await;
            let wait = match self.heartbeat().await {
                Ok(answer) => self.accept(&answer),
                Err(error) => self.recover(error).await,
            };
            self.heartbeat_at = Instant::now() + wait;
        }
    }

    async fn heartbeat(&mut self) -> Result<Struct, ClientError> {
        let connection = self.member.coordinator().await?;
        let ConsumerConfig { client, session_timeout, .. } = &self.member.config;
        let limit = client.request_timeout.min(*session_timeout / 2);
        let answer =
            self.member.ask(&connection, CONSUMER_GROUP_HEARTBEAT, i16::MAX, &self.request(), limit).await;
        self.may_have_joined |=
            self.member.me.generation == JOINS && answer.as_ref().is_err_and(ClientError::is_retriable);
        answer
    }

    fn request(&self) -> Struct {
        let Member { config, me, .. } = &self.member;
        let request = Struct::new()
            .with("GroupId", config.group.as_str())
            .with("MemberId", me.id.as_str())
            .with("MemberEpoch", me.generation)
            .with("InstanceId", config.instance.clone());
        if self.is_reported {
            return request.with("SubscribedTopicNames", Value::Null).with("TopicPartitions", Value::Null);
        }
        let indexes = Vec::from_iter(self.owned.partitions.iter().copied().map(Value::from));
        let owned = (!indexes.is_empty())
            .then(|| Struct::new().with("TopicId", self.owned.topic_id).with("Partitions", indexes));
        request
            .with("RebalanceTimeoutMs", millis(config.rebalance_timeout))
            .with("SubscribedTopicNames", vec![Value::from(config.topic.as_str())])
            .with("TopicPartitions", Vec::from_iter(owned))
    }

    /// Returns the time until the next heartbeat.
    fn accept(&mut self, answer: &Struct) -> Duration {
        self.member.me.generation = answer.i32("MemberEpoch");
        self.member.backoff.reset();
        self.member.noted.clear();
        (self.is_reported, self.may_have_joined) = (true, false);
        if let Some(assignment) = answer.nested("Assignment") {
            self.target = Assignment::read(assignment);
        }
        if self.target != self.owned || self.work_at.is_none() {
            self.work_at = Some(Instant::now());
        }
        Duration::from_millis(answer.int("HeartbeatIntervalMs").try_into().unwrap_or(0))
    }

    /// Takes a failed heartbeat, and returns the time until the next one.
    async fn recover(&mut self, error: ClientError) -> Duration {
        self.is_reported = false;
        match error.protocol_code() {
            _ if error.is_retriable() => {}
            Some(codes::UNKNOWN_MEMBER_ID | codes::FENCED_MEMBER_EPOCH) => {
                self.member.note(error.to_string());
                self.drop_membership().await;
                return Duration::ZERO;
            }
            // Kafka refuses the repetition of a static member's own join too, until that session has ended.
            Some(codes::UNRELEASED_INSTANCE_ID) if self.may_have_joined => {}
            _ => {
                self.member.emit(Event::Error(error));
                self.drop_membership().await;
                return self.member.config.client.backoff_max;
            }
        }
        self.retry_after(&error)
    }

    fn retry_after(&mut self, error: &ClientError) -> Duration {
        if error.is_retriable() && error.protocol_code() != Some(codes::COORDINATOR_LOAD_IN_PROGRESS) {
            self.member.coordinator = None;
        }
        self.member.note(error.to_string());
        self.member.backoff.next()
    }

    async fn drop_membership(&mut self) {
        self.stop_fetching().await;
        self.positions.clear();
        self.member.committed.clear();
        self.member.me.generation = JOINS;
        (self.target, self.owned, self.work_at) = Default::default();
    }

    /// Takes one step towards `target`, or commits. Returns the time until the next step.
    async fn work(&mut self) -> Result<Duration, ClientError> {
        if self.target != self.owned {
            self.reconcile().await?;
            return Ok(Duration::from_millis(1));
        }
        if self.fetching.is_empty() {
            self.start_fetching().await?;
        } else {
            self.positions.extend(self.member.progress.processed());
            self.member.commit(&self.positions).await?;
        }
        Ok(self.member.config.commit_interval)
    }

    async fn reconcile(&mut self) -> Result<(), ClientError> {
        self.stop_fetching().await;
        if !self.owned.partitions.is_subset(&self.target.partitions)
            && let Err(error) = self.member.commit(&self.positions).await
        {
            if error.is_retriable() || error.protocol_code() == Some(codes::STALE_MEMBER_EPOCH) {
                return Err(error);
            }
            self.member.note(format!("some records will come again: {error}"));
        }
        self.owned = self.target.clone();
        self.positions.retain(|index, _| self.owned.partitions.contains(index));
        self.member.committed.retain(|index, _| self.owned.partitions.contains(index));
        (self.is_reported, self.heartbeat_at) = (false, Instant::now());
        Ok(())
    }

    async fn start_fetching(&mut self) -> Result<(), ClientError> {
        let owned = Vec::from_iter(self.owned.partitions.iter().copied());
        let new = Vec::from_iter(owned.iter().copied().filter(|index| !self.positions.contains_key(index)));
        if !new.is_empty() {
            let connection = self.member.coordinator().await?;
            let Member { config, me, .. } = &self.member;
            let asker = Struct::new()
                .with("GroupId", config.group.as_str())
                .with("MemberId", me.id.as_str())
                .with("MemberEpoch", me.generation);
            let found = offsets::committed_for(&connection, asker, &config.topic, &new).await?;
            self.member.committed.extend(&found);
            self.positions.extend(found);
        }
        let Member { config, cluster, events, progress, .. } = &self.member;
        // Without a group the fetcher asks for no commits.
        let config = ConsumerConfig { group: String::new(), ..config.clone() };
        let fetcher = Fetcher::new(config, Arc::clone(cluster), events.clone(), progress.round(), &owned);
        self.fetching.spawn(fetcher.beginning_at(&self.positions).run());
        Ok(())
    }

    async fn stop_fetching(&mut self) {
        self.fetching = JoinSet::new();
        let limit = self.member.config.rebalance_timeout / 2;
        self.positions.extend(self.member.progress.end_round(limit).await);
    }

    /// If a request fails, the session timeout removes the member.
    async fn leave(mut self) {
        self.stop_fetching().await;
        let _ = self.member.commit(&self.positions).await;
        self.member.me.generation =
            if self.member.config.instance.is_some() { LEAVES_FOR_A_WHILE } else { LEAVES };
        let _ = self.heartbeat().await;
    }
}

impl Assignment {
    fn read(assignment: &Struct) -> Self {
        let Some(topic) = assignment.structs("TopicPartitions").next() else { return Self::default() };
        let indexes = topic.array("Partitions").iter().filter_map(|index| index.as_int()?.try_into().ok());
        Self { topic_id: topic.uuid("TopicId"), partitions: indexes.collect() }
    }
}
