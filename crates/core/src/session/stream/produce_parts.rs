//! The parts of a Produce request that is cut through: where the records of each partition go, and the frame around them.

use crate::{
    Now, limits,
    rules::{
        Context, Side, View, error,
        request::{Scan, TopicRef},
    },
    session::{
        ExchangeId, Outgoing, Output, Peer, Session,
        links::Purpose,
        pipeline::exchange::{Part, State},
        producers::opening::{self, Checked},
        refuse::{self, Cause},
        stream::produce::{Body, Incoming},
    },
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    batch::{Batches, HEADER_LEN},
    write::Writer,
};

/// Where the records of a partition go.
enum Decision {
    Broker(Peer),
    Refused(i16),
    Nowhere,
    /// For a topology.
    Wait,
    /// For the leader to say whether they open its log, at most until then.
    Lookup(Now),
}

impl Session {
    /// Decides where the records go that come next, when enough of them is there. Returns whether it is decided.
    pub(crate) fn settle(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        input: &[u8],
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> bool {
        if self.mesh.is_some() {
            return self.settle_in_mesh(incoming, body, now, out);
        }
        let Some(first) = input.get(..HEADER_LEN.min(body.cursor.blob_left())) else { return false };
        if let Some(partition) = self.exchange(body.id).and_then(|e| e.scan.partitions.last_mut()) {
            partition.note_batch(first);
        }
        self.authorize_batch(body, out);
        if let Err(why) =
            self.apply_produce_settings_to_batch(body.id, &mut body.prelude, first, body.cursor.blob_left())
        {
            out.close_for(why);
            return false;
        }
        self.attend_batch(body.id, self.last_partition(body.id), now, out);
        if body.held && self.is_settling() {
            incoming.until = Some(now + limits::HOLD_POLL);
            return false;
        }
        if !incoming.expired {
            self.redirect(body.id, self.last_partition(body.id), cx, now);
        }
        if self.is_governed()
            && !incoming.expired
            && let Some(until) = self.govern_batch(body, first, now, out)
        {
            (incoming.until, body.held) = (Some(until), true);
            return false;
        }
        if std::mem::take(&mut body.held) {
            incoming.until = None;
        }
        self.refuse_behind(body.id, self.last_partition(body.id));
        self.refuse_replaced(body.id, self.last_partition(body.id), cx, out);
        match self.decide(incoming, body, cx, now, out) {
            Decision::Lookup(until) => {
                incoming.until = Some(until);
                return false;
            }
            Decision::Wait => {
                if incoming.until.is_none() {
                    incoming.until = Some(now + limits::LOOKUP_WAIT);
                    self.stale_topics(body.id, true, out);
                }
                return false;
            }
            Decision::Broker(to) => {
                let patched = self.views.of(to).is_some_and(|cx| !cx.active.producer_ids.pass());
                body.batches = patched.then(|| Batches::new(body.cursor.blob_left()));
                self.begin_part(incoming, body, to, out);
            }
            Decision::Refused(code) => {
                body.refused.entry(code).or_default().push(self.last_partition(body.id));
            }
            Decision::Nowhere => {}
        }
        incoming.until = None;
        body.undecided = false;
        if body.cursor.blob_left() == 0 {
            incoming.end_part(body, out);
        }
        true
    }

    fn decide(
        &mut self,
        incoming: &Incoming,
        body: &mut Body,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Decision {
        if incoming.expired {
            return Decision::Nowhere;
        }
        let Some(scan) = self.scan(body.id) else { return Decision::Nowhere };
        let Some(partition) = scan.partitions.last() else { return Decision::Nowhere };
        if let Some(code) = partition.refused {
            return Decision::Refused(code.get());
        }
        let Some(topic) = scan.topics.get(partition.topic) else { return Decision::Nowhere };
        let topic = topic.name.as_ref();
        let leader = topic.and_then(|t| cx.leader(t, partition.index));
        let missing = leader.is_none() && topic.is_some_and(|t| !cx.topology.topics.contains_key(t));
        let number = scan.partitions.len() - 1;
        if missing
            && !self.client.arrivals.looks_up((body.id, number))
            && incoming.until.is_none_or(|until| now < until)
        {
            return Decision::Wait;
        }
        let Some(peer) = leader.or_else(|| self.any(body.id, &[], cx)) else {
            return Decision::Refused(error::NOT_LEADER_OR_FOLLOWER);
        };
        if opening::has_arrivals(cx) {
            body.opening = match self.check_openings((body.id, number), cx, now, out) {
                Checked::Unchanged => None,
                Checked::Waits(until) => return Decision::Lookup(until),
                Checked::Opens(opens) => opens.get(&number).copied(),
            };
        }
        let Some(scan) = self.scan(body.id) else { return Decision::Nowhere };
        let refused = scan.partitions[number].refused.map(i16::from);
        let refusal = refused.or_else(|| self.refusal(scan, number, peer, now));
        refusal.map_or(Decision::Broker(peer), Decision::Refused)
    }

    fn scan(&self, id: ExchangeId) -> Option<&Scan> {
        self.exchange_of(id).map(|e| &*e.scan)
    }

    /// The topic and partition whose records are coming in.
    pub(crate) fn place(&self, id: ExchangeId) -> Option<(&TopicRef, i32)> {
        let scan = self.scan(id)?;
        let partition = scan.partitions.last()?;
        Some((scan.topics.get(partition.topic)?, partition.index))
    }

    pub(crate) fn last_partition(&self, id: ExchangeId) -> usize {
        self.scan(id).map_or(0, |s| s.partitions.len().saturating_sub(1))
    }

    /// Everything before the records leaves.
    pub(crate) fn begin_part(&mut self, incoming: &mut Incoming, body: &Body, to: Peer, out: &mut Output) {
        let chosen = vec![self.last_partition(body.id)];
        let answered = !self.scan(body.id).is_some_and(|s| s.no_response);
        let purpose = answered.then_some(Purpose::Exchange { id: body.id, poll: None });
        let correlation = self.links.entry(to).or_default().note(purpose);
        if let Some(State::Merging(merge)) = self.exchange(body.id).map(|e| &mut e.state)
            && answered
        {
            merge.outstanding.push_back(Part { peer: to, chosen });
        }
        incoming.to = Some(to);
        out.sends.push(Outgoing { to, frame: body.head(correlation).into(), answered });
    }

    /// All of the request has come.
    pub(crate) fn received(&mut self, incoming: Incoming, now: Now, out: &mut Output) {
        let Some(body) = incoming.body else { return };
        let id = body.id;
        self.metrics.splits.add(u64::from(!body.whole));
        self.note_received(id, now);
        let Some(scan) = self.scan(id).cloned() else { return };
        if incoming.expired && self.mesh.is_none() && self.virtual_cluster.home().waits(Side::Produce) {
            // It is refused with everything else when the switch is over.
            if let Some(exchange) = self.exchange(id) {
                exchange.state = State::Parked;
            }
            return;
        }
        if incoming.expired || (scan.no_response && !body.refused.is_empty()) {
            self.refuse(id, Cause::Switch, now, out);
            return self.flush(now, out);
        }
        let view = self.view(Side::Produce);
        let cx = view.as_ref().map(View::context);
        self.note_refused(&scan, &body.refused, now);
        let api = (ApiKey::PRODUCE, body.version);
        let refused = body.refused.iter().filter_map(|(code, chosen)| {
            refuse::partitions(api, body.shape, &scan, Some(chosen), *code, cx.as_ref())
        });
        if let Some(exchange) = self.exchange(id) {
            match &mut exchange.state {
                _ if scan.no_response => exchange.state = State::Silent,
                State::Merging(merge) => {
                    merge.parts.extend(refused);
                    merge.open = false;
                }
                _ => {}
            }
        }
        self.complete_merge(id, now, out);
        self.flush(now, out);
    }
}

impl Incoming {
    /// A piece of the frame in progress, if there is one.
    pub(crate) fn piece(&self, bytes: Bytes, out: &mut Output) {
        if let Some(to) = self.to.filter(|_| !bytes.is_empty()) {
            // The first piece already declared whether a response will come.
            out.sends.push(Outgoing { to, frame: bytes, answered: false });
        }
    }

    /// The records of a partition are through. What follows them is the client's own, or in a part the empty tag sections.
    pub(crate) fn end_part(&mut self, body: &Body, out: &mut Output) {
        if !body.whole {
            self.piece(Bytes::from_static(&[0; 3][..body.tail()]), out);
            self.to = None;
        }
    }
}

impl Body {
    /// The head of the frame for the partition whose records come next.
    fn head(&self, correlation: i32) -> Vec<u8> {
        let mut head = self.header.to_vec();
        head.extend_from_slice(&self.prelude);
        Writer::new(&mut head).array_len(Some(1), self.flexible);
        head.extend_from_slice(&self.topic);
        Writer::new(&mut head).array_len(Some(1), self.flexible);
        head.extend_from_slice(&self.index);
        head.extend_from_slice(&self.length);
        let records = self.cursor.blob_left();
        let rest = if self.whole { self.len - self.cursor.position() - records } else { self.tail() };
        let size = u32::try_from(head.len() - 4 + records + rest).unwrap_or(u32::MAX);
        head[..4].copy_from_slice(&size.to_be_bytes());
        head[8..12].copy_from_slice(&correlation.to_be_bytes());
        head
    }

    /// Bytes after the records of a part: the tag sections of partition, topic and request.
    fn tail(&self) -> usize {
        if self.flexible { 3 } else { 0 }
    }
}
