//! Requests for tokens to an identity provider.
//!
//! RFC 6749 (section 2.3.1) wants the client's id and secret form-encoded. Kafka's clients send them unchanged, and providers
//! accept one form or the other. So where the two differ both are tried, and the accepted one comes first from then on.

use crate::{
    connect::Connector,
    http::{Answer, HttpClient, HttpRequest},
    secrets,
};
use pointsman_core::{
    access::auth::grant::{self, Grant},
    config::TokenEndpoint,
    limits::{PROVIDER_ANSWER, PROVIDER_TIMEOUT},
    support::secret::Secret,
};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

#[derive(Debug)]
pub(super) struct Provider {
    rules: TokenEndpoint,
    client: HttpClient,
    /// The provider has accepted the encoded form.
    decodes: AtomicBool,
}

impl Provider {
    pub(super) fn new(rules: TokenEndpoint, connector: &Connector) -> Self {
        Self { client: HttpClient::new(&rules.endpoint, connector), rules, decodes: AtomicBool::new(false) }
    }

    /// A new token. `now`: the time since 1970.
    pub(super) async fn grant(&self, now: Duration) -> Result<Grant, String> {
        let secret = secrets::read(&self.rules.client_secret).await?;
        let decodes = self.decodes.load(Ordering::Relaxed);
        let [first, second] =
            [decodes, !decodes].map(|encode| grant::authorization(&self.rules.client_id, &secret, encode));
        let mut answer = self.post(&first).await?;
        if answer.status != 200 && first != second {
            let other = self.post(&second).await?;
            if other.status == 200 {
                self.decodes.store(!decodes, Ordering::Relaxed);
                answer = other;
            }
        }
        grant::read(answer.status, &answer.body, now).map_err(|why| format!("{}: {why}", self.client))
    }

    async fn post(&self, authorization: &Secret) -> Result<Answer, String> {
        let Self { rules, client, .. } = self;
        let form = grant::form(rules.scope.as_deref(), rules.audience.as_deref());
        let request = HttpRequest::new("POST", &rules.endpoint.url.target, form)
            .header("content-type", "application/x-www-form-urlencoded")
            .authorization(Some(authorization))
            .repeatable(true);
        client
            .send(&request, PROVIDER_TIMEOUT, PROVIDER_ANSWER)
            .await
            .map_err(|why| format!("{client}: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::tests::{Reply, Server};
    use base64::{Engine, engine::general_purpose::STANDARD};
    use pointsman_core::config::SecretSource;

    #[tokio::test]
    async fn a_secret_works_with_providers_that_decode_it_and_with_those_that_do_not() {
        for (secret, expected, is_granted, requests) in [
            ("a+b", "id:a+b", true, 2),
            ("a+b", "id:a%2Bb", true, 3),
            ("a+b", "id:other", false, 4),
            ("ab", "id:other", false, 2),
        ] {
            let header = format!("Basic {}", STANDARD.encode(expected));
            let server =
                Server::start(None, move |_, request| match request.headers()["authorization"] == header {
                    true => Reply::Answer(200, r#"{"access_token":"t"}"#),
                    false => Reply::Answer(401, ""),
                })
                .await;
            let rules = TokenEndpoint {
                endpoint: server.endpoint.clone(),
                client_id: "id".into(),
                client_secret: SecretSource::Text(Secret::new(secret.into())),
                scope: None,
                audience: None,
            };
            let provider = Provider::new(rules, &Connector::default());
            for _ in 0..2 {
                assert_eq!(provider.grant(Duration::ZERO).await.is_ok(), is_granted, "{expected}");
            }
            assert_eq!(server.connections().len(), requests, "{secret}, {expected}");
        }
    }
}
