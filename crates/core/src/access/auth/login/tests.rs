//! Whole conversations between both sides of this crate.

use super::*;
use crate::{
    access::auth::client::{Client, Credentials, Next},
    limits::{self, SCRAM_MIN_ITERATIONS},
};

const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn realm() -> Realm {
    let mut users = Users::default();
    let alice = users.0.entry("alice".into()).or_default();
    for hash in Hash::ALL {
        alice.set(Credential::derive(hash, "wonderland", b"salt".to_vec(), SCRAM_MIN_ITERATIONS));
    }
    Realm { users, ..Realm::new(Mechanism::ALL.to_vec(), [7; 32]) }
}

/// Lets the two sides of this crate talk with each other.
fn talk(realm: &Realm, credentials: &Credentials) -> Result<Identity, Refusal> {
    let mut login = realm.begin(credentials.mechanism().name()).expect("offered");
    let (mut client, mut message) = Client::begin(credentials, "clientnonce");
    loop {
        let answer = match login.next(realm, &message, HOST, Now::ZERO) {
            Outcome::Done(identity, last) => {
                assert!(matches!(client.next(&last, &Default::default()), Ok(Next::Done)));
                return Ok(identity);
            }
            Outcome::Refused(refusal) | Outcome::UserRefused(_, refusal) => return Err(refusal),
            Outcome::UnknownKey(_) | Outcome::Ask(..) => return Err(Refusal::Credentials),
            Outcome::Challenge(next, answer) => {
                login = next;
                answer
            }
        };
        let Next::Send(next, more) = client.next(&answer, &Default::default())? else {
            panic!("the server has not accepted yet")
        };
        (client, message) = (next, more);
    }
}

fn password(mechanism: Mechanism, user: &str, password: &str) -> Credentials {
    Credentials::Password { mechanism, user: user.into(), password: Secret::new(password.into()) }
}

#[test]
fn each_mechanism_lets_the_right_password_in_and_no_other() {
    let realm = realm();
    for mechanism in [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512] {
        for _ in 0..2 {
            let identity = talk(&realm, &password(mechanism, "alice", "wonderland"));
            assert_eq!(identity, Ok(Identity::of("alice".into(), mechanism)));
            for (user, word) in [("alice", "Wonderland"), ("bob", "wonderland"), ("ALICE", "wonderland")] {
                assert_eq!(talk(&realm, &password(mechanism, user, word)), Err(Refusal::Credentials));
            }
        }
    }
}

#[test]
fn a_challenge_does_not_tell_whether_the_user_exists() {
    let mut realm = realm();
    let bob = realm.users.0.entry("bob".into()).or_default();
    let iterations = std::num::NonZeroU32::new(8192).expect("not zero");
    bob.set(Credential::derive(Hash::Sha512, "builder", vec![1; 24], iterations));
    let shape = |name: &str| {
        let login = realm.begin("SCRAM-SHA-512").expect("offered");
        match login.next(&realm, format!("n,,n={name},r=x").as_bytes(), HOST, Now::ZERO) {
            Outcome::Challenge(_, auth_bytes) => {
                let auth_bytes = String::from_utf8(auth_bytes).expect("text");
                (auth_bytes.len(), auth_bytes.rsplit_once(",i=").map(|(_, iterations)| iterations.to_owned()))
            }
            other => panic!("{other:?}"),
        }
    };
    assert_ne!(shape("alice"), shape("bob"));
    assert_eq!([shape("aaron"), shape("alicia")], [shape("alice"), shape("bob")]);
    assert_eq!(shape("zoe"), shape("alice"));
}

/// The salt that a challenge shows for this name.
fn salt(realm: &Realm, name: &str) -> Vec<u8> {
    let login = realm.begin("SCRAM-SHA-512").expect("offered");
    let Outcome::Challenge(_, auth_bytes) =
        login.next(realm, format!("n,,n={name},r=x").as_bytes(), HOST, Now::ZERO)
    else {
        panic!("every name gets a challenge")
    };
    let auth_bytes = String::from_utf8(auth_bytes).expect("text");
    let salt = auth_bytes.split(',').find_map(|part| part.strip_prefix("s=")).expect("a salt");
    base64::engine::general_purpose::STANDARD.decode(salt).expect("Base64")
}

