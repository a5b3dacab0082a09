//! What a client may do here: each request is judged once, before anything is made of it, and each answer is changed by what was judged.
//!
//! ```text
//!  request ─▶ judge ─┬─▶ passes, perhaps without parts ─▶ … ─▶ answer ─▶ amended ─▶ client
//!                    └─▶ refused: answered here
//! ```
//!
//! The judgement itself is in [`admission`]. A client that may do everything is judged only if it names something reserved.

use crate::{
    acl::{ANONYMOUS, AclsCell, Denial, Rights, USER},
    admission::{self, Amendment, Guard, Ruling, screen},
    metrics::CloseReason,
    reserved,
    rules::{
        Side,
        request::{self, TopicRef},
    },
    session::{
        Close, ExchangeId, Output, Session,
        complete::body_at,
        interceptors::Intercepted,
        output::{bad_request, close},
        pipeline::exchange::{Exchange, State},
        stream::produce::Body,
    },
    snapshot::VirtualCluster,
    work::Work,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    Edits, tables,
    value::{self, Pieces, Struct},
};
use std::sync::Arc;

/// What a client may do, and the revision of the rules that say so.
#[derive(Debug)]
pub(crate) struct Granted {
    revision: u64,
    rights: Arc<Rights>,
}

impl Session {
    /// Judges a request whose body starts `at` in its frame. Returns what is left of it; `None`: it is answered.
    pub(crate) fn authorize(
        &mut self,
        id: ExchangeId,
        frame: BytesMut,
        at: usize,
        out: &mut Output,
    ) -> Option<BytesMut> {
        let exchange = self.exchange_of(id)?;
        let (key, version, side) = (exchange.rule.key, exchange.version, exchange.side);
        let rights = self.virtual_cluster.acls.clone().map(|acls| self.rights(&acls));
        if admission::passes_unread(key.0) || self.client.is_own {
            return Some(frame);
        }
        // A malformed request is refused where it is decoded or translated.
        let screened = key
            .request(version)
            .and_then(|message| screen::request(message, version, &frame[at..], &self.virtual_cluster))
            .unwrap_or_default();
        let mut frame = edited(&frame, at, &screened.edits).map_or(frame, BytesMut::from);
        let is_judged = match rights {
            Some(rights) => !rights.is_everything() || screened.is_suspect || admission::is_local(key),
            None => screened.is_suspect && !admission::is_local(key),
        };
        if is_judged {
            frame = self.apply_ruling(id, frame, at, out, &mut |session, body| {
                let mut guard = session.guard(side);
                let ruling = admission::judge(key.0, version, body, &mut guard);
                session.note_denials(&mut guard);
                ruling
            })?;
        }
        if screen::concerns_response(key, &self.virtual_cluster) {
            self.exchange(id)?.amendment.get_or_insert(Amendment::SCREEN).screens = true;
        }
        Some(frame)
    }

    /// Makes this a session of Pointsman itself, which may use reserved groups and write stamps.
    #[must_use]
    pub fn with_own_rights(mut self) -> Self {
        self.client.is_own = true;
        self
    }

