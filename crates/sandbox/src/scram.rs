//! SCRAM-SHA-512 (RFC 5802), both sides, as brokers and clients of the sandbox speak it.
//!
//! Deliberately not Pointsman's own: a fault that both ends of a conversation share would not be seen.

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::num::NonZeroU32;
use uuid::Uuid;

/// The mechanism's name.
pub(crate) const NAME: &str = "SCRAM-SHA-512";
/// As many as Kafka stores.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

/// What both sides derive from the password.
#[derive(Debug)]
struct Keys {
    client: Vec<u8>,
    server: Vec<u8>,
}

impl Keys {
    fn of(password: &str, salt: &[u8], iterations: NonZeroU32) -> Self {
        let mut salted = [0; digest::SHA512_OUTPUT_LEN];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations, salt, password.as_bytes(), &mut salted);
        Self { client: mac(&salted, b"Client Key"), server: mac(&salted, b"Server Key") }
    }

    /// What the client shows, for a conversation so far.
    fn proof(&self, conversation: &str) -> String {
        let stored = digest::digest(&digest::SHA512, &self.client);
        let signature = mac(stored.as_ref(), conversation.as_bytes());
        STANDARD.encode(self.client.iter().zip(signature).map(|(key, sign)| key ^ sign).collect::<Vec<_>>())
    }

    /// What the broker shows.
    fn signature(&self, conversation: &str) -> String {
        STANDARD.encode(mac(&self.server, conversation.as_bytes()))
    }
}

fn mac(key: &[u8], data: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), data).as_ref().to_vec()
}

fn field<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name))
}

/// A broker's conversation with a client that it has asked for a proof.
#[derive(Debug)]
pub(crate) struct Challenge {
    keys: Keys,
    opening: String,
    nonce: String,
}

/// Answers a client's first message; `None`: it is refused. `password`: that of a user.
pub(crate) fn challenge(
    message: &str,
    password: impl FnOnce(&str) -> Option<String>,
) -> Option<(Challenge, String)> {
    let bare = message.strip_prefix("n,,")?;
    let user = field(bare, "n=")?.replace("=2C", ",").replace("=3D", "=");
    let nonce = format!("{}{}", field(bare, "r=")?, Uuid::new_v4().simple());
    let salt = Uuid::new_v4().into_bytes();
    let asked = format!("r={nonce},s={},i={ITERATIONS}", STANDARD.encode(salt));
    let keys = Keys::of(&password(&user)?, &salt, ITERATIONS);
    Some((Challenge { keys, opening: format!("{bare},{asked}"), nonce }, asked))
}

impl Challenge {
    /// Checks the proof. Returns the last message; `None`: the client is refused.
    pub(crate) fn verify(self, message: &str) -> Option<String> {
        let (unsigned, proof) = message.rsplit_once(",p=")?;
        let conversation = format!("{},{unsigned}", self.opening);
        let fits = field(unsigned, "r=") == Some(&*self.nonce) && proof == self.keys.proof(&conversation);
        fits.then(|| format!("v={}", self.keys.signature(&conversation)))
    }
}

/// A client's first message, and what it must remember of it.
pub(crate) fn hello(user: &str) -> (String, String) {
    let user = user.replace('=', "=3D").replace(',', "=2C");
    let bare = format!("n={user},r={}", Uuid::new_v4().simple());
    (format!("n,,{bare}"), bare)
}

/// A client's proof, and the answer that a broker gives which knows the password too. `None`: the broker asked for something else.
pub(crate) fn prove(hello: &str, password: &str, asked: &str) -> Option<(String, String)> {
    let nonce = field(asked, "r=").filter(|nonce| nonce.starts_with(field(hello, "r=").unwrap_or(" ")))?;
    let keys =
        Keys::of(password, &STANDARD.decode(field(asked, "s=")?).ok()?, field(asked, "i=")?.parse().ok()?);
    let unsigned = format!("c=biws,r={nonce}");
    let conversation = format!("{hello},{asked},{unsigned}");
    Some((
        format!("{unsigned},p={}", keys.proof(&conversation)),
        format!("v={}", keys.signature(&conversation)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from Python's `hashlib` and `hmac`.
    #[test]
    fn proof_and_signature_are_those_of_the_standard() {
        let keys = Keys::of("pencil", b"salt", ITERATIONS);
        let conversation = "n=user,r=a,r=ab,s=c2FsdA==,i=4096,c=biws,r=ab";
        let proof =
            "k+INPZt5Z7t+RqH8vfupdyuuoPpdt3+Yt6f48FhczP7L2l9ZtEBuzjAgnpks8MXqaTcRQOhxTaWhtsYNO3rMUw==";
        let signature =
            "jwxoWF26VVuWNy9Qrs7QuQUuvyyie6c+ix0C07+VZTyyrmKXXsK3do8FhT4qaXDLGJRgr6Vjg53JBH2tVxtUBQ==";
        assert_eq!(keys.proof(conversation), proof);
        assert_eq!(keys.signature(conversation), signature);
    }

    #[test]
    fn only_who_knows_the_password_gets_in() {
        let known = |user: &str| (user == "a,b=c").then(|| "secret".to_owned());
        let login = |user: &str, password: &str| {
            let (first, bare) = hello(user);
            let (challenge, asked) = challenge(&first, known)?;
            let (proof, expected) = prove(&bare, password, &asked)?;
            challenge.verify(&proof).map(|last| last == expected)
        };
        assert_eq!(login("a,b=c", "secret"), Some(true));
        assert_eq!(login("a,b=c", "guess"), None);
        assert_eq!(login("nobody", "secret"), None);
    }
}
