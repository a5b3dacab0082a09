//! Who a client is: SaslHandshake and SaslAuthenticate, before anything else and again when a login ends (KIP-368).
//!
//! ```text
//!  nobody ─ SaslHandshake ─▶ begun ─ SaslAuthenticate … ─▶ known ─ its login ends ─▶ only a new handshake is taken
//!                              │                            ▲  │
//!                              └─ refused: a pause, an error, the end   └─ a new handshake: must lead to the same principal
//! ```

use crate::{
    Now,
    access::auth::{
        Mechanism, Refusal,
        client::{Credentials, OnBehalf},
        jwt::TokenFault,
        login::{Identity, Login, Outcome, Realm},
    },
    limits,
    observe::{clients::Presence, metrics::CloseReason},
    session::{
        Close, ExchangeId, Output, Session,
        access::{audit::Claim, forward::Shown},
        pipeline::exchange::State,
    },
    support::error::{ILLEGAL_SASL_STATE, SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM},
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{fmt, net::IpAddr, sync::Arc, task::Waker, time::Duration};

const OTHER: Refusal = Refusal::Malformed("another principal than before");

/// The login lifetime that a client receives. Never zero, which would mean that it does not end.
fn reported(lifetime: Duration) -> Duration {
    let margin = limits::REAUTH_MARGIN.min(lifetime / 2).max(lifetime / 5);
    (lifetime - margin).max(Duration::from_millis(1))
}

/// What is known of a client.
#[derive(Debug)]
pub(crate) struct Authentication {
    host: IpAddr,
    /// A conversation that has begun.
    login: Option<Login>,
    identity: Option<Identity>,
    /// Counts the client among those that are connected.
    presence: Option<Presence>,
    /// When the client has to have proved who it is.
    until: Option<Now>,
    refused: Option<Refused>,
    /// The user name of a refused login.
    pub(super) claim: Option<Claim>,
    /// A message with a token whose key is not known yet.
    early: Option<Early>,
    /// What brokers are shown, where they judge logins.
    pub(super) credentials: Option<Arc<Credentials>>,
    pub(super) shown: Option<Shown>,
}

/// An attempt that failed. The client learns it later, because guessing is to take time.
#[derive(Debug)]
struct Refused {
    id: ExchangeId,
    at: Now,
    why: String,
    /// The password was not checked. So the client gets no authentication error, which would be fatal for an application. Its connection ends, and
    /// it retries.
    unchecked: bool,
}

impl Refused {
    /// It is answered after a pause, as brokers do (`connection.failed.authentication.delay.ms`).
    fn checked(id: ExchangeId, why: &dyn fmt::Display, now: Now) -> Self {
        Self { id, at: now + limits::FAILED_LOGIN_PAUSE, why: why.to_string(), unchecked: false }
    }
}

/// A token that the issuer's newer keys may fit.
#[derive(Debug)]
struct Early {
    id: ExchangeId,
    login: Login,
    message: Bytes,
    /// [`KeysCell::attempts`](crate::access::auth::keys::KeysCell::attempts) when it came.
    attempts: u64,
    until: Now,
}

impl Authentication {
    pub(crate) fn new(host: IpAddr) -> Self {
        Self {
            host,
            login: None,
            identity: None,
            presence: None,
            until: None,
            refused: None,
            claim: None,
            early: None,
            credentials: None,
            shown: None,
        }
    }

    /// Why the client's token was refused, while it has yet to acknowledge that.
    fn refused_token(&self) -> Option<TokenFault> {
        self.login.as_ref()?.refused_token()
    }
}

impl super::Access {
    /// The state for a branch session. The front session has already authenticated the client.
    pub(crate) fn of_branch(&self) -> Self {
        let mut access = Self::new(self.host());
        access.authentication.identity.clone_from(&self.authentication.identity);
        access
    }

    /// Where the client comes from.
    pub(crate) fn host(&self) -> IpAddr {
        self.authentication.host
    }

    /// Whether an answer is kept back.
    pub(crate) fn is_paused(&self) -> bool {
        self.authentication.refused.is_some()
            || self.authentication.early.is_some()
            || self.authentication.shown.is_some()
    }

    /// When something has to happen.
    pub(crate) fn deadline(&self) -> Option<Now> {
        let waits_for_client = self.authentication.until.filter(|_| self.authentication.identity.is_none());
        let early = self.authentication.early.as_ref().map(|early| early.until);
        self.authentication.refused.as_ref().map(|refused| refused.at).or(early).or(waits_for_client)
    }

    /// Whether brokers get the client's own credentials.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.authentication.credentials.is_some()
    }
}

