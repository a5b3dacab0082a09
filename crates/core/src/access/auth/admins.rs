//! Who may use the admin API: a line for each user, with a role, a salted password and the hash of a token.
//!
//! ```text
//! alice operator PBKDF2-SHA-512=[salt=…,hash=…,iterations=210000]
//! grafana viewer TOKEN-SHA-256=[…]
//! ```
//!
//! Names are written as in the [users file](super::users) of a virtual cluster.

use super::users::{LineFault, decoded, encoded, read_lines, with_line};
use crate::{limits::ADMIN_ITERATIONS, support::secret::equal};
use aws_lc_rs::{digest, pbkdf2};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::{collections::BTreeMap, fmt, num::NonZeroU32};

const PASSWORD: &str = "PBKDF2-SHA-512";
const TOKEN: &str = "TOKEN-SHA-256";
/// Bytes of a password's hash.
const HASH: usize = 64;

/// What a user may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Role {
    /// Read everything.
    Viewer,
    /// Also switch clusters, reload, and whatever else changes something.
    Operator,
}

impl Role {
    /// Its word in files and messages.
    pub fn word(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
        }
    }

    /// The role of that word.
    pub fn named(word: &str) -> Option<Self> {
        [Self::Viewer, Self::Operator].into_iter().find(|role| role.word() == word)
    }
}

/// A salted password.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    salt: Vec<u8>,
    hash: Vec<u8>,
    iterations: NonZeroU32,
}

impl Password {
    /// Derives it. It takes some 0.1 s of CPU time.
    pub fn derive(password: &str, salt: Vec<u8>) -> Self {
        let hash = stretched(password, &salt, ADMIN_ITERATIONS);
        Self { salt, hash, iterations: ADMIN_ITERATIONS }
    }

    fn fits(&self, password: &str) -> bool {
        equal(&stretched(password, &self.salt, self.iterations), &self.hash)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split(',').map(|field| field.split_once('='));
        let mut next =
            |name: &str| fields.next()?.filter(|(found, _)| *found == name).map(|(_, value)| value);
        let salt = STANDARD.decode(next("salt")?).ok()?;
        let hash = STANDARD.decode(next("hash")?).ok().filter(|hash| hash.len() == HASH)?;
        let iterations = next("iterations")?.parse().ok().filter(|n| *n <= ADMIN_ITERATIONS)?;
        Some(Self { salt, hash, iterations })
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

fn stretched(password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
    let mut out = vec![0; HASH];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations, salt, password.as_bytes(), &mut out);
    out
}

/// One user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admin {
    /// What the user may do.
    pub role: Role,
    /// For people.
    pub password: Option<Password>,
    /// SHA-256 of a token, for programs. Tokens are random, so that nobody can guess one by its hash.
    pub token: Option<Vec<u8>>,
}

/// What is kept of a token.
pub fn token_hash(token: &str) -> Vec<u8> {
    digest::digest(&digest::SHA256, token.as_bytes()).as_ref().to_vec()
}

/// All users, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Admins(pub BTreeMap<String, Admin>);

impl Admins {
    /// Reads the file's text.
    ///
    /// # Errors
    /// Every line that is wrong. None is quoted.
    pub fn parse(text: &str) -> Result<Self, Vec<LineFault>> {
        read_lines(text, read_line).map(Self)
    }

    /// The role of a user with this password. It takes as long for a name that nobody has.
    pub fn by_password(&self, name: &str, password: &str) -> Option<Role> {
        let user = self.0.get(name);
        match user.and_then(|user| Some((user.role, user.password.as_ref()?))) {
            Some((role, kept)) => kept.fits(password).then_some(role),
            None => {
                let spent = stretched(password, &[0; 16], ADMIN_ITERATIONS);
                // Never true; it keeps the work from being left out.
                equal(&spent, &[]).then_some(Role::Viewer)
            }
        }
    }

    /// Who has this token.
    pub fn by_token(&self, token: &str) -> Option<(&str, Role)> {
        let hash = token_hash(token);
        let has = |user: &Admin| user.token.as_ref().is_some_and(|kept| equal(kept, &hash));
        // All are compared, so that the timing reveals nothing about the order.
        let found = self.0.iter().filter(|(_, user)| has(user)).fold(None, |_, found| Some(found));
        found.map(|(name, user)| (name.as_str(), user.role))
    }
}

/// The text of a file with another line for one user, or with none; everything else stays as it is, comments too.
pub fn edited(text: &str, name: &str, user: Option<&Admin>) -> String {
    let line = user.map(|user| Admins([(name.to_owned(), user.clone())].into()).to_string());
    with_line(text, name, line.as_deref())
}

