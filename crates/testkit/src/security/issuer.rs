//! An issuer of tokens: JWTs, signed with ECDSA on P-256.

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::json;
use std::time::{Duration, SystemTime};

/// What tokens say in `iss`.
pub(super) const ISSUER: &str = "https://id.example.com";
/// What tokens say in `aud`.
pub(super) const AUDIENCE: &str = "kafka";
const KEY: &str = "test-key";

#[derive(Debug)]
pub(super) struct Issuer(EcdsaKeyPair);

impl Issuer {
    pub(super) fn new() -> Result<Self, String> {
        let (curve, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let pkcs8 =
            EcdsaKeyPair::generate_pkcs8(curve, &random).map_err(|e| format!("no key for tokens: {e}"))?;
        let key = EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref());
        key.map(Self).map_err(|e| format!("no key for tokens: {e}"))
    }

    /// The public key, as a JWKS.
    pub(super) fn keys(&self) -> String {
        // An uncompressed point: a byte that says so, then both coordinates.
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|part| URL_SAFE_NO_PAD.encode(part));
        let key =
            json!({"kty": "EC", "crv": "P-256", "use": "sig", "alg": "ES256", "kid": KEY, "x": x, "y": y});
        json!({ "keys": [key] }).to_string()
    }

    /// A token that is valid from now on.
    pub(super) fn token(&self, subject: &str, lifetime: Duration) -> Result<String, String> {
        let now = SystemTime::UNIX_EPOCH.elapsed().map_err(|e| e.to_string())?;
        let claims = json!({
            "sub": subject, "iss": ISSUER, "aud": AUDIENCE, "scope": "kafka",
            "iat": now.as_secs(), "exp": (now + lifetime).as_secs(),
        });
        let header = json!({"alg": "ES256", "typ": "JWT", "kid": KEY});
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes());
        let signature = signature.map_err(|e| format!("a token cannot be signed: {e}"))?;
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}
