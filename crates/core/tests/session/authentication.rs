//! Clients that have to log in: what they may do before, during and after it.

use crate::harness::{MS, Reply, Rig, cluster};
use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use pointsman_core::{
    access::auth::{
        Mechanism,
        client::{Client, Credentials, Next, OnBehalf},
        jwt::Keys,
        keys::KeysCell,
        login::{Realm, UserStore},
        manage::UsersRequest,
        scram::{Credential, Hash},
        users::Users,
    },
    cluster::api_versions::ApiVersions,
    limits::{
        FAILED_LOGIN_PAUSE, GUESSES, KEYS_WAIT, LOGIN_WAIT, SCRAM_MIN_ITERATIONS, UNCHECKED_LOGIN_PAUSE,
    },
    observe::metrics::{CloseReason, VirtualClusterMetrics},
    session::{Close, Peer, Session},
    support::secret::Secret,
};
use pointsman_wire::value::{self, Struct};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

const FAILED: i16 = 58;

pub(crate) fn realm() -> Realm {
    let mut users = Users::default();
    for name in ["alice", "bob"] {
        let user = users.0.entry(name.into()).or_default();
        user.set(Credential::derive(Hash::Sha256, "secret", b"salt".to_vec(), SCRAM_MIN_ITERATIONS));
    }
    let mut realm = Realm::new(vec![Mechanism::ScramSha256, Mechanism::Plain], [3; 32]);
    realm.users = users;
    realm
}

fn one(rig: &mut Rig) -> Reply {
    let mut replies = rig.replies();
    assert_eq!(replies.len(), 1, "one answer: {replies:?}");
    replies.remove(0)
}

/// The conversation as a client leads it; the last answer, or none while it is kept back.
pub(crate) fn log_in(rig: &mut Rig, mechanism: Mechanism, user: &str, password: &str) -> Option<Struct> {
    rig.ask(17, 1, &Struct::new().with("Mechanism", mechanism.name()));
    assert_eq!(one(rig).body.i16("ErrorCode"), 0);
    let (user, password) = (user.into(), Secret::new(password.into()));
    let credentials = Credentials::Password { mechanism, user, password };
    let (mut client, mut message) = Client::begin(&credentials, "nonce");
    loop {
        rig.ask(36, 2, &Struct::new().with("AuthBytes", Bytes::from(message)));
        let reply = rig.replies().pop()?;
        match client
            .next(reply.body.bytes("AuthBytes").expect("bytes"), &Default::default())
            .expect("a good server")
        {
            Next::Done => return Some(reply.body),
            Next::Send(next, more) => (client, message) = (next, more),
        }
    }
}

fn ask_metadata(rig: &mut Rig) -> bool {
    rig.ask(3, 12, &Struct::new());
    !rig.sent().is_empty()
}

#[test]
fn nothing_passes_before_a_login_and_everything_after_it() {
    for mechanism in [Mechanism::ScramSha256, Mechanism::Plain] {
        let mut rig = Rig::letting_in(realm());
        rig.ask(18, 3, &Struct::new());
        let offered = one(&mut rig).body;
        let keys: Vec<_> = offered.structs("ApiKeys").map(|api| api.i16("ApiKey")).collect();
        assert!(keys.contains(&17) && keys.contains(&36) && !keys.contains(&38), "{keys:?}");
        let last = log_in(&mut rig, mechanism, "alice", "secret").expect("let in");
        assert_eq!((last.i16("ErrorCode"), last.int("SessionLifetimeMs")), (0, 0));
        assert_eq!(rig.session.identity().map(|i| &*i.name), Some("alice"));
        assert!(ask_metadata(&mut rig));
    }
    let mut rig = Rig::letting_in(realm());
    assert!(!ask_metadata(&mut rig));
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
}

/// Some clients begin with SaslHandshake or Metadata, and not with ApiVersions.
#[test]
fn a_client_is_not_blamed_before_any_cluster_has_answered() {
    for (key, version) in [(18, 3), (17, 1), (3, 12)] {
        let mut rig = Rig::offering(cluster("primary", None), ApiVersions::default());
        rig.ask(key, version, &Struct::new());
        assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NoCluster), "api {key}");
    }
}

