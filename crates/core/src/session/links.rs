//! Connections to brokers: what each was asked, and which answers are still due.
//!
//! A link gives the purpose of an answer only for the correlation id of its request, and only [`Purpose::Exchange`] leads to the client.

use super::{Outgoing, Output, Peer, Session, pipeline::exchange::ExchangeId, split::merge::Answer};
use crate::{
    cluster::topology::{CoordinatorKind, NodeId},
    groups::members::StaleMember,
    producers::holders::Identity,
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    error::{DecodeError, EncodeError},
};
use std::{
    collections::{BTreeMap, VecDeque},
    hash::{DefaultHasher, Hasher},
    sync::Arc,
};

/// A connection to a broker, which answers in the order of the requests.
#[derive(Debug, Default)]
pub(crate) struct Link {
    pending: VecDeque<Pending>,
    last_correlation: i32,
    /// The answer of a poll whose Fetch was answered without it, for the next Fetch that asks the same.
    spare: Option<(Poll, Answer)>,
    /// Requests that get no response were sent. Only closing the client's connection can signal their loss.
    unanswered: bool,
    /// With `synchronous`: the topics whose leader epochs were asked for here, and whether the answer has come.
    pub(crate) epochs: BTreeMap<Arc<str>, bool>,
}

/// One request on a link.
#[derive(Debug)]
struct Pending {
    correlation: i32,
    purpose: Purpose,
}

/// What a broker was asked in a part of a split Fetch: its length and a hash. Bodies have up to 8 MiB, and a silent broker
/// leaves one behind for each Fetch that is answered without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Poll(usize, u64);

impl Poll {
    /// `header`: without the correlation id and what stands before it.
    pub(crate) fn of(header: &[u8], body: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(header);
        hasher.write(body);
        Self(header.len() + body.len(), hasher.finish())
    }
}

/// What an answer is for.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// The whole or a part of a client's request. `poll`: of a part of a split Fetch.
    Exchange { id: ExchangeId, poll: Option<Poll> },
    /// A part of a split Fetch that was answered without it.
    Spare { version: i16, poll: Poll },
    /// Pointsman asked a member to leave that a switch left behind.
    Leave { member: StaleMember, version: i16 },
    /// Pointsman asked for the members of a group, to find those of a former process.
    Describe(Box<Described>),
    /// Pointsman asked the active cluster for a producer id in the name of a producer.
    Renew(Renewal),
    /// Pointsman asked a leader about the logs that batches may open.
    Opening(Question),
    /// Pointsman asked a leader for the epochs of a topic that it has written to.
    Epochs { topic: Arc<str>, version: i16 },
    /// A call in the place of a client's request: its number, what was asked, and the group whose coordinator was, if any.
    Call { id: ExchangeId, number: usize, api: (ApiKey, i16), group: Box<str> },
    /// Nobody waits for the answer, as after the deadline of a call.
    Unawaited,
    /// Pointsman's own question for a coordinator.
    ///
    /// `key`: what was asked for where answers do not repeat it.
    Coordinator { kind: CoordinatorKind, key: Option<Box<str>>, version: i16 },
}

/// A group whose members were asked for.
#[derive(Debug)]
pub(crate) struct Described {
    pub(crate) cluster: Arc<str>,
    pub(crate) group: Box<str>,
    /// The client id of the member that joins.
    pub(crate) client: Box<str>,
    pub(crate) version: i16,
}

/// A producer for which an id of the active cluster was asked.
#[derive(Debug)]
pub(crate) struct Renewal {
    /// As its client knows it.
    pub(crate) producer: Identity,
    pub(crate) transactional_id: Box<str>,
    pub(crate) version: i16,
}

/// A question to a leader, for which a Produce request waits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Question {
    /// The request, and the number of its first partition that waits.
    pub(crate) request: (ExchangeId, usize),
    pub(crate) api: (ApiKey, i16),
}

/// Node ids below this stand for bootstrap servers, before any broker is known.
pub(crate) const BOOTSTRAP: NodeId = -1000;

/// A poll that a split Fetch can take over.
pub(crate) enum Taken {
    Answered(Answer),
    InFlight,
}

impl Link {
    /// Notes a request, and returns the correlation id to send it with. `purpose`: of its answer, if one will come.
    pub(crate) fn note(&mut self, purpose: Option<Purpose>) -> i32 {
        let correlation = self.next();
        self.note_as(correlation, purpose);
        correlation
    }

    /// Notes a request that keeps its correlation id.
    pub(crate) fn note_as(&mut self, correlation: i32, purpose: Option<Purpose>) {
        self.unanswered |= purpose.is_none();
        if let Some(purpose) = purpose {
            self.pending.push_back(Pending { correlation, purpose });
        }
    }

    /// Makes a request of Pointsman's own, and notes it. `None`: it cannot be encoded, and no answer is due.
    pub(crate) fn own_request(
        &mut self,
        purpose: Purpose,
        frame: impl FnOnce(i32) -> Result<Vec<u8>, EncodeError>,
    ) -> Option<Bytes> {
        let correlation = self.next();
        let frame = frame(correlation).ok()?;
        self.note_as(correlation, Some(purpose));
        Some(frame.into())
    }

