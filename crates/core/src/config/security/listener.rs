//! `virtual_clusters.NAME.tls`, `sasl` and `authorization`: which clients may connect, and their principals.

use super::{
    authorization::{self, Authorization},
    endpoint::{Endpoint, read_endpoint},
    files::{file, identity, pem},
    forward,
    passwords::Passwords,
    principal::{ClientAuth, read_principal},
    proxy::{ProxyProtocol, read_proxy_protocol},
};
use crate::{
    access::auth::{Mechanism, jwt::TokenRules, principal::PrincipalRules},
    config::{
        error::Problems,
        passthrough::SniNames,
        read::{Field, Keys, Table},
        yaml::Value,
    },
};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

const TLS: Keys = Keys {
    known: &[
        "cert_file",
        "key_file",
        "key_password",
        "client_ca_file",
        "client_ca_password",
        "client_auth",
        "crl_file",
        "principal_from",
        "principal_mapping_rules",
    ],
    later: &[],
};
const SASL: Keys = Keys {
    known: &["mechanisms", "users_file", "user_admins", "oauthbearer", "max_reauth", "forward"],
    later: &[],
};
const OAUTH: Keys = Keys {
    known: &[
        "jwks_file",
        "jwks_url",
        "tls",
        "expected_issuer",
        "expected_audience",
        "clock_skew",
        "sub_claim_name",
    ],
    later: &[],
};
const TLS_REMEDY: &str = "write tls: { cert_file: server.pem, key_file: server.key }";
const SASL_REMEDY: &str = "write sasl: { mechanisms: [SCRAM-SHA-512], users_file: users.scram }";
const OAUTH_REMEDY: &str =
    "write oauthbearer: { jwks_url: https://id.example.com/keys, expected_audience: kafka }";

/// Authentication and authorisation of the clients of a virtual cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Security {
    /// `None`: plain TCP.
    pub tls: Option<ListenerTls>,
    /// `None`: clients do not log in.
    pub sasl: Option<ListenerSasl>,
    /// The rights of clients.
    pub authorization: Authorization,
    /// The load balancers that may report the addresses of clients; `None`: none.
    pub proxy_protocol: Option<ProxyProtocol>,
}

/// TLS of connections from clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerTls {
    /// File with the certificate chain of the server, its own certificate first.
    pub cert_file: PathBuf,
    /// File with its key.
    pub key_file: PathBuf,
    /// File with the CA certificates for client certificates.
    pub client_ca_file: Option<PathBuf>,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// File with certificate revocation lists.
    pub crl_file: Option<PathBuf>,
    /// How the principal follows from a certificate; `None`: clients log in, or have no principal.
    pub principal: Option<PrincipalRules>,
    /// The server names of the slots, if one port stands for all of them.
    pub names: Option<SniNames>,
    /// The passwords of the files.
    pub passwords: Arc<Passwords>,
}

/// SASL logins of clients.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListenerSasl {
    /// The offered mechanisms, in order.
    pub mechanisms: Vec<Mechanism>,
    /// The users file for PLAIN and SCRAM.
    pub users_file: Option<PathBuf>,
    /// Principals that may manage users through Kafka's API. By name, without `User:`.
    pub user_admins: BTreeSet<String>,
    /// Rules for tokens.
    pub oauthbearer: Option<OAuthRules>,
    /// Clients must authenticate again after this time (KIP-368); `None`: only when their token expires.
    pub max_reauth: Option<Duration>,
    /// The cluster checks the logins: Pointsman uses the credentials of the client there.
    pub forward: bool,
}

/// Rules for tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthRules {
    /// The source of the issuer's public keys.
    pub jwks: JwksSource,
    /// Required claims.
    pub tokens: TokenRules,
}

/// The source of an issuer's public keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JwksSource {
    /// A file, which is read again when it changes.
    File(PathBuf),
    /// A URL, which is fetched again when a token has an unknown key.
    Url(Endpoint),
}