/// Those of users are, so other ones would tell who is none.
#[test]
fn salts_are_the_same_after_a_restart_and_on_every_instance() {
    let other = Realm { users: realm().users, ..Realm::new(Mechanism::ALL.to_vec(), [8; 32]) };
    for name in ["aaron", "alice", "bob"] {
        assert_eq!(salt(&realm(), name), salt(&other, name), "{name}");
    }
    assert_ne!(salt(&other, "aaron"), salt(&other, "bob"));
}

#[test]
fn the_salt_of_nobody_has_the_characters_of_its_neighbours() {
    let mut realm = realm();
    for number in 0..100 {
        let salt = salt(&realm, &format!("nobody-{number}"));
        assert!(salt.len() == 4 && salt.iter().all(u8::is_ascii_alphanumeric), "{salt:?}");
    }
    let alice = realm.users.0.get_mut("alice").expect("a user");
    alice.set(Credential::derive(Hash::Sha512, "wonderland", vec![200; 24], SCRAM_MIN_ITERATIONS));
    assert!(!salt(&realm, "bob").is_ascii());
}

#[test]
fn what_is_not_offered_cannot_be_begun() {
    let mut realm = realm();
    realm.mechanisms = vec![Mechanism::ScramSha512];
    assert!(realm.begin("PLAIN").is_none() && realm.begin("GSSAPI").is_none());
    assert!(realm.begin("SCRAM-SHA-512").is_some());
}

#[test]
fn a_refused_token_ends_after_the_clients_answer() {
    let realm = realm();
    let login = realm.begin("OAUTHBEARER").expect("offered");
    let message = oauthbearer::message(&Secret::new("no.token.really".into()), &Vec::new());
    let Outcome::Challenge(login, auth_bytes) = login.next(&realm, &message, HOST, Now::ZERO) else {
        panic!("a refused token is answered first")
    };
    assert_eq!(auth_bytes, oauthbearer::REFUSED);
    let outcome = login.next(&realm, b"\x01", HOST, Now::ZERO);
    assert!(matches!(outcome, Outcome::Refused(Refusal::Token(TokenFault::Malformed(_)))), "{outcome:?}");
}

#[test]
fn refused_tokens_lock_nobody_out() {
    let realm = realm();
    let message = oauthbearer::message(&Secret::new("no.token.really".into()), &Vec::new());
    let show = || realm.begin("OAUTHBEARER").expect("offered").next(&realm, &message, HOST, Now::ZERO);
    assert!((0..=limits::WRONG_LOGINS).all(|_| matches!(show(), Outcome::Challenge(..))));
    assert!(talk(&realm, &password(Mechanism::Plain, "alice", "wonderland")).is_ok());
}

#[test]
fn tokens_are_checked_while_their_address_is_stopped_for_wrong_passwords() {
    let realm = realm();
    while realm.wrong.allow(HOST, Now::ZERO) {}
    let message = oauthbearer::message(&Secret::new("no.token.really".into()), &Vec::new());
    let outcome = realm.begin("OAUTHBEARER").expect("offered").next(&realm, &message, HOST, Now::ZERO);
    assert!(matches!(outcome, Outcome::Challenge(..)), "{outcome:?}");
}

#[test]
fn guesses_are_refused_unheard_and_a_known_password_is_not() {
    let realm = realm();
    let alice = password(Mechanism::Plain, "alice", "wonderland");
    assert!(talk(&realm, &alice).is_ok());
    for number in 0..200 {
        let guess = password(Mechanism::Plain, "alice", &number.to_string());
        assert!(talk(&realm, &guess).is_err());
    }
    assert!(realm.hashed_by_user.is_stopped(HOST, "alice", Now::ZERO));
    assert!(talk(&realm, &alice).is_ok());
}

