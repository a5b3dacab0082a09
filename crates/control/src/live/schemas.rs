//! The schema registry of a cluster, where its HTTP probe asks one. Records name schemas by id, so the ids must agree between clusters.

use pointsman_core::{
    config::{Address, Endpoint, HttpUrl, ProbeKind},
    limits::COMPARED_SUBJECTS,
};
use pointsman_socket::{Connector, HttpClient};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Paths by which a probe is known to ask a registry.
const PATHS: [&str; 2] = ["/schemas/types", "/subjects"];

/// The id and the text of the latest schema of each subject.
pub type Schemas = BTreeMap<String, (i64, String)>;

/// The schemas of the first [`COMPARED_SUBJECTS`]; `None`: the probe asks no registry.
pub(super) async fn ask(probe: &ProbeKind, host: &Arc<str>) -> Result<Option<Schemas>, String> {
    let ProbeKind::Http { port, path, tls, .. } = probe else { return Ok(None) };
    let Some(base) = PATHS.iter().find_map(|end| path.strip_suffix(end)) else { return Ok(None) };
    let url = HttpUrl {
        https: tls.is_some(),
        address: Address { host: host.clone(), port: *port },
        target: format!("{base}/subjects"),
    };
    let list = Endpoint { url, tls: tls.clone().unwrap_or_default() };
    let subjects = get(&list).await?;
    let subjects = subjects.as_array().ok_or_else(|| format!("{}: expected a list of subjects", list.url))?;
    let subjects: BTreeSet<&str> = subjects.iter().filter_map(Value::as_str).collect();
    let mut schemas = Schemas::new();
    for subject in subjects.into_iter().take(COMPARED_SUBJECTS) {
        let mut one = list.clone();
        one.url.target += &format!("/{}/versions/latest", escaped(subject));
        let latest = get(&one).await?;
        let found = latest["id"].as_i64().zip(latest["schema"].as_str().map(str::to_owned));
        schemas.insert(
            subject.to_owned(),
            found.ok_or_else(|| format!("{}: expected a schema and its id", one.url))?,
        );
    }
    Ok(Some(schemas))
}

async fn get(endpoint: &Endpoint) -> Result<Value, String> {
    let answer =
        HttpClient::new(endpoint, &Connector::default()).get().await.map_err(|error| error.to_string());
    let json = answer.and_then(|answer| match answer.status {
        200 => serde_json::from_slice(&answer.body).map_err(|error| format!("no JSON: {error}")),
        status => Err(format!("HTTP status {status}")),
    });
    json.map_err(|why| format!("{}: {why}", endpoint.url))
}

/// As one segment of a path.
fn escaped(subject: &str) -> String {
    let byte = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    subject.bytes().map(byte).collect()
}

/// A line for each subject whose latest schema the standby lacks or has under another id.
pub fn schemas_apart(preferred: &Schemas, standby: &Schemas) -> Vec<String> {
    let apart = preferred.iter().filter_map(|(subject, (expected, schema))| {
        let what = match standby.get(subject) {
            None => "missing".to_owned(),
            Some((id, _)) if id != expected => format!("id {id}, expected {expected}"),
            Some((id, other)) if other != schema => format!("id {id} is another schema"),
            Some(_) => return None,
        };
        Some(format!("{}: {what}", subject.escape_debug()))
    });
    apart.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    /// Asks a registry that expects these paths in this order, and answers with these bodies.
    async fn asked(pages: &[(&str, &str)]) -> Result<Option<Schemas>, String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let serve = async {
            for (path, body) in pages {
                let (mut stream, mut head) = (listener.accept().await.unwrap().0, Vec::new());
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                assert!(head.starts_with(format!("GET {path} ").as_bytes()), "{path}");
                let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
            std::future::pending().await
        };
        let probe = ProbeKind::Http { port, path: "/v7/schemas/types".into(), status: (200, 200), tls: None };
        let host = "127.0.0.1".into();
        tokio::select! {
            schemas = ask(&probe, &host) => schemas,
            never = serve => never,
        }
    }

    #[tokio::test]
    async fn the_latest_schema_of_each_subject_is_read_and_compared() {
        let pages = [
            ("/v7/subjects", r#"["a/b"]"#),
            ("/v7/subjects/a%2Fb/versions/latest", r#"{"id":7,"schema":"x"}"#),
        ];
        let read = asked(&pages).await.unwrap().unwrap();
        let apart = |subject: &str, id, schema: &str| {
            schemas_apart(&read, &[(subject.into(), (id, schema.into()))].into())
        };
        assert!(apart("a/b", 7, "x").is_empty());
        assert_eq!(apart("a/b", 8, "x"), ["a/b: id 8, expected 7"]);
        assert_eq!(apart("a/b", 7, "y"), ["a/b: id 7 is another schema"]);
        assert_eq!(apart("c", 7, "x"), ["a/b: missing"]);
        assert!(asked(&[("/v7/subjects", "<html>")]).await.unwrap_err().contains("/v7/subjects: no JSON"));
    }
}
