//! The server's side: a challenge, then the check of the client's proof.

use super::{
    Credential, Hash,
    message::{attribute, is_nonce, text, unescaped},
    xor,
};
use crate::{access::auth::Refusal, support::secret::equal};
use base64::{Engine, engine::general_purpose::STANDARD};

/// A challenge that was sent. The client answers it with a proof.
#[derive(Debug)]
pub struct Challenge {
    /// The name that the client wants to be; not proved yet.
    pub user: String,
    /// What to send.
    pub message: Vec<u8>,
    credential: Credential,
    /// Both messages so far, as the signatures cover them.
    transcript: String,
    /// The nonces that the proof may have. Old releases of librdkafka, such as 2.0.2, put the client's part before it again.
    nonces: [String; 2],
}

/// Answers the client's first message. `find` gives the credential of a name, and one that nothing fits
/// ([`Credential::of_nobody`]) for a name that nobody has. `nonce` is new for each conversation.
pub fn challenge(
    message: &[u8],
    nonce: &str,
    find: impl FnOnce(&str) -> Credential,
) -> Result<Challenge, Refusal> {
    let malformed = Refusal::Malformed;
    let first = text(message)?;
    // `y`: the client could bind the channel and believes that the server cannot, which is right.
    let rest = first.strip_prefix("n,").or_else(|| first.strip_prefix("y,"));
    let rest = rest.ok_or(malformed("SCRAM channel binding is not supported"))?;
    let (identity, bare) = rest.split_once(',').ok_or(malformed("the SCRAM header is incomplete"))?;
    let (name, rest) = attribute('n', bare).ok_or(malformed("the user name is missing"))?;
    let user = unescaped(name).ok_or(malformed("the user name is not escaped"))?;
    let (theirs, _) = attribute('r', rest).ok_or(malformed("the nonce is missing"))?;
    if !is_nonce(theirs) {
        return Err(malformed("the nonce has characters that are not allowed"));
    }
    // To act as somebody else is not possible in Kafka.
    let other = identity.strip_prefix("a=").map(unescaped);
    if !identity.is_empty() && other.flatten().as_deref() != Some(&*user) {
        return Err(Refusal::Credentials);
    }
    let credential = find(&user);
    let nonce = format!("{theirs}{nonce}");
    let salt = STANDARD.encode(&credential.salt);
    let answer = format!("r={nonce},s={salt},i={}", credential.iterations);
    let transcript = format!("{bare},{answer}");
    let nonces = [format!("{theirs}{nonce}"), nonce];
    Ok(Challenge { user, message: answer.into_bytes(), credential, transcript, nonces })
}

impl Challenge {
    /// Checks the client's proof. Returns the last message, which proves to the client that the server knows the password too.
    pub fn verify(self, message: &[u8]) -> Result<Vec<u8>, Refusal> {
        let malformed = Refusal::Malformed;
        let last = text(message)?;
        let (unsigned, proof) = last.rsplit_once(",p=").ok_or(malformed("the proof is missing"))?;
        let (binding, rest) = attribute('c', unsigned).ok_or(malformed("the channel binding is missing"))?;
        let header = STANDARD.decode(binding).map_err(|_| malformed("the channel binding is not Base64"))?;
        if !(header.starts_with(b"n,") || header.starts_with(b"y,")) {
            return Err(malformed("SCRAM channel binding is not supported"));
        }
        let (nonce, _) = attribute('r', rest).ok_or(malformed("the nonce is missing"))?;
        if !self.nonces.iter().any(|known| equal(nonce.as_bytes(), known.as_bytes())) {
            return Err(malformed("the nonce is not that of the challenge"));
        }
        let proof = STANDARD.decode(proof).map_err(|_| malformed("the proof is not Base64"))?;
        let Credential { hash, stored_key, server_key, .. } = &self.credential;
        let signed = format!("{},{unsigned}", self.transcript);
        if !is_proof(*hash, stored_key, signed.as_bytes(), &proof) {
            return Err(Refusal::Credentials);
        }
        let signature = STANDARD.encode(hash.hmac(server_key, signed.as_bytes()));
        Ok(format!("v={signature}").into_bytes())
    }
}

/// Whether the proof was made with the client key whose hash is stored.
fn is_proof(hash: Hash, stored_key: &[u8], signed: &[u8], proof: &[u8]) -> bool {
    let client_key = xor(proof, &hash.hmac(stored_key, signed));
    proof.len() == hash.size() && equal(&hash.digest(&client_key), stored_key)
}