/// To compare a password with one that was right before, or to check a proof, takes no time, and tells a guesser as much.
#[test]
fn nobody_guesses_without_end() {
    for mechanism in [Mechanism::Plain, Mechanism::ScramSha256] {
        let realm = realm();
        let right = password(mechanism, "alice", "wonderland");
        let guessed = (1..limits::WRONG_LOGINS).filter(|_| realm.wrong.allow(HOST, Now::ZERO)).count();
        assert_eq!(guessed + 1, limits::WRONG_LOGINS as usize);
        for _ in 0..2 {
            assert!(talk(&realm, &right).is_ok(), "{mechanism}");
        }
        assert_eq!(talk(&realm, &password(mechanism, "alice", "guess")), Err(Refusal::Credentials));
        assert_eq!(talk(&realm, &right), Err(Refusal::TooOften), "{mechanism}");
        let elsewhere = IpAddr::from([10, 0, 0, 1]);
        assert!(!realm.wrong.is_stopped(elsewhere, Now::ZERO));
        assert!(!realm.wrong.is_stopped(HOST, limits::WRONG_LOGIN_INTERVAL));
    }
}

#[test]
fn hashing_is_limited_per_address_and_user_whether_or_not_the_user_exists() {
    let cell = RealmCell::new(realm(), None);
    let guess = |user: &str| talk(&cell.load(), &password(Mechanism::Plain, user, "guess"));
    for user in ["alice", "nobody"] {
        assert!((0..limits::USER_GUESSES).all(|_| guess(user) == Err(Refusal::Credentials)), "{user}");
        cell.store(realm());
        assert!((0..limits::GUESSES).all(|_| guess(user) == Err(Refusal::TooOften)), "{user}");
    }
    let hashed = (0..limits::GUESSES).filter(|n| guess(&n.to_string()) == Err(Refusal::Credentials)).count();
    assert_eq!(hashed, (limits::GUESSES - 2 * limits::USER_GUESSES) as usize, "the rest is for other users");
    let (right, elsewhere) = (Secret::new("wonderland".into()), IpAddr::from([10, 0, 0, 1]));
    assert_eq!(cell.load().check("alice", &right, elsewhere, Now::ZERO), Ok(()));
}

#[test]
fn wrong_passwords_stop_one_user_at_one_address_for_a_time() {
    for mechanism in [Mechanism::Plain, Mechanism::ScramSha256] {
        let realm = realm();
        for user in ["nobody", "alice"] {
            (1..limits::USER_WRONG_LOGINS).for_each(|_| realm.wrong_by_user.count(HOST, user, Now::ZERO));
            assert!(talk(&realm, &password(mechanism, "alice", "wonderland")).is_ok(), "{mechanism}");
            assert_eq!(talk(&realm, &password(mechanism, user, "guess")), Err(Refusal::Credentials));
            assert_eq!(talk(&realm, &password(mechanism, user, "wonderland")), Err(Refusal::TooOften));
            assert!(!realm.wrong_by_user.is_stopped(IpAddr::from([10, 0, 0, 1]), user, Now::ZERO));
            assert!(!realm.wrong_by_user.is_stopped(HOST, user, limits::USER_WRONG_LOGIN_INTERVAL));
        }
    }
}

#[test]
fn a_login_lasts_until_its_token_ends_or_the_rules_say_so() {
    let seconds = Duration::from_secs;
    let realm = Realm { max_reauth: Some(seconds(60)), origin: seconds(1000), ..realm() };
    let until = |end: u64| Identity {
        name: "x".into(),
        mechanism: Some(Mechanism::OAuthBearer),
        expires: Some(seconds(end)),
    };
    assert_eq!(realm.lifetime(&until(1040), seconds(10)), Some(seconds(30)));
    assert_eq!(realm.lifetime(&until(9999), seconds(10)), Some(seconds(60)));
    assert_eq!(realm.lifetime(&until(1010), seconds(10)), Some(Duration::ZERO));
}
