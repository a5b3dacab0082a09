//! The rules and counters that apply to a client and to each of its topics. They are looked up once and cached, so that a request takes no
//! shared lock and no allocation for them.

use super::{
    controls::Controls,
    followers::Followers,
    list::{Keyed, List},
};
use crate::{
    Now,
    cluster::NodeId,
    config::{
        split_cluster_name,
        traffic::{Flow, Quantity},
    },
    limits,
    log::OPEN,
    producers::order_guard::Producer,
    rules::{Side, View, Views},
    session::mesh::Mesh,
    snapshot::VirtualCluster,
    traffic::{
        Rules, Traffic,
        advice::Observed,
        applications::Application,
        breaker::{Breaker, State},
        label,
        quotas::Quota,
        usage::Series,
    },
};
use std::{
    net::IpAddr,
    sync::{Arc, MutexGuard, Weak},
    time::Duration,
};

/// A new topic looks for equal rules among so many topics before it.
const COMPARED: usize = 8;

/// A client under one revision of the rules.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) rules: Arc<Rules>,
    pub(super) application: Arc<Application>,
    client_id: Box<[u8]>,
    pub(super) zone: Arc<str>,
    /// By [`Quantity`].
    quotas: [Box<[Quota]>; 5],
    /// Grows when cached gates and counters become stale.
    pub(super) stamp: u64,
    /// What the stamp was last checked against.
    views: Weak<Views>,
    groups: u64,
}

/// A binding with its surroundings.
pub(super) struct Scope<'a> {
    pub(super) binding: &'a Binding,
    pub(super) traffic: &'a Traffic,
    pub(super) virtual_cluster: &'a VirtualCluster,
    pub(super) views: &'a Arc<Views>,
    pub(super) followers: Option<&'a Followers>,
    pub(super) mesh: Option<&'a Mesh>,
}

/// The topics that a connection writes, or those that it reads.
#[derive(Debug, Default)]
pub(super) struct Topics {
    topics: List<Arc<str>, Topic>,
    partitions: List<Place, Partition>,
    /// Whether any of the topics has a limit, and the breakers of all of them.
    has_limit: bool,
    breakers: Vec<Arc<Breaker>>,
}

#[derive(Debug, Default)]
pub(super) struct Topic {
    pub(super) name: Arc<str>,
    stamp: u64,
    /// `None`: no rule applies.
    pub(super) controls: Option<Controls>,
    /// Its number of partitions; 0: unknown.
    pub(super) partitions: usize,
    /// Since when it is left out of fetches.
    pub(super) deferred_since: Option<Now>,
}

/// The position of a topic in [`Topics`], and the index of a partition.
type Place = (u32, i32);

#[derive(Debug, Default)]
pub(super) struct Partition {
    place: Place,
    stamp: u64,
    /// The follower that `series` is for.
    follower: Option<NodeId>,
    pub(super) series: Option<Arc<Series>>,
    /// The offset in the last Fetch that named the partition.
    pub(super) offset: Option<i64>,
    pub(super) high_watermark: i64,
    /// The records of the last response are counted when the next Fetch shows how far the client has come.
    pub(super) is_uncounted: bool,
    pub(super) refused: Option<Box<Refused>>,
}

/// The first batch that its producer has to resend.
#[derive(Debug)]
pub(super) struct Refused {
    pub(super) batch: Producer,
    pub(super) since: Now,
    pub(super) last: Now,
}

impl Keyed for Topic {
    type Key = Arc<str>;

    fn key(&self) -> &Arc<str> {
        &self.name
    }
}

impl Keyed for Partition {
    type Key = Place;

    fn key(&self) -> &Place {
        &self.place
    }
}

impl Binding {
    pub(super) fn new(
        traffic: &Traffic,
        principal: &[u8],
        client_id: &[u8],
        host: IpAddr,
        is_branch: bool,
    ) -> Self {
        let rules = traffic.rules();
        let application = traffic.applications.enter(label(principal), label(client_id), host);
        let quotas = Quantity::ALL.map(|quantity| match is_branch && quantity != Quantity::Produce {
            true => Box::default(),
            false => {
                traffic.quotas.of_client(&rules.limits, quantity, application.names()).into_boxed_slice()
            }
        });
        let zone = rules.config.zone_of(host).map(|zone| label(zone.as_bytes())).unwrap_or_default();
        Self {
            rules,
            application,
            client_id: client_id.into(),
            zone,
            quotas,
            stamp: 1,
            views: Weak::new(),
            groups: 0,
        }
    }

    pub(super) fn is_for(&self, client_id: &[u8]) -> bool {
        *self.client_id == *client_id
    }

    /// Notices switches, new leaders and new groups.
    pub(super) fn refresh(&mut self, views: &Arc<Views>) {
        let groups = self.application.revision();
        if self.views.as_ptr() != Arc::as_ptr(views) || self.groups != groups {
            (self.views, self.groups, self.stamp) = (Arc::downgrade(views), groups, self.stamp + 1);
        }
    }

