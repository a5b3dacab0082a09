//! The stages that every request passes, in their order.
//!
//! ```text
//!  header ─▶ client ─┬─────────────────────────────────▶ chain ─▶ send ─▶ brokers
//!                    └─▶ mesh ─▶ each branch: header ──▶ chain ─▶ send ─▶ brokers
//! ```
//!
//! Each line names the APIs that a stage concerns, and no other request visits it. A stage lets the request pass, marks partitions as
//! refused, edits it, or ends its way with a [`Stop`] or a [`Hold`].
//!
//! A large Produce is never whole. It passes the same lists in another [`Form`]: `client` once, and the later ones for each batch. It cannot miss
//! a stage: `run` takes only stages that work on both forms, and the `Collected` APIs of `run_whole` do not compile with Produce among them.

mod request;
mod responses;

pub(crate) use request::{Form, Hold, Request, Stop, Streamed, Verdict, Whole};

use super::{Close, Session};
use crate::{
    Now,
    observe::metrics::CloseReason,
    rules::{self, Context, Rule, admission},
};
use pointsman_wire::{ApiKey as Key, tables};
use request::{Apis, Collected};

const ALL: Apis = Apis::ALL;
const PRODUCE: Apis = Apis::of(&[Key::PRODUCE]);
/// They can be the first request of a transaction, and name topics.
const BEGINS_TRANSACTION: Apis =
    Apis::of(&[Key::PRODUCE, Key::ADD_PARTITIONS_TO_TXN, Key::TXN_OFFSET_COMMIT]);

const NOT_PRODUCE: Collected = Collected::ALL;
const LOCAL: Collected = Collected::of(&[Key::API_VERSIONS, Key::SASL_HANDSHAKE, Key::SASL_AUTHENTICATE]);
const USERS: Collected =
    Collected::of(&[Key::DESCRIBE_USER_SCRAM_CREDENTIALS, Key::ALTER_USER_SCRAM_CREDENTIALS]);
const QUOTAS: Collected = Collected::of(&[Key::DESCRIBE_CLIENT_QUOTAS, Key::ALTER_CLIENT_QUOTAS]);
const WITHOUT_RECORDS: Collected = NOT_PRODUCE.without(Key::FETCH);
const ZONED: Collected = Collected::of(admission::zones::APIS);
const PROTECTED: Collected = Collected::of(super::synchronous::APIS);
const OF_BROKERS: Collected = Collected::of(&[Key::FETCH, Key::FIND_COORDINATOR]);
const FETCH: Collected = Collected::of(&[Key::FETCH]);
const SEEKS: Collected = FETCH.and(&[Key::LIST_OFFSETS]);
const NAMES_OFFSETS: Collected = SEEKS.and(&[Key::DELETE_RECORDS]);
const SHOWS_BEGINNING: Collected = Collected::of(&[Key::OFFSET_FETCH, Key::LIST_OFFSETS]);
const VALIDATION: Collected = Collected::of(&[Key::OFFSET_FOR_LEADER_EPOCH]);
const TRANSACTIONS: Collected = Collected::of(&[
    Key::INIT_PRODUCER_ID,
    Key::ADD_PARTITIONS_TO_TXN,
    Key::ADD_OFFSETS_TO_TXN,
    Key::TXN_OFFSET_COMMIT,
    Key::END_TXN,
]);
const CONSUMER_HEARTBEAT: Collected = Collected::of(&[Key::CONSUMER_GROUP_HEARTBEAT]);
const JOIN: Collected = Collected::of(&[Key::JOIN_GROUP, Key::CONSUMER_GROUP_HEARTBEAT]);
const COMMIT: Collected = Collected::of(&[Key::OFFSET_COMMIT]);
const OFFSET_FETCH: Collected = Collected::of(&[Key::OFFSET_FETCH]);
const POSITIONS: Collected = COMMIT.and(&[Key::OFFSET_FETCH]);
const WITH_GENERATION: Collected = Collected::of(&[Key::SYNC_GROUP, Key::HEARTBEAT, Key::OFFSET_COMMIT]);
const MEMBERS: Collected = WITH_GENERATION.and(&[
    Key::JOIN_GROUP,
    Key::LEAVE_GROUP,
    Key::CONSUMER_GROUP_HEARTBEAT,
    Key::SHARE_GROUP_HEARTBEAT,
    Key::STREAMS_GROUP_HEARTBEAT,
]);
const OF_GROUPS: Collected = MEMBERS.and(&[Key::TXN_OFFSET_COMMIT]);
const CONSUMERS: Collected = MEMBERS.and(&[Key::FETCH, Key::SHARE_FETCH]);

