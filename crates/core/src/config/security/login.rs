//! A login at a cluster's brokers: Pointsman's own (`clusters.NAME.sasl`), and those of single principals (`credentials`).

use super::{
    source::SecretSource,
    tokens::{SOURCES, TokenSource, read_extensions, read_tokens},
};
use crate::{
    access::auth::{Mechanism, oauthbearer::Extensions},
    config::{
        error::Problems,
        read::{Field, Keys, Table, cut},
    },
};
use std::{collections::BTreeMap, path::Path, sync::Arc};

const SASL: Keys = Keys {
    known: &["mechanism", "username", "password", "token", "token_endpoint", "aws_msk_iam", "extensions"],
    later: &[],
};
const SASL_REMEDY: &str =
    "write sasl: { mechanism: SCRAM-SHA-512, username: pointsman, password: { env: PASSWORD } }";
const CREDENTIALS_REMEDY: &str =
    "write credentials: { \"User:billing\": { username: billing, password: { file: billing.secret } } }";

/// SASL towards brokers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSasl {
    /// What brokers are asked for.
    pub mechanism: Mechanism,
    /// Who Pointsman is.
    pub login: Login,
}

impl ClusterSasl {
    /// The principal that Kafka makes of its user name; `None`: it has a token.
    pub fn principal(&self) -> Option<String> {
        match &self.login {
            Login::Password { username, .. } => Some(format!("User:{username}")),
            Login::Token { .. } => None,
        }
    }

    /// Its secret, with the key that names it; `None`: it is in the environment of the process.
    pub fn secret(&self) -> Option<(&'static str, &SecretSource)> {
        match &self.login {
            Login::Password { password, .. } => Some(("password", password)),
            Login::Token { source: TokenSource::Secret(token), .. } => Some(("token", token)),
            Login::Token { source: TokenSource::Endpoint(provider), .. } => {
                Some(("token_endpoint.client_secret", &provider.client_secret))
            }
            Login::Token { source: TokenSource::AwsMskIam(aws), .. } => {
                aws.credentials.as_ref().map(|credentials| ("aws_msk_iam.credentials", credentials))
            }
        }
    }
}

/// Who Pointsman is towards a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Login {
    /// A user, for PLAIN and SCRAM.
    Password {
        /// Its name.
        username: String,
        /// Its password.
        password: SecretSource,
    },
    /// A token, for OAUTHBEARER.
    Token {
        /// Where it comes from.
        source: TokenSource,
        /// The SASL extensions that are sent with it.
        extensions: Extensions,
    },
}

/// Reads a login. `usual`: the mechanism of one that names none.
pub(super) fn read_login(
    field: &Field<'_>,
    usual: Option<Mechanism>,
    base_dir: &Path,
    problems: &mut Problems,
) -> Option<ClusterSasl> {
    let remedy = if usual.is_some() { CREDENTIALS_REMEDY } else { SASL_REMEDY };
    let table = field.table(&SASL, "a mapping with `mechanism`", remedy, problems)?;
    let words = Mechanism::ALL.map(|m| (m.name(), m));
    let mechanism = match (table.get("mechanism"), usual) {
        (None, Some(usual)) => usual,
        _ => table.require("mechanism", remedy, problems)?.choice(&words, problems)?,
    };
    let tokens = mechanism == Mechanism::OAuthBearer;
    let foreign =
        if tokens { vec!["username", "password"] } else { [&SOURCES[..], &["extensions"]].concat() };
    for field in foreign.into_iter().filter_map(|key| table.get(key)) {
        let problem = format!("this key cannot be combined with {mechanism}");
        problems.add(field.key, &field.path, problem, "remove it, or choose another mechanism");
    }
    let login = if tokens {
        let extensions = read_extensions(table.get("extensions"), problems);
        read_tokens(&table, base_dir, problems).map(|source| Login::Token { source, extensions })
    } else {
        read_password(&table, remedy, base_dir, problems)
    };
    Some(ClusterSasl { mechanism, login: login? })
}

fn read_password(table: &Table<'_>, remedy: &str, base_dir: &Path, problems: &mut Problems) -> Option<Login> {
    let username = table.require("username", remedy, problems);
    let username = username.and_then(|f| f.text("a user name", "write e.g. pointsman", problems));
    let password = table.require("password", remedy, problems);
    let password = password.and_then(|f| SecretSource::read(f, base_dir, problems));
    Some(Login::Password { username: username?.to_owned(), password: password? })
}

/// Reads `credentials`: logins by principal. `own` is Pointsman's, which everybody else uses.
pub(super) fn read_credentials(
    cluster: &Table<'_>,
    own: Option<&ClusterSasl>,
    base_dir: &Path,
    problems: &mut Problems,
) -> BTreeMap<Arc<str>, ClusterSasl> {
    let Some(field) = cluster.get("credentials") else { return BTreeMap::new() };
    if cluster.get("sasl").is_none() {
        let problem = "`credentials` need `sasl` beside them: for Pointsman itself, and for every principal without an entry";
        problems.add(field.key, &field.path, problem, SASL_REMEDY);
    }
    let expected = "a mapping of principals to logins";
    let Some(table) = field.mapping(expected, CREDENTIALS_REMEDY, problems) else { return BTreeMap::new() };
    let usual = own.map_or(Mechanism::ScramSha512, |own| own.mechanism);
    let mut credentials = BTreeMap::new();
    for (principal, field) in table.entries() {
        let Some(name) = principal.strip_prefix("User:").filter(|name| !name.is_empty()) else {
            let problem = format!("expected a principal, found `{}`", cut(principal));
            problems.add(field.key, &field.path, problem, "write e.g. \"User:billing\"");
            continue;
        };
        if let Some(login) = read_login(field, Some(usual), base_dir, problems) {
            credentials.insert(name.into(), login);
        }
    }
    credentials
}
