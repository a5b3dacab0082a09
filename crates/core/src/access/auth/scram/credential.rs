//! What a server keeps of a password: enough to check a proof, not enough to make one.

use super::Hash;
use crate::{
    limits::{SCRAM_MAX_ITERATIONS, SCRAM_MIN_ITERATIONS},
    support::secret::equal,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::{fmt, num::NonZeroU32};

const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// A salted password of one mechanism. Its text is that of Kafka: `salt=…,stored_key=…,server_key=…,iterations=…`.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    pub(super) hash: Hash,
    pub(super) salt: Vec<u8>,
    pub(super) stored_key: Vec<u8>,
    pub(super) server_key: Vec<u8>,
    pub(super) iterations: NonZeroU32,
}

impl Credential {
    /// Derives it from a password. It takes about 1 ms for 4,096 iterations.
    pub fn derive(hash: Hash, password: &str, salt: Vec<u8>, iterations: NonZeroU32) -> Self {
        let salted = hash.salted(password, &salt, iterations);
        Self::of_salted(hash, &salted, salt, iterations)
    }

    /// From a password that was salted elsewhere, as AlterUserScramCredentials brings it.
    pub fn of_salted(hash: Hash, salted: &[u8], salt: Vec<u8>, iterations: NonZeroU32) -> Self {
        let stored_key = hash.digest(&hash.hmac(salted, b"Client Key"));
        let server_key = hash.hmac(salted, b"Server Key");
        Self { hash, salt, stored_key, server_key, iterations }
    }

    /// For a name that nobody has: it looks like a credential of that user and always the same one, and no password fits it. So an
    /// attempt does not reveal which users exist. Clients must not know the `key`.
    pub fn of_nobody(hash: Hash, name: &str, key: &[u8]) -> Self {
        let salt = hash.hmac(key, name.as_bytes());
        let stored_key = hash.hmac(key, &salt);
        Self { hash, salt, server_key: stored_key.clone(), stored_key, iterations: SCRAM_MIN_ITERATIONS }
    }

    /// A decoy credential for an unknown name, derived from the two users between whom the name sorts. It is stable
    /// over restarts and on other instances with these users. Its kind of salt and its iterations are theirs, and
    /// neither of the two can predict it.
    pub fn of_nobody_between(name: &str, before: &Self, after: &Self) -> Self {
        let key = [&*before.stored_key, &after.stored_key].concat();
        let mut nobody = Self::of_nobody(after.hash, name, &key);
        nobody.salt.truncate(after.salt.len());
        // Kafka's tools make salts of these characters.
        let is_digit = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_lowercase();
        if after.salt.iter().all(is_digit) {
            nobody.salt.iter_mut().for_each(|byte| *byte = DIGITS[usize::from(*byte) % DIGITS.len()]);
        }
        Self { iterations: after.iterations, ..nobody }
    }

    /// Whether the password is the one that it was derived from.
    pub fn fits(&self, password: &str) -> bool {
        let derived = Self::derive(self.hash, password, self.salt.clone(), self.iterations);
        equal(&derived.stored_key, &self.stored_key)
    }

    /// Which mechanism it is for.
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// Iterations of the salted password.
    pub fn iterations(&self) -> u32 {
        self.iterations.get()
    }

    /// Reads Kafka's text. The error says what was expected and never repeats the text.
    pub fn parse(hash: Hash, text: &str) -> Result<Self, String> {
        let mut fields: [Option<&str>; 4] = [None; 4];
        for pair in text.split(',') {
            let (name, value) =
                pair.split_once('=').ok_or("expected name=value pairs, separated by commas")?;
            let known = ["salt", "stored_key", "server_key", "iterations"];
            let at = known
                .iter()
                .position(|k| *k == name.trim())
                .ok_or("expected salt=…,stored_key=…,server_key=…,iterations=…, got another name")?;
            fields[at] = Some(value.trim());
        }
        let missing = |name: &str| format!("`{name}` is missing");
        let bytes = |field: Option<&str>, name: &str| {
            let text = field.ok_or_else(|| missing(name))?;
            STANDARD.decode(text).map_err(|_| format!("`{name}` is not valid Base64"))
        };
        let [salt, stored_key, server_key, iterations] = fields;
        let iterations = iterations.ok_or_else(|| missing("iterations"))?;
        let credential = Self {
            hash,
            salt: bytes(salt, "salt")?,
            stored_key: bytes(stored_key, "stored_key")?,
            server_key: bytes(server_key, "server_key")?,
            iterations: allowed(iterations.parse().unwrap_or(0))?,
        };
        for (name, key) in [("stored_key", &credential.stored_key), ("server_key", &credential.server_key)] {
            if key.len() != hash.size() {
                let (mechanism, expected) = (hash.mechanism(), hash.size());
                return Err(format!("`{name}` has {} bytes, {mechanism} needs {expected}", key.len()));
            }
        }
        Ok(credential)
    }
}

/// A number of iterations that Kafka takes too.
pub fn allowed(iterations: u32) -> Result<NonZeroU32, String> {
    let range = SCRAM_MIN_ITERATIONS.get()..=SCRAM_MAX_ITERATIONS.get();
    let found = NonZeroU32::new(iterations).filter(|n| range.contains(&n.get()));
    found.ok_or_else(|| format!("`iterations` must be a number from {} to {}", range.start(), range.end()))
}

/// Kafka's text, for files. Whoever has it can test passwords offline, so it is never logged.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored, server] =
            [&self.salt, &self.stored_key, &self.server_key].map(|bytes| STANDARD.encode(bytes));
        write!(f, "salt={salt},stored_key={stored},server_key={server},iterations={}", self.iterations)
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential({}, [secret])", self.hash.mechanism())
    }
}
