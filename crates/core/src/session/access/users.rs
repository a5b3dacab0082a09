//! Users managed by clients, where Pointsman keeps them: `kafka-configs.sh --entity-type users`.

use crate::{
    access::auth::manage::{self, UsersRequest},
    session::{
        Session,
        access::authorization::decoded,
        pipeline::exchange::State,
        stages::{Request, Stop, Verdict, Whole},
    },
    support::error,
};
use std::mem::take;

impl Session {
    /// Has a request answered from the users file, if there is one. Where there are ACLs, they have allowed it before.
    pub(crate) fn manage_users(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let Some(cell) = self.virtual_cluster.realm.clone() else { return Ok(()) };
        let Some(store) = cell.store_of_users() else { return Ok(()) };
        let frame = take(&mut request.form.frame).freeze();
        let body = decoded(request.key.0, request.version, &frame, request.form.at).map_err(Stop::Close)?;
        let client = self.identity().map(|identity| identity.name.clone()).unwrap_or_default();
        if self.virtual_cluster.acls.is_none() && !cell.load().admins.contains(&client) {
            self.audit_denial(&"only `sasl.user_admins` may manage users");
            let words = "Cluster authorization failed.";
            return Err(Stop::Answer(manage::refused(&body, error::CLUSTER_AUTHORIZATION_FAILED, words)));
        }
        let asked = UsersRequest::new((client, self.access.host()), request.key, body);
        if let Some(exchange) = self.exchange(request.id) {
            exchange.state = State::Late(asked.answer());
        }
        store.handle(asked);
        self.complete_late(request.out);
        Err(Stop::Taken)
    }
}
