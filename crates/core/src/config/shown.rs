//! A configuration as it may be shown to operators: what the file says, without its secrets and comments.
//!
//! Variables of the environment stay names, so their values are in none of it.

use super::yaml::{self, Node, Value};
use aws_lc_rs::digest::{SHA256, digest};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Number, Value as Json};

/// Stands where a secret was.
const MASK: &str = "[secret]";
/// A key with one of these in its name has a secret, unless it names a file.
const SECRETS: [&str; 4] = ["password", "secret", "token", "credential"];

/// What may be shown of a configuration file.
#[derive(Debug, Clone, PartialEq, Default, Serialize, JsonSchema)]
pub struct Shown {
    /// SHA-256 of the file's text, as `sha256sum` prints it. Where a secret stands in the file, it is that of `config`, because a hash of
    /// the text would let others try passwords.
    pub hash: String,
    /// Whether a secret stands in the file.
    pub masked: bool,
    /// Its keys and values; null: there is no file.
    #[schemars(with = "Option<serde_json::Map<String, Json>>")]
    pub config: Json,
}

/// What may be shown of this text.
pub fn shown(text: &str) -> Shown {
    let mut masked = false;
    let config = match yaml::parse(text) {
        Ok(Some(root)) => tree(&root, &mut masked),
        _ => Json::Null,
    };
    let safe = if masked { config.to_string() } else { text.to_owned() };
    let hash = digest(&SHA256, safe.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    Shown { hash, masked, config }
}

/// Whether a secret stands behind a key of this name.
pub(super) fn is_secret(key: &str) -> bool {
    SECRETS.iter().any(|word| key.contains(word)) && !key.ends_with("_file")
}

fn tree(node: &Node, masked: &mut bool) -> Json {
    match &node.value {
        Value::Scalar { text, plain } => scalar(node, text, *plain, masked),
        Value::List(items) => items.iter().map(|item| tree(item, masked)).collect(),
        Value::Mapping(entries) => {
            let entry =
                |(key, value): &(yaml::Key, Node)| (key.text.clone(), behind(&key.text, value, masked));
            Json::Object(entries.iter().map(entry).collect::<Map<_, _>>())
        }
    }
}

/// A value, by its key.
fn behind(key: &str, value: &Node, masked: &mut bool) -> Json {
    match &value.value {
        Value::Scalar { .. } if is_secret(key) && !value.is_null() => {
            *masked = true;
            MASK.into()
        }
        // The arguments of a program may contain a secret.
        Value::List(words) if key == "exec" => {
            *masked |= words.len() > 1;
            let program = words.first().map(|word| tree(word, masked));
            program.into_iter().chain(words.iter().skip(1).map(|_| MASK.into())).collect()
        }
        _ => tree(value, masked),
    }
}

fn scalar(node: &Node, text: &str, plain: bool, masked: &mut bool) -> Json {
    if node.is_null() {
        return Json::Null;
    }
    if let Some(truth) = node.boolean() {
        return truth.into();
    }
    if let Some(number) = text.parse::<u64>().ok().filter(|_| plain) {
        return Number::from(number).into();
    }
    let safe = without_credentials(text);
    *masked |= safe != text;
    safe.into()
}

/// `https://user:password@host/path?key=value` without user, password and values.
fn without_credentials(text: &str) -> String {
    let (scheme, rest) = text.split_once("://").map_or(("", text), |(scheme, rest)| (scheme, rest));
    let is_url = !scheme.is_empty();
    let (place, query) = rest.split_once('?').filter(|_| is_url).map_or((rest, None), |(p, q)| (p, Some(q)));
    let host = match place.rsplit_once('@') {
        Some((user, host)) if is_url || user.contains(':') => format!("{MASK}@{host}"),
        _ => place.to_owned(),
    };
    let query = query.map(|query| {
        let part = |part: &str| part.split_once('=').map_or(MASK.into(), |(key, _)| format!("{key}={MASK}"));
        format!("?{}", query.split('&').map(part).collect::<Vec<String>>().join("&"))
    });
    let scheme = if is_url { format!("{scheme}://") } else { String::new() };
    format!("{scheme}{host}{}", query.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn secrets_are_masked_wherever_they_stand() {
        let text = "\
# hunter2
clusters:
  a:
    bootstrap_servers: [k:1, 'x:hunter2@k:2']
    sasl: { mechanism: PLAIN, username: me, password: hunter2 }
    health: { healthy_after: 2 }
  b: { sasl: { password: { env: SECRET }, token: { exec: [get, --key, hunter2] } } }
  c: { sasl: { password: { file: secrets/c } }, tls: { key_file: c.key } }
url: https://me:hunter2@id.example.com/keys?api_key=hunter2&hunter2#hunter2
flag: true
";
        let shown = shown(text);

        assert!(!serde_json::to_string(&shown).expect("JSON").contains("hunter2"), "{shown:?}");
        let of = |cluster: &str| shown.config["clusters"][cluster]["sasl"].clone();
        assert_eq!(of("a"), json!({ "mechanism": "PLAIN", "username": "me", "password": MASK }));
        assert_eq!(
            of("b"),
            json!({ "password": { "env": "SECRET" }, "token": { "exec": ["get", MASK, MASK] } })
        );
        assert_eq!(of("c"), json!({ "password": { "file": "secrets/c" } }));
        assert_eq!(shown.config["clusters"]["a"]["health"]["healthy_after"], 2);
        assert_eq!(shown.config["clusters"]["a"]["bootstrap_servers"], json!(["k:1", "[secret]@k:2"]));
        assert_eq!(shown.config["url"], "https://[secret]@id.example.com/keys?api_key=[secret]&[secret]");
        assert_eq!(shown.config["flag"], true);
    }

    #[test]
    fn the_hash_is_that_of_the_text_unless_a_secret_could_be_guessed_by_it() {
        // printf 'a: 1\n' | sha256sum
        let expected = "37b128c59f1f5097f73f82691cb519f1f568667faab5ced1b4ab979d36837eae";
        let open = shown("a: 1\n");
        assert_eq!((&*open.hash, open.masked), (expected, false));
        assert_ne!(open.hash, shown("a: 1\n# more\n").hash);
        let secret = |password: &str| shown(&format!("password: {password}\n"));
        assert_eq!(secret("one").hash, secret("two").hash);
        assert!(secret("one").masked);
        assert_eq!(shown("{").config, Json::Null);
    }
}
