//! Tokens as JWTs (RFC 7519), checked against the public keys of who issues them (a JWKS, RFC 7517).

mod signatures;

use crate::support::secret::Secret;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, Validation, decode, decode_header,
    errors::ErrorKind,
    jwk::{Jwk, JwkSet, PublicKeyUse},
};
use serde_json::{Map, Value};
use std::time::Duration;

/// Which tokens are accepted. The names of the settings are those of Kafka's brokers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRules {
    /// `expected_issuer`: the claim `iss` must be this.
    pub issuer: Option<String>,
    /// `expected_audience`: the claim `aud` must contain one of these.
    pub audiences: Vec<String>,
    /// `clock_skew`: how far the issuer's clock may be off.
    pub skew: Duration,
    /// `sub_claim_name`: the claim with the name of the principal.
    pub subject: String,
}

impl Default for TokenRules {
    fn default() -> Self {
        Self { issuer: None, audiences: Vec::new(), skew: Duration::from_secs(30), subject: "sub".into() }
    }
}

/// Who a token speaks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The name of the principal.
    pub subject: String,
    /// When it ends: time since 1970.
    pub expires: Duration,
}

/// Why a token is not accepted. For the log: clients learn none of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenFault {
    /// It is signed with a key that is not known. The issuer may have a new one: fetch its keys, and try again.
    #[error("the token is signed with a key that is not in the JWKS")]
    UnknownKey,
    /// It is no JWT, or lacks a claim.
    #[error("the token is not valid: {0}")]
    Malformed(&'static str),
    /// Its signature does not fit the key.
    #[error("the token's signature is wrong")]
    Signature,
    /// It is from another issuer, or for another audience.
    #[error("the token's claim `{0}` is not the expected one")]
    Foreign(&'static str),
    /// It has expired.
    #[error("the token has expired")]
    Expired,
    /// It is not valid yet.
    #[error("the token is not valid yet: compare the clocks")]
    Early,
}

/// The public keys of an issuer.
#[derive(Debug, Clone, Default)]
pub struct Keys(Vec<(Jwk, DecodingKey)>);

impl Keys {
    /// Reads a JWKS. Keys for encryption, secret keys and kinds that are not known are passed over.
    pub fn parse(text: &str) -> Result<Self, String> {
        signatures::install();
        let set: JwkSet = serde_json::from_str(text).map_err(|e| format!("expected a JWKS: {e}"))?;
        let signs = |jwk: &Jwk| !matches!(jwk.common.public_key_use, Some(PublicKeyUse::Encryption));
        let usable = |jwk: Jwk| {
            let key = DecodingKey::from_jwk(&jwk).ok()?;
            (key.family() != AlgorithmFamily::Hmac).then_some((jwk, key))
        };
        let keys: Vec<_> = set.keys.into_iter().filter(signs).filter_map(usable).collect();
        if keys.is_empty() { Err("the JWKS has no public key for signatures".into()) } else { Ok(Self(keys)) }
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The keys that may have signed a token: the one that it names, or all of its kind.
    fn candidates(&self, id: Option<&str>, algorithm: Algorithm) -> impl Iterator<Item = &DecodingKey> {
        let named = move |jwk: &Jwk| id.is_none_or(|id| jwk.common.key_id.as_deref() == Some(id));
        let fits = move |jwk: &Jwk| {
            let own = jwk.common.key_algorithm.map(|a| a.to_string());
            own.is_none_or(|own| own == format!("{algorithm:?}"))
        };
        let family = algorithm.family();
        let chosen =
            move |(jwk, key): &&(Jwk, DecodingKey)| named(jwk) && fits(jwk) && key.family() == family;
        self.0.iter().filter(chosen).map(|(_, key)| key)
    }
}

/// What a token says of itself, without a proof.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims {
    /// The name of the principal.
    pub subject: Option<String>,
    /// When it ends: time since 1970.
    pub expires: Option<Duration>,
}

/// Reads a token that somebody else checks. `None`: it is no JWT. `subject` is the claim with the name of the principal.
pub fn unverified(token: &Secret, subject: &str) -> Option<Claims> {
    let payload = URL_SAFE_NO_PAD.decode(token.expose().split('.').nth(1)?).ok()?;
    let claims: Map<String, Value> = serde_json::from_slice(&payload).ok()?;
    let expires = claims.get("exp").and_then(Value::as_f64).and_then(|s| Duration::try_from_secs_f64(s).ok());
    let subject = claims.get(subject).and_then(Value::as_str).filter(|name| !name.trim().is_empty());
    Some(Claims { subject: subject.map(str::to_owned), expires })
}

/// Checks a token. `now` is the time since 1970.
pub fn verify(token: &Secret, keys: &Keys, rules: &TokenRules, now: Duration) -> Result<Token, TokenFault> {
    let header = decode_header(token.expose()).map_err(|_| {
        TokenFault::Malformed(
            "it is not a JWT signed with RS256 to RS512, PS256 to PS512, ES256, ES384 or EdDSA",
        )
    })?;
    let mut validation = Validation::new(header.alg);
    // The time is an argument here, and the audience is only looked at where the rules name one.
    validation.validate_exp = false;
    validation.required_spec_claims.clear();
    validation.validate_aud = !rules.audiences.is_empty();
    if validation.validate_aud {
        validation.set_audience(&rules.audiences);
        validation.required_spec_claims.insert("aud".into());
    }
    if let Some(issuer) = &rules.issuer {
        validation.set_issuer(&[issuer]);
        validation.required_spec_claims.insert("iss".into());
    }
    let mut fault = TokenFault::UnknownKey;
    for key in keys.candidates(header.kid.as_deref(), header.alg) {
        match decode::<Map<String, Value>>(token.expose(), key, &validation) {
            Ok(data) => return claims(&data.claims, rules, now),
            Err(_) if !signatures::has_supported_size(key) => {
                fault = TokenFault::Malformed("the issuer's RSA key must have 2048 to 8192 bits");
                continue;
            }
            Err(error) => fault = fault_of(error.kind()),
        }
        if fault != TokenFault::Signature {
            break;
        }
    }
    Err(fault)
}

fn fault_of(kind: &ErrorKind) -> TokenFault {
    match kind {
        ErrorKind::InvalidSignature => TokenFault::Signature,
        ErrorKind::InvalidIssuer => TokenFault::Foreign("iss"),
        ErrorKind::InvalidAudience => TokenFault::Foreign("aud"),
        ErrorKind::MissingRequiredClaim(claim) if claim == "aud" => TokenFault::Foreign("aud"),
        ErrorKind::MissingRequiredClaim(_) => TokenFault::Foreign("iss"),
        _ => TokenFault::Malformed("its parts cannot be read"),
    }
}

fn claims(claims: &Map<String, Value>, rules: &TokenRules, now: Duration) -> Result<Token, TokenFault> {
    let time = |name: &str| {
        claims.get(name).and_then(Value::as_f64).and_then(|s| Duration::try_from_secs_f64(s).ok())
    };
    let expires = time("exp").ok_or(TokenFault::Malformed("the claim `exp` is missing"))?;
    // Users of an issuer may choose what is in a claim; logs and terminals show it.
    let is_name = |name: &&str| !name.trim().is_empty() && !name.contains(char::is_control);
    let subject = claims.get(&rules.subject).and_then(Value::as_str).filter(is_name);
    let subject = subject
        .ok_or(TokenFault::Malformed("the claim with the principal is missing, or no name"))?
        .to_owned();
    if expires.saturating_add(rules.skew) <= now {
        return Err(TokenFault::Expired);
    }
    if time("nbf").is_some_and(|begins| begins > now + rules.skew) {
        return Err(TokenFault::Early);
    }
    Ok(Token { subject, expires })
}

#[cfg(test)]
mod tests;
