//! Requests about logs that lie on several clusters: what they ask of which, and what comes of the answers.

use crate::{
    Now,
    cluster::Cluster,
    log::Log,
    observe::signal::Signal,
    rules::{
        Context, Partitions, View,
        numbers::{self, Asked, cut::Cut},
        request::{PartitionRef, Scan, TopicRef},
    },
    session::{
        ExchangeId, Output, Peer, Session,
        links::Purpose,
        pipeline::exchange::{Exchange, Part, State},
        refuse,
        split::{Split, merge::Answer},
        stages::{Form, Hold, Request, Verdict, Whole},
    },
    snapshot::{OneLog, VirtualCluster},
    support::error,
};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{Struct, Value},
};
use smallvec::{SmallVec, smallvec};
use std::{collections::BTreeMap, num::NonZero};

/// Where a partition of a request goes.
enum Way {
    /// To these brokers, or to none: a Fetch that nothing can be read for.
    Brokers(SmallVec<[Peer; 2]>),
    /// It is refused, and clients retry.
    Nowhere,
    /// A cluster does not have the topic, as far as is known.
    UnknownTopic,
}

impl Session {
    /// Translates the offsets of a request to those of the clusters that hold them.
    pub(crate) fn translate_offsets(
        &mut self,
        request: &mut Request<'_, Whole>,
        cx: &Context<'_>,
    ) -> Verdict {
        let (id, now, body) = (request.id, request.now, request.form.body());
        let spares_errors = self.spares_fetch_errors(id);
        let Some(exchange) = self.pipeline.get_mut(id) else { return Ok(()) };
        let api = (exchange.rule.key, exchange.version);
        if api.0 == ApiKey::FETCH {
            self.reads.reader.since.get_or_insert(now);
        }
        if numbers::logs(api.0, cx).is_some() {
            let asked = numbers::request::ask(api, body, &mut exchange.scan, &mut self.reads.reader, cx, now);
            debug_assert!(asked.is_ok(), "it was walked before");
            if spares_errors {
                let scan = &mut *exchange.scan;
                for (partition, asked) in scan.partitions.iter_mut().zip(&scan.asked) {
                    partition.fenced &= !matches!(asked, Asked::Section(_));
                }
            }
        }
        Ok(())
    }

    /// Refuses the partitions whose open span is not on the active cluster: the topic was created again or has left the chain, or a replica has
    /// taken over that ends before that span. So it does with a log that [awaits its end](Log::awaits_end), its cluster or its clean copy.
    #[inline]
    pub(crate) fn refuse_misplaced(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        if cx.chain.logs().is_some() {
            self.mark_misplaced(request.id, request.form.first(), cx, request.out);
        }
        Ok(())
    }

    /// Partitions before number `first` are skipped.
    fn mark_misplaced(&mut self, id: ExchangeId, first: usize, cx: &Context<'_>, out: &mut Output) {
        let Some(exchange) = self.pipeline.get_mut(id) else { return };
        let Some(logs) = numbers::logs(exchange.rule.key, cx) else { return };
        let (scan, cluster) = (&mut *exchange.scan, &cx.active.cluster);
        let (mut topics, mut number) = (Vec::new(), first);
        for of_topic in
            scan.partitions.get_mut(first..).unwrap_or_default().chunk_by_mut(|a, b| a.topic == b.topic)
        {
            let numbers = number..;
            number += of_topic.len();
            let Some(name) = &scan.topics[of_topic[0].topic].name else { continue };
            // With `acks=0` a producer gets no offset, and does not retry.
            let is_replaced = (!scan.no_response && logs.is_replaced(logs.clusters.home, name))
                || logs.migrated.is_replaced(name, cluster);
            let is_table = !scan.no_response && logs.topics.is_table(name);
            let is_waiting = logs.topics.is_waiting(name) || logs.closed.iter().any(|topic| topic == name);
            if !is_replaced && !is_table && !is_waiting && logs.migrated.get(name).is_none() {
                continue;
            }
            for (number, partition) in numbers.zip(of_topic) {
                let is_elsewhere =
                    matches!(scan.asked.get(number), Some(Asked::Section(of)) if of.cluster().is_foreign());
                let is_stale = is_replaced
                    || (is_table && logs.logs.get(name, partition.index).is_some_and(Log::awaits_end));
                let is_unfit = is_stale || is_waiting || is_behind(logs, cluster, name, partition.index);
                if logs.logs.has_left(name) || (is_unfit && !is_elsewhere) {
                    partition.refused = partition.refused.or(NonZero::new(error::NOT_LEADER_OR_FOLLOWER));
                    topics.extend(is_stale.then(|| name.clone()));
                }
            }
        }
        topics.dedup();
        if !topics.is_empty() {
            out.signals.push(Signal::TopologyStale { cluster: cluster.name.clone(), topics });
        }
    }

