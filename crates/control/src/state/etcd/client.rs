//! etcd's JSON gateway: each call is one HTTP request, at the member that answered last.
//!
//! Numbers of 64 bits are text in this JSON. They are only compared and sent back, so they stay text.

use super::wire::{Envelope, Fault, Request, TXN};
use bytes::Bytes;
use pointsman_core::{
    config::{EtcdConfig, SecretSource},
    limits::{ETCD_ANSWER, ETCD_LEASE, ETCD_TIMEOUT},
    support::secret::Secret,
};
use pointsman_socket::{Answer, Connector, HttpClient, HttpRequest, read_secret};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU32, AtomicUsize, Ordering},
    },
    time::Duration,
};

/// A client for one etcd cluster.
#[derive(Debug)]
pub(super) struct Client {
    members: Vec<HttpClient>,
    /// The member that is asked first: the last one that answered.
    last: AtomicUsize,
    login: Option<(String, SecretSource)>,
    token: Mutex<Option<Secret>>,
    /// Seconds of the last lease that etcd has granted; 0: there was none.
    granted: AtomicU32,
}

/// What follows from the answer of one member.
enum Outcome {
    Done(Bytes),
    /// The token has expired, or there is none yet.
    LogIn,
    /// The member cannot serve now.
    Next(String),
    /// The call had no effect. Another member may still accept it: this one may be a learner, or overloaded.
    Refused(String),
}

impl Client {
    pub(super) fn new(config: &EtcdConfig) -> Self {
        let connector = Connector::default();
        Self {
            members: config.endpoints.iter().map(|endpoint| HttpClient::new(endpoint, &connector)).collect(),
            last: AtomicUsize::new(0),
            login: config.login.clone(),
            token: Mutex::default(),
            granted: AtomicU32::new(0),
        }
    }

    /// How long a lease lasts on this etcd, as far as it is known.
    pub(super) fn lease(&self) -> Duration {
        Duration::from_secs(self.granted.load(Ordering::Relaxed).into()).max(ETCD_LEASE)
    }

    /// Notes the length of a granted lease. Returns whether it has changed.
    pub(super) fn note_lease(&self, seconds: u32) -> bool {
        self.granted.swap(seconds, Ordering::Relaxed) != seconds
    }

    /// How long the keys of a crashed process may last: its lease, an election timeout by which a new leader of etcd extends it (at most two
    /// thirds of it), and what etcd needs to notice its end.
    pub(super) fn crash_wait(&self) -> Duration {
        2 * self.lease()
    }

    /// Calls a method with the usual deadline.
    pub(super) async fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Fault> {
        self.call_within(request, ETCD_TIMEOUT).await
    }

    /// Calls a method. Each member gets `patience`.
    pub(super) async fn call_within<T: DeserializeOwned>(
        &self,
        Request { path, body }: &Request,
        patience: Duration,
    ) -> Result<T, Fault> {
        let answer = match self.attempt(path, body, patience).await? {
            Some(answer) => answer,
            None => {
                self.log_in().await?;
                let again = self.attempt(path, body, patience).await?;
                again.ok_or_else(|| Fault::Refused("the login is not accepted".into()))?
            }
        };
        serde_json::from_slice(&answer)
            .map_err(|error| Fault::Refused(format!("its answer to {path} is not understood: {error}")))
    }

    /// Calls a method whose answer does not end, and `on_data` for each part of it. Returns when it fails. Other calls log in, and choose
    /// the member.
    pub(super) async fn follow(&self, Request { path, body }: &Request, on_data: &(dyn Fn() + Sync)) {
        let token = self.token.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let member = &self.members[self.last.load(Ordering::Relaxed)];
        if let Err(why) = member.follow(&post(path, body, token.as_ref()), on_data).await {
            tracing::debug!("{member}: {path}: {why}");
        }
    }

    /// Asks the members in turn. `None`: etcd wants a new login.
    async fn attempt(&self, path: &str, body: &Value, patience: Duration) -> Result<Option<Bytes>, Fault> {
        let token = self.token.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (first, count) = (self.last.load(Ordering::Relaxed), self.members.len());
        let (request, mut why, mut is_refused) = (post(path, body, token.as_ref()), Vec::new(), false);
        for at in (0..count).map(|turn| (first + turn) % count) {
            let member = &self.members[at];
            let answer = member.send(&request, patience, ETCD_ANSWER).await;
            let problem = match answer
                .map_or_else(|error| Outcome::Next(error.to_string()), |answer| outcome(&answer))
            {
                Outcome::Done(answer) => {
                    self.last.store(at, Ordering::Relaxed);
                    return Ok(Some(answer));
                }
                Outcome::LogIn if self.login.is_some() => return Ok(None),
                Outcome::LogIn => {
                    let why = "it wants a login: set `state.etcd.username` and `password`";
                    return Err(Fault::Refused(why.into()));
                }
                Outcome::Next(problem) => problem,
                Outcome::Refused(problem) => {
                    is_refused = true;
                    problem
                }
            };
            why.push(format!("{member}: {problem}"));
            // Behind a load balancer a new connection may lead to another member.
            member.disconnect();
            self.last.store((at + 1) % count, Ordering::Relaxed);
        }
        let why = why.join("; ");
        Err(if is_refused { Fault::Refused(why) } else { Fault::Unreachable(why) })
    }

