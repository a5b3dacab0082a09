//! Tokens for OAUTHBEARER logins. They are cached until four fifths of their lifetime have passed.
//!
//! Only one request for a token runs at a time, however many connections need it. It continues when they give up. While
//! the old token is valid, a connection waits for [`RENEWAL_WAIT`] at most.

use super::provider::Provider;
use crate::{connect::Connector, secrets};
use pointsman_core::{
    access::auth::{
        aws::{self, AwsKeys},
        grant::Grant,
    },
    config::{AwsMskIam, SecretSource, TokenSource},
    limits::PROVIDER_TIMEOUT,
    support::secret::Secret,
};
use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

/// How long a connection waits for a new token while the old one is valid.
const RENEWAL_WAIT: Duration = Duration::from_millis(500);
/// Least time between two requests.
const PAUSE: Duration = Duration::from_secs(1);
/// Least time until a refused token is replaced. A new token rarely helps.
const REFUSED: Duration = Duration::from_secs(10);

/// The source of tokens.
#[derive(Debug)]
enum Source {
    Secret(SecretSource),
    Endpoint(Box<Provider>),
    AwsMskIam(AwsMskIam),
}

/// The token cache of one login.
#[derive(Debug)]
pub(super) struct Tokens {
    source: Arc<Source>,
    newest: Arc<watch::Sender<Newest>>,
}

#[derive(Debug, Default)]
struct Newest {
    cached: Option<Cached>,
    /// When the last request began.
    asked: Option<Instant>,
    asking: bool,
    /// The error of the last request.
    fault: Option<String>,
}

#[derive(Debug, Clone)]
struct Cached {
    token: Secret,
    /// When a new token is requested.
    renews: Instant,
    ends: Instant,
}

impl Newest {
    fn is_due(&self, now: Instant) -> bool {
        let paused = self.asked.is_some_and(|asked| now < asked + PAUSE);
        !self.asking && !paused && self.cached.as_ref().is_none_or(|cached| now >= cached.renews)
    }

    fn valid(&self) -> Option<Secret> {
        self.cached.as_ref().filter(|cached| Instant::now() < cached.ends).map(|cached| cached.token.clone())
    }
}

/// Marks a request as ended, even if it is dropped.
struct Request(Arc<watch::Sender<Newest>>);

impl Drop for Request {
    fn drop(&mut self) {
        self.0.send_modify(|newest| newest.asking = false);
    }
}

impl Tokens {
    pub(super) fn new(source: TokenSource, connector: &Connector) -> Self {
        let source = match source {
            TokenSource::Secret(source) => Source::Secret(source),
            TokenSource::Endpoint(rules) => Source::Endpoint(Box::new(Provider::new(*rules, connector))),
            TokenSource::AwsMskIam(rules) => Source::AwsMskIam(rules),
        };
        Self { source: Arc::new(source), newest: Arc::default() }
    }

    /// A valid token.
    ///
    /// # Errors
    /// There is none. The message contains no secret.
    pub(super) async fn current(&self) -> Result<Secret, String> {
        if let Source::Secret(source) = &*self.source {
            return secrets::read(source).await;
        }
        let begins = self.newest.send_if_modified(|newest| {
            let due = newest.is_due(Instant::now());
            if due {
                (newest.asking, newest.asked) = (true, Some(Instant::now()));
            }
            due
        });
        if begins {
            tokio::spawn(renew(self.source.clone(), Request(self.newest.clone())));
        }
        let mut news = self.newest.subscribe();
        let patience = if news.borrow().valid().is_some() { RENEWAL_WAIT } else { PROVIDER_TIMEOUT };
        let _ = timeout(patience, news.wait_for(|newest| !newest.asking)).await;
        let newest = self.newest.borrow();
        let missing = || newest.fault.clone().unwrap_or_else(|| "there was no token in time".into());
        newest.valid().ok_or_else(missing)
    }

    /// A broker has refused the token.
    pub(super) fn refused(&self) {
        self.newest.send_modify(|newest| {
            if let (Some(cached), Some(asked)) = (&mut newest.cached, newest.asked) {
                cached.renews = cached.renews.min(asked + REFUSED);
            }
        });
    }
}

async fn renew(source: Arc<Source>, request: Request) {
    let begun = Instant::now();
    let got = source.get().await;
    request.0.send_modify(|newest| match got {
        Ok(Grant { token, lifetime }) => {
            // A token with unknown lifetime is not cached.
            let lifetime = lifetime.unwrap_or(PAUSE);
            let (renews, ends) = (begun + lifetime * 4 / 5, begun + lifetime);
            (newest.cached, newest.fault) = (Some(Cached { token, renews, ends }), None);
        }
        Err(why) => newest.fault = Some(why),
    });
}

impl Source {
    async fn get(&self) -> Result<Grant, String> {
        match self {
            Self::Secret(source) => Ok(Grant { token: secrets::read(source).await?, lifetime: None }),
            Self::Endpoint(provider) => provider.grant(unix_time()).await,
            Self::AwsMskIam(AwsMskIam { region, credentials, profile }) => {
                let keys = match credentials {
                    None => AwsKeys::of_environment(|name| std::env::var(name).ok())
                        .map_err(|why| format!("the environment {why}"))?,
                    Some(source) => {
                        let text = secrets::read(source).await?;
                        let keys = AwsKeys::parse(text.expose(), profile);
                        keys.map_err(|why| format!("{} {why}", source.words()))?
                    }
                };
                Ok(Grant { token: aws::token(region, &keys, unix_time()), lifetime: Some(aws::LIFETIME) })
            }
        }
    }
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
