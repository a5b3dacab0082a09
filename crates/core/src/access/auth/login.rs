//! The conversation of a client that logs in, as the server leads it.

use super::{
    Mechanism, Refusal,
    attempts::{Attempts, UserFailures},
    client::Credentials,
    jwt::{TokenFault, TokenRules, unverified, verify},
    keys::KeysCell,
    manage::UsersRequest,
    oauthbearer, plain,
    scram::{Challenge, Credential, Hash, challenge},
    users::Users,
};
use crate::{
    Now, limits,
    support::secret::{Secret, equal},
};
use aws_lc_rs::hmac;
use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use std::{
    collections::{BTreeSet, HashMap},
    fmt::Debug,
    net::IpAddr,
    ops::Bound,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// Passwords that were right are remembered, so that a client which connects often is not hashed each time.
const REMEMBERED: usize = 10_000;
/// Kafka's name for a client of whom it knows none.
const ANONYMOUS: &str = "ANONYMOUS";

/// Whom a virtual cluster lets in: what one version of its files says.
#[derive(Debug)]
pub struct Realm {
    /// What is offered, in order.
    pub mechanisms: Vec<Mechanism>,
    /// Who has a password.
    pub users: Users,
    /// Which tokens are accepted.
    pub tokens: TokenRules,
    /// The issuer's keys. They outlive the realm where somebody fetches them.
    pub keys: Arc<KeysCell>,
    /// After so long clients must authenticate again.
    pub max_reauth: Option<Duration>,
    /// Who may manage users where there are no ACLs.
    pub admins: BTreeSet<String>,
    /// What clients show is for the cluster to judge.
    pub forwards: bool,
    /// The time since 1970 when [`Now`] was zero.
    pub origin: Duration,
    /// Random, and made anew with the realm.
    key: hmac::Key,
    seed: [u8; 32],
    /// By user: a keyed hash of the last password that was right.
    right: Mutex<HashMap<String, hmac::Tag>>,
    attempts: Arc<Attempts>,
    /// Wrong passwords, also those that were not worth a check.
    wrong: Arc<Attempts>,
    /// Wrong passwords that were hashed, by address and user.
    hashed_by_user: Arc<UserFailures>,
    /// All wrong passwords, by address and user.
    wrong_by_user: Arc<UserFailures>,
    nonces: Arc<AtomicU64>,
}

/// Where users are stored.
pub trait UserStore: Debug + Send + Sync {
    /// Answers a request, and stores its changes. It must not wait: it is called by the task of a connection.
    fn handle(&self, request: UsersRequest);
}

/// The newest realm of a virtual cluster. Shared between snapshots.
#[derive(Debug)]
pub struct RealmCell {
    newest: Mutex<Arc<Realm>>,
    users: Option<Box<dyn UserStore>>,
}

impl RealmCell {
    /// With this realm. `users`: where its users are stored, if they are kept here.
    pub fn new(realm: Realm, users: Option<Box<dyn UserStore>>) -> Self {
        Self { newest: Mutex::new(Arc::new(realm)), users }
    }

    /// Where its users are stored, if they are kept here.
    pub fn store_of_users(&self) -> Option<&dyn UserStore> {
        self.users.as_deref()
    }

    /// The newest one.
    pub fn load(&self) -> Arc<Realm> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Another one from now on. Who is in stays in until its login ends.
    pub fn store(&self, realm: Realm) {
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        // Guesses stay counted, and no nonce is used twice.
        *newest = Arc::new(Realm {
            attempts: newest.attempts.clone(),
            wrong: newest.wrong.clone(),
            hashed_by_user: newest.hashed_by_user.clone(),
            wrong_by_user: newest.wrong_by_user.clone(),
            nonces: newest.nonces.clone(),
            ..realm
        });
    }
}

/// Who a client has proved to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The name, without `User:`.
    pub name: String,
    /// By which login it was proved; `None`: by a certificate.
    pub mechanism: Option<Mechanism>,
    /// When the proof ends: time since 1970.
    pub expires: Option<Duration>,
}

impl Identity {
    fn of(name: String, mechanism: Mechanism) -> Self {
        Self { name, mechanism: Some(mechanism), expires: None }
    }
}

/// A conversation, once its mechanism is agreed.
#[derive(Debug)]
pub struct Login(State);

#[derive(Debug)]
enum State {
    Begun(Mechanism),
    Challenged(Mechanism, Challenge),
    /// A token was refused, and the client has received the error. Its next message ends the conversation.
    TokenRefused(TokenFault),
}

