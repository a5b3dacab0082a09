//! The public keys of an issuer, from its URL. They are fetched at the start, once an hour, and when a token has an
//! unknown key.

use pointsman_core::access::auth::{jwt::Keys, keys::KeysCell};
use pointsman_socket::HttpClient;
use std::{future::poll_fn, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The default of Kafka brokers (`sasl.oauthbearer.jwks.endpoint.refresh.ms`).
const REFRESH: Duration = Duration::from_secs(3_600);
/// Pause after a failure.
const RETRY: Duration = Duration::from_secs(10);
/// Least time between two requests. Tokens wait longer than that, so the first token with a new key is accepted.
const PAUSE: Duration = Duration::from_secs(1);

/// Keeps the keys of a virtual cluster current. If they cannot be fetched, the known keys stay valid.
pub(super) async fn follow(name: Arc<str>, issuer: HttpClient, keys: Arc<KeysCell>) {
    loop {
        let begun = Instant::now();
        let next = match fetch(&issuer).await {
            Ok(new) => {
                keys.fetched(Ok(new));
                REFRESH
            }
            Err(why) => {
                let known = keys.load().len();
                let fault = format!("no keys for tokens from {issuer}: {why}; {known} are known");
                tracing::warn!("virtual cluster {name}: {fault}");
                keys.fetched(Err(fault));
                RETRY
            }
        };
        let _ = timeout_at(begun + next, poll_fn(|cx| keys.poll_wanted(cx))).await;
        sleep_until(begun + PAUSE).await;
    }
}

async fn fetch(issuer: &HttpClient) -> Result<Keys, String> {
    let answer = issuer.get().await.map_err(|error| error.to_string())?;
    if answer.status != 200 {
        return Err(format!("HTTP status {}", answer.status));
    }
    let text = std::str::from_utf8(&answer.body).map_err(|_| "the response is not text")?;
    Keys::parse(text)
}
