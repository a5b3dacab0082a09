//! The users file: a line for each user, with a salted password per mechanism in Kafka's own text.
//!
//! ```text
//! # billing's password was changed in May
//! billing SCRAM-SHA-256=[salt=…,stored_key=…,server_key=…,iterations=4096] SCRAM-SHA-512=[…]
//! ```
//!
//! Names with a space, `#` or `%` have these percent-encoded, as Kafka writes them in ZooKeeper.

use super::scram::{Credential, Hash};
use std::{collections::BTreeMap, fmt};

/// The passwords of one user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct User {
    credentials: BTreeMap<Hash, Credential>,
}

impl User {
    /// The credential of a mechanism.
    pub fn credential(&self, hash: Hash) -> Option<&Credential> {
        self.credentials.get(&hash)
    }

    /// All of them.
    pub fn credentials(&self) -> impl Iterator<Item = &Credential> {
        self.credentials.values()
    }

    /// Sets the one of its mechanism.
    pub fn set(&mut self, credential: Credential) {
        self.credentials.insert(credential.hash(), credential);
    }

    /// Removes one. Returns whether there was one.
    pub fn remove(&mut self, hash: Hash) -> bool {
        self.credentials.remove(&hash).is_some()
    }

    /// Whether the password is this user's.
    pub fn fits(&self, password: &str) -> bool {
        // `kafka-configs.sh` sets one mechanism at a time, so they can have different passwords.
        self.credentials.values().any(|credential| credential.fits(password))
    }
}

/// All users, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Users(pub BTreeMap<String, User>);

/// What is wrong with a line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct LineFault {
    /// Counted from 1.
    pub line: usize,
    /// What was expected. It quotes nothing: in a file of another kind, even the first word can have a password.
    pub problem: String,
}

impl Users {
    /// Reads the file's text.
    pub fn parse(text: &str) -> Result<Self, Vec<LineFault>> {
        read_lines(text, read_line).map(Self)
    }
}

/// The users of a file that has a line for each; `read` reads one. Empty lines and comments are passed over.
pub(super) fn read_lines<T>(
    text: &str,
    read: impl Fn(&str) -> Result<(String, T), String>,
) -> Result<BTreeMap<String, T>, Vec<LineFault>> {
    let (mut users, mut faults) = (BTreeMap::new(), Vec::new());
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let read = read(line).and_then(|(name, user)| match users.insert(name, user) {
            None => Ok(()),
            Some(_) => Err("an earlier line has the same user".into()),
        });
        if let Err(problem) = read {
            faults.push(LineFault { line: number + 1, problem });
        }
    }
    if faults.is_empty() { Ok(users) } else { Err(faults) }
}

/// The text of a users file with another line for one user, or with none; everything else stays as it is, comments too.
pub fn edited(text: &str, name: &str, user: Option<&User>) -> String {
    let line = user.map(|user| Users([(name.to_owned(), user.clone())].into()).to_string());
    with_line(text, name, line.as_deref())
}

/// The text of a file whose lines begin with user names, with one user's line replaced or removed.
pub(super) fn with_line(text: &str, name: &str, new: Option<&str>) -> String {
    let is_theirs = |line: &str| {
        let word = line.split_whitespace().next().filter(|word| !word.starts_with('#'));
        word.and_then(decoded).as_deref() == Some(name)
    };
    let mut lines: Vec<&str> = text.lines().collect();
    let at = lines.iter().position(|line| is_theirs(line)).unwrap_or(lines.len());
    lines.retain(|line| !is_theirs(line));
    lines.splice(at..at, new.map(str::trim_end));
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

fn read_line(line: &str) -> Result<(String, User), String> {
    let mut words = line.split_whitespace();
    let name = words.next().and_then(decoded).ok_or("the user name has an invalid %-code")?;
    let mut user = User::default();
    let expected = || "expected SCRAM-SHA-256=[…] or SCRAM-SHA-512=[…] after the user name".to_owned();
    for word in words {
        let (mechanism, rest) = word.split_once('=').ok_or_else(expected)?;
        let hash = Hash::ALL.into_iter().find(|h| h.mechanism().name() == mechanism).ok_or_else(expected)?;
        let text = rest.strip_prefix('[').and_then(|r| r.strip_suffix(']')).ok_or_else(expected)?;
        user.set(Credential::parse(hash, text).map_err(|problem| format!("{mechanism}: {problem}"))?);
    }
    if user.credentials.is_empty() {
        return Err(expected());
    }
    Ok((name, user))
}

/// The text of the file.
impl fmt::Display for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, user) in &self.0 {
            f.write_str(&encoded(name))?;
            for credential in user.credentials() {
                write!(f, " {}=[{credential}]", credential.hash().mechanism())?;
            }
            f.write_str("\n")?;
        }
        Ok(())
    }
}

