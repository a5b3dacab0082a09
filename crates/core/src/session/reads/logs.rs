//! Requests about logs that lie on several clusters: what they ask of which, and what comes of the answers.

use crate::{
    Now,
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
    snapshot::VirtualCluster,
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
            let asked = numbers::request::ask(api, body, &mut exchange.scan, &mut self.reads.reader, cx);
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

    /// Refuses the partitions of a topic that was created again, until the control plane has dropped the spans of the former one. So it
    /// does with a log that [awaits its end](Log::awaits_end).
    #[inline]
    pub(crate) fn refuse_replaced(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        if cx.chain.one_log.is_some() {
            self.mark_replaced(request.id, request.form.first(), cx, request.out);
        }
        Ok(())
    }

    /// Partitions before number `first` are skipped.
    fn mark_replaced(&mut self, id: ExchangeId, first: usize, cx: &Context<'_>, out: &mut Output) {
        // With `acks=0` a producer gets no offset, and does not retry.
        let Some(exchange) = self.pipeline.get_mut(id).filter(|e| !e.scan.no_response) else { return };
        let Some(one_log) = numbers::logs(exchange.rule.key, cx) else { return };
        let (scan, home) = (&mut *exchange.scan, one_log.clusters.home);
        let Some(partitions) = scan.partitions.get_mut(first..) else { return };
        let mut topics = Vec::new();
        for of_topic in partitions.chunk_by_mut(|a, b| a.topic == b.topic) {
            let Some(name) = &scan.topics[of_topic[0].topic].name else { continue };
            let is_replaced = one_log.is_replaced(home, name);
            if (is_replaced || one_log.topics.is_table(name)) && !one_log.is_sealed(name) {
                let is_closed =
                    |index| is_replaced || one_log.logs.get(name, index).is_some_and(Log::awaits_end);
                for partition in of_topic.iter_mut().filter(|partition| is_closed(partition.index)) {
                    partition.refused = partition.refused.or(NonZero::new(error::NOT_LEADER_OR_FOLLOWER));
                    topics.push(name.clone());
                }
            }
        }
        topics.dedup();
        if !topics.is_empty()
            && let Some(term) = one_log.term(home)
        {
            out.signals.push(Signal::TopologyStale { cluster: term.cluster.name.clone(), topics });
        }
    }

    /// Puts into a part of a request what its cluster alone is asked.
    pub(crate) fn fill_in(&self, id: ExchangeId, part: &Part, body: &mut [u8]) {
        if self.mesh.is_some() {
            return self.fill_in_migrated(id, part, body);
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
            return self.numbered_migrated(id, peer, answer);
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
    pub(crate) fn note_cut(&mut self, id: ExchangeId, cut: &Cut, cx: &Context<'_>) {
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
            if is_missing && end.is_none_or(|end| section.offset <= end) {
                // Records were deleted. Where the log begins now will be known with the next poll.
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
            let one_log = virtual_cluster.home().one_log.as_ref()?;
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
        let one_log = self.virtual_cluster.home().one_log.iter();
        let others = one_log.flat_map(|one_log| {
            let others = one_log.clusters.live().filter(|cluster| *cluster != one_log.clusters.home);
            others.filter_map(|cluster| one_log.term(cluster))
        });
        let topics: Vec<_> = exchange.scan.topics.iter().filter_map(|topic| topic.name.clone()).collect();
        out.signals.extend(others.map(|term| {
            let cluster = term.cluster.name.clone();
            Signal::TopologyStale { cluster, topics: topics.clone() }
        }));
    }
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
    let one_log = cx.chain.one_log.as_deref();
    let Some((one_log, name)) = one_log.zip(topic.name.as_deref()) else {
        return Way::Brokers(smallvec![any]);
    };
    let log = one_log.logs.get(name, partition.index);
    let Some(clusters) = asked.clusters(log, &one_log.clusters) else { return Way::Nowhere };
    let mut brokers = SmallVec::new();
    for cluster in clusters {
        let Some(cx) = cx.on_cluster(cluster) else { return Way::Nowhere };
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
