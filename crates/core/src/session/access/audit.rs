//! Counts failed logins, and notes them and denied requests for the audit log.

use crate::{
    access::{acl::USER, audit::Refused},
    session::Session,
    traffic::label,
};
use std::{fmt, sync::Arc};

impl Session {
    /// `user`: the known user that the client has named. Without one, a client that is logged in already counts as its principal.
    pub(crate) fn note_failed_login(&self, user: Option<&str>, why: &dyn fmt::Display) {
        self.metrics.failed_logins.add(1);
        self.metrics.audit.failed_logins.note(|| {
            let user = user.or_else(|| self.identity().map(|identity| identity.name.as_str()));
            self.refused_client(user.map(|user| label(format!("{USER}{user}").as_bytes())), why)
        });
    }

    /// Notes that the client lacked a right.
    pub(crate) fn audit_denial(&self, why: &dyn fmt::Display) {
        let principal = || label(self.principal().as_bytes());
        self.metrics.audit.denials.note(|| self.refused_client(Some(principal()), why));
    }

    fn refused_client(&self, principal: Option<Arc<str>>, why: &dyn fmt::Display) -> Refused {
        Refused { principal, host: self.access.host(), why: why.to_string() }
    }
}