    /// Puts into a part of a request what its cluster alone is asked.
    pub(crate) fn fill_in(&self, id: ExchangeId, part: &Part, body: &mut [u8]) {
        if self.mesh.is_some() {
            return;
        }
        let exchange = self.exchange_of(id).filter(|exchange| exchange.rule.key == ApiKey::DELETE_RECORDS);
        let Some((exchange, cx)) = exchange.zip(self.views.of(part.peer)) else { return };
        let filled = numbers::request::fill_in(exchange.version, body, &exchange.scan, &part.chosen, &cx);
        debug_assert!(filled.is_ok(), "it was walked before");
    }

    /// The answer of a broker to a part of a request, in the numbers of the logs. Its identifiers are virtual.
    pub(crate) fn numbered(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        answer: Answer,
    ) -> Result<Answer, DecodeError> {
        if self.mesh.is_some() {
            return self.shift_epochs(id, answer);
        }
        let Some(view) = View::of(&self.views, peer) else { return Ok(answer) };
        let (cx, exchange) = (view.context(), self.pipeline.get_mut(id));
        let Some(exchange) = exchange.filter(|e| numbers::logs(e.rule.key, &cx).is_some()) else {
            return Ok(answer);
        };
        let (api, mut body) = ((exchange.rule.key, exchange.version), Vec::from(answer));
        let is_fetch = api.0 == ApiKey::FETCH && !exchange.scan.asked.is_empty();
        let cut =
            if is_fetch { numbers::cut::cut(api.1, &mut body, &exchange.scan)? } else { Cut::default() };
        numbers::response::translate(api, &mut body, &exchange.scan, &cx)?;
        self.note_cut(id, &cut, &cx);
        Ok(body.into())
    }

    /// Remembers where positions lead to that nothing could be read from, and where spans end for clients.
    fn note_cut(&mut self, id: ExchangeId, cut: &Cut, cx: &Context<'_>) {
        let Some(scan) = self.pipeline.get_mut(id).map(|exchange| &mut exchange.scan) else { return };
        for (number, from) in &cut.tails {
            let partition = scan.partitions[*number];
            if let (Some(name), Asked::Section(section), Some(one_log)) =
                (&scan.topics[partition.topic].name, scan.asked[*number], &cx.chain.one_log)
            {
                one_log.tails.add(name, partition.index, section.cluster(), section.rest(*from));
            }
        }
        for (number, is_missing) in cut
            .finished
            .iter()
            .map(|number| (*number, false))
            .chain(cut.missing.iter().map(|number| (*number, true)))
        {
            let partition = scan.partitions[number];
            let (Some(name), Asked::Section(section)) =
                (&scan.topics[partition.topic].name, scan.asked[number])
            else {
                continue;
            };
            let end = cx.active.cluster.ends.end(name, partition.index);
            let has_replicas =
                cx.chain.logs().is_some_and(|logs| logs.migrated.has_replicas(section.cluster()));
            if is_missing && (has_replicas || end.is_none_or(|end| section.offset <= end)) {
                // Records were deleted, and the next poll shows where the log begins. Or another replica may have them.
                scan.asked[number] = Asked::Nothing;
            } else {
                self.reads.reader.finished.lead(name, partition.index, section.from(), section.end());
            }
        }
    }

    /// Leaves the clusters that readers are not sent to any more, and brokers that would answer with records whose numbers have changed. What was
    /// asked there is refused, and clients ask again. `before`: what served until now.
    pub(crate) fn leave_logs(&mut self, before: &VirtualCluster, now: Now, out: &mut Output) {
        let reads_on = |id: ExchangeId| self.exchange_of(id).is_some_and(|e| self.reads_on(e, before));
        let left = |peer: &Peer| {
            self.views.of(*peer).is_none()
                || self.links.get(peer).is_some_and(|link| link.exchanges().any(reads_on))
        };
        let left: Vec<Peer> = self.links.keys().copied().filter(left).collect();
        for peer in left {
            out.drop_links.push(peer);
            self.reads.forget(peer);
            let Some(link) = self.links.remove(&peer) else { continue };
            for purpose in link.due() {
                match purpose {
                    Purpose::Exchange { id, .. } => self.lost(*id, peer, true, now, out),
                    Purpose::Call { id, number, .. } => self.call_answered(*id, *number, None, now, out),
                    Purpose::Coordinator { .. } => self.lookup_lost(peer),
                    _ => {}
                }
            }
        }
        self.route_waiting(now, out);
        self.flush(now, out);
    }