pub(crate) fn read_security(table: &Table<'_>, base_dir: &Path, problems: &mut Problems) -> Security {
    let log_in = table.get("sasl").is_some();
    let tls = table.get("tls").and_then(|field| read_tls(field, log_in, base_dir, problems));
    let sasl = table.get("sasl").and_then(|field| read_sasl(field, base_dir, problems));
    let by_certificate = tls.as_ref().is_some_and(|tls| tls.client_auth != ClientAuth::None);
    let authorization = match table.get("authorization") {
        Some(field) => authorization::read(field, base_dir, problems).unwrap_or_default(),
        // With one credential for all clients, the rules of the cluster see only one user. So that must be configured
        // explicitly.
        None if (table.get("sasl").is_some() && !forward::is_wanted(table.get("sasl"))) || by_certificate => {
            let path = format!("{}.authorization", table.path);
            let problem = "this key is required where clients authenticate here: the clusters see only Pointsman's user";
            problems.add(table.mark, &path, problem, authorization::REMEDY);
            Authorization::Everything
        }
        None => Authorization::Everything,
    };
    let has_admins = sasl.as_ref().is_some_and(|sasl| !sasl.user_admins.is_empty());
    if let Some(field) = table.get("sasl").filter(|_| has_admins && authorization.rules().is_some()) {
        let path = format!("{}.user_admins", field.path);
        let problem =
            "this key cannot be combined with `authorization.acls_file`: ACLs decide who manages users";
        let remedy = "remove it, and allow DESCRIBE and ALTER on the cluster by an ACL";
        problems.add(field.key, &path, problem, remedy);
    }
    let proxy_protocol = read_proxy_protocol(table, problems);
    Security { tls, sasl, authorization, proxy_protocol }
}

/// `log_in`: the principal follows from the login.
fn read_tls(
    field: &Field<'_>,
    log_in: bool,
    base_dir: &Path,
    problems: &mut Problems,
) -> Option<ListenerTls> {
    let table = field.table(&TLS, "a mapping with `cert_file` and `key_file`", TLS_REMEDY, problems)?;
    if table.get("cert_file").is_none() {
        table.require("cert_file", TLS_REMEDY, problems);
        return None;
    }
    let pair = identity(&table, base_dir, problems);
    let client_ca_file = pem(&table, "client_ca_file", base_dir, problems);
    let words =
        [("none", ClientAuth::None), ("optional", ClientAuth::Optional), ("required", ClientAuth::Required)];
    let chosen = table.get("client_auth").and_then(|field| field.choice(&words, problems));
    let asks = table.get("client_ca_file").is_some();
    let client_auth = chosen.unwrap_or(if asks { ClientAuth::Required } else { ClientAuth::None });
    if client_auth != ClientAuth::None && !asks {
        let remedy = "write client_ca_file: clients-ca.pem";
        table.require("client_ca_file", remedy, problems);
    }
    let crl_file = pem(&table, "crl_file", base_dir, problems);
    let principal = read_principal(&table, client_auth, log_in, problems);
    let passwords = Passwords::read(&table, Some("client_ca"), base_dir, problems);
    let (cert_file, key_file) = pair?;
    Some(ListenerTls {
        cert_file,
        key_file,
        client_ca_file,
        client_auth,
        crl_file,
        principal,
        names: None,
        passwords,
    })
}