impl Session {
    /// Says where the client comes from. With `SASL` it has some time from `now` on to prove who it is.
    #[must_use]
    pub fn with_client(mut self, host: IpAddr, now: Now) -> Self {
        self.access.authentication.host = host;
        self.update_zone();
        self.access.authentication.until =
            self.virtual_cluster.realm.as_ref().map(|_| now + limits::LOGIN_WAIT);
        self
    }

    /// Says who the client is by its certificate, where that counts.
    #[must_use]
    pub fn with_certified(mut self, principal: Option<String>) -> Self {
        if let Some(name) = principal {
            self.is_now(Identity { name, mechanism: None, expires: None });
        }
        self
    }

    fn is_now(&mut self, identity: Identity) {
        if self.access.authentication.presence.is_none() {
            self.access.authentication.presence = Some(self.metrics.clients.enter((&identity).into()));
        }
        self.activity.note_principal(&identity.name);
        self.access.authentication.identity = Some(identity);
    }

    /// Who the client has proved to be.
    pub fn identity(&self) -> Option<&Identity> {
        self.access.authentication.identity.as_ref()
    }

    /// In whose name brokers are connected to for this client.
    pub fn on_behalf(&self) -> OnBehalf {
        if let Some(credentials) = &self.access.authentication.credentials {
            return OnBehalf::Client(credentials.clone());
        }
        let principal = |identity: &Identity| OnBehalf::Principal(identity.name.as_str().into());
        self.identity().map_or(OnBehalf::Pointsman, principal)
    }

    /// Whether the client has logged in, or does not have to.
    pub fn is_known(&self) -> bool {
        self.virtual_cluster.realm.is_none() || self.access.authentication.identity.is_some()
    }

    /// Largest request that is taken from this client now.
    pub fn largest_request(&self) -> usize {
        if self.is_known() { limits::MAX_REQUEST } else { limits::MAX_LOGIN_FRAME }
    }

    /// Why a request of this api is not taken from this client now.
    pub(crate) fn keeps_out(&self, key: i16, now: Now) -> Option<String> {
        let realm = self.virtual_cluster.realm.as_ref()?;
        let authentication = &self.access.authentication;
        let known = authentication.identity.is_some();
        let current = known && authentication.until.is_none_or(|until| now < until);
        if current {
            return None;
        }
        if matches!(ApiKey(key), ApiKey::SASL_HANDSHAKE | ApiKey::API_VERSIONS | ApiKey::SASL_AUTHENTICATE) {
            return None;
        }
        if known {
            return Some("its login has ended, and it did not authenticate again".into());
        }
        let names: Vec<_> = realm.load().mechanisms.iter().map(|m| m.name()).collect();
        let names = names.join(" or ");
        Some(format!(
            "expected a login with {names}, got api key {key}: the client needs security.protocol=SASL_…"
        ))
    }

    /// Answers SaslHandshake. Where nobody logs in, the error is that of a broker's listener without SASL.
    pub(crate) fn handshake(&mut self, id: ExchangeId, frame: &[u8], out: &mut Output) {
        let Some(realm) = self.virtual_cluster.realm.as_ref().map(|cell| cell.load()) else {
            return self.answer(id, &Struct::new().with("ErrorCode", ILLEGAL_SASL_STATE), out);
        };
        if let Some(fault) = self.access.authentication.refused_token() {
            return self.turn_away(&fault.to_string(), out);
        }
        let wanted = self.exchange_of(id).and_then(|exchange| exchange.decode(frame));
        let mechanism = wanted.as_ref().map_or("", |request| request.str("Mechanism"));
        self.access.authentication.login = realm.begin(mechanism);
        let is_offered = self.access.authentication.login.is_some();
        let code = if is_offered { 0 } else { UNSUPPORTED_SASL_MECHANISM };
        let names = realm.mechanisms.iter().map(|m| Value::from(m.name())).collect();
        let answer = Struct::new().with("ErrorCode", code).with("Mechanisms", Value::Array(names));
        self.answer(id, &answer, out);
        if !is_offered {
            // As a broker does, it ends the connection.
            let why = unsupported(mechanism, &realm);
            self.note_failed_login(&why);
            self.turn_away(&why, out);
        }
    }

