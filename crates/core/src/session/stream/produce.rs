//! Cut-through of large Produce requests: a request is routed while it comes in and is never collected.
//!
//! The session reads only the fields before a partition's records and the header of the first batch. Then the leader is known
//! and the records pass. A request for one partition goes to its leader as it is. Of several, each becomes a request of its own,
//! whose length is known as soon as the length of its records is; their answers are merged. Tagged fields that no schema knows
//! pass in the first case only, because in the second they come after the length was sent.
//!
//! A broker that fails, or a switch, in the midst of a frame never ends the reading of it: what is left of it is dropped, and the
//! answer is given when all of it has come. Half a frame for a broker is only ever followed by the end of that connection.

use crate::{
    Now,
    cluster::topology::Topic,
    limits,
    producers::openings,
    rules::{
        Context, Partitions, Route, Side, View,
        request::{self, PartitionRef, Scan, TopicRef},
    },
    session::{
        ExchangeId, Output, Peer, Session,
        links::Purpose,
        output::bad_request,
        pipeline::exchange::{Asked, Merge, State},
        stages::Hold,
    },
    snapshot::ChainIndex,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    batch::{BatchEvent, Batches},
    cursor::{Cursor, Event, Kind},
    header,
    schema::Message,
    tables::{self, produce_request as ids},
};
use std::collections::{BTreeMap, VecDeque};
use uuid::Uuid;

/// A Produce request that is coming in.
pub(crate) struct Incoming {
    /// Bytes of the frame after its size.
    pub(crate) size: usize,
    /// What is known once the header has come. Boxed, because every session has room for the rest, and this is large.
    pub(crate) body: Option<Box<Body>>,
    /// Nothing of it goes anywhere any more; it is refused when all of it has come.
    pub(crate) expired: bool,
    /// The broker that gets the records that come next, while its frame is incomplete.
    pub(crate) to: Option<Peer>,
    /// How long to wait for a topology that knows its leader, or until a limit is asked again.
    pub(crate) until: Option<Now>,
}

pub(crate) struct Body {
    pub(crate) id: ExchangeId,
    pub(crate) shape: &'static Partitions,
    pub(crate) version: i16,
    pub(crate) flexible: bool,
    pub(crate) cursor: Cursor,
    pub(crate) len: usize,
    /// The client's header, size included.
    pub(crate) header: Bytes,
    /// From the start of the body to the topics.
    pub(crate) prelude: Vec<u8>,
    /// The name or (real) id of the topic.
    pub(crate) topic: Bytes,
    pub(crate) index: Bytes,
    /// The length prefix of the records.
    pub(crate) length: Bytes,
    /// Records of this partition have begun, and where they go is not decided.
    pub(crate) undecided: bool,
    /// Why a stage holds them.
    pub(crate) hold: Option<Hold>,
    /// Until when the partitions of this topic wait for a topology that has it.
    pub(crate) lookup_until: Option<Now>,
    /// In a mesh: one of the topics so far has a route.
    pub(crate) has_route: bool,
    /// What comes next is of a partition's records.
    pub(crate) amid_records: bool,
    /// The number of topics; none until it has been read from the request.
    pub(crate) topics: Option<usize>,
    /// How many were announced so far.
    pub(crate) partitions: usize,
    /// One partition is all there is.
    pub(crate) whole: bool,
    pub(crate) refused: BTreeMap<i16, Vec<usize>>,
    /// The batches that are passing, where their producer ids must be patched.
    pub(crate) batches: Option<Batches>,
    /// The id under which the next batch opens its log.
    pub(crate) opening: Option<i64>,
}

impl std::fmt::Debug for Incoming {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Incoming").field("size", &self.size).field("to", &self.to).finish_non_exhaustive()
    }
}

/// Why a pass over what has come stopped.
enum Stop {
    /// More bytes are needed, or the leader of a partition.
    Suspended,
    /// That was all of it.
    Complete,
}

impl Incoming {
    pub(crate) fn is(&self, id: ExchangeId) -> bool {
        self.body.as_ref().is_some_and(|b| b.id == id)
    }

