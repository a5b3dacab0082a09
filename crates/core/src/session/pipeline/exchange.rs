//! One request of a client and what is known of its answer.

use crate::{
    Now,
    cluster::Peer,
    groups::signature::Signature,
    limits,
    rules::{
        Context, Route, Rule, Side,
        admission::Amendment,
        k32_describe_configs,
        request::Scan,
        round::{Answers, Then},
    },
    session::split::merge::Answer,
    support::work::Late,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    header,
    schema::Message,
    value::{self, Struct},
};
use smallvec::SmallVec;
use std::{collections::VecDeque, sync::Arc};

/// Number of an exchange on its connection: 0, 1, 2, … in the order of the requests.
pub(crate) type ExchangeId = u64;

/// Requests whose memory is kept for the next ones.
const SPARES: usize = 5;
/// More topics or partitions are not kept: with 40 and 56 bytes each, at most 8 KiB for all [`SPARES`].
const SPARE_ENTRIES: usize = 16;

/// One request and its answer.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) rule: &'static Rule,
    pub(crate) version: i16,
    pub(crate) side: Side,
    /// The cluster that it was routed to: see [`Peer::since`].
    pub(crate) since: Option<u64>,
    /// What the client asked (api key and version), where something else was sent in its place.
    pub(crate) stands_for: Option<(ApiKey, i16)>,
    /// The client's correlation id.
    pub(crate) correlation: i32,
    pub(crate) received: Now,
    /// Boxed, because it is kept for the next request, and the rest of an exchange is small.
    pub(crate) scan: Box<Scan>,
    /// The member of an OffsetCommit that a mesh has passed on without it.
    pub(crate) signature: Option<std::sync::Arc<Signature>>,
    /// The request as the client sent it, where it may be sent again.
    pub(crate) original: Option<Bytes>,
    /// Brokers that could not be reached with it.
    pub(crate) tried: Tried,
    pub(crate) state: State,
    /// How the client's rights change the answer.
    pub(crate) amendment: Option<Amendment>,
    /// What it adds to the manifest of its transaction, if it succeeds.
    pub(crate) note: Option<Box<crate::log::journal::Note>>,
    /// Bytes that were counted for it: see [`Pipeline::weigh`](super::Pipeline::weigh).
    pub(crate) weight: usize,
}

/// Brokers that a request was sent to. Nearly always one, which takes no allocation.
pub(crate) type Tried = SmallVec<[Peer; 2]>;

/// Memory of requests that are over.
#[derive(Debug, Default)]
#[expect(clippy::vec_box, reason = "the boxes are what is kept")]
pub(crate) struct Spares(Vec<Box<Scan>>);

impl Spares {
    pub(crate) fn take(&mut self) -> Box<Scan> {
        self.0.pop().unwrap_or_default()
    }

    pub(crate) fn give(&mut self, mut scan: Box<Scan>) {
        let small = scan.topics.capacity().max(scan.partitions.capacity()) <= SPARE_ENTRIES;
        if self.0.len() < SPARES && small {
            scan.clear();
            self.0.push(scan);
        }
    }
}

/// How far the answer is.
#[derive(Debug)]
pub(crate) enum State {
    /// Not routed yet.
    Routing,
    /// It can be routed when something is known that it lacks.
    Waiting(Waiting),
    /// It is answered later: when a switch is over, or after the pause that follows a failed login.
    Parked,
    /// One broker has it whole.
    Whole,
    /// Several answers are put together.
    Merging(Merge),
    /// A round of calls is in flight in its place.
    Asking(Box<Asking>),
    /// The answer names topics that the topology does not know yet.
    Held { frame: BytesMut, peer: Peer, until: Now },
    /// The frame for the client, which it does not get yet. It waits for at most one further switch.
    Deferred { frame: Bytes, until: Now, is_extended: bool },
    /// The answer is made elsewhere.
    Late(Arc<Late>),
    /// A background job works on it.
    Working(Box<Working>),
    /// Its bytes go to the client as they come.
    Streaming,
    /// Complete: the frame for the client.
    Ready(Bytes),
    /// Complete: the pieces of the frame for the client.
    Gathered(Vec<Bytes>),
    /// Complete, and the client expects nothing.
    Silent,
}

/// A translated request that waits to be routed.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) frame: BytesMut,
    /// Where its body starts.
    pub(crate) at: usize,
    /// It is sent after this, even if its answer may be wrong.
    pub(crate) until: Now,
    pub(crate) asked: Asked,
}

/// What a request waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asked {
    Nothing,
    Topology,
    Coordinators,
    /// The answer to an earlier JoinGroup.
    EarlierJoin,
    /// The other members of its group, after a failover.
    LastCommits,
    /// A limit or a circuit breaker holds it, or the origins of copied batches are not read yet.
    Admission,
    /// Leaders say whether its batches open their logs, or answer the first batch of their producer.
    Openings,
    /// In a mesh: a migration or a renewal, before its transaction begins.
    Beginning,
}

