//! What a client may do here: each request is judged once, before anything is made of it, and each answer is changed by what was judged.
//!
//! ```text
//!  request ─▶ judge ─┬─▶ passes, perhaps without parts ─▶ … ─▶ answer ─▶ amended ─▶ client
//!                    └─▶ refused: answered here
//! ```
//!
//! The judgement itself is in [`admission`]. A client that may do everything is judged only if it names something reserved.

use crate::{
    access::{
        acl::{ANONYMOUS, AclsCell, Denial, Operation, Resource, Rights, USER},
        reserved,
    },
    observe::metrics::CloseReason,
    rules::{
        Side,
        admission::{self, Amendment, Guard, LONGEST_NAME, Ruling, screen},
        request::{self, TopicRef},
    },
    session::{
        Close, Output, Session,
        complete::body_at,
        pipeline::exchange::{Exchange, ExchangeId, State},
        stages::{Form, Request, Stop, Verdict, Whole},
    },
    snapshot::VirtualCluster,
    support::work::Work,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    Edits, tables,
    value::{self, Pieces, Struct},
};
use std::{mem::take, sync::Arc};

/// Rights on topics that a connection remembers. More would slow down the search for all others.
const KEPT: usize = 8;

/// What a client may do, and the revision of the rules that say so.
#[derive(Debug)]
pub(crate) struct Granted {
    revision: u64,
    rights: Arc<Rights>,
    /// The first rights on topics that it has used. A client names the same few again and again.
    used: Vec<(Operation, Arc<str>)>,
}

impl Granted {
    fn allows(&mut self, operation: Operation, topic: &TopicRef) -> bool {
        let Some(name) = &topic.name else { return false };
        if self.used.iter().any(|(used, on)| *used == operation && on == name) {
            return true;
        }
        let allows = self.rights.allows(operation, Resource::Topic, name);
        if allows && self.used.len() < KEPT && name.len() <= LONGEST_NAME {
            self.used.push((operation, name.clone()));
        }
        allows
    }
}

impl Session {
    /// Judges a request, and takes out what is refused.
    pub(crate) fn authorize(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let (key, version) = (request.key, request.version);
        let rights = self.virtual_cluster.acls.clone().map(|acls| self.rights(&acls));
        if admission::passes_unread(key.0) || self.access.is_own {
            return Ok(());
        }
        // A malformed request is refused where it is decoded or translated.
        let screened = key
            .request(version)
            .and_then(|message| screen::request(message, version, request.form.head(), &self.virtual_cluster))
            .unwrap_or_default();
        if let Some(frame) = edited(&request.form.frame, request.form.at, &screened.edits) {
            request.form.frame = frame.into();
        }
        let is_judged = match rights {
            Some(rights) => !rights.is_everything() || screened.is_suspect || admission::is_local(key),
            None => screened.is_suspect && !admission::is_local(key),
        };
        if is_judged {
            let side = self.exchange_of(request.id).ok_or(Stop::Taken)?.side;
            self.apply_ruling(request, &mut |session, body| {
                let mut guard = session.guard(side);
                let ruling = admission::judge(key.0, version, body, &mut guard);
                session.note_denials(&mut guard);
                ruling
            })?;
        }
        if screen::concerns_response(key, &self.virtual_cluster) {
            let exchange = self.exchange(request.id).ok_or(Stop::Taken)?;
            exchange.amendment.get_or_insert(Amendment::SCREEN).screens = true;
        }
        Ok(())
    }

    /// Makes this a session of Pointsman itself, which may use reserved groups and write stamps.
    #[must_use]
    pub fn with_own_rights(mut self) -> Self {
        self.access.is_own = true;
        self.awaiting.is_exempt = true;
        self
    }

