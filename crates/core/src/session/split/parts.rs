//! From a request to its parts, one for each broker that it concerns.

use super::{
    Split,
    layout::{Layout, Names},
    merge::Answer,
};
use crate::{
    Now, limits,
    rules::{Context, Keys},
    session::{
        ExchangeId, Outgoing, Output, Peer, Session,
        links::{Poll, Purpose, Taken},
        output::bad_request,
        pipeline::exchange::{Exchange, Merge, Part, State},
        reads::logs,
        refuse,
        switch_points::positions,
    },
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey, cursor::Kind, edit::Editor, error::DecodeError, header, schema::Message,
    tables::fetch_request as fetch, write::Writer,
};
use std::{
    borrow::Cow,
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// A split Fetch is answered this long after its own `max.wait` even if a broker is silent.
const FETCH_GRACE: Duration = Duration::from_millis(100);

impl Session {
    pub(crate) fn split_partitions(
        &mut self,
        id: ExchangeId,
        frame: &[u8],
        Split { shape, groups, refused, answered }: Split,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        if groups.len() > 1 {
            self.metrics.splits.add(1);
        }
        let Some(exchange) = self.exchange(id) else { return };
        let (rule, version) = (exchange.rule, exchange.version);
        let scan = std::mem::take(&mut exchange.scan);
        let api = (rule.key, version);
        let refuse = |(code, chosen): (&i16, &Vec<usize>)| {
            refuse::partitions(api, shape, &scan, Some(chosen), *code, Some(cx))
        };
        let mut known: Vec<Answer> = refused.iter().filter_map(refuse).collect();
        if rule.key == ApiKey::LIST_OFFSETS && !answered.is_empty() {
            known.extend(logs::known(api, shape, &scan, &answered));
        } else if !answered.is_empty() {
            self.metrics.epochs_answered.add(answered.len() as u64);
            let (ends, moved) = positions::ends_of_older(api, shape, &scan, &answered, cx);
            known.extend(ends);
            self.report_moved(moved, out);
        }
        self.note_refused(&scan, &refused, now);
        let Some(exchange) = self.exchange(id) else { return };
        exchange.scan = scan;
        let names = Names {
            within: shape.within,
            items: shape.topics,
            entries: shape.partitions,
            ..Names::default()
        };
        let whole = match Whole::read(exchange, frame, names, groups.len()) {
            Ok(whole) => whole,
            Err(error) => return bad_request(error.to_string(), out),
        };
        let parts = groups.into_iter().map(|(peer, chosen)| {
            let mut frame = whole.header.to_vec();
            // Records are copied once, unless the names of the topics need more room than this.
            frame.reserve(whole.layout.size_of(&chosen) / 8 * 9 + 256);
            whole.layout.with_entries(&whole.body, &chosen, &mut frame);
            (Part { peer, chosen }, frame)
        });
        let scan = &exchange.scan;
        let wait = u64::try_from(scan.fetch.max_wait_ms.max(0)).unwrap_or(0);
        let deadline = (rule.key == ApiKey::FETCH).then(|| now + Duration::from_millis(wait) + FETCH_GRACE);
        self.send_parts(id, whole.header, parts, known, deadline, now, out);
    }

    pub(crate) fn split_keys(
        &mut self,
        id: ExchangeId,
        frame: &[u8],
        keys: &'static Keys,
        groups: BTreeMap<Peer, Vec<usize>>,
        now: Now,
        out: &mut Output,
    ) {
        self.metrics.splits.add(1);
        let Some(exchange) = self.exchange(id) else { return };
        let names = Names { items: keys.keys, ..Names::default() };
        let whole = match Whole::read(exchange, frame, names, groups.len()) {
            Ok(whole) => whole,
            Err(error) => return bad_request(error.to_string(), out),
        };
        let parts = groups.into_iter().map(|(peer, chosen)| {
            let mut frame = whole.header.to_vec();
            whole.layout.with_items(&whole.body, &chosen, &mut frame);
            (Part { peer, chosen }, frame)
        });
        self.send_parts(id, whole.header, parts, Vec::new(), None, now, out);
    }

    pub(crate) fn send_all(&mut self, id: ExchangeId, frame: &[u8], peers: Vec<Peer>, out: &mut Output) {
        let Some((header, _)) = split_header(frame) else {
            return bad_request("a request without a header".into(), out);
        };
        let parts = peers.into_iter().map(|peer| (Part { peer, chosen: Vec::new() }, frame.to_vec()));
        self.send_parts(id, header, parts, Vec::new(), None, Now::ZERO, out);
    }

    /// `known` are the answers that are known already. The frame of each part begins with the client's `header`: quotas go by the client id.
    #[allow(clippy::too_many_arguments, reason = "the one place where all kinds of splits come together")]
    pub(crate) fn send_parts(
        &mut self,
        id: ExchangeId,
        header: &[u8],
        parts: impl Iterator<Item = (Part, Vec<u8>)>,
        known: Vec<Answer>,
        deadline: Option<Now>,
        now: Now,
        out: &mut Output,
    ) {
        let mut merge = Merge { outstanding: VecDeque::new(), parts: known, deadline, open: false };
        for (part, mut frame) in parts {
            self.fill_in(id, &part, &mut frame[header.len()..]);
            self.name_topics(id, &part, &mut frame[header.len()..]);
            self.send_part(id, header, part, frame, &mut merge, out);
        }
        if let Some(exchange) = self.exchange(id) {
            exchange.tried.extend(merge.outstanding.iter().map(|p| p.peer));
            let silent = exchange.scan.no_response;
            exchange.state = if silent { State::Silent } else { State::Merging(merge) };
        }
        self.complete_merge(id, now, out);
    }

    fn send_part(
        &mut self,
        id: ExchangeId,
        header: &[u8],
        part: Part,
        frame: Vec<u8>,
        merge: &mut Merge,
        out: &mut Output,
    ) {
        let to = part.peer;
        let Some(exchange) = self.exchange(id) else { return };
        let (key, answered) = (exchange.rule.key, !exchange.scan.no_response);
        let link = self.links.entry(to).or_default();
        // What stands before the client id differs from one request to the next.
        let poll = (key == ApiKey::FETCH).then(|| Poll::of(&header[12..], &frame[header.len()..]));
        match poll.and_then(|p| link.take_poll(p, id)) {
            Some(Taken::Answered(answer)) => return merge.parts.extend(self.numbered(id, to, answer)),
            Some(Taken::InFlight) => return merge.outstanding.push_back(part),
            None => {}
        }
        let correlation = link.note(answered.then_some(Purpose::Exchange { id, poll }));
        let frame = finish_frame(frame, correlation);
        if answered {
            merge.outstanding.push_back(part);
        }
        out.sends.push(Outgoing { to, frame, answered });
    }
}

/// The header, size included, and the body.
pub(crate) fn split_header(frame: &[u8]) -> Option<(&[u8], &[u8])> {
    frame.split_at_checked(4 + header::request_header(&frame[4..]).ok()?.len)
}

/// A frame with the client's header and another body.
pub(crate) fn part_frame(header: &[u8], correlation: i32, body: &[u8]) -> Bytes {
    finish_frame([header, body].concat(), correlation)
}

/// Sets the size and the correlation id.
fn finish_frame(mut frame: Vec<u8>, correlation: i32) -> Bytes {
    let size = u32::try_from(frame.len() - 4).unwrap_or(u32::MAX);
    frame[..4].copy_from_slice(&size.to_be_bytes());
    frame[8..12].copy_from_slice(&correlation.to_be_bytes());
    frame.into()
}

/// A request that parts are cut from.
struct Whole<'a> {
    /// The client's header, size included.
    header: &'a [u8],
    body: Cow<'a, [u8]>,
    layout: Layout,
}