    /// `client.rack` takes precedence over the zone of the client's address.
    pub(super) fn note_rack(&mut self, rack: &[u8]) {
        if !rack.is_empty() && rack != self.zone.as_bytes() {
            (self.zone, self.stamp) = (label(rack), self.stamp + 1);
        }
    }

    pub(super) fn quotas(&self, quantity: Quantity) -> &[Quota] {
        &self.quotas[quantity as usize]
    }

    pub(super) fn debt(&self, quantity: Quantity, now: Now) -> Duration {
        self.quotas(quantity).iter().map(|quota| quota.bucket.debt(now)).max().unwrap_or_default()
    }

    /// Takes tokens from the client's quotas, and returns the debt.
    pub(super) fn charge(&self, quantity: Quantity, tokens: u64, now: Now) -> Duration {
        self.quotas(quantity).iter().map(|quota| charge(quota, tokens, now)).max().unwrap_or_default()
    }

    /// `None`: advice is off.
    pub(super) fn observed(&self) -> Option<MutexGuard<'_, Observed>> {
        self.rules.config.advice.then(|| self.application.observed())
    }
}

fn charge(quota: &Quota, tokens: u64, now: Now) -> Duration {
    quota.bucket.take(tokens, now);
    let debt = quota.bucket.debt(now);
    if !debt.is_zero() {
        quota.note_throttled();
    }
    debt
}

impl Scope<'_> {
    /// Fetch rates do not apply during a consumer drain, because what is unread at its deadline is stranded.
    pub(super) fn is_draining(&self) -> bool {
        self.views.is_draining()
    }

    /// The cluster that serves a topic.
    fn view(&self, topic: &str, flow: Flow) -> Option<View> {
        let side = if flow == Flow::Produce { Side::Produce } else { Side::Consume };
        Some(View::new(self.views, self.virtual_cluster.chain_of(topic)?, side))
    }

    fn follower(&self, topic: &Arc<str>, index: i32) -> Option<NodeId> {
        let branches = self.mesh.into_iter().flat_map(Mesh::sessions);
        let mut all = branches.filter_map(|branch| branch.reads.followers.as_ref()).chain(self.followers);
        all.find_map(|followers| Some(followers.table().follower(topic, index)?.node))
    }

    /// The name of a topic that exists, shared with the topology.
    pub(super) fn known_topic(&self, topic: &str) -> Option<Arc<str>> {
        Some(self.view(topic, Flow::Consume)?.context().topic(topic)?.name.clone())
    }

    /// The counters for requests and connections; `None`: usage is off.
    pub(super) fn own_series(&self) -> Option<Arc<Series>> {
        self.binding.rules.config.usage.as_ref()?;
        Some(self.series_of(Default::default()))
    }

    fn series_of(&self, [group, topic, cluster, broker_zone]: [Arc<str>; 4]) -> Arc<Series> {
        let [principal, client_id] = self.binding.application.names().map(Arc::clone);
        let zone = self.binding.zone.clone();
        self.traffic.usage.series([principal, client_id, group, topic, cluster, zone, broker_zone])
    }

    /// The counters of a partition; `None`: usage is off.
    pub(super) fn series<'p>(
        &self,
        flow: Flow,
        topic: &Arc<str>,
        index: i32,
        partition: &'p mut Partition,
    ) -> Option<&'p Arc<Series>> {
        let Binding { rules, application, stamp, .. } = self.binding;
        rules.config.usage.as_ref()?;
        let follower =
            if rules.config.near_reads && flow == Flow::Consume { self.follower(topic, index) } else { None };
        if std::mem::replace(&mut partition.follower, follower) == follower && partition.stamp == *stamp {
            return partition.series.as_ref();
        }
        let view = self.view(topic, flow)?;
        let serving = view.context();
        // With `positions: one_log` a consumer may still read a former cluster. That ends without notice, so it is not cached.
        let former = partition.offset.zip(serving.chain.one_log.as_ref()).and_then(|(offset, one_log)| {
            let mut spans = one_log.logs.get(topic, index)?.spans().iter();
            serving.on_cluster(spans.find(|span| span.end != OPEN && offset < span.number(span.end))?.cluster)
        });
        partition.stamp = if former.is_some() { 0 } else { *stamp };
        let cx = former.unwrap_or(serving);
        let cluster = cx.active.cluster.name.clone();
        let node = follower.or_else(|| Some(cx.leader(topic, index)?.node));
        let rack = node.and_then(|node| cx.topology.brokers.get(&node)?.rack.as_ref());
        let zone = rack.or_else(|| rules.clusters.get(&cluster)?.as_ref());
        let zone = zone.map(|zone| label(zone.as_bytes())).unwrap_or_default();
        let group = if flow == Flow::Consume { application.group(topic) } else { Arc::default() };
        let topic = cx.topic(topic).map_or_else(|| label(topic.as_bytes()), |known| known.name.clone());
        Some(partition.series.insert(self.series_of([group, topic, cluster, zone])))
    }
}