    /// Whether half a frame has gone to a broker.
    pub(crate) fn goes_to(&self, peer: Peer) -> bool {
        self.to == Some(peer)
    }

    /// The connection to a broker is gone, where `last` was asked last. Returns whether only half of that has left.
    pub(crate) fn cut(&mut self, peer: Peer, last: Option<&Purpose>) -> bool {
        if !self.goes_to(peer) {
            return false;
        }
        self.to = None;
        matches!(last, Some(Purpose::Exchange { id, .. }) if self.is(*id))
    }

    pub(crate) fn expire(&mut self) {
        self.expired = true;
        self.to = None;
        self.until = None;
    }

    pub(crate) fn is_held(&self) -> bool {
        self.body.as_ref().and_then(|body| body.hold).is_some_and(|hold| hold.asked == Asked::Admission)
    }

    pub(crate) fn waits(&self) -> bool {
        self.until.is_some()
    }

    pub(crate) fn until(&self) -> Option<Now> {
        self.until
    }
}

impl Session {
    /// Whether a request of `size` bytes after its size prefix is to be fed in pieces.
    pub fn passes(key: i16, size: usize) -> bool {
        key == ApiKey::PRODUCE.0 && size > limits::COLLECT_REQUEST
    }

    /// A request of `size` bytes after its size prefix comes next, and is fed with [`receive`](Self::receive).
    pub fn begin(&mut self, size: usize) {
        self.incoming = Some(Incoming { size, body: None, expired: false, to: None, until: None });
    }

    /// Whether a request is being fed in pieces.
    pub fn is_receiving(&self) -> bool {
        self.incoming.is_some()
    }

    /// Takes from `input` what can be used of the request that [`begin`](Self::begin) announced; it starts with the size prefix.
    /// Returns whether the request is complete; what is left of `input` is the next one then.
    pub fn receive(&mut self, input: &mut BytesMut, now: Now, out: &mut Output) -> bool {
        let Some(mut incoming) = self.incoming.take() else { return false };
        incoming.expired |= self.mesh.is_none() && self.serving(Side::Produce).is_none();
        let stop = self.pass(&mut incoming, input, now, out);
        match stop {
            Ok(Stop::Complete) => self.received(incoming, now, out),
            Ok(Stop::Suspended) => self.incoming = Some(incoming),
            Err(detail) => {
                bad_request(detail, out);
                self.incoming = Some(incoming);
            }
        }
        self.deliver(now, out);
        self.incoming.is_none()
    }

    /// How many of the next bytes of the request that is coming in go to a broker as they are, whatever they are, and to which: the
    /// kernel may move them, after everything that was sent there before.
    pub fn movable(&self) -> Option<(Peer, usize)> {
        let incoming = self.incoming.as_ref()?;
        let (to, body) = incoming.to.zip(incoming.body.as_ref())?;
        let left = if body.undecided || !body.amid_records { 0 } else { body.cursor.blob_left() };
        let left = body.batches.as_ref().map_or(left, |batches| left.min(batches.body_left()));
        let (to, left) = if self.mesh.is_some() { self.movable_by_branch(to, left)? } else { (to, left) };
        (left > 0).then_some((to, left))
    }

    /// So many of the [`movable`](Self::movable) bytes have been moved.
    pub fn moved(&mut self, len: usize, out: &mut Output) {
        self.moved_by_branch(len, out);
        let Some(incoming) = &mut self.incoming else { return };
        let Some(mut body) = incoming.body.take() else { return };
        body.cursor.skip(len);
        if let Some(batches) = &mut body.batches {
            batches.skip(len);
        }
        if body.cursor.blob_left() == 0 {
            body.amid_records = false;
            incoming.end_part(&body, out);
        }
        incoming.body = Some(body);
        self.hand_on(out);
    }