#[test]
fn a_large_produce_is_not_taken_before_a_login_either() {
    let mut rig = Rig::letting_in(realm());
    let frame = value::encode_request(0, 9, 7, None, &Struct::new()).expect("encodes");
    rig.begin(7, (0, 9), frame.len() - 4);
    rig.receive(&mut frame[..].into());
    assert!(rig.sent_bytes().is_empty());
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
}

#[test]
fn a_wrong_password_is_told_after_a_pause_and_ends_the_connection() {
    for (mechanism, user) in
        [(Mechanism::Plain, "alice"), (Mechanism::ScramSha256, "alice"), (Mechanism::Plain, "nobody")]
    {
        let mut rig = Rig::letting_in(realm());
        let metrics = Arc::<VirtualClusterMetrics>::default();
        let session = Session::new(rig.view.clone(), Some(0), metrics.clone());
        rig.session = session.with_client([127, 0, 0, 1].into(), rig.now);
        assert!(log_in(&mut rig, mechanism, user, "guess").is_none());
        assert!(!rig.session.accepts() && rig.close.is_none());
        rig.wait(FAILED_LOGIN_PAUSE - MS);
        assert!(rig.replies().is_empty());
        rig.wait(MS);
        assert_eq!(one(&mut rig).body.i16("ErrorCode"), FAILED);
        assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
        assert_eq!(metrics.failed_logins.value(), 1);
        let (audited, _) = metrics.audit.failed_logins.take();
        let principals: Vec<_> = audited.iter().map(|refused| refused.principal.as_deref()).collect();
        assert_eq!(principals, [(user == "alice").then_some("User:alice")], "only known users are named");
    }
}

/// Kafka's client gives up for ever when it is told that a password is wrong, and tries again when its connection ends.
#[test]
fn a_password_that_nobody_has_checked_is_not_called_wrong() {
    let mut rig = Rig::letting_in(realm());
    for _ in 0..GUESSES {
        assert!(log_in(&mut rig, Mechanism::Plain, "alice", "guess").is_none());
        rig.reconnect();
    }
    assert!(log_in(&mut rig, Mechanism::Plain, "alice", "secret").is_none());
    rig.wait(UNCHECKED_LOGIN_PAUSE - MS);
    assert!(rig.close.is_none());
    rig.wait(MS);
    assert!(rig.replies().is_empty());
    assert_eq!(rig.close.take().map(|close| close.reason), Some(CloseReason::NotAuthenticated));
    // The guesser has paused meanwhile.
    rig.reconnect();
    assert!(log_in(&mut rig, Mechanism::Plain, "alice", "secret").is_some());
}

#[test]
fn who_says_nothing_is_closed_in_time() {
    let mut rig = Rig::letting_in(realm());
    assert_eq!(rig.session.deadline(), Some(rig.now + LOGIN_WAIT));
    rig.wait(LOGIN_WAIT);
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
}

#[test]
fn a_login_that_ends_is_renewed_by_the_same_user_only() {
    let lifetime = Duration::from_secs(60);
    let expiring = || {
        let mut realm = realm();
        realm.max_reauth = Some(lifetime);
        Rig::letting_in(realm)
    };
    // In time: requests go on, also those between the messages.
    let mut rig = expiring();
    let last = log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
    assert_eq!(last.int("SessionLifetimeMs"), 30_000);
    rig.wait(lifetime - MS);
    assert!(ask_metadata(&mut rig));
    let mut rig = expiring();
    log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
    rig.wait(lifetime - MS);
    log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in again");
    rig.wait(lifetime - MS);
    assert!(ask_metadata(&mut rig));
    // Too late.
    rig.wait(MS);
    assert!(!ask_metadata(&mut rig));
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
    // As somebody else.
    let mut rig = expiring();
    log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
    assert!(log_in(&mut rig, Mechanism::Plain, "bob", "secret").is_none());
    rig.wait(FAILED_LOGIN_PAUSE);
    assert_eq!(one(&mut rig).body.i16("ErrorCode"), FAILED);
}