    /// Takes a message of the conversation.
    pub(crate) fn authenticate(&mut self, id: ExchangeId, frame: &BytesMut, now: Now, out: &mut Output) {
        let Some(realm) = self.virtual_cluster.realm.as_ref().map(|cell| cell.load()) else {
            return self.answer(id, &Struct::new().with("ErrorCode", ILLEGAL_SASL_STATE), out);
        };
        let request = self.exchange_of(id).and_then(|exchange| exchange.decode(frame));
        let message = request.as_ref().and_then(|request| request.bytes("AuthBytes")).cloned();
        let Some(login) = self.access.authentication.login.take() else {
            let text = "SaslAuthenticate without a SaslHandshake before it";
            let answer = Struct::new().with("ErrorCode", ILLEGAL_SASL_STATE).with("ErrorMessage", text);
            self.answer(id, &answer, out);
            return self.turn_away(text, out);
        };
        let message = message.unwrap_or_default();
        let outcome = login.next(&realm, &message, self.access.authentication.host, now);
        if let Outcome::UnknownKey(login) = outcome {
            return match realm.keys.want() {
                Some(attempts) => {
                    if let Some(exchange) = self.exchange(id) {
                        exchange.state = State::Parked;
                    }
                    let until = now + limits::KEYS_WAIT;
                    self.access.authentication.early = Some(Early { id, login, message, attempts, until });
                }
                None => self.keep_waiting(id, &TokenFault::UnknownKey, now),
            };
        }
        self.answer_login(id, &realm, outcome, now, out);
    }

    fn answer_login(
        &mut self,
        id: ExchangeId,
        realm: &Arc<Realm>,
        outcome: Outcome,
        now: Now,
        out: &mut Output,
    ) {
        match outcome {
            Outcome::Challenge(next, auth_bytes) => {
                // Counted now, because not every client acknowledges the refusal.
                if let Some(fault) = next.refused_token() {
                    self.note_failed_login(&fault);
                }
                self.access.authentication.login = Some(next);
                self.answer(id, &Struct::new().with("AuthBytes", Bytes::from(auth_bytes)), out);
            }
            Outcome::Done(identity, auth_bytes) => self.let_in(id, realm, identity, auth_bytes, now, out),
            Outcome::Refused(Refusal::Token(fault)) => self.postpone(Refused::checked(id, &fault, now)),
            Outcome::Refused(refusal) => self.refuse_login(id, refusal, now),
            Outcome::UserRefused(user, refusal) => {
                self.note_claim(&user);
                self.refuse_login(id, refusal, now);
            }
            Outcome::UnknownKey(_) => self.keep_waiting(id, &TokenFault::UnknownKey, now),
            Outcome::Ask(identity, _) if self.is_other(&identity) => self.keep_waiting(id, &OTHER, now),
            Outcome::Ask(identity, credentials) => self.show(id, identity, credentials, out),
        }
    }

    /// Whether an attempt to get the issuer's newer keys is over that a login waits for. If not, the task is woken after it.
    pub(crate) fn poll_keys(&self, waker: &Waker) -> bool {
        let Some(early) = &self.access.authentication.early else { return false };
        let Some(realm) = self.virtual_cluster.realm.as_ref().map(|cell| cell.load()) else { return true };
        realm.keys.wake_on_attempt(waker);
        realm.keys.attempts() != early.attempts
    }

    /// Looks at a token again whose key was not known. It is refused if that is still so.
    fn complete_early(&mut self, now: Now, out: &mut Output) {
        let Some(realm) = self.virtual_cluster.realm.as_ref().map(|cell| cell.load()) else { return };
        let over = |early: &mut Early| realm.keys.attempts() != early.attempts || now >= early.until;
        let Some(Early { id, login, message, .. }) = self.access.authentication.early.take_if(over) else {
            return;
        };
        let outcome = login.next(&realm, &message, self.access.authentication.host, now);
        self.answer_login(id, &realm, outcome, now, out);
    }

