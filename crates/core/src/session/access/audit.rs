//! Counts failed logins, says whose they are, and notes them and denied requests for the audit log.

use crate::{
    access::{acl::USER, audit::Refused},
    session::Session,
    traffic::label,
};
use std::{fmt, sync::Arc};

/// The user that a failed login has named.
#[derive(Debug)]
pub(super) enum Claim {
    /// The users file or the ACLs have this name.
    Known(Arc<str>),
    /// Any other name is never kept, because it may be a password in the wrong field.
    Unknown,
}

impl Session {
    /// Notes the user name of a login that is about to be refused.
    pub(super) fn note_claim(&mut self, user: &str) {
        let (realm, acls) = (&self.virtual_cluster.realm, &self.virtual_cluster.acls);
        let is_known = realm.as_ref().is_some_and(|realm| realm.load().users.0.contains_key(user))
            || acls.as_ref().is_some_and(|acls| acls.names(&format!("{USER}{user}")));
        self.access.authentication.claim =
            Some(if is_known { Claim::Known(label(user.as_bytes())) } else { Claim::Unknown });
    }

    /// The known user that the client has named. Without one, a client that is logged in already counts as its principal.
    fn failing_user(&self) -> Option<Arc<str>> {
        match &self.access.authentication.claim {
            Some(Claim::Known(user)) => Some(user.clone()),
            _ => self.identity().map(|identity| label(identity.name.as_bytes())),
        }
    }

    /// Adds the user and the client id to the reason of a failed login. The client chooses both, so they are quoted and escaped.
    pub(super) fn with_claimant(&self, why: String) -> String {
        let unknown = self.access.authentication.claim.as_ref().map(|_| "unknown user".to_owned());
        let user = self.failing_user().map(|user| format!("user {user:?}")).or(unknown);
        let client_id = self.activity.client_id().map(|id| format!("client id {id:?}"));
        let names: Vec<String> = user.into_iter().chain(client_id).collect();
        if names.is_empty() { why } else { format!("{why} ({})", names.join(", ")) }
    }

    pub(crate) fn note_failed_login(&self, why: &dyn fmt::Display) {
        self.metrics.failed_logins.add(1);
        let principal = || self.failing_user().map(|user| label(format!("{USER}{user}").as_bytes()));
        self.metrics.audit.failed_logins.note(|| self.refused_client(principal(), why));
    }

    /// Notes that the client lacked a right.
    pub(crate) fn audit_denial(&self, why: &dyn fmt::Display) {
        let principal = || label(self.principal().as_bytes());
        self.metrics.audit.denials.note(|| self.refused_client(Some(principal()), why));
    }

    fn refused_client(&self, principal: Option<Arc<str>>, why: &dyn fmt::Display) -> Refused {
        let client_id = self.activity.client_id().map(|id| label(id.as_bytes()));
        Refused { principal, client_id, host: self.access.host(), why: why.to_string() }
    }
}
