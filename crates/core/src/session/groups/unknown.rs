//! Answers to OffsetFetch about [unknown groups](crate::rules::unknown_groups). They lack the partitions, so requests are kept.

use crate::{
    rules::unknown_groups,
    session::{
        ExchangeId, Session,
        pipeline::exchange::State,
        stages::{Request, Verdict, Whole},
    },
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    error::DecodeError,
    value::{self, Pieces, Struct},
};

impl Session {
    /// Keeps a translated OffsetFetch.
    pub(crate) fn keep_offset_fetch(&mut self, request: &Request<'_, Whole>) -> Verdict {
        if let Some(exchange) = self.exchange(request.id) {
            exchange.scan.offset_fetch = Some(Bytes::copy_from_slice(&request.form.frame));
        }
        Ok(())
    }

    /// Takes a broker's response to a client's request, before it is translated.
    #[inline]
    pub(crate) fn fill_unknown_groups(
        &self,
        id: ExchangeId,
        frame: &mut BytesMut,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        let Some(sent) = &exchange.scan.offset_fetch else { return Ok(()) };
        let (key, version) = (exchange.rule.key.0, exchange.version);
        let (correlation, mut answer) =
            value::decode_response(key, version, &Bytes::copy_from_slice(&frame[4..]))?;
        let request = unknown_groups::are_in(&answer).then(|| exchange.decode(sent));
        let Some(request) = request.flatten() else { return Ok(()) };
        unknown_groups::answer_as_empty(&request, &mut answer);
        let body = Pieces::new(exchange.response()?, version).whole(&answer);
        if let Ok(filled) = body.and_then(|body| value::response_frame(key, version, correlation, &body)) {
            *frame = Bytes::from(filled).into();
        }
        Ok(())
    }

    /// The same for the answer to a call.
    pub(crate) fn fill_called_groups(&self, (id, number): (ExchangeId, usize), answer: &mut Struct) {
        if let Some(State::Asking(asking)) = self.exchange_of(id).map(|exchange| &exchange.state)
            && let Some(Some(request)) = asking.offset_fetches.get(number)
        {
            unknown_groups::answer_as_empty(request, answer);
        }
    }
}