    /// Whether partitions of these topics may be refused.
    #[inline]
    fn judges<'a>(&self, topics: impl IntoIterator<Item = &'a TopicRef>) -> bool {
        let is_reserved = |topic: &TopicRef| match &topic.name {
            Some(name) => reserved::is_topic(&**name),
            None => screen::is_reserved_id(topic.virtual_id, &self.virtual_cluster),
        };
        self.virtual_cluster.acls.is_some() || topics.into_iter().any(is_reserved)
    }

    /// Decodes a request, and carries out what `judge` rules. Returns what is left of it; `None`: it is answered.
    pub(crate) fn apply_ruling(
        &mut self,
        id: ExchangeId,
        frame: BytesMut,
        at: usize,
        out: &mut Output,
        judge: &mut dyn FnMut(&mut Self, &mut Struct) -> Ruling,
    ) -> Option<BytesMut> {
        let (key, version) = self.exchange_of(id).map(|exchange| (exchange.rule.key.0, exchange.version))?;
        let frame = frame.freeze();
        let mut body = match decoded(key, version, &frame, at) {
            Ok(body) => body,
            Err(why) => {
                close(why.reason, why.detail, out);
                return None;
            }
        };
        let (edited, amendment) = match judge(self, &mut body) {
            Ruling::Pass => (false, None),
            Ruling::Change { edited: true, amendment } => (true, Some(amendment.out_of(frame.len()))),
            Ruling::Change { edited: false, amendment } => (false, Some(amendment)),
            Ruling::Answer(answer) => {
                self.answer(id, &answer, out);
                return None;
            }
            Ruling::Work(work) => {
                self.answer_in_background(id, work, out);
                return None;
            }
            Ruling::Later(answer) => {
                self.exchange(id)?.state = State::Late(answer);
                self.complete_late(out);
                return None;
            }
        };
        if let Some((exchange, amendment)) = self.exchange(id).zip(amendment) {
            exchange.amendment = Some(amendment.after(exchange.amendment.take()));
        }
        if !edited {
            drop(body);
            return Some(BytesMut::from(frame));
        }
        let rebuilt = rebuilt(key, version, &frame[..at], &body);
        if rebuilt.is_none() {
            bad_request(
                format!("a request of api key {key} cannot be written without its refused parts"),
                out,
            );
        }
        rebuilt
    }

    /// Gives the answers that were made elsewhere.
    pub(crate) fn complete_late(&mut self, out: &mut Output) {
        for id in self.pipeline.ids() {
            let Some(State::Late(answer)) = self.exchange_of(id).map(|exchange| &exchange.state) else {
                continue;
            };
            if let Some(answer) = answer.take() {
                self.answer_in_background(id, Work::new(|_| answer), out);
            }
        }
    }

    /// Marks the partitions that the client has no right to: they are answered here, and the others go on.
    pub(crate) fn authorize_partitions(&mut self, id: ExchangeId, body: &[u8]) -> Result<(), Intercepted> {
        let judged = self.exchange_of(id).filter(|exchange| self.judges(&exchange.scan.topics));
        let Some(side) = judged.map(|exchange| exchange.side) else { return Ok(()) };
        let mut guard = self.guard(side);
        let Some(exchange) = self.exchange(id) else { return Ok(()) };
        let (key, version) = (exchange.rule.key, exchange.version);
        let refused = admission::judge_partitions(key, version, body, &mut exchange.scan, &mut guard);
        let silent = exchange.scan.no_response;
        self.note_denials(&mut guard);
        if refused && silent { Err(Intercepted::Close(silent_refusal())) } else { Ok(()) }
    }

    /// Authorizes the partition whose records come next in a large Produce request.
    pub(crate) fn authorize_batch(&mut self, body: &Body, out: &mut Output) {
        if !self.judges(self.place(body.id).map(|(topic, _)| topic)) {
            return;
        }
        let mut guard = self.guard(Side::Produce);
        let Some(scan) = self.exchange(body.id).map(|exchange| &mut exchange.scan) else { return };
        let Some(partition) = scan.partitions.last_mut() else { return };
        let Some(topic) = scan.topics.get(partition.topic) else { return };
        let transaction =
            partition.transactional.then(|| admission::transactional_id(body.version, &body.prelude));
        partition.refused = admission::may_produce(topic, transaction, &mut guard);
        if partition.refused.is_some() && scan.no_response {
            out.close_for(silent_refusal());
        }
        self.note_denials(&mut guard);
    }

    fn guard(&mut self, side: Side) -> Guard {
        let acls = self.virtual_cluster.acls.clone();
        let rights = acls.as_ref().map_or_else(|| Rights::everything().into(), |acls| self.rights(acls));
        Guard::new(
            acls.unwrap_or_default(),
            rights,
            self.last_topology(side),
            self.virtual_cluster.topic_ids.clone(),
        )
        .over_chains(&self.virtual_cluster)
    }

    pub(crate) fn rights(&mut self, acls: &AclsCell) -> Arc<Rights> {
        let revision = acls.revision();
        if let Some(granted) = self.client.granted.as_ref().filter(|granted| granted.revision == revision) {
            return granted.rights.clone();
        }
        let rights = acls.rights(&self.principal(), self.client.authentication.host());
        let granted = Granted { revision, rights: rights.clone() };
        if self.client.granted.replace(granted).is_some() {
            // Sessions hold partitions that were judged by the former rules: clients name them anew.
            self.reads.end_sessions();
        }
        rights
    }

    /// Who the client is to the rules.
    pub(crate) fn principal(&self) -> String {
        format!("{USER}{}", self.identity().map_or(ANONYMOUS, |identity| &identity.name))
    }

    fn note_denials(&self, guard: &mut Guard) {
        let denials = guard.take_denials();
        if denials.is_empty() {
            return;
        }
        let (principal, host) = (self.principal(), self.client.authentication.host());
        for denial in denials {
            self.metrics.denials[denial.resource.index()].add(1);
            let Denial { operation, resource, name } = &denial;
            self.audit_denial(&format_args!("no right to {operation} on {resource} {}", name.escape_debug()));
            if let Some(acls) = &self.virtual_cluster.acls {
                acls.denials.note(&principal, host, denial);
            }
        }
    }
}