impl Partition {
    /// Notes the offset of a Fetch.
    pub(super) fn seek(&mut self, offset: i64) {
        if self.offset.replace(offset).is_some_and(|before| offset < before) {
            // Another cluster may hold the older records.
            self.stamp = 0;
        }
    }
}

impl Topics {
    pub(super) fn topic(&mut self, scope: &Scope<'_>, flow: Flow, name: &str) -> &mut Topic {
        let at = self.find(scope, flow, name);
        &mut self.topics.entries[at]
    }

    pub(super) fn partition(
        &mut self,
        scope: &Scope<'_>,
        flow: Flow,
        name: &str,
        index: i32,
    ) -> (&Topic, &mut Partition) {
        let at = self.find(scope, flow, name);
        self.partition_at(at, index)
    }

    /// The topic at a position that [`Self::find`] has returned.
    pub(super) fn at(&self, at: usize) -> &Topic {
        &self.topics.entries[at]
    }

    /// A partition of the topic at such a position.
    pub(super) fn partition_at(&mut self, at: usize, index: i32) -> (&Topic, &mut Partition) {
        let place = (u32::try_from(at).unwrap_or(u32::MAX), index);
        let known = self.partitions.next_position(&place);
        let position =
            known.unwrap_or_else(|| self.partitions.push(Partition { place, ..Partition::default() }));
        (&self.topics.entries[at], &mut self.partitions.entries[position])
    }

    /// Whether one of the topics may have to wait.
    pub(super) fn is_restricted(&self) -> bool {
        self.has_limit || self.breakers.iter().any(|breaker| breaker.state() != State::Closed)
    }

    /// Whether a breaker of the topics is closed, or is not among these rules.
    pub(super) fn has_ended_breaker(&self, rules: &Rules) -> bool {
        let is_listed = |own: &Arc<Breaker>| rules.breakers.iter().any(|breaker| Arc::ptr_eq(breaker, own));
        self.breakers.iter().any(|own| own.state() == State::Closed || !is_listed(own))
    }

    pub(super) fn forget_rules(&mut self) {
        (self.has_limit, self.breakers) = (false, Vec::new());
    }

    /// The position of a topic. It is valid until the next call, which may empty a full cache.
    pub(super) fn find(&mut self, scope: &Scope<'_>, flow: Flow, name: &str) -> usize {
        if self.topics.entries.len().max(self.partitions.entries.len()) >= limits::METERED_PARTITIONS {
            (self.topics, self.partitions) = Default::default();
        }
        // No topic has a longer name.
        let name = if name.len() > limits::TRAFFIC_NAME { "" } else { name };
        let at = self.topics.position(name).unwrap_or_else(|| {
            let name = scope.known_topic(name).unwrap_or_else(|| name.into());
            self.topics.push(Topic { name, ..Topic::default() })
        });
        if self.topics.entries[at].stamp != scope.binding.stamp {
            self.look_up(at, scope, flow);
        }
        at
    }

    fn look_up(&mut self, at: usize, scope: &Scope<'_>, flow: Flow) {
        let Binding { rules, application, stamp, .. } = scope.binding;
        let (before, rest) = self.topics.entries.split_at_mut(at);
        let topic = &mut rest[0];
        let view = scope.view(&topic.name, flow);
        let cx = view.as_ref().map(View::context);
        let mut breakers = Vec::new();
        for breaker in rules.breakers.iter().filter(|breaker| breaker.rule.flow == flow) {
            let selector = &breaker.rule.selector;
            if !selector.matches_topic(&topic.name)
                || !selector.matches_client(&application.principal, &application.client_id)
            {
                continue;
            }
            if !self.breakers.iter().any(|known| Arc::ptr_eq(known, breaker)) {
                self.breakers.push(breaker.clone());
            }
            let serves = |cluster: &Arc<str>| {
                cx.as_ref().is_some_and(|cx| {
                    let name = &*cx.active.cluster.name;
                    [name, split_cluster_name(name).0].contains(&&**cluster)
                })
            };
            if breaker.rule.cluster.as_ref().is_none_or(serves) {
                breakers.push(breaker.clone());
            }
        }
        let quantity = if flow == Flow::Produce { Quantity::Produce } else { Quantity::Fetch };
        let quota = scope.traffic.quotas.of_topic(&rules.limits, quantity, application.names(), &topic.name);
        self.has_limit |= quota.is_some();
        let others = before.iter().rev().take(COMPARED).filter_map(|other| other.controls.as_ref());
        topic.controls = Controls::new(quota, breakers, others);
        topic.partitions = cx.and_then(|cx| cx.topic(&topic.name)).map_or(0, |known| known.partitions.len());
        topic.stamp = *stamp;
    }
}