/// Clients log in again when up to 95 % of what they were told have passed, as Kafka's own does.
#[test]
fn a_new_login_that_is_read_late_comes_in_time() {
    for (lifetime, delay) in [(30, 10), (60, 25), (3600, 600)] {
        let mut realm = realm();
        realm.max_reauth = Some(Duration::from_secs(lifetime));
        let mut rig = Rig::letting_in(realm);
        let last = log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
        let reported = Duration::from_millis(last.int("SessionLifetimeMs").try_into().expect("it ends"));
        rig.wait(reported * 95 / 100 + Duration::from_secs(delay));
        assert!(ask_metadata(&mut rig), "{lifetime} s, read {delay} s late: {:?}", rig.close);
    }
}

/// A token of `billing`, and the keys that prove it.
fn token() -> (Secret, Keys) {
    let (curve, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(curve, &random).expect("a key");
    let key = EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref()).expect("a key");
    let parts = [r#"{"alg":"ES256","kid":"new"}"#, r#"{"sub":"billing","exp":1060}"#];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let signature = key.sign(&SystemRandom::new(), signed.as_bytes()).expect("signs");
    let point = key.public_key().as_ref();
    let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
    let set = format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"new","x":"{x}","y":"{y}"}}]}}"#);
    let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature));
    (Secret::new(token), Keys::parse(&set).expect("a JWKS"))
}

#[test]
fn a_token_with_an_unknown_key_waits_for_newer_keys_and_not_for_ever() {
    let shown = |keys: &Arc<KeysCell>, token: Secret| {
        let mut realm = Realm::new(vec![Mechanism::OAuthBearer], [3; 32]);
        (realm.keys, realm.origin) = (keys.clone(), Duration::from_secs(1000));
        let mut rig = Rig::letting_in(realm);
        rig.ask(17, 1, &Struct::new().with("Mechanism", "OAUTHBEARER"));
        one(&mut rig);
        let credentials = Credentials::Token { token, extensions: Vec::new() };
        let message = Client::begin(&credentials, "nonce").1;
        rig.ask(36, 2, &Struct::new().with("AuthBytes", Bytes::from(message)));
        assert!(rig.replies().is_empty() && !rig.session.accepts());
        rig
    };
    let refused = |mut rig: Rig| {
        rig.wait(FAILED_LOGIN_PAUSE);
        assert_eq!(one(&mut rig).body.i16("ErrorCode"), FAILED);
        assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
    };
    // The issuer has a new key.
    let (cell, (token_of_billing, keys)) = (Arc::new(KeysCell::of_fetcher()), token());
    let mut rig = shown(&cell, token_of_billing);
    cell.fetched(Ok(keys));
    rig.tick();
    let answer = one(&mut rig).body;
    // 60 s, and the skew of clocks.
    assert_eq!((answer.i16("ErrorCode"), answer.int("SessionLifetimeMs")), (0, 60_000));
    assert_eq!(rig.session.identity().map(|i| &*i.name), Some("billing"));
    // It has not.
    let cell = Arc::new(KeysCell::of_fetcher());
    let mut rig = shown(&cell, token().0);
    cell.fetched(Err("no answer".into()));
    rig.tick();
    refused(rig);
    // It does not answer.
    let mut rig = shown(&cell, token().0);
    rig.wait(KEYS_WAIT - MS);
    assert!(rig.close.is_none());
    rig.wait(MS);
    refused(rig);
}