    fn next(&mut self) -> i32 {
        self.last_correlation = self.last_correlation.wrapping_add(1) & i32::MAX;
        self.last_correlation
    }

    /// What the answer with this correlation id is for. It must be the next one that is due.
    pub(crate) fn purpose_of(&self, id: i32) -> Result<&Purpose, DecodeError> {
        let next = self.pending.front().filter(|next| next.correlation == id);
        next.map(|next| &next.purpose).ok_or(DecodeError::Correlation { id })
    }

    /// As [`purpose_of`](Self::purpose_of), and takes the request out.
    pub(crate) fn answered(&mut self, id: i32) -> Result<Purpose, DecodeError> {
        let next = self.pending.pop_front_if(|next| next.correlation == id);
        next.map(|next| next.purpose).ok_or(DecodeError::Correlation { id })
    }

    /// Takes out the next request without a frame: its answer has passed as a stream, or there is none.
    pub(crate) fn skip(&mut self) -> Option<Purpose> {
        self.pending.pop_front().map(|next| next.purpose)
    }

    /// What the answers that are due are for, in their order.
    pub(crate) fn due(&self) -> impl DoubleEndedIterator<Item = &Purpose> + ExactSizeIterator {
        self.pending.iter().map(|pending| &pending.purpose)
    }

    /// The requests of the client that wait for an answer.
    pub(crate) fn exchanges(&self) -> impl Iterator<Item = ExchangeId> {
        self.due().filter_map(|purpose| match purpose {
            Purpose::Exchange { id, .. } | Purpose::Call { id, .. } => Some(*id),
            _ => None,
        })
    }

    /// Whether requests without an answer were sent.
    pub(crate) fn is_unanswered(&self) -> bool {
        self.unanswered
    }

    /// A Fetch was answered without its parts here: they stay for the next one.
    pub(crate) fn leave_polls(&mut self, fetch: ExchangeId, version: i16) {
        for pending in &mut self.pending {
            if let Purpose::Exchange { id, poll } = &mut pending.purpose
                && *id == fetch
            {
                let poll = poll.take().unwrap_or_default();
                pending.purpose = Purpose::Spare { version, poll };
            }
        }
    }

    /// Stops waiting for the calls of a request. Returns their numbers and groups.
    pub(crate) fn expire_calls(&mut self, of: ExchangeId) -> Vec<(usize, Box<str>)> {
        let mut expired = Vec::new();
        for pending in &mut self.pending {
            if let Purpose::Call { id, number, group, .. } = &mut pending.purpose
                && *id == of
            {
                expired.push((*number, std::mem::take(group)));
                pending.purpose = Purpose::Unawaited;
            }
        }
        expired
    }

    /// Such a part is answered. `None`: with nothing that the next Fetch could use.
    pub(crate) fn keep(&mut self, answer: Option<(Poll, Answer)>) {
        self.spare = answer;
    }

    /// An identical poll, answered or in flight, from a Fetch that was answered without it. Another poll's answer is
    /// discarded.
    ///
    /// A poll in flight is taken over only if the client has sent nothing else here since: a Fetch sees what was done
    /// before it.
    pub(crate) fn take_poll(&mut self, poll: Poll, id: ExchangeId) -> Option<Taken> {
        if let Some((body, answer)) = self.spare.take()
            && body == poll
        {
            return Some(Taken::Answered(answer));
        }
        let same = |p: &Pending| matches!(&p.purpose, Purpose::Spare { poll: old, .. } if *old == poll);
        let at = self.pending.iter().position(same)?;
        let asked_since = |p: &Pending| matches!(p.purpose, Purpose::Exchange { .. });
        if self.pending.iter().skip(at).any(asked_since) {
            return None;
        }
        self.pending[at].purpose = Purpose::Exchange { id, poll: Some(poll) };
        Some(Taken::InFlight)
    }
}

impl Session {
    /// Sends a request of Pointsman's own, for which `frame` makes the frame with its correlation id. Returns false if it cannot be
    /// encoded, or if the broker has half a frame of the client: it would take the request for records.
    pub(crate) fn ask(
        &mut self,
        to: Peer,
        purpose: Purpose,
        frame: impl FnOnce(i32) -> Result<Vec<u8>, EncodeError>,
        out: &mut Output,
    ) -> bool {
        if self.incoming.as_ref().is_some_and(|incoming| incoming.goes_to(to)) {
            return false;
        }
        let Some(frame) = self.links.entry(to).or_default().own_request(purpose, frame) else { return false };
        out.sends.push(Outgoing { to, frame, answered: true });
        true
    }
}

/// The correlation id of a response frame, size included.
pub(crate) fn correlation_id(frame: &[u8]) -> Result<i32, DecodeError> {
    let id = frame.get(4..).and_then(<[u8]>::first_chunk).copied().map(i32::from_be_bytes);
    id.ok_or(DecodeError::Truncated { needed: 8, left: frame.len() })
}
