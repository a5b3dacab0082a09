//! The driver of [rounds](crate::rules::round): it sends calls, collects their answers, and does what the rule says next.
//!
//! A call is noted on its link as a [`Purpose::Call`], and its answer only ever becomes an argument of a rule. The client gets what that rule
//! returns, so no answer to a call can reach it (decision 17).

use super::{
    ExchangeId, Output, Peer, Session,
    links::Purpose,
    output::bad_request,
    pipeline::exchange::{Asker, Asking, Exchange, State},
    refuse::Cause,
    switch_points::positions,
};
use crate::{
    Now,
    cluster::complaints::Complaint,
    cluster::topology::CoordinatorKind::Group,
    observe::signal::Signal,
    producers::pending::Pending,
    rules::{
        Context, Side, View, commits,
        group_offsets::{self, Request},
        round::{Call, Next, Target},
        transactions,
    },
    support::error,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Pieces, Struct},
};

impl Session {
    /// Begins a request about a group's offsets in one log. The coordinators are known, or their clusters do not know them.
    pub(crate) fn ask_everywhere(
        &mut self,
        id: ExchangeId,
        frame: &Bytes,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, producer, is_signed) =
            (exchange.rule.key, exchange.scan.producer, exchange.signature.is_some());
        let Some(one_log) = cx.chain.logs() else {
            return self.refuse(id, Cause::Broker, now, out);
        };
        match value::decode_request(&frame.slice(4..)) {
            Ok((_, version, _, client, body)) => {
                let takes_sidings = key == ApiKey::OFFSET_FETCH
                    && self.client.quirks.fetches_past_log_end(client.as_deref().unwrap_or_default());
                let request = Request { key, version, body, producer, takes_sidings, is_signed };
                let next = group_offsets::begin(request, one_log.clone(), cx, now);
                self.follow(id, next, Asker { client, reply: None }, Some(cx), now, out);
            }
            Err(error) => bad_request(error.to_string(), out),
        }
    }

    /// Does what comes next, until the request has its answer or waits. `cx`: the session's chain; in front of a mesh there is none.
    pub(crate) fn follow(
        &mut self,
        id: ExchangeId,
        mut next: Next,
        asker: Asker,
        cx: Option<&Context<'_>>,
        now: Now,
        out: &mut Output,
    ) {
        loop {
            next = match (next, cx) {
                (Next::Ask(calls, then), _) => {
                    let client = asker.client.as_deref();
                    let sent =
                        |(number, call): &(usize, &Call)| self.call((id, *number), call, client, cx, out);
                    let due = calls.iter().enumerate().filter(sent).count();
                    let (answers, until) = (vec![None; calls.len()], deadline(&calls, cx, now));
                    if due > 0 {
                        let Some(exchange) = self.exchange(id) else { return };
                        let kept = |call: Call| (call.key == ApiKey::OFFSET_FETCH).then_some(call.body);
                        let offset_fetches = calls.into_iter().map(kept).collect();
                        let asking = Asking { then, asker, answers, offset_fetches, due, until };
                        exchange.state = State::Asking(Box::new(asking));
                        return;
                    }
                    then.run(answers)
                }
                (Next::InChain(step), Some(cx)) => step(cx, now),
                (Next::InChain(_) | Next::Pass(_), _) => {
                    Next::Answer(Struct::new().with("ErrorCode", error::INVALID_REQUEST))
                }
                (Next::Work(work), _) => return self.start_work(id, work, asker, now, out),
                (Next::Answer(answer), _) => return self.answer(id, &answer, out),
                (Next::Refuse(answer, why), _) => {
                    self.metrics.dropped_commits.add(matches!(*why, Signal::CommitDropped { .. }).into());
                    out.signals.push(*why);
                    Next::Answer(answer)
                }
                (Next::Encoded(answer), _) => return self.answer_with(id, &answer, out),
                (Next::Committed(reply), _) => return self.answer_commit(id, reply),
            };
        }
    }

    /// Sends a call. Returns false if its API is not offered, or if its broker is not known or cannot take it now.
    fn call(
        &mut self,
        (id, number): (ExchangeId, usize),
        call: &Call,
        client: Option<&str>,
        cx: Option<&Context<'_>>,
        out: &mut Output,
    ) -> bool {
        let Some(newest) = self.virtual_cluster.api_versions.newest(call.key) else { return false };
        let (key, version) = (call.key, newest.min(call.version));
        let signed = self.signed_call(id, call, cx);
        let body = key
            .request(version)
            .map(|message| Pieces::new(message, version).whole(signed.as_ref().unwrap_or(&call.body)));
        let Ok(Ok(body)) = body else { return false };
        let purpose = |group: &str| Purpose::Call { id, number, api: (key, version), group: group.into() };
        let frame = |correlation| value::request_frame(key.0, version, correlation, client, &body);
        match &call.to {
            Target::Branch(chain, hints) => self.ask_branch(*chain, hints.clone(), purpose(""), frame, out),
            Target::Leader(cluster, topic) => {
                let to = cx.and_then(|cx| cx.on_cluster(*cluster)?.leader(topic, 0));
                to.is_some_and(|to| self.ask(to, purpose(""), frame, out))
            }
            Target::Coordinator(cluster, group) => {
                let Some((cx, on)) = cx.and_then(|cx| Some((cx, cx.on_cluster(*cluster)?))) else {
                    return false;
                };
                let is_commit_on_standby = key == ApiKey::OFFSET_COMMIT && on.active.since != cx.active.since;
                let is_of_member = || !call.body.str("MemberId").is_empty();
                let Some(to) = on.coordinator_of(group) else {
                    if is_commit_on_standby && is_of_member() {
                        // Once that cluster is left out, its members commit on the active one.
                        out.signals.push(Signal::GroupBlocked { cluster: on.active.cluster.name.clone() });
                    }
                    return false;
                };
                if is_commit_on_standby && !is_of_member() {
                    // While the group has members there, only they can commit.
                    self.remove_stale(&on.active.cluster.name, group, to, out);
                }
                self.ask(to, purpose(group), frame, out)
            }
        }
    }

    /// Takes the answer of a broker to a call.
    #[allow(clippy::too_many_arguments, reason = "all that is known of a call, and its answer")]
    pub(crate) fn call_response(
        &mut self,
        peer: Peer,
        (id, number): (ExchangeId, usize),
        (key, version): (ApiKey, i16),
        group: &str,
        frame: BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        if let Some(cx) = self.views.of(peer)
            && let Some(named) = crate::rules::named_ends::NamedEnds::of(key, &cx)
        {
            named.read(version, &frame[super::complete::body_at(key, version, &frame)?..], &cx)?;
        }
        let (_, mut answer) = value::decode_response(key.0, version, &frame.freeze().slice(4..))?;
        self.fill_called_groups((id, number), &mut answer);
        if has_moved(&answer) {
            self.forget_coordinator(peer, group, Complaint::Failed);
        }
        if let Some((cx, exchange)) = self.views.of(peer).zip(self.exchange_of(id))
            && key == ApiKey::OFFSET_FETCH
            && cx.chain.one_log.is_none()
            && exchange.since == Some(peer.since)
        {
            // The rules of switch points hold beside migrated topics too.
            self.report_moved(positions::look(exchange, &mut answer, &cx), out);
        }
        self.inherit_at_commit(id, peer, key, &answer);
        self.call_answered(id, number, Some(answer), now, out);
        Ok(())
    }

    /// A broker does not coordinate the group any more, or is gone. Clients look for a new one on the active cluster only.
    pub(crate) fn forget_coordinator(&self, peer: Peer, group: &str, complaint: Complaint) {
        if let Some(cx) = self.views.of(peer) {
            cx.active.cluster.topology.set_coordinator(Group, group, None);
            self.complain_of_coordinator(&cx.active.cluster.topology, (Group, group), complaint);
        }
    }

    /// A call is answered, or (`None`) will not be.
    pub(crate) fn call_answered(
        &mut self,
        id: ExchangeId,
        number: usize,
        answer: Option<Struct>,
        now: Now,
        out: &mut Output,
    ) {
        let view = self.mesh.is_none().then(|| self.view_of(id));
        // Without a cluster the request is refused at the end of the switch.
        let Some(exchange) = self.exchange(id).filter(|_| !matches!(view, Some(None))) else { return };
        let State::Asking(asking) = &mut exchange.state else { return };
        if let Some(place) = asking.answers.get_mut(number) {
            *place = answer;
        }
        asking.due = asking.due.saturating_sub(1);
        if asking.due == 0
            && let State::Asking(asking) = std::mem::replace(&mut exchange.state, State::Routing)
        {
            let (Asking { then, asker, answers, .. }, view) = (*asking, view.flatten());
            self.follow(id, then.run(answers), asker, view.as_ref().map(View::context).as_ref(), now, out);
        }
    }

    /// Goes on without the answers of chains and standby clusters that are overdue. Their links drop them when they come.
    pub(crate) fn expire_calls(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            let Some(State::Asking(asking)) = self.exchange(id).map(|exchange| &mut exchange.state) else {
                continue;
            };
            if asking.until.take_if(|until| *until <= now).is_none() || self.answer_commit_early(id) {
                continue;
            }
            let active = self.serving(Side::Consume).map(|term| term.since);
            let mut expired = Vec::new();
            for (peer, link) in self.links.iter_mut().filter(|(peer, _)| Some(peer.since) != active) {
                expired.extend(link.expire_calls(id).into_iter().map(|call| (*peer, call)));
            }
            for (peer, (number, group)) in expired {
                self.forget_coordinator(peer, &group, Complaint::Wanted);
                self.call_answered(id, number, None, now, out);
            }
        }
    }

    /// Handles the response to an EndTxn. Returns whether offsets that its transaction has committed are written on other clusters before the
    /// client gets the response, so that its next transaction does not overtake them.
    pub(crate) fn write_committed(
        &mut self,
        id: ExchangeId,
        reply: &Bytes,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Result<bool, DecodeError> {
        let pending = self.committed_offsets(id, reply)?;
        let (Some(one_log), false) = (&cx.chain.one_log, pending.is_empty()) else { return Ok(false) };
        if let Some(producer) = self.exchange_of(id).and_then(|exchange| exchange.scan.producer) {
            // If the client gets no response, it must not conclude that the transaction was aborted.
            cx.chain.commits.asked(producer.id);
        }
        let next = group_offsets::committed(pending, one_log, reply.clone(), cx);
        let asker = Asker { client: Some("pointsman".into()), reply: Some(reply.clone()) };
        self.follow(id, next, asker, Some(cx), now, out);
        Ok(true)
    }

    /// The offsets that the transaction of an answered EndTxn has committed, as far as other clusters need them.
    fn committed_offsets(&self, id: ExchangeId, reply: &Bytes) -> Result<Vec<Pending>, DecodeError> {
        let ends = |exchange: &&Exchange| exchange.rule.key == ApiKey::END_TXN && self.has_one_log();
        let Some(exchange) = self.exchange_of(id).filter(ends) else { return Ok(Vec::new()) };
        let Some(producer) = exchange.scan.producer else { return Ok(Vec::new()) };
        let (_, body) = value::decode_response(ApiKey::END_TXN.0, exchange.version, &reply.slice(4..))?;
        let code = body.i16("ErrorCode");
        if !transactions::settles(code) {
            return Ok(Vec::new());
        }
        let pending = self.virtual_cluster.home().commits.offsets.take(producer);
        Ok(if code == 0 && exchange.scan.commits_transaction { pending } else { Vec::new() })
    }

    fn answer_commit(&mut self, id: ExchangeId, reply: Bytes) {
        let Some(exchange) = self.exchange(id) else { return };
        exchange.state = State::Ready(reply);
        if let Some(producer) = exchange.scan.producer {
            self.virtual_cluster.home().commits.settled(producer.id);
        }
        self.pipeline.weigh(id);
    }

    /// Confirms a commit to the client although other clusters have not answered. Returns false if there is none.
    pub(crate) fn answer_commit_early(&mut self, id: ExchangeId) -> bool {
        let Some(State::Asking(asking)) = self.exchange_of(id).map(|exchange| &exchange.state) else {
            return false;
        };
        let Some(reply) = asking.asker.reply.clone() else { return false };
        self.answer_commit(id, reply);
        true
    }
}

/// When a round stops waiting for others than the active cluster.
fn deadline(calls: &[Call], cx: Option<&Context<'_>>, now: Now) -> Option<Now> {
    let home = cx.and_then(|cx| Some(cx.chain.logs()?.clusters.home));
    let is_home = |call: &Call| match call.to {
        Target::Coordinator(cluster, _) | Target::Leader(cluster, _) => Some(cluster) == home,
        Target::Branch(..) => false,
    };
    calls.iter().filter(|call| !is_home(call)).filter_map(|call| Some(now + call.wait?)).max()
}

/// Whether an answer says that another broker is the coordinator.
fn has_moved(answer: &Struct) -> bool {
    let moved = |part: &Struct| {
        matches!(part.i16("ErrorCode"), error::NOT_COORDINATOR | error::COORDINATOR_NOT_AVAILABLE)
    };
    let mut partitions = commits::partitions(answer).map(|(_, partition)| partition);
    let mut groups = answer.structs("Groups").chain(answer.structs("Results"));
    moved(answer) || groups.any(moved) || partitions.any(moved)
}
