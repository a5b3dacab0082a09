//! Large Fetch responses of a chain: they pass to the client while they arrive, as without a mesh.

use super::peer_of;
use crate::{
    Now, limits,
    session::{
        Output, Peer, Session,
        links::{Purpose, correlation_id},
        pipeline::exchange::State,
        stream::{Intake, Stream},
    },
    snapshot::ChainIndex,
};
use pointsman_wire::error::DecodeError;

impl Session {
    /// How to take in a response of a broker, for which its branch would have `intake`.
    pub(crate) fn intake_of_branch(&self, peer: Peer, intake: Intake, size: usize) -> Intake {
        let due =
            self.links.get(&peer_of(ChainIndex(peer.chain as usize))).and_then(|link| link.due().next());
        let asked = due.and_then(|purpose| match purpose {
            Purpose::Exchange { id, .. } => Some(*id),
            _ => None,
        });
        let exchange = asked.and_then(|id| self.exchange_of(id));
        let is_whole = exchange.is_some_and(|e| matches!(e.state, State::Whole) && e.amendment.is_none());
        let is_first = asked.is_some_and(|id| self.is_first(id));
        match intake {
            Intake::Stream if is_whole && is_first => Intake::Stream,
            // It is put together with those of other chains.
            Intake::Stream | Intake::Wait if !is_whole && size > limits::MAX_REQUEST => Intake::TooLarge,
            Intake::Stream if !is_whole => Intake::Collect,
            Intake::Stream => Intake::Wait,
            Intake::Collect if asked.is_some() && !is_first && self.pipeline.is_heavy() => Intake::Wait,
            _ => intake,
        }
    }

    pub(crate) fn begin_stream_of_branch(
        &mut self,
        peer: Peer,
        frame: &mut [u8],
    ) -> Result<Stream, DecodeError> {
        let gone = DecodeError::Truncated { needed: 1, left: 0 };
        let begun =
            self.on_branch(peer, &mut Output::default(), |branch, peer, _| branch.begin_stream(peer, frame));
        let stream = begun.ok_or(gone)??;
        let link = self.links.get(&peer_of(ChainIndex(peer.chain as usize)));
        let &Purpose::Exchange { id, .. } = link.ok_or(gone)?.purpose_of(correlation_id(frame)?)? else {
            return Err(gone);
        };
        self.exchange(id).ok_or(gone)?.state = State::Streaming;
        Ok(stream)
    }

    pub(crate) fn end_stream_of_branch(&mut self, peer: Peer, now: Now, out: &mut Output) {
        let pending =
            self.links.get_mut(&peer_of(ChainIndex(peer.chain as usize))).and_then(|link| link.skip());
        if let Some(Purpose::Exchange { id, .. }) = pending
            && let Some(exchange) = self.exchange(id)
        {
            exchange.state = State::Silent;
        }
        self.on_branch(peer, out, |branch, peer, out| branch.end_stream(peer, now, out));
        self.flush(now, out);
        self.deliver(now, out);
    }
}
