//! Requests of Pointsman's own to the coordinators of a group on several clusters, in the place of one of a client. What is asked, and what comes
//! of it, is decided in [`group_offsets`].

use crate::{
    Now,
    chain::pending::Pending,
    cluster::topology::CoordinatorKind::Group,
    limits::COMMITTED_WAIT,
    rules::{
        Context, Side, error,
        group_offsets::{self, Call, IDS_SINCE, Next, Work},
        transactions,
    },
    session::{
        ExchangeId, Output, Peer, Session,
        links::Purpose,
        output::bad_request,
        pipeline::exchange::{Asking, Exchange, State},
        refuse::Cause,
    },
    signal::Signal,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    value::{self, Pieces, Struct},
};
use std::sync::Arc;

impl Session {
    /// Whether logs go on over a switch, so that members need not lose what they have read.
    pub(crate) fn has_one_log(&self) -> bool {
        self.virtual_cluster.home().one_log.as_ref().is_some_and(|one_log| !one_log.logs.is_empty())
    }

    /// Whether a member that has to join again can still commit on the cluster that it comes from.
    pub(crate) fn may_commit(&self, group: &str, member: &str) -> bool {
        self.joined_on_live(group, member) == Some(true)
    }

    /// Whether the cluster that a member joined on is live. `None`: the member is unknown, or no log has spans.
    pub(super) fn joined_on_live(&self, group: &str, member: &str) -> Option<bool> {
        let home = self.virtual_cluster.home();
        let one_log = home.one_log.as_ref().filter(|_| self.has_one_log())?;
        let serving = self.serving(Side::Consume)?;
        let (cluster, _) = home.members.joined_on(&serving.cluster.name, group, member)?;
        Some(one_log.named(&cluster).is_some_and(|cluster| one_log.clusters.is_live(cluster)))
    }

    /// A coordinator has accepted the heartbeat of a classic member. `joined`: the generation of those that join now.
    pub(crate) fn note_alive(&self, cluster: &Arc<str>, group: &str, member: &str, joined: u64) {
        let home = self.virtual_cluster.home();
        if let Some(one_log) = &home.one_log {
            // A member of a former process may not have joined again since a cluster was taken in.
            let joined = if one_log.clusters.joining.is_some() { 0 } else { joined };
            home.members.mark_seen(cluster, group, member, joined);
            home.members.confirm_owner(cluster, group, member);
        }
    }

    /// Members that wait on a siding with nothing left to commit join again.
    pub(crate) fn end_sidings(&self, cluster: &Arc<str>, group: &str) {
        let home = self.virtual_cluster.home();
        if let Some(one_log) = home.one_log.as_ref().filter(|_| self.has_one_log()) {
            home.members.recall_from_sidings(cluster, group, |topic, partition, at| {
                one_log.is_finished(topic, partition, at)
            });
        }
    }