/// What follows a client's message.
#[derive(Debug)]
pub enum Outcome {
    /// The conversation goes on with this message.
    Challenge(Login, Vec<u8>),
    /// The client is who it says, and gets this last message.
    Done(Identity, Vec<u8>),
    /// The client is refused.
    Refused(Refusal),
    /// The client is refused, and has named this user. The name may be a password in the wrong field.
    UserRefused(String, Refusal),
    /// A broker of the cluster has to say whether the client is this one: it is to be shown these credentials.
    Ask(Identity, Credentials),
    /// A token names a key that is not known: fetch the issuer's keys, and give the same message to this again.
    UnknownKey(Login),
}

impl Outcome {
    /// Adds the name to a refusal.
    fn naming(self, name: String) -> Self {
        match self {
            Self::Refused(refusal) => Self::UserRefused(name, refusal),
            other => other,
        }
    }
}

impl Realm {
    /// Nobody is in it yet. `seed` is random, and another one in each process.
    pub fn new(mechanisms: Vec<Mechanism>, seed: [u8; 32]) -> Self {
        Self {
            mechanisms,
            users: Users::default(),
            tokens: TokenRules::default(),
            keys: Arc::default(),
            max_reauth: None,
            admins: BTreeSet::new(),
            forwards: false,
            origin: Duration::ZERO,
            key: hmac::Key::new(hmac::HMAC_SHA256, &seed),
            seed,
            right: Mutex::default(),
            attempts: Arc::default(),
            wrong: Arc::new(Attempts::new(limits::WRONG_LOGIN_INTERVAL, limits::WRONG_LOGINS)),
            hashed_by_user: Arc::new(UserFailures::new(limits::USER_GUESS_INTERVAL, limits::USER_GUESSES)),
            wrong_by_user: Arc::new(UserFailures::new(
                limits::USER_WRONG_LOGIN_INTERVAL,
                limits::USER_WRONG_LOGINS,
            )),
            nonces: Arc::default(),
        }
    }

    /// How long a proof counts from `now` on; `None`: for ever.
    pub fn lifetime(&self, identity: &Identity, now: Now) -> Option<Duration> {
        let left = identity.expires.map(|end| end.saturating_sub(self.origin + now));
        left.into_iter().chain(self.max_reauth).min()
    }

    /// Text that nobody can foresee, and that is never the same.
    fn nonce(&self) -> String {
        let number = self.nonces.fetch_add(1, Ordering::Relaxed);
        STANDARD_NO_PAD.encode(&hmac::sign(&self.key, &number.to_be_bytes()).as_ref()[..18])
    }

    /// Begins a conversation, if the mechanism is offered.
    pub fn begin(&self, mechanism: &str) -> Option<Login> {
        let chosen = Mechanism::named(mechanism).filter(|m| self.mechanisms.contains(m))?;
        Some(Login(State::Begun(chosen)))
    }

    /// The credential of a user, or one that no password fits.
    fn credential(&self, hash: Hash, name: &str) -> Credential {
        let users = &self.users.0;
        if let Some(known) = users.get(name).and_then(|user| user.credential(hash)) {
            return known.clone();
        }
        // In a circle, so that the first and the last name have neighbours too.
        let mut after = users.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).chain(users);
        let mut before =
            users.range::<str, _>((Bound::Unbounded, Bound::Excluded(name))).rev().chain(users.iter().rev());
        match (
            before.find_map(|(_, user)| user.credential(hash)),
            after.find_map(|(_, user)| user.credential(hash)),
        ) {
            (Some(before), Some(after)) => Credential::of_nobody_between(name, before, after),
            _ => Credential::of_nobody(hash, name, &self.seed),
        }
    }

    /// Has a password or proof checked, unless its address has guessed too often, in total or for this user.
    fn limited(
        &self,
        name: &str,
        host: IpAddr,
        now: Now,
        check: impl FnOnce() -> Result<Outcome, Refusal>,
    ) -> Outcome {
        if self.wrong.is_stopped(host, now) || self.wrong_by_user.is_stopped(host, name, now) {
            return Outcome::Refused(Refusal::TooOften);
        }
        check().unwrap_or_else(|refusal| {
            if matches!(refusal, Refusal::Credentials | Refusal::TooOften) {
                self.wrong.allow(host, now);
                self.wrong_by_user.count(host, name, now);
            }
            Outcome::Refused(refusal)
        })
    }

    fn check(&self, name: &str, password: &Secret, host: IpAddr, now: Now) -> Result<(), Refusal> {
        let tag = hmac::sign(&self.key, format!("{}\0{name}\0{}", name.len(), password.expose()).as_bytes());
        let known = self.right.lock().unwrap_or_else(PoisonError::into_inner).get(name).copied();
        if known.is_some_and(|known| equal(known.as_ref(), tag.as_ref())) {
            return Ok(());
        }
        if self.hashed_by_user.is_stopped(host, name, now) || !self.attempts.allow(host, now) {
            return Err(Refusal::TooOften);
        }
        let user = self.users.0.get(name);
        if !user.is_some_and(|user| user.fits(password.expose())) {
            // A refusal costs every hash, also if the user is unknown or has only one.
            for hash in Hash::ALL {
                if user.and_then(|user| user.credential(hash)).is_none() {
                    let _ = self.credential(hash, name).fits(password.expose());
                }
            }
            self.hashed_by_user.count(host, name, now);
            return Err(Refusal::Credentials);
        }
        let mut right = self.right.lock().unwrap_or_else(PoisonError::into_inner);
        if right.len() >= REMEMBERED {
            right.clear();
        }
        right.insert(name.to_owned(), tag);
        Ok(())
    }
}