fn read_line(line: &str) -> Result<(String, Admin), String> {
    let mut words = line.split_whitespace();
    let name = words.next().and_then(decoded).ok_or("the user name has an invalid %-code")?;
    let role = words.next().and_then(Role::named).ok_or("expected viewer or operator after the user name")?;
    let mut user = Admin { role, password: None, token: None };
    for word in words {
        let expected = || {
            format!("expected {PASSWORD}=[…] or {TOKEN}=[…] after the role; `pointsman admins` writes them")
        };
        let (kind, rest) = word.split_once('=').ok_or_else(expected)?;
        let text = rest.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).ok_or_else(expected)?;
        match kind {
            PASSWORD => user.password = Some(Password::parse(text).ok_or_else(expected)?),
            TOKEN => {
                let hash = STANDARD.decode(text).ok().filter(|hash| hash.len() == 32);
                user.token = Some(hash.ok_or_else(expected)?);
            }
            _ => return Err(expected()),
        }
    }
    if user.password.is_none() && user.token.is_none() {
        return Err("the user has neither a password nor a token; `pointsman admins` sets them".into());
    }
    Ok((name, user))
}

/// The text of the file.
impl fmt::Display for Admins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, Admin { role, password, token }) in &self.0 {
            write!(f, "{} {}", encoded(name), role.word())?;
            if let Some(Password { salt, hash, iterations }) = password {
                let (salt, hash) = (STANDARD.encode(salt), STANDARD.encode(hash));
                write!(f, " {PASSWORD}=[salt={salt},hash={hash},iterations={iterations}]")?;
            }
            if let Some(token) = token {
                write!(f, " {TOKEN}=[{}]", STANDARD.encode(token))?;
            }
            f.write_str("\n")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admins() -> Admins {
        let password = Some(Password::derive("correct horse", b"salt".to_vec()));
        let alice = Admin { role: Role::Operator, password, token: None };
        let grafana = Admin { role: Role::Viewer, password: None, token: Some(token_hash("t0ken")) };
        Admins([("alice b".to_owned(), alice), ("grafana".to_owned(), grafana)].into())
    }

    #[test]
    fn what_is_written_is_read_and_holds_no_secret() {
        let admins = admins();
        let text = format!("# on call\n{admins}");
        assert_eq!(Admins::parse(&text).as_ref(), Ok(&admins));
        assert!(!format!("{text}{admins:?}").contains("horse") && !text.contains("t0ken"));
        assert_eq!(edited(&edited(&text, "bob", admins.0.get("grafana")), "bob", None), text);
    }

    #[test]
    fn only_the_right_password_or_token_gives_a_role() {
        let admins = admins();
        assert_eq!(admins.by_password("alice b", "correct horse"), Some(Role::Operator));
        for (name, password) in
            [("alice b", "correct hors"), ("alice b", ""), ("grafana", ""), ("nobody", "")]
        {
            assert_eq!(admins.by_password(name, password), None, "{name}");
        }
        assert_eq!(admins.by_token("t0ken"), Some(("grafana", Role::Viewer)));
        assert_eq!(admins.by_token(""), None);
    }

    #[test]
    fn a_bad_line_is_named_without_its_text() {
        let good = admins().to_string();
        let alice = good.lines().next().expect("a line");
        for bad in [
            "bob hunter2",
            "bob viewer",
            "bob viewer hunter2",
            "bob viewer TOKEN-SHA-256=[hunter2]",
            "bob viewer PBKDF2-SHA-512=[salt=hunter2]",
            "%zz viewer",
            &alice.replace("210000", "999999999"),
            alice,
        ] {
            let faults = Admins::parse(&format!("{alice}\n{bad}\n")).expect_err(bad);
            assert!(
                faults.len() == 1 && faults[0].line == 2 && !faults[0].problem.contains("hunter2"),
                "{faults:?}"
            );
        }
    }

    /// Any text gives users or faults, and what it gives can be written and read again.
    #[test]
    fn no_text_is_a_panic() {
        let (whole, mut seed) = (admins().to_string(), 7_u64);
        for _ in 0..20_000 {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let [at, to] =
                [seed >> 33, seed >> 17].map(|n| usize::try_from(n % whole.len() as u64).expect("small"));
            let mut bytes = whole.clone().into_bytes();
            bytes[at] = bytes[to];
            bytes.truncate(to.max(at) + 1);
            let text = String::from_utf8(bytes).expect("ASCII");
            if let Ok(admins) = Admins::parse(&text) {
                assert_eq!(Admins::parse(&admins.to_string()), Ok(admins), "{text}");
            }
        }
    }
}
