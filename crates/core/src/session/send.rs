//! Sends requests to where they are routed. What lacks something waits, and is routed anew when more is known.

use super::{
    ExchangeId, Outgoing, Output, Peer, Session,
    links::Purpose,
    pipeline::exchange::{Asked, Exchange, State, Waiting},
    refuse::Cause,
    route::Target,
    stages::{Hold, Request, Whole},
};
use crate::{
    Now,
    cluster::topology::CoordinatorKind,
    rules::{Context, request::Leader},
};
use bytes::BytesMut;
use pointsman_wire::ApiKey;

impl Session {
    /// Routes the requests that wait, if what they lacked is known now or their time is over.
    pub(crate) fn route_waiting(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            let serving = |side| self.serving(side).map(|active| active.since);
            // What was translated for another cluster is answered at the end of the switch.
            let due = |e: &&Exchange| matches!(e.state, State::Waiting(_)) && e.since == serving(e.side);
            if self.exchange_of(id).filter(due).is_none() {
                continue;
            }
            let state = self.exchange(id).map(|e| std::mem::replace(&mut e.state, State::Routing));
            let Some(State::Waiting(Waiting { mut frame, at, until, asked })) = state else { continue };
            let Some(view) = self.view_of(id) else {
                self.refuse(id, Cause::Switch, now, out);
                continue;
            };
            let cx = view.context();
            if matches!(asked, Asked::Topology | Asked::Admission) {
                self.complete_ids(id, &mut frame, &cx);
            }
            let Some(api) = self.exchange_of(id).map(Exchange::api) else { continue };
            let mut request = Request::new(id, api, Whole::new(frame, at), now, out);
            request.hold = Hold { asked, until };
            self.route(request, &cx);
        }
    }

    /// Sends a request, or lets it wait for what it lacks.
    pub(crate) fn route(&mut self, mut request: Request<'_, Whole>, cx: &Context<'_>) {
        let held = self.send_stages(&mut request, cx).err();
        let (last_chance, Hold { asked, until }) = (request.is_last_chance(), held.unwrap_or(request.hold));
        let Request { id, form: Whole { frame, at, .. }, now, out, .. } = request;
        let waiting = Waiting { frame, at, until, asked };
        if held.is_some() {
            return self.wait(id, waiting);
        }
        let target = self.target(id, &waiting.frame, cx, last_chance);
        self.carry_out(id, target, waiting, cx, now, out);
    }

    fn carry_out(
        &mut self,
        id: ExchangeId,
        target: Target,
        mut waiting: Waiting,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) {
        match target {
            Target::Whole(peer) => {
                self.keep_home(id, peer, cx);
                self.send_whole(id, peer, waiting.frame, out);
            }
            Target::Leaders(split) => self.split_partitions(id, &waiting.frame, split, cx, now, out),
            Target::Coordinators(keys, groups) => self.split_keys(id, &waiting.frame, keys, groups, now, out),
            Target::All(peers) => self.send_all(id, &waiting.frame, peers, out),
            Target::Answer(answer) => self.answer(id, &answer, out),
            Target::Share(shape) => self.share(id, &waiting.frame, shape, cx, now, out),
            Target::Nowhere => self.refuse(id, Cause::Broker, now, out),
            Target::UnknownTopic => {
                if waiting.asked == Asked::Nothing {
                    self.stale_topics(id, true, out);
                }
                waiting.asked = Asked::Topology;
                self.wait(id, waiting);
            }
            Target::Everywhere(unknown) if unknown.is_empty() => {
                self.ask_everywhere(id, &waiting.frame.freeze(), cx, now, out);
            }
            Target::Everywhere(unknown) => {
                if waiting.asked != Asked::Coordinators {
                    for (cluster, groups) in unknown {
                        if let Some(cx) = cx.on_cluster(cluster) {
                            self.ask_coordinators(id, CoordinatorKind::Group, &groups, &cx, out);
                        }
                    }
                }
                waiting.asked = Asked::Coordinators;
                self.wait(id, waiting);
            }
            Target::EarlierJoin => {
                waiting.asked = Asked::EarlierJoin;
                self.wait(id, waiting);
            }
            Target::Unknown(kind, keys) => {
                if waiting.asked != Asked::Coordinators {
                    self.ask_coordinators(id, kind, &keys, cx, out);
                }
                waiting.asked = Asked::Coordinators;
                self.wait(id, waiting);
            }
        }
    }

    fn wait(&mut self, id: ExchangeId, waiting: Waiting) {
        if let Some(exchange) = self.exchange(id) {
            exchange.state = State::Waiting(waiting);
            // It may be another one by the time when the request is routed again.
            exchange.scan.leader = Leader::default();
        }
    }

    pub(crate) fn send_whole(&mut self, id: ExchangeId, to: Peer, mut frame: BytesMut, out: &mut Output) {
        match self.exchange_of(id).map(|exchange| exchange.rule.key) {
            Some(ApiKey::JOIN_GROUP) => {
                self.inherit_at_join(to, &frame, out);
                self.remove_stale_members(id, to, out);
            }
            Some(ApiKey::CONSUMER_GROUP_HEARTBEAT | ApiKey::STREAMS_GROUP_HEARTBEAT) => {
                self.release_former_self(id, to, &frame, out);
            }
            Some(ApiKey::FETCH) => {
                self.end_own_session(id, to, &mut frame);
                self.without_session(id, &mut frame);
            }
            _ => {}
        }
        let Some(exchange) = self.exchange(id) else { return };
        let silent = exchange.scan.no_response;
        exchange.state = if silent { State::Silent } else { State::Whole };
        exchange.tried.push(to);
        let commits = exchange.scan.ends_for.filter(|_| exchange.scan.commits_transaction);
        if let Some(producer) = commits {
            self.virtual_cluster.home().commits.asked(producer);
        }
        let purpose = (!silent).then_some(Purpose::Exchange { id, poll: None });
        let correlation = self.links.entry(to).or_default().note(purpose);
        frame[8..12].copy_from_slice(&correlation.to_be_bytes());
        out.sends.push(Outgoing { to, frame: frame.freeze(), answered: !silent });
    }
}
