//! The parts of a Produce request that is cut through: each batch passes the [stages](crate::session::stages), and gets a frame of its own.

use crate::{
    Now,
    cluster::topology::Topic,
    rules::{
        Context, Side, View,
        request::{Scan, TopicRef},
    },
    session::{
        Close, ExchangeId, Outgoing, Output, Peer, Session,
        links::Purpose,
        pipeline::exchange::{Part, State},
        refuse::{self, Cause},
        stages::{Form, Hold, Request, Stop, Streamed},
        stream::produce::{Body, Incoming},
    },
    support::error,
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    batch::{Batches, HEADER_LEN},
    write::Writer,
};

impl Session {
    /// Runs the client's stages, once everything before the topics has come. Returns whether the request goes on.
    pub(crate) fn pass_client_stages(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        now: Now,
        out: &mut Output,
    ) -> bool {
        if self.client.is_branch {
            return true;
        }
        let verdict = self.client_stages(&mut body.request(0, &[], now, out));
        verdict.map_err(|stop| incoming.stop(stop, out)).is_ok()
    }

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
        let Some(records) = input.get(..HEADER_LEN.min(body.cursor.blob_left())) else { return false };
        if self.mesh.is_some() {
            return self.settle_in_mesh(incoming, body, records, now, out);
        }
        let (id, number, held) = (body.id, self.last_partition(body.id), body.hold.take());
        let lookup = Hold::lookup(now);
        let lookup = Hold { until: *body.lookup_until.get_or_insert(lookup.until), ..lookup };
        let mut request = body.request(number, records, now, out);
        request.hold = held.unwrap_or(lookup);
        if incoming.expired {
            // It is only read, so that the order guard learns of its batches.
            let _ = self.exchange(id).map(|exchange| request.form.translate(exchange, cx));
        } else {
            // As for a whole request, only the send stages run again after a hold.
            if held.is_none()
                && let Err(stop) = self.chain_stages(&mut request, cx)
            {
                incoming.stop(stop, out);
                return false;
            }
            if let Err(hold) = self.send_stages(&mut request, cx) {
                (body.hold, incoming.until) = (Some(hold), Some(hold.until));
                return false;
            }
            body.opening = request.form.opening;
            self.send_or_refuse(incoming, body, cx, out);
        }
        incoming.until = None;
        body.undecided = false;
        if body.cursor.blob_left() == 0 {
            incoming.end_part(body, out);
        }
        true
    }

    /// Begins the frame for records that have passed the stages, unless those have refused them.
    fn send_or_refuse(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        cx: &Context<'_>,
        out: &mut Output,
    ) {
        let Some((scan, (topic, index))) = self.scan(body.id).zip(self.place(body.id)) else { return };
        let number = scan.partitions.len() - 1;
        let broker = match scan.partitions[number].refused {
            Some(code) => Err(code.get()),
            None => self
                .broker_of_batch(body.id, topic.name.as_deref(), index, cx)
                .ok_or(error::NOT_LEADER_OR_FOLLOWER),
        };
        let to = match broker {
            Ok(to) => to,
            Err(code) => return body.refused.entry(code).or_default().push(number),
        };
        // The topic may have become known while its records waited.
        if topic.name.is_some()
            && scan.foreign_ids.binary_search(&topic.virtual_id).is_ok()
            && let Some(real) = TopicRef::identified(topic.virtual_id, cx).1.and_then(Topic::real_id)
        {
            body.topic = Bytes::copy_from_slice(real.as_bytes());
        }
        let patched = self.views.of(to).is_some_and(|cx| !cx.active.producer_ids.pass());
        body.batches = patched.then(|| Batches::new(body.cursor.blob_left()));
        self.begin_part(incoming, body, to, out);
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
        self.pipeline.weigh(id);
        let Some(scan) = self.scan(id).cloned() else { return };
        if incoming.expired && self.mesh.is_none() && self.virtual_cluster.home().waits(Side::Produce) {
            // It is refused with everything else when the switch is over.
            if let Some(exchange) = self.exchange(id) {
                exchange.state = State::Parked;
            }
            return;
        }
        if self.mesh.is_some() && scan.no_response && !body.has_route && !body.refused.is_empty() {
            return out.close_for(Close::of_unrouted());
        }
        if incoming.expired {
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
    /// A stage has ended the request. Nothing more of it goes anywhere.
    fn stop(&mut self, stop: Stop, out: &mut Output) {
        self.expire();
        if let Stop::Close(why) = stop {
            out.close_for(why);
        }
    }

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
    /// The request as stages see it, at the partition with this number. `records`: the start of its records.
    pub(crate) fn request<'a>(
        &'a mut self,
        number: usize,
        records: &'a [u8],
        now: Now,
        out: &'a mut Output,
    ) -> Request<'a, Streamed<'a>> {
        let (header, prelude, len) = (&self.header[..], &mut self.prelude[..], self.cursor.blob_left());
        let form = Streamed { header, prelude, number, records, len, opening: None };
        Request::new(self.id, (ApiKey::PRODUCE, self.version), form, now, out)
    }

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