impl Session {
    /// Before a request has an exchange: the client has logged in, and the API is offered in this version. Returns its rule.
    #[inline]
    pub(crate) fn header_stages(&self, key: i16, version: i16, now: Now) -> Result<&'static Rule, Close> {
        if let Some(detail) = self.keeps_out(key, now) {
            return Err(Close { reason: CloseReason::NotAuthenticated, detail });
        }
        let (offered, rule) = (&self.virtual_cluster.api_versions, rules::rule(key));
        // Also for ApiVersions: an empty offer would mean that nothing is supported, which some clients take as final.
        if offered.apis.is_empty() && rule.is_some() {
            let detail = "no cluster of the chain has been reached yet".into();
            return Err(Close { reason: CloseReason::NoCluster, detail });
        }
        rule.filter(|rule| rule.key == Key::API_VERSIONS || offered.allows(key, version)).ok_or_else(|| {
            let name = tables::api(key).map_or("an api", |a| a.name);
            let detail = format!(
                "api key {key} version {version} ({name}) is not offered; the client must use ApiVersions"
            );
            Close { reason: CloseReason::BadRequest, detail }
        })
    }

    /// On the request as the client sent it. In a mesh they run in front of the branches.
    #[inline]
    pub(crate) fn client_stages(&mut self, request: &mut Request<'_, impl Form>) -> Verdict {
        request.run_whole(CONSUMER_HEARTBEAT, |r| self.begin_reconciliation(r))?;
        request.run_whole(LOCAL, |r| self.answer_locally(r))?;
        request.run(ALL, |r| self.meter_request(r))?;
        // Batches are authorized with their partitions, among the stages of the chain.
        request.run_whole(NOT_PRODUCE, |r| self.authorize(r))?;
        request.run_whole(ZONED, |r| self.guard_zone(r))?;
        request.run_whole(SEEKS, |r| self.apply_seeks(r))?;
        request.run_whole(FETCH, |r| self.limit_fetch(r))?;
        request.run_whole(QUOTAS, |r| self.serve_quotas(r))?;
        request.run_whole(WITHOUT_RECORDS, |r| self.apply_policies(r))?;
        request.run_whole(WITHOUT_RECORDS, |r| self.note_groups(r))?;
        request.run_whole(USERS, |r| self.manage_users(r))
    }

    /// In a mesh, before a request goes to the branches. They run again after a hold.
    pub(crate) fn mesh_stages(&mut self, request: &mut Request<'_, impl Form>) -> Result<(), Hold> {
        request.run(BEGINS_TRANSACTION, |r| self.hold_beginning(r))?;
        request.run_whole(SHOWS_BEGINNING, |r| self.watch_beginnings(r))
    }

    /// For the cluster that serves the request. They run again only if it is replayed.
    #[inline]
    pub(crate) fn chain_stages(&mut self, request: &mut Request<'_, impl Form>, cx: &Context<'_>) -> Verdict {
        request.run_whole(FETCH, |r| self.find_rack(r))?;
        request.run_whole(NOT_PRODUCE, |r| self.keep_original(r, cx))?;
        request.run(PRODUCE, |r| self.keep_batches(r))?;
        // After this the request has the cluster's identifiers, and its scan says what it is about.
        request.run(ALL, |r| self.translate(r, cx))?;
        request.run_whole(OFFSET_FETCH, |r| self.keep_offset_fetch(r))?;
        request.run_whole(OF_GROUPS, |r| self.note_forwarded(r, cx))?;
        request.run_whole(SHOWS_BEGINNING, |r| self.watch_beginnings::<Stop>(r))?;
        request.run(PRODUCE, |r| self.note_term(r, cx))?;
        request.run_whole(OF_BROKERS, |r| self.refuse_brokers(r, cx))?;
        // Before transactions, so that nothing is asked of a cluster for a transaction that is not the client's.
        request.run(ALL, |r| self.authorize_partitions(r))?;
        request.run(PRODUCE, |r| self.apply_produce_settings(r))?;
        request.run(PRODUCE, |r| self.check_transactional_batches(r))?;
        request.run_whole(TRANSACTIONS, |r| self.prepare_note(r, cx))?;
        request.run_whole(TRANSACTIONS, |r| self.check_transaction(r))?;
        request.run_whole(POSITIONS, |r| self.end_claims(r))?;
        request.run(PRODUCE, |r| self.recognise_resent(r, cx))?;
        request.run(PRODUCE, |r| self.protect_batches(r, cx))?;
        request.run_whole(PROTECTED, |r| self.protect_answer(r, cx))?;
        request.run_whole(VALIDATION, |r| self.delay_validation(r))?;
        request.run_whole(MEMBERS, |r| self.check_member(r))?;
        request.run_whole(WITH_GENERATION, |r| self.restore_generation(r))?;
        request.run_whole(MEMBERS, |r| self.guard_reset(r))?;
        request.run_whole(COMMIT, |r| self.sign_commit(r, cx))?;
        request.run_whole(CONSUMERS, |r| self.apply_drain(r, cx))?;
        request.run_whole(NAMES_OFFSETS, |r| self.translate_offsets(r, cx))?;
        request.run_whole(FETCH, |r| self.read_near(r, cx))?;
        request.run_whole(CONSUMERS, |r| self.track_consumer(r, cx))
    }

    /// Right before brokers are chosen. They run again after each hold, and whenever a request has waited for a topology or a coordinator.
    #[inline]
    pub(crate) fn send_stages(
        &mut self,
        request: &mut Request<'_, impl Form>,
        cx: &Context<'_>,
    ) -> Result<(), Hold> {
        request.run_whole(JOIN, |r| self.await_last_commits(r))?;
        request.run(PRODUCE, |r| self.hold_while_settling(r))?;
        request.run(PRODUCE, |r| self.await_origins(r, cx))?;
        // Before limits and breakers, so that they do not count a redirected batch.
        request.run(PRODUCE, |r| self.redirect(r, cx))?;
        request.run(PRODUCE, |r| self.limit_batches(r))?;
        request.run(ALL, |r| self.refuse_misplaced(r, cx))?;
        request.run(PRODUCE, |r| self.await_topics(r, cx))?;
        request.run(PRODUCE, |r| self.follow_first_batches(r))?;
        request.run(PRODUCE, |r| self.check_openings(r, cx))?;
        // Last, because only a batch that is sent may open the order guard.
        request.run(PRODUCE, |r| self.keep_order(r, cx))
    }
}
