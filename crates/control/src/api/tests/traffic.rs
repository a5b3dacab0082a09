//! The routes of traffic governance.

use super::*;

/// A valid body for a command, in the order of the routes.
pub(super) fn body(path: &str) -> Option<&'static str> {
    let bodies = [
        ("/limits/set", r#"{"topic":"orders","produce":"5MB/s"}"#),
        ("/limits/remove", r#"{"topic":"orders"}"#),
        ("/breakers/open", r#"{"topic":"orders"}"#),
        ("/breakers/close", r#"{"name":"orders"}"#),
    ];
    bodies.into_iter().find_map(|(end, body)| path.ends_with(end).then_some(body))
}

pub(super) async fn in_kafka_mode(name: &str) -> Running {
    let mut status = example::status();
    status.virtual_clusters[0].mode = "kafka";
    given(name, status, Applied::Changed(Vec::new())).await
}

#[tokio::test]
async fn passthrough_has_no_breakers() {
    let running = usual("no-breakers").await;
    assert_eq!(running.json("POST", "/v1/virtual-clusters/main/breakers/open").await.0, 409);
}

#[tokio::test]
async fn answers_about_traffic_are_what_the_description_says() {
    let running = in_kafka_mode("traffic").await;
    let document = running.document().await;
    for (route, body, expected, words) in [
        ("limits/set", r#"{"principal":"a","client_id":"b*","produce":"1MB/s","burst":"2s"}"#, 200, "User:a"),
        ("limits/set", r#"{"principal":"a","client_id":"b*","connections":3}"#, 200, r#""produce":1000000"#),
        ("limits/set", r#"{"topic":"orders","produce":5}"#, 400, "5MB/s"),
        ("limits/set", r#"{"topic":"other","fetch":"1kB/s","dry_run":true}"#, 200, "from none to 1.0 kB/s"),
        ("limits/set", r#"{"topic":"other","fetch":"1kB/s","dry_run":"yes"}"#, 400, "true or false"),
        ("limits/remove", r#"{"principal":"a","client_id":"b*","dry_run":true}"#, 200, "from 3 to none"),
        ("limits/set", "", 400, "JSON"),
        ("limits/remove", r#"{"topic":"other"}"#, 404, "topic=other"),
        ("breakers/open", r#"{"topic":"orders","limit":"1kB/s","for":"1m","reason":"why"}"#, 200, "slow"),
        ("breakers/open", r#"{"cluster":"nowhere"}"#, 400, "the name of a cluster"),
        ("breakers/open", r#"{"topic":"orders","dry_run":true}"#, 200, "replaces the open breaker"),
        ("breakers/close", r#"{"name":"orders","dry_run":true}"#, 200, r#""state":"slow""#),
        ("breakers/close", r#"{"name":"other","dry_run":true}"#, 404, "other"),
        ("breakers/open", "{}", 400, "expected `topic`"),
        ("breakers/close", r#"{"name":"orders","side":"both"}"#, 400, "produce or consume"),
        ("breakers/close", r#"{"name":"orders","side":"consume"}"#, 404, "orders"),
        ("breakers/close", r#"{"name":"orders"}"#, 200, r#""breakers":[]"#),
        ("usage", "", 200, "recorded"),
        ("advice", "", 200, "observed"),
    ] {
        let (method, path) = match route.contains('/') {
            true => ("POST", format!("/v1/virtual-clusters/{{name}}/{route}")),
            false => ("GET", format!("/v1/{route}")),
        };
        let headers = format!("Content-Length: {}\r\n\r\n{body}", body.len());
        let (code, text) = running.ask(method, &path.replace("{name}", "main"), &headers).await;
        assert!(code == expected && text.contains(words), "{route} {body}: {code} {text}");
        let answer = serde_json::from_str(&text).expect("JSON");
        let faults = schema::faults(&document, &described(&document, method, &path, code), &answer);
        assert!(faults.is_empty(), "{route} {body}: {faults:#?}");
    }
}
