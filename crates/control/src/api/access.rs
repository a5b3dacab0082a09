//! Access to the admin API: users with roles. Without users, everybody on this machine has access, but no web page.
//!
//! ```text
//!  request ─▶ from a web page? ─▶ which user? ─▶ role sufficient? ─▶ route ─▶ audit log ─▶ response
//!                   └────────────────┴── refused ────┴─▶ audit log ─▶ 401, 403, 429
//! ```
//!
//! Checking a password costs CPU time on purpose. So only one is checked at a time, an address that guesses has to
//! wait, and the last valid password of each user is remembered.

use super::{Api, ROUTES, answer::failure, guard};
use crate::{
    access::{
        admin_users::{Credentials, Known, UsersFile},
        audit::{Audit, Change, Entry},
    },
    tasks::spawn_blocking,
};
use axum::{
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::Response,
};
use pointsman_core::{
    access::auth::{Attempts, admins::Role},
    config::{AdminConfig, ListenerTls},
    limits,
    observe::metrics::PROCESS,
};
use pointsman_socket::tls::Watched;
use std::{
    io,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};
use tokio::{sync::Mutex, time::Instant};

/// Longest description of a caller.
const MAX_AGENT: usize = 200;

/// The address of the client.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peer(pub(super) SocketAddr);

/// The sender of a request.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    /// The user; `None`: the API has no users.
    pub(super) user: Option<Arc<str>>,
    pub(super) role: Role,
    from: Option<IpAddr>,
    /// The User-Agent header.
    agent: Option<Arc<str>>,
}

impl Caller {
    /// The description in the history and the log.
    pub(super) fn description(&self) -> Option<Arc<str>> {
        let Some(user) = &self.user else { return self.agent.clone() };
        let from = self.from.map(|from| format!(" from {from}")).unwrap_or_default();
        let agent = self.agent.as_ref().map(|agent| format!(", {agent}")).unwrap_or_default();
        Some(format!("{user}{from}{agent}").into())
    }
}

/// Why a request is refused.
enum Refused {
    /// It comes from a web page.
    Foreign(&'static str),
    /// It has no credentials.
    Anonymous,
    /// No user has these credentials. The name is that of an existing user: other names may be mistyped passwords.
    Unknown(Option<Arc<str>>),
    /// Too many wrong passwords came from this address.
    TooOften,
    /// The role of the user is not sufficient.
    Role(Caller),
    /// The users file is invalid. Only the log says why.
    Unreadable,
}

/// The access rules of the admin API.
#[derive(Debug)]
pub struct Access {
    users: Option<Watched<UsersFile>>,
    pub(super) tls: Option<Arc<Watched<ListenerTls>>>,
    audit: Arc<Audit>,
    guesses: Attempts,
    /// Number of wrong passwords by address, including those that were not checked.
    wrong: Attempts,
    /// Held while a password is checked.
    turn: Mutex<()>,
    started: Instant,
}

/// An error at opening the audit log.
#[derive(Debug, thiserror::Error)]
#[error("the audit log {path} cannot be written: {cause}; change `admin.audit_file`")]
pub struct AuditError {
    path: PathBuf,
    cause: io::Error,
}

/// Access for everybody on this machine.
impl Default for Access {
    fn default() -> Self {
        Self {
            users: None,
            tls: None,
            audit: Arc::default(),
            guesses: Attempts::new(limits::ADMIN_GUESS_INTERVAL, limits::ADMIN_GUESSES),
            wrong: Attempts::new(limits::ADMIN_GUESS_INTERVAL, limits::ADMIN_WRONG),
            turn: Mutex::default(),
            started: Instant::now(),
        }
    }
}

impl Access {
    /// With the rules of the configuration.
    ///
    /// # Errors
    /// The audit log cannot be written.
    pub fn new(config: &AdminConfig) -> Result<Self, AuditError> {
        let audit = match &config.audit_file {
            Some(path) => Audit::open(path).map_err(|cause| AuditError { path: path.clone(), cause })?,
            None => Audit::default(),
        };
        Ok(Self {
            users: config.users_file.clone().map(|path| UsersFile(path).into()),
            tls: config.tls.clone().map(|tls| Arc::new(tls.into())),
            audit: Arc::new(audit),
            ..Self::default()
        })
    }

