//! The generator's login with SCRAM-SHA-512 (RFC 5802). TLS has verified the server, so its signature is not checked.

use aws_lc_rs::{digest, hmac, pbkdf2, rand};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use pointsman_wire::Struct;

use super::client::Client;
use crate::security::{Mechanism, PASSWORD, USER};

const HANDSHAKE: (i16, i16) = (17, 1);
const AUTHENTICATE: (i16, i16) = (36, 2);

/// Logs in as [`USER`].
pub(super) fn scram(client: &mut Client) -> Result<(), String> {
    client.call(HANDSHAKE, &Struct::new().with("Mechanism", Mechanism::Scram512.name()))?;
    let mut nonce = [0; 18];
    rand::fill(&mut nonce).map_err(|e| format!("a nonce: {e}"))?;
    let first = format!("n={USER},r={}", BASE64_STANDARD.encode(nonce));
    let challenge = exchange(client, format!("n,,{first}"))?;
    exchange(client, proof(&first, &challenge).ok_or("the SCRAM challenge is malformed")?).map(drop)
}

fn exchange(client: &mut Client, message: String) -> Result<String, String> {
    let answer = client.call(AUTHENTICATE, &Struct::new().with("AuthBytes", Bytes::from(message)))?;
    Ok(answer.bytes("AuthBytes").map(|text| String::from_utf8_lossy(text).into_owned()).unwrap_or_default())
}

fn proof(first: &str, challenge: &str) -> Option<String> {
    let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), text.as_bytes());
    let (salt, iterations) = (BASE64_STANDARD.decode(field("s=")?).ok()?, field("i=")?.parse().ok()?);
    let mut salted = [0; digest::SHA512_OUTPUT_LEN];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations, &salt, PASSWORD.as_bytes(), &mut salted);
    let (key, last) = (sign(&salted, "Client Key"), format!("c=biws,r={}", field("r=")?));
    let stored = digest::digest(&digest::SHA512, key.as_ref());
    let signature = sign(stored.as_ref(), &format!("{first},{challenge},{last}"));
    let proof: Vec<u8> = key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
    Some(format!("{last},p={}", BASE64_STANDARD.encode(proof)))
}
