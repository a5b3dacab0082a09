//! Where tokens for a cluster come from: `token`, `token_endpoint` or `aws_msk_iam` of a login with OAUTHBEARER.

use super::{
    endpoint::{Endpoint, read_endpoint},
    source::SecretSource,
};
use crate::{
    access::auth::oauthbearer::{Extensions, is_extension},
    config::{
        error::Problems,
        read::{Field, Keys, Table},
        yaml::Value,
    },
};
use std::path::Path;

/// The keys that name a token source. A login has one of them.
pub(super) const SOURCES: [&str; 3] = ["token", "token_endpoint", "aws_msk_iam"];
const ENDPOINT: Keys =
    Keys { known: &["url", "client_id", "client_secret", "scope", "audience", "tls"], later: &[] };
const AWS: Keys = Keys { known: &["region", "credentials", "profile"], later: &[] };
const REMEDY: &str = "write token: { file: PATH } or token_endpoint: { url: URL, client_id: ID, client_secret: { env: SECRET } }";
const AWS_REMEDY: &str = "write aws_msk_iam: { region: eu-west-1 }";
const EXTENSIONS_REMEDY: &str = "write e.g. extensions: { logicalCluster: lkc-abc123 }";

/// Where tokens come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TokenSource {
    /// Read as it is.
    Secret(SecretSource),
    /// From an identity provider.
    Endpoint(Box<TokenEndpoint>),
    /// Made here, for Amazon MSK.
    AwsMskIam(AwsMskIam),
}

/// An identity provider that gives tokens for a client's id and secret (RFC 6749, section 4.4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenEndpoint {
    /// Where it is.
    pub endpoint: Endpoint,
    /// Who asks.
    pub client_id: String,
    /// Its secret.
    pub client_secret: SecretSource,
    /// What the token is to be for, as the provider calls it.
    pub scope: Option<String>,
    /// Whom the token is to be shown to, where the provider wants to know.
    pub audience: Option<String>,
}

/// An identity of AWS that may connect to a cluster of Amazon MSK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsMskIam {
    /// The AWS region of the cluster.
    pub region: String,
    /// A credentials file, or what a program prints as `credential_process`; `None`: the environment variables of AWS.
    pub credentials: Option<SecretSource>,
    /// The section of the file.
    pub profile: String,
}

pub(super) fn read_tokens(
    table: &Table<'_>,
    base_dir: &Path,
    problems: &mut Problems,
) -> Option<TokenSource> {
    let mut found = SOURCES.iter().filter_map(|key| table.get(key).map(|field| (*key, field)));
    let (first, second) = (found.next(), found.next());
    if let Some((_, field)) = second {
        let problem = "there is another source of tokens beside this one";
        problems.add(field.key, &field.path, problem, "remove one of them");
        return None;
    }
    match first {
        Some(("token_endpoint", field)) => {
            read_own(field, base_dir, problems).map(|rules| TokenSource::Endpoint(Box::new(rules)))
        }
        Some(("aws_msk_iam", field)) => read_aws(field, base_dir, problems).map(TokenSource::AwsMskIam),
        Some((_, field)) => SecretSource::read(field, base_dir, problems).map(TokenSource::Secret),
        None => {
            table.require("token", REMEDY, problems);
            None
        }
    }
}

fn read_own(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<TokenEndpoint> {
    let table =
        field.table(&ENDPOINT, "a mapping with `url`, `client_id` and `client_secret`", REMEDY, problems)?;
    let text = |key: &str, problems: &mut Problems| {
        table.get(key).and_then(|field| field.text("text", "write a value", problems)).map(str::to_owned)
    };
    let url = table.require("url", REMEDY, problems);
    let endpoint = url.and_then(|url| read_endpoint(url, table.get("tls"), base_dir, problems));
    table.require("client_id", REMEDY, problems);
    let client_id = text("client_id", problems);
    let secret = table.require("client_secret", REMEDY, problems);
    let client_secret = secret.and_then(|field| SecretSource::read(field, base_dir, problems));
    let (scope, audience) = (text("scope", problems), text("audience", problems));
    Some(TokenEndpoint {
        endpoint: endpoint?,
        client_id: client_id?,
        client_secret: client_secret?,
        scope,
        audience,
    })
}

fn read_aws(field: &Field<'_>, base_dir: &Path, problems: &mut Problems) -> Option<AwsMskIam> {
    let table = field.table(&AWS, "a mapping with `region`", AWS_REMEDY, problems)?;
    let region = table.require("region", AWS_REMEDY, problems)?;
    let name = region.text("a region of AWS", AWS_REMEDY, problems)?;
    if !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        region.expected("a region of AWS, e.g. eu-west-1", AWS_REMEDY, problems);
        return None;
    }
    let credentials = match table.get("credentials") {
        Some(field) => Some(SecretSource::read(field, base_dir, problems)?),
        None => None,
    };
    let profile =
        table.get("profile").and_then(|f| f.text("the name of a profile", "write e.g. default", problems));
    Some(AwsMskIam { region: name.to_owned(), credentials, profile: profile.unwrap_or("default").to_owned() })
}

/// What a provider wants to know besides the token.
pub(super) fn read_extensions(field: Option<&Field<'_>>, problems: &mut Problems) -> Extensions {
    let Some(field) = field else { return Extensions::new() };
    let Some(table) = field.mapping("a mapping of names to values", EXTENSIONS_REMEDY, problems) else {
        return Extensions::new();
    };
    let mut extensions = Extensions::new();
    for (name, field) in table.entries() {
        match &field.node.value {
            Value::Scalar { text, .. } if is_extension(name, text) => {
                extensions.push((name.to_owned(), text.clone()));
            }
            _ => field.expected("a name of letters with a value in ASCII", EXTENSIONS_REMEDY, problems),
        }
    }
    extensions
}