    /// The audit log, for changes that are made without this API.
    pub fn audit(&self) -> Arc<Audit> {
        self.audit.clone()
    }

    /// The users in force, if there are any.
    pub(super) fn users(&self) -> Option<Arc<Known>> {
        self.users.as_ref()?.current().ok()
    }

    async fn identify(&self, request: &RequestInfo) -> Result<Caller, Refused> {
        let caller = |user, role| {
            let agent = agent(&request.headers);
            Caller { user, role, from: request.from, agent }
        };
        let Some(users) = &self.users else {
            let foreign = guard::foreign(&request.headers, &request.target, request.reads);
            return foreign.map_or(Ok(caller(None, Role::Operator)), |why| Err(Refused::Foreign(why)));
        };
        if let Some(why) = guard::cross_origin(&request.headers) {
            return Err(Refused::Foreign(why));
        }
        let known = users.current().map_err(|fault| {
            tracing::error!("admin: nobody can log in: {fault}");
            Refused::Unreadable
        })?;
        if let Some(fault) = users.fault() {
            tracing::error!("admin: {fault}; its last valid content stays in force");
        }
        let credentials = Credentials::of(&request.headers).ok_or(Refused::Anonymous)?;
        let (user, role) = self.check(known, credentials, request.from).await?;
        let caller = caller(Some(user), role);
        if role == Role::Operator || request.is_for_viewers() {
            Ok(caller)
        } else {
            Err(Refused::Role(caller))
        }
    }

    async fn check(
        &self,
        known: Arc<Known>,
        credentials: Credentials,
        from: Option<IpAddr>,
    ) -> Result<(Arc<str>, Role), Refused> {
        let now = self.started.elapsed();
        let is_password = matches!(credentials, Credentials::Password(..));
        if is_password && from.is_some_and(|from| self.wrong.is_stopped(from, now)) {
            return Err(Refused::TooOften);
        }
        if let Some(found) = known.check_known(&credentials) {
            return Ok(found);
        }
        let Credentials::Password(name, password) = credentials else { return Err(Refused::Unknown(None)) };
        if from.is_some_and(|from| !self.wrong.allow(from, now) || !self.guesses.allow(from, now)) {
            return Err(Refused::TooOften);
        }
        let _turn = self.turn.lock().await;
        let user = known.name_of(&name);
        let checked = spawn_blocking(move || known.check_password(&name, &password)).await;
        checked.ok().flatten().ok_or(Refused::Unknown(user))
    }
}

/// The parts of a request that determine access.
struct RequestInfo {
    method: Method,
    target: axum::http::Uri,
    headers: HeaderMap,
    from: Option<IpAddr>,
    reads: bool,
}

impl RequestInfo {
    fn of(request: &Request) -> Self {
        let method = request.method().clone();
        Self {
            reads: matches!(method, Method::GET | Method::HEAD | Method::OPTIONS),
            method,
            target: request.uri().clone(),
            headers: request.headers().clone(),
            from: request.extensions().get::<Peer>().map(|peer| peer.0.ip().to_canonical()),
        }
    }

    fn is_for_viewers(&self) -> bool {
        let mut restricted = ROUTES.iter().filter(|route| route.method == "GET" && route.needs_operator);
        self.reads && !restricted.any(|route| route.matches(self.target.path()))
    }

