//! The users of the admin API in their file, and the credentials of requests.

use crate::text_file;
use aws_lc_rs::{hmac, rand::SystemRandom};
use axum::http::{HeaderMap, header};
use base64::{Engine, engine::general_purpose::STANDARD};
use pointsman_core::{
    access::auth::admins::{Admins, Role},
    support::secret::Secret,
};
use pointsman_socket::tls::{FileFault, Reads};
use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

const REMEDY: &str = "correct it; `pointsman admins` writes users";

/// The file of `admin.users_file`.
#[derive(Debug)]
pub(crate) struct UsersFile(pub(crate) PathBuf);

impl Reads for UsersFile {
    type Config = Known;

    fn files(&self) -> Vec<&Path> {
        vec![&self.0]
    }

    fn read(&self) -> Result<Known, FileFault> {
        let fault = |problem: String| FileFault {
            key: "users_file",
            problem: format!("{}: {problem}", self.0.display()),
            remedy: REMEDY.into(),
        };
        let text = text_file::read(&self.0).map_err(|error| fault(format!("cannot be read: {error}")))?;
        let admins = Admins::parse(&text).map_err(|faults| {
            let lines: Vec<String> = faults.iter().map(ToString::to_string).collect();
            fault(lines.join("; "))
        })?;
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let key = key.map_err(|_| fault("the system has no random numbers".into()))?;
        Ok(Known { admins, key, right: Mutex::default() })
    }
}

/// The content of one version of the file.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) admins: Admins,
    /// A random key for each version.
    key: hmac::Key,
    /// By user: a keyed hash of the last valid password.
    right: Mutex<HashMap<String, hmac::Tag>>,
}

impl Known {
    /// The user with this token, or with a password that was valid before. This check is fast.
    pub(crate) fn check_known(&self, credentials: &Credentials) -> Option<(Arc<str>, Role)> {
        match credentials {
            Credentials::Token(token) => {
                self.admins.by_token(token.expose()).map(|(name, role)| (name.into(), role))
            }
            Credentials::Password(name, password) => {
                let right = self.right.lock().unwrap_or_else(PoisonError::into_inner);
                let tag = right.get(name)?;
                hmac::verify(&self.key, password.expose().as_bytes(), tag.as_ref()).ok()?;
                self.admins.0.get(name).map(|user| (name.as_str().into(), user.role))
            }
        }
    }

    /// The user with this password. The check takes about 0.1 s of CPU time.
    pub(crate) fn check_password(&self, name: &str, password: &Secret) -> Option<(Arc<str>, Role)> {
        let role = self.admins.by_password(name, password.expose())?;
        let tag = hmac::sign(&self.key, password.expose().as_bytes());
        self.right.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), tag);
        Some((name.into(), role))
    }

    /// The name, if it is that of a user.
    pub(crate) fn name_of(&self, name: &str) -> Option<Arc<str>> {
        self.admins.0.contains_key(name).then(|| name.into())
    }
}

/// The credentials of a request.
#[derive(Debug)]
pub(crate) enum Credentials {
    /// A user and a password.
    Password(String, Secret),
    /// A token.
    Token(Secret),
}

impl Credentials {
    /// Reads the `Authorization` header, of which there must be exactly one.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        let (Some(value), None) = (values.next(), values.next()) else { return None };
        let (scheme, value) = value.to_str().ok()?.split_once(' ')?;
        let value = value.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self::Token(Secret::new(value.to_owned())));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let text = String::from_utf8(STANDARD.decode(value).ok()?).ok()?;
        let (name, password) = text.split_once(':')?;
        Some(Self::Password(name.to_owned(), Secret::new(password.to_owned())))
    }
}
