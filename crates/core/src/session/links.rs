//! Connections to brokers: what each was asked, and which answers are still due.

use super::{Outgoing, Output, Peer, Session, pipeline::exchange::ExchangeId, split::merge::Answer};
use crate::{
    chain::{holders::Identity, members::StaleMember},
    cluster::topology::{CoordinatorKind, NodeId},
};
use pointsman_wire::{ApiKey, error::EncodeError};
use std::{
    collections::VecDeque,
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
}

/// One request on a link.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) correlation: i32,
    pub(crate) purpose: Purpose,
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
    /// A call in the place of a client's request: its number, what was asked, and the group whose coordinator was.
    Call { id: ExchangeId, number: usize, api: (ApiKey, i16), group: Box<str> },
    /// A call whose deadline has passed.
    Expired,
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
        self.unanswered |= purpose.is_none();
        if let Some(purpose) = purpose {
            self.pending.push_back(Pending { correlation, purpose });
        }
        correlation
    }

    fn next(&mut self) -> i32 {
        self.last_correlation = self.last_correlation.wrapping_add(1) & i32::MAX;
        self.last_correlation
    }

    /// Takes out the request that the next answer is for.
    pub(crate) fn answered(&mut self) -> Option<Pending> {
        self.pending.pop_front()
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
                pending.purpose = Purpose::Expired;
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
    /// Sends a request of Pointsman's own, for which `frame` makes the frame with its correlation id.
    pub(crate) fn ask(
        &mut self,
        to: Peer,
        purpose: Purpose,
        frame: impl FnOnce(i32) -> Result<Vec<u8>, EncodeError>,
        out: &mut Output,
    ) {
        let link = self.links.entry(to).or_default();
        if let Ok(frame) = frame(link.next()) {
            link.pending.push_back(Pending { correlation: link.last_correlation, purpose });
            out.sends.push(Outgoing { to, frame: frame.into(), answered: true });
        }
    }
}