    /// Whether a client that is known claims to be somebody else now.
    fn is_other(&self, identity: &Identity) -> bool {
        let before = self.identity().map(|before| (&before.name, before.mechanism));
        before.is_some_and(|before| before != (&identity.name, identity.mechanism))
    }

    pub(crate) fn let_in(
        &mut self,
        id: ExchangeId,
        realm: &Arc<Realm>,
        identity: Identity,
        auth_bytes: Vec<u8>,
        now: Now,
        out: &mut Output,
    ) {
        if self.is_other(&identity) {
            return self.keep_waiting(id, &OTHER, now);
        }
        let lifetime = realm.lifetime(&identity, now);
        if lifetime.is_some_and(|left| left.is_zero()) {
            return self.keep_waiting(id, &TokenFault::Expired, now);
        }
        self.access.authentication.until = lifetime.map(|lifetime| now + lifetime);
        self.is_now(identity);
        let reported =
            lifetime.map_or(0, |lifetime| i64::try_from(reported(lifetime).as_millis()).unwrap_or(i64::MAX));
        let answer =
            Struct::new().with("AuthBytes", Bytes::from(auth_bytes)).with("SessionLifetimeMs", reported);
        self.answer(id, &answer, out);
    }

    /// Counts a failed attempt, and answers it later.
    pub(crate) fn keep_waiting(&mut self, id: ExchangeId, why: &dyn fmt::Display, now: Now) {
        self.note_failed_login(why);
        self.postpone(Refused::checked(id, why, now));
    }

    fn refuse_login(&mut self, id: ExchangeId, why: Refusal, now: Now) {
        self.note_failed_login(&why);
        if why != Refusal::TooOften {
            return self.postpone(Refused::checked(id, &why, now));
        }
        // The address has guessed too often: its connection ends so late that guessing does not pay.
        let at = now + limits::UNCHECKED_LOGIN_PAUSE;
        self.postpone(Refused { id, at, why: why.to_string(), unchecked: true });
    }

    fn postpone(&mut self, refused: Refused) {
        if let Some(exchange) = self.exchange(refused.id) {
            exchange.state = State::Parked;
        }
        self.access.authentication.refused = Some(refused);
    }

    /// Notifies a client that its login was refused or took too long.
    pub(crate) fn complete_login(&mut self, now: Now, out: &mut Output) {
        self.complete_early(now, out);
        if self.access.deadline().is_none_or(|at| now < at) {
            return;
        }
        let Some(Refused { id, why, unchecked, .. }) = self.access.authentication.refused.take() else {
            return self.turn_away("no login within the time for it", out);
        };
        if !unchecked {
            let text = "Authentication failed: invalid credentials";
            let answer =
                Struct::new().with("ErrorCode", SASL_AUTHENTICATION_FAILED).with("ErrorMessage", text);
            self.answer(id, &answer, out);
        }
        self.turn_away(&why, out);
    }

    fn turn_away(&mut self, why: &str, out: &mut Output) {
        out.close_for(not_authenticated(why));
    }

    /// The reason to log for a connection that ended for `reported`. A refused token comes first: some clients just leave after it.
    pub fn close_reason(&self, reported: Close) -> Close {
        let refused = self.access.authentication.refused_token();
        let mut close = refused.map_or(reported, |fault| not_authenticated(&fault.to_string()));
        if close.reason == CloseReason::NotAuthenticated {
            close.detail = self.with_claimant(close.detail);
        }
        close
    }
}

/// Why a mechanism is refused. Only well-known names are repeated, because the client chooses the text.
fn unsupported(mechanism: &str, realm: &Realm) -> String {
    let is_known = Mechanism::named(mechanism).is_some() || mechanism == "GSSAPI";
    let got = if is_known { mechanism } else { "an unknown one" };
    let offered: Vec<_> = realm.mechanisms.iter().map(|m| m.name()).collect();
    format!("expected the SASL mechanism {}, got {got}", offered.join(" or "))
}

fn not_authenticated(why: &str) -> Close {
    Close { reason: CloseReason::NotAuthenticated, detail: format!("authentication failed: {why}") }
}
