//! Cut-through of large Fetch responses: bytes are patched as they pass and are never collected.
//!
//! All identifiers inside keep their length, but for the addresses at the very end (`NodeEndpoints`). Where they are a tagged field,
//! its tag is turned into one that no client knows; where they are an array, it becomes an empty one, and its bytes such a tagged
//! field. The content is blanked, which reveals nothing to the client and keeps the frame's size.

use crate::{
    Now, limits,
    log::Section,
    rules::{
        Intake, View, error_text,
        named_ends::NamedEnds,
        numbers::{self, response::Numbers},
        request::Scan,
    },
    session::{
        Output, Peer, Session,
        links::{Purpose, correlation_id},
        pipeline::exchange::{Exchange, State},
        traffic::{followers::Redirects, tally::Tally},
    },
};
use pointsman_wire::{
    ApiKey,
    batch::{BatchHeader, Batches, PARTITION_LEADER_EPOCH_AT},
    cursor::{Cursor, Event, Kind},
    error::DecodeError,
    header,
    schema::Entity,
};
use uuid::Uuid;

/// Bytes of a frame, size included, that [`Session::begin_stream`] needs.
pub const STREAM_HEAD: usize = 64;
/// A tag of the response's root that no version of Kafka uses.
const UNKNOWN_TAG: u8 = 0x7f;

impl Session {
    /// How to take in a response frame of a broker with `size` bytes after the size prefix.
    pub fn intake(&self, peer: Peer, size: usize) -> Intake {
        if let Some((branch, known)) = self.branch_of(peer) {
            return self.intake_of_branch(peer, branch.intake(known, size), size);
        }
        let due = self.links.get(&peer).and_then(|link| link.due().next());
        let exchange = due.and_then(|purpose| match purpose {
            Purpose::Exchange { id, poll: None } => Some(*id),
            _ => None,
        });
        let whole = |e: &&Exchange| {
            matches!(e.rule.key, ApiKey::FETCH | ApiKey::SHARE_FETCH) && matches!(e.state, State::Whole)
        };
        let fetch = exchange.and_then(|id| self.exchange_of(id)).filter(whole);
        let amended = fetch.is_some_and(|e| {
            e.amendment.is_some()
                || (e.rule.key == ApiKey::SHARE_FETCH && self.has_copies())
                || exchange.is_some_and(|id| self.awaits_copy(id))
        });
        if fetch.is_none() || amended {
            let is_part =
                |p: &Purpose| matches!(p, Purpose::Exchange { poll: Some(_), .. } | Purpose::Spare { .. });
            let part_of_fetch = due.is_some_and(is_part);
            let waits = self.pipeline.is_heavy() && exchange.is_some_and(|id| !self.is_first(id));
            let max =
                if part_of_fetch || amended { limits::MAX_REQUEST } else { limits::MAX_CONTROL_RESPONSE };
            return match size {
                _ if size > max => Intake::TooLarge,
                _ if waits => Intake::Wait,
                _ => Intake::Collect,
            };
        }
        match size {
            _ if size <= limits::COLLECT_RESPONSE => Intake::Collect,
            _ if size > limits::MAX_RESPONSE => Intake::TooLarge,
            _ if exchange.is_some_and(|id| self.is_first(id)) => Intake::Stream,
            _ => Intake::Wait,
        }
    }

    /// Starts to pass the response of a broker through. `frame` holds its first bytes, size included, and gets the client's correlation
    /// id. The bytes before [`Stream::body_at`] can go to the client at once.
    pub fn begin_stream(&mut self, peer: Peer, frame: &mut [u8]) -> Result<Stream, DecodeError> {
        let mut stream = match self.mesh {
            Some(_) => self.begin_stream_of_branch(peer, frame)?,
            None => self.begin_own_stream(peer, frame)?,
        };
        stream.tally = self.begin_tally(&mut frame[stream.body_at..], stream.len);
        Ok(stream)
    }

    fn begin_own_stream(&mut self, peer: Peer, frame: &mut [u8]) -> Result<Stream, DecodeError> {
        let gone = DecodeError::Truncated { needed: STREAM_HEAD, left: frame.len() };
        let view = View::of(&self.views, peer).ok_or(gone)?;
        let due = self.links.get(&peer).ok_or(gone)?.purpose_of(correlation_id(frame)?)?;
        let &Purpose::Exchange { id, .. } = due else { return Err(gone) };
        let exchange = self.exchange(id).ok_or(gone)?;
        exchange.state = State::Streaming;
        let (key, version, foreign) =
            (exchange.rule.key, exchange.version, exchange.scan.foreign_ids.clone());
        let correlation = exchange.correlation;
        let message = key.response(version)?;
        let body_at = 4 + header::response_header_len(key.0, version).len_in(&frame[4..])?.ok_or(gone)?;
        let size = frame.get(..4).and_then(|b| <[u8; 4]>::try_from(b).ok()).map_or(0, u32::from_be_bytes);
        let len = (size as usize + 4).saturating_sub(body_at);
        self.remember_fetch_session(id, peer, &frame[body_at..]);
        let exchange = self.exchange(id).ok_or(gone)?;
        frame[4..8].copy_from_slice(&correlation.to_be_bytes());
        let cursor = Cursor::new(message, version, len);
        let numbers = numbers::logs(key, &view.context()).is_some().then(|| {
            // Nothing else looks at it any more.
            Numbered { numbers: Numbers::default(), scan: std::mem::take(&mut exchange.scan) }
        });
        let named = NamedEnds::of(key, &view.context());
        let followers = self.reads.followers.as_ref().filter(|_| key == ApiKey::FETCH);
        let mask = Vec::new().into_iter();
        Ok(Stream {
            body_at,
            len,
            cursor,
            view,
            foreign,
            numbers,
            named,
            batches: None,
            tally: None,
            redirects: followers.map(|followers| Box::new(followers.redirects(peer))),
            hidden: false,
            mask,
            done: false,
        })
    }