    /// Begins a request about a group's offsets. The coordinators are known, or their clusters do not know them.
    pub(crate) fn ask_everywhere(
        &mut self,
        id: ExchangeId,
        frame: &Bytes,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, producer) = (exchange.rule.key, exchange.scan.producer);
        let Some(one_log) = group_offsets::logs(key, cx) else {
            return self.refuse(id, Cause::Broker, now, out);
        };
        match value::decode_request(&frame.slice(4..)) {
            Ok((_, version, _, client, request)) => {
                let (mut work, next) = Work::begin((key, version), request, producer, one_log, cx, now);
                if let Work::Fetch(fetch) = &mut work {
                    fetch.gives_sidings =
                        self.client.quirks.fetches_past_log_end(client.as_deref().unwrap_or_default());
                }
                let asking = Asking { work, client, answers: Vec::new(), due: 0, until: None };
                self.go_on(id, Box::new(asking), next, cx, now, out);
            }
            Err(error) => bad_request(error.to_string(), out),
        }
    }

    /// Sends the calls of a round, or answers the client.
    fn go_on(
        &mut self,
        id: ExchangeId,
        mut asking: Box<Asking>,
        mut next: Next,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        loop {
            let calls = match next {
                Next::Answer(answer) => {
                    if let Some(on) = asking.work.blocked_by().and_then(|cluster| cx.on_cluster(cluster)) {
                        out.signals.push(Signal::GroupBlocked { cluster: on.active.cluster.name.clone() });
                    }
                    return self.answer(id, &answer, out);
                }
                Next::Reply(reply) => return self.answer_commit(id, reply),
                Next::Ask(calls) => calls,
            };
            asking.answers = vec![None; calls.len()];
            if asking.work.reply().is_none() {
                let home = cx.chain.one_log.as_ref().map(|one_log| one_log.clusters.home);
                let asks_standby = calls.iter().any(|call| Some(call.cluster) != home);
                asking.until = asks_standby.then(|| now + asking.work.standby_wait());
            }
            let client = asking.client.as_deref();
            let calls = calls.into_iter().enumerate();
            asking.due = calls.filter(|(number, call)| self.call(id, *number, call, client, cx, out)).count();
            if asking.due > 0 {
                if let Some(exchange) = self.exchange(id) {
                    exchange.state = State::Asking(asking);
                }
                return;
            }
            next = asking.work.next(&asking.answers, cx, now);
        }
    }

    /// Sends a call. Returns false if its cluster or the coordinator there is not known, or cannot take it now.
    fn call(
        &mut self,
        id: ExchangeId,
        number: usize,
        call: &Call,
        client: Option<&str>,
        cx: &Context<'_>,
        out: &mut Output,
    ) -> bool {
        let Some(on) = cx.on_cluster(call.cluster) else { return false };
        let newest = self.virtual_cluster.api_versions.newest(call.key);
        let is_about_topic = group_offsets::is_alteration(call.key);
        let to = if is_about_topic { on.leader(&call.group, 0) } else { on.coordinator_of(&call.group) };
        let Some((to, newest)) = to.zip(newest) else { return false };
        let version = match self.exchange_of(id) {
            // It says whether the request may begin the transaction.
            Some(exchange) if call.key == ApiKey::TXN_OFFSET_COMMIT => exchange.version,
            _ => newest.min(IDS_SINCE - 1),
        };
        let body = call.key.request(version).map(|message| Pieces::new(message, version).whole(&call.body));
        let Ok(Ok(body)) = body else { return false };
        let is_of_nobody = call.key == ApiKey::OFFSET_COMMIT && call.body.str("MemberId").is_empty();
        if is_of_nobody && on.active.since != cx.active.since {
            // While the group has members there, only they can commit.
            self.remove_stale(&on.active.cluster.name, &call.group, to, out);
        }
        let purpose = Purpose::Call { id, number, api: (call.key, version), group: call.group.clone() };
        let frame = |correlation| value::request_frame(call.key.0, version, correlation, client, &body);
        self.ask(to, purpose, frame, out)
    }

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
        let (_, answer) = value::decode_response(key.0, version, &frame.freeze().slice(4..))?;
        if has_moved(&answer) {
            self.forget_coordinator(peer, group);
        }
        self.inherit_at_commit(id, peer, key, &answer);
        self.call_answered(id, number, Some(answer), now, out);
        Ok(())
    }

    /// A broker does not coordinate the group any more, or is gone. Clients look for a new one on the active cluster only.
    pub(crate) fn forget_coordinator(&self, peer: Peer, group: &str) {
        if let Some(cx) = self.views.of(peer) {
            cx.active.cluster.topology.set_coordinator(Group, group, None);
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
        let Some(view) = self.view_of(id) else {
            // The request is refused at the end of the switch.
            return;
        };
        let Some(exchange) = self.exchange(id) else { return };
        let State::Asking(asking) = &mut exchange.state else { return };
        if let Some(place) = asking.answers.get_mut(number) {
            *place = answer;
        }
        asking.due = asking.due.saturating_sub(1);
        if asking.due > 0 {
            return;
        }
        let State::Asking(mut asking) = std::mem::replace(&mut exchange.state, State::Routing) else {
            return;
        };
        let cx = view.context();
        let next = asking.work.next(&asking.answers, &cx, now);
        self.go_on(id, asking, next, &cx, now, out);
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
        let (work, next) = Work::committed(pending, one_log, reply.clone(), cx);
        let until = Some(now + COMMITTED_WAIT);
        let asking = Asking { work, client: Some("pointsman".into()), answers: Vec::new(), due: 0, until };
        self.go_on(id, Box::new(asking), next, cx, now, out);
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
        let Some(reply) = asking.work.reply().cloned() else { return false };
        self.answer_commit(id, reply);
        true
    }

    /// Goes on without the answers of standby clusters that are overdue.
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
                self.forget_coordinator(peer, &group);
                self.call_answered(id, number, None, now, out);
            }
        }
    }
}

/// Whether an answer says that another broker is the coordinator.
fn has_moved(answer: &Struct) -> bool {
    let moved = |part: &Struct| {
        matches!(part.i16("ErrorCode"), error::NOT_COORDINATOR | error::COORDINATOR_NOT_AVAILABLE)
    };
    let mut partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    let mut groups = answer.structs("Groups").chain(answer.structs("Results"));
    moved(answer) || groups.any(moved) || partitions.any(moved)
}
