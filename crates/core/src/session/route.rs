//! Where a request goes: decided anew each time it is tried, from what is known at that moment.

use super::{
    ExchangeId, Peer, Session, links::BOOTSTRAP, pipeline::exchange::Exchange, reads::logs::over_clusters,
    split::Split,
};
use crate::{
    cluster::topology::{CoordinatorKind, NodeId},
    log::ClusterId,
    rules::{
        Context, Keys, Partitions, Route, Side, group_offsets, k32_describe_configs,
        numbers::Asked,
        request::{Leader, PartitionRef, Scan, TopicRef},
        texts::Texts,
    },
    support::error,
};
use pointsman_wire::{ApiKey, value::Struct};
use std::collections::BTreeMap;

/// Where a request goes.
pub(crate) enum Target {
    Whole(Peer),
    Leaders(Split),
    /// Keys (indices into the scan) by broker.
    Coordinators(&'static Keys, BTreeMap<Peer, Vec<usize>>),
    All(Vec<Peer>),
    /// Something has to be learned first: coordinators of these keys, or (none) the topology.
    Unknown(CoordinatorKind, Texts),
    /// Coordinators on all live clusters, of which these are not known.
    Everywhere(Vec<(ClusterId, Texts)>),
    /// The topology lacks a topic.
    UnknownTopic,
    /// No broker is known at all.
    Nowhere,
    /// An earlier JoinGroup of the connection has to be answered first.
    EarlierJoin,
    /// Answered here.
    Answer(Struct),
    /// Whom the share session says.
    Share(&'static Partitions),
}

impl Target {
    /// The request itself is sent if all of it goes to one broker.
    pub(crate) fn of_split(split: Split, scan: &Scan) -> Self {
        split.only_broker(scan).map_or_else(|| Self::Leaders(split), Self::Whole)
    }
}

impl Session {
    /// Chooses the brokers for a translated request, and changes nothing. `last_chance`: it is sent even if something is not known.
    pub(crate) fn target(&self, id: ExchangeId, frame: &[u8], cx: &Context<'_>, last_chance: bool) -> Target {
        let Some(exchange) = self.pipeline.get(id) else { return Target::Nowhere };
        if let Some(leader) = Self::one_leader(exchange) {
            return Target::Whole(leader);
        }
        if let Some(refusal) = self.of_lost_broker(exchange, frame, cx) {
            return Target::Answer(refusal);
        }
        let Some(any) = self.any(id, &exchange.tried, cx) else { return Target::Nowhere };
        match exchange.rule.route {
            Route::Local | Route::Any => Target::Whole(any),
            Route::Slot(refusal) => match self.slot_broker(cx) {
                Some(broker) => Target::Whole(broker),
                None if cx.topology.brokers.len() < 2 => Target::Whole(any),
                None => {
                    let request = exchange.decode(frame).unwrap_or_default();
                    Target::Answer(refusal(&request, error::INVALID_REQUEST))
                }
            },
            Route::Controller => Target::Whole(self.controller(exchange, cx).unwrap_or(any)),
            Route::ConfigResources => {
                let (key, request) = (exchange.rule.key, exchange.decode(frame));
                if request.as_ref().is_some_and(|request| group_offsets::alters_former(key, request, cx)) {
                    return Target::Everywhere(Vec::new());
                }
                let named = request.as_ref().and_then(k32_describe_configs::node);
                let known = named.filter(|n| cx.topology.brokers.contains_key(n));
                Target::Whole(known.map_or(any, |node| cx.peer(node)))
            }
            Route::All(_) => self.behind_slot(exchange, any, cx),
            Route::Coordinator(_) | Route::Coordinators(..)
                if let Some(clusters) =
                    group_offsets::clusters(exchange.rule.key, || exchange.decode(frame), cx) =>
            {
                Target::Everywhere(if last_chance {
                    Vec::new()
                } else {
                    unknown_coordinators(exchange, clusters, cx)
                })
            }
            Route::Coordinators(..) if exchange.scan.on_cluster.is_some() => {
                former_coordinator(&exchange.scan, cx, last_chance).unwrap_or(Target::Nowhere)
            }
            Route::Coordinator(kind) | Route::Coordinators(kind, _) => {
                let again = self.joins_again(id, exchange, frame, last_chance);
                again.unwrap_or_else(|| coordinators(exchange, kind, any, cx, last_chance))
            }
            Route::ShareSession(_) if !last_chance && lacks_topic(&exchange.scan, cx) => Target::UnknownTopic,
            Route::ShareSession(shape) => Target::Share(shape),
            Route::Leaders(_) if exchange.rule.key == ApiKey::FETCH && exchange.scan.fetch.in_session() => {
                self.in_fetch_session(exchange, cx)
            }
            Route::Leaders(shape) if !exchange.scan.asked.is_empty() => {
                let split = over_clusters(&exchange.scan, shape, any, cx, last_chance);
                split.map_or(Target::UnknownTopic, |split| Target::of_split(split, &exchange.scan))
            }
            Route::Leaders(shape) => leaders(exchange, shape, any, cx, last_chance),
        }
    }

    /// The leader of every partition, where nothing else is to be considered: the usual case, in a shorter way.
    fn one_leader(exchange: &Exchange) -> Option<Peer> {
        let scan = &exchange.scan;
        let Leader::One(leader) = scan.leader else { return None };
        let in_session = exchange.rule.key == ApiKey::FETCH && scan.fetch.in_session();
        let plain = |p: &PartitionRef| !p.fenced && p.refused.is_none() && p.older.is_none();
        let is_usual = matches!(exchange.rule.route, Route::Leaders(_))
            && exchange.tried.is_empty()
            && !in_session
            && !scan.has_stale_marker()
            && scan.asked.iter().all(Asked::is_plain)
            && scan.partitions.iter().all(plain);
        is_usual.then_some(leader)
    }

    /// The answer to a request that is about one broker, which could not be reached with it: nobody else can answer for that one, and a
    /// client whose connection ends would ask again for a minute.
    fn of_lost_broker(&self, exchange: &Exchange, frame: &[u8], cx: &Context<'_>) -> Option<Struct> {
        let is_lost = |peer: &Peer| exchange.tried.contains(peer);
        match exchange.rule.route {
            Route::Slot(refusal) => {
                self.slot_broker(cx).filter(is_lost)?;
                Some(refusal(&exchange.decode(frame)?, error::BROKER_NOT_AVAILABLE))
            }
            Route::ConfigResources if !exchange.tried.is_empty() => {
                let request = exchange.decode(frame)?;
                k32_describe_configs::node(&request).map(|node| cx.peer(node)).filter(is_lost)?;
                let mut refusal = k32_describe_configs::refusal(&request, error::BROKER_NOT_AVAILABLE, cx);
                exchange.name_brokers(&mut refusal, cx);
                Some(refusal)
            }
            _ => None,
        }
    }

    /// Every live broker that the addressed slot stands for, or without slots every live broker.
    fn behind_slot(&self, exchange: &Exchange, any: Peer, cx: &Context<'_>) -> Target {
        if cx.topology.brokers.is_empty() {
            return Target::Whole(any);
        }
        let all = || cx.topology.brokers.keys().copied().collect();
        let slots = cx.virtual_cluster.slots_of_chain();
        // In a mesh the first slot lists everything: see `rules/mesh/lists.rs`.
        let slot = self.client.slot.filter(|_| !self.client.is_branch);
        let nodes: Vec<NodeId> = slot.map_or_else(all, |slot| cx.topology.own_brokers_of(slot, slots));
        if nodes.is_empty() {
            // More slots than brokers: each broker is asked once.
            return Target::Answer(Struct::new());
        }
        let live = |n: &NodeId| cx.topology.brokers.get(n).is_some_and(|b| b.listed);
        let live = nodes.into_iter().filter(live).map(|node| cx.peer(node));
        let brokers: Vec<Peer> = live.filter(|peer| !exchange.tried.contains(peer)).collect();
        match brokers[..] {
            [] if !exchange.tried.is_empty() => Target::Nowhere,
            [broker] => Target::Whole(broker),
            _ => Target::All(brokers),
        }
    }

    /// The broker that has answered what any can answer, as long as it is listed. Brokers learn of changes one after the other: another
    /// one might not know yet what this one has returned to the client.
    fn kept(&self, cx: &Context<'_>) -> Option<Peer> {
        let home = self.client.home.filter(|home| home.since == cx.active.since)?;
        let listed = cx.topology.brokers.get(&home.node).is_some_and(|b| b.listed);
        (listed || home.node <= BOOTSTRAP).then_some(home)
    }

    /// Takes note of the broker that is asked what any can answer.
    pub(crate) fn keep_home(&mut self, id: ExchangeId, peer: Peer, cx: &Context<'_>) {
        let any = |exchange: &Exchange| matches!(exchange.rule.route, Route::Any);
        let may_keep = self.exchange_of(id).is_some_and(|e| any(e) && e.side == Side::Produce);
        if may_keep && self.kept(cx).is_none() {
            self.client.home = Some(peer);
        }
    }

    /// The broker that gets a batch: its leader, or else any, which answers with the right error.
    pub(crate) fn broker_of_batch(
        &self,
        id: ExchangeId,
        topic: Option<&str>,
        index: i32,
        cx: &Context<'_>,
    ) -> Option<Peer> {
        topic.and_then(|topic| cx.leader(topic, index)).or_else(|| self.any(id, &[], cx))
    }

    /// A broker for a request that any can serve: the one that served the last, else one that is connected, else the slot's own, else any
    /// listed, else a bootstrap server.
    pub(crate) fn any(&self, id: ExchangeId, tried: &[Peer], cx: &Context<'_>) -> Option<Peer> {
        let receives = |peer: Peer| self.incoming.as_ref().is_some_and(|i| i.goes_to(peer));
        let fresh = |peer: &Peer| !tried.contains(peer) && !receives(*peer) && !self.is_overtaken(id, *peer);
        let listed = |peer: &Peer| cx.topology.brokers.get(&peer.node).is_some_and(|b| b.listed);
        let kept = self.kept(cx).filter(fresh);
        let links = self.links.keys().copied().filter(|p| p.since == cx.active.since);
        let connected = || links.into_iter().find(|n| fresh(n) && listed(n));
        let own = || self.slot_broker(cx).filter(|n| fresh(n) && listed(n));
        let brokers =
            || cx.topology.brokers.keys().map(|node| cx.peer(*node)).find(|n| fresh(n) && listed(n));
        let bootstrap = || {
            let count = NodeId::try_from(cx.active.cluster.bootstrap.len()).unwrap_or(0);
            (0..count).map(|i| cx.peer(BOOTSTRAP - i)).find(fresh)
        };
        kept.or_else(connected).or_else(own).or_else(brokers).or_else(bootstrap)
    }

    /// Whether a later request is in flight to `peer`. A request that is tried again must not queue behind it: a large answer to
    /// the later one would wait for this one, and this one behind it, for ever.
    pub(crate) fn is_overtaken(&self, id: ExchangeId, peer: Peer) -> bool {
        self.links.get(&peer).is_some_and(|link| link.exchanges().any(|other| other > id))
    }

    fn slot_broker(&self, cx: &Context<'_>) -> Option<Peer> {
        let brokers = cx.topology.brokers_of(self.client.slot?, cx.virtual_cluster.slots_of_chain());
        brokers.first().map(|node| cx.peer(*node))
    }

    fn controller(&self, exchange: &Exchange, cx: &Context<'_>) -> Option<Peer> {
        let controller = cx.topology.controller?;
        let listed = cx.topology.brokers.get(&controller).is_some_and(|b| b.listed);
        Some(cx.peer(controller)).filter(|peer| listed && !exchange.tried.contains(peer))
    }
}

/// The groups of a request whose coordinators are not known on the clusters that hold a part of the logs.
fn unknown_coordinators(
    exchange: &Exchange,
    clusters: Vec<ClusterId>,
    cx: &Context<'_>,
) -> Vec<(ClusterId, Texts)> {
    let unknown = |cluster| {
        let groups = &exchange.scan.keys;
        let unknown: Texts = match cx.on_cluster(cluster) {
            Some(cx) => groups.iter().filter(|group| cx.coordinator_of(group).is_none()).collect(),
            None => Texts::default(),
        };
        (cluster, unknown)
    };
    clusters.into_iter().map(unknown).filter(|(_, groups)| !groups.is_empty()).collect()
}

/// The coordinator of a request's one group on [`Scan::on_cluster`].
fn former_coordinator(scan: &Scan, cx: &Context<'_>, last_chance: bool) -> Option<Target> {
    let (cluster, group) = scan.on_cluster.zip(scan.keys.first())?;
    let lookup = || (!last_chance).then(|| Target::Everywhere(vec![(cluster, Texts::from_iter([group]))]));
    cx.on_cluster(cluster)?.coordinator_of(group).map(Target::Whole).or_else(lookup)
}

fn coordinators(
    exchange: &Exchange,
    kind: CoordinatorKind,
    any: Peer,
    cx: &Context<'_>,
    last_chance: bool,
) -> Target {
    let cell = &cx.active.cluster.topology;
    let mut groups: BTreeMap<Peer, Vec<usize>> = BTreeMap::new();
    let mut unknown = Texts::default();
    for (number, key) in exchange.scan.keys.iter().enumerate() {
        match cell.coordinator(kind, key).filter(|n| cx.topology.brokers.contains_key(n)) {
            Some(node) => groups.entry(cx.peer(node)).or_default().push(number),
            None if last_chance => groups.entry(any).or_default().push(number),
            None => unknown.push(key),
        }
    }
    if !unknown.is_empty() {
        return Target::Unknown(kind, unknown);
    }
    match (groups.len(), exchange.rule.route) {
        (0, _) => Target::Whole(any),
        (1, _) => Target::Whole(groups.into_keys().next().unwrap_or(any)),
        (_, Route::Coordinators(_, keys)) => Target::Coordinators(keys, groups),
        // AddPartitionsToTxn as brokers send it to a coordinator: the first transaction says to which.
        _ => Target::Whole(groups.into_iter().find(|(_, n)| n.contains(&0)).map_or(any, |(peer, _)| peer)),
    }
}

fn lacks_topic(scan: &Scan, cx: &Context<'_>) -> bool {
    let is_known =
        |topic: &TopicRef| topic.name.as_ref().is_some_and(|name| cx.topology.topics.contains_key(name));
    !scan.topics.iter().all(is_known)
}

fn leaders(
    exchange: &Exchange,
    shape: &'static Partitions,
    any: Peer,
    cx: &Context<'_>,
    last_chance: bool,
) -> Target {
    let scan = &exchange.scan;
    if scan.partitions.is_empty() && !scan.has_stale_marker() {
        return Target::Whole(any);
    }
    let mut groups: BTreeMap<Peer, Vec<usize>> = BTreeMap::new();
    let mut refused: BTreeMap<i16, Vec<usize>> = BTreeMap::new();
    let mut answered = Vec::new();
    for (number, partition) in scan.partitions.iter().enumerate() {
        let topic = &scan.topics[partition.topic];
        let topic = topic.name.as_deref();
        if partition.fenced {
            refused.entry(error::FENCED_LEADER_EPOCH).or_default().push(number);
            continue;
        }
        if let Some(code) = partition.refused {
            refused.entry(code.get()).or_default().push(number);
            continue;
        }
        let known = topic.and_then(|t| cx.leader(t, partition.index));
        if known.is_none() && topic.is_some_and(|t| !cx.topology.topics.contains_key(t)) && !last_chance {
            return Target::UnknownTopic;
        }
        if partition.older.is_some() && topic.is_some_and(|t| cx.topology.topics.contains_key(t)) {
            answered.push(number);
            continue;
        }
        groups.entry(scan.follower(number).or(known).unwrap_or(any)).or_default().push(number);
    }
    Target::of_split(Split { shape, groups, refused, answered }, scan)
}