impl<'a> Whole<'a> {
    fn read(exchange: &Exchange, frame: &'a [u8], names: Names, parts: usize) -> Result<Self, DecodeError> {
        let (key, version) = (exchange.rule.key, exchange.version);
        let message = key.request(version)?;
        let (header, body) = frame.split_at(4 + header::request_header(&frame[4..])?.len);
        let body = match key {
            ApiKey::FETCH => Cow::Owned(as_poll(message, version, body, parts)?),
            _ => Cow::Borrowed(body),
        };
        let layout = Layout::read(message, version, &body, names)?;
        debug_assert_eq!(
            layout.len(),
            exchange.scan.partitions.len().max(exchange.scan.keys.len()),
            "the scan saw every partition and key"
        );
        Ok(Self { header, body, layout })
    }
}

/// Rewrites a Fetch for its parts. Each has no session and a short wait, and is answered as soon as there are records. It gets only a share
/// of the bytes, because answers are buffered.
fn as_poll(
    message: &'static Message,
    version: i16,
    body: &[u8],
    parts: usize,
) -> Result<Vec<u8>, DecodeError> {
    let parts = i32::try_from(parts).unwrap_or(i32::MAX).max(1);
    let mut editor = Editor::new();
    // Of the array that is emptied.
    let mut forgotten = None;
    let edits = editor.edit(message, version, body, |event, bytes, edits| {
        let number = || bytes.try_into().map_or(0, i32::from_be_bytes);
        let put = match event.field.id {
            fetch::SESSION_ID => 0,
            fetch::SESSION_EPOCH => -1,
            fetch::MAX_WAIT_MS => number().min(limits::SPLIT_FETCH_WAIT_MS),
            fetch::MIN_BYTES => number().min(1),
            fetch::MAX_BYTES => number().min(limits::SPLIT_FETCH) / parts,
            fetch::FORGOTTEN_TOPICS_DATA if matches!(event.kind, Kind::ArrayStart { .. }) => {
                return forgotten = Some(event.at);
            }
            fetch::FORGOTTEN_TOPICS_DATA if matches!(event.kind, Kind::ArrayEnd) => {
                let mut empty = Vec::new();
                Writer::new(&mut empty).array_len(Some(0), message.is_flexible(version));
                let from = forgotten.unwrap_or(event.at);
                return edits.replace(from, event.at - from, &empty);
            }
            _ => return,
        };
        edits.replace(event.at, event.len, &put.to_be_bytes());
    })?;
    let mut poll = Vec::with_capacity(edits.new_len(body.len()));
    edits.apply(body, &mut poll);
    Ok(poll)
}