impl Login {
    /// Why its token was refused, while the client has yet to acknowledge that.
    pub fn refused_token(&self) -> Option<TokenFault> {
        match self.0 {
            State::TokenRefused(fault) => Some(fault),
            State::Begun(_) | State::Challenged(..) => None,
        }
    }

    /// Takes a client's message.
    pub fn next(self, realm: &Realm, message: &[u8], host: IpAddr, now: Now) -> Outcome {
        match self.0 {
            State::Begun(mechanism) if realm.forwards => {
                forwarded(mechanism, message).unwrap_or_else(Outcome::Refused)
            }
            State::Begun(mechanism @ Mechanism::Plain) => match plain::read(message) {
                Ok((name, password)) => realm
                    .limited(&name, host, now, || {
                        realm.check(&name, &password, host, now)?;
                        Ok(Outcome::Done(Identity::of(name.clone(), mechanism), Vec::new()))
                    })
                    .naming(name),
                Err(refusal) => Outcome::Refused(refusal),
            },
            State::Begun(Mechanism::OAuthBearer) => token(realm, message, now),
            State::Begun(mechanism) => {
                let hash = if mechanism == Mechanism::ScramSha256 { Hash::Sha256 } else { Hash::Sha512 };
                match challenge(message, &realm.nonce(), |name| realm.credential(hash, name)) {
                    Ok(mut sent) => {
                        let message = std::mem::take(&mut sent.message);
                        Outcome::Challenge(Self(State::Challenged(mechanism, sent)), message)
                    }
                    Err(refusal) => Outcome::Refused(refusal),
                }
            }
            State::Challenged(mechanism, mut sent) => {
                let name = std::mem::take(&mut sent.user);
                let outcome = realm.limited(&name, host, now, || {
                    let last = sent.verify(message)?;
                    Ok(Outcome::Done(Identity::of(name.clone(), mechanism), last))
                });
                outcome.naming(name)
            }
            State::TokenRefused(fault) => Outcome::Refused(Refusal::Token(fault)),
        }
    }
}

/// What a client shows, so that it can be shown to a broker.
fn forwarded(mechanism: Mechanism, message: &[u8]) -> Result<Outcome, Refusal> {
    let identity = |name: String| Identity::of(name, mechanism);
    Ok(match mechanism {
        Mechanism::Plain => {
            let (user, password) = plain::read(message)?;
            Outcome::Ask(identity(user.clone()), Credentials::Password { mechanism, user, password })
        }
        Mechanism::OAuthBearer => {
            let (token, extensions) = oauthbearer::read(message)?;
            // The broker checks it. Of a token that is no JWT only the broker knows whose it is.
            let name = unverified(&token, "sub").and_then(|claims| claims.subject);
            let name = name.filter(|name| !name.contains(char::is_control));
            let name = name.unwrap_or_else(|| ANONYMOUS.to_owned());
            Outcome::Ask(identity(name), Credentials::Token { token, extensions })
        }
        Mechanism::ScramSha256 | Mechanism::ScramSha512 => return Err(Refusal::Credentials),
    })
}

/// Not limited by address: nobody can guess a signature, so a limit would only lock out the other clients of that address.
fn token(realm: &Realm, message: &[u8], now: Now) -> Outcome {
    let mechanism = Mechanism::OAuthBearer;
    let token = match oauthbearer::read(message) {
        Ok((token, _)) => token,
        Err(refusal) => return Outcome::Refused(refusal),
    };
    match verify(&token, &realm.keys.load(), &realm.tokens, realm.origin + now) {
        Ok(token) => {
            // As long as the same token would be accepted.
            let expires = Some(token.expires.saturating_add(realm.tokens.skew));
            let identity = Identity { expires, ..Identity::of(token.subject, mechanism) };
            Outcome::Done(identity, Vec::new())
        }
        Err(TokenFault::UnknownKey) => Outcome::UnknownKey(Login(State::Begun(mechanism))),
        // RFC 7628 refuses with a message that the client answers.
        Err(fault) => Outcome::Challenge(Login(State::TokenRefused(fault)), oauthbearer::REFUSED.to_vec()),
    }
}

#[cfg(test)]
mod tests;