    fn entry(&self, caller: Option<&Caller>, status: StatusCode) -> Entry {
        Entry {
            user: caller.and_then(|caller| caller.user.clone()),
            role: caller.and_then(|caller| caller.user.as_ref().map(|_| caller.role)),
            from: self.from,
            agent: agent(&self.headers),
            request: format!("{} {}", self.method, shortened(self.target.path())),
            status: status.as_u16(),
            change: Change::default(),
        }
    }
}

/// Checks the access of a request, and writes changes and refusals to the audit log.
pub(super) async fn admit(State(api): State<Api>, mut request: Request, next: Next) -> Response {
    let info = RequestInfo::of(&request);
    // Everybody may ask whether the process runs.
    if info.reads && info.target.path() == "/healthz" {
        return next.run(request).await;
    }
    let caller = match api.access.identify(&info).await {
        Ok(caller) => caller,
        Err(refused) => return api.access.refuse(&info, refused).await,
    };
    request.extensions_mut().insert(caller.clone());
    if info.reads {
        return next.run(request).await;
    }
    // A change is completed and logged even if the client disconnects.
    let access = api.access.clone();
    let done = api.tasks.spawn(async move {
        let mut response = next.run(request).await;
        let mut entry = info.entry(Some(&caller), response.status());
        entry.change = response.extensions_mut().remove().unwrap_or_default();
        access.audit.done(&entry).await;
        response
    });
    let broken = |_| failure(StatusCode::INTERNAL_SERVER_ERROR, "the request failed; see the log");
    done.await.unwrap_or_else(broken)
}

impl Access {
    async fn refuse(&self, info: &RequestInfo, refused: Refused) -> Response {
        let (status, why) = refused.words();
        PROCESS.admin_refused.add(1);
        let (user, caller) = match &refused {
            Refused::Unknown(user) => (user.clone(), None),
            Refused::Role(caller) => (caller.user.clone(), Some(caller)),
            _ => (None, None),
        };
        let mut entry = info.entry(caller, status);
        entry.user = user;
        entry.change.error = Some(why.clone());
        self.audit.refused(&entry, info.reads).await;
        if matches!(refused, Refused::Unknown(_)) {
            tokio::time::sleep(limits::FAILED_LOGIN_PAUSE).await;
        }
        let mut response = failure(status, &why);
        let headers = response.headers_mut();
        match refused {
            Refused::Anonymous | Refused::Unknown(_) => {
                let realm = HeaderValue::from_static("Basic realm=\"pointsman\", charset=\"UTF-8\"");
                // A browser would cover the console's login form with its own.
                if console(&info.headers).is_none() {
                    headers.append(header::WWW_AUTHENTICATE, realm);
                }
                headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            }
            Refused::TooOften => {
                headers.insert(header::RETRY_AFTER, limits::ADMIN_GUESS_INTERVAL.as_secs().into());
            }
            _ => {}
        }
        response
    }
}

impl Refused {
    fn words(&self) -> (StatusCode, String) {
        match self {
            Self::Foreign(why) => (StatusCode::FORBIDDEN, (*why).into()),
            Self::Anonymous => (
                StatusCode::UNAUTHORIZED,
                "log in: send a user and password (Basic), or a token (Bearer)".into(),
            ),
            Self::Unknown(_) => {
                (StatusCode::UNAUTHORIZED, "refused: no user has this password or token".into())
            }
            Self::TooOften => {
                (StatusCode::TOO_MANY_REQUESTS, "refused: too many wrong passwords from this address".into())
            }
            Self::Role(_) => (StatusCode::FORBIDDEN, "refused: this needs the role operator".into()),
            Self::Unreadable => {
                (StatusCode::SERVICE_UNAVAILABLE, "nobody can log in: see the log of the process".into())
            }
        }
    }
}

/// The header by which the console names itself. A page cannot set its User-Agent.
fn console(headers: &HeaderMap) -> Option<&HeaderValue> {
    headers.get("x-requested-with").filter(|value| *value == "web console")
}

/// The User-Agent header, shortened.
fn agent(headers: &HeaderMap) -> Option<Arc<str>> {
    let text = console(headers).or(headers.get(header::USER_AGENT))?.to_str().ok()?;
    let shown = shortened(text.trim());
    (!shown.is_empty()).then(|| shown.into())
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_AGENT).collect()
}
