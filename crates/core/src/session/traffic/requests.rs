//! Governance of requests without records: policies, client quotas, and which groups a client is in.

use super::topics::Scope;
use crate::{
    access::audit::QuotaChange,
    config::traffic::{Limit, Policy},
    rules::{
        admission::{
            self, Ruling,
            policies::{Policies, concerns},
        },
        k11_join_group::subscribed_topics,
    },
    session::{
        Session,
        stages::{Form, Request, Verdict, Whole},
    },
    support::error,
    traffic::{client_quotas, label},
};
use pointsman_wire::{ApiKey, cursor::Kind, edit::walk, schema::Entity};
use uuid::Uuid;

impl Session {
    /// Applies the policies for names and settings.
    pub(crate) fn apply_policies(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let Some((scope, _)) = self.meter() else { return Ok(()) };
        let key = request.key.0;
        if policies(&scope, key).is_empty() {
            return Ok(());
        }
        self.apply_ruling(request, &mut |session, body| {
            let Some((scope, _)) = session.meter() else { return Ruling::Pass };
            let [principal, client_id] = scope.binding.application.names();
            let report = |policy: &Policy, message: &str| {
                let outcome = if policy.enforced { "refused" } else { "only reported" };
                let line = format!("{message} ({outcome}; {principal}, client id {client_id})");
                scope.traffic.note_violation(policy, line);
            };
            let topic_exists = |name: &str| scope.known_topic(name).is_some();
            Policies { policies: policies(&scope, key), topic_exists: &topic_exists, report: &report }
                .judge(key, body)
        })
    }

    /// Serves the quota APIs where Pointsman knows the client and can keep the changes. ACLs, if there are any, have allowed the request.
    pub(crate) fn serve_quotas(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let is_kept =
            self.meter().is_some_and(|(scope, _)| scope.binding.rules.config.overrides_file.is_some());
        let is_forwarded = self.access.is_forwarded();
        let Some(identity) = self.identity().filter(|_| is_kept && !is_forwarded) else { return Ok(()) };
        let is_admin = self
            .virtual_cluster
            .realm
            .as_ref()
            .is_some_and(|realm| realm.load().admins.contains(&identity.name));
        let may_alter = is_admin || self.virtual_cluster.acls.is_some();
        let key = request.key;
        self.apply_ruling(request, &mut |session, body| {
            let traffic = &session.metrics.traffic;
            Ruling::Answer(match key {
                ApiKey::DESCRIBE_CLIENT_QUOTAS => client_quotas::describe(traffic, body),
                _ if may_alter => {
                    client_quotas::alter(traffic, body, &|before, after| session.note_quota(before, after))
                }
                _ => {
                    let why = "only `sasl.user_admins` may change quotas";
                    session.audit_denial(&why);
                    admission::refusal(key.0, body, error::CLUSTER_AUTHORIZATION_FAILED, why)
                }
            })
        })
    }

    /// Notes for both logs that the client has changed a limit.
    fn note_quota(&self, before: &Limit, after: &Limit) {
        let (principal, host) = (label(self.principal().as_bytes()), self.access.host());
        let (before, after) = (before.command(), after.command());
        let notice = format!("{principal} has changed a limit with AlterClientQuotas: {after}");
        self.metrics.traffic.notice(notice);
        self.metrics.audit.quota_changes.note(|| QuotaChange { principal, host, before, after });
    }

    /// Learns from offsets which group reads a topic, and from joins what a member subscribes to.
    pub(crate) fn note_groups(&mut self, request: &Request<'_, Whole>) -> Verdict {
        let Some((scope, state)) = self.meter() else { return Ok(()) };
        let (key, version, body) = (request.key, request.version, request.form.head());
        let config = &scope.binding.rules.config;
        let reads = matches!(key, ApiKey::OFFSET_FETCH | ApiKey::OFFSET_COMMIT | ApiKey::SHARE_FETCH)
            && config.usage.is_some();
        let joins = matches!(key, ApiKey::JOIN_GROUP | ApiKey::CONSUMER_GROUP_HEARTBEAT) && config.advice;
        let Some(message) = key.request(version).ok().filter(|_| reads || joins) else { return Ok(()) };
        let (mut group, mut subscribed) = (&body[..0], std::collections::BTreeSet::new());
        let application = &scope.binding.application;
        let mut note = |group: &[u8], topic: &[u8]| match str::from_utf8(topic)
            .ok()
            .and_then(|t| scope.known_topic(t))
        {
            Some(topic) if reads => {
                scope.traffic.applications.note_reader(application, &topic, group, &state.alive);
            }
            topic => subscribed.extend(topic),
        };
        // A request that cannot be read is refused when it is translated.
        let _ = walk(message, version, body, |event, bytes| match (event.kind, event.field.entity) {
            (Kind::Text { prefix, .. }, Entity::GroupId) => {
                group = &body[event.at + usize::from(prefix)..event.at + event.len];
            }
            (Kind::Text { prefix, .. }, Entity::TopicName) => note(group, &bytes[usize::from(prefix)..]),
            (Kind::Scalar, Entity::TopicId) if reads => {
                let name =
                    Uuid::from_slice(bytes).ok().and_then(|id| scope.virtual_cluster.topic_ids.name(id));
                note(group, name.as_deref().unwrap_or_default().as_bytes());
            }
            (Kind::Chunk { .. }, _) if joins => subscribed_topics(bytes).for_each(|topic| note(group, topic)),
            _ => {}
        });
        if joins {
            application.observed().subscribe(label(group), subscribed.into_iter());
        }
        Ok(())
    }
}

/// The policies of the client that concern an API.
fn policies<'a>(scope: &Scope<'a>, key: i16) -> Vec<&'a Policy> {
    let [principal, client_id] = scope.binding.application.names();
    let all = scope.binding.rules.config.policies.iter();
    all.filter(|policy| concerns(policy, key) && policy.selector.matches_client(principal, client_id))
        .collect()
}