/// As in Kafka, closing the connection is the only way to notify the producer.
fn silent_refusal() -> Close {
    let detail = "a Produce request with acks=0 that the client has no right to".into();
    Close { reason: CloseReason::NotAuthorized, detail }
}

/// The body of a request, which starts `at` in its frame.
pub(crate) fn decoded(key: i16, version: i16, frame: &Bytes, at: usize) -> Result<Struct, Close> {
    let bad = |detail| Close { reason: CloseReason::BadRequest, detail };
    let message =
        tables::request(key, version).ok_or_else(|| bad("the tables lack this version".to_owned()))?;
    request::check_entries(message, version, &frame[at..])
        .map_err(|error| Close::of_request(message, version, &error))?;
    let body = value::decode(message, version, &frame.slice(at..));
    body.map_err(|error| bad(format!("{} version {version}: {error}", message.name)))
}

/// A frame with another body behind the same header.
fn rebuilt(key: i16, version: i16, header: &[u8], body: &Struct) -> Option<BytesMut> {
    let mut frame = header.to_vec();
    value::encode(tables::request(key, version)?, version, body, &mut frame).ok()?;
    let size = u32::try_from(frame.len() - 4).ok()?;
    frame[..4].copy_from_slice(&size.to_be_bytes());
    Some(BytesMut::from(Bytes::from(frame)))
}

/// A frame after edits of its body, which starts `at`. `None`: there are none.
fn edited(frame: &[u8], at: usize, edits: &Edits) -> Option<Bytes> {
    if edits.is_empty() {
        return None;
    }
    let mut edited = Vec::with_capacity(edits.new_len(frame.len()));
    edited.extend_from_slice(&frame[..at]);
    edits.apply(&frame[at..], &mut edited);
    let size = u32::try_from(edited.len() - 4).unwrap_or(u32::MAX);
    edited[..4].copy_from_slice(&size.to_be_bytes());
    Some(edited.into())
}

/// The answer as this client may see it. `None`: it cannot be taken apart, so the client must not get it.
pub(crate) fn amended(
    exchange: &Exchange,
    amendment: Amendment,
    frame: &Bytes,
    of: &VirtualCluster,
) -> Option<Bytes> {
    let (key, version) = exchange.stands_for.unwrap_or((exchange.rule.key, exchange.version));
    let message = key.response(version).ok()?;
    let at = body_at(key, version, frame).ok()?;
    let edits = if amendment.screens {
        screen::response(message, version, &frame[at..], of).ok()?
    } else {
        Edits::new()
    };
    let frame = edited(frame, at, &edits).unwrap_or_else(|| frame.clone());
    if !amendment.has_change() {
        return Some(frame);
    }
    let mut body = value::decode(message, version, &frame.slice(at..)).ok()?;
    amendment.apply(&mut body);
    let body = Pieces::new(message, version).whole(&body).ok()?;
    value::response_frame(key.0, version, exchange.correlation, &body).ok().map(Into::into)
}