pub(super) fn encoded(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    for c in name.chars() {
        if c.is_whitespace() || c.is_control() || matches!(c, '%' | '#') {
            let mut bytes = [0; 4];
            c.encode_utf8(&mut bytes).bytes().for_each(|b| out.push_str(&format!("%{b:02X}")));
        } else {
            out.push(c);
        }
    }
    out
}

pub(super) fn decoded(name: &str) -> Option<String> {
    let (mut out, mut rest) = (Vec::with_capacity(name.len()), name.as_bytes());
    while let Some((first, tail)) = rest.split_first() {
        rest = tail;
        if *first != b'%' {
            out.push(*first);
            continue;
        }
        let (code, tail) = rest.split_at_checked(2)?;
        out.push(u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok()?);
        rest = tail;
    }
    String::from_utf8(out).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::SCRAM_MIN_ITERATIONS;

    fn users() -> Users {
        let mut users = Users::default();
        for name in ["alice", "Bj\u{f6}rn 100% #1", "=,[]"] {
            let user = users.0.entry(name.into()).or_default();
            for hash in Hash::ALL {
                user.set(Credential::derive(hash, name, name.into(), SCRAM_MIN_ITERATIONS));
            }
        }
        users
    }

    #[test]
    fn what_is_written_is_read() {
        let users = users();
        let text = format!("# a comment\r\n\n{users}");
        assert_eq!(Users::parse(&text).as_ref(), Ok(&users));
        assert!(users.0["alice"].fits("alice") && !users.0["alice"].fits("Alice"));
    }

    #[test]
    fn an_edit_leaves_other_lines_alone() {
        let users = users();
        let text = format!("# alice: on call\n{users}");
        let bob = &users.0["alice"];
        let more = edited(&text, "bob smith", Some(bob));
        assert!(more.starts_with(&text) && more.ends_with('\n'));
        assert_eq!(Users::parse(&more).expect("valid").0["bob smith"], *bob);
        assert_eq!(edited(&more, "bob smith", None), text);
        let first = text.lines().nth(2).expect("a user").split(' ').next().and_then(decoded).expect("a name");
        let changed = edited(&text, &first, Some(bob));
        assert_eq!(changed.lines().count(), text.lines().count());
        assert_eq!(Users::parse(&changed).expect("valid").0[&first], *bob);
    }

    #[test]
    fn each_bad_line_is_named_without_its_text() {
        let good = users().to_string();
        let first = good.lines().next().expect("a line");
        let text = format!("{first}\n{first}\nbob\ncarol hunter2\n%zz x\ndave SCRAM-SHA-256=[salt=hunter2]");
        let faults = Users::parse(&text).expect_err("five faults");
        assert_eq!(faults.iter().map(|f| f.line).collect::<Vec<_>>(), [2, 3, 4, 5, 6]);
        assert!(faults.iter().all(|f| !f.problem.contains("hunter2")), "{faults:?}");
    }

    #[test]
    fn iterations_that_kafka_would_refuse_are_refused() {
        let text = users().to_string().replace("iterations=4096", "iterations=100000");
        let faults = Users::parse(&text).expect_err("too many");
        assert!(faults[0].problem.contains("from 4096 to 16384"), "{}", faults[0]);
    }
}
