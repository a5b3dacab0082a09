//! Tokens of an issuer that the tests make.

use super::*;
use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};

const NOW: Duration = Duration::from_secs(1_800_000_000);

struct Issuer(EcdsaKeyPair, &'static str);

impl Issuer {
    fn new(id: &'static str) -> Self {
        let (curve, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(curve, &random).expect("a key");
        Self(EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref()).expect("a key"), id)
    }

    fn keys(&self) -> Keys {
        let point = self.0.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|part| URL_SAFE_NO_PAD.encode(part));
        let id = self.1;
        let set = format!(
            r#"{{"keys":[{{"kty":"oct","k":"AAAA"}},{{"kty":"EC","crv":"P-256","kid":"{id}","use":"sig","alg":"ES256","x":"{x}","y":"{y}"}}]}}"#
        );
        Keys::parse(&set).expect("a JWKS")
    }

    fn token(&self, claims: &str) -> Secret {
        let header = format!(r#"{{"alg":"ES256","kid":"{}"}}"#, self.1);
        let signed = [&*header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).expect("signs");
        Secret::new(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

fn claims(more: &str) -> String {
    format!(r#"{{"sub":"billing","iss":"https://id.example","aud":["kafka","x"],"exp":1800000060{more}}}"#)
}

#[test]
fn a_token_that_fits_the_rules_names_its_principal() {
    let issuer = Issuer::new("1");
    let rules = TokenRules {
        issuer: Some("https://id.example".into()),
        audiences: vec!["kafka".into()],
        ..TokenRules::default()
    };
    let token = verify(&issuer.token(&claims("")), &issuer.keys(), &rules, NOW);
    assert_eq!(token, Ok(Token { subject: "billing".into(), expires: NOW + Duration::from_secs(60) }));
}

#[test]
fn each_fault_is_told_from_the_others() {
    let issuer = Issuer::new("1");
    let verify_with = |token: &Secret, rules: &TokenRules, now| verify(token, &issuer.keys(), rules, now);
    let plain = TokenRules::default();
    let good = issuer.token(&claims(""));
    let other = |issuer: &str, audience: &str| TokenRules {
        issuer: Some(issuer.into()),
        audiences: vec![audience.into()],
        ..TokenRules::default()
    };
    let audience = |name: &str| TokenRules { audiences: vec![name.into()], ..TokenRules::default() };
    let cases = [
        (verify_with(&good, &other("x", "kafka"), NOW), TokenFault::Foreign("iss")),
        (verify_with(&good, &other("https://id.example", "y"), NOW), TokenFault::Foreign("aud")),
        (
            verify_with(&issuer.token(r#"{"sub":"a","exp":1}"#), &audience("y"), NOW),
            TokenFault::Foreign("aud"),
        ),
        (verify_with(&good, &plain, NOW + Duration::from_secs(90)), TokenFault::Expired),
        (verify_with(&issuer.token(&claims(r#","nbf":1800000031"#)), &plain, NOW), TokenFault::Early),
        (verify_with(&Issuer::new("1").token(&claims("")), &plain, NOW), TokenFault::Signature),
        (verify_with(&Issuer::new("2").token(&claims("")), &plain, NOW), TokenFault::UnknownKey),
    ];
    for (found, expected) in cases {
        assert_eq!(found, Err(expected));
    }
    // 89 seconds later it is still within the skew.
    assert!(verify_with(&good, &plain, NOW + Duration::from_secs(89)).is_ok());
    for bad in ["", "a.b", "a.b.c", "eyJhbGciOiJub25lIn0.e30."] {
        let found = verify_with(&Secret::new(bad.into()), &plain, NOW);
        assert!(matches!(found, Err(TokenFault::Malformed(_))), "{bad}: {found:?}");
    }
    for lacking in [
        r#"{"sub":"a"}"#,
        r#"{"exp":1800000060}"#,
        r#"{"sub":" ","exp":1800000060}"#,
        r#"{"sub":"a\nb","exp":1800000060}"#,
    ] {
        let found = verify_with(&issuer.token(lacking), &plain, NOW);
        assert!(matches!(found, Err(TokenFault::Malformed(_))), "{lacking}: {found:?}");
    }
}

#[test]
fn a_set_without_public_keys_is_refused() {
    for bad in ["", "{}", r#"{"keys":[]}"#, r#"{"keys":[{"kty":"oct","k":"AAAA"}]}"#] {
        assert!(Keys::parse(bad).is_err(), "{bad}");
    }
}

/// A JWKS, with tokens that OpenSSL 3.0 has signed (`dgst -sign`, `pkeyutl -sign`). `padded` has a zero before its RSA
/// modulus, and `short` has 1024 bits.
const VECTORS: &str = include_str!("vectors.json");

fn vector(name: &str) -> String {
    let vectors: Value = serde_json::from_str(VECTORS).expect("JSON");
    vectors["tokens"][name].as_str().expect("a token").to_owned()
}

fn subject_of(token: String) -> Result<String, TokenFault> {
    let keys = Keys::parse(VECTORS).expect("a JWKS");
    verify(&Secret::new(token), &keys, &TokenRules::default(), NOW).map(|token| token.subject)
}

#[test]
fn each_algorithm_accepts_its_signature_and_no_other() {
    let names = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "padded"];
    for name in names {
        let token = vector(name);
        assert_eq!(subject_of(token.clone()), Ok("billing".into()), "{name}");
        let [header, payload, signature] = token.split('.').collect::<Vec<_>>()[..] else {
            panic!("{token}")
        };
        let mut flipped = URL_SAFE_NO_PAD.decode(signature).expect("Base64");
        flipped[20] ^= 1;
        let (flipped, other) = (URL_SAFE_NO_PAD.encode(flipped), URL_SAFE_NO_PAD.encode(claims("")));
        for wrong in [[header, &other, signature], [header, payload, &flipped], [header, payload, ""]] {
            assert_eq!(subject_of(wrong.join(".")), Err(TokenFault::Signature), "{name}");
        }
    }
}

#[test]
fn an_unsupported_algorithm_or_key_size_is_named() {
    for (name, cure) in [("ES512", "ES256, ES384"), ("short", "2048 to 8192 bits")] {
        let fault = subject_of(vector(name)).expect_err("it is refused").to_string();
        assert!(fault.contains(cure), "{name}: {fault}");
    }
}
