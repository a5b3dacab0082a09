//! The client's side: a name, then a proof, then the check that the server knows the password too.

use super::{
    Cache, Hash,
    message::{attribute, escaped, text},
    xor,
};
use crate::{
    access::auth::Refusal,
    limits::SCRAM_MOST_ASKED,
    support::secret::{Secret, equal},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::num::NonZeroU32;

/// A conversation that has begun.
#[derive(Debug)]
pub struct Client {
    hash: Hash,
    password: Secret,
    bare: String,
    nonce: String,
}

/// A conversation in which the proof was given.
#[derive(Debug)]
pub struct Proved {
    signature: Vec<u8>,
}

impl Client {
    /// Begins, with the first message. `nonce` is new for each conversation.
    pub fn begin(hash: Hash, user: &str, password: Secret, nonce: &str) -> (Self, Vec<u8>) {
        let bare = format!("n={},r={nonce}", escaped(user));
        let message = format!("n,,{bare}").into_bytes();
        (Self { hash, password, bare, nonce: nonce.to_owned() }, message)
    }

    /// Answers the server's challenge with a proof.
    pub fn prove(self, challenge: &[u8], cache: &Cache) -> Result<(Proved, Vec<u8>), Refusal> {
        let malformed = Refusal::Malformed;
        let challenge = text(challenge)?;
        let (nonce, rest) = attribute('r', challenge).ok_or(malformed("the nonce is missing"))?;
        if nonce.len() <= self.nonce.len() || !nonce.starts_with(&self.nonce) {
            return Err(malformed("the server's nonce does not begin with ours"));
        }
        let (salt, rest) = attribute('s', rest).ok_or(malformed("the salt is missing"))?;
        let salt = STANDARD.decode(salt).map_err(|_| malformed("the salt is not Base64"))?;
        let (iterations, _) = attribute('i', rest).ok_or(malformed("the number of iterations is missing"))?;
        let iterations = iterations.parse::<NonZeroU32>().ok().filter(|n| *n <= SCRAM_MOST_ASKED);
        let iterations = iterations.ok_or(malformed("the number of iterations is out of range"))?;
        let Self { hash, password, bare, .. } = self;
        let salted = cache.salted((hash, password, salt, iterations));
        let client_key = hash.hmac(&salted, b"Client Key");
        let unsigned = format!("c=biws,r={nonce}");
        let signed = format!("{bare},{challenge},{unsigned}");
        let proof = xor(&client_key, &hash.hmac(&hash.digest(&client_key), signed.as_bytes()));
        let signature = hash.hmac(&hash.hmac(&salted, b"Server Key"), signed.as_bytes());
        let message = format!("{unsigned},p={}", STANDARD.encode(proof));
        Ok((Proved { signature }, message.into_bytes()))
    }
}

impl Proved {
    /// Checks the server's last message.
    pub fn verify(&self, last: &[u8]) -> Result<(), Refusal> {
        let last = text(last)?;
        if last.starts_with("e=") {
            return Err(Refusal::Credentials);
        }
        let signature = attribute('v', last).and_then(|(text, _)| STANDARD.decode(text).ok());
        match signature {
            Some(signature) if equal(&signature, &self.signature) => Ok(()),
            _ => Err(Refusal::ServerProof),
        }
    }
}