    /// A login always gets the usual deadline, because etcd hashes the password with bcrypt.
    async fn log_in(&self) -> Result<(), Fault> {
        let Some((name, password)) = &self.login else { return Ok(()) };
        let password = read_secret(password).await.map_err(Fault::Refused)?;
        *self.token.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let body = json!({ "name": name, "password": password.expose() });
        let answer = self.attempt("/v3/auth/authenticate", &body, ETCD_TIMEOUT).await?.unwrap_or_default();
        let token = serde_json::from_slice(&answer).ok().and_then(|answer: Value| {
            let token = answer.get("token")?.as_str()?;
            Some(Secret::new(token.to_owned()))
        });
        let token = token.ok_or_else(|| Fault::Refused("it gives no token for this login".into()))?;
        *self.token.lock().unwrap_or_else(PoisonError::into_inner) = Some(token);
        Ok(())
    }
}

/// A transaction that arrives twice fails its own conditions. All other calls can be repeated: a second lease only expires.
fn post<'a>(path: &'a str, body: &Value, token: Option<&'a Secret>) -> HttpRequest<'a> {
    let request = HttpRequest::new("POST", path, body.to_string()).header("content-type", "application/json");
    request.authorization(token).repeatable(path != TXN)
}

fn outcome(answer: &Answer) -> Outcome {
    const UNAUTHENTICATED: u16 = 401;
    if answer.status == 200 {
        return Outcome::Done(answer.body.clone());
    }
    let Ok(why) = serde_json::from_slice(&answer.body).map(Envelope::into_message) else {
        return plain_refusal(answer);
    };
    // A token is refused in different ways: none, an unknown one, and one from before a change of rights.
    let wants_login = ["user name is empty", "invalid auth token", "revision of auth store is old"];
    if answer.status == UNAUTHENTICATED || wants_login.iter().any(|words| why.ends_with(words)) {
        return Outcome::LogIn;
    }
    if answer.status >= 500 { Outcome::Next(why) } else { Outcome::Refused(why) }
}

/// An answer that is not from the gateway, but from etcd's HTTP server or a proxy. Its text is not quoted: it may repeat the request.
fn plain_refusal(Answer { status, body }: &Answer) -> Outcome {
    let says = |words| String::from_utf8_lossy(body).contains(words);
    let why = match status {
        400 if says("CommonName of client") => {
            "with users enabled, its gateway accepts no client certificate that has a CN: issue `state.etcd.tls.cert_file` \
             without one (`openssl req -new -subj /O=pointsman`), and log in with `username` and `password`"
        }
        400 if says("HTTPS") => "the port speaks TLS: write https://",
        404 => {
            "status 404 without an error of etcd: start etcd with --enable-grpc-gateway, and name its client port"
        }
        421 => "it does not accept this host name: add it to etcd's --host-whitelist",
        _ => {
            return Outcome::Next(format!(
                "status {status} without an error of etcd: check the port, and any proxy before it"
            ));
        }
    };
    Outcome::Refused(why.into())
}

#[cfg(test)]
mod tests {
    use super::{Answer, Outcome, outcome};

    #[test]
    fn errors_of_plain_and_of_streaming_methods_are_understood() {
        for form in [
            r#"{"error":"WHY","message":"WHY","code":3}"#,
            r#"{"error":"WHY"}"#,
            r#"{"code":3,"message":"WHY"}"#,
            r#"{"error":{"code":3,"message":"WHY"}}"#,
        ] {
            let of = |status, why: &str| outcome(&Answer { status, body: form.replace("WHY", why).into() });
            assert!(matches!(of(400, "etcdserver: user name is empty"), Outcome::LogIn), "{form}");
            assert!(matches!(of(401, "etcdserver: invalid auth token"), Outcome::LogIn), "{form}");
            assert!(matches!(of(503, "no leader"), Outcome::Next(why) if why == "no leader"), "{form}");
            assert!(matches!(of(403, "denied"), Outcome::Refused(why) if why == "denied"), "{form}");
        }
    }
}
