//! Users managed by clients, where Pointsman keeps them: `kafka-configs.sh --entity-type users`.

use crate::{
    auth::manage::{self, UsersRequest},
    rules::error,
    session::{
        ExchangeId, Output, Session, access::authorization::decoded, output::close, pipeline::exchange::State,
    },
};
use bytes::Bytes;
use pointsman_wire::ApiKey;

impl Session {
    /// Whether a request is about users that are kept here.
    pub(crate) fn is_about_users(&self, key: ApiKey) -> bool {
        let kept =
            || self.virtual_cluster.realm.as_ref().is_some_and(|realm| realm.store_of_users().is_some());
        matches!(key, ApiKey::DESCRIBE_USER_SCRAM_CREDENTIALS | ApiKey::ALTER_USER_SCRAM_CREDENTIALS)
            && kept()
    }

    /// Has it answered from the users file. Its body starts `at` in its frame. Where there are ACLs, they have allowed it before.
    pub(crate) fn manage_users(&mut self, id: ExchangeId, frame: &Bytes, at: usize, out: &mut Output) {
        let Some(cell) = self.virtual_cluster.realm.clone() else { return };
        let Some(store) = cell.store_of_users() else { return };
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, version) = (exchange.rule.key, exchange.version);
        let request = match decoded(key.0, version, frame, at) {
            Ok(request) => request,
            Err(why) => return close(why.reason, why.detail, out),
        };
        let client = self.identity().map(|identity| identity.name.clone()).unwrap_or_default();
        if self.virtual_cluster.acls.is_none() && !cell.load().admins.contains(&client) {
            self.audit_denial(&"only `sasl.user_admins` may manage users");
            let words = "Cluster authorization failed.";
            let answer = manage::refused(&request, error::CLUSTER_AUTHORIZATION_FAILED, words);
            return self.answer(id, &answer, out);
        }
        let request = UsersRequest::new((client, self.client.authentication.host()), key, request);
        if let Some(exchange) = self.exchange(id) {
            exchange.state = State::Late(request.answer());
        }
        store.handle(request);
        self.complete_late(out);
    }
}
