//! The example of the RFC, and messages that are refused.

use super::*;
use crate::{access::auth::Refusal, limits::SCRAM_MIN_ITERATIONS, support::secret::Secret};
use base64::{Engine, engine::general_purpose::STANDARD};

const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

fn pencil(hash: Hash) -> Credential {
    let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("Base64");
    Credential::derive(hash, "pencil", salt, SCRAM_MIN_ITERATIONS)
}

/// RFC 7677, section 3.
#[test]
fn the_example_of_the_rfc_gives_the_same_messages() {
    let (client, first) = Client::begin(Hash::Sha256, "user", Secret::new("pencil".into()), CLIENT_NONCE);
    assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    let sent = challenge(&first, SERVER_NONCE, |name| {
        assert_eq!(name, "user");
        pencil(Hash::Sha256)
    })
    .expect("a challenge");
    let expected = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    assert_eq!(sent.message, expected.as_bytes());
    let (proved, proof) = client.prove(&sent.message, &Default::default()).expect("a proof");
    let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(proof, expected.as_bytes());
    let last = sent.verify(&proof).expect("the right password");
    assert_eq!(last, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(proved.verify(&last), Ok(()));
    assert_eq!(proved.verify(b"v=AAAA"), Err(Refusal::ServerProof));
    assert_eq!(proved.verify(b"e=invalid-proof"), Err(Refusal::Credentials));
}

#[test]
fn a_wrong_password_and_an_unknown_user_are_refused_alike() {
    let attempt = |credential: &dyn Fn(&str) -> Credential| {
        let (client, first) = Client::begin(Hash::Sha512, "a,b=c", Secret::new("wrong".into()), CLIENT_NONCE);
        let sent = challenge(&first, SERVER_NONCE, |name| credential(name)).expect("a challenge");
        assert_eq!(sent.user, "a,b=c");
        let (_, proof) = client.prove(&sent.message, &Default::default()).expect("a proof");
        sent.verify(&proof)
    };
    assert_eq!(attempt(&|_| pencil(Hash::Sha512)), Err(Refusal::Credentials));
    assert_eq!(attempt(&|name| Credential::of_nobody(Hash::Sha512, name, b"key")), Err(Refusal::Credentials));
}

#[test]
fn a_proof_may_repeat_the_nonce_of_the_client_but_needs_that_of_the_server() {
    // The client key of "pencil" with the salt of the RFC.
    let key = STANDARD.decode("pg/JI9Z+hkSpLRa5btpe9GVrDHJcSEN0viVTVXaZbos=").expect("Base64");
    let accepts = |parts: &[&str]| {
        let (bare, hash) = (format!("n=user,r={CLIENT_NONCE}"), Hash::Sha256);
        let sent =
            challenge(format!("n,,{bare}").as_bytes(), SERVER_NONCE, |_| pencil(hash)).expect("a challenge");
        let last = format!("c=biws,r={}", parts.concat());
        let signed = format!("{bare},{},{last}", String::from_utf8_lossy(&sent.message));
        let proof = xor(&key, &hash.hmac(&hash.digest(&key), signed.as_bytes()));
        sent.verify(format!("{last},p={}", STANDARD.encode(proof)).as_bytes()).is_ok()
    };
    assert!(accepts(&[CLIENT_NONCE, SERVER_NONCE]));
    assert!(accepts(&[CLIENT_NONCE, CLIENT_NONCE, SERVER_NONCE]));
    assert!(!accepts(&["other", CLIENT_NONCE, SERVER_NONCE]));
    assert!(!accepts(&[CLIENT_NONCE, CLIENT_NONCE, "other"]));
    assert!(!accepts(&[SERVER_NONCE]));
}

#[test]
fn nobody_has_the_same_salt_each_time() {
    let of = |name, key| Credential::of_nobody(Hash::Sha256, name, key).salt;
    assert_eq!(of("x", b"1"), of("x", b"1"));
    assert_ne!(of("x", b"1"), of("y", b"1"));
    assert_ne!(of("x", b"1"), of("x", b"2"));
}

#[test]
fn malformed_first_messages_are_refused() {
    let find = |_: &str| pencil(Hash::Sha256);
    for bad in [
        &b""[..],
        b"n,,",
        b"n,,n=user",
        b"n,,r=abc,n=user",
        b"n,,n=us=er,r=abc",
        b"n,,n=user,r=",
        b"n,,n=user,r=a b",
        b"p=tls-unique,,n=user,r=abc",
        b"\xff\xfe",
    ] {
        assert!(matches!(challenge(bad, "x", find), Err(Refusal::Malformed(_))), "{bad:?}");
    }
    assert_eq!(challenge(b"n,a=root,n=user,r=abc", "x", find).err(), Some(Refusal::Credentials));
    assert!(challenge(b"n,a=user,n=user,r=abc,tokenauth=true", "x", find).is_ok());
}

#[test]
fn a_server_that_asks_for_endless_work_is_refused() {
    let begin = || Client::begin(Hash::Sha256, "user", Secret::new("pencil".into()), "abc").0;
    for bad in
        ["r=abcd,s=AAAA,i=2000000000", "r=abcd,s=AAAA,i=0", "r=abc,s=AAAA,i=4096", "r=xyzw,s=AAAA,i=4096"]
    {
        assert!(begin().prove(bad.as_bytes(), &Default::default()).is_err(), "{bad}");
    }
    assert!(begin().prove(b"r=abcd,s=AAAA,i=4096", &Default::default()).is_ok());
}

#[test]
fn a_credential_reads_its_own_text_and_shows_nothing() {
    let credential = pencil(Hash::Sha256);
    assert_eq!(Credential::parse(Hash::Sha256, &credential.to_string()), Ok(credential.clone()));
    assert_eq!(format!("{credential:?}"), "Credential(SCRAM-SHA-256, [secret])");
    let problem = Credential::parse(Hash::Sha512, &credential.to_string()).expect_err("another length");
    assert_eq!(problem, "`stored_key` has 32 bytes, SCRAM-SHA-512 needs 64");
}