    /// Counts a complete stream for usage and limits. [`end_stream`](Self::end_stream) follows.
    pub fn count_stream(&mut self, stream: &Stream, now: Now) {
        if let Some(tally) = &stream.tally {
            self.end_tally(tally, now);
        }
    }

    /// The stream of a broker is complete.
    pub fn end_stream(&mut self, peer: Peer, now: Now, out: &mut Output) {
        if self.mesh.is_some() {
            return self.end_stream_of_branch(peer, now, out);
        }
        let pending = self.links.get_mut(&peer).and_then(|link| link.skip());
        if let Some(Purpose::Exchange { id, .. }) = pending
            && let Some(exchange) = self.exchange(id)
        {
            exchange.state = State::Silent;
            self.mark_answer(id, peer, &[], now);
        }
        self.flush(now, out);
    }
}

/// A response on its way through.
pub struct Stream {
    /// Where the body starts in the frame.
    pub body_at: usize,
    /// Bytes of the body.
    len: usize,
    cursor: Cursor,
    view: View,
    foreign: Vec<Uuid>,
    /// Offsets are replaced too.
    numbers: Option<Numbered>,
    named: Option<NamedEnds>,
    batches: Option<Batches>,
    /// What has passed, where traffic is governed.
    tally: Option<Box<Tally>>,
    redirects: Option<Box<Redirects>>,
    /// Endpoints are passing.
    hidden: bool,
    /// What is written in their place; zeros follow.
    mask: std::vec::IntoIter<u8>,
    done: bool,
}

/// What the offsets of an answer are replaced by.
struct Numbered {
    numbers: Numbers,
    scan: Box<Scan>,
}

impl Numbered {
    fn section(&self) -> Option<Section> {
        self.numbers.section(&self.scan)
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").field("position", &self.cursor.position()).field("done", &self.done).finish()
    }
}

impl Stream {
    /// Whether the whole body has passed.
    pub fn is_done(&self) -> bool {
        self.done
    }

    /// Whether records are passing of which each batch header must be read.
    pub fn reads_batches(&self) -> bool {
        self.batches.is_some()
    }

    /// Patches `bytes`, the body from where the last call stopped, and returns how many of them can go to the client.
    pub fn advance(&mut self, bytes: &mut [u8]) -> Result<usize, DecodeError> {
        let start = self.cursor.position();
        loop {
            let at = self.cursor.position() - start;
            if self.batches.is_some() {
                let passed = self.pass_records(&mut bytes[at..])?;
                if self.cursor.blob_left() > 0 {
                    return Ok(at + passed);
                }
                self.batches = None;
                continue;
            }
            let Some(event) = self.cursor.next(&bytes[at..])? else { return Ok(at) };
            if matches!(event.kind, Kind::End) {
                self.done = true;
                return Ok(self.cursor.position() - start);
            }
            let bytes = &mut bytes[event.at - start..event.at - start + event.len];
            if let Some(redirects) = &mut self.redirects {
                redirects.event(&event, bytes, &self.view.context());
            }
            if let Some(named) = &mut self.named {
                named.event(&event, bytes, &self.view.context());
            }
            self.patch(&event, bytes);
            if let Some(Numbered { numbers, scan }) = &mut self.numbers
                && Numbers::reads(&event)
            {
                numbers.event(ApiKey::FETCH, &event, bytes, scan, &self.view.context());
            }
            if let Some(tally) = &mut self.tally {
                tally.event(&event, bytes);
            }
        }
    }

    /// How many of the next bytes go to the client as they are, whatever they are: the kernel may move them.
    pub fn movable(&self) -> usize {
        let left = if self.hidden { 0 } else { self.cursor.blob_left() };
        self.batches.as_ref().map_or(left, |batches| left.min(batches.body_left()))
    }

    /// So many of the [`movable`](Self::movable) bytes have been moved.
    pub fn moved(&mut self, len: usize) {
        self.cursor.skip(len);
        if let Some(batches) = &mut self.batches {
            batches.skip(len);
        }
    }