#[test]
fn a_token_lets_in_as_long_as_clocks_may_differ() {
    let (shown, keys) = token();
    // It ended at 1060. 20 s are left of the 30 by which clocks may differ.
    for (time, reported) in [(1070, Some(10_000)), (1090, None)] {
        let mut realm = Realm::new(vec![Mechanism::OAuthBearer], [3; 32]);
        (realm.keys, realm.origin) = (Arc::new(KeysCell::new(keys.clone())), Duration::from_secs(time));
        let mut rig = Rig::letting_in(realm);
        rig.ask(17, 1, &Struct::new().with("Mechanism", "OAUTHBEARER"));
        one(&mut rig);
        let credentials = Credentials::Token { token: shown.clone(), extensions: Vec::new() };
        rig.ask(36, 2, &Struct::new().with("AuthBytes", Bytes::from(Client::begin(&credentials, "nonce").1)));
        assert_eq!(rig.session.identity().is_some(), reported.is_some(), "at {time}");
        if let Some(reported) = reported {
            assert_eq!(one(&mut rig).body.int("SessionLifetimeMs"), reported);
        }
    }
}

/// A client that has just received the refusal of its token.
fn with_refused_token() -> (Rig, Arc<VirtualClusterMetrics>) {
    let mut rig = Rig::letting_in(Realm::new(vec![Mechanism::OAuthBearer], [3; 32]));
    let metrics = Arc::<VirtualClusterMetrics>::default();
    let session = Session::new(rig.view.clone(), Some(0), metrics.clone());
    rig.session = session.with_client([127, 0, 0, 1].into(), rig.now);
    rig.ask(17, 1, &Struct::new().with("Mechanism", "OAUTHBEARER"));
    one(&mut rig);
    let message = Bytes::from_static(b"n,,\x01auth=Bearer no.token.really\x01\x01");
    rig.ask(36, 2, &Struct::new().with("AuthBytes", message));
    assert_eq!(one(&mut rig).body.i16("ErrorCode"), 0);
    (rig, metrics)
}

#[test]
fn a_refused_token_counts_once_whether_or_not_the_client_acknowledges_it() {
    let (mut rig, metrics) = with_refused_token();
    assert_eq!(metrics.failed_logins.value(), 1);
    rig.ask(36, 2, &Struct::new().with("AuthBytes", Bytes::from_static(b"\x01")));
    rig.wait(FAILED_LOGIN_PAUSE);
    assert_eq!(one(&mut rig).body.i16("ErrorCode"), FAILED);
    assert_eq!(metrics.failed_logins.value(), 1);
}

#[test]
fn the_log_says_why_a_token_was_refused_if_the_client_just_leaves() {
    let (rig, _) = with_refused_token();
    let close = rig.session.close_reason(Close { reason: CloseReason::ClientClosed, detail: String::new() });
    assert_eq!(close.reason, CloseReason::NotAuthenticated);
    assert!(close.detail.contains("the token is not valid"), "{close:?}");
}

#[test]
fn a_connection_gets_no_second_try_after_a_refused_token() {
    let (mut rig, _) = with_refused_token();
    rig.ask(17, 1, &Struct::new().with("Mechanism", "OAUTHBEARER"));
    assert!(rig.replies().is_empty());
    assert_eq!(rig.close.map(|close| close.reason), Some(CloseReason::NotAuthenticated));
}

/// Shows a password where the cluster judges it, up to the broker that is to do so.
fn show(rig: &mut Rig) -> Peer {
    assert!(log_in(rig, Mechanism::Plain, "alice", "secret").is_none());
    assert!(!rig.session.accepts() && rig.close.is_none());
    rig.log_in.take().expect("a broker")
}