    fn pass(
        &mut self,
        incoming: &mut Incoming,
        input: &mut BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<Stop, String> {
        let mut body = match incoming.body.take() {
            Some(body) => body,
            None => match self.open(incoming, input, now, out)? {
                Some(body) => body,
                None => return Ok(Stop::Suspended),
            },
        };
        let stop = self.walk(incoming, &mut body, input, now, out);
        incoming.body = Some(body);
        stop
    }

    /// Reads the header, once it is there, and opens the exchange.
    fn open(
        &mut self,
        incoming: &Incoming,
        input: &mut BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<Option<Box<Body>>, String> {
        let frame = input.get(4..input.len().min(4 + incoming.size)).unwrap_or_default();
        let Some(header) = header::request_header_partial(frame).map_err(|e| e.to_string())? else {
            let too_long = input.len() > limits::STREAMED_HEADER;
            let message = || format!("a request header of more than {} bytes", limits::STREAMED_HEADER);
            return if too_long { Err(message()) } else { Ok(None) };
        };
        self.track_header(&header);
        let (key, version, correlation, len) =
            (header.key, header.version, header.correlation_id, header.len);
        let message: &'static Message =
            tables::request(key, version).ok_or("the tables lack this version")?;
        let Some((id, rule)) = self.admit(key, version, Side::Produce, correlation, now, out) else {
            return Ok(None);
        };
        let Route::Leaders(shape) = rule.route else { return Err("not a Produce request".into()) };
        let since = self.serving(Side::Produce).map(|a| a.since).filter(|_| self.mesh.is_none());
        if let Some(exchange) = self.exchange(id) {
            exchange.since = since;
            let (outstanding, parts) = (VecDeque::new(), Vec::new());
            exchange.state = State::Merging(Merge { outstanding, parts, deadline: None, open: true });
        }
        Ok(Some(Box::new(Body {
            id,
            shape,
            version,
            flexible: message.is_flexible(version),
            cursor: Cursor::new(message, version, incoming.size - len),
            len: incoming.size - len,
            header: input.split_to(4 + len).freeze(),
            prelude: Vec::new(),
            topic: Bytes::new(),
            index: Bytes::new(),
            length: Bytes::new(),
            undecided: false,
            hold: None,
            lookup_until: None,
            has_route: false,
            amid_records: false,
            topics: None,
            partitions: 0,
            whole: false,
            refused: BTreeMap::new(),
            batches: None,
            opening: None,
        })))
    }

    fn walk(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        input: &mut BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<Stop, String> {
        // Where no cluster serves, the request is dropped as it comes.
        let view = View::new(&self.views, ChainIndex::HOME, Side::Produce);
        let cx = view.context();
        loop {
            if body.undecided && !self.settle(incoming, body, input, &cx, now, out) {
                return Ok(Stop::Suspended);
            }
            let place = if body.batches.is_some() { self.place(body.id) } else { None };
            let Some(allowed) = body.patch_batches(input, place, &cx) else { return Ok(Stop::Suspended) };
            let event = body.cursor.next(&input[..allowed]).map_err(|e| format!("ProduceRequest: {e}"))?;
            let Some(event) = event else { return Ok(Stop::Suspended) };
            if matches!(event.kind, Kind::End) {
                return Ok(Stop::Complete);
            }
            let bytes = input.split_to(event.len);
            self.event(incoming, body, &event, bytes, &cx, out)?;
            let is_at_topics =
                event.field.id == ids::TOPIC_DATA && matches!(event.kind, Kind::ArrayStart { .. });
            if is_at_topics && !self.pass_client_stages(incoming, body, now, out) {
                return Ok(Stop::Suspended);
            }
        }
    }

    fn event(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        event: &Event,
        bytes: BytesMut,
        cx: &Context<'_>,
        out: &mut Output,
    ) -> Result<(), String> {
        let in_mesh = self.mesh.is_some();
        let Some(exchange) = self.exchange(body.id) else { return Ok(()) };
        let scan = &mut exchange.scan;
        match (event.field.id, event.kind) {
            _ if body.topics.is_none() && event.field.id != ids::TOPIC_DATA => {
                if event.field.id == ids::ACKS {
                    scan.no_response = bytes[..] == [0, 0];
                }
                body.prelude.extend_from_slice(&bytes);
            }
            (ids::TOPIC_DATA, Kind::ArrayStart { count }) => {
                body.topics = Some(body.limited(count)?);
            }
            (ids::TOPIC_DATA_NAME, Kind::Text { prefix, .. }) => {
                let name = std::str::from_utf8(&bytes[usize::from(prefix)..]).unwrap_or_default();
                scan.topics.push(TopicRef::named(name, cx).0);
                body.topic = bytes.freeze();
            }
            (ids::TOPIC_DATA_TOPIC_ID, Kind::Scalar) => body.topic = identified(bytes, scan, in_mesh, cx),
            (ids::TOPIC_DATA_PARTITION_DATA, Kind::ArrayStart { count }) => {
                (body.partitions, body.lookup_until) = (body.limited(count)?, None);
                body.whole = body.topics == Some(1) && body.partitions == 1;
            }
            (ids::TOPIC_DATA_PARTITION_DATA_INDEX, Kind::Scalar) => {
                let index = bytes[..].try_into().map_or(-1, i32::from_be_bytes);
                let topic = scan.topics.len().saturating_sub(1);
                scan.partitions.push(PartitionRef::new(topic, index));
                body.index = bytes.freeze();
            }
            (ids::TOPIC_DATA_PARTITION_DATA_RECORDS, Kind::Blob { .. }) => {
                body.length = bytes.freeze();
                body.undecided = true;
                body.amid_records = true;
            }
            (ids::TOPIC_DATA_PARTITION_DATA_RECORDS, Kind::Chunk { last }) => {
                incoming.piece(bytes.freeze(), out);
                if last {
                    body.amid_records = false;
                    incoming.end_part(body, out);
                }
            }
            _ if body.whole => incoming.piece(bytes.freeze(), out),
            _ => {}
        }
        Ok(())
    }
}

impl Body {
    /// Within records whose producer ids are patched, a batch header passes only whole. Returns how many bytes the cursor may see.
    fn patch_batches(
        &mut self,
        input: &mut [u8],
        place: Option<(&TopicRef, i32)>,
        cx: &Context<'_>,
    ) -> Option<usize> {
        let Some(batches) = &mut self.batches else { return Some(input.len()) };
        match batches.next(input) {
            Ok(None) => None,
            Ok(Some(BatchEvent::Header { len, header, .. })) => {
                if let Some(id) = self.opening.take() {
                    openings::patch_batch(input, id);
                } else if let Some(header) = header {
                    request::patch_batch(input, &header, self.version, place, cx);
                    request::note_forwarded(input, place, cx);
                }
                Some(len)
            }
            Ok(Some(BatchEvent::Body { len, .. })) => Some(len),
            // What follows a batch that is no batch is left as it is: the broker will refuse it.
            Ok(Some(BatchEvent::End)) | Err(_) => {
                self.batches = None;
                Some(input.len())
            }
        }
    }

    /// The number of topics or partitions, with those before.
    fn limited(&self, count: Option<u32>) -> Result<usize, String> {
        let (most, all) = (limits::STREAMED_PARTITIONS, self.partitions + count.unwrap_or(0) as usize);
        let detail = || format!("{all} topics or partitions in a large Produce request, more than {most}");
        if all > most { Err(detail()) } else { Ok(all) }
    }
}

/// Notes the topic of a virtual id; returns the real one. In a mesh it is translated by the session with its chain.
fn identified(mut bytes: BytesMut, scan: &mut Scan, in_mesh: bool, cx: &Context<'_>) -> Bytes {
    let virtual_id = Uuid::from_slice(&bytes).unwrap_or_default();
    if in_mesh {
        scan.topics.push(TopicRef { name: cx.virtual_cluster.topic_ids.name(virtual_id), virtual_id });
        return bytes.freeze();
    }
    let (topic, known) = TopicRef::identified(virtual_id, cx);
    match known.and_then(Topic::real_id) {
        Some(real) => bytes.copy_from_slice(real.as_bytes()),
        None if virtual_id.is_nil() => {}
        None => {
            let at = scan.foreign_ids.partition_point(|id| *id < virtual_id);
            scan.foreign_ids.insert(at, virtual_id);
        }
    }
    scan.topics.push(topic);
    bytes.freeze()
}