    /// Whether partitions of these topics may be refused.
    #[inline]
    fn judges(&self, topics: &[TopicRef]) -> bool {
        let is_reserved = |topic: &TopicRef| match &topic.name {
            Some(name) => reserved::is_topic(&**name),
            None => screen::is_reserved_id(topic.virtual_id, &self.virtual_cluster),
        };
        self.virtual_cluster.acls.is_some() || topics.iter().any(is_reserved)
    }

    /// Decodes a request, and carries out what `judge` rules.
    pub(crate) fn apply_ruling(
        &mut self,
        request: &mut Request<'_, Whole>,
        judge: &mut dyn FnMut(&mut Self, &mut Struct) -> Ruling,
    ) -> Verdict {
        let (id, key, version, at) = (request.id, request.key.0, request.version, request.form.at);
        let frame = take(&mut request.form.frame).freeze();
        let mut body = decoded(key, version, &frame, at).map_err(Stop::Close)?;
        let (edited, amendment) = match judge(self, &mut body) {
            Ruling::Pass => (false, None),
            Ruling::Change { edited: true, amendment } => (true, Some(amendment.out_of(frame.len()))),
            Ruling::Change { edited: false, amendment } => (false, Some(amendment)),
            Ruling::Answer(answer) => return Err(Stop::Answer(answer)),
            Ruling::Work(work) => {
                self.answer_in_background(id, work, request.out);
                return Err(Stop::Taken);
            }
            Ruling::Later(answer) => {
                self.exchange(id).ok_or(Stop::Taken)?.state = State::Late(answer);
                self.complete_late(request.out);
                return Err(Stop::Taken);
            }
        };
        if let Some((exchange, amendment)) = self.exchange(id).zip(amendment) {
            exchange.amendment = Some(amendment.after(exchange.amendment.take()));
        }
        request.form.frame = if edited {
            rebuilt(key, version, &frame[..at], &body).ok_or_else(|| {
                let detail =
                    format!("a request of api key {key} cannot be written without its refused parts");
                Stop::Close(Close { reason: CloseReason::BadRequest, detail })
            })?
        } else {
            drop(body);
            frame.into()
        };
        Ok(())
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
    #[inline]
    pub(crate) fn authorize_partitions(&mut self, request: &Request<'_, impl Form>) -> Verdict {
        let (id, first) = (request.id, request.form.first());
        let judged = self.exchange_of(id).filter(|exchange| self.judges(exchange.scan.topics_from(first)));
        let Some(side) = judged.map(|exchange| exchange.side) else { return Ok(()) };
        if first == 0 && self.has_all_rights(id) == Some(true) {
            return Ok(());
        }
        let mut guard = self.guard(side);
        let Some(exchange) = self.exchange(id) else { return Ok(()) };
        let (api, scan) = (exchange.api(), &mut exchange.scan);
        let refused = admission::judge_partitions(api, request.form.head(), scan, first, &mut guard);
        let silent = scan.no_response;
        self.note_denials(&mut guard);
        if refused && silent { Err(Stop::Close(silent_refusal())) } else { Ok(()) }
    }

    /// The usual case needs no [`Guard`], which writes to counters that all threads share.
    fn has_all_rights(&mut self, id: ExchangeId) -> Option<bool> {
        let (revision, exchange) = (self.virtual_cluster.acls.as_ref()?.revision(), self.pipeline.get(id)?);
        let granted = self.access.granted.as_mut().filter(|granted| granted.revision == revision)?;
        let operation = exchange.scan.sufficient_right(exchange.rule.key)?;
        Some(exchange.scan.topics.iter().all(|topic| granted.allows(operation, topic)))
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
        if let Some(granted) = self.access.granted.as_ref().filter(|granted| granted.revision == revision) {
            return granted.rights.clone();
        }
        let rights = acls.rights(&self.principal(), self.access.host());
        let granted = Granted { revision, rights: rights.clone(), used: Vec::new() };
        if self.access.granted.replace(granted).is_some() {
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
        let (principal, host) = (self.principal(), self.access.host());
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