/// A round of calls in the place of a client's request.
#[derive(Debug)]
pub(crate) struct Asking {
    pub(crate) then: Then,
    pub(crate) asker: Asker,
    /// By call; `None`: not answered, or not yet.
    pub(crate) answers: Answers,
    /// By call: its body, if it is an OffsetFetch.
    pub(crate) offset_fetches: Vec<Option<Struct>>,
    /// How many are still due.
    pub(crate) due: usize,
    /// When only the active cluster is still waited for.
    pub(crate) until: Option<Now>,
}

/// For whom calls are made.
#[derive(Debug, Default)]
pub(crate) struct Asker {
    /// The client id of the request, for quotas.
    pub(crate) client: Option<String>,
    /// The frame for the client, where it does not depend on the calls.
    pub(crate) reply: Option<Bytes>,
}

/// Answers on their way to one.
#[derive(Debug)]
pub(crate) struct Merge {
    /// What has not been answered yet, in the order in which it was sent: a broker answers in that order.
    pub(crate) outstanding: VecDeque<Part>,
    /// More parts will be sent: the request is still coming in.
    pub(crate) open: bool,
    /// The answers so far, in virtual identifiers.
    pub(crate) parts: Vec<Answer>,
    /// When the answer is due whatever is missing; only a Fetch has one.
    pub(crate) deadline: Option<Now>,
}

/// What one broker was asked of a split request.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) peer: Peer,
    /// Partitions or keys, as indices into the scan, in ascending order; empty where every broker is asked the same.
    pub(crate) chosen: Vec<usize>,
}

/// A request that waits for its background job.
#[derive(Debug)]
pub(crate) struct Working {
    /// `None`: the job has failed.
    pub(crate) result: Arc<Late<Option<Then>>>,
    pub(crate) asker: Asker,
}

impl Merge {
    /// The part that `peer` was asked first, which is the one that its next answer is for.
    pub(crate) fn take(&mut self, peer: Peer) -> Option<Part> {
        let at = self.outstanding.iter().position(|p| p.peer == peer)?;
        self.outstanding.remove(at)
    }
}

impl Exchange {
    /// Replaces the error of a complete answer, or of each group in it, if it is one of `codes`.
    pub(crate) fn replace_error(&mut self, codes: &[i16], with: i16) {
        let (key, version) = (self.rule.key.0, self.version);
        let State::Ready(frame) = &self.state else { return };
        let Ok((correlation, mut body)) = value::decode_response(key, version, &frame.slice(4..)) else {
            return;
        };
        let mut has_changed = false;
        let mut replace = |of: &mut Struct| {
            if codes.contains(&of.i16("ErrorCode")) {
                of.set("ErrorCode", with);
                has_changed = true;
            }
        };
        replace(&mut body);
        body.structs_mut("Groups").for_each(replace);
        if has_changed && let Ok(frame) = value::encode_response(key, version, correlation, &body) {
            self.state = State::Ready(frame.into());
        }
    }

    /// Bytes that it holds: what the request names, the request itself where it may be sent again, and what is there of the answer.
    pub(crate) fn holds(&self) -> usize {
        let answer = match &self.state {
            State::Ready(frame) | State::Deferred { frame, .. } => frame.len(),
            State::Gathered(pieces) => pieces.iter().map(Bytes::len).sum(),
            State::Held { frame, .. } => frame.len(),
            // Its result may be that large.
            State::Working(_) => limits::HELD,
            State::Merging(merge) => merge.parts.iter().map(Bytes::len).sum(),
            _ => 0,
        };
        let amendment = self.amendment.as_ref().map_or(0, Amendment::holds);
        self.scan.holds() + self.original.as_ref().map_or(0, Bytes::len) + amendment + answer
    }

    /// Its API key and version.
    pub(crate) fn api(&self) -> (ApiKey, i16) {
        (self.rule.key, self.version)
    }

    /// Decodes a frame with this request.
    pub(crate) fn decode(&self, frame: &[u8]) -> Option<Struct> {
        let header = header::request_header(&frame[4..]).ok()?;
        let message = self.rule.key.request(self.version).ok()?;
        value::decode(message, self.version, &Bytes::copy_from_slice(&frame[4 + header.len..])).ok()
    }

    /// Gives the brokers in an answer about configurations the names that the client has used.
    pub(crate) fn name_brokers(&self, answer: &mut Struct, cx: &Context<'_>) {
        let original = self.original.as_ref().filter(|_| matches!(self.rule.route, Route::ConfigResources));
        if let Some(request) = original.and_then(|frame| self.decode(frame)) {
            k32_describe_configs::name_as_asked(answer, &request, cx);
        }
    }

    /// The schema of its answer.
    pub(crate) fn response(&self) -> Result<&'static Message, DecodeError> {
        self.rule.key.response(self.version)
    }

    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.state, State::Ready(_) | State::Gathered(_) | State::Silent)
    }
}