fn read_sasl(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<ListenerSasl> {
    if !matches!(field.node.value, Value::Mapping(_)) && forward::is_wanted(Some(field)) {
        return Some(forwarded(forward::all_mechanisms()));
    }
    let table = field.table(&SASL, "`forward`, or a mapping with `mechanisms`", SASL_REMEDY, problems)?;
    if table.get("forward").and_then(|field| field.boolean(problems)) == Some(true) {
        return forward::read(&table, problems).map(forwarded);
    }
    let words = Mechanism::ALL.map(|m| (m.name(), m));
    let mut mechanisms = Vec::new();
    if let Some(field) = table.require("mechanisms", SASL_REMEDY, problems) {
        for element in field.list("a list of mechanisms", SASL_REMEDY, problems) {
            match element.choice(&words, problems) {
                Some(mechanism) if !mechanisms.contains(&mechanism) => mechanisms.push(mechanism),
                _ => {}
            }
        }
    }
    let users_file = table.get("users_file").and_then(|f| file(f, base_dir, "a file with users", problems));
    let oauthbearer = table.get("oauthbearer").and_then(|f| read_oauth(f, base_dir, problems));
    if mechanisms.iter().any(|m| *m != Mechanism::OAuthBearer) {
        table.require(
            "users_file",
            "write users_file: users.scram, and make it with `pointsman users add`",
            problems,
        );
    }
    if mechanisms.contains(&Mechanism::OAuthBearer) {
        table.require("oauthbearer", OAUTH_REMEDY, problems);
    }
    let range = Duration::from_secs(1)..=Duration::from_secs(7 * 86_400);
    let max_reauth = table.get("max_reauth").and_then(|field| field.duration(range, problems));
    let user_admins = read_admins(&table, problems);
    Some(ListenerSasl { mechanisms, users_file, user_admins, oauthbearer, max_reauth, forward: false })
}

fn forwarded(mechanisms: Vec<Mechanism>) -> ListenerSasl {
    ListenerSasl { mechanisms, forward: true, ..ListenerSasl::default() }
}

fn read_admins(table: &Table<'_>, problems: &mut Problems) -> BTreeSet<String> {
    let Some(field) = table.get("user_admins") else { return BTreeSet::new() };
    let remedy = "write user_admins: [\"User:admin\"]";
    table.require("users_file", "write users_file: users.scram", problems);
    let mut admins = BTreeSet::new();
    for element in field.list("a list of principals", remedy, problems) {
        match element.text("a principal", remedy, problems).map(|text| text.strip_prefix("User:")) {
            Some(Some(name)) if !name.is_empty() => drop(admins.insert(name.to_owned())),
            Some(_) => element.expected("a principal with its type", remedy, problems),
            None => {}
        }
    }
    admins
}

fn read_oauth(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<OAuthRules> {
    let table = field.table(&OAUTH, "a mapping with `jwks_url` or `jwks_file`", OAUTH_REMEDY, problems)?;
    let jwks = read_jwks(&table, base_dir, problems);
    let mut tokens = TokenRules::default();
    let text = |key: &str, problems: &mut Problems| {
        table.get(key).and_then(|field| field.text("text", "write a value", problems)).map(str::to_owned)
    };
    tokens.issuer = text("expected_issuer", problems);
    if let Some(subject) = text("sub_claim_name", problems) {
        tokens.subject = subject;
    }
    if let Some(field) = table.get("expected_audience") {
        let audiences = match field.node.value {
            Value::List(_) => field.list("a list of audiences", "write [kafka]", problems),
            _ => vec![field.clone()],
        };
        let text = |f: &Field<'_>| f.text("an audience", "write e.g. kafka", problems).map(str::to_owned);
        tokens.audiences = audiences.iter().filter_map(text).collect();
    }
    let hour = Duration::from_secs(3600);
    if let Some(skew) = table.get("clock_skew").and_then(|f| f.duration(Duration::ZERO..=hour, problems)) {
        tokens.skew = skew;
    }
    Some(OAuthRules { jwks: jwks?, tokens })
}

fn read_jwks(table: &Table<'_>, base_dir: &Path, problems: &mut Problems) -> Option<JwksSource> {
    match (table.get("jwks_url"), table.get("jwks_file")) {
        (Some(url), None) => read_endpoint(url, table.get("tls"), base_dir, problems).map(JwksSource::Url),
        (None, Some(path)) => {
            if let Some(tls) = table.get("tls") {
                let problem = "this key needs `jwks_url`";
                problems.add(tls.key, &tls.path, problem, "remove it");
            }
            file(path, base_dir, "a JWKS file", problems).map(JwksSource::File)
        }
        (Some(_), Some(path)) => {
            let problem = "there is a `jwks_url` beside it";
            problems.add(path.key, &path.path, problem, "remove one of the two");
            None
        }
        (None, None) => {
            table.require("jwks_url", OAUTH_REMEDY, problems);
            None
        }
    }
}