    /// Patches and counts the batches that have arrived, and returns how many bytes have passed. A batch header passes only whole.
    #[inline(never)]
    fn pass_records(&mut self, bytes: &mut [u8]) -> Result<usize, DecodeError> {
        let Some(batches) = &mut self.batches else { return Ok(0) };
        let (cx, mut tally) = (self.view.context(), self.tally.as_deref_mut());
        let section = self.numbers.as_ref().and_then(Numbered::section);
        let passed = batches.patch_headers(
            bytes,
            #[inline(always)]
            |bytes, complete| {
                if let Some(header) = BatchHeader::parse(bytes) {
                    if let Some(tally) = &mut tally {
                        tally.batch(&header, complete);
                    }
                    let epoch = cx.virtual_epoch(header.partition_leader_epoch);
                    bytes[PARTITION_LEADER_EPOCH_AT..][..4].copy_from_slice(&epoch.to_be_bytes());
                }
                if let Some(section) = &section {
                    numbers::response::batch(section, bytes);
                }
            },
        )?;
        Ok(self.cursor.skip(passed))
    }

    fn patch(&mut self, event: &Event, bytes: &mut [u8]) {
        match event.kind {
            Kind::Blob { len: Some(len) } if len > 0 && event.field.name == "Records" => {
                let patched = self.view.context().active.epoch_base != 0
                    || self.numbers.as_ref().and_then(Numbered::section).is_some();
                let counted = self.tally.as_ref().is_some_and(|tally| tally.is_exact);
                self.batches = (patched || counted).then(|| Batches::new(len as usize));
            }
            Kind::TagStart { .. } if event.field.name == "NodeEndpoints" => {
                bytes[0] = UNKNOWN_TAG;
                self.hidden = true;
            }
            Kind::TagEnd if event.field.name == "NodeEndpoints" => self.hidden = false,
            _ if self.hidden => bytes.fill_with(|| self.mask.next().unwrap_or(0)),
            Kind::ArrayStart { count: Some(1..) } if event.field.name == "NodeEndpoints" => {
                padded_uvarint(bytes, 1);
                self.hidden = true;
                self.mask = unknown_tag(self.len - event.at - event.len).into_iter();
            }
            Kind::Scalar => self.patch_scalar(event, bytes),
            Kind::Text { prefix, null: false } if event.field.name.ends_with(error_text::FIELD) => {
                let text = &mut bytes[usize::from(prefix)..];
                if error_text::names_cluster(&String::from_utf8_lossy(text), &self.view.context()) {
                    text.fill(b'.');
                }
            }
            _ => {}
        }
    }

    fn patch_scalar(&self, event: &Event, bytes: &mut [u8]) {
        let cx = self.view.context();
        match event.field.entity {
            Entity::BrokerId => bytes.copy_from_slice(&cx.slot(read_i32(bytes)).to_be_bytes()),
            Entity::LeaderEpoch => bytes.copy_from_slice(&cx.virtual_epoch(read_i32(bytes)).to_be_bytes()),
            Entity::TopicId => {
                let Ok(real) = Uuid::from_slice(bytes) else { return };
                if real.is_nil() || self.foreign.binary_search(&real).is_ok() {
                    return;
                }
                let name = cx.topology.topic_names.get(&real);
                let ids = &cx.virtual_cluster.topic_ids;
                let id = name.map_or(Uuid::nil(), |n| ids.to_virtual(&cx.active.cluster.name, n, real));
                bytes.copy_from_slice(id.as_bytes());
            }
            _ => {}
        }
    }
}

/// The head of a root's tag section of `room` bytes, endpoints and former tags together, that holds nothing but one unknown tag.
fn unknown_tag(room: usize) -> Vec<u8> {
    const COUNT: u8 = 1;
    let fits = |len: &usize| room.saturating_sub(2 + len) >> (7 * len) == 0;
    let size_len = (1..5).find(fits).unwrap_or(5);
    let mut head = vec![COUNT, UNKNOWN_TAG];
    head.resize(2 + size_len, 0);
    padded_uvarint(&mut head[2..], room.saturating_sub(2 + size_len));
    head
}

/// Writes a varint that takes all of `place`.
fn padded_uvarint(place: &mut [u8], value: usize) {
    let last = place.len().saturating_sub(1);
    for (number, byte) in place.iter_mut().enumerate() {
        let bits = u8::try_from(value >> (7 * number) & 0x7f).unwrap_or(0);
        *byte = if number == last { bits } else { bits | 0x80 };
    }
}

fn read_i32(bytes: &[u8]) -> i32 {
    bytes.try_into().map_or(-1, i32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_tag_fills_whatever_room_there_was() {
        for room in (4..40).chain(120..140).chain(16_380..16_400).chain([1 << 21, 5_000_000]) {
            let head = unknown_tag(room);
            let size = head[2..].iter().rev().fold(0, |size, byte| size << 7 | usize::from(byte & 0x7f));
            assert_eq!((head[0], head[1], head.len() + size), (1, UNKNOWN_TAG, room));
            let (last, others) = head[2..].split_last().expect("a size");
            assert!(last & 0x80 == 0 && others.iter().all(|byte| byte & 0x80 != 0), "{room}");
        }
    }
}
