//! Tokens and the keys of who issues them: a token is accepted only if the issuer signed it for this audience, and while it is valid.

use crate::rng::Rng;
use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use pointsman_core::{
    access::auth::jwt::{Keys, TokenRules, verify},
    support::secret::Secret,
};
use serde_json::{Value, json};
use std::{sync::OnceLock, time::Duration};

const ISSUER: &str = "issuer";
const AUDIENCE: &str = "kafka";
/// Seconds since 1970.
const NOW: u64 = 1_000_000;
const SKEW: u64 = 30;

/// The issuer's key: the same in every run, and so are its signatures.
fn pair() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("any 32 bytes are a seed")
}

fn jwks() -> String {
    let x = URL_SAFE_NO_PAD.encode(pair().public_key());
    let key = json!({"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "use": "sig", "kid": "key", "x": x});
    json!({ "keys": [key] }).to_string()
}

pub(super) fn keys() -> &'static Keys {
    static KEYS: OnceLock<Keys> = OnceLock::new();
    KEYS.get_or_init(|| Keys::parse(&jwks()).expect("a JWKS"))
}

pub(super) fn rules() -> TokenRules {
    let (issuer, audiences) = (Some(ISSUER.to_owned()), vec![AUDIENCE.to_owned()]);
    TokenRules { issuer, audiences, skew: Duration::from_secs(SKEW), ..TokenRules::default() }
}

/// When tokens of [`token`] are looked at.
pub(super) const fn now() -> Duration {
    Duration::from_secs(NOW)
}

/// Any text, as a token and as a JWKS.
pub(super) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data).into_owned();
    drop(Keys::parse(&text));
    let Ok(accepted) = verify(&Secret::new(text.clone()), keys(), &rules(), now()) else { return };
    let (signed, signature) = text.rsplit_once('.').expect("a token has a signature");
    let signature = URL_SAFE_NO_PAD.decode(signature).expect("in Base64");
    let key = UnparsedPublicKey::new(&ED25519, pair().public_key().as_ref().to_vec());
    assert!(key.verify(signed.as_bytes(), &signature).is_ok(), "the issuer did not sign {text}");
    let claims = signed.split_once('.').and_then(|(_, claims)| URL_SAFE_NO_PAD.decode(claims).ok());
    let claims: Value = serde_json::from_slice(&claims.expect("in Base64")).expect("claims");
    assert_eq!((&claims["iss"], claims["sub"].as_str()), (&ISSUER.into(), Some(&*accepted.subject)));
    assert!(
        claims["aud"] == AUDIENCE
            || claims["aud"].as_array().is_some_and(|all| all.contains(&AUDIENCE.into()))
    );
    assert!(claims["exp"].as_u64().is_some_and(|exp| exp + SKEW > NOW), "{claims} has expired");
}

/// A token of the issuer, with claims that are odd now and then.
pub(super) fn token(subject: &str, rng: &mut Rng) -> String {
    let mut claims =
        json!({"sub": subject, "iss": ISSUER, "aud": AUDIENCE, "exp": NOW + 60, "nbf": NOW - 60});
    if rng.chance(50) {
        let odd = [
            json!(null),
            json!(""),
            json!(NOW),
            json!(NOW - 31),
            json!(1e300),
            json!(-1),
            json!([AUDIENCE, "x"]),
            json!("x"),
        ];
        let name = ["sub", "iss", "aud", "exp", "nbf"][rng.below(5)];
        claims[name] = odd[rng.below(odd.len())].clone();
    }
    let algorithm = if rng.chance(90) { "EdDSA" } else { ["none", "HS256", "ES256", "RS256"][rng.below(4)] };
    let mut header = json!({"alg": algorithm, "typ": "JWT"});
    if rng.chance(80) {
        header["kid"] = if rng.chance(90) { "key" } else { "other" }.into();
    }
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = URL_SAFE_NO_PAD.encode(pair().sign(signed.as_bytes()));
    format!("{signed}.{signature}")
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    if rng.chance(10) { jwks().into_bytes() } else { token("ann", rng).into_bytes() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_tokens_are_accepted_and_some_are_not() {
        let accepted =
            |seed| verify(&Secret::new(token("ann", &mut Rng::new(seed))), keys(), &rules(), now()).is_ok();
        let count = (0..200).filter(|seed| accepted(*seed)).count();
        assert!((50..190).contains(&count), "{count} of 200");
    }
}