#[test]
fn a_broker_judges_a_login_that_is_forwarded() {
    let mut realm = Realm::new(vec![Mechanism::Plain], [3; 32]);
    realm.forwards = true;
    let mut rig = Rig::letting_in(realm);
    let first = show(&mut rig);
    assert!(matches!(rig.session.on_behalf(), OnBehalf::Client(_)));
    // One that goes away says nothing about the password, and is not just an idle connection that ends.
    assert!(!rig.session.link_ended(first));
    rig.fail(first.node, 0);
    let second = rig.log_in.take().expect("another broker");
    assert!(second.node != first.node && rig.close.is_none());
    rig.logged_in(second, Some(Duration::from_secs(60)));
    assert_eq!(one(&mut rig).body.int("SessionLifetimeMs"), 30_000);
    assert_eq!(rig.session.identity().map(|i| &*i.name), Some("alice"));
    // Again, and the broker has another opinion now.
    let again = show(&mut rig);
    rig.denied(again);
    rig.wait(FAILED_LOGIN_PAUSE);
    assert_eq!(rig.replies().pop().expect("an answer").body.i16("ErrorCode"), FAILED);
    let close = rig.close.expect("closed");
    assert!(
        close.reason == CloseReason::NotAuthenticated && close.detail.contains("no such user"),
        "{close:?}"
    );
}

/// That broker will not answer any more, and no error code makes every client log in again at once.
#[test]
fn a_login_that_waits_for_a_broker_ends_the_connection_when_its_cluster_does() {
    let events: [&[fn(&mut Rig)]; 3] = [&[Rig::switch], &[Rig::fence, Rig::switch], &[Rig::no_cluster]];
    for events in events {
        let mut realm = Realm::new(vec![Mechanism::Plain], [3; 32]);
        realm.forwards = true;
        let mut rig = Rig::letting_in(realm);
        let broker = show(&mut rig);
        events.iter().for_each(|event| event(&mut rig));
        assert_eq!(rig.ended, [broker]);
        assert!(rig.close.is_some() && rig.replies().is_empty());
    }
}

#[derive(Debug, Default)]
struct Kept(Mutex<Users>);

impl UserStore for Kept {
    fn handle(&self, mut request: UsersRequest) {
        assert_eq!(request.client(), "alice");
        let mut users = self.0.lock().expect("no panic");
        for (name, user) in request.apply(&users) {
            users.0.insert(name, user.expect("nobody is removed"));
        }
        request.done(Ok(()));
    }
}

#[test]
fn only_admins_or_whom_acls_allow_manage_users_and_no_cluster_is_asked() {
    let user = Struct::new()
        .with("Name", "carol")
        .with("Mechanism", 1_i8)
        .with("Iterations", 4096_i32)
        .with("Salt", Bytes::from_static(b"salt"))
        .with("SaltedPassword", Bytes::from(vec![7; 32]));
    let rule =
        |user| format!("- {{ allow: User:{user}, operations: [ALTER, DESCRIBE], cluster: kafka-cluster }}");
    for (who, by_acl, code, count) in
        [("alice", false, 0, 1), ("bob", false, 31, 0), ("alice", true, 0, 1), ("bob", true, 31, 0)]
    {
        let (mut realm, rule) = (realm(), by_acl.then(|| rule(who)));
        realm.admins = rule.is_none().then(|| who.to_owned()).into_iter().collect();
        let mut rig = Rig::keeping_users(realm, Box::new(Kept::default()), rule.as_deref());
        log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
        rig.ask(51, 0, &Struct::new().with("Upsertions", vec![user.clone()]));
        let answer = one(&mut rig).body;
        assert_eq!(answer.structs("Results").map(|r| r.i16("ErrorCode")).collect::<Vec<_>>(), [code]);
        rig.ask(50, 0, &Struct::new());
        let answer = one(&mut rig).body;
        assert_eq!((answer.i16("ErrorCode"), answer.structs("Results").count()), (code, count));
        assert!(rig.sent().is_empty());
    }
}

/// A store that fails before it answers.
#[derive(Debug)]
struct Lost;

impl UserStore for Lost {
    fn handle(&self, _: UsersRequest) {}
}

#[test]
fn requests_about_users_that_are_dropped_are_answered_with_an_error() {
    let mut realm = realm();
    realm.admins = ["alice".to_owned()].into();
    let mut rig = Rig::keeping_users(realm, Box::new(Lost), None);
    log_in(&mut rig, Mechanism::Plain, "alice", "secret").expect("let in");
    rig.ask(50, 0, &Struct::new());
    assert_eq!(one(&mut rig).body.i16("ErrorCode"), -1);
}