    /// Whether a Fetch that is not answered yet reads a span that producers wrote to, and that has ended since: the next records there belong to
    /// another span. An answer that has begun to pass was read before.
    fn reads_on(&self, exchange: &Exchange, before: &VirtualCluster) -> bool {
        let is_read = matches!(exchange.state, State::Whole | State::Merging(_));
        let open = |virtual_cluster: &VirtualCluster, topic: &TopicRef, partition: i32| {
            let one_log = virtual_cluster.home().logs()?;
            one_log.logs.get(topic.name.as_deref()?, partition).map(|log| log.open().first)
        };
        let has_ended = |partition: &PartitionRef| {
            exchange.scan.topics.get(partition.topic).is_some_and(|topic| {
                open(before, topic, partition.index) != open(&self.virtual_cluster, topic, partition.index)
            })
        };
        exchange.rule.key == ApiKey::FETCH
            && is_read
            && (exchange.scan.partitions.iter().any(has_ended) || self.reads_departed(&exchange.scan, before))
    }

    /// What is known of the topics of a request is old, also on the clusters that hold a part of their logs.
    pub(crate) fn stale_holders(&self, id: ExchangeId, out: &mut Output) {
        let Some(exchange) = self.exchange_of(id).filter(|exchange| !exchange.scan.asked.is_empty()) else {
            return;
        };
        let others = self.virtual_cluster.home().logs().into_iter().flat_map(|logs| logs.others());
        let topics: Vec<_> = exchange.scan.topics.iter().filter_map(|topic| topic.name.clone()).collect();
        out.signals.extend(others.map(|(_, term)| {
            let cluster = term.cluster.name.clone();
            Signal::TopologyStale { cluster, topics: topics.clone() }
        }));
    }
}

/// Whether a replica has taken over that ends before the open span of a partition. A new record would get the offset of an old one.
fn is_behind(logs: &OneLog, active: &Cluster, topic: &str, partition: i32) -> bool {
    let log = logs.logs.get(topic, partition).filter(|_| logs.migrated.has_replicas(logs.clusters.home));
    log.is_some_and(|log| active.ends.end(topic, partition).unwrap_or(0) < log.open().real)
}

/// The brokers for a request about logs that lie on several clusters. `None`: a cluster does not have a topic, as far as is known.
pub(crate) fn over_clusters(
    scan: &Scan,
    shape: &'static Partitions,
    any: Peer,
    cx: &Context<'_>,
    last_chance: bool,
) -> Option<Split> {
    let mut split = Split { shape, groups: BTreeMap::new(), refused: BTreeMap::new(), answered: Vec::new() };
    for (number, (partition, asked)) in scan.partitions.iter().zip(&scan.asked).enumerate() {
        let fenced = partition.fenced.then_some(error::FENCED_LEADER_EPOCH);
        if let Some(code) = partition.refused.map(NonZero::get).or(fenced) {
            split.refused.entry(code).or_default().push(number);
            continue;
        }
        if matches!(asked, Asked::Known(_)) {
            split.answered.push(number);
            continue;
        }
        match way(&scan.topics[partition.topic], partition, asked, any, cx) {
            Way::Brokers(brokers) => {
                for peer in brokers {
                    split.groups.entry(peer).or_default().push(number);
                }
            }
            Way::UnknownTopic if !last_chance => return None,
            Way::UnknownTopic | Way::Nowhere => {
                split.refused.entry(error::NOT_LEADER_OR_FOLLOWER).or_default().push(number);
            }
        }
    }
    Some(split)
}

fn way(topic: &TopicRef, partition: &PartitionRef, asked: &Asked, any: Peer, cx: &Context<'_>) -> Way {
    let one_log = cx.chain.logs();
    let Some((one_log, name)) = one_log.zip(topic.name.as_deref()) else {
        return Way::Brokers(smallvec![any]);
    };
    let log = one_log.logs.get(name, partition.index);
    let Some(clusters) = asked.clusters(log, &one_log.clusters) else { return Way::Nowhere };
    let mut brokers = SmallVec::new();
    for cluster in clusters {
        let migrated = cx.virtual_cluster.migrated().filter(|_| cluster.is_foreign());
        let is_replaced = migrated.is_some_and(|all| all.is_replaced(name, cluster.in_placements()));
        let Some(cx) = cx.on_cluster(cluster).filter(|_| !is_replaced) else { return Way::Nowhere };
        match cx.leader(name, partition.index) {
            Some(leader) => brokers.push(leader),
            None if !cx.topology.topics.contains_key(name) => return Way::UnknownTopic,
            None => return Way::Nowhere,
        }
    }
    Way::Brokers(brokers)
}

/// The answer to a ListOffsets about the partitions whose number is known here.
pub(crate) fn known(api: (ApiKey, i16), shape: &Partitions, scan: &Scan, chosen: &[usize]) -> Option<Answer> {
    refuse::by_partition(api, shape, scan, Some(chosen), &Struct::new(), |_, number| {
        let entry = refuse::partition(shape, scan.partitions[number].index, 0);
        match scan.asked[number] {
            Asked::Known(first) => {
                entry.with("Offset", first).with("OldStyleOffsets", vec![Value::from(first)])
            }
            _ => entry,
        }
    })
}
